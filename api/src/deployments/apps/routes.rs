//! `/v1/apps`: the declarations of apps.

use super::convert::read_app;
use super::state::with_state;
use crate::convert::Convert;
use crate::deployments::missing;
use crate::manifest::groups;
use crate::server::access::Kind;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{CursorKey, List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{Page, query};

use crate::server::request::{Conditional, Fresh, Json, OptionalParams, Params, Path};
use crate::wire::latest::apps::{App as WireApp, PortError, Spec};
use crate::wire::rollouts::Configured;

use onward_statemachine::deployments::apps::{self, Effect, Name};
use onward_statemachine::deployments::instances;
use onward_statemachine::{Command as AnyCommand, Fault, Reply, View};
use std::borrow::Cow;

const APPS: Cursors = Cursors("apps");

query! {
    Deletion {
        /// Delete the app even if its data directory is unavailable, so that its backups are the only copy.
        last_copy: Option<bool>,
        /// Delete its settings and backups immediately, instead of keeping them in the trash.
        permanent: Option<bool>,
    }
}

endpoints! {
    tag "deployments";

    /// List apps
    APP_LIST => list,
        Some(Read, App), query<ListApps>, list<WireApp>;

    /// Get an app
    APP_GET => get,
        Named(Read, App), query<ReadApp>, answer<WireApp>;

    /// Create an app or replace its configuration
    APP_SET => set,
        Named(Write, App), writes_if_match, query<SetApp>, body<Spec>, answer<Configured>;

    /// Move an app and its backups to the trash, after its instances have stopped
    APP_DELETE => delete,
        Named(Write, App), writes_if_match, query<Deletion>, done;

    /// Start a stopped app
    APP_START => start,
        Named(Write, App), writes_if_match, done;

    /// Stop all instances of an app
    APP_STOP => stop,
        Named(Write, App), writes_if_match, done;
}

query! {
    ListApps {
        /// Include the `state` of each app.
        state: Option<bool>,
        fresh: Fresh,
        page: Page,
    }
}
query! {
    ReadApp {
        /// Include the app's `state`.
        state: Option<bool>,
        fresh: Fresh,
    }
}

query! {
    SetApp {
        /// `true`: roll out a change that requires only a release, in the same revision. `false`: only report what it requires.
        deploy: Option<bool>,
        /// The top-level fields that the user has set, separated by commas. If none of them requires a rollout, earlier changes that are still pending stay so. Default: all fields.
        fields: Option<String>,
    }
}

/// `state` is opt-in: clients of the first release expect no further fields in an app.
fn wire_app(view: &dyn View, name: Name, row: apps::App, state: Option<bool>) -> Result<WireApp, Fault> {
    let app = read_app(view, name, row)?;
    if state == Some(true) {
        with_state(app, view)
    } else {
        Ok(app)
    }
}

async fn list(
    app: App,
    Params(ListApps {
        state,
        fresh,
        page: which,
    }): Params<ListApps>,
) -> Answer {
    let after = APPS.text(which.cursor.as_deref())?.map(Name);
    let listing = app
        .read(fresh, |view| {
            let read = |after: Option<&Name>| apps::list(view, after, which.limit);
            let listing = visible(view, Kind::App, after, read, |(name, _)| name.clone())?;
            let apps = listing.items.into_iter();
            let rows = apps.map(|(name, row)| wire_app(view, name, row, state));
            Ok((rows.collect::<Result<Vec<_>, Fault>>()?, listing.next))
        })
        .await?;
    listing
        .map(|(rows, next)| page(rows, next.map(|name| APPS.cursor(name.0.as_bytes())), |row| row))
        .answer()
}

impl CursorKey for Name {
    fn name(&self) -> Cow<'_, [u8]> {
        self.0.as_bytes().into()
    }
}

async fn get(app: App, Path(name): Path<String>, Params(read): Params<ReadApp>) -> Answer {
    let name = Name(name);
    let node = app.dependencies.apps.as_ref().filter(|_| read.fresh.at.is_none());
    let mut found = app
        .read(read.fresh, |view| match apps::get(view, &name)? {
            Some(row) => wire_app(view, name.clone(), row, read.state).map(Some),
            None => Ok(None),
        })
        .await?;
    // The app's team may lack the permission to read alarms.
    if let Some((found, node)) = found.value.as_mut().zip(node) {
        for (port, error) in node.port_errors(&name) {
            found.notes.push(format!("warning: {error}"));
            found.port_errors.push(PortError { port, error });
        }
    }
    found.or_else(|| missing(&name))?.answer()
}

/// A declaration without these fields, unless it cannot do without them.
fn without(spec: &Spec, fields: &str) -> Option<apps::Spec> {
    let mut json = serde_json::to_value(spec).ok()?;
    for field in fields.split(',') {
        json.as_object_mut()?.remove(field);
    }
    serde_json::from_value::<Spec>(json).ok()?.try_convert().ok()
}

async fn set(
    app: App,
    Path(name): Path<String>,
    Conditional { call, mut expect }: Conditional,
    OptionalParams(SetApp { deploy, fields }): OptionalParams<SetApp>,
    Json(spec): Json<Spec>,
) -> Answer {
    let name = Name(name);
    let spec = app.stored_spec(&name, spec)?;
    let others = fields.and_then(|fields| without(&spec, &fields));
    let spec: Box<apps::Spec> = Box::new(spec.try_convert()?);
    let is_live = others.is_some_and(|others| others.runs_as(&spec));
    let Some(deploy) = deploy else {
        return app
            .propose(call, AnyCommand::Apps(apps::Command::Set { name, spec, expect }))
            .await?
            .answer();
    };
    let read = app.read(Fresh::default(), |view| {
        let serving = instances::serving(view, &name)?.unwrap_or_default();
        let serves = serving.release.is_some();
        let stored = apps::get(view, &name)?;
        let modified = stored.as_ref().map(|row| row.modified);
        let serves_as = modified.filter(|_| serves);
        if is_live && stored.is_some_and(|row| row.spec.runs_as(&spec)) {
            return Ok((Effect::Live, serves_as, None));
        }
        let effect = instances::effect_of(view, &name, &spec)?;
        // A repeated request must not succeed before its rollout has.
        let mut ongoing = None;
        if let Some(number) = serving.rollout
            && deploy
            && serves
            && effect == Effect::Live
        {
            let rollout = instances::rollout(view, &name, number)?;
            ongoing = rollout.filter(|it| !it.kind.runs_again()).map(|_| number.0);
        }
        Ok((effect, serves_as, ongoing))
    });
    let (effect, serving, ongoing) = read.await?.value;
    let is_released = deploy && effect == Effect::Release && serving.is_some();
    if is_released {
        // Another change meanwhile could require a build.
        expect = expect.or(serving);
    }
    let set = AnyCommand::Apps(apps::Command::Set {
        name: name.clone(),
        spec,
        expect,
    });
    let done = if is_released {
        let release = AnyCommand::Instances(instances::Command::Release {
            app: name,
            code: instances::Code::Present,
        });
        groups::set_and_deploy(&app, call, set, release).await?
    } else {
        app.propose_together(call, vec![set]).await?
    };
    let rollout = match &done.reply {
        Reply::Batch(replies) => replies.iter().find_map(|reply| match reply {
            Reply::Instances(instances::Reply::Rollout(number)) => Some(number.0),
            _ => None,
        }),
        _ => None,
    };
    let rollout = rollout.or(ongoing);
    let requires = match effect {
        Effect::Live if rollout.is_none() => "nothing",
        Effect::Live | Effect::Release => "release",
        Effect::Build => "build",
    };
    done.answer_with(&Configured {
        requires: Some(requires.to_owned()),
        rollout,
    })
}

async fn delete(
    app: App,
    Path(name): Path<String>,
    OptionalParams(deletion): OptionalParams<Deletion>,
    Conditional { call, expect }: Conditional,
) -> Answer {
    let deleted = Name(name);
    let name = deleted.clone();
    let command = AnyCommand::Apps(if deletion.last_copy == Some(true) {
        apps::Command::DeleteLastCopy { name, expect }
    } else {
        apps::Command::Delete { name, expect }
    });
    if deletion.permanent == Some(true) {
        return crate::deployments::trash::bypass(&app, call, command, &deleted, None).await;
    }
    app.propose(call, command).await?.answer()
}

async fn start(app: App, Path(name): Path<String>, Conditional { call, expect }: Conditional) -> Answer {
    let name = Name(name);
    app.propose(call, AnyCommand::Apps(apps::Command::Start { name, expect }))
        .await?
        .answer()
}

async fn stop(app: App, Path(name): Path<String>, Conditional { call, expect }: Conditional) -> Answer {
    let name = Name(name);
    app.propose(call, AnyCommand::Apps(apps::Command::Stop { name, expect }))
        .await?
        .answer()
}
