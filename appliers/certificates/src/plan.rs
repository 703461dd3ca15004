//! Which certificates are to be ordered, and when. Pure.

use crate::config::Config;
use onward_statemachine::Millis;
use onward_statemachine::certificates::{Certificate, wildcard_above};
use std::collections::{BTreeMap, BTreeSet};

/// A certificate that was given raises an alarm this long before it ends, or a sixth of its life if that is less.
const SOON_MS: u64 = 14 * 24 * 3600 * 1000;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    /// Those whose certificates end first come first.
    pub(crate) order: Vec<String>,
    /// Certificates that nothing needs and that have ended, or never came.
    pub(crate) remove: Vec<String>,
    pub(crate) alarms: Vec<String>,
}

/// `hosts` are those of all apps.
pub(crate) fn plan(
    config: &Config,
    hosts: &BTreeSet<String>,
    rows: &BTreeMap<String, Certificate>,
    now: Millis,
) -> Plan {
    let needed = needed(config, hosts, rows, now);
    let mut plan = Plan::default();
    for (name, row) in rows {
        match (&row.issued, &row.failure) {
            (_, Some(failure)) if needed.contains(name) => {
                let state = match &row.issued {
                    Some(issued) if now < issued.ends => "is not renewed, and still serves",
                    Some(_) => "has ended",
                    None => "is not issued",
                };
                plan.alarms.push(format!(
                    "certificate `{name}` {state}: {}. `onward https renew '{name}'` tries again at once",
                    failure.reason
                ));
            }
            (Some(issued), _) if issued.directory.is_none() || config.directory().is_none() => {
                let (left, life) = (issued.ends.since(now), issued.ends.since(issued.begins));
                if left < SOON_MS.min(life / 6) && !needed.contains(name) {
                    let state = if left == 0 { "has ended" } else { "ends soon" };
                    plan.alarms.push(format!("certificate `{name}` {state}, and no authority renews it: `onward https put` replaces it, `onward https remove` removes it"));
                }
            }
            (issued, _) if !needed.contains(name) && issued.as_ref().is_none_or(|it| it.ends <= now) => {
                plan.remove.push(name.clone());
            }
            _ => {}
        }
    }
    let is_due = |row: &Certificate| {
        let is_good = row
            .issued
            .as_ref()
            .is_some_and(|it| now < it.renewed_at() && it.directory.as_deref() == config.directory());
        (row.is_due || !is_good) && row.failure.as_ref().is_none_or(|failure| failure.retry_at <= now)
    };
    plan.order = needed
        .into_iter()
        .filter(|name| rows.get(name).is_none_or(is_due))
        .collect();
    plan.order.sort_by_key(|name| {
        rows.get(name)
            .and_then(|row| Some(row.issued.as_ref()?.ends))
            .unwrap_or(Millis(u64::MAX))
    });
    plan
}

/// The names that an authority is to certify: all that neither a wildcard nor a given certificate covers.
fn needed(
    config: &Config,
    hosts: &BTreeSet<String>,
    rows: &BTreeMap<String, Certificate>,
    now: Millis,
) -> BTreeSet<String> {
    let Some(directory) = config.directory() else {
        return BTreeSet::new();
    };
    let given = rows
        .iter()
        .filter_map(|(name, row)| Some((name, row.issued.as_ref().filter(|it| it.stands(now))?)));
    let given: BTreeSet<&String> = given
        .flat_map(|(name, issued)| issued.hosts.iter().chain([name]))
        .collect();
    let is_covered = |name: &String| {
        let above = wildcard_above(name).filter(|above| above != name);
        given.contains(name)
            || above.is_some_and(|above| given.contains(&above) || config.names.contains(&above))
    };
    let is_public_authority = directory.contains(".letsencrypt.org/");
    let can_be_proved = |host: &&String| match host.rsplit_once('.') {
        None | Some((_, "localhost")) => false,
        Some((_, "internal" | "local" | "test" | "example" | "invalid" | "lan" | "arpa")) => {
            !is_public_authority
        }
        Some((_, last)) => !last.bytes().all(|byte| byte.is_ascii_digit()),
    };
    let all = hosts
        .iter()
        .filter(can_be_proved)
        .chain(&config.names)
        .chain(&config.api_names);
    all.filter(|name| !is_covered(name)).cloned().collect()
}

/// The pause after so many failures in a row, in ms. Let's Encrypt takes five failed proofs of a host in an hour.
pub(crate) fn pause_ms(failures: u32) -> u64 {
    (20_000 * 3_u64.pow(failures.min(10))).min(6 * 3600 * 1000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::certificates::{Failure, Issued};

    const DAY: u64 = 24 * 3600 * 1000;
    const DIRECTORY: &str = "https://ca.test/directory";

    fn row(host: &str, directory: Option<&str>) -> (String, Certificate) {
        let issued = Issued {
            hosts: vec![host.to_owned()],
            begins: Millis(0),
            ends: Millis(90 * DAY),
            directory: directory.map(str::to_owned),
        };
        (
            host.to_owned(),
            Certificate {
                issued: Some(issued),
                ..Certificate::default()
            },
        )
    }

    fn on(day: u64, directory: &str, hosts: &[&str], rows: &[(String, Certificate)]) -> Plan {
        let config = Config {
            directory: Some(directory.to_owned()),
            names: vec!["*.wild.org".to_owned()],
            ..Config::default()
        };
        let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
        let mut plan = plan(
            &config,
            &hosts,
            &rows.iter().cloned().collect(),
            Millis(day * DAY),
        );
        plan.order.retain(|name| name != "*.wild.org");
        plan
    }

    #[test]
    fn only_hosts_that_need_a_certificate_and_can_have_one_are_ordered() {
        let hosts = [
            "a.org",
            "a.wild.org",
            "a.b.wild.org",
            "a.given.org",
            "10.0.0.1",
            "localhost",
            "a.localhost",
            "a.internal",
        ];
        let rows = [row("*.given.org", None)];
        assert_eq!(
            on(1, "letsencrypt", &hosts, &rows).order,
            ["a.b.wild.org", "a.org"]
        );
        assert_eq!(
            on(1, DIRECTORY, &hosts, &rows).order,
            ["a.b.wild.org", "a.internal", "a.org"]
        );
        assert_eq!(on(1, "", &hosts, &rows), Plan::default());
    }

    #[test]
    fn a_certificate_is_renewed_after_two_thirds_of_its_life_or_for_another_authority() {
        let rows = [row("z.org", Some(DIRECTORY))];
        assert_eq!(on(59, DIRECTORY, &["z.org"], &rows), Plan::default());
        assert_eq!(
            on(60, DIRECTORY, &["a.org", "z.org"], &rows).order,
            ["z.org", "a.org"]
        );
        assert_eq!(on(1, "letsencrypt", &["z.org"], &rows).order, ["z.org"]);
        assert_eq!(on(89, DIRECTORY, &[], &rows), Plan::default());
        assert_eq!(on(90, DIRECTORY, &[], &rows).remove, ["z.org"]);
    }

    #[test]
    fn a_failure_is_an_alarm_and_holds_the_next_order_back() {
        let mut failed = row("a.org", Some(DIRECTORY));
        failed.1.failure = Some(Failure {
            count: 1,
            reason: "no".to_owned(),
            retry_at: Millis(62 * DAY),
        });
        let rows = [failed];
        let waits = on(61, DIRECTORY, &["a.org"], &rows);
        assert!(
            waits.order.is_empty() && waits.alarms[0].contains("still serves: no"),
            "{waits:?}"
        );
        assert_eq!(on(62, DIRECTORY, &["a.org"], &rows).order, ["a.org"]);
        assert!((1..=5).map(pause_ms).sum::<u64>() > 3600 * 1000);
    }

    #[test]
    fn a_given_certificate_is_an_alarm_before_it_ends_and_is_replaced_then() {
        let rows = [row("a.org", None)];
        assert_eq!(on(75, DIRECTORY, &["a.org"], &rows), Plan::default());
        assert!(on(77, DIRECTORY, &["a.org"], &rows).alarms[0].contains("ends soon"));
        assert_eq!(on(90, DIRECTORY, &["a.org"], &rows).order, ["a.org"]);
    }
}
