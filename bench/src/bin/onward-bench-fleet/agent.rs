//! A simulated agent. It has a real session with a server, but reports its work as done without building or starting anything.

use anyhow::{Context, Result, bail};
use onward_access::Leaf;
use onward_agent_protocol::frame::{self, SERVER_BYTES_MAX};
use onward_agent_protocol::tls::Dialer;
use onward_agent_protocol::{Hello, JoinToken, Joined, Mux, Rejection, Request, State, Timing, Update};
use onward_node::{CallError, Live, Stream};
use onward_runner::{AssignedStep, Assignment, InstanceReport, Receipt, Report, StepId};
use onward_statemachine::deployments::agents::Registration;
use onward_statemachine::deployments::apps::{Name, SourceId};

use onward_statemachine::deployments::instances::{self, Kind, LaunchResult, Process, Progress, Step};
use onward_statemachine::deployments::nodes::{Capacity, Offer};
use onward_statemachine::{Millis, Revision};
use rustls::sign::SingleCertAndKey;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// The default of `apps.lost_after_s`.
const LOST_AFTER: Duration = Duration::from_secs(15);
const MEMORY_MIB: u32 = 256 << 10;

#[derive(Default)]
pub struct Agent {
    /// The instances that its assignment lists as serving.
    pub active: AtomicUsize,
    pub has_offered: AtomicBool,
    /// Makes it stop responding without closing its connection, as a machine does that loses power.
    pub is_silent: Live<bool>,
    state: Live<State>,
}

async fn greet<T: DeserializeOwned>(dialer: &Dialer, server: &str, hello: &Hello) -> Result<(Stream, T)> {
    let (mut stream, _) = dialer.connect(server).await?;
    frame::send(&mut stream, hello).await?;
    let response = frame::receive::<Result<T, Rejection>>(&mut stream, SERVER_BYTES_MAX).await??;
    Ok((stream, response))
}

async fn call<T: DeserializeOwned>(mux: &Mux, request: &Request) -> Result<T> {
    let mut stream = mux.open().await?;
    frame::send(&mut stream, request).await?;
    Ok(frame::receive::<Result<T, CallError>>(&mut stream, SERVER_BYTES_MAX).await??)
}

impl Agent {
    /// Joins through `server`, and keeps a session with it. Like a real agent, it reconnects when a session fails.
    pub async fn run(self: Arc<Self>, number: usize, server: String, token: JoinToken) -> Result<()> {
        let key = Leaf::self_signed("agent.onward")?.certified()?;
        let dialer = Dialer::new(Arc::new(SingleCertAndKey::from(key)));
        let join = Hello::Join {
            secret: token.secret,
            host_name: format!("simulated-{number}"),
        };
        let (_, joined) = greet::<Joined>(&dialer, &server, &join).await?;
        // Nothing listens on this port, and nothing sends traffic to the simulated instances.
        let registration = Registration {
            address: format!("127.0.0.1:{}", number + 1),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        };
        let hello = Hello::Session {
            cluster: joined.cluster,
            registration,
            store: None,
        };
        loop {
            if let Err(error) = self.session(&dialer, &server, &hello).await {
                eprintln!("simulated agent {number} reconnects: {error:#}");
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    }

    async fn session(&self, dialer: &Dialer, server: &str, hello: &Hello) -> Result<()> {
        let (stream, ()) = greet(dialer, server, hello).await?;
        let (mux, _instructions) = Mux::client(stream);
        tokio::select! {
            ended = self.follow(&mux) => ended,
            ended = heartbeats(&mux) => ended,
            ended = self.work(&mux) => ended,
            () = self.is_silent.until(|is_silent| *is_silent) => std::future::pending().await,
        }
    }

    async fn follow(&self, mux: &Mux) -> Result<()> {
        let mut watch = mux.open().await?;
        frame::send(&mut watch, &Request::Watch).await?;
        let mut state = State::default();
        loop {
            state = frame::receive::<Update>(&mut watch, SERVER_BYTES_MAX)
                .await?
                .apply(&state);
            let instances = state
                .assignment
                .apps
                .values()
                .flat_map(|app| app.instances.values());
            self.active.store(
                instances
                    .filter(|it| it.state == instances::State::Active)
                    .count(),
                Relaxed,
            );
            self.has_offered.store(state.assignment.offer.is_some(), Relaxed);
            self.state.set(state.clone());
        }
    }

    async fn work(&self, mux: &Mux) -> Result<()> {
        let offer = Offer {
            containers: false,
            processes: true,
            memory_mib: MEMORY_MIB,
        };
        let capacity = Capacity {
            memory_mib: MEMORY_MIB,
            cpu_milli: 64_000,
            ..Capacity::default()
        };
        self.report(mux, Report::Offer(offer, Some(capacity))).await?;
        loop {
            let assignment = Arc::clone(&self.state.get().assignment);
            for batch in instance_reports(&assignment).chunks(InstanceReport::BATCH_MAX) {
                self.report(mux, Report::Instances(batch.to_vec())).await?;
            }
            for (name, app) in assignment.apps.iter() {
                if let Some(step) = &app.step {
                    self.step(mux, name, step).await?;
                }
            }
            self.state
                .until(|state| state.revision() > assignment.revision)
                .await;
        }
    }

    /// Returns once the assignment includes the report's effect.
    async fn report(&self, mux: &Mux, report: Report) -> Result<Receipt> {
        let (receipt, revision): (Receipt, Revision) = call(mux, &Request::Report(report)).await?;
        self.state.until(|state| state.revision() >= revision).await;
        Ok(receipt)
    }

    async fn step(&self, mux: &Mux, app: &Name, step: &AssignedStep) -> Result<()> {
        let (app, rollout) = (app.clone(), &step.rollout);
        let id = StepId {
            app: app.clone(),
            rollout: step.number,
            step: rollout.step,
            attempt: rollout.attempt,
        };
        let progress = match (rollout.step, rollout.release) {
            (Step::Fetching, Some(release)) => Progress::Built { release },
            (Step::Fetching, None) => {
                let Kind::Deploy { spec: Some(spec), .. } = &rollout.kind else {
                    bail!("the rollout has neither a release nor a spec")
                };
                let commit = SourceId::parse(&"1".repeat(40)).context("invalid commit")?;
                let inputs = spec.inputs(commit.clone());
                let Receipt::Build(build) = self.report(mux, Report::SourceFetched { app, inputs }).await?
                else {
                    return Ok(());
                };
                Progress::Fetched { commit, build }
            }
            (Step::Building, _) => {
                let build = rollout.build.context("the rollout has no build")?;
                if let Receipt::BuildAttempt(attempt) = self
                    .report(
                        mux,
                        Report::BuildStarted {
                            app: app.clone(),
                            build,
                        },
                    )
                    .await?
                {
                    self.report(
                        mux,
                        Report::BuildFinished {
                            app: app.clone(),
                            build,
                            attempt,
                            failure: None,
                        },
                    )
                    .await?;
                }
                let prepared = Report::ReleasePrepared {
                    app,
                    rollout: step.number,
                    findings: Default::default(),
                };
                let Receipt::Release(release) = self.report(mux, prepared).await? else {
                    return Ok(());
                };
                Progress::Built { release }
            }
            (Step::Starting, _) => Progress::Started { process: process() },
            (Step::Checking, _) => Progress::Checked,
            _ => Progress::Switched,
        };
        self.report(mux, Report::StepDone { step: id, progress })
            .await
            .map(drop)
    }
}

async fn heartbeats(mux: &Mux) -> Result<()> {
    loop {
        call::<Millis>(mux, &Request::Heartbeat(Default::default())).await?;
        tokio::time::sleep(Timing::new(LOST_AFTER).interval).await;
    }
}

fn process() -> Process {
    Process {
        address: "127.0.0.1".to_owned(),
        port: 1,
        pid: 1,
        start_ticks: 1,
    }
}

fn instance_reports(assignment: &Assignment) -> Vec<InstanceReport> {
    let mut reports = Vec::new();
    for app in assignment.apps.values() {
        for (id, instance) in &app.instances {
            if app.launches.contains(&id.ordinal) {
                reports.push(InstanceReport::Launched {
                    id: id.clone(),
                    result: LaunchResult::Ready(process()),
                });
            } else if instance.state == instances::State::Draining {
                reports.push(InstanceReport::Ended {
                    id: id.clone(),
                    crashed: false,
                    reason: "stopped".to_owned(),
                });
            }
        }
    }
    reports
}
