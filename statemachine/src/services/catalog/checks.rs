//! Active health checks of service instances. The leader runs them, and only changes of health are logged.

use super::command::{Refusal, refuse};
use super::types::*;
use super::{Cause, Event, query};
use crate::core::{Accepted, Decision, Fault, Range, Revision, Stop, Table, View};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

pub const CHECKS_FEATURE_LEVEL: u32 = 11;
const PATH_BYTES_MAX: usize = 1024;
const INTERVAL_MS_MIN: u64 = 500;
const TIMEOUT_MS_MIN: u64 = 100;
const TIMEOUT_MS_MAX: u64 = 60_000;
const REASON_BYTES_MAX: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The path of an HTTP GET. Without it, the check opens a TCP connection.
    pub http_path: Option<String>,
    pub interval_ms: u64,
    pub timeout_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckState {
    pub check: Check,
    /// Why the instance is failing its check.
    pub failure: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckResult {
    pub id: Id,
    /// The `modified` revision of the instance that was checked.
    pub modified: Revision,
    pub failure: Option<String>,
}

pub(super) const CHECKS: Table<(String, String), CheckState> =
    Table::new(keys::SERVICE_CHECKS, "service_checks");

pub fn check_of(view: &dyn View, id: &Id) -> Result<Option<CheckState>, Fault> {
    CHECKS.get(view, &id.key())
}

/// All instances that have a check.
pub fn checked(view: &dyn View) -> Result<Vec<(Id, Check)>, Fault> {
    let rows = CHECKS.list(view, &Range::all(), usize::MAX)?;
    Ok(rows
        .into_iter()
        .map(|(key, row)| (Id::from(key), row.check))
        .collect())
}

/// Cloud metadata services use link-local addresses, and AWS also uses `fd00:ec2::/32`. A check must not reach them.
fn is_metadata_address(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local() || address.segments()[..2] == [0xfd00, 0xec2],
    }
}

pub(super) fn validate(id: &Id, spec: &Spec, check: &Check) -> Result<(), Stop<Refusal>> {
    let is_path = |path: &String| {
        path.starts_with('/') && path.len() <= PATH_BYTES_MAX && path.bytes().all(|b| b.is_ascii_graphic())
    };
    let rule = if spec.ttl_ms.is_some() {
        "an instance can have a check or a TTL, but not both; `onward service check --remove` removes a check"
            .to_owned()
    } else if is_metadata_address(spec.address) {
        "link-local and cloud metadata addresses cannot be checked".to_owned()
    } else if !check.http_path.iter().all(is_path) {
        format!(
            "the HTTP path must start with `/`, and have at most {PATH_BYTES_MAX} ASCII characters without spaces"
        )
    } else if !(INTERVAL_MS_MIN..=TTL_MS_MAX).contains(&check.interval_ms) {
        format!(
            "the interval must be between {INTERVAL_MS_MIN} and {TTL_MS_MAX} ms (got {} ms)",
            check.interval_ms
        )
    } else if !(TIMEOUT_MS_MIN..=TIMEOUT_MS_MAX).contains(&check.timeout_ms) {
        format!(
            "the timeout must be between {TIMEOUT_MS_MIN} and {TIMEOUT_MS_MAX} ms (got {} ms)",
            check.timeout_ms
        )
    } else {
        return Ok(());
    };
    refuse(Refusal::Check { id: id.clone(), rule })
}

pub(super) fn set(
    view: &dyn View,
    id: &Id,
    spec: &Spec,
    check: Option<&Check>,
) -> Result<Option<Event>, Stop<Refusal>> {
    if let Some(check) = check {
        validate(id, spec, check)?;
    }
    let is_changed = check_of(view, id)?.map(|state| state.check).as_ref() != check;
    Ok(is_changed.then(|| Event::CheckSet {
        id: id.clone(),
        check: check.cloned(),
    }))
}

pub(super) fn report(view: &dyn View, results: &[CheckResult]) -> Decision<Event, Refusal> {
    let mut events = Vec::new();
    for (id, result) in BTreeMap::from_iter(results.iter().map(|result| (&result.id, result))) {
        let health = if result.failure.is_some() {
            Health::Critical
        } else {
            Health::Passing
        };
        let is_news = |row: Instance| row.modified == result.modified && row.health != health;
        if query::get(view, id)?.is_some_and(is_news) && CHECKS.contains(view, &id.key())? {
            let id = id.clone();
            events.push(match &result.failure {
                Some(reason) => Event::CheckFailed {
                    id,
                    reason: reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].to_owned(),
                },
                None => Event::HealthChanged {
                    id,
                    health,
                    cause: Cause::Renewed,
                },
            });
        }
    }
    Ok(Accepted::events(events))
}
