//! What Patroni's keys mean, and the settings that Onward gives it.

use onward_statemachine::deployments::addons::Options;
use onward_statemachine::deployments::addons::replication::{Group, LEADER, Meaning, MemberState, SYNC};
use onward_statemachine::deployments::apps::Name;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

/// Patroni's minimum.
pub(super) const TTL: Duration = Duration::from_secs(20);
pub(super) const CONFIG: &str = "config";
/// The host in the addresses that members publish. Each node has its own address for the private ports.
pub(super) const ANY_NODE: &str = "members.invalid";
/// The fields that change with every write to the database.
const POSITIONS: [&str; 5] = ["xlog_location", "replay_lsn", "receive_lsn", "optime", "slots"];
/// The settings that must be equal on all members, which Patroni therefore accepts only here.
const SHARED_SETTINGS: [&str; 2] = ["max_connections", "max_locks_per_transaction"];

fn object(text: &str) -> Option<Map<String, Value>> {
    serde_json::from_str(text).ok()
}

pub(super) fn meaning(key: &str, text: &str, leader: Option<&Name>) -> Meaning {
    let fields = object(text).unwrap_or_default();
    let field = |name| fields.get(name).and_then(Value::as_str).unwrap_or_default();
    if let Some(member) = key.strip_prefix("members/") {
        // Patroni reports its new role up to three seconds late. A promotion takes only a moment once all WAL is replayed.
        let lsn = |name| fields.get(name).and_then(Value::as_u64);
        let is_promoted = leader.is_some_and(|it| it.0 == member)
            && lsn("xlog_location").is_some()
            && lsn("replay_lsn").is_none_or(|replayed| Some(replayed) >= lsn("xlog_location"));
        let state = match (field("state"), field("role"), field("replication_state")) {
            ("running", "primary", _) => MemberState::Primary,
            ("running", "replica" | "promoted", _) if is_promoted => MemberState::Primary,
            ("running", _, "streaming") => MemberState::Streaming,
            ("running", ..) => MemberState::Detached,
            _ => MemberState::Starting,
        };
        return Meaning::Member(Name(member.to_owned()), state);
    }
    match key {
        LEADER => Meaning::Leader(Name(text.to_owned())),
        SYNC => {
            let names = field("sync_standby").split(',').chain([field("leader")]);
            let names = names.filter(|name| !name.is_empty());
            Meaning::InSync(names.map(|name| Name(name.to_owned())).collect())
        }
        _ => Meaning::Other,
    }
}

pub(super) fn differs_only_in_positions(old: &str, new: &str) -> bool {
    let rest = |text| {
        let mut fields = object(text)?;
        fields.retain(|name, _| !POSITIONS.contains(&name.as_str()));
        Some(fields)
    };
    old == new || rest(old).is_some_and(|old| Some(old) == rest(new))
}

/// How much WAL a member has written or replayed.
pub(super) fn position(text: &str) -> Option<u64> {
    let fields = object(text)?;
    fields.get("replay_lsn").or(fields.get("xlog_location"))?.as_u64()
}

/// The members for which commits should not wait, because their nodes may be switched off.
pub(super) fn excused<'a>(group: &'a Group, drained: &BTreeSet<Name>) -> Vec<&'a Name> {
    let has_other = group.standbys().any(|member| !drained.contains(member));
    let members = group.members.iter();
    members.filter(|it| has_other && drained.contains(*it)).collect()
}

/// A member's key with the tag that keeps it from being a synchronous standby.
pub(super) fn with_nosync(text: &str) -> String {
    let mut fields = object(text).unwrap_or_default();
    fields.insert("tags".to_owned(), json!({"nosync": true}));
    Value::Object(fields).to_string()
}

/// The dynamic configuration.
pub(super) fn config(group: &Group, options: &Options) -> String {
    let mut parameters = json!({
        "max_locks_per_transaction": 256,
        // After a failover, the new primary archives these again.
        // A new primary archives from there what the former one had not.
        "wal_keep_size": "1GB",
    });
    for name in SHARED_SETTINGS {
        if let Some(value) = options.settings.get(name) {
            parameters[name] = json!(value);
        }
    }
    let config = json!({
        "ttl": TTL.as_secs(),
        "loop_wait": 1,
        "retry_timeout": 6,
        // The primary continues without the servers while it reaches both standbys.
        "failsafe_mode": true,
        "synchronous_mode": true,
        "synchronous_mode_strict": group.is_strict,
        // Either standby can then take over, and the service app has every commit when a restore stops it.
        "synchronous_node_count": group.members.len() - 1,
        // What a synchronous standby lacks was never acknowledged.
        "maximum_lag_on_failover": 1_u64 << 50,
        // A crash recovery may take longer than a failover.
        "primary_start_timeout": 10,
        "postgresql": {"use_pg_rewind": true, "parameters": parameters},
    });
    config.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_of_status_is_worth_a_log_entry() {
        let member = |role: &str, position: u64| {
            json!({"state": "running", "role": role, "xlog_location": position}).to_string()
        };
        assert!(differs_only_in_positions(
            &member("replica", 1),
            &member("replica", 2)
        ));
        assert!(!differs_only_in_positions(
            &member("replica", 1),
            &member("primary", 1)
        ));
        assert!(!differs_only_in_positions("a", "b"));
    }

    #[test]
    fn an_elected_standby_is_the_primary_once_it_has_replayed_everything() {
        let name = Name("a".to_owned());
        for (state, replayed, leader, expected) in [
            ("running", 9, Some(&name), MemberState::Primary),
            ("running", 8, Some(&name), MemberState::Detached),
            ("running", 9, None, MemberState::Detached),
            ("stopping", 9, Some(&name), MemberState::Starting),
        ] {
            let text = json!({"state": state, "role": "replica", "xlog_location": 9, "replay_lsn": replayed});
            let found = meaning("members/a", &text.to_string(), leader);
            assert_eq!(found, Meaning::Member(name.clone(), expected), "{text}");
        }
    }
}
