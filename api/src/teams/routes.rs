//! `/v1/teams`, `/v1/team-defaults` and the shares of apps.

use crate::convert::Convert;
use crate::server::access::Kind;
use crate::server::answer::{Answer, ReadResult, page};
use crate::server::app::App;
use crate::server::cursor::{List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Read};
use crate::server::problem::{FIELD_INVALID, NOT_FOUND, Problem};
use crate::server::request::{Call, Conditional, Fresh, Json, Params, Path};
use crate::summary::{self, Reports};
use crate::wire::teams::{Assign, Defaults, Quota, Team};
use onward_access::AuthorizedView;
use onward_node::alarms::{Description, ObjectKind};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::teams::{self, Command, Object, Owned, Owners};
use onward_statemachine::{Command as AnyCommand, Fault};
use std::convert::identity;

const TEAMS: Cursors = Cursors("teams");

endpoints! {
    tag "access";

    /// List teams with their quotas and usage
    TEAM_LIST => list,
        Some(Read, Team), query<List>, list<Team>;

    /// Get a team with its quota, usage and objects
    TEAM_GET => get,
        Named(Read, Team), query<Read>, answer<Team>;

    /// Create a team or replace its quota
    TEAM_SET => set,
        Named(Write, Team), writes_if_match, body<Quota>, done;

    /// Delete a team that has no objects and no tokens
    TEAM_DELETE => delete,
        Named(Write, Team), writes, done;

    /// Move apps, secrets and files to a team, or reserve their names
    TEAM_ASSIGN => assign,
        Named(Read, Team), writes, body<Assign>, done;

    /// Get the default quota of teams
    TEAM_DEFAULTS_GET => defaults,
        Some(Read, Team), query<Read>, answer<Defaults>;

    /// Replace the default quota of teams
    TEAM_DEFAULTS_SET => set_defaults,
        All(Write, Team), writes, body<Quota>, done;

    /// Give another team's apps the private address of an app
    APP_SHARE => share,
        Named(Write, App), writes, done;

    /// Stop sharing an app with a team
    APP_UNSHARE => unshare,
        Named(Write, App), writes, done;
}

/// Describes teams. Objects that the caller may not see are omitted.
fn described(
    view: &AuthorizedView<'_>,
    rows: Vec<(String, teams::Team)>,
    alarms: &[Description],
) -> Result<Vec<Team>, Fault> {
    let owners = Owners::read(view)?;
    let mut described = Vec::new();
    for (name, row) in rows {
        let mut objects = owners.of_team(&name);
        let usage = teams::usage(view, &objects)?.convert();
        objects.retain(|object| view.may_read(object.kind.kind(), object.name.as_bytes()));
        let is_own = |app: &str| objects.contains(&Object::new(Owned::App, app));
        let concerns_team = |alarm: &&Description| match alarm.object_of(ObjectKind::App) {
            Some(app) => is_own(app),
            None if !alarm.named.is_empty() => alarm.apps().all(is_own),
            None => {
                alarm.object_of(ObjectKind::Team) == Some(&name)
                    || alarm.affected.iter().any(|app| is_own(&app.0))
            }
        };
        let own = summary::abridged(alarms.iter().filter(concerns_team).cloned().collect());
        let (terms, suspension) = (teams::terms(view, &name)?, teams::suspension(view, &name)?);
        let mut quota = teams::quota_of(view, &name)?;
        quota.processes.get_or_insert(teams::PROCESSES_DEFAULT);
        let mut team = Team {
            id: Some(row.id(&name).to_string()),
            effective_quota: quota.convert(),
            effective_disk_mib: terms.disk_mib.or(teams::policy(view)?.disk_mib),
            terms: terms.convert(),
            suspended: suspension.is_some(),
            deleting: suspension.is_some_and(|it| it.deletion.is_some()),
            name,
            quota: row.quota.convert(),
            usage,
            objects: Vec::new(),
            reserved: Vec::new(),
            shares: Default::default(),
            alarms: own.into_iter().map(|alarm| alarm.text).collect(),
            modified: row.modified.0,
        };
        for object in objects {
            let list = if teams::object_exists(view, &object)? {
                &mut team.objects
            } else {
                &mut team.reserved
            };
            list.push(object.to_string());
            if let Some(owner) = owners.get(object.kind, object.name.as_bytes())
                && !owner.shared_with.is_empty()
            {
                team.shares.insert(object.name, owner.shared_with.clone());
            }
        }
        described.push(team);
    }
    Ok(described)
}

/// Reads with the alarms of the state and of the servers.
async fn with_alarms<T: Send + 'static>(
    app: &App,
    fresh: Fresh,
    read: impl FnOnce(&AuthorizedView<'_>, &[Description]) -> Result<T, Fault> + Send + 'static,
) -> Result<ReadResult<T>, Problem> {
    let of_servers = Reports::as_of(app, fresh)
        .await
        .map(|reports| reports.alarms())
        .unwrap_or_default();
    let counted = summary::count(app, fresh, move |view, mut count| {
        count
            .alarms
            .extend(of_servers.into_iter().map(|(_, alarm)| alarm));
        read(view, &count.alarms)
    });
    counted.await
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = TEAMS.text(which.cursor.as_deref())?;
    let listing = with_alarms(&app, fresh, move |view, alarms| {
        let read = |after: Option<&String>| teams::list(view, after, which.limit);
        let seen = visible(view, Kind::Team, after, read, |(name, _)| name.clone())?;
        Ok((described(view, seen.items, alarms)?, seen.next))
    });
    listing
        .await?
        .map(|(teams, next)| page(teams, next.map(|name| TEAMS.cursor(name.as_bytes())), identity))
        .answer()
}

async fn get(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    if name == teams::DEFAULT {
        return Err(
            NOT_FOUND.because("team `default` has no quota; it owns everything that no other team owns")
        );
    }
    let wanted = name.clone();
    let found = with_alarms(&app, read.fresh, move |view, alarms| {
        let row = teams::get(view, &wanted)?.map(|row| (wanted, row));
        Ok(described(view, Vec::from_iter(row), alarms)?.pop())
    });
    found
        .await?
        .or_else(|| NOT_FOUND.because(format!("team `{name}` not found")))?
        .answer()
}

pub(super) async fn propose(app: App, call: Call, command: Command) -> Answer {
    app.propose(call, AnyCommand::Teams(command)).await?.answer()
}

async fn set(
    app: App,
    Path(name): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(quota): Json<Quota>,
) -> Answer {
    let quota = quota.convert();
    propose(app, call, Command::Set { name, quota, expect }).await
}

async fn delete(app: App, Path(name): Path<String>, call: Call) -> Answer {
    propose(app, call, Command::Delete { name }).await
}

async fn assign(app: App, Path(team): Path<String>, call: Call, Json(assign): Json<Assign>) -> Answer {
    let objects = assign
        .objects
        .iter()
        .map(|text| app.stored_object(text.as_bytes()));
    let objects = objects.map(|text| String::from_utf8_lossy(&text).parse::<Object>());
    let objects = objects
        .collect::<Result<_, _>>()
        .map_err(|error| FIELD_INVALID.because(error.to_string()))?;
    propose(app, call, Command::Assign { team, objects }).await
}

async fn defaults(app: App, Params(read): Params<Read>) -> Answer {
    let found = app.read(read.fresh, |view| {
        Ok(Defaults {
            quota: teams::defaults(view)?.convert(),
            policy: teams::policy(view)?.convert(),
        })
    });
    found.await?.answer()
}

async fn set_defaults(app: App, call: Call, Json(quota): Json<Quota>) -> Answer {
    let quota = quota.convert();
    propose(app, call, Command::SetDefaults { quota }).await
}

async fn share(app: App, Path((name, team)): Path<(String, String)>, call: Call) -> Answer {
    propose(
        app,
        call,
        Command::Share {
            app: Name(name),
            team,
            is_shared: true,
        },
    )
    .await
}

async fn unshare(app: App, Path((name, team)): Path<(String, String)>, call: Call) -> Answer {
    propose(
        app,
        call,
        Command::Share {
            app: Name(name),
            team,
            is_shared: false,
        },
    )
    .await
}
