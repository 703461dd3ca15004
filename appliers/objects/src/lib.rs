//! Maintains the storages of objects, on the leader: [`Packs`] removes revisions that nobody needs, and [`LostTransactions`]
//! aborts the transactions of nodes that are out of contact.

mod blobs;
mod lost;
mod packs;
#[cfg(test)]
mod tests;

pub use lost::LostTransactions;
pub use packs::Packs;
