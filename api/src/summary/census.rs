//! The part of a summary that the log has: counts, and the alarms that follow from them.
//!
//! Apps and machines are read again only when they change. Everything else is read for each request.

use super::apps;
use crate::access::derived_keys;
use crate::deployments::{agents, pools};
use crate::server::answer::ReadResult;
use crate::server::app::{App, blocking};
use crate::server::census::BackupTimes;
use crate::server::census::{Census, Machines};
use crate::server::problem::Problem;
use crate::server::request::Fresh;
use crate::wire::summary::{Pool, Space, Summary, Tally};
use onward_access::AuthorizedView;
use onward_node::Member;
use onward_node::alarms::{Alarm, Description, ServerAlarm, SiteAlarm};
use onward_node::settings::pool_range;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::changes::Affected;
use onward_statemachine::deployments::instances::Condition;
use onward_statemachine::dns::zones::{self, SIGNED_FOR, Zone};
use onward_statemachine::machines::registry::{self, State};
use onward_statemachine::machines::{leases, networks};
use onward_statemachine::services::catalog;
use onward_statemachine::{Event, Fault, Millis, View, access, every, files, objects, settings, system};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// The rows that are read at once.
const PAGE: usize = 1000;
/// From which share on a pool or a quota is nearly used up, in percent.
const NEARLY_FULL: u64 = 90;

/// The site at one moment.
pub(crate) struct Count<'a> {
    pub now: Millis,
    /// Without its alarms.
    pub summary: Summary,
    pub alarms: Vec<Description>,
    census: &'a Census,
}

impl<'a> Count<'a> {
    /// The apps whose data should be backed up.
    pub(super) fn backups(&self) -> impl Iterator<Item = (&'a Name, BackupTimes)> + use<'a> {
        let entries = self.census.apps.iter();
        entries.filter_map(|(app, entry)| Some((app, entry.backups?)))
    }

    pub(super) fn paused(&self) -> impl Iterator<Item = &'a Name> + use<'a> {
        let entries = self.census.apps.iter();
        entries.filter(|(_, entry)| entry.is_paused).map(|(app, _)| app)
    }

    pub(crate) fn conditions(&self) -> Vec<(&'a Name, &'a Condition)> {
        let entries = self.census.apps.iter();
        entries
            .filter_map(|(app, entry)| Some((app, entry.condition.as_ref()?)))
            .collect()
    }
}

/// As [`App::scan`], with the counts and alarms of the state that is read.
pub(crate) async fn count<T: Send + 'static>(
    app: &App,
    fresh: Fresh,
    read: impl FnOnce(&AuthorizedView<'_>, Count<'_>) -> Result<T, Fault> + Send + 'static,
) -> Result<ReadResult<T>, Problem> {
    if fresh.at.is_some() {
        let past = move |view: &AuthorizedView<'_>| {
            read(
                view,
                Census::default().count(view, system::clock(view)?.now, &[])?,
            )
        };
        return app.scan(fresh, past).await;
    }
    let age_ms = app.read(fresh, |_| Ok(())).await?.age_ms;
    // Locked before the view is opened, so that the census never goes back.
    let mut census = Arc::clone(&app.dependencies.census.0).lock_owned().await;
    let (now, members) = (
        app.dependencies.proposer.now(),
        app.dependencies.cluster.status().members,
    );
    let session = app.session.clone();
    let counted = blocking(move || {
        session.look(|view| {
            Ok(ReadResult {
                value: read(view, census.count(view, now, &members)?)?,
                revision: system::clock(view)?.revision,
                age_ms,
            })
        })
    });
    Ok(counted.await?)
}

impl Census {
    fn update(&mut self, view: &dyn View) -> Result<(), Fault> {
        let mut affected = Affected::default();
        let mut machines = BTreeSet::new();
        let is_logged = self.cursor.advance(view, None, |event| {
            affected.add(event);
            affected.is_everything |=
                matches!(event, Event::Agents(_) | Event::Settings(_) | Event::Recovery(_));
            machines.extend(self.machines.observe(event).cloned());
        })?;
        let requires_access = access::is_required(view)?;
        affected.is_everything |= !is_logged || self.requires_access != requires_access;
        self.requires_access = requires_access;
        apps::update(view, &mut self.apps, affected.read(view)?)?;
        if !is_logged {
            self.machines = Machines::read(view)?;
        }
        machines
            .iter()
            .try_for_each(|serial| self.machines.update(view, serial))
    }

    /// Counts everything, as it is at `now`. Machines that have the address of one of `members` are alarms.
    fn count(&mut self, view: &dyn View, now: Millis, members: &[Member]) -> Result<Count<'_>, Fault> {
        self.update(view)?;
        let mut summary = Summary::default();
        let mut alarms = Alarms::default();
        alarms.add(crate::cluster::recovery::alarms(view)?);
        let (counts, of_agents) = agents::census(view)?;
        summary.agents = counts;
        alarms.add(of_agents);
        let (counts, of_pools) = pools::status::census(view, now)?;
        summary.node_pools = counts;
        alarms.add(of_pools);
        for entry in self.apps.values() {
            summary.apps.count += u64::from(entry.exists);
            summary.apps.failing +=
                u64::from(entry.condition.as_ref().is_some_and(|it| it.trouble.is_some()));
            alarms.add(entry.alarms.iter().chain(&entry.broken_rules).cloned());
        }
        let count_of = |state: State| self.machines.counts.get(state.name()).copied().unwrap_or(0);
        summary.machines = State::ALL
            .map(|state| (state.name().to_owned(), count_of(state)))
            .into();
        alarms.add(self.machines.alarms(view, now)?);
        alarms.add(crate::machines::server_addresses::alarms(view, members)?);
        let ids = Vec::from_iter(members.iter().map(|member| member.id));
        alarms.add(crate::services::addresses::status::alarms(view, &ids)?);
        alarms.add(count_pools(view, now, &mut summary)?);
        alarms.add(count_zones(view, now, &mut summary.zones)?);
        alarms.add(derived_keys::dns_alarms(view)?);
        alarms.add(derived_keys::tang_alarm(view)?);
        alarms.add(crate::access::inventory::alarm(view)?);
        alarms.add(count_services(view, &mut summary.services)?);
        alarms.add(count_space(view, &mut summary)?);
        alarms.add(count_settings(view, &mut summary)?);
        Ok(Count {
            now,
            summary,
            alarms: alarms.0,
            census: self,
        })
    }
}

#[derive(Default)]
struct Alarms(Vec<Description>);

impl Alarms {
    fn add(&mut self, alarms: impl IntoIterator<Item: Into<Alarm>>) {
        self.0
            .extend(alarms.into_iter().map(|alarm| alarm.into().describe()));
    }
}

fn percent(part: u64, whole: u64) -> u64 {
    part.saturating_mul(100).checked_div(whole).unwrap_or(100)
}

fn count_settings(view: &dyn View, summary: &mut Summary) -> Result<Vec<ServerAlarm>, Fault> {
    let site = settings::site(view)?;
    summary.settings = site.values.len() as u64;
    summary.notes.extend(site.objection.as_ref().map(|objection| {
        let settings::Objection {
            revision,
            node,
            reason,
        } = objection;
        format!("node {node} reverted the settings change at revision {revision}: {reason}")
    }));
    Ok(crate::settings::alarms::alarms(&site, &settings::reports(view)?))
}

fn count_pools(view: &dyn View, now: Millis, summary: &mut Summary) -> Result<Vec<SiteAlarm>, Fault> {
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
        let assigned = registry::addresses_within(view, &range)?.into_iter();
        let mut used = BTreeSet::from_iter(assigned.map(|(address, _)| address));
        used.extend(leases::held_within(view, &range, now)?);
        summary.pools.push(Pool {
            range: format!("{first}-{last}"),
            addresses: u64::from(last.to_bits() - first.to_bits()) + 1,
            used: used.len() as u64,
        });
    }
    let share = |pool: &Pool| percent(pool.used, pool.addresses);
    summary.pools.sort_by_key(|pool| Reverse(share(pool)));
    let full = summary.pools.iter().filter(|pool| share(pool) >= NEARLY_FULL);
    let alarm = |pool: &Pool| SiteAlarm::DhcpPoolFull {
        range: pool.range.clone(),
        used: pool.used,
        addresses: pool.addresses,
    };
    Ok(full.map(alarm).collect())
}

fn count_zones(view: &dyn View, now: Millis, tally: &mut Tally) -> Result<Vec<SiteAlarm>, Fault> {
    let mut alarms = Vec::new();
    for zone in every(|after| zones::list(view, after, PAGE)) {
        let (name, zone) = zone?;
        tally.count += 1;
        alarms.extend(alarm_of_zone(name.to_string(), &zone, now));
    }
    for (name, _) in zones::origins(view)? {
        if zones::modified(view, &name)?.is_none() {
            tally.count += 1;
            alarms.push(SiteAlarm::ZoneNotTransferred {
                zone: name.to_string(),
            });
        }
    }
    tally.failing = alarms.len() as u64;
    Ok(alarms)
}

fn alarm_of_zone(zone: String, row: &Zone, now: Millis) -> Option<SiteAlarm> {
    if row.is_expired {
        return Some(SiteAlarm::ZoneExpired { zone });
    }
    // Serial numbers (RFC 4034, 3.1.5). Signatures are renewed when half of their time is left.
    let left = row
        .signing
        .as_ref()?
        .expiration
        .wrapping_sub((now.0 / 1000) as u32)
        .cast_signed();
    (left < (SIGNED_FOR / 4).cast_signed()).then_some(SiteAlarm::SignaturesExpiring {
        zone,
        is_expired: left < 0,
    })
}

fn count_services(view: &dyn View, tally: &mut Tally) -> Result<Vec<SiteAlarm>, Fault> {
    let mut alarms = Vec::new();
    for row in every(|after: Option<&String>| catalog::services(view, after.map(String::as_str), PAGE)) {
        let (service, row) = row?;
        tally.count += 1;
        if row.serving == 0 {
            alarms.push(SiteAlarm::ServiceDown { service });
        }
    }
    tally.failing = alarms.len() as u64;
    Ok(alarms)
}

fn count_space(view: &dyn View, summary: &mut Summary) -> Result<Vec<ServerAlarm>, Fault> {
    let share =
        |space: &Space| Some(percent(space.bytes, space.quota_bytes?)).filter(|share| *share >= NEARLY_FULL);
    summary.full_nodes = Vec::from_iter(
        onward_statemachine::deployments::nodes::full(view)?
            .iter()
            .map(|node| node.0),
    );
    let mut alarms = Vec::new();
    for storage in every(|after| objects::storages(view, after, PAGE)) {
        let (_, about) = storage?;
        let space = Space {
            bytes: about.bytes,
            quota_bytes: about.settings.quota,
        };
        alarms.extend(share(&space).map(|percent| ServerAlarm::StorageNearlyFull {
            storage: about.name.clone(),
            percent,
        }));
        summary.storages.insert(about.name, space);
    }
    let quotas = settings::values_in_force(view, "files.quota_mib")?;
    let quota_mib = quotas.iter().filter_map(|json| json.parse::<u64>().ok()).min();
    summary.files = Space {
        bytes: files::total(view)?.bytes,
        quota_bytes: quota_mib.map(|mib| mib.saturating_mul(1 << 20)),
    };
    alarms.extend(share(&summary.files).map(|percent| ServerAlarm::FilesNearlyFull { percent }));
    Ok(alarms)
}
