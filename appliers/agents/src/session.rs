//! The session of one agent with this server.

use onward_agent_protocol::frame::{self, AGENT_BYTES_MAX};
use onward_agent_protocol::{AgentStatus, Instruction, Mux};
use onward_node::alarms::Alarm;
use onward_node::log_drains::DrainCounts;
use onward_node::{AppLoads, CallError, Live, Stream};
use onward_runner::AssignedRelease;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::files::Digest;
use onward_statemachine::{NodeId, Revision};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long an agent may use a grant. A one-off command may have to build its release before it reads its secrets.
const GRANT_TIME: Duration = Duration::from_secs(3600);
/// How long an agent may take to send its status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Session {
    pub(crate) node: NodeId,
    mux: Mux,
    pub(crate) heard: Live<Instant>,
    /// The loads in the last heartbeat.
    pub(crate) loads: Live<AppLoads>,
    /// The revision that the agent waits for.
    pub(crate) awaited: watch::Sender<Revision>,
    pub(crate) closed: CancellationToken,
    /// The last status that the agent sent.
    pub(crate) status: Live<AgentStatus>,
    pub(crate) log_drains: Live<DrainCounts>,
    grants: Mutex<Grants>,
}

/// What an agent may access beyond its assignment, and since when.
#[derive(Default)]
struct Grants {
    /// The releases in which it was told to run one-off commands.
    releases: Vec<(Name, AssignedRelease, Instant)>,
    /// The files that it has uploaded, or whose digests this server has given it.
    files: BTreeMap<Digest, Instant>,
    /// The teams whose apps it has run or logged requests for during this session.
    teams: BTreeSet<String>,
}

impl Session {
    pub(crate) fn new(node: NodeId, mux: Mux, closed: CancellationToken) -> Self {
        Session {
            node,
            mux,
            heard: Live::new(Instant::now()),
            loads: Live::default(),
            awaited: watch::Sender::default(),
            closed,
            status: Live::default(),
            log_drains: Live::default(),
            grants: Mutex::default(),
        }
    }

    fn grants<T>(&self, with: impl FnOnce(&mut Grants) -> T) -> T {
        let mut grants = self.grants.lock().unwrap_or_else(PoisonError::into_inner);
        grants
            .releases
            .retain(|(_, _, since)| since.elapsed() < GRANT_TIME);
        grants.files.retain(|_, since| since.elapsed() < GRANT_TIME);
        with(&mut grants)
    }

    pub(crate) fn grant_files(&self, digests: impl IntoIterator<Item = Digest>) {
        self.grants(|grants| {
            grants
                .files
                .extend(digests.into_iter().map(|digest| (digest, Instant::now())));
        });
    }

    pub(crate) fn note_teams<'a>(&self, teams: impl Iterator<Item = &'a str>) {
        let teams = BTreeSet::from_iter(teams).into_iter().map(str::to_owned);
        self.grants(|grants| grants.teams.extend(teams));
    }

    pub(crate) fn has_served(&self, team: &str) -> bool {
        self.grants(|grants| grants.teams.contains(team))
    }

    pub(crate) fn has_file(&self, digest: Digest) -> bool {
        self.grants(|grants| grants.files.contains_key(&digest))
    }

    pub(crate) fn granted_releases(&self) -> Vec<(Name, AssignedRelease)> {
        self.grants(|grants| {
            grants
                .releases
                .iter()
                .map(|(app, release, _)| (app.clone(), release.clone()))
                .collect()
        })
    }

    /// Sends an instruction, and returns the stream on which its response arrives.
    pub(crate) async fn instruct(&self, instruction: &Instruction) -> io::Result<Stream> {
        if let Instruction::Exec {
            command,
            release: Some(release),
        } = instruction
        {
            let grant = (
                command.app.clone(),
                AssignedRelease::clone(release),
                Instant::now(),
            );
            self.grants(|grants| {
                grants
                    .releases
                    .retain(|(app, release, _)| (app, release) != (&grant.0, &grant.1));
                grants.releases.push(grant);
            });
        }
        let mut stream = self.mux.open().await?;
        frame::send(&mut stream, instruction).await?;
        Ok(stream)
    }

    pub(crate) async fn refresh_status(&self) -> Result<AgentStatus, CallError> {
        let status: AgentStatus = self.query(&Instruction::Status).await?;
        self.status.set(status.clone());
        Ok(status)
    }

    /// Refreshes the status, and returns the agent's alarms.
    pub(crate) async fn alarms(&self) -> Vec<Alarm> {
        let texts = self.refresh_status().await.unwrap_or_default().alarms;
        if texts.is_empty() {
            return Vec::new();
        }
        let alarm = |text, encoded| Alarm::of_agent(self.node, text, encoded);
        match &self.query::<Vec<(String, String)>>(&Instruction::Alarms).await {
            Ok(typed) => typed
                .iter()
                .map(|(text, encoded)| alarm(text, Some(encoded)))
                .collect(),
            Err(_) => texts.iter().map(|text| alarm(text, None)).collect(),
        }
    }

    async fn query<T: DeserializeOwned>(&self, instruction: &Instruction) -> Result<T, CallError> {
        let request = async {
            let stream = self.instruct(instruction).await;
            response(
                self.node,
                &mut stream.map_err(|error| unreachable(self.node, error))?,
            )
            .await
        };
        let response = tokio::time::timeout(STATUS_TIMEOUT, request).await;
        response.map_err(|_| unreachable(self.node, "the request timed out"))?
    }
}

pub(crate) fn unreachable(node: NodeId, why: impl std::fmt::Display) -> CallError {
    CallError::Transient(format!("cannot reach agent {node}: {why}"))
}

/// Reads the response to an instruction.
pub(crate) async fn response<T: DeserializeOwned>(node: NodeId, stream: &mut Stream) -> Result<T, CallError> {
    frame::receive(stream, AGENT_BYTES_MAX)
        .await
        .map_err(|error| unreachable(node, error))?
}
