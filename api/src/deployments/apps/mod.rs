//! Apps: their declarations and their condition.

pub(crate) mod condition;
mod convert;
mod delivery;
pub(crate) mod manifest;
mod parts;
pub(crate) mod repository_manifest;
mod routes;
pub(crate) mod server_names;
mod spec;
mod state;

use crate::convert::shown;
use crate::deployments::{app_of, builds, instances, releases};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::subjects::{HistoryObject, Life, Subject, named};
use crate::wire::Invalid;
use crate::wire::latest::apps::AppName;
use convert::{name_and_revision, read_app};
use onward_statemachine::deployments::apps::{self, Command, Name};
use onward_statemachine::{Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(apps::Refusal {
    Name => 400 "app_name",
    NotFound => 404 "app_not_found",
    Deleting => 409 "app_deleting",
    RevisionMismatch => 412 "app_revision_mismatch",
    NotEmpty => 409 "app_not_empty",
    Repository => 400 "app_repository",
    Reference => 400 "app_reference",
    CommandText => 400 "app_command_text",
    EnvEntries => 400 "app_env_entries",
    EnvBytes => 400 "app_env_bytes",
    EnvName => 400 "app_env_name",
    EnvReserved => 400 "app_env_reserved",
    EnvValue => 400 "app_env_value",
    Routes => 400 "app_routes",
    RouteOfTcp => 400 "app_route_of_tcp",
    RouteOrder => 400 "app_route_order",
    RoutePath => 400 "app_route_path",
    Path => 400 "app_path",
    RouteTaken => 409 "app_route_taken",
    Time => 400 "app_time",
    SecretNotFound => 404 "app_secret_not_found",
    Image => 400 "app_image",
    Container => 400 "app_container",
    Replicas => 400 "app_replicas",
    Jobs => 400 "app_jobs",
    PortTaken => 409 "app_port_taken",
    ArchiveReference => 400 "app_archive_reference",
    SecretKept => 409 "app_secret_kept",
    Derived => 409 "app_derived",
    NameTaken => 409 "app_name_taken",
    Member => 400 "app_environment",
    NoPreview => 409 "app_no_preview",
    HostTaken => 409 "app_host_taken",
    HostReserved => 403 "app_host_reserved",
    ServesAddon => 409 "app_serves_addon",
});

pub(crate) fn delete(app: AppName) -> Result<Command, Invalid> {
    let (name, expect) = name_and_revision(app);
    Ok(Command::Delete { name, expect })
}

pub(crate) fn start(app: AppName) -> Result<Command, Invalid> {
    let (name, expect) = name_and_revision(app);
    Ok(Command::Start { name, expect })
}

pub(crate) fn stop(app: AppName) -> Result<Command, Invalid> {
    let (name, expect) = name_and_revision(app);
    Ok(Command::Stop { name, expect })
}

impl HistoryObject for Name {
    const FORM: &'static str = "app/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "app").map(Name))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "app/{self}")
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::App, self.0.as_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        app_of(event) == Some(self)
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(apps::get(view, self)?.map(|app| (app.created, None)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        match apps::get(view, self)? {
            Some(row) => Ok(Some(shown(&read_app(view, self.clone(), row)?))),
            None => Ok(None),
        }
    }
    fn parts(&self, view: &dyn View, found: &mut BTreeSet<Subject>) -> Result<(), Fault> {
        builds::find(view, self, found)?;
        releases::find(view, self, found)?;
        instances::find(view, self, found)
    }
}
