//! `/v1/apps`: what is declared of apps.

use super::wire::{App as WireApp, Spec};
use crate::deployments::missing;
use crate::server::access::{Allow, Kind, Verb};
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{List as Cursors, Place, visible};
use crate::server::params::{List, Read};
use crate::server::request::{Conditional, Json, Params, Path};
use crate::server::routes::{Routes, op};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::{Command as AnyCommand, Fault};
use std::borrow::Cow;

const APPS: Cursors = Cursors("apps");

pub(crate) fn routes(routes: Routes) -> Routes {
    let path = "/v1/apps/{app}";
    let declared = op(
        "app_set",
        "Declares an app, all of it",
        Allow::Named(Verb::Write, Kind::App),
    )
    .writes_if_match();
    routes
        .tag("deployments")
        .get(
            "/v1/apps",
            list,
            op("app_list", "Lists apps", Allow::Some(Verb::Read, Kind::App))
                .query::<List>()
                .list::<WireApp>(),
        )
        .get(
            path,
            get,
            op("app_get", "Reads an app", Allow::Named(Verb::Read, Kind::App))
                .query::<Read>()
                .answer::<WireApp>(),
        )
        .put(path, set, declared.body::<Spec>().done())
        .delete(
            path,
            delete,
            op(
                "app_delete",
                "Lets an app go, once nothing of it runs",
                Allow::Named(Verb::Write, Kind::App),
            )
            .writes_if_match()
            .done(),
        )
        .post(
            "/v1/apps/{app}/start",
            start,
            op(
                "app_start",
                "Lets an app run",
                Allow::Named(Verb::Write, Kind::App),
            )
            .writes_if_match()
            .done(),
        )
        .post(
            "/v1/apps/{app}/stop",
            stop,
            op(
                "app_stop",
                "Lets no instance run",
                Allow::Named(Verb::Write, Kind::App),
            )
            .writes_if_match()
            .done(),
        )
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

impl Place for Name {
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
