//! `/v1/apps`: the declarations of apps.

use super::wire::{App as WireApp, Spec};
use crate::deployments::missing;
use crate::endpoint::endpoints;
use crate::server::access::Kind;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{CursorKey, List as Cursors, visible};
use crate::server::params::{List, Read};
use crate::server::request::{Conditional, Json, Params, Path};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::{Command as AnyCommand, Fault};
use std::borrow::Cow;

const APPS: Cursors = Cursors("apps");

endpoints! {
    tag "deployments";

    /// Lists apps
    APP_LIST = GET "/v1/apps" => list,
        Some(Read, App), query<List>, list<WireApp>;

    /// Reads an app
    APP_GET = GET "/v1/apps/{app}" => get,
        Named(Read, App), query<Read>, answer<WireApp>;

    /// Creates an app, or replaces its declaration
    APP_SET = PUT "/v1/apps/{app}" => set,
        Named(Write, App), writes_if_match, body<Spec>, done;

    /// Deletes an app after its instances have stopped
    APP_DELETE = DELETE "/v1/apps/{app}" => delete,
        Named(Write, App), writes_if_match, done;

    /// Starts a stopped app
    APP_START = POST "/v1/apps/{app}/start" => start,
        Named(Write, App), writes_if_match, done;

    /// Stops all instances of an app
    APP_STOP = POST "/v1/apps/{app}/stop" => stop,
        Named(Write, App), writes_if_match, done;
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = APPS.text(which.cursor.as_deref())?.map(Name);
    let listing = app
        .read(fresh, |view| {
            let read = |after: Option<&Name>| apps::list(view, after, which.limit);
            let listing = visible(view, Kind::App, after, read, |(name, _)| name.clone())?;
            let apps = listing.items.into_iter();
            let rows = apps.map(|(name, row)| WireApp::read(view, name, row));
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

async fn get(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let name = Name(name);
    let found = app
        .read(read.fresh, |view| match apps::get(view, &name)? {
            Some(row) => WireApp::read(view, name.clone(), row).map(Some),
            None => Ok(None),
        })
        .await?;
    found.or_else(|| missing(&name))?.answer()
}

async fn set(
    app: App,
    Path(name): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(spec): Json<Spec>,
) -> Answer {
    let command = apps::Command::Set {
        name: Name(name),
        spec: Box::new(spec.try_into()?),
        expect,
    };
    app.propose(call, AnyCommand::Apps(command)).await?.answer()
}

async fn delete(app: App, Path(name): Path<String>, Conditional { call, expect }: Conditional) -> Answer {
    let name = Name(name);
    app.propose(call, AnyCommand::Apps(apps::Command::Delete { name, expect }))
        .await?
        .answer()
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
