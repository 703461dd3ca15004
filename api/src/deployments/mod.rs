//! Apps, from their source to their serving instances.

pub(crate) mod addon_copies;
pub(crate) mod addon_members;
pub(crate) mod addon_names;
pub(crate) mod addon_shares;
pub(crate) mod addons;
pub(crate) mod addresses;
pub(crate) mod agents;
pub(crate) mod apps;
pub(crate) mod backups;
pub(crate) mod buckets;
pub(crate) mod builds;
pub(crate) mod commands;
pub(crate) mod data;
pub(crate) mod deploys;
pub(crate) mod env_file;
pub(crate) mod figures;
pub(crate) mod instances;
pub(crate) mod jobs;
pub(crate) mod kubernetes;
pub(crate) mod logs;
pub(crate) mod metrics;
pub(crate) mod nodes;
pub(crate) mod pools;
pub(crate) mod pushes;
pub(crate) mod registry;
pub(crate) mod releases;
pub(crate) mod trash;

use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::params::List;
use crate::server::problem::{APP_ASLEEP, NOT_FOUND, PATH_INVALID, Problem};
use crate::server::request::Fresh;
use crate::subjects::{AffectedObjects, Subject};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::changes::app_of;
use onward_statemachine::{Fault, View, deployments as log};
use std::collections::BTreeSet;

/// The most parts of each kind that an app has.
const PARTS_MAX: usize = 10_000;

/// Events of an app's parts count as affecting the app, which finds its parts.
macro_rules! happens_to_app {
    ($($event:ty),*) => {$(
        impl AffectedObjects for $event {
            fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
                found.insert(Subject::App(self.app().clone()));
            }
        }
    )*};
}
happens_to_app!(
    log::addons::Event,
    log::apps::Event,
    log::buckets::Event,
    log::builds::Event,
    log::data::Event,
    log::instances::Event,
    log::jobs::Event,
    log::pushes::Event,
    log::trash::Event,
    log::releases::Event
);

fn missing(app: &Name) -> Problem {
    NOT_FOUND.because(format!(
        "app `{app}` not found; see `onward app list`, or create it with `onward app create {app}`"
    ))
}

/// Wakes an app if it sleeps, and keeps it awake until the result is dropped.
async fn keep_awake(app: &App, name: &Name, cause: String) -> Result<Option<Box<dyn Send + Sync>>, Problem> {
    let Some(apps) = &app.dependencies.apps else {
        return Ok(None);
    };
    apps.keep_awake(name.clone(), cause)
        .await
        .map(Some)
        .map_err(|error| APP_ASLEEP.because(error.to_string()))
}

fn number(text: &str) -> Result<u64, Problem> {
    text.parse()
        .map_err(|_| PATH_INVALID.because(format!("`{text}` in the path is not a number")))
}

/// A list of an app's numbered parts, newest first: `read` continues before a given number.
async fn list_of<T: serde::Serialize + Send>(
    app: &App,
    cursors: Cursors,
    name: &Name,
    List { fresh, page: which }: List,
    read: impl FnOnce(&dyn View, Option<u64>, usize) -> Result<(Vec<T>, Option<u64>), Fault> + Send,
) -> Answer {
    let before = cursors.number(which.cursor.as_deref())?;
    let listing = app
        .read(fresh, |view| match log::apps::get(view, name)? {
            Some(_) => read(view, before, which.limit).map(Some),
            None => Ok(None),
        })
        .await?;
    listing
        .or_else(|| missing(name))?
        .map(|(rows, next)| {
            page(
                rows,
                next.map(|number| cursors.cursor(&number.to_be_bytes())),
                |row| row,
            )
        })
        .answer()
}

/// One numbered part of an app.
async fn one_of<T: serde::Serialize + Send>(
    app: &App,
    what: &str,
    (name, text): (String, String),
    fresh: Fresh,
    read: impl FnOnce(&dyn View, &Name, u64) -> Result<Option<T>, Fault> + Send,
) -> Answer {
    let (name, number) = (Name(name), number(&text)?);
    let found = app.read(fresh, |view| read(view, &name, number)).await?;
    let missing = || {
        NOT_FOUND.because(format!(
            "{what} {number} of app `{name}` does not exist or is no longer retained"
        ))
    };
    found.or_else(missing)?.answer()
}
