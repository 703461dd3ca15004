//! The reasons for which a command on an app is refused.

use super::types::*;
use crate::core::{NameError, Revision};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{}", crate::wording::reword(&self.stored_text()))]
pub enum Refusal {
    /// An invalid name, of the app or within its declaration.
    #[error(transparent)]
    Name(#[from] NameError),
    /// No such app.
    NotFound {
        app: Name,
    },
    /// The app is being deleted.
    Deleting {
        app: Name,
    },
    /// A compare-and-set lost.
    RevisionMismatch {
        app: Name,
        /// The revision that the caller read.
        expected: Revision,
        /// The current revision; 0 if the app does not exist.
        actual: Revision,
    },
    /// Something of a deleted app is left.
    NotEmpty {
        app: Name,
        left: String,
    },
    /// A repository that cannot be fetched from.
    Repository {
        /// The given URL, without its credentials.
        repository: String,
        rule: String,
    },
    /// A ref that git would not take.
    Reference {
        reference: String,
    },
    /// A command that is blank or cannot be passed on.
    CommandText {
        /// `build` or `run`.
        field: String,
    },
    /// Too many environment variables.
    EnvEntries {
        /// `env` or `build_env`.
        field: String,
        count: usize,
    },
    /// Too large an environment.
    EnvBytes {
        /// `env` or `build_env`.
        field: String,
        /// Names and values together.
        bytes: usize,
    },
    /// An invalid name of an environment variable.
    EnvName {
        /// `env` or `build_env`.
        field: String,
        name: String,
    },
    /// A name that the node sets itself.
    EnvReserved {
        /// `env` or `build_env`.
        field: String,
        name: String,
    },
    /// A value that cannot be passed on.
    EnvValue {
        /// `env` or `build_env`.
        field: String,
        name: String,
    },
    /// Too many routes.
    Routes {
        count: usize,
    },
    /// A route on a TCP app.
    RouteOfTcp {
        app: Name,
    },
    /// Unsorted or duplicate routes.
    RouteOrder {
        app: Name,
    },
    /// A path prefix that is not in canonical form.
    RoutePath {
        route: Route,
    },
    /// An invalid path.
    Path {
        field: String,
        path: String,
    },
    /// A route of another app.
    RouteTaken {
        route: Route,
        owner: Name,
    },
    /// A time that is too short or too long.
    Time {
        field: String,
        value_ms: u64,
        /// The least.
        min_ms: u64,
        /// The most.
        max_ms: u64,
    },
    SecretNotFound {
        variable: String,
        secret: String,
    },
    /// An invalid image name, tag or digest.
    Image {
        image: String,
        rule: String,
    },
    /// A field that does not fit the container of the app.
    Container {
        field: String,
        rule: String,
    },
    /// Too few copies, or too many.
    Replicas {
        replicas: u32,
    },
    /// An invalid ref of an archive.
    ArchiveReference {
        reference: String,
    },
    /// Too many jobs.
    Jobs {
        count: usize,
    },
    /// The port of another app.
    PortTaken {
        port: u16,
        owner: Name,
    },
    /// A secret that no app is given.
    SecretKept {
        variable: String,
        secret: String,
    },
    /// A direct change to an environment or a preview.
    Derived {
        app: Name,
        parent: Name,
    },
    /// An environment or a preview would have the name of another app.
    NameTaken {
        app: Name,
    },
    /// The declaration of an environment or a preview breaks a rule.
    Member {
        app: Name,
        reason: String,
    },
    NoPreview {
        app: Name,
        branch: String,
    },
    /// A route on the host of another app.
    HostTaken {
        host: String,
        owner: Name,
    },
    /// A route on a host that the site reserves.
    HostReserved {
        host: String,
        reason: String,
        permission: String,
    },
    /// The app runs an add-on, which must be removed instead.
    ServesAddon {
        app: Name,
        owner: Name,
        addon: String,
    },
    /// The app would use another data directory.
    Regrouped {
        app: Name,
    },
    /// Deleting the app would delete the only copy of its data.
    LastCopy {
        app: Name,
    },
}

impl Refusal {
    /// The message as stored inside other refusals. These texts are frozen: see `compat::wording`.
    pub(crate) fn stored_text(&self) -> String {
        match self {
            Self::Name(error) => error.stored_text(),
            Self::NotFound { app } => format!("there is no app `{app}`"),
            Self::Deleting { app } => {
                format!("app `{app}` is being deleted; it can be declared again once nothing of it runs")
            }
            Self::RevisionMismatch {
                app,
                expected,
                actual,
            } => format!("app `{app}` was last modified at revision {actual}, not at {expected}"),
            Self::NotEmpty { app, left } => format!("app `{app}` cannot be removed: {left}"),
            Self::Repository { repository, rule } => {
                format!("source.repository `{repository}` is not allowed: {rule}")
            }
            Self::Reference { reference } => {
                format!("ref `{reference}` is not a name that git takes for a branch, tag or commit")
            }
            Self::CommandText { field } => {
                format!("{field} is not a command: it is blank or contains a zero byte")
            }
            Self::EnvEntries { field, count } => {
                format!("{field} has {count} entries; the most is {ENV_ENTRIES_MAX}")
            }
            Self::EnvBytes { field, bytes } => {
                format!("{field} has {bytes} bytes; the most is {ENV_BYTES_MAX}")
            }
            Self::EnvName { field, name } => format!(
                "name `{name}` in {field} is not allowed: capital letters, digits and `_`, no digit first"
            ),
            Self::EnvReserved { field, name } => format!(
                "name `{name}` in {field} is not allowed: PORT, HOST and ONWARD_... are set by the node"
            ),
            Self::EnvValue { field, name } => {
                format!("the value of `{name}` in {field} contains a zero byte")
            }
            Self::Routes { count } => format!("the app has {count} routes; the most is {ROUTES_MAX}"),
            Self::RouteOfTcp { app } => format!("app `{app}` speaks plain TCP; only HTTP apps have routes"),
            Self::RouteOrder { app } => {
                format!("the routes of app `{app}` must be sorted by host and path, none twice")
            }
            Self::RoutePath { route } => format!(
                "the path of route `{route}` is not allowed: whole segments, no slash at the end, no query"
            ),
            Self::Path { field, path } => {
                format!("{field} `{path}` is not allowed: `/` first, then printable ASCII without spaces")
            }
            Self::RouteTaken { route, owner } => format!("route `{route}` belongs to app `{owner}`"),
            Self::Time {
                field,
                value_ms,
                min_ms,
                max_ms,
            } => format!("{field} is {value_ms} ms; it takes {min_ms} to {max_ms}"),
            Self::SecretNotFound { variable, secret } => format!(
                "there is no secret `{secret}`, which `{variable}` is to have: `onward secret put {secret}`"
            ),
            Self::Image { image, rule } => format!("image `{image}` is not allowed: {rule}"),
            Self::Regrouped { app } => format!(
                "app `{app}` already exists or has data, so it cannot join, leave or become a group; choose another name"
            ),
            Self::LastCopy { app } => format!(
                "the data directory of app `{app}` is unavailable, so the backups that would be deleted with the app may be the only copy; run `onward app restore {app}` or `onward app download {app}` first, or use `onward app delete {app} --delete-last-copy`"
            ),
            Self::Container { field, rule } => format!("{field}: {rule}"),
            Self::Replicas { replicas } => {
                format!("replicas is {replicas}; it takes 1 to 100 (`onward app stop` lets none run)")
            }
            Self::ArchiveReference { reference } => format!(
                "ref `{reference}` is no content of an archive: it takes `latest`, or the digest that `onward file list -o wide` shows"
            ),
            Self::Jobs { count } => format!(
                "an app has at most {} jobs, and this one {count}",
                crate::deployments::jobs::JOBS_MAX
            ),
            Self::PortTaken { port, owner } => format!("port {port} belongs to app `{owner}`"),
            Self::SecretKept { variable, secret } => format!(
                "secret `{secret}`, which `{variable}` is to have, is the servers' own: put another one"
            ),
            Self::Derived { app, parent } => format!(
                "app `{app}` is made by the declaration of `{parent}`: change its `environments` or `previews`"
            ),
            Self::NameTaken { app } => format!(
                "there is another app `{app}` already: give the environment or the branch another name"
            ),
            Self::ServesAddon { app, owner, addon } => format!(
                "app `{app}` runs an add-on of app `{owner}`; delete it with `onward addon remove {owner} {addon}`"
            ),
            Self::Member { app, reason } => format!("as app `{app}`: {reason}"),
            Self::NoPreview { app, branch } => format!("app `{app}` has no preview for branch `{branch}`"),
            Self::HostTaken { host, owner } => format!(
                "host `{host}` belongs to app `{owner}`: adding a route on it requires `write app/{owner}`"
            ),
            Self::HostReserved {
                host,
                reason,
                permission,
            } => format!("host `{host}` {reason}: adding a route on it requires `{permission}`"),
        }
    }
}
