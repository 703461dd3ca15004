//! Appliers: the loops that roll the world forward to what the log says.
//!
//! An [`Applier`] does one pass: it reads what should be, plans, acts and reports. [`drive`] runs the passes, and alone knows
//! whether this node leads, what a restore drill holds, when to wake, how long to pause after a failure, who signs commands, and what
//! `onward cluster status -o wide` shows. An applier holds no state that matters: any pass may be cut short, or done twice.

mod driver;
mod pass;

pub use driver::drive;
pub use pass::Pass;
use std::borrow::Cow;
use std::time::Duration;

/// A loop of a node.
pub trait Applier: Send + 'static {
    /// Its name among the tasks of the node.
    const NAME: &'static str;
    /// The author of its commands in the journal; `{node}` stands for the id of this node.
    const ACTOR: &'static str;
    const SCOPE: Scope;
    const REACH: Reach;
    /// The usual time between two passes, the pause after one that failed, and how soon a new leader begins.
    const INTERVAL: Duration;
    /// How long a command is tried, also across a change of the leader.
    const PROPOSE_DEADLINE: Duration = Duration::from_secs(5);

    /// Does what is due now.
    fn run_once(&mut self, pass: &Pass) -> impl Future<Output = Result<Next, PassError>> + Send;

    /// Drops state that was valid only while this node led. Called when its term as the leader has ended.
    fn step_down(&mut self) {}

    /// Resolves when something calls for a pass ahead of time. Cancelled when a pass begins for another reason.
    fn woken(&mut self) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }
}

/// The nodes on which an applier makes passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    Leader,
    /// Every node except the observers.
    ActiveSite,
    EveryNode,
}

/// What an applier can affect. A restored copy has the addresses and credentials of the original cluster, so a restore
/// drill runs only the appliers that stay within the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// It changes only this cluster's state and nodes. It may read from other systems.
    Cluster,
    /// It changes, logs in to or notifies other systems, or requests that from an applier that does.
    Outside,
}

/// Why a pass ended early, in words for an operator.
pub type PassError = Box<dyn std::error::Error + Send + Sync>;

/// The state of an applier until its next pass, and the time of that pass.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Next {
    pub state: Cow<'static, str>,
    /// `None` for [`Applier::INTERVAL`].
    pub after: Option<Duration>,
    /// The delay after a new log entry, if entries wake the applier.
    pub after_change: Option<Duration>,
}

impl Next {
    /// A pass after the usual interval.
    pub fn new(state: impl Into<Cow<'static, str>>) -> Self {
        Next {
            state: state.into(),
            after: None,
            after_change: None,
        }
    }

    /// A pass after another time than the usual one.
    pub fn after(mut self, delay: Duration) -> Self {
        self.after = Some(delay);
        self
    }

    /// A pass also once the log has moved on; entries are gathered for `delay`.
    pub fn or_after_change(mut self, delay: Duration) -> Self {
        self.after_change = Some(delay);
        self
    }
}
