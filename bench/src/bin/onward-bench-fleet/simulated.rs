//! Three real servers with simulated agents: placement, idle cost, and the replacement of lost instances.

use crate::agent::Agent;
use crate::cluster::Cluster;
use crate::{Row, until};
use anyhow::{Context, Result};
use onward_agent_protocol::address_of;
use onward_bench::machine;
use serde_json::json;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

const AGENTS: usize = 500;
const RACKS: usize = 10;
const APPS: usize = 100;
const REPLICAS: usize = 100;
const IDLE: Duration = Duration::from_secs(60);

struct Site {
    // The agents stop before their servers.
    _runtime: tokio::runtime::Runtime,
    cluster: Cluster,
    agents: Vec<Arc<Agent>>,
    apps: usize,
}

struct Placement {
    time: Duration,
    entries: u64,
    /// The resident memory of the server that uses the most.
    mib: u64,
}

impl Site {
    /// Starts a site in which each app is built and has one replica.
    fn start(program: &Path, divisor: usize) -> Result<Site> {
        let cluster = Cluster::start(program, 3, 0)?;
        cluster.run("settings set apps.run_on_servers=false")?;
        let runtime = tokio::runtime::Runtime::new()?;
        let mut agents = Vec::new();
        for number in 0..AGENTS / divisor {
            let invited = cluster.run(&format!("node invite --builder --label rack={}", number % RACKS))?;
            let token = invited["token"].as_str().context("no token")?.parse()?;
            let server = address_of(&cluster.servers[number % 3].http).context("invalid server address")?;
            let agent = Arc::new(Agent::default());
            let run = Arc::clone(&agent).run(number, server, token);
            runtime.spawn(async move {
                run.await
                    .inspect_err(|error| eprintln!("simulated agent {number} failed: {error:#}"))
            });
            agents.push(agent);
        }
        until("all agents are ready", || {
            Ok(agents.iter().all(|agent| agent.has_offered.load(Relaxed)))
        })?;
        let site = Site {
            _runtime: runtime,
            cluster,
            agents,
            apps: APPS / divisor,
        };
        site.declare(1)?;
        for app in 0..site.apps {
            site.cluster.run(&format!("deploy app-{app} --no-wait"))?;
        }
        site.wait_for(site.apps)?;
        Ok(site)
    }

    fn declare(&self, replicas: usize) -> Result<()> {
        let spec = json!({"source": {"repository": "https://git.test/app.git", "ref": "main"}, "run": "./app", "replicas": replicas, "reserve": {"memory_mib": 128}});
        self.cluster
            .declare((0..self.apps).map(|app| (format!("app-{app}"), spec.clone())))
    }

    fn active(&self) -> usize {
        let live = self.agents.iter().filter(|agent| !*agent.is_silent.get());
        live.map(|agent| agent.active.load(Relaxed)).sum()
    }

    fn wait_for(&self, instances: usize) -> Result<Duration> {
        until(&format!("{instances} instances serve"), || {
            Ok(self.active() >= instances)
        })
    }

    /// Adds replicas to every app.
    fn place(&self, replicas: usize) -> Result<Placement> {
        eprintln!("placing {} instances", self.apps * replicas);
        let (before, start) = (self.cluster.applied()?, Instant::now());
        self.declare(1 + replicas)?;
        self.wait_for(self.apps * (1 + replicas))?;
        let time = start.elapsed();
        let mib = machine::resident_mib(&self.cluster.pids())?
            .into_iter()
            .max()
            .unwrap_or_default();
        Ok(Placement {
            time,
            entries: self.cluster.applied()? - before,
            mib,
        })
    }

    fn idle(&self, span: Duration) -> Result<Row> {
        eprintln!("measuring the idle cost");
        std::thread::sleep(span / 12);
        let cpu_times = || {
            self.cluster
                .pids()
                .into_iter()
                .map(|pid| machine::cpu_time(&[pid]))
                .collect::<Result<Vec<_>>>()
        };
        let (revision, before) = (self.cluster.applied()?, cpu_times()?);
        std::thread::sleep(span);
        let percents = cpu_times()?
            .into_iter()
            .zip(before)
            .map(|(after, before)| (after - before).div_duration_f64(span) * 100.0);
        let (percent, entries) = (percents.fold(0.0, f64::max), self.cluster.applied()? - revision);
        Ok(Row {
            test: format!(
                "Idle cost of those simulated agents over {} s, on the busiest server",
                span.as_secs()
            ),
            result: format!("{percent:.1}% of a core, {entries} log entries"),
            target: "10%, no entries",
            is_met: percent <= 10.0 && entries == 0,
        })
    }

    /// Silences the agents with these numbers, and returns how many instances they had and how long their replacement took.
    fn lose(&self, is_lost: impl Fn(usize) -> bool) -> Result<(usize, f64)> {
        eprintln!("losing agents");
        let instances = self.active();
        for (_, agent) in self
            .agents
            .iter()
            .enumerate()
            .filter(|(number, _)| is_lost(*number))
        {
            agent.is_silent.set(true);
        }
        Ok((instances - self.active(), self.wait_for(instances)?.as_secs_f64()))
    }
}

impl std::fmt::Display for Placement {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{:.1} s, {} log entries, {} MiB",
            self.time.as_secs_f64(),
            self.entries,
            self.mib
        )
    }
}

pub fn measure(program: &Path, divisor: usize) -> Result<Vec<Row>> {
    let site = Site::start(program, divisor)?;
    let (agents, instances) = (site.agents.len(), site.apps * REPLICAS);
    let small = site.place(REPLICAS)?;
    let idle = site.idle(IDLE / divisor as u32)?;
    let (of_agent, agent_s) = site.lose(|number| number == 1)?;
    let (of_rack, rack_s) = site.lose(|number| number % RACKS == 0)?;
    drop(site);

    let large = Site::start(program, divisor)?.place(10 * REPLICAS)?;
    let (time_ratio, memory_ratio) = (
        large.time.div_duration_f64(small.time),
        large.mib as f64 / small.mib as f64,
    );
    Ok(vec![
        Row {
            test: format!("Place {instances} instances on {agents} simulated agents"),
            result: small.to_string(),
            target: "20 s",
            is_met: small.time.as_secs_f64() <= 20.0,
        },
        Row {
            test: format!("Place {} instances on {agents} simulated agents", 10 * instances),
            result: format!("{large}: {time_ratio:.1} times the time, {memory_ratio:.1} times the memory"),
            target: "12 times",
            is_met: time_ratio.max(memory_ratio) <= 12.0,
        },
        Row {
            test: format!("Replace the {of_agent} instances of a lost simulated agent"),
            result: format!("{agent_s:.1} s"),
            target: "20 s",
            is_met: agent_s <= 20.0,
        },
        Row {
            test: format!("Replace the {of_rack} instances of a lost simulated rack, one in {RACKS}"),
            result: format!("{rack_s:.1} s"),
            target: "30 s",
            is_met: rack_s <= 30.0,
        },
        idle,
    ])
}
