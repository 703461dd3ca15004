//! Drives the plan and the real state machine with seeded random changes, node failures, failing replicas and lost proposals.

mod scenarios;

use super::super::plan::{Observed, Plan, plan};
use super::super::updated_agenda;
use crate::snapshot::Snapshot;
use onward_runner::{AssignedApp, AssignedStep};
use onward_statemachine::apply::apply_envelope;
use onward_statemachine::deployments::apps::{
    self, Name, Process, ProcessName, Reserve, Source, SourceId, Spec,
};
use onward_statemachine::deployments::changes::Cursor;
use onward_statemachine::deployments::instances::{
    self, EndReport, Ending, Fence, Kind, LaunchReport, LaunchResult, Progress, State, Step,
};
use onward_statemachine::deployments::nodes::{self, Capacity, Offer};
use onward_statemachine::deployments::{builds, jobs, releases};
use onward_statemachine::{
    Actor, Command, CommandId, Envelope, MemoryStore, Millis, NodeId, Outcome, Reply, Revision, Txn, check,
    system,
};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};

const NODES: u64 = 6;
const MEMORY_MIB: u32 = 1000;

struct Site {
    store: MemoryStore,
    revision: u64,
    now: Millis,
    rng: StdRng,
    snapshot: Snapshot,
    cursor: Cursor,
    lost: BTreeSet<NodeId>,
    last: Option<(Snapshot, Observed, super::super::Agenda)>,
    /// The share of the proposals that are lost, and of the replicas that fail.
    faults: f64,
    log: Vec<String>,
}

fn process() -> instances::Process {
    instances::Process {
        address: "127.0.0.1".into(),
        port: 1,
        pid: 1,
        start_ticks: 1,
    }
}

fn spec(replicas: u32) -> Spec {
    Spec {
        replicas,
        ..Spec::of(Source::of_image("example/app:1"))
    }
}

fn web(reserve: Reserve) -> BTreeMap<ProcessName, Reserve> {
    [(ProcessName::default(), reserve)].into()
}

impl Site {
    /// Three racks of two nodes, each with two GPUs.
    fn new(seed: u64) -> Self {
        let mut site = Site {
            store: MemoryStore::default(),
            revision: 0,
            now: Millis(1_800_000_000_000),
            rng: StdRng::seed_from_u64(seed),
            snapshot: Snapshot::default(),
            cursor: Cursor::default(),
            lost: BTreeSet::new(),
            last: None,
            faults: 0.0,
            log: Vec::new(),
        };
        site.apply(Command::System(system::Command::RaiseFeatureLevel {
            level: system::FEATURE_LEVEL_MAX,
        }));
        for node in (1..=NODES).map(NodeId) {
            let offer = Offer {
                containers: true,
                processes: true,
                memory_mib: MEMORY_MIB,
            };
            let gpus = ["a", "b"].map(|gpu| format!("GPU-{node}{gpu}")).into();
            let capacity = Capacity {
                memory_mib: MEMORY_MIB,
                cpu_milli: 4000,
                gpus,
            };
            let set = [("rack".to_owned(), node.0.div_ceil(2).to_string())].into();
            site.apply(Command::Nodes(nodes::Command::ReportOffer { node, offer }));
            site.apply(Command::Nodes(nodes::Command::ReportCapacity { node, capacity }));
            site.apply(Command::Nodes(nodes::Command::SetLabels {
                node,
                set,
                remove: BTreeSet::new(),
            }));
        }
        site
    }

    fn apply(&mut self, command: Command) -> Option<Reply> {
        self.revision += 1;
        self.log.push(format!("{command:?}"));
        let command_id = CommandId::at(self.now, uuid::Uuid::now_v7());
        let envelope = Envelope {
            command_id,
            actor: Actor::new("test"),
            proposed_at: self.now,
            command,
        };
        let mut txn = Txn::new(&self.store);
        let outcome = apply_envelope(&mut txn, Revision(self.revision), envelope).expect("no fault");
        let changes = txn.into_changes();
        self.store.write(changes);
        if let Some(changes) = self.cursor.advance(&self.store).unwrap() {
            self.snapshot.update(&self.store, &self.cursor, &changes).unwrap();
        }
        match outcome {
            Outcome::Accepted { reply, .. } => Some(reply),
            Outcome::Refused { .. } => None,
        }
    }

    fn declare(&mut self, app: &str, spec: Spec) {
        let set = apps::Command::Set {
            name: Name(app.into()),
            spec: Box::new(spec),
            expect: None,
        };
        self.apply(Command::Apps(set)).expect("a valid declaration");
    }

    fn deploy(&mut self, app: &str, spec: Spec) {
        self.declare(app, spec);
        self.apply(Command::Instances(instances::Command::Deploy {
            app: Name(app.into()),
            reference: None,
        }))
        .expect("a rollout");
    }

    fn app(&self, app: &str) -> &crate::state::App {
        &self.snapshot.desired.apps()[&Name(app.into())]
    }

    /// Plans only what has changed, and checks that planning everything gives the same commands.
    fn plan(&mut self) -> Plan {
        let contacts = (1..=NODES)
            .map(NodeId)
            .map(|node| (node, u64::from(self.lost.contains(&node)) * 60_000));
        let mut observed = Observed {
            node: NodeId(1),
            now: self.now,
            contacts: contacts.collect(),
            lost_after_ms: 15_000,
            ..Observed::default()
        };
        let desired = &self.snapshot.desired;
        let full = plan(desired, &observed);
        if let Some((snapshot, before, agenda)) = self.last.take() {
            observed.agenda = updated_agenda(agenda, (&snapshot.desired, &before), (desired, &observed));
        }
        let plan = plan(desired, &observed);
        assert_eq!((&plan.commands, &plan.launches), (&full.commands, &full.launches));
        assert_eq!(plan.agenda, full.agenda);
        self.last = Some((self.snapshot.clone(), observed, plan.agenda.clone()));
        plan
    }

    /// One pass of the scheduler and of every node. Returns whether anything was proposed.
    fn round(&mut self) -> bool {
        let before = self.revision;
        self.now = self.now.plus(700);
        let plan = self.plan();
        let waits = plan.wake_at.is_some();
        for command in plan
            .commands
            .into_iter()
            .map(|(_, command)| command)
            .chain(plan.launches)
        {
            if !self.rng.random_bool(self.faults) {
                self.apply(command);
            }
        }
        self.check_resources();
        for node in (1..=NODES).map(NodeId) {
            for (name, app) in self.snapshot.assignment(node).apps.iter() {
                if !self.lost.contains(&node) && !self.rng.random_bool(self.faults) {
                    self.work(node, name, app);
                }
            }
        }
        self.revision > before || waits
    }

    fn settle(&mut self) {
        self.faults = 0.0;
        assert!(
            (0..2000).any(|_| !self.round()),
            "the site does not settle; its last commands:\n{}",
            self.log[self.log.len().saturating_sub(12)..].join("\n")
        );
        assert_eq!(check::check(&self.store).unwrap(), []);
        let mut cursor = Cursor::default();
        let mut fresh = Snapshot::default();
        let changes = cursor.advance(&self.store).unwrap().unwrap();
        fresh.update(&self.store, &cursor, &changes).unwrap();
        assert_eq!(fresh.desired.usage(), self.snapshot.desired.usage());
        for node in (1..=NODES).map(NodeId) {
            assert_eq!(fresh.assignment(node), self.snapshot.assignment(node));
        }
    }

    fn work(&mut self, node: NodeId, name: &Name, assigned: &AssignedApp) {
        let mut launches = Vec::new();
        for &ordinal in &assigned.launches {
            let failed = LaunchResult::Failed {
                reason: "it crashed".into(),
                permanent: self.rng.random_bool(0.2),
            };
            let result = if self.rng.random_bool(self.faults / 2.0) {
                failed
            } else {
                LaunchResult::Ready(process())
            };
            launches.push(LaunchReport {
                ordinal,
                node,
                result,
            });
        }
        if !launches.is_empty() {
            self.apply(Command::Instances(instances::Command::ReportLaunches {
                app: name.clone(),
                reports: launches,
            }));
        }
        let draining = assigned
            .instances
            .iter()
            .filter(|(_, row)| row.state == State::Draining);
        let ended = draining.map(|(id, _)| EndReport {
            release: id.release,
            ordinal: id.ordinal,
            node,
            ending: Ending::Stopped,
            reason: String::new(),
        });
        for command in instances::Command::endings(name, ended.collect(), true) {
            self.apply(Command::Instances(command));
        }
        for &number in assigned.jobs.keys() {
            let failure = self.rng.random_bool(self.faults).then(|| "it failed".to_owned());
            self.apply(Command::Jobs(jobs::Command::Finish {
                app: name.clone(),
                number,
                failure,
            }));
        }
        if let Some(step) = &assigned.step
            && let Some(progress) = self.step(node, name, step)
        {
            let fence = Fence {
                app: name.clone(),
                rollout: step.number,
                step: step.rollout.step,
                attempt: step.rollout.attempt,
                node,
            };
            self.apply(Command::Instances(instances::Command::Advance {
                fence,
                progress,
            }));
        }
    }

    fn step(&mut self, node: NodeId, app: &Name, step: &AssignedStep) -> Option<Progress> {
        let app = app.clone();
        Some(
            match (step.rollout.step, step.rollout.release, &step.rollout.kind) {
                (Step::Starting, ..) => Progress::Started { process: process() },
                (Step::Checking, ..) => Progress::Checked,
                (Step::Switching, ..) => Progress::Switched,
                (_, Some(release), _) => Progress::Built { release },
                (Step::Fetching, _, Kind::Deploy { spec: Some(spec), .. }) => {
                    let commit = SourceId::parse(&"0".repeat(64))?;
                    let queue = builds::Command::Queue {
                        app,
                        inputs: spec.inputs(commit.clone()),
                    };
                    let Reply::Builds(builds::Reply::Number(build)) = self.apply(Command::Builds(queue))?
                    else {
                        return None;
                    };
                    Progress::Fetched { commit, build }
                }
                _ => {
                    let number = step.rollout.build?;
                    self.apply(Command::Builds(builds::Command::Start {
                        app: app.clone(),
                        number,
                        node,
                    }));
                    let attempt = builds::get(&self.store, &app, number).unwrap()?.attempt;
                    self.apply(Command::Builds(builds::Command::Finish {
                        app: app.clone(),
                        number,
                        node,
                        attempt,
                        failure: None,
                    }));
                    let create = releases::Command::Create {
                        app,
                        rollout: step.number,
                    };
                    let Reply::Releases(releases::Reply::Number(release)) =
                        self.apply(Command::Releases(create))?
                    else {
                        return None;
                    };
                    Progress::Built { release }
                }
            },
        )
    }

    /// The replicas that may have a process never hold more memory than their node has, or the same GPU.
    fn check_resources(&self) {
        for node in (1..=NODES).map(NodeId) {
            let mut memory_mib = 0;
            let mut gpus = BTreeSet::new();
            for (name, assigned) in self.snapshot.assignment(node).apps.iter() {
                for (id, row) in &assigned.instances {
                    let is_started = row.process.is_some() || assigned.launches.contains(&id.ordinal);
                    let reservation = instances::reservation(&self.store, node, name, id.ordinal).unwrap();
                    if let Some(reservation) = reservation.filter(|_| is_started) {
                        memory_mib += reservation.memory_mib;
                        assert!(
                            reservation.gpus.into_iter().all(|gpu| gpus.insert(gpu)),
                            "a GPU of node {node} is shared"
                        );
                    }
                }
            }
            assert!(memory_mib <= MEMORY_MIB, "node {node} holds {memory_mib} MiB");
        }
    }

    fn random_spec(&mut self) -> Spec {
        let mut spec = spec(self.rng.random_range(1..=12));
        spec.rollout_batch = self.rng.random_range(1..=4);
        spec.every_node = self.rng.random_bool(0.15);
        if self.rng.random_bool(0.6) {
            spec.reserve = web(Reserve {
                memory_mib: self.rng.random_range(1..=5) * 100,
                cpu_milli: 0,
                gpus: self.rng.random_range(0..=1),
            });
        }
        if self.rng.random_bool(0.4) {
            let worker = Process {
                run: "work".into(),
                replicas: self.rng.random_range(0..=5),
                ..Process::default()
            };
            let worker = if self.rng.random_bool(0.3) {
                Process {
                    replicas: 1,
                    single: Some(true),
                    ..worker
                }
            } else {
                worker
            };
            spec.workers.insert(ProcessName("worker".into()), worker);
        }
        spec
    }

    fn random_change(&mut self) {
        let app = format!("app-{}", self.rng.random_range(0..4));
        let name = Name(app.clone());
        let node = NodeId(self.rng.random_range(2..=NODES));
        let known = apps::get(&self.store, &name).unwrap();
        let command = match (self.rng.random_range(0..8), known) {
            (0 | 1, _) | (_, None) => {
                let spec = self.random_spec();
                return self.deploy(&app, spec);
            }
            (2 | 3, Some(row)) => {
                let replicas = self.rng.random_range(1..=20);
                return self.declare(&app, Spec { replicas, ..row.spec });
            }
            (4, _) => {
                if !self.lost.remove(&node) {
                    self.lost.insert(node);
                }
                return;
            }
            (5, _) if self.rng.random_bool(0.5) => Command::Nodes(nodes::Command::Drain { node }),
            (5, _) => Command::Nodes(nodes::Command::Resume { node }),
            (6, _) => Command::Instances(instances::Command::Rollback {
                app: name,
                release: None,
            }),
            _ => Command::Instances(instances::Command::Cancel { app: name }),
        };
        self.apply(command);
    }

    fn nodes_of(&self, app: &str) -> Vec<u64> {
        let mut nodes = Vec::from_iter(self.app(app).serving.active.iter().map(|active| active.node.0));
        nodes.sort_unstable();
        nodes
    }
}
