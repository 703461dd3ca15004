//! The alarms about app data.

use crate::convert::time;
use onward_node::alarms::AppAlarm;
use onward_statemachine::deployments::addons::{self, replication};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{self, Absence, Data, Directories, Kind};
use onward_statemachine::deployments::instances;
use onward_statemachine::{Fault, Millis, View, recovery};

fn moment(at: Millis) -> String {
    time(at).0.format("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// Whether another member runs and may have data. One that is starting or hangs reports no state, but has an instance.
fn has_running_member(view: &dyn View, group: &replication::Group, except: &Name) -> Result<bool, Fault> {
    for member in group.members.iter().filter(|it| *it != except) {
        let has_instance = instances::serving(view, member)?.is_some_and(|it| !it.live.is_empty());
        if (has_instance || group.state(member).is_some()) && !replication::is_empty(view, group, member)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether an app is a member of a database that only waits to be cloned, which the alarm of the database covers. The service
/// app must be restored if no other member can continue.
pub(crate) fn awaits_clone(view: &dyn View, name: &Name) -> Result<bool, Fault> {
    let Some((_, group)) = replication::working_group(view, name)? else {
        return Ok(false);
    };
    Ok(replication::is_empty(view, &group, name)?
        && (group.service() != name || has_running_member(view, &group, name)?))
}

/// Data that an app cannot use, and writes that a failover has lost.
pub(crate) fn critical(
    view: &dyn View,
    name: &Name,
    data: &Data,
    row: &Directories,
) -> Result<Vec<AppAlarm>, Fault> {
    let mut alarms = Vec::new();
    if apps::get(view, name)?.is_none_or(|declared| declared.deleting) {
        return Ok(alarms);
    }
    let (app, node) = (name.clone(), data.node);
    let is_unavailable = data.waiting_since.is_some() || row.absence == Some(Absence::Removed);
    // Only the service app has backups, and any member that still runs has later data than those.
    if is_unavailable
        && let Some((id, group)) = replication::group_of(view, name)?
        && (group.service() != name || has_running_member(view, &group, name)?)
    {
        alarms.push(AppAlarm::MemberUnavailable {
            member: app,
            app: id.app,
            node,
        });
    } else if is_unavailable {
        alarms.push(AppAlarm::DataUnavailable {
            app,
            node,
            absence: row.absence,
            is_drill: recovery::is_drill(view)?,
        });
    } else if let Some(problem) = row.shown_problem() {
        alarms.push(AppAlarm::DirectoryUnusable { app, node, problem });
    } else if row.emptied.is_some_and(|it| it.is_requested) {
        alarms.push(AppAlarm::StartedWithoutData { app });
    } else if row.emptied.is_some() {
        alarms.push(AppAlarm::DirectoryEmptied { app, node });
    }
    alarms.extend(row.failover.map(|failover| AppAlarm::DataLost {
        app: name.clone(),
        node: failover.node,
        backup: failover.backup,
        from: moment(failover.lost_from),
        until: moment(failover.lost_until),
    }));
    Ok(alarms)
}

/// The alarms about the WAL archive of a service app.
pub(crate) fn archive(view: &dyn View, name: &Name, row: &Directories) -> Result<Vec<AppAlarm>, Fault> {
    let mut alarms = Vec::new();
    if row.chains.is_empty() {
        return Ok(alarms);
    }
    let Some(addons::Id {
        app: owner,
        kind: addon,
    }) = addons::served_by(view, name)?
    else {
        return Ok(alarms);
    };
    let archive = data::archive(view, name)?;
    if let Some(gap) = archive.gap {
        let (app, cause, after) = (name.clone(), gap.cause, moment(gap.after));
        let mut bases = row.chains.iter().flat_map(|it| &it.bases);
        let resumed = row
            .recoverable()
            .into_iter()
            .map(|(from, _)| from)
            .find(|from| *from > gap.after);
        alarms.push(
            match resumed.or(bases
                .next_back()
                .map(|it| it.from)
                .filter(|_| row.lacks_base_since().is_none()))
            {
                Some(before) if before > gap.after => AppAlarm::ArchiveGap {
                    app,
                    cause,
                    after,
                    before: moment(before),
                },
                _ => AppAlarm::ArchiveInterrupted { app, cause, after },
            },
        );
    }
    let (app, budget_mib) = (name.clone(), archive.budget.unwrap_or_default() >> 20);
    if data::is_behind_archive(view, name)? {
        alarms.push(AppAlarm::BehindArchive { app, owner, addon });
    } else if archive.is_shortened {
        alarms.push(AppAlarm::ArchiveShortened {
            app,
            owner,
            addon,
            budget_mib,
            has_period: !row.recoverable().is_empty(),
        });
    } else if archive.is_unbounded && archive.budget.is_some_and(|it| archive.bytes > it) {
        let size_mib = archive.bytes >> 20;
        alarms.push(AppAlarm::ArchiveOverBudget {
            app,
            owner,
            addon,
            size_mib,
            budget_mib,
        });
    }
    Ok(alarms)
}

/// The app whose database may have had this member.
fn former_owner(view: &dyn View, member: &Name) -> Result<Option<Name>, Fault> {
    let mut services = addons::services(view)?.into_iter();
    let found = services.find(|(service, id)| id.kind == "postgres" && data::is_sibling(service, member));
    Ok(found.map(|(_, id)| id.app))
}

/// Data in places where the app does not use it.
pub(crate) fn stray_data(view: &dyn View, app: &Name, row: &Directories) -> Result<Vec<AppAlarm>, Fault> {
    let mut alarms = Vec::new();
    if row.copies.is_empty() || data::is_external(view, app)? {
        return Ok(alarms);
    }
    let app_exists = apps::get(view, app)?.is_some();
    let unexpected = row.copies.iter().filter(|copy| row.is_unexpected(copy));
    let nodes = Vec::from_iter(unexpected.map(|copy| copy.node));
    if !nodes.is_empty() {
        alarms.push(match former_owner(view, app)? {
            Some(owner) if !app_exists => AppAlarm::UnknownMember {
                member: app.clone(),
                app: owner,
                nodes,
            },
            _ => AppAlarm::UnexpectedCopy {
                app: app.clone(),
                nodes,
                app_exists,
            },
        });
    }
    let (mut files, mut places) = (Vec::new(), Vec::new());
    for copy in row
        .copies
        .iter()
        .filter(|copy| app_exists && copy.order.is_none())
    {
        // Other files than databases are reported by the deploy, and have no names here.
        if let Kind::Temporary { files: names } = &copy.observed.kind
            && !names.is_empty()
        {
            files.extend_from_slice(names);
            places.push((copy.observed.path.clone(), copy.node));
        }
    }
    if !places.is_empty() {
        alarms.push(AppAlarm::TemporaryDatabase {
            app: app.clone(),
            files,
            places,
        });
    }
    Ok(alarms)
}
