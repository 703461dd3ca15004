//! One part after the other: each starts what it needs on an empty directory, and stops it.

use crate::growth::Grown;
use crate::load::{self, Keys, Load, Sample, Work};
use crate::machine::ProcessorTime;
use crate::plan::{Part, Plan};
use crate::report::{self, Cell, Report, Run};
use crate::system::{Kind, Programs, System};
use crate::{disk, growth, handover, idle_restart, machine, objects, overload, progress, rejoin};
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// How long a system may take to finish its background work after a load, before the next system runs.
const SETTLE_MAX: Duration = Duration::from_secs(5);

/// The settings of a benchmark run: plan, systems and directory.
pub struct Bench<'a> {
    pub plan: &'a Plan,
    /// Whether the plan is too short to compare anything.
    pub quick: bool,
    pub kinds: &'a [Kind],
    pub programs: &'a Programs,
    /// Where the systems keep their data.
    pub dir: &'a Path,
    /// The commit that Onward was built from.
    pub commit: &'a str,
}

impl Bench<'_> {
    /// Measures a part.
    pub async fn measure(&self, part: Part) -> Result<Report> {
        let mut report = Report::default();
        self.part(part, &mut report)
            .await
            .with_context(|| format!("measuring {part:?}"))?;
        Ok(report)
    }

    async fn part(&self, part: Part, report: &mut Report) -> Result<()> {
        if !self.kinds.contains(&Kind::Onward)
            && !matches!(
                part,
                Part::Load | Part::Shared | Part::Keys | Part::Growth | Part::Rest
            )
        {
            return Ok(());
        }
        let begun = self.begin()?;
        let (plan, programs) = (self.plan, self.programs);
        let dir = self.dir.join(format!("{part:?}"));
        std::fs::create_dir_all(&dir)?;
        match part {
            Part::Load => {
                report.load = Some(begun.end(self.load(&dir, |cell| !is_shared_by_many(cell)).await?)?);
            }
            Part::Shared => report.shared = Some(begun.end(self.load(&dir, is_shared_by_many).await?)?),
            Part::Access => {
                let plan = Plan {
                    // The differences are smaller than the changes in a machine's speed, so many short rounds are better.
                    rounds: if self.quick { 1 } else { 21 },
                    nodes: vec![3],
                    work: vec![(Work::Put, vec![64]), (Work::ReadLeader, vec![64])],
                    ..Plan::quick()
                };
                let kinds = &[Kind::Onward, Kind::OnwardTls, Kind::OnwardSecure];
                let bench = Bench {
                    plan: &plan,
                    kinds,
                    ..*self
                };
                report.access = Some(begun.end(bench.load(&dir, |_| true).await?)?);
            }
            Part::Objects => report.objects = Some(begun.end(objects::measure(plan, programs, &dir).await?)?),
            Part::Keys => {
                let sizes = growth::Sizes {
                    rounds: plan.rounds,
                    measured: plan.keys_measured,
                    ..plan.growth.clone()
                };
                let points = growth::measure(&sizes, &[Grown::Keys], self.kinds, programs, &dir).await?;
                report.keys = Some(begun.end(points)?);
            }
            Part::Growth => {
                let grown = [Grown::Nodes, Grown::ValueBytes];
                let points = growth::measure(&plan.growth, &grown, self.kinds, programs, &dir).await?;
                report.growth = Some(begun.end(points)?);
            }
            Part::Disk => {
                let disk = disk::measure(programs, &dir, plan.syncs, plan.measured).await?;
                report.disk = Some(begun.end(disk)?);
            }
            Part::Overload => {
                progress(format_args!("overloading three nodes"));
                let overload = overload::measure(programs, &dir, plan.warm_up, plan.overload).await?;
                report.overload = Some(begun.end(overload)?);
            }
            Part::Handover => {
                let handovers = handover::measure(programs, &dir, plan.handovers).await?;
                report.handover = Some(begun.end(handovers)?);
            }
            Part::Rejoin => {
                let rejoin = rejoin::measure(
                    programs,
                    &dir,
                    plan.rejoin_keys,
                    plan.returns,
                    plan.rest / plan.returns,
                )
                .await?;
                report.rejoin = Some(begun.end(rejoin)?);
            }
            Part::Rest => report.rest = Some(begun.end(self.rest(&dir).await?)?),
            Part::Restart => {
                let restarts = idle_restart::restarts(programs, &dir, plan.restart_keys).await?;
                report.restart = Some(begun.end(restarts)?);
            }
        }
        std::fs::remove_dir_all(&dir)?;
        Ok(())
    }

    /// Each round starts the systems that are compared with each other on empty directories, and loads them in turn with each
    /// number of clients: a virtual machine's speed may change within minutes, and is to change for all of them.
    async fn load(&self, dir: &Path, is_wanted: fn(&Cell) -> bool) -> Result<Vec<Cell>> {
        let mut all = Vec::new();
        for nodes in self.plan.nodes.iter().copied() {
            let mut cells = self.cells(nodes);
            cells.retain(|(cell, _)| is_wanted(cell));
            for round in 0..self.plan.rounds {
                for shares in [false, true] {
                    let kinds = self.kinds.iter().copied().filter(|kind| kind.shares() == shares);
                    let dir = dir.join(format!("{nodes}-{round}-{shares}"));
                    std::fs::create_dir_all(&dir)?;
                    self.round(round, kinds.collect(), nodes, &dir, &mut cells)
                        .await?;
                    std::fs::remove_dir_all(&dir)?;
                }
            }
            all.extend(cells.into_iter().map(|(mut cell, sample)| {
                cell.load = sample.summary();
                cell
            }));
        }
        Ok(all)
    }

    fn cells(&self, nodes: usize) -> Vec<(Cell, Sample)> {
        let mut cells = Vec::new();
        for (work, clients) in &self.plan.work {
            // One node has no followers, and does everything by itself.
            if nodes == 1 && *work != Work::Put {
                continue;
            }
            for clients in clients {
                for kind in self.kinds {
                    let cell = Cell {
                        kind: *kind,
                        work: *work,
                        nodes,
                        clients: *clients,
                        load: load::Summary::default(),
                    };
                    cells.push((cell, Sample::default()));
                }
            }
        }
        cells
    }

    async fn round(
        &self,
        round: u32,
        kinds: Vec<Kind>,
        nodes: usize,
        dir: &Path,
        cells: &mut [(Cell, Sample)],
    ) -> Result<()> {
        let mut systems = Vec::new();
        for kind in kinds
            .into_iter()
            .filter(|kind| cells.iter().any(|(cell, _)| cell.kind == *kind))
        {
            let dir = dir.join(format!("{kind:?}"));
            systems.push(System::start(kind, nodes, self.programs, &dir).await?);
        }
        // Each system gets each position in turn.
        let mut order = Vec::new();
        for alike in cells.chunk_by_mut(|(a, _), (b, _)| (a.work, a.clients) == (b.work, b.clients)) {
            let (last, first) = alike.split_at_mut(round as usize % alike.len());
            order.extend(first.iter_mut().chain(last));
        }
        for (cell, all) in order {
            let Some(system) = systems.iter().find(|system| system.kind == cell.kind) else {
                continue;
            };
            let load = Load {
                work: cell.work,
                clients: cell.clients,
                value_bytes: load::VALUE_BYTES,
                keys: Keys::New(round),
                warm_up: self.plan.warm_up,
                measured: self.plan.measured,
            };
            let name = system.kind.name();
            let mut sample = load::run(system, load).await.with_context(|| {
                let log = system.last_words();
                format!("{name} with {} clients; last log lines:\n{log}\n", cell.clients)
            })?;
            let before = system.cpu_time()?;
            system.settle(SETTLE_MAX).await?;
            sample.costs_besides(system.cpu_time()? - before);
            let found = sample.summary();
            progress(format_args!(
                "round {} of {}: {nodes} nodes of {name}, {} clients: {} {}/s, p50 {:.2} ms, p99 {:.2} ms, {:.1} us",
                round + 1,
                self.plan.rounds,
                cell.clients,
                found.rate(),
                cell.work.unit(),
                found.p50_ms,
                found.p99_ms,
                found.cpu_us,
            ));
            all.add(sample);
        }
        Ok(())
    }

    async fn rest(&self, dir: &Path) -> Result<Vec<idle_restart::Idle>> {
        let mut idle = Vec::new();
        for kind in self.kinds.iter().filter(|kind| !kind.shares()) {
            let system = System::start(*kind, 3, self.programs, &dir.join(format!("{kind:?}"))).await?;
            let rest = self.plan.rest;
            progress(format_args!(
                "{}: measuring 3 idle nodes for {rest:?}",
                kind.name()
            ));
            idle.push(idle_restart::rest(&system, rest).await?);
        }
        Ok(idle)
    }

    fn begin(&self) -> Result<Testbed> {
        let version = first_line_of(Command::new(&self.programs.onward).arg("--version"));
        let etcd = self.programs.etcd.as_ref();
        let run = Run {
            date: chrono::Utc::now().format("%Y-%m-%d %H:%M UTC").to_string(),
            machine: machine::describe()?,
            load_before: machine::load_average()?,
            steal: None,
            file_system: machine::file_system(self.dir)?,
            onward: format!("{version}, checkout {}", self.commit),
            etcd: etcd.map(|program| first_line_of(Command::new(program).arg("--version"))),
            quick: self.quick,
        };
        let processors = ProcessorTime::now()?;
        Ok(Testbed { run, processors })
    }
}

/// The cases of the part `shared`; all others are of `load`.
fn is_shared_by_many(cell: &Cell) -> bool {
    cell.kind.shares() && cell.work == Work::Put && cell.nodes > 1 && cell.clients >= 256
}

/// The environment in which a part is measured.
struct Testbed {
    run: Run,
    processors: ProcessorTime,
}

impl Testbed {
    fn end<T>(self, found: T) -> Result<report::Part<T>> {
        let steal = Some(self.processors.steal_since()?);
        let run = Run { steal, ..self.run };
        Ok(report::Part { run, found })
    }
}

/// The commit that is checked out here.
pub fn commit() -> String {
    first_line_of(Command::new("git").args(["describe", "--always", "--dirty"]))
}

fn first_line_of(command: &mut Command) -> String {
    let output = command.output().ok();
    let line =
        output.and_then(|output| Some(String::from_utf8(output.stdout).ok()?.lines().next()?.to_owned()));
    line.unwrap_or_else(|| "unknown".to_owned())
}
