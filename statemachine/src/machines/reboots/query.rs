use super::types::*;
use crate::core::{Fault, Order, Page, Range, View};
use crate::machines::registry::Serial;

/// A round.
pub fn get(view: &dyn View, round: u64) -> Result<Option<Round>, Fault> {
    ROUNDS.get(view, &round)
}

/// The rounds before `before`, newest first, at most `limit`.
pub fn list(view: &dyn View, before: Option<u64>, limit: usize) -> Result<Page<(u64, Round), u64>, Fault> {
    ROUNDS.page(view, Range::all(), Order::Descending, before.as_ref(), limit)
}

/// The machines of a round.
pub fn members(view: &dyn View, round: u64) -> Result<Vec<(Serial, Member)>, Fault> {
    let rows = MEMBERS.list(view, &Range::within(&round), usize::MAX)?;
    Ok(rows
        .into_iter()
        .map(|((_, serial), member)| (Serial(serial), member))
        .collect())
}

/// The rounds that have work left.
pub fn running(view: &dyn View) -> Result<Vec<(u64, Round)>, Fault> {
    let mut rounds = ROUNDS.list(view, &Range::all(), usize::MAX)?;
    rounds.retain(|(_, round)| round.state == State::Running || round.under_way > 0);
    Ok(rounds)
}

/// The number of the last round; 0 before the first.
pub(super) fn last(view: &dyn View) -> Result<u64, Fault> {
    Ok(ROUNDS.last(view, &Range::all())?.map_or(0, |(round, _)| round))
}
