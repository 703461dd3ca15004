use crate::compat::{copies, instance};
use crate::core::{Actor, Generation, Millis, NodeId, Revision, Table, Tables};
use crate::deployments::apps::{Name, ProcessName, Protocol, Route, SourceId, Spec};
use crate::deployments::{builds, releases};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The feature level from which a rollout can be cancelled, and a rollback undoes a deploy that does not serve by
/// keeping the serving release.
pub const FEATURE_LEVEL: u32 = 4;
/// How often a deploy or rollback is attempted before it has failed.
pub const ATTEMPTS_MAX: u32 = 4;
/// The most failures of an app that are kept.
pub const FAILURES_KEPT_MAX: u64 = 100;
/// The most rollouts of an app that are kept.
pub const ROLLOUTS_KEPT_MAX: u64 = 100;
/// The most ended instances of an app that are kept.
pub const ENDED_KEPT_MAX: usize = 50;
/// The most recorded steps of a rollout; the oldest of a longer one are dropped.
pub const TRAIL_MAX: usize = 200;
/// The longest reason of a failure, in bytes.
pub const REASON_BYTES_MAX: usize = 2048;
/// The most releases that are remembered as having served.
pub const GOOD_KEPT_MAX: usize = 50;
/// An instance that served this long, in ms of log time, is no longer counted as crashing when it ends.
pub const CRASH_WINDOW_MS: u64 = 10 * 60 * 1000;
/// How the reason of a failure begins that says why a copy is replaced while it still runs.
/// This text is frozen: see `compat::wording`.
pub const UNWELL: &str = "a copy is replaced: ";
/// The longest delay between two attempts, in ms.
pub const BACKOFF_MS_MAX: u64 = 5 * 60 * 1000;

/// The delay after the `count`th failure in a row, from 1: the Fibonacci numbers in seconds, up to
/// [`BACKOFF_MS_MAX`].
pub fn backoff_ms(count: u32) -> u64 {
    let (mut delay, mut next) = (1_000, 1_000);
    for _ in 1..count.min(32) {
        (delay, next) = (next, delay + next);
    }
    BACKOFF_MS_MAX.min(delay)
}

/// The count of consecutive crashes, including this instance's. Copies that were already serving at the last crash
/// belong to that crash, as when their machine runs out of memory: they do not count again.
pub(super) fn crashes_with(serving: &Serving, instance: &Instance, now: Millis) -> u32 {
    let from = instance.active_from.unwrap_or(now);
    if now.since(from) >= CRASH_WINDOW_MS {
        return 1;
    }
    let last = serving.restart_at.0.saturating_sub(backoff_ms(serving.crashes));
    match serving.crashes > 0 && from.0 < last {
        true => serving.crashes,
        false => serving.crashes.saturating_add(1),
    }
}

/// `text`, cut to at most `bytes_max` bytes.
pub(crate) fn bounded(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].to_owned()
}

crate::deployments::number!(
    /// The number of a rollout among those of its app.
    RolloutNumber
);

crate::deployments::number!(
    /// The number of an instance among those of its app, over all releases.
    Ordinal
);

/// A rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollout {
    pub kind: Kind,
    /// The generation of the app when it was asked for.
    pub generation: Generation,
    /// The commit, once it is known.
    pub commit: Option<SourceId>,
    /// The build, once it is known.
    pub build: Option<builds::Number>,
    /// The release, once there is one.
    pub release: Option<releases::Number>,
    /// The instance that this attempt starts.
    pub instance: Option<Ordinal>,
    pub step: Step,
    /// Which attempt is under way, from 1; a change of node is a new attempt.
    pub attempt: u32,
    /// Attempts that failed.
    pub failures: u32,
    /// The node that works on it.
    pub node: Option<NodeId>,
    /// Nothing is to be done before this log time.
    pub next_attempt_at: Millis,
    /// The steps that the rollout passed, oldest first, at most [`TRAIL_MAX`].
    pub trail: Vec<Passage>,
    /// Why it failed, or what superseded it.
    pub reason: Option<String>,
    pub requested_by: Actor,
    /// Log time at which it was asked for.
    pub requested_at: Millis,
    /// When it was asked for.
    pub created: Revision,
    pub modified: Revision,
}

/// The purpose of a rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// Deploy the current commit of a ref.
    Deploy {
        /// The ref.
        reference: String,
        /// The declaration at the time of the request; moves into the release once there is one.
        spec: Option<Box<Spec>>,
    },
    /// Bring an earlier release back.
    Rollback,
    /// Run the present release anew.
    Restart { reason: String },
    /// Run copies of the present release that are missing. From feature level 5 on.
    Fill {
        reason: String,
        /// The copy that the first new copy replaces, whose node is out of contact.
        replaces: Option<Ordinal>,
    },
    /// Run one more copy of a process that every node is to have. From feature level 9 on.
    Add { reason: String, process: ProcessName },
    /// As `Fill`, for any number of replicas that are to be replaced. From feature level 11 on.
    Replace {
        reason: String,
        replaces: BTreeSet<Ordinal>,
    },
}

impl Kind {
    /// Whether the rollout reruns the present release, so that it is retried until it succeeds.
    pub fn runs_again(&self) -> bool {
        !matches!(self, Kind::Deploy { .. } | Kind::Rollback)
    }

    /// Whether the rollout replaces every replica that served before it.
    pub fn replaces_all(&self) -> bool {
        matches!(self, Kind::Deploy { .. } | Kind::Rollback | Kind::Restart { .. })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Step {
    /// No node works on it.
    Queued,
    /// The ref is resolved and its commit fetched.
    Fetching,
    /// The build is made, or found.
    Building,
    /// The process is started.
    Starting,
    /// The process is asked whether it is healthy.
    Checking,
    /// The route is about to be switched.
    Switching,
    /// The route is switched; the previous instance finishes its requests and stops.
    Draining,
    /// Final: the release serves.
    Done,
    /// Final: the rollout failed.
    Failed,
    /// Final: another request replaced the rollout.
    Superseded,
}

impl Step {
    /// Whether this step is final.
    pub fn is_end(self) -> bool {
        matches!(self, Step::Done | Step::Failed | Step::Superseded)
    }

    /// Its name in lower case.
    pub fn as_str(self) -> &'static str {
        match self {
            Step::Queued => "queued",
            Step::Fetching => "fetching",
            Step::Building => "building",
            Step::Starting => "starting",
            Step::Checking => "checking",
            Step::Switching => "switching",
            Step::Draining => "draining",
            Step::Done => "done",
            Step::Failed => "failed",
            Step::Superseded => "superseded",
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A step that a rollout reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Passage {
    pub step: Step,
    pub attempt: u32,
    pub node: Option<NodeId>,
    /// Log time.
    pub at: Millis,
}

/// One running copy of an app, or one that ran.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "instance::Instance", into = "instance::Instance")]
pub struct Instance {
    /// The process of the app that it is a copy of.
    pub process_name: ProcessName,
    /// The rollout that started it.
    pub rollout: RolloutNumber,
    pub node: NodeId,
    pub state: State,
    /// Its process, once that was started.
    pub process: Option<Process>,
    /// Log time at which it was placed.
    pub placed_at: Millis,
    /// Log time from which it served, if it did.
    pub active_from: Option<Millis>,
    /// Log time from which it was to stop.
    pub draining_from: Option<Millis>,
    /// Log time of its end.
    pub ended_at: Option<Millis>,
    /// How it ended, or why it is to end, for people.
    pub reason: Option<String>,
    /// When it was placed; with the app's name this is its identity for ever.
    pub created: Revision,
    pub modified: Revision,
}

/// The state of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum State {
    /// It is to be started, or was just started.
    Starting,
    /// It answered its health check.
    Healthy,
    /// The route leads to it.
    Active,
    /// It is to finish its requests and stop.
    Draining,
    /// Its process is gone.
    Stopped,
    /// Its node was out of contact for too long.
    Lost,
}

impl State {
    /// Whether its process is gone, or given up.
    pub fn is_end(self) -> bool {
        matches!(self, State::Stopped | State::Lost)
    }

    /// Its name in lower case.
    pub fn as_str(self) -> &'static str {
        match self {
            State::Starting => "starting",
            State::Healthy => "healthy",
            State::Active => "active",
            State::Draining => "draining",
            State::Stopped => "stopped",
            State::Lost => "lost",
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A process on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// The host name or address at which other nodes reach it.
    pub address: String,
    /// The port that it was told to listen on.
    pub port: u16,
    /// Its id on the node.
    pub pid: u32,
    /// When it started, in clock ticks since the node was booted: tells it from a later process of the same id.
    pub start_ticks: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// It was stopped, as it should.
    Stopped,
    /// It ended by itself.
    Exited,
    /// Its node is out of contact.
    Lost,
    /// It exited with status 0, and its service is not restarted. From feature level 13 on.
    Completed,
}

/// A step that failed, or an instance that crashed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub rollout: RolloutNumber,
    /// In which step; `None` for an instance that served.
    pub step: Option<Step>,
    /// In which attempt; for an instance that served, the count of crashes in a row.
    pub attempt: u32,
    pub node: Option<NodeId>,
    /// Why, for people; at most [`REASON_BYTES_MAX`].
    pub reason: String,
    /// Log time.
    pub at: Millis,
    /// When it is tried again, if it is.
    pub next_attempt_at: Option<Millis>,
}

/// The summary of an app's rollout and serving instances.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Serving {
    /// The rollout that is not finished.
    pub rollout: Option<RolloutNumber>,
    /// The instances that are in service, oldest first.
    #[serde(with = "copies")]
    pub active: Vec<Active>,
    /// The release that last became active in all copies, which a restart runs.
    pub release: Option<releases::Number>,
    /// Releases that were active, at most the last [`GOOD_KEPT_MAX`].
    pub good: BTreeSet<releases::Number>,
    /// Instances that have not ended.
    pub live: Vec<(releases::Number, Ordinal)>,
    /// Instances that ended, oldest first, at most the last [`ENDED_KEPT_MAX`].
    pub ended: Vec<(releases::Number, Ordinal)>,
    /// The last rollout.
    pub last_rollout: RolloutNumber,
    /// The last instance.
    pub last_ordinal: Ordinal,
    /// The number of the last failure.
    pub last_failure: u64,
    /// How often active instances crashed in a row.
    pub crashes: u32,
    /// No restart is to begin before this log time.
    pub restart_at: Millis,
}

impl Serving {
    /// The active instances of one process.
    pub fn copies_of<'a>(&'a self, name: &'a ProcessName) -> impl Iterator<Item = &'a Active> {
        self.active
            .iter()
            .filter(move |active| active.process_name == *name)
    }

    /// The active instances that listen.
    pub fn web(&self) -> impl DoubleEndedIterator<Item = &Active> {
        self.active.iter().filter(|active| active.process_name.is_web())
    }
}

/// An active instance, with all that an ingress needs to know of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Active {
    /// Stored by [`Serving`].
    #[serde(skip)]
    pub process_name: ProcessName,
    pub release: releases::Number,
    pub ordinal: Ordinal,
    pub node: NodeId,
    /// The host name or address at which nodes reach it.
    pub address: String,
    pub port: u16,
    pub protocol: Protocol,
    /// The routes of its release.
    pub routes: Vec<Route>,
    /// When the routes were switched to it.
    pub since: Revision,
}

/// The reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The rollout that was queued.
    Rollout(RolloutNumber),
}

pub(super) const ROLLOUTS: Table<(Name, RolloutNumber), Rollout> = Table::new(keys::ROLLOUTS, "rollouts");
pub(super) const INSTANCES: Table<(Name, releases::Number, Ordinal), Instance> =
    Table::new(keys::INSTANCES, "instances");
pub(super) const FAILURES: Table<(Name, u64), Failure> = Table::new(keys::FAILURES, "failures");
pub(super) const SERVING: Table<Name, Serving> = Table::new(keys::SERVING, "serving");
pub(crate) const TABLES: Tables = &[
    &ROLLOUTS,
    &INSTANCES,
    &FAILURES,
    &SERVING,
    &super::private::PORTS,
    &super::private::OWNERS,
    &super::served::SERVED,
    &super::hooks::HOOK_RUNS,
    &super::delegation::DELEGATIONS,
    &super::reservations::RESERVATIONS,
    &super::scaling::SCALING,
    &super::scaling::PENDING,
    &super::wanted::PREFERRED,
    &super::endings::COMPLETED,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_to_its_bound() {
        let delays: Vec<u64> = (1..=7).map(backoff_ms).collect();
        assert_eq!(delays, [1_000, 1_000, 2_000, 3_000, 5_000, 8_000, 13_000]);
        assert_eq!(backoff_ms(u32::MAX), BACKOFF_MS_MAX);
    }

    #[test]
    fn cuts_between_characters() {
        assert_eq!(bounded("aä", 2), "a");
        assert_eq!(bounded("ab", 2), "ab");
    }

    #[test]
    fn copies_that_crash_together_count_once() {
        let since = |ms: u64| Instance {
            process_name: ProcessName::default(),
            rollout: RolloutNumber(1),
            node: NodeId(1),
            state: State::Active,
            process: None,
            placed_at: Millis(0),
            active_from: Some(Millis(ms)),
            draining_from: None,
            ended_at: None,
            reason: None,
            created: Revision(1),
            modified: Revision(1),
        };
        // The first copy crashed at 100 s.
        let crashed = |crashes| Serving {
            crashes,
            restart_at: Millis(100_000 + backoff_ms(crashes)),
            ..Serving::default()
        };
        let now = Millis(100_500);
        assert_eq!(crashes_with(&crashed(0), &since(90_000), now), 1);
        assert_eq!(crashes_with(&crashed(1), &since(90_000), now), 1);
        assert_eq!(crashes_with(&crashed(3), &since(90_000), now), 3);
        assert_eq!(crashes_with(&crashed(3), &since(100_200), now), 4);
        let later = Millis(100_500 + CRASH_WINDOW_MS);
        assert_eq!(crashes_with(&crashed(3), &since(100_200), later), 1);
    }
}
