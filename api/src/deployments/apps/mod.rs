//! Apps: their declarations and their condition.

pub(crate) mod condition;
mod container;
mod convert;
mod delivery;
pub(crate) mod fit;
pub(crate) mod ingress;
pub(crate) mod last_copy;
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
    /// The app's name, or a name in its specification, is invalid.
    Name => 400 "app_name",
    /// The app does not exist.
    NotFound => 404 "app_not_found",
    /// The app is being deleted.
    Deleting => 409 "app_deleting",
    /// The app is not at the expected revision.
    RevisionMismatch => 412 "app_revision_mismatch",
    /// The app cannot be removed until its resources have been cleaned up.
    NotEmpty => 409 "app_not_empty",
    /// The source repository is invalid or not allowed.
    Repository => 400 "app_repository",
    /// The Git ref is not a valid branch, tag or commit.
    Reference => 400 "app_reference",
    /// A command is blank or contains a zero byte.
    CommandText => 400 "app_command_text",
    /// The app has too many environment variables.
    EnvEntries => 400 "app_env_entries",
    /// The app's environment variables are too large.
    EnvBytes => 400 "app_env_bytes",
    /// The name of an environment variable is invalid.
    EnvName => 400 "app_env_name",
    /// The name of an environment variable is reserved for Onward.
    EnvReserved => 400 "app_env_reserved",
    /// The value of an environment variable contains a zero byte.
    EnvValue => 400 "app_env_value",
    /// The app has too many routes.
    Routes => 400 "app_routes",
    /// A TCP app cannot have HTTP routes.
    RouteOfTcp => 400 "app_route_of_tcp",
    /// The routes are not sorted by host and path, or contain a duplicate.
    RouteOrder => 400 "app_route_order",
    /// The path of a route is invalid.
    RoutePath => 400 "app_route_path",
    /// An HTTP path in the specification is invalid.
    Path => 400 "app_path",
    /// The route belongs to another app.
    RouteTaken => 409 "app_route_taken",
    /// A duration in the specification is out of range.
    Time => 400 "app_time",
    /// The app refers to a secret that does not exist.
    SecretNotFound => 404 "app_secret_not_found",
    /// The image reference is invalid.
    Image => 400 "app_image",
    /// A field of the specification is invalid or conflicts with another field.
    Container => 400 "app_container",
    /// The number of replicas is out of range.
    Replicas => 400 "app_replicas",
    /// The app has too many jobs.
    Jobs => 400 "app_jobs",
    /// Another app publishes the port.
    PortTaken => 409 "app_port_taken",
    /// The ref of an archive must be `latest` or a file digest.
    ArchiveReference => 400 "app_archive_reference",
    /// The app refers to a secret that is reserved for Onward.
    SecretKept => 409 "app_secret_kept",
    /// An environment or preview can be changed only through its parent app.
    Derived => 409 "app_derived",
    /// Another app has the name that an environment or preview would get.
    NameTaken => 409 "app_name_taken",
    /// The specification of an environment or preview is invalid.
    Member => 400 "app_environment",
    /// The app has no preview for the branch.
    NoPreview => 409 "app_no_preview",
    /// An existing app cannot join, leave or become a group.
    Regrouped => 409 "app_regrouped",
    /// The route's host belongs to an app that the token cannot write.
    HostTaken => 409 "app_host_taken",
    /// A route on this host requires an additional permission.
    HostReserved => 403 "app_host_reserved",
    /// The app runs an add-on and can be deleted only by removing the add-on.
    ServesAddon => 409 "app_serves_addon",
    /// The app's data directory is unavailable, so deleting the app would delete the only copy of its data.
    LastCopy => 409 "app_last_copy",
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
        match event {
            Logged::Access(onward_statemachine::access::Event::DataAccessed(access)) => {
                access.app() == Some(&self.0)
            }
            _ => app_of(event) == Some(self),
        }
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
