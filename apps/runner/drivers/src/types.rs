//! The arguments and results of driver calls.

use crate::site::Site;
use crate::{InstanceId, container};
use onward_node::Terminal;
use onward_runner_host::processes::Pid;
use onward_runner_host::user::User;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances::Process;
use onward_statemachine::deployments::releases;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

/// A request to start an instance.
#[derive(Debug, Clone)]
pub struct Order {
    /// The id of the new instance.
    pub id: InstanceId,
    pub program: Program,
    /// Its environment, to which the driver adds its own names.
    pub env: BTreeMap<String, String>,
    /// The user of its processes.
    pub user: User,
}

/// The program of an instance.
#[derive(Debug, Clone)]
pub enum Program {
    /// Shell text in a built tree, which instances of the release share: it runs in a copy.
    Tree {
        run: String,
        tree: PathBuf,
        /// Directories that precede the others in `PATH`. Relative ones are in the copy.
        path: Vec<PathBuf>,
        /// The paths in the copy that persist, by the name of their volume.
        volumes: BTreeMap<String, String>,
        /// The files to write into the copy, by their path.
        files: BTreeMap<String, onward_node::Unsealed>,
        /// Where it listens, if not where other machines reach it.
        address: Option<IpAddr>,
        /// Its port, if the driver must not choose one.
        port: Option<u16>,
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

/// Determines which driver runs a [`Program`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProgramKind {
    Tree,
    Site,
    Image,
}

impl Program {
    pub fn kind(&self) -> ProgramKind {
        match self {
            Program::Tree { .. } => ProgramKind::Tree,
            Program::Site { .. } => ProgramKind::Site,
            Program::Image(_) => ProgramKind::Image,
        }
    }

    /// The same, with the command and the limits of a process.
    pub fn of_process(mut self, process: apps::Process) -> Program {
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
    pub target: ExecTarget,
    /// The program and its arguments.
    pub words: Vec<String>,
    /// The size of the terminal, if the command runs in one.
    pub terminal: Option<Terminal>,
    /// The user of its processes, unless they run in a container.
    pub user: User,
    /// Where to keep the files that a command without an instance creates.
    pub unsaved_files: Option<PathBuf>,
}

/// Where a command runs.
#[allow(clippy::large_enum_variant)] // one for each command
pub enum ExecTarget {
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

/// A driver's reference to a started instance. The runner stores it and passes it back, but only the driver interprets it.
///
/// The stored form is a [`Process`]. Its address and port are the instance's endpoint, and its other fields belong to the driver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Handle {
    id: InstanceId,
    stored: Process,
}

impl Handle {
    pub fn from_stored(id: InstanceId, stored: Process) -> Self {
        Handle { id, stored }
    }

    pub fn to_stored(&self) -> Process {
        self.stored.clone()
    }

    pub fn id(&self) -> &InstanceId {
        &self.id
    }

    pub(crate) fn port(&self) -> u16 {
        self.stored.port
    }

    /// The first process of an instance that runs on this machine.
    pub(crate) fn pid(&self) -> Pid {
        Pid {
            pid: self.stored.pid,
            start_ticks: self.stored.start_ticks,
        }
    }
}

/// The status of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    Running(Handle),
    /// Its process has ended.
    Exited {
        reason: String,
    },
    /// It was never started here, or is forgotten.
    Absent,
}

/// The resource usage of all processes of an instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stats {
    pub process_count: usize,
    /// Resident memory. Shared pages may count once per process.
    pub memory_bytes: u64,
    pub cpu_ms: u64,
    /// Whether at least one process is paused.
    pub is_paused: bool,
}

/// The TCP connections to an instance's port.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Connections {
    pub established: usize,
    /// Whether connections are waiting to be accepted.
    pub has_backlog: bool,
}

/// What a starting instance is doing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Activity {
    /// Its listening TCP sockets.
    pub listens: BTreeSet<SocketAddr>,
    /// The CPU time of its current processes.
    pub cpu_ms: u64,
}

/// The HEALTHCHECK of an image.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HealthCheck {
    pub words: Vec<String>,
    pub timeout: Duration,
    /// How long a container may take to pass it for the first time.
    pub start: Duration,
    /// The time between two checks by the container runtime.
    #[serde(default)]
    pub interval: Duration,
}

impl ExecTarget {
    pub(crate) fn app(&self) -> &Name {
        match self {
            ExecTarget::Beside(id) => &id.app,
            ExecTarget::Alone { app, .. } => app,
        }
    }
}

/// Resumes paused instances when dropped.
#[must_use]
pub struct Paused {
    _guard: Box<dyn Send>,
}

impl Paused {
    /// Wraps a value whose destructor resumes the instances.
    pub fn new(guard: impl Send + 'static) -> Self {
        Paused {
            _guard: Box::new(guard),
        }
    }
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
    #[error(transparent)]
    Kubernetes(#[from] crate::kubernetes::ApiError),
    /// A pod did not start or stop.
    #[error("{0}")]
    Pod(String),
    /// The instance that the command was to run beside has ended.
    #[error("instance {id} is no longer running")]
    Gone { id: InstanceId },
    /// A static site is served by the node.
    #[error(
        "cannot run a command in a static site, which has no processes; use `onward run` to work on a copy \
         of its files"
    )]
    NoProcess,
    /// The program does not match the capabilities of the driver.
    #[error("internal error: this node cannot run this type of app ({0:?})")]
    Unsupported(ProgramKind),
    #[error("port {0} is in use on this node; give the app another `port`, or let it listen on $PORT")]
    PortInUse(u16),
    /// The instance still runs after SIGKILL.
    #[error("instance {id} is still running after SIGKILL")]
    KillFailed { id: InstanceId },
}

impl DriverError {
    pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |error| DriverError::Io { what, error }
    }
}
