//! Which certificates are to be ordered, and when. Pure.

#[cfg(test)]
mod tests;

use crate::config::Config;
use crate::hosts::Hosts;
use onward_node::alarms::SiteAlarm;
use onward_statemachine::Millis;
use onward_statemachine::certificates::{Certificate, Issued, PendingOrder, domains_allow, wildcard_above};
use onward_statemachine::deployments::apps;
use std::collections::{BTreeMap, BTreeSet};

/// A certificate that was given raises an alarm this long before it ends, or a sixth of its life if that is less.
const SOON_MS: u64 = 14 * 24 * 3600 * 1000;
/// An order that has been in progress for this long raises an alarm.
const SLOW_MS: u64 = 30 * 60 * 1000;

/// The hosts that were recently ordered for the first time, each with its app and that time.
pub(crate) type RecentHosts = BTreeMap<String, (apps::Name, Millis)>;

/// The stored state, by certificate name.
#[derive(Default)]
pub(crate) struct Stored {
    pub(crate) rows: BTreeMap<String, Certificate>,
    pub(crate) orders: BTreeMap<String, PendingOrder>,
    /// As the CA suggested them.
    pub(crate) renewal_times: BTreeMap<String, Millis>,
}

impl Stored {
    fn issued(&self, name: &str) -> Option<&Issued> {
        self.rows.get(name)?.issued.as_ref()
    }

    fn uploaded(&self) -> impl Iterator<Item = (&String, &Issued)> {
        let all = self
            .rows
            .iter()
            .filter_map(|(name, row)| Some((name, row.issued.as_ref()?)));
        all.filter(|(_, issued)| issued.directory.is_none())
    }

    /// When a name that has failed may be tried again.
    fn retry_at(&self, name: &str) -> Option<Millis> {
        Some(self.rows.get(name)?.failure.as_ref()?.retry_at)
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    /// The names to order, or whose order to continue, most urgent first.
    pub(crate) order: Vec<String>,
    /// The certificates to fetch renewal information for.
    pub(crate) watch: Vec<String>,
    /// Certificates that nothing needs and that have expired, or were never issued.
    pub(crate) remove: Vec<String>,
    pub(crate) alarms: Vec<SiteAlarm>,
}

pub(crate) fn plan(
    config: &Config,
    hosts: &Hosts,
    recent: &RecentHosts,
    stored: &Stored,
    now: Millis,
) -> Plan {
    let mut plan = Plan::default();
    let mut needed = BTreeSet::new();
    if let Some(directory) = config.directory() {
        let is_covered = coverage(config, stored, now);
        let mut candidates = hosts.clone();
        candidates.retain(|name, host| {
            // A stopped app keeps its certificates, but gets no new ones.
            let is_wanted = host.is_served || stored.issued(name).is_some();
            is_wanted && can_be_validated(name, directory) && !is_covered(name)
        });
        let configured = config.names.iter().chain(&config.api_names);
        needed.extend(configured.filter(|name| !is_covered(name)).cloned());
        candidates.retain(|name, _| !needed.contains(name));
        needed.extend(admit(config, &candidates, recent, stored, &mut plan.alarms));
    }

    let may_retry = |name: &str| stored.retry_at(name).is_none_or(|at| at <= now);
    for (name, row) in &stored.rows {
        let is_needed = needed.contains(name);
        plan.alarms
            .extend(alarm((config, hosts, stored), name, row, is_needed, now));
        let is_useless = row.issued.as_ref().is_none_or(|issued| {
            issued.ends <= now && issued.directory.is_some() && config.directory().is_some()
        });
        // The row outlives its backoff, which removing a route and adding it again would otherwise reset.
        if is_useless && !is_needed && !stored.orders.contains_key(name) && may_retry(name) {
            plan.remove.push(name.clone());
        }
    }

    let is_current = |name: &String| {
        let Some(issued) = stored.issued(name) else {
            return false;
        };
        let renew_at = stored
            .renewal_times
            .get(name)
            .copied()
            .unwrap_or(issued.renewed_at());
        now < renew_at && issued.directory.as_deref() == config.directory() && !stored.rows[name].is_due
    };
    needed.extend(stored.orders.keys().cloned());
    for name in needed {
        if is_current(&name) && !stored.orders.contains_key(&name) {
            plan.watch.push(name);
        } else if may_retry(&name) {
            plan.order.push(name);
        }
    }
    // Renewals come first. Names that have failed come after the others, and take turns.
    plan.order.sort_by_key(|name| {
        let ends = stored.issued(name).map(|issued| issued.ends);
        (ends.is_none(), stored.retry_at(name), ends)
    });
    plan
}

/// Returns a test for names that an uploaded certificate or a configured wildcard makes unnecessary.
fn coverage<'a>(config: &'a Config, stored: &'a Stored, now: Millis) -> impl Fn(&String) -> bool + 'a {
    let valid = stored.uploaded().filter(|(_, issued)| issued.is_valid(now));
    let uploaded = BTreeSet::from_iter(valid.flat_map(|(_, issued)| &issued.hosts));
    move |name: &String| {
        let above = wildcard_above(name).filter(|above| above != name);
        // An order would replace an uploaded certificate that has the same name.
        stored.issued(name).is_some_and(|issued| issued.stands(now))
            || uploaded.contains(name)
            || above.is_some_and(|above| uploaded.contains(&above) || config.names.contains(&above))
    }
}

fn can_be_validated(host: &str, directory: &str) -> bool {
    match host.rsplit_once('.') {
        None | Some((_, "localhost")) => false,
        Some((_, "internal" | "local" | "test" | "example" | "invalid" | "lan" | "arpa")) => {
            !directory.contains(".letsencrypt.org/")
        }
        Some((_, last)) => !last.bytes().all(|byte| byte.is_ascii_digit()),
    }
}

/// Applies `acme.domains` and the limits to the hosts of apps. The limits never stop a host that was ordered before.
fn admit(
    config: &Config,
    candidates: &Hosts,
    recent: &RecentHosts,
    stored: &Stored,
    alarms: &mut Vec<SiteAlarm>,
) -> Vec<String> {
    let mut per_app: BTreeMap<&apps::Name, usize> = BTreeMap::new();
    for (name, (app, _)) in recent {
        if !candidates.contains_key(name) {
            *per_app.entry(app).or_default() += 1;
        }
    }
    let mut admitted = Vec::new();
    let mut new = Vec::new();
    for (name, host) in candidates {
        if !domains_allow(&config.domains, name) {
            if stored
                .issued(name)
                .is_some_and(|issued| issued.directory.is_some())
            {
                alarms.push(SiteAlarm::OutsideDomains { name: name.clone() });
            }
        } else if stored.rows.contains_key(name) || recent.contains_key(name) {
            *per_app.entry(&host.app).or_default() += 1;
            admitted.push(name.clone());
        } else {
            new.push((name, &host.app));
        }
    }

    // By the app whose limit applies, and that limit: the first host that it excludes, and how many it excludes.
    let mut excluded: BTreeMap<(Option<&apps::Name>, usize), (&String, usize)> = BTreeMap::new();
    for (name, app) in new {
        let of_app = per_app.entry(app).or_default();
        let limit = if *of_app >= config.certificates_per_app_max {
            (Some(app), config.certificates_per_app_max)
        } else if admitted.len() >= config.certificates_max {
            (None, config.certificates_max)
        } else {
            *of_app += 1;
            admitted.push(name.clone());
            continue;
        };
        excluded.entry(limit).or_insert((name, 0)).1 += 1;
    }
    for ((app, limit), (first, count)) in excluded {
        alarms.push(SiteAlarm::CertificateLimit {
            app: app.cloned(),
            limit,
            host: first.clone(),
            others: count - 1,
        });
    }
    admitted
}

fn alarm(
    (config, hosts, stored): (&Config, &Hosts, &Stored),
    name: &str,
    row: &Certificate,
    is_needed: bool,
    now: Millis,
) -> Option<SiteAlarm> {
    let is_expired = row.issued.as_ref().is_some_and(|issued| issued.ends <= now);
    let own = [name.to_owned()];
    let users = || {
        users(
            config,
            hosts,
            row.issued.as_ref().map_or(&own[..], |issued| &issued.hosts),
        )
    };
    let name = name.to_owned();
    if !is_needed {
        let issued = row.issued.as_ref()?;
        let is_unmanaged = issued.directory.is_none() || config.directory().is_none();
        let is_soon = issued.ends.since(now) < SOON_MS.min(issued.ends.since(issued.begins) / 6);
        if !is_unmanaged || !is_soon || has_successor(issued, stored) {
            return None;
        }
        let (is_used, apps) = users();
        return Some(SiteAlarm::CertificateExpiring {
            name,
            is_expired,
            is_used,
            apps,
        });
    }
    if let Some(failure) = &row.failure {
        let (is_used, apps) = users();
        return Some(SiteAlarm::OrderFailed {
            name,
            is_issued: row.issued.is_some(),
            is_expired,
            is_used,
            reason: failure.reason.clone(),
            apps,
        });
    }
    if is_expired {
        let (is_used, apps) = users();
        return Some(SiteAlarm::RenewalOverdue { name, is_used, apps });
    }
    let age_ms = now.since(stored.orders.get(&name)?.created);
    (age_ms > SLOW_MS).then_some(SiteAlarm::OrderPending { name, age_ms })
}

/// Whether the API or a running app has one of a certificate's hosts, and those apps.
fn users(config: &Config, hosts: &Hosts, covered: &[String]) -> (bool, BTreeSet<apps::Name>) {
    let is_covered = |host: &String| {
        covered.contains(host) || wildcard_above(host).is_some_and(|above| covered.contains(&above))
    };
    let served = hosts
        .iter()
        .filter(|(name, host)| host.is_served && is_covered(name));
    let apps = BTreeSet::from_iter(served.map(|(_, host)| host.app.clone()));
    (!apps.is_empty() || config.api_names.iter().any(is_covered), apps)
}

/// Whether uploaded certificates take over all of its hosts without a gap.
fn has_successor(issued: &Issued, stored: &Stored) -> bool {
    issued.hosts.iter().all(|host| {
        let above = wildcard_above(host);
        stored.uploaded().any(|(_, next)| {
            next.is_valid(issued.ends)
                && next
                    .hosts
                    .iter()
                    .any(|it| it == host || Some(it) == above.as_ref())
        })
    })
}
