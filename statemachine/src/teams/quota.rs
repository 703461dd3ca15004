//! What a team uses, and whether a change fits its quota.
//!
//! A change is refused only if it increases a usage beyond its limit, so a team above a lowered quota can still shrink.

use super::Refusal;
use super::owners::Owners;
use super::query::{app_of_holder, holders_of, owner, quota_of, team_of};
use super::types::*;
use crate::Event as Logged;
use crate::core::{Fault, Stop, View};
use crate::deployments::apps::{self, Name, Spec};
use crate::deployments::{addons, buckets, instances, releases};
use crate::{files, follow_up, secrets, settings};
use std::collections::BTreeSet;

const MIB: u64 = 1 << 20;
/// The limits of a replica that declares none, in a team with a quota on that resource.
const DEFAULT_MEMORY_MIB: u32 = 256;
const DEFAULT_CPU_MILLI: u32 = 250;
/// How many replicas a process with `every_node` counts as.
const EVERY_NODE_REPLICAS: u32 = 100;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    pub apps: u64,
    pub replicas: u64,
    pub memory_mib: u64,
    pub cpu_milli: u64,
    /// Rounded up.
    pub storage_mib: u64,
}

/// Gives an app the limits that its team's quota requires, unless it declares its own.
///
/// Add-on services are declared by Onward, and get no such limits.
pub fn add_default_limits(view: &dyn View, app: &Name, spec: &mut Spec) -> Result<(), Fault> {
    let quota = quota_of(view, &team_of(view, app)?)?;
    if (quota.memory_mib.is_none() && quota.cpu_milli.is_none()) || addons::served_by(view, app)?.is_some() {
        return Ok(());
    }
    // No container can start below the minimums.
    let at_most =
        |quota: Option<u64>, min: u32, usual: u32| quota.map(|it| it.clamp(min.into(), usual.into()) as u32);
    let memory_mib = at_most(quota.memory_mib, 16, DEFAULT_MEMORY_MIB);
    let cpu_milli = at_most(quota.cpu_milli, 10, DEFAULT_CPU_MILLI).filter(|_| spec.may_be_contained());
    spec.container.memory_mib = spec.container.memory_mib.or(memory_mib);
    spec.container.cpu_milli = spec.container.cpu_milli.or(cpu_milli);
    Ok(())
}

impl Usage {
    /// Adds an app that may run with any of `specs`.
    fn add_app<'a>(&mut self, specs: impl Iterator<Item = &'a Spec>, memory_max_mib: Option<u32>) {
        let mut most = Usage::default();
        for spec in specs.filter(|spec| spec.site.is_none() && !spec.is_group()) {
            let mut usage = Usage::default();
            usage.add_replicas(spec, memory_max_mib);
            most.replicas = most.replicas.max(usage.replicas);
            most.memory_mib = most.memory_mib.max(usage.memory_mib);
            most.cpu_milli = most.cpu_milli.max(usage.cpu_milli);
        }
        self.apps += 1;
        self.replicas += most.replicas;
        self.memory_mib += most.memory_mib;
        self.cpu_milli += most.cpu_milli;
    }

    fn add_replicas(&mut self, spec: &Spec, memory_max_mib: Option<u32>) {
        for name in spec.process_names() {
            let process = spec.process(&name);
            let count = u64::from(match spec.scale {
                _ if process.every_node => EVERY_NODE_REPLICAS,
                Some(scale) if name.is_web() => scale.max,
                _ => process.replicas,
            });
            let reserve = spec.reserve_of(&name);
            let memory_mib = process.memory_mib.into_iter().chain(memory_max_mib).min();
            self.replicas += count;
            self.memory_mib += count * u64::from(memory_mib.unwrap_or(0).max(reserve.memory_mib));
            self.cpu_milli += count * u64::from(process.cpu_milli.unwrap_or(0).max(reserve.cpu_milli));
        }
    }
}

/// The usage of a team that owns these objects. Stopped apps count, and identical content counts once, except in buckets.
pub fn usage(view: &dyn View, objects: &[Object]) -> Result<Usage, Fault> {
    let limits = settings::values_in_force(view, "apps.memory_max_mib")?;
    let memory_max_mib = limits.iter().filter_map(|json| json.parse().ok()).max();
    let mut usage = Usage {
        storage_mib: stored_bytes(view, objects)?.div_ceil(MIB),
        ..Usage::default()
    };
    for object in objects.iter().filter(|object| object.kind == Owned::App) {
        let app = Name(object.name.clone());
        let Some(mut row) = apps::get(view, &app)?.filter(|row| !row.deleting) else {
            continue;
        };
        if buckets::exists(view, &app)? {
            continue;
        }
        if let Some((_, release)) = releases::newest(view, &app)? {
            row.spec.lineage.findings.procfile = release.spec.lineage.findings.procfile;
        }
        let mut earlier = rolled_back_to(view, &app)?.map(|spec| spec.as_declared(&row.spec));
        for spec in earlier.iter_mut().chain([&mut row.spec]) {
            add_default_limits(view, &app, spec)?;
            add_released_reservations(view, &app, spec)?;
        }
        usage.add_app(earlier.iter().chain([&row.spec]), memory_max_mib);
    }
    Ok(usage)
}

fn stored_bytes(view: &dyn View, objects: &[Object]) -> Result<u64, Fault> {
    let (mut contents, mut bytes) = (BTreeSet::new(), 0);
    for Object { kind, name } in objects {
        match kind {
            Owned::App => {
                bytes += buckets::stored_bytes(view, &Name(name.clone()))?;
                for holder in holders_of(view, &Name(name.clone()))? {
                    contents.extend(files::held(view, &holder)?);
                }
            }
            Owned::File => contents.extend(files::get(view, name)?.map(|file| file.digest)),
            Owned::Secret => {}
        }
    }
    for digest in contents {
        bytes += files::content(view, &digest)?.map_or(0, |content| content.size);
    }
    Ok(bytes)
}

/// How much new content the storage quota of a team allows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorageLeft {
    pub team: String,
    pub bytes: u64,
    pub limit_mib: u64,
    used_mib: u64,
    /// What the team stores besides the new content.
    other_bytes: u64,
}

impl StorageLeft {
    /// The refusal of the log for content of this size.
    pub fn refusal(&self, size: u64) -> Refusal {
        Refusal::QuotaExceeded {
            team: self.team.clone(),
            quota: "storage_mib".to_owned(),
            used: self.used_mib,
            needed: self.other_bytes.saturating_add(size).div_ceil(MIB),
            limit: self.limit_mib,
        }
    }
}

/// `None` if the team has no storage quota. The new content may take the place of the file `replaced`.
pub fn storage_left(
    view: &dyn View,
    team: &str,
    replaced: Option<&str>,
) -> Result<Option<StorageLeft>, Fault> {
    let Some(limit_mib) = quota_of(view, team)?.storage_mib else {
        return Ok(None);
    };
    let mut objects = Owners::read(view)?.of_team(team);
    let used_mib = stored_bytes(view, &objects)?.div_ceil(MIB);
    objects.retain(|object| object.kind != Owned::File || replaced != Some(&object.name));
    let other_bytes = stored_bytes(view, &objects)?;
    Ok(Some(StorageLeft {
        team: team.to_owned(),
        bytes: limit_mib.max(used_mib).saturating_mul(MIB) - other_bytes,
        limit_mib,
        used_mib,
        other_bytes,
    }))
}

/// The spec of the release that an app was rolled back to. It runs with its own processes and limits, whatever is declared.
fn rolled_back_to(view: &dyn View, app: &Name) -> Result<Option<Spec>, Fault> {
    let Some(serving) = instances::serving(view, app)? else {
        return Ok(None);
    };
    let rollout = serving
        .rollout
        .map(|number| instances::rollout(view, app, number));
    let number = match rollout.transpose()?.flatten() {
        Some(rollout) if rollout.kind == instances::Kind::Rollback => rollout.release,
        _ => serving
            .release
            .filter(|release| serving.good.last() != Some(release)),
    };
    match number {
        Some(number) if follow_up::is_enabled(view)? => {
            Ok(releases::get(view, app, number)?.map(|row| row.spec))
        }
        _ => Ok(None),
    }
}

/// Replicas reserve what their release says, while their number changes without a deploy.
fn add_released_reservations(view: &dyn View, app: &Name, spec: &mut Spec) -> Result<(), Fault> {
    let Some(serving) = instances::serving(view, app)? else {
        return Ok(());
    };
    let rollout = serving
        .rollout
        .map(|number| instances::rollout(view, app, number))
        .transpose()?
        .flatten();
    for number in serving
        .release
        .into_iter()
        .chain(rollout.and_then(|row| row.release))
    {
        for (process, released) in releases::get(view, app, number)?
            .map(|row| row.spec.reserve)
            .unwrap_or_default()
        {
            let reserve = spec.reserve.entry(process).or_default();
            *reserve = reserve.plus(released.minus(*reserve));
        }
    }
    Ok(())
}

/// The object whose usage an event may increase.
fn grown(event: &Logged) -> Option<Object> {
    match event {
        Logged::Apps(apps::Event::Set { name, .. }) => Some(Object::new(Owned::App, &name.0)),
        Logged::Releases(releases::Event::Created { app, .. })
        | Logged::Instances(instances::Event::Queued {
            app,
            kind: instances::Kind::Rollback,
            ..
        }) => Some(Object::new(Owned::App, &app.0)),
        Logged::Files(files::Event::Put { name, .. }) => Some(Object::new(Owned::File, name)),
        Logged::Files(files::Event::Held { holder, .. }) => {
            app_of_holder(holder).map(|app| Object::new(Owned::App, &app.0))
        }
        _ => None,
    }
}

/// Checks the `events` of a command, which led from `before` to `after`.
pub(crate) fn check_quotas(
    before: &dyn View,
    after: &dyn View,
    events: &[Logged],
) -> Result<(), Stop<Refusal>> {
    let mut teams = BTreeSet::new();
    for event in events {
        if let Some(object) = grown(event) {
            teams.insert(owner(after, &object)?.team);
        }
        if let Logged::Apps(apps::Event::Set { name, spec }) = event {
            check_domains(before, after, name, spec)?;
        }
        if let Logged::Secrets(secrets::Event::Put { name, .. }) = event {
            check_secrets(before, after, name)?;
        }
    }
    for team in teams {
        let quota = quota_of(after, &team)?;
        if quota != Quota::default() {
            let objects = Owners::read(after)?.of_team(&team);
            check_usage(&team, &quota, usage(before, &objects)?, usage(after, &objects)?)?;
        }
    }
    Ok(())
}

fn check_usage(team: &str, quota: &Quota, old: Usage, new: Usage) -> Result<(), Stop<Refusal>> {
    let amounts = [
        ("apps", quota.apps, old.apps, new.apps),
        ("replicas", quota.replicas, old.replicas, new.replicas),
        ("memory_mib", quota.memory_mib, old.memory_mib, new.memory_mib),
        ("cpu_milli", quota.cpu_milli, old.cpu_milli, new.cpu_milli),
        ("storage_mib", quota.storage_mib, old.storage_mib, new.storage_mib),
    ];
    for (name, limit, used, needed) in amounts {
        if let Some(limit) = limit
            && needed > limit.max(used)
        {
            return Err(Stop::Refuse(Refusal::QuotaExceeded {
                team: team.to_owned(),
                quota: name.to_owned(),
                used,
                needed,
                limit,
            }));
        }
    }
    Ok(())
}

/// All secrets share one limit, so no team may take much of it, and all teams together must leave some for the site.
fn check_secrets(before: &dyn View, after: &dyn View, secret: &str) -> Result<(), Stop<Refusal>> {
    let team = owner(after, &Object::new(Owned::Secret, secret))?.team;
    if team == DEFAULT {
        return Ok(());
    }
    let owners = Owners::read(after)?;
    let sizes = |view: &dyn View| -> Result<(u64, u64), Fault> {
        let (mut own, mut all) = (0, 0);
        for (name, row) in secrets::all(view)? {
            let bytes = (name.len() + row.sealed.len()) as u64;
            all += bytes;
            if owners
                .get(Owned::Secret, name.as_bytes())
                .is_some_and(|owner| owner.team == team)
            {
                own += bytes;
            }
        }
        Ok((own, all))
    };
    let ((used, all), (needed, _)) = (sizes(before)?, sizes(after)?);
    let free = (secrets::BYTES_MAX as u64 - SECRET_BYTES_RESERVED).saturating_sub(all);
    let limit = SECRET_BYTES_MAX.min(used + free);
    if needed > limit.max(used) {
        let quota = "secret_bytes".to_owned();
        return Err(Stop::Refuse(Refusal::QuotaExceeded {
            team,
            quota,
            used,
            needed,
            limit,
        }));
    }
    Ok(())
}

fn check_domains(before: &dyn View, after: &dyn View, app: &Name, spec: &Spec) -> Result<(), Stop<Refusal>> {
    let team = team_of(after, app)?;
    let Some(domains) = quota_of(after, &team)?.domains else {
        return Ok(());
    };
    let known = match apps::get(before, app)? {
        Some(row) => apps::hosts_outside(before, &row.spec, &domains)?,
        None => Vec::new(),
    };
    let hosts = apps::hosts_outside(after, spec, &domains)?;
    match hosts.into_iter().find(|host| !known.contains(host)) {
        Some(host) => Err(Stop::Refuse(Refusal::DomainNotAllowed { team, host, domains })),
        None => Ok(()),
    }
}
