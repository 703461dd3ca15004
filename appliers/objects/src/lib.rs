//! Object storage maintenance, which runs on the leader. [`Packs`] removes obsolete object revisions, and
//! [`LostTransactions`] aborts the transactions of unreachable nodes.

mod blobs;
mod live_set;
mod lost;
mod packs;
#[cfg(test)]
mod tests;

pub use lost::LostTransactions;
pub use packs::Packs;
