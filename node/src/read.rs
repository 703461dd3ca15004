use crate::BoxFuture;
pub use onward_statemachine::history::PastError;
use onward_statemachine::{CountingView, Fault, Revision, View};
use std::cell::Cell;
use std::sync::Arc;

tokio::task_local! {
    /// The rows that an applier has read in its current pass.
    pub(crate) static ROWS_READ: Cell<usize>;
}

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// Sees every write that was acknowledged anywhere before the read began.
    Linearizable,
    /// Sees at least this revision.
    AtLeast(Revision),
    /// Whatever this node has applied.
    Local,
}

/// Why a read cannot be as fresh as was asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader could confirm the read index.
    #[error("no leader is available to confirm the read; reads with `local` consistency still work")]
    NoLeader,
    /// The revision did not arrive in time.
    #[error("timed out waiting for revision {wanted}; this node is at revision {applied}")]
    NotApplied { wanted: Revision, applied: Revision },
    /// The limit on reads that wait for freshness is reached.
    #[error(
        "too many reads are waiting on this node ({waiting}); retry in {retry_after_ms} ms or use another \
         node"
    )]
    Overloaded { waiting: usize, retry_after_ms: u64 },
    /// No majority confirmed the state that was read.
    #[error(
        "cannot confirm that this node's data at revision {at} matches the data on a majority of the \
         voters; retry or use another node. Reads with `local` consistency still work"
    )]
    StateUnconfirmed {
        /// The revision that was read.
        at: Revision,
    },
    /// This node is going down.
    #[error("this node is shutting down")]
    ShuttingDown,
}

/// An earlier state. The node keeps it until the last holder drops it.
pub trait Past: Send + Sync + 'static {
    /// Calls `read` with a view of the state as of that revision. A fault stops the node and does not return.
    fn with_view(&self, read: &mut dyn FnMut(&dyn View) -> Result<(), Fault>);
}

impl dyn Past {
    pub fn read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> T {
        once(read, |read| self.with_counted_view(read))
    }

    fn with_counted_view(&self, read: &mut dyn FnMut(&dyn View) -> Result<(), Fault>) {
        let counted = ROWS_READ.try_with(|rows| self.with_view(&mut |view| read(&CountingView(view, rows))));
        if counted.is_err() {
            self.with_view(read);
        }
    }
}

/// Calls `read` through `with_view`, which calls its argument once.
fn once<T>(
    read: impl FnOnce(&dyn View) -> Result<T, Fault>,
    with_view: impl FnOnce(&mut dyn FnMut(&dyn View) -> Result<(), Fault>),
) -> T {
    let mut read = Some(read);
    let mut value = None;
    with_view(&mut |view| {
        if let Some(read) = read.take() {
            value = Some(read(view)?);
        }
        Ok(())
    });
    value.expect("with_view calls its closure once, and stops the node on a fault")
}

/// How current the state is that a read saw.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    /// The last entry that this node applied.
    pub applied: Revision,
    /// How long ago this node last heard from a leader, in ms; 0 on the leader itself.
    pub age_ms: u64,
}

/// Reads this node's replica.
pub trait Reader: Send + Sync + 'static {
    /// Waits until the local state is as fresh as asked.
    fn barrier(&self, freshness: Freshness) -> BoxFuture<'_, Result<Stamp, ReadError>>;

    /// Calls `read` with a consistent view of what this node has applied. A fault stops the node and does not return.
    fn with_view(&self, read: &mut dyn FnMut(&dyn View) -> Result<(), Fault>);

    /// Waits until a majority of the voters is known to have had the same state as this node at `seen`, the revision of a
    /// view that was read. A linearizable read is answered only after that; reads that are `local` or `at_least` do not wait.
    /// A node whose state differed stops, and this never returns.
    fn confirm_state(&self, seen: Revision) -> BoxFuture<'_, Result<(), ReadError>>;

    /// The last applied revision and its age.
    fn stamp(&self) -> Stamp;

    /// How long ago this node last knew that it was in contact with a majority of the voters, in ms. Unlike [`Stamp::age_ms`],
    /// this grows on a leader that is cut off.
    fn cut_off_ms(&self) -> u64 {
        self.stamp().age_ms
    }

    /// The state as of the revision `at`, which this node must have applied.
    fn past(&self, at: Revision) -> BoxFuture<'_, Result<Arc<dyn Past>, PastError>>;

    /// Resolves once this node has applied something after `after`.
    fn changed(&self, after: Revision) -> BoxFuture<'_, Revision>;
}

impl dyn Reader {
    /// Reads one value out of a consistent view.
    pub fn read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> T {
        once(read, |read| self.with_view(read))
    }
}
