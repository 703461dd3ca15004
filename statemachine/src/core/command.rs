//! Properties of commands, so that the code that carries commands need not know their areas.

/// A command's effect on disk usage, coarsely and by its kind alone: a cluster that is short of disk space accepts only
/// commands that free it. Every command adds its entry to the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskEffect {
    /// Deletes data, or keeps the machinery going that deletes data.
    Frees,
    /// Rewrites existing rows: leases, health, and steps of work in progress.
    Keeps,
    /// Adds data.
    Grows,
}

/// Implemented by the `Command` of each area.
pub(crate) trait Properties {
    fn disk_effect(&self) -> DiskEffect;

    /// The feature level from which on every member can decode the command. A node stops at an entry that it cannot
    /// decode, so a command that a release adds needs the level of that release.
    fn feature_level(&self) -> u32;

    /// Whether `decide` accepts it with the same answer whatever the state is, or another command confirms that answer before
    /// anybody relies on it. The answer to any other command waits until a majority is known to have the same state.
    fn is_blind(&self) -> bool {
        false
    }

    /// The keys of rows that `decide` is going to read, as far as the command names them: a store reads many rows
    /// together in less time than one by one.
    fn prefetch(&self) -> impl Iterator<Item = Vec<u8>> {
        std::iter::empty()
    }
}
