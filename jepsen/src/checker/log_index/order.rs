//! Revisions and real time: a call that begins after another completed is at a higher revision, or sees the other's.

use super::{Claim, Level, Statement};
use crate::checker::{Findings, Violation};
use crate::history::TimeNs;
use std::collections::HashMap;
use uuid::Uuid;

pub(super) fn check(claims: &[Claim], findings: &mut Findings) {
    let asked = first_asked(claims);
    let mut ends = Vec::new();
    let mut begins = Vec::new();
    for claim in claims {
        let (began, revision) = match &claim.said {
            Statement::Wrote {
                command, revision, ..
            } => (asked[command], *revision),
            Statement::Read { revision, .. } => (claim.invoked_ns, *revision),
            Statement::Unknown { .. } | Statement::Failed { .. } => continue,
        };
        ends.push((claim.completed_ns, revision, claim.call));
        begins.push((began, revision, claim));
    }
    ends.sort_unstable();
    begins.sort_by_key(|(began, _, claim)| (*began, claim.call));
    let mut ends = ends.into_iter().peekable();
    // The newest revision in any answer so far, and the call that received it.
    let mut newest = (0, 0);
    for (began, revision, claim) in begins {
        while let Some((_, told, call)) = ends.next_if(|(ended, _, _)| *ended < began) {
            newest = newest.max((told, call));
        }
        findings.violations.extend(judge(claim, revision, newest));
    }
}

fn judge(claim: &Claim, revision: u64, (newest, by): (u64, u64)) -> Option<Violation> {
    let call = claim.call;
    let (kind, summary) = match &claim.said {
        Statement::Wrote { .. } if revision <= newest => (
            "real-time",
            format!("call {call} wrote revision {revision}, and began after call {by} was told {newest}"),
        ),
        Statement::Read {
            level: Level::Linearizable,
            ..
        } if revision < newest => (
            "stale-read",
            format!("call {call} read revision {revision}, and began after call {by} was told {newest}"),
        ),
        Statement::Read {
            level: Level::AtLeast(wanted),
            ..
        } if revision < *wanted => {
            let summary = format!("call {call} asked for revision {wanted} and read {revision}");
            return Some(Violation::new("at-least", summary, [call]));
        }
        _ => return None,
    };
    Some(Violation::new(kind, summary, [by, call]))
}

/// When each command was first asked for: sent again, it keeps its revision.
fn first_asked(claims: &[Claim]) -> HashMap<Uuid, TimeNs> {
    let mut asked: HashMap<Uuid, TimeNs> = HashMap::new();
    for claim in claims {
        if let Some(command) = claim.command() {
            let first = asked.entry(command).or_insert(claim.invoked_ns);
            *first = claim.invoked_ns.min(*first);
        }
    }
    asked
}
