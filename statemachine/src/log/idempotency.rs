//! Idempotency: a command that arrives again under the same id is not done again, and gets the first answer.
//!
//! Ids are UUIDs version 7, so the table is ordered by the time of the id. Ids older than [`WINDOW_MS`] against log
//! time are refused, and their rows swept: the table is bounded by log time, and no duplicate is ever missed.
//!
//! From feature level [`FEATURE_LEVEL`] on, the row also says which command it was, as a checksum: another command under
//! the same id is no duplicate, and is refused. From [`TOKEN_FEATURE_LEVEL`] on, so is the command of another token: a
//! checksum can be met on purpose, and the first answer may have what only its token may read.

use crate::areas::Command;
use crate::compat::replies::ReplyRow;
use crate::core::{CommandId, Fault, Millis, Range, Table, Txn, View, codec};
use crate::keys;
use crate::log::Outcome;
use crate::log::system::{self, Clock, Refusal};
use serde::{Deserialize, Serialize};

/// From this level on, an id that comes again with another command is refused.
pub const FEATURE_LEVEL: u32 = 4;

/// From this level on, an id that comes again with another token is refused.
pub const TOKEN_FEATURE_LEVEL: u32 = 6;

/// How long a duplicate is recognised, in ms of log time.
pub const WINDOW_MS: u64 = 15 * 60 * 1000;

/// The most rows that one entry sweeps.
const SWEEP_ROWS_MAX: usize = 65_536;

pub(crate) const REPLIES: Table<u128, ReplyRow> = Table::new(keys::REPLIES, "replies");

/// The checksum of a command's encoding. It is the same in every release, and however a caller spelt the command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum(u32);

impl Checksum {
    /// Encodes a command and computes its checksum.
    pub fn of(command: &Command) -> Self {
        Checksum::of_encoded(&codec::encode(command)[1..])
    }

    /// The checksum of a command that is encoded without a version byte.
    pub(crate) fn of_encoded(command: &[u8]) -> Self {
        Checksum(crc32fast::hash(command))
    }
}

/// The outcome of an earlier proposal under this id, for a caller that knows that it was the same command.
pub fn outcome(view: &dyn View, id: CommandId) -> Result<Option<Outcome>, Fault> {
    Ok(find(view, id)?.map(ReplyRow::into_outcome))
}

/// The stored reply to an earlier proposal under this id.
pub(crate) fn find(view: &dyn View, id: CommandId) -> Result<Option<ReplyRow>, Fault> {
    REPLIES.get(view, &id.0.as_u128())
}

/// The key of the row that [`find`] reads.
pub(crate) fn key(id: CommandId) -> Vec<u8> {
    REPLIES.key(&id.0.as_u128())
}

/// Whether the id is young enough that a duplicate of it would be recognised.
pub(crate) fn check(id: CommandId, now: Millis) -> Result<(), Refusal> {
    let made = id.time().ok_or(Refusal::CommandIdVersion { id })?;
    let age_ms = now.since(made);
    if age_ms >= WINDOW_MS {
        return Err(Refusal::CommandIdStale {
            id,
            age_ms,
            window_ms: WINDOW_MS,
        });
    }
    Ok(())
}

/// Keeps the outcome of a command, and hands it back.
pub(crate) fn keep(
    txn: &mut Txn<'_>,
    id: CommandId,
    command: Checksum,
    token: String,
    outcome: Outcome,
) -> Result<Outcome, Fault> {
    let level = system::gate(txn)?.feature_level;
    let kept = ReplyRow::new(level, command, token, outcome);
    REPLIES.put(txn, &id.0.as_u128(), &kept);
    Ok(kept.into_outcome())
}

/// Deletes rows whose ids [`check`] refuses by now, once a second of log time.
pub(crate) fn sweep(txn: &mut Txn<'_>, clock: &mut Clock) -> Result<(), Fault> {
    let bound = Millis(clock.now.0.saturating_sub(WINDOW_MS) / 1000 * 1000);
    if bound <= clock.replies_swept {
        return Ok(());
    }
    let first_of = |ms: Millis| u128::from(ms.0) << 80;
    let range = Range::all()
        .at_least(&first_of(clock.replies_swept))
        .below(&first_of(bound));
    let rows = REPLIES.list(txn, &range, SWEEP_ROWS_MAX)?;
    clock.replies_swept = match rows.last() {
        Some((last, _)) if rows.len() == SWEEP_ROWS_MAX => Millis((last >> 80) as u64),
        _ => bound,
    };
    for (id, _) in &rows {
        REPLIES.delete(txn, id);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Refusal as AnyRefusal, Reply, Revision};

    #[test]
    fn rows_without_a_checksum_are_outcomes() {
        let outcomes = [
            Outcome::Accepted {
                revision: Revision(7),
                reply: Reply::Batch(vec![Reply::None]),
            },
            Outcome::Refused {
                revision: Revision(300),
                refusal: AnyRefusal::System(Refusal::BatchShape { length: 0, max: 1 }),
            },
        ];
        for outcome in outcomes {
            let stored = codec::encode(&outcome);
            let kept: ReplyRow = codec::decode(&stored).expect("decodes");
            assert_eq!(codec::encode(&kept), stored, "the same bytes both ways");
            assert!(kept.is_of(Checksum(1), ""));
            assert_eq!(kept.into_outcome(), outcome);
        }
    }
}
