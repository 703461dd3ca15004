//! A pure function from the state of add-ons to the next task for each.

use super::archive::{self, ArchiveTask};
use super::members::{has_outdated_member, wants_group};
use super::upgrade;
use onward_node::alarms::AppAlarm;
use onward_statemachine::deployments::addons::replication::{self, Group, Retired};
use onward_statemachine::deployments::addons::{self, Addon, Id, State};
use onward_statemachine::deployments::agents;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::changes::{Cursor, PerApp};
use onward_statemachine::deployments::data::{self, Data};
use onward_statemachine::deployments::instances::{self, Active};
use onward_statemachine::deployments::{buckets, trash};
use onward_statemachine::{Fault, Millis, NodeId, Revision, View, recovery, secrets};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// How long an add-on that nothing requires may fail before it has a server. It has no data, and is probably a typo.
const UNASSIGNED_MS: u64 = 60_000;
/// How long a removal waits for the node that has the data to delete it.
const DELETION_MS: u64 = 60_000;
/// How long the service app may take to stop, and to start again under Patroni. The database is down meanwhile.
const PATRONI_START_MS: u64 = 120_000;

#[derive(Debug, Default)]
pub(super) struct Snapshot {
    cursor: Cursor,
    entries: BTreeMap<Id, Entry>,
    /// The add-ons that a rollout requires, and that do not exist or have failed before it began.
    wanted: Vec<Id>,
    /// The agents, for which the leader does what a server does for its own add-ons.
    agents: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct Entry {
    id: Id,
    row: Addon,
    /// `None` once the app is deleted.
    owner: Option<Owner>,
    has_password: bool,
    is_bucket: bool,
    service_app: Option<ServiceApp>,
    data: Option<Data>,
    /// The request for a load that is due.
    load: Option<Revision>,
    verifying: Option<data::Verifying>,
    archive_tasks: Vec<(Millis, ArchiveTask)>,
    is_backing_up: bool,
    is_restoring: bool,
    is_changing_version: bool,
    /// The trial for which the version of its data is to be deployed.
    idle_trial: Option<Revision>,
    group: Option<Box<Group>>,
    /// Whether it has a group and should not, or the reverse.
    needs_regrouping: bool,
    /// Whether a member has missed a change while it was absent.
    has_outdated_member: bool,
    retired: Vec<RetiredMember>,
    /// Whether it is being removed into the trash, which keeps its data.
    is_trashed: bool,
    /// An app that knows the password, and has been deleted or has left the team.
    lapsed_share: Option<Name>,
}

#[derive(Debug)]
struct RetiredMember {
    row: Retired,
    /// Whether its app is being deleted; `None` once that is gone.
    is_deleting: Option<bool>,
    has_data: bool,
    is_redundant: bool,
    /// Whether a restore of the service app is in progress, after which it may no longer be redundant.
    is_needed: bool,
}

#[derive(Debug)]
struct Owner {
    is_preview: bool,
    requires_it: bool,
}

#[derive(Debug, Default)]
struct ServiceApp {
    is_deleting: bool,
    /// The replica that runs the hook. `None` during a rollout, which may stop it at any time.
    active: Option<Active>,
    /// Whether it has served, or has had a rollout since the add-on was last requested.
    is_deployed: bool,
    /// Why that rollout failed.
    failure: Option<String>,
    /// Why it is down, if its restart has failed repeatedly, and again since that request.
    restart_failure: Option<String>,
}

impl Snapshot {
    pub(super) fn alarms(&self) -> impl Iterator<Item = AppAlarm> {
        self.entries
            .values()
            .filter(|entry| !entry.row.is_removing())
            .flat_map(|entry| {
                let kept = entry.retired.iter().filter(|it| it.has_data && !it.is_redundant);
                kept.map(|member| AppAlarm::RetiredMember {
                    member: member.row.app.clone(),
                    app: entry.id.app.clone(),
                })
            })
    }

    /// `deploying` is `None` except on the leader.
    pub(super) fn refresh(
        &mut self,
        view: &dyn View,
        deploying: Option<&mut Deploying>,
    ) -> Result<(), Fault> {
        self.wanted = deploying.map_or(Ok(Vec::new()), |deploying| wanted(view, deploying))?;
        let Some(changes) = self.cursor.advance(view)? else {
            return Ok(());
        };
        if changes.has_nodes {
            self.agents = agents::list(view)?.into_keys().collect();
        }
        let mut rows = Vec::new();
        if changes.is_everything() {
            self.entries.clear();
            rows = addons::list(view)?;
        } else {
            for app in changes.apps.keys().chain(&changes.removed(std::iter::empty())) {
                let owner = addons::served_by(view, app)?.map(|id| id.app);
                rows.extend(addons::of_app(view, owner.as_ref().unwrap_or(app))?);
                for (id, _) in addons::shared_with(view, app)? {
                    rows.extend(addons::get(view, &id)?.map(|row| (id, row)));
                }
            }
        }
        for (id, row) in rows {
            self.entries.remove(&id);
            if !recovery::pauses_removal(view, &id, &row)? {
                self.entries.insert(id.clone(), Entry::read(view, id, row)?);
            }
        }
        Ok(())
    }
}

/// For each app with add-ons and a rollout: the kinds that it requires, and the revision at which it began.
pub(super) type Deploying = PerApp<(BTreeSet<String>, Revision)>;

fn wanted(view: &dyn View, deploying: &mut Deploying) -> Result<Vec<Id>, Fault> {
    deploying.refresh(view, |app, row| {
        let mut kinds = addons::required(view, &row.spec)?;
        let assigned = addons::of_app(view, app)?
            .into_iter()
            .filter(|(_, addon)| addon.service.is_some());
        kinds.extend(assigned.map(|(id, _)| id.kind));
        // The summary of a large app is expensive to read.
        if kinds.is_empty() {
            return Ok(None);
        }
        let Some(number) = instances::serving(view, app)?.and_then(|serving| serving.rollout) else {
            return Ok(None);
        };
        let began = instances::rollout(view, app, number)?.map_or(Revision(0), |rollout| rollout.created);
        Ok(Some((kinds, began)))
    })?;
    let mut wanted = Vec::new();
    for (app, (kinds, began)) in deploying.values() {
        for kind in kinds {
            let id = Id {
                app: app.clone(),
                kind: kind.clone(),
            };
            let lacks_replicas =
                addons::lacks_replicas(view, &id, addons::configuration(view, &id)?.wanted())?;
            let is_due = addons::get(view, &id)?.is_none_or(|addon| {
                is_retried(&addon, *began) || (lacks_replicas && addon.requested < *began)
            });
            if is_due && addons::check_add(view, &id)?.is_none() {
                wanted.push(id);
            }
        }
    }
    Ok(wanted)
}

/// Whether a rollout that began at a revision requests a failed add-on again.
pub(super) fn is_retried(addon: &Addon, rollout: Revision) -> bool {
    addon.state == State::Creating && addon.failure.is_some() && addon.requested < rollout
}

impl Entry {
    fn read(view: &dyn View, id: Id, row: Addon) -> Result<Self, Fault> {
        let owner = match apps::get(view, &id.app)?.filter(|app| !app.deleting) {
            Some(app) => Some(Owner {
                requires_it: addons::required(view, &app.spec)?.contains(&id.kind),
                is_preview: app
                    .spec
                    .delivery
                    .parent
                    .is_some_and(|parent| parent.branch.is_some()),
            }),
            None => None,
        };
        let mut entry = Entry {
            is_trashed: row.is_removing()
                && trash::filling(view, &trash::Subject::Addon(id.clone()))?.is_some(),
            lapsed_share: addons::lapsed_share(view, &id)?,
            is_bucket: buckets::of_addon(view, &row)?.is_some(),
            id,
            row,
            owner,
            has_password: false,
            service_app: None,
            data: None,
            load: None,
            verifying: None,
            archive_tasks: Vec::new(),
            is_backing_up: false,
            is_restoring: false,
            is_changing_version: false,
            idle_trial: None,
            group: None,
            needs_regrouping: false,
            has_outdated_member: false,
            retired: Vec::new(),
        };
        if let Some(service) = &entry.row.service {
            entry.has_password =
                secrets::get(view, &service.secret())?.is_some_and(|secret| !secret.sealed.is_empty());
            entry.service_app = ServiceApp::read(view, &service.app, &entry.row)?;
            entry.data = data::get(view, &service.app)?;
            let directories = data::directories(view, &service.app)?;
            let due = directories.load().filter(|it| it.step != data::LoadStep::Saving);
            entry.verifying = directories.verifying;
            entry.archive_tasks = archive::tasks(view, &service.app, &directories)?;
            entry.is_backing_up = data::backups(view, &service.app)?.asked.is_some();
            entry.load = due.map(|it| it.since);
            entry.is_changing_version = data::versions(view, &service.app)?.change().is_some();
            if entry.is_changing_version {
                entry.idle_trial = upgrade::idle_trial(view, &service.app)?;
            }
            let replication = replication::get(view, &entry.id)?.unwrap_or_default();
            if let Some(group) = &replication.group {
                entry.has_outdated_member = has_outdated_member(view, group)?;
            }
            entry.group = replication.group.map(Box::new);
            entry.is_restoring = entry.group.is_some() && directories.operation.is_some();
            entry.needs_regrouping =
                entry.group.is_some() != wants_group(&addons::configuration(view, &entry.id)?);
            for row in replication.retired {
                entry.retired.push(RetiredMember {
                    is_deleting: apps::get(view, &row.app)?.map(|app| app.deleting),
                    has_data: !data::directories(view, &row.app)?.copies.is_empty(),
                    is_redundant: replication::is_still_redundant(view, &service.app, &row)?,
                    is_needed: directories.operation.is_some(),
                    row,
                });
            }
        }
        Ok(entry)
    }
}

impl ServiceApp {
    fn read(view: &dyn View, name: &Name, addon: &Addon) -> Result<Option<Self>, Fault> {
        let requested = addon.requested;
        let Some(row) = apps::get(view, name)? else {
            return Ok(None);
        };
        let serving = instances::serving(view, name)?.unwrap_or_default();
        let mut acting =
            instances::serving(view, &replication::acting_member(view, name)?)?.unwrap_or_default();
        let last = instances::rollout(view, name, serving.last_rollout)?;
        let recent = last.filter(|rollout| {
            rollout.created > requested || !rollout.step.is_end() || rollout.modified > requested
        });
        let has_served = serving.release.is_some();
        Ok(Some(ServiceApp {
            restart_failure: instances::restart_failure(view, name, &serving)?
                .filter(|failure| failure.at > addon.requested_at)
                .map(|failure| failure.reason),
            is_deleting: row.deleting,
            active: acting.active.pop().filter(|_| acting.rollout.is_none()),
            is_deployed: has_served || recent.is_some() || !row.running,
            failure: recent
                .filter(|rollout| !has_served && rollout.step == instances::Step::Failed)
                .and_then(|rollout| rollout.reason),
        }))
    }
}

/// One operation on one add-on.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Task {
    pub(super) id: Id,
    /// The request that the task serves. A new request cancels the task, and with it any backoff.
    pub(super) requested: Revision,
    pub(super) action: Action,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Action {
    Request,
    /// Choose a server, names and a password.
    Assign,
    /// Replace a password that was lost in a restore without the recovery key.
    ResetPassword,
    DeployService,
    DeclareBucket,
    EnsureBucket,
    ReportFailure(String),
    ReportServerDown(String),
    /// Run `ensure`, with the instance that became active at this revision. An external server needs none at first.
    Ensure(Option<Revision>),
    /// Let the service app of an external server start on another node. It has no data of its own.
    ReleaseService,
    /// Load the dump that was requested at this revision.
    Load(Revision),
    /// Deploy the version that the data of the trial from this revision needs.
    DeployVersion(Revision),
    Verify(data::Verifying),
    MaintainArchive(ArchiveTask),
    Remove,
    /// Run `remove` on an external server.
    Drop,
    /// Replace the password on an external server with one that nobody knows. The trash keeps the database.
    Lock,
    DeleteService,
    DeleteData,
    Forget,
    /// As `Forget`, without deleting any directory.
    MoveToTrash,
    Dissolve,
    ReportPatroniFailure,
    DeleteMember(Name),
    /// Delete the data of a retired member, and its record.
    ForgetMember(Name),
    RevokeShare(Name),
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match self.action {
            Action::Remove
            | Action::Drop
            | Action::Lock
            | Action::DeleteService
            | Action::DeleteData
            | Action::Forget
            | Action::MoveToTrash => "removing",
            Action::Load(_) => "restoring",
            Action::Verify(_) => "verifying a backup of",
            Action::MaintainArchive(_) => "maintaining the WAL archive of",
            _ => "preparing",
        };
        write!(f, "{verb} {}", self.id)
    }
}

pub(super) fn plan(snapshot: &Snapshot, node: NodeId, leads: bool, now: Millis) -> Vec<Task> {
    let request = |id: &Id| Task {
        id: id.clone(),
        requested: Revision(0),
        action: Action::Request,
    };
    let mut tasks = Vec::from_iter(snapshot.wanted.iter().map(request));
    let acts_for = |other: NodeId| other == node || leads && snapshot.agents.contains(&other);
    for entry in snapshot.entries.values() {
        let of_leader = if leads { leader_action(entry, now) } else { None };
        let retirements = entry
            .retired
            .iter()
            .filter(|_| leads)
            .filter_map(|it| retirement(entry, it));
        let lapsed_share = entry.lapsed_share.clone().filter(|_| leads);
        for action in of_leader
            .into_iter()
            .chain(lapsed_share.map(Action::RevokeShare))
            .chain(retirements)
            .chain(archive_actions(entry, now, leads, acts_for))
            .chain(local_action(entry, acts_for))
        {
            tasks.push(Task {
                id: entry.id.clone(),
                requested: entry.row.requested,
                action,
            });
        }
    }
    tasks
}

fn retirement(entry: &Entry, member: &RetiredMember) -> Option<Action> {
    let is_removing = entry.row.is_removing();
    let active = entry.service_app.as_ref().and_then(|app| app.active.as_ref());
    let app = member.row.app.clone();
    match member.is_deleting {
        _ if !is_removing && active.is_none_or(|it| it.since <= member.row.after) => None,
        Some(is_deleting) => (!is_deleting).then_some(Action::DeleteMember(app)),
        None if entry.is_trashed => None,
        None => {
            let is_spare = member.is_redundant && !member.is_needed;
            (is_removing || is_spare || !member.has_data).then_some(Action::ForgetMember(app))
        }
    }
}

/// A flush runs the hook, so it is up to the server that acts for the database's node.
fn archive_actions(
    entry: &Entry,
    now: Millis,
    leads: bool,
    acts_for: impl Fn(NodeId) -> bool,
) -> impl Iterator<Item = Action> {
    let active = entry.service_app.as_ref().and_then(|it| it.active.as_ref());
    let flushes = active.is_some_and(|it| acts_for(it.node));
    let is_due = move |(at, task): &&(Millis, ArchiveTask)| {
        let is_own = if matches!(task, ArchiveTask::Flush(_)) {
            flushes
        } else {
            leads
        };
        is_own && *at <= now && !entry.row.is_removing()
    };
    entry
        .archive_tasks
        .iter()
        .filter(is_due)
        .map(|(_, task)| Action::MaintainArchive(*task))
}

fn local_action(entry: &Entry, acts_for: impl Fn(NodeId) -> bool) -> Option<Action> {
    let service = entry.row.service.as_ref()?;
    if entry.row.is_removing() {
        let has_data = acts_for(entry.data.as_ref()?.node);
        return (has_data && entry.service_app.is_none() && !entry.is_trashed).then_some(Action::DeleteData);
    }
    let active = entry.service_app.as_ref()?.active.as_ref()?;
    if !acts_for(active.node) {
        return None;
    }
    if let Some(since) = entry.load {
        return Some(Action::Load(since));
    }
    let is_due = match entry.row.state {
        State::Ready { instance } => {
            !service.is_external()
                && (instance != active.since
                    || entry.row.failure.is_some()
                    || entry.needs_regrouping
                    || entry.has_outdated_member)
        }
        _ => true,
    };
    let verify = entry.verifying.map(Action::Verify);
    // `ensure` may restart the server, so it waits for a backup. If it keeps failing, it must not hold up a verification.
    if !is_due
        || !entry.has_password
        || entry.is_backing_up
        || entry.is_restoring
        || entry.is_changing_version
        || (entry.row.failure.is_some() && verify.is_some())
    {
        return verify;
    }
    Some(Action::Ensure(Some(active.since)))
}

fn leader_action(entry: &Entry, now: Millis) -> Option<Action> {
    let row = &entry.row;
    let age_ms = now.since(row.requested_at);
    if let State::Removing { is_on_server } = row.state {
        let is_pending = |member: &RetiredMember| !entry.is_trashed || member.is_deleting.is_some();
        return match &entry.service_app {
            _ if is_on_server && entry.is_trashed => Some(Action::Lock),
            _ if is_on_server => Some(Action::Drop),
            _ if entry.group.is_some() => Some(Action::Dissolve),
            _ if entry.retired.iter().any(is_pending) => None,
            Some(app) => (!app.is_deleting).then_some(Action::DeleteService),
            None if entry.is_trashed => Some(Action::MoveToTrash),
            None => (entry.data.is_none() || age_ms > DELETION_MS).then_some(Action::Forget),
        };
    }
    if entry.is_changing_version {
        return entry.idle_trial.map(Action::DeployVersion);
    }
    match &entry.owner {
        None if row.is_preview => return Some(Action::Remove),
        // The preview has become an environment, whose data outlives it.
        Some(owner) if row.is_preview && !owner.is_preview => return Some(Action::Request),
        _ => {}
    }
    let Some(service) = &row.service else {
        let is_required = entry.owner.as_ref().is_some_and(|owner| owner.requires_it);
        let is_abandoned = row.failure.is_some() && !is_required && age_ms > UNASSIGNED_MS;
        return Some(if is_abandoned {
            Action::Remove
        } else {
            Action::Assign
        });
    };
    if !entry.has_password {
        return Some(Action::ResetPassword);
    }
    if entry.is_bucket {
        return match entry.service_app {
            None => Some(Action::DeclareBucket),
            Some(_) => (row.state == State::Creating).then_some(Action::EnsureBucket),
        };
    }
    // The service app may be unable to start as a member, and so to run `ensure`.
    if let Some(group) = &entry.group
        && entry.service_app.as_ref().is_none_or(|app| app.active.is_none())
    {
        let has_started = group.keys.contains_key(replication::INITIALIZE);
        // An orphaned group may still elect a primary if the service app is only stopped, starting, or on an absent node.
        let cannot_start = entry
            .service_app
            .as_ref()
            .is_some_and(|app| app.restart_failure.is_some());
        let is_given_up = if group.is_orphaned() {
            cannot_start
        } else {
            !group.is_strict
        };
        if entry.needs_regrouping && is_given_up {
            return Some(Action::Dissolve);
        } else if !has_started && now.since(group.changed_at) > PATRONI_START_MS {
            return Some(Action::ReportPatroniFailure);
        }
    }
    if service.is_external() && row.state == State::Creating && entry.service_app.is_none() {
        return Some(Action::Ensure(None));
    }
    let Some(app) = entry.service_app.as_ref().filter(|app| app.is_deployed) else {
        let needs_app = !service.is_external() || super::hook::has_data(&entry.id.kind);
        return needs_app.then_some(Action::DeployService);
    };
    if let Some(reason) = &app.failure {
        return row
            .failure
            .is_none()
            .then(|| Action::ReportFailure(reason.clone()));
    }
    // Only a running server can apply a request. A working group repairs its members.
    if let Some(reason) = &app.restart_failure
        && row.state == State::Creating
        && row.failure.is_none()
        && entry.group.as_ref().is_none_or(|group| group.is_orphaned())
    {
        return Some(Action::ReportServerDown(reason.clone()));
    }
    let is_stranded =
        service.is_external() && entry.load.is_none() && entry.data.as_ref()?.waiting_since.is_some();
    is_stranded.then_some(Action::ReleaseService)
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::addons::Service;

    fn entry(state: State, server_secret: Option<&str>) -> Entry {
        let service = Service {
            app: Name("shop-postgres-1".to_owned()),
            database: "shop_1".to_owned(),
            server_secret: server_secret.map(str::to_owned),
        };
        Entry {
            id: Id {
                app: Name("shop".to_owned()),
                kind: "postgres".to_owned(),
            },
            row: Addon {
                state,
                service: Some(service),
                variables: Vec::new(),
                failure: None,
                is_preview: false,
                created: Revision(5),
                requested: Revision(5),
                requested_at: Millis(0),
            },
            owner: None,
            has_password: true,
            is_bucket: false,
            service_app: Some(ServiceApp {
                is_deployed: true,
                ..ServiceApp::default()
            }),
            data: None,
            load: None,
            verifying: None,
            archive_tasks: Vec::new(),
            is_backing_up: false,
            is_restoring: false,
            is_changing_version: false,
            idle_trial: None,
            group: None,
            needs_regrouping: false,
            has_outdated_member: false,
            retired: Vec::new(),
            is_trashed: false,
            lapsed_share: None,
        }
    }

    const READY: State = State::Ready {
        instance: Revision(0),
    };
    const LATER: Millis = Millis(1 << 40);

    #[test]
    fn only_the_addon_of_a_preview_is_removed_with_its_app() {
        let mut orphan = entry(READY, None);
        assert_eq!(leader_action(&orphan, LATER), None);
        orphan.row.failure = Some("the server is down".to_owned());
        assert_eq!(leader_action(&orphan, LATER), None);
        orphan.row.is_preview = true;
        assert_eq!(leader_action(&orphan, LATER), Some(Action::Remove));
    }

    #[test]
    fn only_the_service_app_of_an_external_server_starts_without_its_data() {
        for (server, expected) in [(None, None), (Some("admin"), Some(Action::ReleaseService))] {
            let mut stranded = entry(READY, server);
            stranded.data = Some(Data {
                store: uuid::Uuid::nil(),
                node: NodeId(2),
                path: String::new(),
                waiting_since: Some(Millis(1)),
                modified: Revision(9),
            });
            assert_eq!(leader_action(&stranded, LATER), expected);
        }
    }

    #[test]
    fn an_external_database_is_dropped_before_its_backups_and_its_record() {
        let mut removing = entry(State::Removing { is_on_server: true }, Some("admin"));
        assert_eq!(leader_action(&removing, LATER), Some(Action::Drop));
        removing.row.state = State::Removing { is_on_server: false };
        assert_eq!(leader_action(&removing, LATER), Some(Action::DeleteService));
        removing.service_app = None;
        assert_eq!(leader_action(&removing, LATER), Some(Action::Forget));
    }
}
