//! Alarms, which an operator has to act on, and informational notes.

use crate::node::core::NodeCore;
use crate::node::reports::FRESH;
use crate::node::status::Recorded;
use crate::platform::clock::Clock;
use onward_node::alarms::ClusterAlarm;
use onward_node::{ClusterStatus, Member, Role};
use onward_statemachine::{retention, standby};
use std::sync::atomic::Ordering::Relaxed;

/// A member that has not answered the leader for this long is an alarm.
const SILENT_MS: u64 = 5_000;
/// Log time that is this far ahead of the members' clocks is an alarm. A smaller lead is gone within minutes.
const CLOCK_LEAD_MS: u64 = 60_000;

/// All alarms, the worst first.
pub(crate) fn of(core: &NodeCore, status: &ClusterStatus, recorded: &Recorded) -> Vec<ClusterAlarm> {
    let mut alarms = Vec::new();
    if !status.healthy && core.is_observer() {
        alarms.push(ClusterAlarm::ObserverCutOff {
            applied: status.applied,
        });
    } else if !status.healthy {
        alarms.push(ClusterAlarm::NoQuorum { node: status.node });
    }
    if core.counters.hash_disputed.load(Relaxed) > 0 {
        alarms.push(ClusterAlarm::Diverged {});
    }
    if core.disk_space.shortage().is_some() {
        alarms.push(ClusterAlarm::WritesRejected {});
    }
    alarms.extend(status.servers().flat_map(of_member));
    alarms.extend(of_clocks(core));
    if recorded.retention == retention::Retention::default() {
        alarms.extend(unlimited_events(status));
    }
    alarms.extend(
        status
            .observers
            .iter()
            .filter_map(|observer| lagging(core, status, observer)),
    );
    alarms
}

fn unlimited_events(status: &ClusterStatus) -> Option<ClusterAlarm> {
    let limit = retention::default_bytes(
        status
            .servers()
            .filter_map(|member| Some(member.disk?.total_bytes)),
    )?;
    let bytes = status.journal_bytes.filter(|bytes| *bytes > limit)?;
    Some(ClusterAlarm::EventLogUnlimited {
        mib: bytes >> 20,
        limit_mib: limit >> 20,
    })
}

fn of_clocks(core: &NodeCore) -> Vec<ClusterAlarm> {
    let skewed = core.clock.skewed().into_iter();
    let mut alarms =
        Vec::from_iter(skewed.map(|(id, offset_ms)| ClusterAlarm::ClockSkew { node: id, offset_ms }));
    let lead_ms = core.clock.lead_ms();
    if lead_ms > CLOCK_LEAD_MS {
        alarms.push(ClusterAlarm::TimeAhead { lead_ms });
    }
    alarms
}

/// Only the leader knows how far an observer is.
fn lagging(core: &NodeCore, status: &ClusterStatus, observer: &Member) -> Option<ClusterAlarm> {
    let matched = observer.matched.filter(|_| status.role == Role::Leader)?;
    // Log time does not advance on an idle cluster.
    let now = core.clock.now().max(status.log_time);
    let lag_ms = core.state.read(|view| standby::lag_ms(view, matched, now));
    (lag_ms > standby::LAG_ALARM_MS).then_some(ClusterAlarm::ObserverLag {
        node: observer.id,
        seconds: lag_ms / 1000,
    })
}

/// All notes. In the middle of an upgrade, members know different levels, and nothing is wrong.
pub(crate) fn notes(core: &NodeCore, status: &ClusterStatus, recorded: &Recorded) -> Vec<String> {
    if status.role != Role::Leader {
        return Vec::new();
    }
    if let Some(upgrade) = &recorded.upgrade
        && !upgrade.phase.is_final()
    {
        return vec![format!(
            "the upgrade to {} {}, and holds the feature level at {}; see `onward cluster upgrade status`",
            upgrade.version, upgrade.phase, upgrade.held_level
        )];
    }
    // A new leader has yet to hear the reports of its members.
    let heard_out = core.last_contact.for_how_long(status.term, core.id()) > FRESH;
    let (level, max) = (status.feature_level, status.feature_level_max);
    let by_setting = recorded
        .feature_level_hold
        .and_then(|hold| held_by_setting(level, max, hold));
    let by_members = held_down(level, max, &Vec::from_iter(status.servers().cloned()), heard_out);
    by_setting.into_iter().chain(by_members).collect()
}

/// The effect of `upgrade.feature_level = hold` on a cluster at `level` whose leader supports `max`.
fn held_by_setting(level: u32, max: u32, hold: u32) -> Option<String> {
    if hold < level {
        return Some(format!(
            "upgrade.feature_level is {hold}, but the cluster has already reached feature level {level} \
             and cannot be downgraded"
        ));
    }
    (hold < max).then(|| {
        format!(
            "the setting upgrade.feature_level holds the feature level at {hold}, although this version of \
             Onward supports level {max}. To finish the upgrade, run `onward settings reset \
             upgrade.feature_level` and remove the setting from configuration files"
        )
    })
}

fn of_member(member: &Member) -> Vec<ClusterAlarm> {
    let node = member.id;
    let disk = member
        .disk
        .filter(|disk| disk.nearly_full)
        .map(|disk| ClusterAlarm::DiskNearlyFull {
            node,
            free_mib: disk.free_bytes >> 20,
            reserve_mib: disk.reserve_bytes >> 20,
        });
    let silent = member.last_contact_ms.filter(|ms| *ms > SILENT_MS);
    let silent = silent.map(|ms| ClusterAlarm::Unresponsive {
        node,
        seconds: Some(ms / 1000),
    });
    disk.into_iter().chain(silent).collect()
}

/// Which members keep the feature level of the cluster below `max`, the level of the leader's release, and what to do
/// about each. A silent member is named once the leader has `heard_out` all.
fn held_down(level: u32, max: u32, members: &[Member], heard_out: bool) -> Option<String> {
    if level >= max {
        return None;
    }
    let holder = |member: &Member| {
        let id = member.id;
        match member.feature_level_max {
            Some(known) if known >= max => None,
            Some(known) => Some(format!("node {id} supports only level {known} (upgrade it)")),
            None if member.http_url.is_empty() => Some(format!(
                "node {id} was added but has not joined (start it, or remove it with `onward cluster \
                 remove {id}`)"
            )),
            None => heard_out.then(|| {
                format!("node {id} has not reported its feature level (start, upgrade or remove it)")
            }),
        }
    };
    let holders: Vec<String> = members.iter().filter_map(holder).collect();
    (!holders.is_empty()).then(|| {
        format!(
            "cannot raise the feature level from {level} to {max}: {}",
            holders.join("; ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member that knows this level, or has not reported; without a URL, a reserved place whose node has not come.
    fn member(id: u64, http_url: &str, feature_level_max: Option<u32>) -> Member {
        Member {
            id: onward_statemachine::NodeId(id),
            peer_address: String::new(),
            http_url: http_url.to_owned(),
            voter: true,
            matched: None,
            last_contact_ms: None,
            disk: None,
            feature_level_max,
        }
    }

    const URL: &str = "http://10.0.0.1:7400";

    #[test]
    fn who_holds_the_feature_level_down_is_named() {
        let members = [
            member(1, URL, Some(3)),
            member(2, URL, Some(2)),
            member(3, URL, None),
            member(4, "", None),
            member(5, URL, Some(4)),
        ];
        let note = held_down(2, 3, &members, true).expect("a note");
        for part in [
            "from 2 to 3: node 2 supports only level 2 (upgrade it); node 3 has not reported",
            "node 4 was added but has not joined",
            "onward cluster remove 4",
        ] {
            assert!(note.contains(part), "`{part}` is not in: {note}");
        }
        assert!(!note.contains("node 1") && !note.contains("node 5"), "{note}");
        let early = held_down(2, 3, &members, false).expect("a note");
        assert!(!early.contains("node 3"), "it may say so yet: {early}");
    }

    #[test]
    fn a_hold_is_reported_while_it_has_an_effect_or_came_too_late() {
        let holding = held_by_setting(10, 11, 10).expect("a note");
        assert!(holding.contains("holds the feature level at 10"), "{holding}");
        let late = held_by_setting(11, 11, 10).expect("a note");
        assert!(late.contains("already reached feature level 11"), "{late}");
        assert_eq!(held_by_setting(11, 11, 11), None);
    }

    #[test]
    fn a_level_that_nobody_holds_down_is_no_note() {
        let members = [member(1, URL, Some(3)), member(4, "", None)];
        let highest = held_down(3, 3, &members, true);
        assert_eq!(highest, None, "it is as high as it gets");
        let all_know = [member(1, URL, Some(3)), member(2, URL, Some(3))];
        assert_eq!(held_down(2, 3, &all_know, true), None, "it is about to rise");
    }
}
