//! Reading the output of apps and builds, which stays on the nodes that ran them and out of the log.

use crate::BoxFuture;
use onward_statemachine::deployments::{apps, builds, instances, jobs, releases};
use onward_statemachine::{Millis, Revision};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Output {
    /// The output of an instance.
    Instance {
        app: apps::Name,
        release: releases::Number,
        ordinal: instances::Ordinal,
        /// The revision that placed it.
        created: Revision,
    },
    /// The output of an app's last build of these inputs.
    Build { app: apps::Name, inputs: builds::Inputs },
    /// The output of a run of a job.
    Run {
        app: apps::Name,
        number: jobs::Number,
        /// The revision that began it.
        created: Revision,
    },
    /// The requests for an app that this node's ingress served.
    Requests(apps::Name),
}

/// A place in an output. The output grows, and its file may be rotated meanwhile.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    /// The id of the rotated file that was the older part.
    pub aside: u64,
    /// The offset in the newer part, in bytes.
    pub offset: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Start {
    /// So many lines before the end.
    Last(u64),
    /// At a place that an earlier piece named; the default is the beginning.
    At(LogPosition),
    /// At the first line that was written at this time, or later.
    Since(Millis),
}

/// Some bytes of an output.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// Whole lines, as far as there are any; none at the present end.
    pub bytes: Vec<u8>,
    /// When they were written, where that is known: so many bytes at this time, then the next ones.
    pub times: Vec<(u64, Millis)>,
    pub next: LogPosition,
    /// Whether the piece reaches the current end of the output.
    pub end: bool,
}

/// Reads the outputs kept on this node.
pub trait Logs: Send + Sync + 'static {
    /// The next bytes, of bounded length; `None` where this node has nothing of this output.
    fn read(&self, output: Output, start: Start) -> BoxFuture<'_, Option<Piece>>;
}
