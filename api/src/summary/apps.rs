//! Keeps the census of apps current.

use crate::deployments::apps::condition;
use crate::deployments::{data as data_alarms, jobs};
use crate::server::census::{AppEntry, BackupTimes};
use onward_formats::reason::without_output;
use onward_node::alarms::AppAlarm;
use onward_statemachine::deployments::apps::{self, App, Name, Rules};
use onward_statemachine::deployments::changes::Changes;
use onward_statemachine::deployments::{addons, data, instances};
use onward_statemachine::{Fault, View, system};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn update(
    view: &dyn View,
    entries: &mut BTreeMap<Name, AppEntry>,
    changes: Changes,
) -> Result<(), Fault> {
    let mut gone = changes.removed(entries.keys());
    if changes.is_everything() {
        // These outlive their apps.
        gone.extend(data::all_directories(view)?.into_iter().map(|(app, _)| app));
        gone.extend(data::all_backups(view)?.into_iter().map(|(app, _)| app));
        gone.extend(addons::list(view)?.into_iter().map(|(id, _)| id.app));
    }
    let mut changed = BTreeMap::from_iter(gone.into_iter().map(|name| (name, None)));
    changed.extend(changes.apps.into_iter().map(|(name, row)| (name, Some(row))));
    let now = system::clock(view)?.now;
    for (name, entry) in entries.iter() {
        let expires = entry.condition.as_ref().and_then(|condition| condition.expires);
        if expires.is_some_and(|at| at <= now) {
            changed.insert(name.clone(), apps::get(view, name)?);
        }
    }
    if changed.is_empty() {
        return Ok(());
    }
    let rules = Rules::read(view)?;
    let mut shared = BTreeSet::new();
    for (name, row) in &changed {
        let entry = read(view, &rules, name, row.as_ref())?;
        shared.extend(entries.remove(name).into_iter().flat_map(|old| old.shared_names));
        shared.extend(entry.shared_names.iter().cloned());
        if entry.exists || !entry.alarms.is_empty() {
            entries.insert(name.clone(), entry);
        }
    }
    for (name, entry) in entries.iter_mut().filter(|(name, _)| !changed.contains_key(name)) {
        if (!entry.broken_rules.is_empty() || !entry.shared_names.is_disjoint(&shared))
            && let Some(row) = apps::get(view, name)?
        {
            entry.broken_rules = broken_rules(&rules, name, &row)?;
        }
    }
    Ok(())
}

/// The alarms that follow from the rows of an app, which may no longer exist.
pub fn app_alarms(view: &dyn View, app: &Name) -> Result<Vec<AppAlarm>, Fault> {
    Ok(read(view, &Rules::read(view)?, app, apps::get(view, app)?.as_ref())?.alarms)
}

fn read(view: &dyn View, rules: &Rules<'_>, app: &Name, row: Option<&App>) -> Result<AppEntry, Fault> {
    let mut entry = AppEntry::default();
    let (data, directories) = (data::get(view, app)?, data::directories(view, app)?);
    // A replicated database has its own alarm, and does not depend on this directory.
    let is_spare = addons::replication::working_group(view, app)?.is_some_and(|(_, group)| group.is_led());
    let awaits_clone = data_alarms::awaits_clone(view, app)?;
    if let Some(data) = &data
        && !is_spare
        && !awaits_clone
    {
        entry.alarms = data_alarms::critical(view, app, data, &directories)?;
    }
    entry
        .alarms
        .extend(data_alarms::stray_data(view, app, &directories)?);
    if let Some((backup, id)) = directories.unrestorable.zip(addons::served_by(view, app)?) {
        entry.alarms.push(AppAlarm::BackupUnrestorable {
            app: id.app,
            addon: id.kind,
            backup,
        });
    }
    entry
        .alarms
        .extend(data_alarms::archive(view, app, &directories)?);
    entry.alarms.extend(database_alarm(view, app)?);
    let backups = data::backups(view, app)?;
    if directories.archives_in_vain(&backups) {
        entry.alarms.push(AppAlarm::NotRecoverable { app: app.clone() });
    }
    let times = BackupTimes {
        stored: directories.failover_backup(&backups).map(|it| it.at),
        recoverable: directories.recoverable().pop(),
        verified: directories.last_verified().map(|(_, it)| it.at),
    };
    if let Some(reason) = directories.describe_fault(&backups) {
        let reason = first_line(without_output(&reason));
        entry.alarms.push(AppAlarm::BackupFailed {
            app: app.clone(),
            reason,
        });
    }
    for (id, addon) in addons::of_app(view, app)? {
        if !addon.is_removing() && awaits_standbys(view, &id)? {
            entry.alarms.push(AppAlarm::SingleCopy {
                app: id.app.clone(),
                addon: id.kind.clone(),
            });
        }
        entry
            .alarms
            .extend(addon.failure.map(|reason| AppAlarm::AddonFailed {
                app: id.app,
                addon: id.kind,
                reason: first_line(&reason),
            }));
    }
    let Some(row) = row else { return Ok(entry) };
    entry.exists = true;
    entry.is_paused =
        row.spec.paused && instances::serving(view, app)?.is_some_and(|serving| serving.rollout.is_some());
    let is_wanted = row.spec.backup.scheduled || row.spec.backup.every_s.is_some();
    entry.backups = (data.is_some() && is_wanted && !row.deleting).then_some(times);
    entry.condition = instances::condition(view, app, row)?;
    // An app that waits for its data already has an alarm for that.
    if let Some(condition) = &entry.condition
        && data.is_none_or(|data| data.waiting_since.is_none())
        && !awaits_clone
    {
        entry.alarms.extend(condition::alarm(app, condition));
    }
    entry.alarms.extend(jobs::alarms(view, app, row)?);
    entry.broken_rules = broken_rules(rules, app, row)?;
    entry.shared_names = rules.shared_names(app, &row.spec)?;
    Ok(entry)
}

/// The alarm about the health checks of an add-on, if this app is its server.
fn database_alarm(view: &dyn View, server: &Name) -> Result<Option<AppAlarm>, Fault> {
    let Some(id) = addons::served_by(view, server)? else {
        return Ok(None);
    };
    if addons::server(view, &id)?.as_ref() != Some(server) {
        return Ok(None);
    }
    Ok(addons::symptom(view, &id)?.map(|symptom| {
        let (app, addon, reason) = (id.app, id.kind, symptom.to_string());
        match symptom {
            addons::Symptom::Unknown(_) => AppAlarm::DatabaseUnchecked { app, addon, reason },
            _ => AppAlarm::DatabaseDown { app, addon, reason },
        }
    }))
}

/// Whether a database that was replicated runs alone, because its data was replaced.
fn awaits_standbys(view: &dyn View, id: &addons::Id) -> Result<bool, Fault> {
    let configuration = addons::configuration(view, id)?;
    if !configuration.applied.is_replicated() || !configuration.wanted().is_replicated() {
        return Ok(false);
    }
    match addons::replication::get(view, id)?.and_then(|it| it.group) {
        Some(group) => Ok(!group.is_strict || addons::replication::is_superseded(view, &group)?),
        None => Ok(true),
    }
}

fn broken_rules(rules: &Rules<'_>, app: &Name, row: &App) -> Result<Vec<AppAlarm>, Fault> {
    if row.deleting {
        return Ok(Vec::new());
    }
    let broken = rules.broken_by(app, &row.spec)?.into_iter();
    Ok(broken
        .map(|rule| condition::alarm_of_rule(app, &row.spec, rule))
        .collect())
}

fn first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().to_owned()
}
