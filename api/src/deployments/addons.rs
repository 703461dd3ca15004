//! `/v1/addons` and `/v1/apps/{app}/addons`: the databases and other services of apps.

use super::{addon_members, addon_names, addon_shares};
use crate::convert::{Convert, ConvertFrom, time};
use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::{BODY_INVALID, Problem, QUERY_INVALID, codes};
use crate::server::request::{Call, Fresh, Json, OptionalParams, Params, Path};
use crate::wire::addons::{Addon, AddonOptions, AddonState, Addons, UpgradeAddon};
use crate::wire::latest::apps::Event;
use onward_formats::reason::last_line;
use onward_statemachine::deployments::addons::{self, Id, State, replication};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{self, ArchiveCommand};
use onward_statemachine::deployments::{agents, buckets, instances};
use onward_statemachine::recovery;
use onward_statemachine::{Command, Fault, View};

/// The size of one WAL file.
const ARCHIVE_BUDGET_MIB_MIN: u32 = 16;

codes!(addons::Refusal {
    /// The add-on name is invalid.
    Name => 400 "addon_name",
    /// The app does not exist.
    AppNotFound => 404 "addon_app_not_found",
    /// The add-on does not exist.
    NotFound => 404 "addon_not_found",
    /// Add-ons require a sealing key, and the cluster has none.
    NoKey => 409 "addon_no_key",
    /// The app already has the maximum number of add-ons.
    TooMany => 409 "addon_too_many",
    /// An app that runs an add-on cannot have add-ons.
    Nested => 409 "addon_nested",
    /// The add-on is being removed.
    Removing => 409 "addon_removing",
    /// The add-on cannot be removed while the app's `needs` lists it.
    Required => 409 "addon_required",
    /// A status report about the add-on is outdated.
    Stale => 409 "addon_stale",
    /// An option of the add-on is invalid, or cannot be changed.
    Option => 400 "addon_option",
    /// The add-on is not replicated, or its members cannot make this change now.
    Replication => 409 "addon_replication",
    /// The add-on cannot be shared with that app.
    Share => 409 "addon_share",
    /// The app already uses such an add-on of another app.
    UsesShared => 409 "addon_uses_shared",
});

endpoints! {
    tag "deployments";
    /// List add-ons
    ADDON_LIST => list, Some(Read, App), query<ListAddons>, answer<Addons>;
    /// Create an add-on for an app, or repair it
    ADDON_ADD => add, Named(Write, App), writes, query<AddAddon>, done;
    /// Replace the options of an add-on, or create it with them
    ADDON_CONFIGURE => configure, Named(Write, App), writes, query<AddAddon>, body<AddonOptions>, done;
    /// Change the major version of an add-on's server
    ADDON_UPGRADE => upgrade, Named(Write, App), writes, body<UpgradeAddon>, done;
    /// Change the password of an add-on, and deploy its app again
    ADDON_ROTATE_PASSWORD => rotate_password, Named(Write, App), writes, done;
    /// Move an add-on to the trash, with its data and backups
    ADDON_REMOVE => remove, Named(Write, App), writes, query<RemoveAddon>, done;
}

query! {
    ListAddons {
        /// List only the add-ons of this app.
        app: Option<String>,
        /// Include sizes and replication lag, which takes longer. Requires `app`.
        usage: Option<bool>,
        fresh: Fresh,
    }
}

query! {
    AddAddon {
        /// Roll out the app once the add-on is ready, if the app has a release.
        deploy: Option<bool>,
    }
}

query! {
    RemoveAddon {
        /// The app's name again, to confirm that the add-on's data is deleted. Required.
        confirm: Option<String>,
        /// Remove the add-on without contacting its external server, which keeps the database.
        abandon: Option<bool>,
        /// Delete its data and backups immediately, instead of keeping them in the trash.
        permanent: Option<bool>,
    }
}

async fn list(
    app: App,
    Params(ListAddons {
        app: only,
        usage,
        fresh,
    }): Params<ListAddons>,
) -> Answer {
    if usage == Some(true) && only.is_none() {
        return Err(QUERY_INVALID.because("the `usage` parameter requires the `app` parameter"));
    }
    let only = only.map(|name| app.stored_app(&name));
    let found = app.read(fresh, |view| {
        let mut rows = match only {
            Some(name) => addons::of_app(view, &Name(name))?,
            None => addons::list(view)?,
        };
        rows.retain(|(id, _)| view.may_read(Kind::App, id.app.0.as_bytes()));
        let addons = rows.into_iter().map(|(id, row)| wire_addon(&app, view, id, row));
        Ok(Addons {
            addons: addons.collect::<Result<_, _>>()?,
        })
    });
    let mut found = found.await?;
    if usage == Some(true) {
        let addons = found.value.addons.iter_mut().filter(|it| it.bucket.is_none());
        futures::future::join_all(addons.map(|addon| addon_members::add_usage(&app, addon))).await;
    }
    found.answer()
}

/// What was last observed of a provisioned add-on, and the reason for a problem.
fn health(
    view: &dyn View,
    id: &Id,
    service: &addons::Service,
) -> Result<(&'static str, Option<String>), Fault> {
    let name = &service.app;
    if buckets::exists(view, name)? {
        return super::buckets::health(view, name);
    }
    let backups = data::backups(view, name)?;
    let directories = data::directories(view, name)?;
    if backups.restoring.is_some() || directories.load().is_some() {
        return Ok(("restoring", None));
    }
    let unrestorable = directories
        .unrestorable
        .map(|backup| format!("backup {backup} failed its verification"));
    let failure = directories.describe_fault(&backups).or(unrestorable);
    let serving = instances::serving(view, name)?.unwrap_or_default();
    let app = apps::get(view, name)?;
    if let Some(id) = recovery::withheld_addon(view, name)? {
        return Ok(("stopped", Some(recovery::Refusal::Withheld { id }.to_string())));
    }
    // A new service app is not running either, until its first deploy.
    if app.as_ref().is_some_and(|app| !app.running) && serving.last_rollout.0 > 0 {
        let reason = format!("its server is stopped; run `onward app start {name}`");
        return Ok(("stopped", Some(reason)));
    }
    // The service app of an external server is only a client.
    if service.is_external() {
        return Ok((if failure.is_some() { "degraded" } else { "unknown" }, failure));
    }
    if let Some((health, reason)) = outage(view, id)? {
        return Ok((health, Some(reason)));
    }
    let start_failure = start_failure(view, name)?;
    if let Some((_, group)) = replication::working_group(view, name)? {
        return Ok(match (addon_members::trouble(&group), failure) {
            _ if group.is_orphaned() => ("down", start_failure),
            (Some((health, reason)), _) => (health, Some(reason)),
            // Its leader key outlasts its process.
            (None, _) if !is_primary_running(view, &group)? => {
                ("down", Some("its primary is not running".to_owned()))
            }
            (None, None) => ("healthy", None),
            (None, failure) => ("degraded", failure),
        });
    }
    let Some(app) = app.filter(|app| app.running) else {
        return Ok(("starting", None));
    };
    let mut is_up = !serving.active.is_empty();
    let mut problem = None;
    if let Some(data) = data::get(view, name)? {
        is_up &= data.waiting_since.is_none();
        problem = super::data::critical(view, name, &data, &directories)?
            .first()
            .map(ToString::to_string);
    }
    let trouble = instances::trouble(view, name, &app, &serving)?;
    if !is_up && problem.is_none() && trouble.is_none() {
        return Ok(("starting", None));
    }
    let trouble = trouble.map(|trouble| {
        let what = match trouble {
            instances::Trouble::Crashing { .. } if is_up => {
                "is running, but has crashed repeatedly in the last minutes"
            }
            instances::Trouble::Crashing { .. } => "keeps crashing",
            instances::Trouble::Unwell { .. } if is_up => {
                "has hung or exceeded its memory limit in the last minutes, and was restarted"
            }
            _ if is_up => "has a problem",
            _ => "is not running",
        };
        format!("the server {what}; see `onward app failures {name}`")
    });
    let lacks_standbys = addons::configuration(view, id)?.applied.is_replicated();
    Ok(match problem.or(start_failure).or(trouble).or(failure) {
        None if lacks_standbys => ("starting", Some("its standbys are being created".to_owned())),
        None => ("healthy", None),
        reason => (if is_up { "degraded" } else { "down" }, reason),
    })
}

/// The health of a managed server that runs according to the log, if it was observed not to.
fn outage(view: &dyn View, id: &Id) -> Result<Option<(&'static str, String)>, Fault> {
    if let Some(server) = addons::server(view, id)?
        && let Some(data) = data::get(view, &server)?.filter(|it| it.waiting_since.is_none())
        && agents::get(view, data.node)?.is_some_and(|it| it.is_unreachable)
    {
        return Ok(Some((
            "unknown",
            format!("its node {} is unreachable", data.node),
        )));
    }
    Ok(addons::symptom(view, id)?.map(|symptom| match symptom {
        addons::Symptom::Unknown(_) => ("unknown", symptom.to_string()),
        _ => ("down", symptom.to_string()),
    }))
}

fn is_primary_running(view: &dyn View, group: &replication::Group) -> Result<bool, Fault> {
    let Some(primary) = group.leader() else {
        return Ok(false);
    };
    Ok(instances::serving(view, primary)?.is_some_and(|it| !it.active.is_empty()))
}

fn start_failure(view: &dyn View, app: &Name) -> Result<Option<String>, Fault> {
    let serving = instances::serving(view, app)?.unwrap_or_default();
    if let Some(failure) = instances::restart_failure(view, app, &serving)? {
        return Ok(Some(format!(
            "the server does not start: {}",
            last_line(&failure.reason)
        )));
    }
    let is_orphaned = replication::working_group(view, app)?.is_some_and(|(_, group)| group.is_orphaned());
    Ok(is_orphaned.then(|| {
        "the members have not elected a primary since the restore of the cluster; let their nodes join again".to_owned()
    }))
}

fn lacks_data(view: &dyn View, app: &Name) -> Result<bool, Fault> {
    let Some(data) = data::get(view, app)? else {
        return Ok(false);
    };
    if replication::working_group(view, app)?.is_some_and(|(_, group)| group.is_led()) {
        return Ok(false);
    }
    let directories = data::directories(view, app)?;
    Ok(data.waiting_since.is_some() || directories.problem().is_some())
}

fn wire_addon(app: &App, view: &dyn View, id: Id, row: addons::Addon) -> Result<Addon, Fault> {
    let service = row.service.as_ref();
    let service_app = match service {
        Some(service) => apps::get(view, &service.app)?.map(|_| service.app.0.clone()),
        None => None,
    };
    let (health, health_reason) = match (row.state, service) {
        (State::Ready { .. }, Some(service)) => {
            let (health, mut reason) = health(view, &id, service)?;
            if let Some(reason) = &mut reason
                && replication::group_of(view, &service.app)?.is_none()
            {
                *reason = addon_names::reword(view, &service.app, reason)?;
            }
            (Some(health.to_owned()), reason)
        }
        (State::Creating, Some(service)) => (None, start_failure(view, &service.app)?),
        _ => (None, None),
    };
    let stuck = match (health.as_deref(), service) {
        (Some("stopped"), _) => true,
        (Some("down" | "degraded"), Some(service)) if !service.is_external() => {
            lacks_data(view, &service.app)?
        }
        _ => false,
    };
    let configuration = addons::configuration(view, &id)?;
    let (backups, directories) = match service {
        Some(service) => (
            data::backups(view, &service.app)?,
            data::directories(view, &service.app)?,
        ),
        None => Default::default(),
    };
    let name = match &service_app {
        Some(app) => addon_names::of(view, &Name(app.clone()))?,
        None => None,
    };
    let acting_member = match service {
        Some(service) => {
            Some(replication::acting_member(view, &service.app)?).filter(|it| *it != service.app)
        }
        None => None,
    };
    let bucket = buckets::of_addon(view, &row)?.map(|bucket| super::buckets::describe(app, view, &bucket));
    let (bucket, history) = bucket.transpose()?.unzip();
    Ok(Addon {
        name,
        acting_member: acting_member.map(|it| it.0),
        options: configuration.applied.convert(),
        options_error: configuration.error,
        backed_up_at: backups.kept.last().map(|it| time(it.at)),
        verified_at: directories.last_verified().map(|(_, it)| time(it.at)),
        recoverable: history.or(super::backups::recoverable(&directories).pop()),
        members: addon_members::members(view, &id)?,
        shared_with: addon_shares::list(view, &id)?,
        size_bytes: bucket.as_ref().map(|it| it.bytes),
        bucket,
        stuck,
        health,
        health_reason,
        app: id.app.0,
        addon: id.kind,
        state: match row.state {
            State::Creating => AddonState::Creating,
            State::Ready { .. } => AddonState::Ready,
            State::Removing { .. } => AddonState::Removing,
        },
        database: service.map(|service| service.database.clone()),
        external: service.is_some_and(addons::Service::is_external),
        service_app,
        failure: row.failure,
        variables: row.variables,
    })
}

async fn add(
    app: App,
    Path((name, kind)): Path<(String, String)>,
    call: Call,
    OptionalParams(AddAddon { deploy }): OptionalParams<AddAddon>,
) -> Answer {
    let id = Id {
        app: Name(name),
        kind,
    };
    crate::secrets::routes::wait_for_first_key(&app).await;
    let command = if deploy == Some(true) {
        addons::Command::AddAndDeploy { id }
    } else {
        addons::Command::Add { id }
    };
    app.propose(call, Command::Addons(command)).await?.answer()
}

async fn configure(
    app: App,
    Path((name, kind)): Path<(String, String)>,
    call: Call,
    OptionalParams(AddAddon { deploy }): OptionalParams<AddAddon>,
    Json(options): Json<AddonOptions>,
) -> Answer {
    let id = Id {
        app: Name(name),
        kind,
    };
    crate::secrets::routes::wait_for_first_key(&app).await;
    let mut commands = configuration(&app, &id, options).await?;
    if deploy == Some(true) {
        commands.push(Command::Addons(addons::Command::AddAndDeploy { id }));
    }
    app.propose_together(call, commands).await?.answer()
}

/// The commands that request options. A smaller archive takes effect with them, because the rest may need the space.
async fn configuration(app: &App, id: &Id, options: AddonOptions) -> Result<Vec<Command>, Problem> {
    let budget_mib = options.archive_budget_mib;
    let options: Box<addons::Options> = Box::new(options.convert());
    let found = app.read(Fresh::default(), |view| {
        let Some(service) = addons::get(view, id)?.and_then(|it| it.service) else {
            return Ok(None);
        };
        let is_archiving = data::archive(view, &service.app)?.budget.is_some();
        Ok(is_archiving.then_some((service.app, addons::configuration(view, id)?)))
    });
    let is_unchanged = |it: &addons::Configuration| *it.wanted() == *options;
    let configure = Command::Addons(addons::Command::Configure {
        id: id.clone(),
        options: options.clone(),
    });
    match (found.await?.value, budget_mib) {
        (None, None) => Ok(vec![configure]),
        (_, Some(mib)) if mib < ARCHIVE_BUDGET_MIB_MIN => Err(BODY_INVALID.because(format!(
            "invalid archive budget: {mib} MiB (minimum {ARCHIVE_BUDGET_MIB_MIN} MiB)"
        ))),
        (None, Some(_)) => Err(BODY_INVALID.because(format!(
            "{id} has no WAL archive; set the budget once a managed PostgreSQL add-on has its first backup"
        ))),
        (Some((service, present)), _) => {
            let budget = budget_mib.map(|mib| ArchiveCommand::SetBudget {
                bytes: u64::from(mib) << 20,
            });
            let configure = (budget.is_none() || !is_unchanged(&present)).then_some(configure);
            let of_archive = budget.into_iter().chain([ArchiveCommand::Expire]);
            Ok(configure
                .into_iter()
                .chain(of_archive.map(|it| it.on(&service)))
                .collect())
        }
    }
}

async fn upgrade(
    app: App,
    Path((name, kind)): Path<(String, String)>,
    call: Call,
    Json(request): Json<UpgradeAddon>,
) -> Answer {
    let command = addons::Command::Upgrade {
        id: Id {
            app: Name(name),
            kind,
        },
        version: request.version,
        image: request.image,
        upgrade: if request.use_old_data {
            addons::Upgrade::UseOldData
        } else {
            addons::Upgrade::Convert
        },
    };
    app.propose(call, Command::Addons(command)).await?.answer()
}

async fn rotate_password(app: App, Path((name, kind)): Path<(String, String)>, call: Call) -> Answer {
    let id = Id {
        app: Name(name),
        kind,
    };
    app.propose(call, Command::Addons(addons::Command::RotatePassword { id }))
        .await?
        .answer()
}

async fn remove(
    app: App,
    Path((name, kind)): Path<(String, String)>,
    call: Call,
    Params(RemoveAddon {
        confirm,
        abandon,
        permanent,
    }): Params<RemoveAddon>,
) -> Answer {
    if confirm.is_none_or(|confirm| app.stored_app(&confirm) != name) {
        return Err(QUERY_INVALID
            .because("removing an add-on deletes its data; set the `confirm` parameter to the app's name"));
    }
    let id = Id {
        app: Name(name),
        kind,
    };
    let command = Command::Addons(addons::Command::Remove {
        id: id.clone(),
        abandon: abandon.unwrap_or(false),
    });
    if permanent == Some(true) {
        return super::trash::bypass(&app, call, command, &id.app, Some(&id.kind)).await;
    }
    app.propose(call, command).await?.answer()
}

impl ConvertFrom<AddonOptions> for addons::Options {
    fn convert_from(options: AddonOptions) -> Self {
        addons::Options {
            version: options.version,
            image: options.image,
            locale: options.locale,
            extensions: options.extensions,
            memory_mib: options.memory_mib,
            settings: options.settings,
            recovery_days: options.recovery_days,
            replicas: options.replicas,
        }
    }
}

impl ConvertFrom<addons::Options> for AddonOptions {
    fn convert_from(options: addons::Options) -> Self {
        AddonOptions {
            version: options.version,
            image: options.image,
            locale: options.locale,
            extensions: options.extensions,
            memory_mib: options.memory_mib,
            settings: options.settings,
            recovery_days: options.recovery_days,
            archive_budget_mib: None,
            replicas: options.replicas,
        }
    }
}

impl ConvertFrom<addons::Event> for Event {
    fn convert_from(event: addons::Event) -> Self {
        let Id { app, kind } = event.id().clone();
        let (step, reason) = match event {
            addons::Event::Requested { .. } => ("requested", None),
            addons::Event::DeployRequested { .. } => ("deploy_requested", None),
            addons::Event::OptionsRequested { .. } => ("options_requested", None),
            addons::Event::OptionsRefused { reason, .. } => ("options_refused", Some(reason)),
            addons::Event::UpgradeRequested { .. } => ("upgrade_requested", None),
            addons::Event::Replication { event, .. } => addon_members::describe(event),
            addons::Event::Assigned { .. } => ("assigned", None),
            addons::Event::Ready { .. } => ("ready", None),
            addons::Event::Failed { reason, .. } => ("failed", Some(reason)),
            addons::Event::Removing { .. } => ("removing", None),
            addons::Event::Removed { .. } => ("removed", None),
            addons::Event::RotationRequested { .. } => ("password_rotation_requested", None),
            addons::Event::RotationRefused { .. } => ("password_rotation_refused", None),
            addons::Event::HealthChanged { outage: None, .. } => ("healthy", None),
            addons::Event::HealthChanged {
                outage: Some(outage), ..
            } => ("unhealthy", Some(outage.symptom.to_string())),
            addons::Event::Shared { app, access, .. } => addon_shares::describe(app, access),
            addons::Event::Restored { .. } => ("restored", None),
        };
        Event::Addon {
            app: app.0,
            addon: kind,
            step: step.to_owned(),
            reason,
        }
    }
}
