//! The checks of a switch to a standby site. Pure.

use crate::verdict::{Finding, Kind, Verdict};
use onward_statemachine::standby::FORK_GAP;
use std::collections::BTreeMap;

/// Keys that were written once, with their revisions.
pub(super) type Writes = BTreeMap<String, u64>;

pub(super) fn verdict(kind: Kind, check: &str, holds: bool, summary: String) -> Verdict {
    Verdict::new(
        kind,
        check,
        if holds { Finding::Pass } else { Finding::Fail },
        summary,
    )
}

fn absent<'a>(wanted: &'a Writes, found: &Writes) -> Vec<&'a String> {
    let absent = wanted
        .iter()
        .filter(|(key, revision)| found.get(*key) != Some(revision));
    absent.map(|(key, _)| key).collect()
}

pub(super) fn acknowledged(acknowledged: &Writes, found: &Writes) -> Verdict {
    let lost = absent(acknowledged, found);
    let summary = match lost.first() {
        Some(first) => format!(
            "{} of {} writes are missing, such as {first}",
            lost.len(),
            acknowledged.len()
        ),
        None => format!("all {} writes are there", acknowledged.len()),
    };
    verdict(Kind::Property, "acknowledged", lost.is_empty(), summary)
}

pub(super) fn only(writes: &Writes, wanted: impl Fn(u64) -> bool) -> Writes {
    let mut writes = writes.clone();
    writes.retain(|_, revision| wanted(*revision));
    writes
}

/// What the new site has of the old history is exactly that history up to `shared`.
pub(super) fn prefix(old: &Writes, new: &Writes, shared: u64) -> Verdict {
    let (expected, inherited) = (
        only(old, |revision| revision <= shared),
        only(new, |revision| revision < FORK_GAP),
    );
    let (missing, extra) = (
        absent(&expected, &inherited).len(),
        absent(&inherited, &expected).len(),
    );
    let summary = format!(
        "{} writes up to revision {shared}: {missing} missing, {extra} extra",
        expected.len()
    );
    verdict(Kind::Property, "prefix", missing + extra == 0, summary)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writes(revisions: &[u64]) -> Writes {
        revisions
            .iter()
            .map(|revision| (format!("key{revision}"), *revision))
            .collect()
    }

    #[test]
    fn a_gap_or_a_write_beyond_the_prefix_is_found() {
        let old = writes(&[1, 2, 3, 4]);
        let finding = |new: &[u64]| prefix(&old, &writes(new), 3).finding;
        assert_eq!(finding(&[1, 2, 3, FORK_GAP + 9]), Finding::Pass);
        assert_eq!(finding(&[1, 3]), Finding::Fail);
        assert_eq!(finding(&[1, 2, 3, 4]), Finding::Fail);
        assert_eq!(acknowledged(&writes(&[2]), &old).finding, Finding::Pass);
        assert_eq!(acknowledged(&old, &writes(&[2])).finding, Finding::Fail);
    }
}
