//! The drivers that run instances: the trait, and the drivers for plain processes and for containers.
//!
//! Every call is idempotent and keyed by the instance, so that a step repeated after a crash finds what the first
//! attempt left. An instance is started at most once in its life: one that ended is replaced, not restarted.

mod attached;
pub(crate) mod container;
mod drivers;
mod folder;
mod prepare;
pub mod process;
pub mod procfs;
pub(crate) mod site;
pub(crate) mod usage;

pub(crate) use drivers::Drivers;
use site::Site;

use crate::commands::Running;
use crate::user::User;
use nix::sys::signal::Signal;
use onward_node::{BoxFuture, Terminal};
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances::{Ordinal, Process};
use onward_statemachine::deployments::releases;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The identity of an instance, never reused: a deleted app of the same name had other ids.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InstanceId {
    pub app: Name,
    pub release: releases::Number,
    pub ordinal: Ordinal,
    /// The revision that placed it.
    pub created: Revision,
}

impl InstanceId {
    /// Its own folder, below that of all instances.
    pub(crate) fn home(&self, instances: &Path) -> PathBuf {
        let name = format!("{}-{}@{}", self.release, self.ordinal, self.created);
        instances.join(&self.app.0).join(name)
    }

    /// Parses the form that [`fmt::Display`] writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (rest, created) = text.rsplit_once('@')?;
        let mut parts = rest.split('/');
        let app = parts
            .next()
            .filter(|app| onward_statemachine::check_label("app", app).is_ok())?;
        let id = InstanceId {
            app: Name(app.to_owned()),
            release: releases::Number(parts.next()?.parse().ok()?),
            ordinal: Ordinal(parts.next()?.parse().ok()?),
            created: Revision(created.parse().ok()?),
        };
        parts.next().is_none().then_some(id)
    }
}

impl fmt::Display for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}/{}/{}@{}",
            self.app, self.release, self.ordinal, self.created
        )
    }
}

#[derive(Debug, Clone)]
pub struct Order {
    /// The id of the new instance.
    pub id: InstanceId,
    pub program: Program,
    /// Its environment, to which the driver adds its own names.
    pub env: BTreeMap<String, String>,
    /// The user of its processes.
    pub(crate) user: User,
}

/// The program of an instance.
#[derive(Debug, Clone)]
pub enum Program {
    /// Shell text in a built tree, which instances of the release share: it runs in a copy.
    Tree {
        run: String,
        tree: PathBuf,
        /// Where it listens, if not where other machines reach it.
        address: Option<IpAddr>,
    },
    /// Files that this node serves itself.
    Site {
        site: Site,
        /// The tree that they are in.
        tree: PathBuf,
        /// The address to listen on, as for `Tree`.
        address: Option<IpAddr>,
    },
    /// An image that is here.
    Image(container::Contained),
}

impl Program {
    /// The same, with the command and the limits of a process.
    pub(crate) fn of_process(mut self, process: apps::Process) -> Program {
        if let Program::Image(container::Contained { container, .. }) = &mut self {
            (container.memory_mib, container.cpu_milli) = (process.memory_mib, process.cpu_milli);
        }
        if let Program::Tree { run, .. } | Program::Image(container::Contained { run, .. }) = &mut self {
            *run = process.run;
        }
        self
    }
}

/// A command with an attached client.
pub struct Exec {
    pub(crate) place: ExecTarget,
    /// The program and its arguments.
    pub(crate) words: Vec<String>,
    /// The size of the terminal, if the command runs in one.
    pub(crate) terminal: Option<Terminal>,
    /// The user of its processes, unless they run in a container.
    pub(crate) user: User,
}

/// Where a command runs.
#[allow(clippy::large_enum_variant)] // one for each command
pub(crate) enum ExecTarget {
    /// In the folder and environment of this instance.
    Beside(InstanceId),
    /// In a private copy of the environment that a new instance would have.
    Alone {
        app: Name,
        release: releases::Number,
        program: Program,
        env: BTreeMap<String, String>,
    },
}

/// Why an instance has ended that did not crash.
pub(crate) const WITH_CLUSTER: &str = "it was stopped with its cluster";

/// The status of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    Running(Process),
    /// Its process has ended.
    Exited {
        reason: String,
    },
    /// It was never started here, or is forgotten.
    Absent,
}

/// Why a driver operation failed.
#[derive(Debug, thiserror::Error)]
pub enum DriverError {
    /// A file or process operation failed.
    #[error("{what}: {error}")]
    Io { what: String, error: std::io::Error },
    /// The container engine does not answer, or refuses.
    #[error(transparent)]
    Engine(#[from] container::EngineError),
    /// The instance that the command was to run beside has ended.
    #[error("instance {id} does not run any more")]
    Gone { id: InstanceId },
    /// A static site is served by the node.
    #[error("a static site has no processes to run a command beside: `onward run` has a copy of its files")]
    NoProcess,
    /// The instance still runs after SIGKILL.
    #[error("instance {id} still runs after it was killed")]
    KillFailed { id: InstanceId },
}

impl DriverError {
    pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |error| DriverError::Io { what, error }
    }
}

/// Describes an exit status in words.
pub(crate) fn exit(code: i32) -> String {
    match code {
        0..=128 => format!("it exited with status {code}"),
        _ => match Signal::try_from(code - 128) {
            Ok(signal) => format!("it was ended by {signal}"),
            Err(_) => format!("it exited with status {code}"),
        },
    }
}

/// The exit code as in shells: 128 plus the signal number, if a signal ended the program.
fn exit_code(status: std::process::ExitStatus) -> i32 {
    let signal = || status.signal().map(|signal| 128 + signal);
    status.code().or_else(signal).unwrap_or(-1)
}

/// Runs instances.
pub trait Driver: Send + Sync + 'static {
    /// Starts an instance, unless it was started before; returns its status.
    fn start(&self, order: Order) -> BoxFuture<'_, Result<Status, DriverError>>;
    /// The status of an instance.
    fn status(&self, id: &InstanceId) -> Status;
    /// The listening sockets and CPU time of an instance's processes.
    fn activity(&self, id: &InstanceId) -> procfs::Activity;
    /// The command that tells whether an instance is healthy, if its image has one.
    fn health_check(&self, _id: &InstanceId) -> Option<container::HealthCheck> {
        None
    }
    /// Whether that command has come to fail.
    fn is_unhealthy(&self, _id: &InstanceId) -> bool {
        false
    }
    /// Asks an instance to end, and ends it after `grace`. Returns once nothing of it is left.
    fn stop(&self, id: &InstanceId, grace: Duration) -> BoxFuture<'_, Result<(), DriverError>>;
    /// Removes the records of an instance that has ended.
    fn forget(&self, id: &InstanceId);
    /// Every instance that runs or has a folder, also those that an earlier process of this node started.
    fn known(&self) -> Vec<InstanceId>;
    /// Where the output of an instance goes, whether there is any yet or not.
    fn log_file(&self, id: &InstanceId) -> PathBuf;
    /// Starts a command with an attached client.
    fn exec(&self, exec: Exec) -> BoxFuture<'_, Result<Running, DriverError>>;
    /// Ends the commands that an earlier process of this node left behind.
    fn end_unwatched(&self);
    /// Rotates logs that have grown too large.
    fn maintain(&self);
}
