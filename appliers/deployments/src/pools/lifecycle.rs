//! Decides which machines of a pool have joined, and which are to be drained or terminated. Pure.

use super::members::{Member, step};
use onward_statemachine::deployments::nodes;
use onward_statemachine::deployments::pools::{Cause, Phase, Pool, Step};
use onward_statemachine::{Command, Millis};
use std::cmp::Reverse;

pub(super) fn plan(pool: &Pool, members: &[Member<'_>], now: Millis) -> Vec<Command> {
    let members = Vec::from_iter(members.iter().filter(|it| !it.row.is_terminating()));
    let commands = Vec::from_iter(members.iter().filter_map(|it| advance(pool, it, now)));
    // These commands change which machines count toward the size.
    if !commands.is_empty() {
        return commands;
    }
    let (mut active, draining): (Vec<_>, Vec<_>) = members.into_iter().partition(|it| it.is_active());
    let size = pool.size as usize;
    if active.len() <= size {
        return draining
            .iter()
            .take(size - active.len())
            .map(|it| resume(pool, it))
            .collect();
    }
    active.sort_by_key(|it| {
        (
            it.workload.has_data,
            it.profile.is_some(),
            !it.is_drained,
            it.workload,
            Reverse(it.row.created),
        )
    });
    let retire = |it: &&Member<'_>| match it.row.node {
        Some(_) => Command::Batch(it.drain(pool)),
        None => it.terminate(pool, Cause::Surplus),
    };
    active[..active.len() - size].iter().map(retire).collect()
}

fn resume(pool: &Pool, member: &Member<'_>) -> Command {
    let resume = member
        .agent
        .map(|(node, _)| Command::Nodes(nodes::Command::Resume { node }));
    Command::Batch(
        [step(pool, member.name, Step::Resume)]
            .into_iter()
            .chain(resume)
            .collect(),
    )
}

fn advance(pool: &Pool, member: &Member<'_>, now: Millis) -> Option<Command> {
    let has_timed_out = |since: Millis| now.since(since) > u64::from(pool.spec.join_timeout_s) * 1000;
    let terminate = |cause| Some(member.terminate(pool, cause));
    let is_draining = member.row.phase == Phase::Draining;
    match (member.row.node, member.agent) {
        (None, Some((node, _))) if member.profile.is_some() => {
            Some(step(pool, member.name, Step::Join { node }))
        }
        (None, _) if !has_timed_out(member.row.requested_at) => None,
        (None, None) if member.row.id.is_none() => terminate(Cause::Unconfirmed),
        (None, _) => terminate(Cause::NeverJoined),
        (Some(_), None) => terminate(Cause::Removed),
        // A user has resumed the node, but the pool is still too large.
        (Some(node), _) if is_draining && !member.is_drained => {
            Some(Command::Nodes(nodes::Command::Drain { node }))
        }
        _ if member.workload.has_data => None,
        _ if is_draining && (member.is_empty() || member.lost_since().is_some()) => terminate(Cause::Surplus),
        _ if member.lost_since().is_some_and(has_timed_out) => terminate(Cause::Lost),
        _ => None,
    }
}
