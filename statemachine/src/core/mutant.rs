//! Bugs that are planted on purpose, one at a time, to see that the tests find them: docs/concepts/fault-testing.md has the table.
//!
//! Only a build with the feature `mutants` can have one, and a release cannot be such a build. Without the feature
//! [`on`] is a constant, and the compiler leaves nothing of them. The names stay, so that tools can list them.

use super::Millis;

#[cfg(all(feature = "mutants", not(debug_assertions)))]
compile_error!("the `mutants` feature injects bugs and cannot be used in a release build");

/// A bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mutant {
    /// The log acknowledges entries and never syncs them.
    AckBeforeSync,
    /// A linearizable read answers from the replica as it is.
    StaleRead,
    /// Each entry is applied twice over.
    ApplyTwice,
    /// A vote is given, and kept in memory only.
    VoteNotPersisted,
    /// A snapshot is announced, and the log purged up to it, before there is one.
    PurgeBeforeSnapshot,
    /// A duplicate command is executed again.
    DuplicateTableOff,
    /// Deadlines are counted from the clock of the node that applies.
    TtlByWallClock,
    /// A stream that is woken to several revisions sends the first and goes on after the last.
    LostWatch,
    /// Slots and addresses are assigned without a look at whether they are free.
    IpamNotUnique,
    /// A rollout's start is done again when it is asked for again.
    RolloutStepRepeated,
    /// A node writes other values than it decided on.
    StateBitFlip,
    /// A backup takes its rows from the state as it goes on, and not as of one revision.
    BackupTorn,
    /// An earlier state lacks the events of its last revision.
    PastOffByOne,
    /// A removed member does not ask whether it still belongs to the cluster.
    RemovedStays,
    /// A leader that transferred leadership goes on answering reads by itself.
    HandoverKeepsReads,
    /// A restarted node forgets the leader lease that it granted.
    PromiseForgotten,
    /// A node writes other values than it decided on, and answers reads before a majority confirmed its state.
    OddAnswers,
    /// A node whose directory was put back to an earlier copy takes part as if it were the newest.
    OldCopyServes,
    /// A node renews the leases of its single-instance apps although no server has confirmed them.
    LeaseUnconfirmed,
    /// A server admits an agent without catching up first, and the agent accepts an assignment that is older than its own.
    AgentGoesBack,
    /// The leader never records that a lost agent has returned.
    AgentStaysLost,
    /// A planned switch activates the standby site without waiting for the old site's demotion.
    SwitchDoesNotWait,
    /// A forced activation claims to continue from a revision that it has not applied.
    ForkLacksEntries,
    /// A backup copies a directory while the app writes to it.
    ReplicasNotPaused,
    /// An app starts on whatever directory is in place.
    DirectoryUnverified,
    /// A revert deletes the new directory, even if it had data before.
    RevertDeletesData,
    /// A failover does not record which writes it has left behind.
    FailoverWithoutAlarm,
    /// WAL extends a recoverable period although it does not continue it.
    GapIgnored,
    /// A recovery lacks the batch of WAL that has its target.
    ReplayEndsEarly,
    /// WAL expires although an older backup still needs it.
    WalExpiresEarly,
    /// A restore from a dump does not run `backup.restore`.
    DumpNotLoaded,
    /// A node deletes a directory that it should set aside.
    ReplacedDataDeleted,
    /// The data of a stopped app does not keep its node in the cluster.
    StoppedAppStranded,
    /// A backup waits for its node forever.
    BackupAwaitsLostNode,
    /// A user can delete the directory to which a restore in progress may return.
    UndoTargetDeleted,
}

impl Mutant {
    pub const ALL: [Mutant; 35] = [
        Mutant::AckBeforeSync,
        Mutant::StaleRead,
        Mutant::ApplyTwice,
        Mutant::VoteNotPersisted,
        Mutant::PurgeBeforeSnapshot,
        Mutant::DuplicateTableOff,
        Mutant::TtlByWallClock,
        Mutant::LostWatch,
        Mutant::IpamNotUnique,
        Mutant::RolloutStepRepeated,
        Mutant::StateBitFlip,
        Mutant::BackupTorn,
        Mutant::PastOffByOne,
        Mutant::RemovedStays,
        Mutant::HandoverKeepsReads,
        Mutant::PromiseForgotten,
        Mutant::OddAnswers,
        Mutant::OldCopyServes,
        Mutant::LeaseUnconfirmed,
        Mutant::AgentGoesBack,
        Mutant::AgentStaysLost,
        Mutant::SwitchDoesNotWait,
        Mutant::ForkLacksEntries,
        Mutant::ReplicasNotPaused,
        Mutant::DirectoryUnverified,
        Mutant::RevertDeletesData,
        Mutant::FailoverWithoutAlarm,
        Mutant::GapIgnored,
        Mutant::ReplayEndsEarly,
        Mutant::WalExpiresEarly,
        Mutant::DumpNotLoaded,
        Mutant::ReplacedDataDeleted,
        Mutant::StoppedAppStranded,
        Mutant::BackupAwaitsLostNode,
        Mutant::UndoTargetDeleted,
    ];

    /// Its name on command lines and in tables.
    pub const fn name(self) -> &'static str {
        match self {
            Mutant::AckBeforeSync => "ack-before-sync",
            Mutant::StaleRead => "stale-read",
            Mutant::ApplyTwice => "apply-twice",
            Mutant::VoteNotPersisted => "vote-not-persisted",
            Mutant::PurgeBeforeSnapshot => "purge-before-snapshot",
            Mutant::DuplicateTableOff => "duplicate-table-off",
            Mutant::TtlByWallClock => "ttl-by-wall-clock",
            Mutant::LostWatch => "lost-watch",
            Mutant::IpamNotUnique => "ipam-not-unique",
            Mutant::RolloutStepRepeated => "rollout-step-repeated",
            Mutant::StateBitFlip => "state-bit-flip",
            Mutant::BackupTorn => "backup-torn",
            Mutant::PastOffByOne => "past-off-by-one",
            Mutant::RemovedStays => "removed-stays",
            Mutant::HandoverKeepsReads => "handover-keeps-reads",
            Mutant::PromiseForgotten => "promise-forgotten",
            Mutant::OddAnswers => "odd-answers",
            Mutant::OldCopyServes => "old-copy-serves",
            Mutant::LeaseUnconfirmed => "lease-unconfirmed",
            Mutant::AgentGoesBack => "agent-goes-back",
            Mutant::AgentStaysLost => "agent-stays-lost",
            Mutant::SwitchDoesNotWait => "switch-does-not-wait",
            Mutant::ForkLacksEntries => "fork-lacks-entries",
            Mutant::ReplicasNotPaused => "replicas-not-paused",
            Mutant::DirectoryUnverified => "directory-unverified",
            Mutant::RevertDeletesData => "revert-deletes-data",
            Mutant::FailoverWithoutAlarm => "failover-without-alarm",
            Mutant::GapIgnored => "gap-ignored",
            Mutant::ReplayEndsEarly => "replay-ends-early",
            Mutant::WalExpiresEarly => "wal-expires-early",
            Mutant::DumpNotLoaded => "dump-not-loaded",
            Mutant::ReplacedDataDeleted => "replaced-data-deleted",
            Mutant::StoppedAppStranded => "stopped-app-stranded",
            Mutant::BackupAwaitsLostNode => "backup-awaits-lost-node",
            Mutant::UndoTargetDeleted => "undo-target-deleted",
        }
    }

    pub fn named(name: &str) -> Option<Mutant> {
        Mutant::ALL.into_iter().find(|mutant| mutant.name() == name)
    }
}

#[cfg(not(feature = "mutants"))]
mod switch {
    use super::{Millis, Mutant};

    /// Whether this bug is planted: never, in this build.
    #[inline(always)]
    pub const fn on(_: Mutant) -> bool {
        false
    }

    /// The time that deadlines are counted from: log time.
    #[inline(always)]
    pub(crate) const fn deadline_base(log_time: Millis) -> Millis {
        log_time
    }
}

#[cfg(feature = "mutants")]
mod switch {
    use super::{Millis, Mutant};
    use std::sync::OnceLock;

    /// The bug of this process, and the clock that it goes by.
    static PLANTED: OnceLock<(Mutant, fn() -> Millis)> = OnceLock::new();

    /// Plants a bug in this process until it ends. `wall_clock` is for the bug that reads the machine's clock, which this
    /// crate must not.
    ///
    /// # Panics
    /// Where one is planted already.
    pub fn plant(mutant: Mutant, wall_clock: fn() -> Millis) {
        assert!(
            PLANTED.set((mutant, wall_clock)).is_ok(),
            "only one deliberate bug can be enabled for testing at a time"
        );
    }

    /// Whether this bug is planted.
    pub fn on(mutant: Mutant) -> bool {
        PLANTED.get().is_some_and(|(planted, _)| *planted == mutant)
    }

    /// The time that deadlines are counted from: log time, if all is well.
    pub(crate) fn deadline_base(log_time: Millis) -> Millis {
        match PLANTED.get() {
            Some((Mutant::TtlByWallClock, wall_clock)) => wall_clock(),
            _ => log_time,
        }
    }
}

pub(crate) use switch::deadline_base;
pub use switch::on;
#[cfg(feature = "mutants")]
pub use switch::plant;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_their_own() {
        for mutant in Mutant::ALL {
            assert_eq!(Mutant::named(mutant.name()), Some(mutant));
        }
    }

    #[test]
    fn nothing_is_planted_unless_somebody_plants_it() {
        assert!(!Mutant::ALL.into_iter().any(on));
        assert_eq!(deadline_base(Millis(7)), Millis(7));
    }
}
