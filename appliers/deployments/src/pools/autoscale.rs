//! Chooses the size of a pool from the pending replicas and the idle machines. Pure.

use super::members::{Member, Site};
use crate::scheduler::{Shortage, Shortages};
use onward_node::alarms::SiteAlarm;
use onward_statemachine::deployments::nodes::Runtime;
use onward_statemachine::deployments::pools::{self, MachineProfile, Pool};
use onward_statemachine::{Command, Millis};
use std::collections::{BTreeMap, BTreeSet};

/// Replicas are also pending for a moment while a node restarts.
const GROW_AFTER_MS: u64 = 3000;

/// Since when each reason to resize has held. A new leader starts the timers again.
#[derive(Default)]
pub(super) struct Timers {
    short_since: Option<Millis>,
    oversized_since: Option<Millis>,
    idle_since: BTreeMap<String, Millis>,
}

/// How long a condition has held without interruption.
fn held_for(since: &mut Option<Millis>, holds: bool, now: Millis) -> Option<u64> {
    *since = since.or(Some(now)).filter(|_| holds);
    since.map(|since| now.since(since))
}

/// Why a machine cannot run one more of these replicas.
fn obstacle(profile: &MachineProfile, shortage: &Shortage) -> Option<&'static str> {
    match shortage.runtime {
        Runtime::Container if !profile.containers => {
            Some("had no container runtime; install one in the pool's setup script")
        }
        Runtime::Process if !profile.processes => Some("ran only containers"),
        _ => profile
            .capacity
            .lacks(shortage.reserve)
            .map(|_| "was too small for one replica's reservation"),
    }
}

/// An alarm for each pending app that matches a pool's labels, but that its machines cannot run.
pub(super) fn alarms(pool: &Pool, shortages: &Shortages) -> Vec<SiteAlarm> {
    let labels = pool.spec.node_labels();
    let matching = shortages
        .iter()
        .filter(|(_, it)| pool.spec.autoscale && it.count > 0 && it.selector.matches_labels(&labels));
    let alarms = matching.filter_map(|((app, _), shortage)| {
        let obstacle = obstacle(pool.profile.as_ref()?, shortage)?;
        Some(SiteAlarm::PoolCannotGrow {
            pool: pool.spec.name.clone(),
            app: app.clone(),
            obstacle: obstacle.to_owned(),
        })
    });
    let mut alarms = Vec::from_iter(alarms);
    alarms.dedup();
    alarms
}

/// Takes the replicas that one empty machine can run out of `shortages`, and returns their apps. A machine without a profile takes
/// all that match its labels, so a pool first starts a single machine to learn what fits.
fn fill(
    shortages: &mut Shortages,
    labels: &BTreeMap<String, String>,
    mut profile: Option<MachineProfile>,
) -> BTreeSet<String> {
    let mut apps = BTreeSet::new();
    for ((app, _), shortage) in shortages
        .iter_mut()
        .filter(|(_, it)| it.selector.matches_labels(labels))
    {
        while shortage.count > 0 {
            if let Some(profile) = &mut profile {
                if obstacle(profile, shortage).is_some() {
                    break;
                }
                profile.capacity = profile.capacity.minus(shortage.reserve);
            }
            shortage.count -= 1;
            apps.insert(app.0.clone());
        }
    }
    apps
}

/// Removes the replicas that the pool is going to run from `shortages`, so that a more expensive pool does not grow for them too.
pub(super) fn plan(
    site: &Site<'_>,
    (pool, members): (&Pool, &[Member<'_>]),
    shortages: &mut Shortages,
    timers: &mut Timers,
) -> Option<Command> {
    let spec = &pool.spec;
    let labels = spec.node_labels();
    let mut remaining = shortages.clone();
    let active = Vec::from_iter(members.iter().filter(|it| it.is_active()));
    let mut idle = Vec::new();
    for member in active.iter().filter(|it| it.is_empty() && it.profile.is_some()) {
        let labels = member.labels.unwrap_or(&labels);
        if member.is_drained || fill(&mut remaining, labels, member.profile).is_empty() {
            idle.push(*member);
        }
    }
    let joined = active
        .iter()
        .filter(|it| it.row.node.is_some() || it.profile.is_some())
        .count() as u32;
    let mut add_machine =
        || Some(fill(&mut remaining, &labels, pool.profile)).filter(|apps| !apps.is_empty());
    let unneeded = (joined..pool.size).filter(|_| add_machine().is_none()).count() as u32;
    let is_automatic = spec.autoscale && !pool.is_deleting;
    let limit = if is_automatic { spec.max } else { pool.size };
    let added = Vec::from_iter((pool.size..limit).map_while(|_| add_machine()));
    // While a pool cannot deliver, the next one steps in.
    if !pool.is_failing() {
        *shortages = remaining;
    }

    let now = site.now;
    let idle_ms = u64::from(spec.idle_timeout_s) * 1000;
    let since = |name: &str| timers.idle_since.get(name).copied().unwrap_or(now);
    timers.idle_since = idle
        .iter()
        .map(|it| (it.name.to_owned(), since(it.name)))
        .collect();
    let unrequested = unneeded.min(pool.size.saturating_sub(active.len() as u32));
    let short_for = held_for(&mut timers.short_since, !added.is_empty(), now);
    let oversized_for = held_for(&mut timers.oversized_since, unrequested > 0, now);
    let resize = |size, reason| {
        Command::Pools(pools::Command::Autoscale {
            name: spec.name.clone(),
            from: pool.size,
            size,
            reason,
        })
    };
    if short_for >= Some(GROW_AFTER_MS) {
        let apps = BTreeSet::from_iter(added.iter().flatten().map(String::as_str));
        let reason = format!("pending: {}", Vec::from_iter(apps).join(", "));
        return Some(resize(pool.size + added.len() as u32, reason));
    }
    if !is_automatic
        || pool.size <= spec.min
        || site
            .building
            .iter()
            .any(|selector| selector.matches_labels(&labels))
    {
        return None;
    }
    if oversized_for >= Some(idle_ms) {
        let reason = "machines that could not be created are no longer needed".to_owned();
        return Some(resize(spec.min.max(pool.size - unrequested), reason));
    }
    let expired = idle
        .iter()
        .find(|it| now.since(timers.idle_since[it.name]) >= idle_ms)?;
    let shrink = resize(pool.size - 1, format!("{} is idle", expired.name));
    Some(Command::Batch([vec![shrink], expired.drain(pool)].concat()))
}
