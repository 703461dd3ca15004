//! The part of a summary that the log has: counts, and the alarms that follow from them.

use super::collector::{Collector, few, findings};
use crate::access::derived_keys;
use crate::alarms::finding::Finding;
use crate::alarms::fixes::Action;
use crate::deployments::apps::condition;
use crate::deployments::{data, jobs};
use crate::machines::names::describe;
use crate::wire::summary::{Pool, Space, Summary, Tally};
use onward_node::settings::pool_range;
use onward_statemachine::alarms::Severity::{Critical, Warning};
use onward_statemachine::deployments::{apps, instances};
use onward_statemachine::dns::zones::{self, SIGNED_FOR, Zone};
use onward_statemachine::machines::progress::{self, Stage};
use onward_statemachine::machines::registry::{self, Selector, State};
use onward_statemachine::machines::{leases, networks, power};
use onward_statemachine::services::catalog;
use onward_statemachine::{Fault, Millis, View, every, files, objects, settings};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

/// The rows that are read at once.
const PAGE: usize = 1000;
/// From which share on a pool or a quota is nearly used up, in percent.
const NEARLY_FULL: u64 = 90;

const DAY_MS: u64 = 24 * 3_600_000;

/// Counts everything, as it is at `now`.
pub(super) fn census(view: &dyn View, now: Millis, raised: &mut Collector) -> Result<Summary, Fault> {
    let mut summary = Summary::default();
    raised.raise("backups", Warning, crate::cluster::recovery::alarms(view)?);
    let (agents, alarms) = crate::deployments::agents::census(view)?;
    summary.agents = agents;
    raised.raise_few("agents", Warning, alarms, "onward node list");
    let (node_pools, alarms) = crate::deployments::pools::status::census(view, now)?;
    summary.node_pools = node_pools;
    raised.raise_few("agents", Warning, alarms, "onward node pool list");
    count_apps(view, &mut summary, raised)?;
    let addresses = count_machines(view, now, &mut summary, raised)?;
    count_pools(view, now, &addresses, &mut summary, raised)?;
    raised.raise_few(
        "networks",
        Warning,
        crate::machines::networks::usage::alarms(view, now)?,
        "onward network list",
    );
    count_zones(view, now, &mut summary, raised)?;
    raised.raise_few(
        "zones",
        Warning,
        derived_keys::dns_alarms(view)?,
        "onward alarm list zones",
    );
    raised.raise("machines", Warning, derived_keys::tang_alarm(view)?);
    count_services(view, &mut summary, raised)?;
    count_space(view, &mut summary, raised)?;
    let site = settings::site(view)?;
    summary.settings = site.values.len() as u64;
    raised.raise(
        "settings",
        Warning,
        crate::settings::alarms::alarms(&site, &settings::reports(view)?),
    );
    summary.notes.extend(site.objection.map(|objection| {
        let settings::Objection {
            revision,
            node,
            reason,
        } = objection;
        format!("node {node} reverted the settings change at revision {revision}: {reason}")
    }));
    Ok(summary)
}

fn percent(part: u64, whole: u64) -> u64 {
    part.saturating_mul(100).checked_div(whole).unwrap_or(100)
}

fn count_apps(view: &dyn View, summary: &mut Summary, raised: &mut Collector) -> Result<(), Fault> {
    let conditions = instances::conditions(view)?;
    let count =
        every(|after| apps::list(view, after, PAGE)).try_fold(0, |count, app| app.map(|_| count + 1))?;
    let failing = conditions.iter().filter(|app| app.trouble.is_some()).count() as u64;
    summary.apps = Tally { count, failing };
    let texts = |alarms: Vec<(apps::Name, String)>| Vec::from_iter(alarms.into_iter().map(|(_, text)| text));
    raised.raise("apps", Critical, texts(data::alarms(view)?));
    raised.raise_few(
        "apps",
        Warning,
        texts(crate::deployments::backups::alarms(view)?),
        "onward app list",
    );
    raised.raise_few("apps", Warning, texts(data::warnings(view)?), "onward alarm list");
    let troubles = condition::findings(view, conditions)?;
    let brief = condition::abridged(&troubles);
    raised.raise_abridged("apps", troubles, brief);
    let failed_jobs = findings("apps", Warning, &texts(jobs::alarms_by_app(view)?));
    raised.raise_abridged("apps", failed_jobs, jobs::alarms(view)?);
    raised.raise(
        "apps",
        Warning,
        texts(onward_statemachine::deployments::addons::alarms(view)?),
    );
    raised.raise("apps", Warning, apps::alarms(view)?);
    Ok(())
}

/// Returns the addresses of all machines, which no pool gives away.
fn count_machines(
    view: &dyn View,
    now: Millis,
    summary: &mut Summary,
    raised: &mut Collector,
) -> Result<BTreeSet<IpAddr>, Fault> {
    let (all, mut addresses) = (Selector::default(), BTreeSet::new());
    let mut states = State::ALL.map(|state| (state, 0, None));
    let mut not_off = Vec::new();
    let mut failed = Vec::new();
    for machine in every(|after| registry::list(view, &all, after, PAGE)) {
        let machine = machine?;
        not_off.extend(still_on(view, &machine, now)?);
        failed.extend(failure(view, &machine)?);
        addresses.extend(registry::ips(view, &machine)?);
        addresses.extend(machine.bmc.and_then(|bmc| bmc.address));
        if let Some((_, count, first)) = states
            .iter_mut()
            .find(|(state, ..)| *state == machine.status.state)
        {
            *count += 1;
            if first.is_none() {
                *first = Some((describe(view, &machine.serial)?, machine.serial));
            }
        }
    }
    summary.machines = states
        .iter()
        .map(|(state, count, _)| (state.name().to_owned(), *count))
        .collect();
    let failing = states
        .into_iter()
        .rev()
        .filter(|(state, ..)| matches!(state, State::Unhealthy | State::Unreachable));
    let texts = failing.filter_map(|(state, count, first)| {
        let (state, (machine, serial)) = (state.name(), first?);
        Some(match count {
            1 => format!("machine {machine} is {state}: see `onward machine get {serial}`"),
            _ => format!("{count} machines are {state}: see `onward machine list --field state={state}`"),
        })
    });
    raised.raise_abridged("machines", failed, texts);
    raised.raise_few(
        "machines",
        Warning,
        not_off,
        "onward machine power status -l 'state in (retiring, retired)'",
    );
    Ok(addresses)
}

fn failure(view: &dyn View, machine: &registry::Machine) -> Result<Option<Finding>, Fault> {
    let (serial, state) = (&machine.serial, machine.status.state);
    let action = match state {
        State::Unreachable if machine.bmc.is_some() => Action::REBOOT,
        State::Unreachable | State::Unhealthy => Action::MARK_HEALTHY,
        _ => return Ok(None),
    };
    // Backticks mark names in alarms.
    let reason = machine.status.reason.replace('`', "'");
    let reason = if reason.is_empty() {
        reason
    } else {
        format!(" ({reason})")
    };
    let described = describe(view, serial)?;
    let text = format!("machine {described} is {state}{reason}: see `onward machine get {serial}`");
    Ok(Some(Finding {
        problem: Some("health".to_owned()),
        action: Some(action),
        ..Finding::new("machines", Warning, text)
    }))
}

/// The alarm about a machine that leaves service, and is not known to be off when it should be.
fn still_on(view: &dyn View, machine: &registry::Machine, now: Millis) -> Result<Option<String>, Fault> {
    let Some(order) = match machine.status.state {
        State::Retiring | State::Retired => power::get(view, &machine.serial)?,
        _ => None,
    }
    .map(|power| power.order) else {
        return Ok(None);
    };
    let (serial, state) = (&machine.serial, machine.status.state);
    let is_off = matches!(order.action, power::Action::Off | power::Action::Shutdown);
    let wipe_failed =
        progress::get(view, machine)?.is_some_and(|step| step.stage == Stage::Failed && step.at >= order.at);
    let fault = match order.state {
        _ if order.at < machine.registered_at
            || state == State::Retired && now.since(machine.status.since) > DAY_MS =>
        {
            None
        }
        power::State::Failed { .. } => Some("the BMC request failed"),
        power::State::Pending { failures, .. } if failures >= power::ATTEMPTS_MAX => {
            Some("requests to its BMC keep failing")
        }
        power::State::Done if !is_off && wipe_failed => Some("it reported that its last boot failed"),
        power::State::Done if !is_off && order.at >= machine.status.since && now.since(order.at) > DAY_MS => {
            Some("it was powered on more than a day ago")
        }
        _ => None,
    };
    let described = describe(view, serial)?;
    Ok(fault.map(|fault| {
        format!(
            "machine {described} is {state} but may still be powered on because {fault}: see `onward \
             machine power status {serial}`"
        )
    }))
}

fn count_pools(
    view: &dyn View,
    now: Millis,
    machines: &BTreeSet<IpAddr>,
    summary: &mut Summary,
    raised: &mut Collector,
) -> Result<(), Fault> {
    let ports = settings::values_in_force(view, "dhcp.port")?;
    summary.dhcp_disabled = ports.iter().all(|port| port == "0");
    let lists = settings::values_in_force(view, "dhcp.pools")?;
    let pools = lists
        .iter()
        .filter_map(|json| serde_json::from_str::<Vec<String>>(json).ok())
        .flatten();
    let mut ranges: BTreeSet<(Ipv4Addr, Ipv4Addr)> = pools
        .filter_map(|pool| Some(pool_range(&pool)?.into_inner()))
        .collect();
    for pool in networks::list(view, None, usize::MAX)?
        .items
        .iter()
        .flat_map(|network| &network.spec.pools)
    {
        if let (IpAddr::V4(first), IpAddr::V4(last)) = (pool.first, pool.last) {
            ranges.insert((first, last));
        }
    }
    for (first, last) in ranges {
        let range = IpAddr::from(first)..=IpAddr::from(last);
        let mut used: BTreeSet<IpAddr> = machines.range(range.clone()).copied().collect();
        used.extend(leases::held_within(view, &range, now)?);
        summary.pools.push(Pool {
            range: format!("{first}-{last}"),
            addresses: u64::from(last.to_bits() - first.to_bits()) + 1,
            used: used.len() as u64,
        });
    }
    summary
        .pools
        .sort_by_key(|pool| Reverse(percent(pool.used, pool.addresses)));
    let full = summary
        .pools
        .iter()
        .filter(|pool| percent(pool.used, pool.addresses) >= NEARLY_FULL);
    let alarm = |Pool {
                     range,
                     addresses,
                     used,
                 }: &Pool| {
        let (how, severity) = if used == addresses {
            ("full", Critical)
        } else {
            ("nearly full", Warning)
        };
        let text = format!(
            "DHCP pool {range} is {how} ({used} of {addresses} addresses in use): see `onward machine \
             leases` or `onward settings explain dhcp.pools`"
        );
        Finding {
            problem: Some(range.clone()),
            ..Finding::new("dhcp", severity, text)
        }
    };
    let all = Vec::from_iter(full.map(alarm));
    let texts = all.iter().map(|found| found.text.clone()).collect();
    raised.raise_abridged("dhcp", all, few(texts, "onward status -o json"));
    Ok(())
}

fn count_zones(
    view: &dyn View,
    now: Millis,
    summary: &mut Summary,
    raised: &mut Collector,
) -> Result<(), Fault> {
    let mut texts = Vec::new();
    for zone in every(|after| zones::list(view, after, PAGE)) {
        let (name, zone) = zone?;
        summary.zones.count += 1;
        let text = |fault| format!("zone `{name}` {fault}: see `onward dns zone get {name}`");
        texts.extend(fault_of(&zone, now).map(text));
    }
    for (name, _) in zones::origins(view)? {
        if zones::modified(view, &name)?.is_none() {
            summary.zones.count += 1;
            texts.push(format!(
                "zone `{name}` has not been transferred from its primary yet: see `onward cluster status \
                 -o wide`"
            ));
        }
    }
    summary.zones.failing = texts.len() as u64;
    raised.raise_few("zones", Critical, texts, "onward dns zone list");
    Ok(())
}

fn fault_of(zone: &Zone, now: Millis) -> Option<&'static str> {
    if zone.is_expired {
        return Some("has expired and is not being served because it could not be refreshed from a primary");
    }
    // Serial numbers (RFC 4034, 3.1.5). Signatures are renewed when half of their time is left.
    let left = zone
        .signing
        .as_ref()?
        .expiration
        .wrapping_sub((now.0 / 1000) as u32)
        .cast_signed();
    match u32::try_from(left) {
        Err(_) => Some("has expired DNSSEC signatures"),
        Ok(left) => (left < SIGNED_FOR / 4)
            .then_some("has DNSSEC signatures that expire soon and have not been renewed"),
    }
}

fn count_services(view: &dyn View, summary: &mut Summary, raised: &mut Collector) -> Result<(), Fault> {
    let mut texts = Vec::new();
    for service in every(|after: Option<&String>| catalog::services(view, after.map(String::as_str), PAGE)) {
        let (name, service) = service?;
        summary.services.count += 1;
        if service.serving == 0 {
            texts.push(format!(
                "service `{name}` has no serving instances: see `onward service get {name}`"
            ));
        }
    }
    summary.services.failing = texts.len() as u64;
    raised.raise_few("services", Critical, texts, "onward service list");
    Ok(())
}

fn count_space(view: &dyn View, summary: &mut Summary, raised: &mut Collector) -> Result<(), Fault> {
    let share =
        |space: &Space| Some(percent(space.bytes, space.quota_bytes?)).filter(|share| *share >= NEARLY_FULL);
    let mut texts = Vec::new();
    for storage in every(|after| objects::storages(view, after, PAGE)) {
        let (
            _,
            objects::About {
                name,
                bytes,
                settings,
                ..
            },
        ) = storage?;
        let space = Space {
            bytes,
            quota_bytes: settings.quota,
        };
        texts.extend(share(&space).map(|share| {
            format!(
                "storage `{name}` is using {share}% of its quota: run `onward object storage pack {name}`, \
                 or raise the quota with `onward object storage set {name} --quota-mib MIB`"
            )
        }));
        summary.storages.insert(name, space);
    }
    raised.raise_few("storages", Warning, texts, "onward object storage list");
    let quotas = settings::values_in_force(view, "files.quota_mib")?;
    let quota_mib = quotas.iter().filter_map(|json| json.parse::<u64>().ok()).min();
    summary.files = Space {
        bytes: files::total(view)?.bytes,
        quota_bytes: quota_mib.map(|mib| mib.saturating_mul(1 << 20)),
    };
    let text = share(&summary.files).map(|share| {
        format!(
            "files are using {share}% of their quota: see `onward file list` or `onward settings explain \
             files.quota_mib`"
        )
    });
    raised.raise("files", Warning, text);
    Ok(())
}
