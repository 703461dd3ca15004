//! A builder's access to sources: hosted repositories, and the logins and SSH keys that a server issues for a build.

use crate::connection::Connection;
use onward_agent_protocol::{LoginKind, Request};
use onward_apphost::Credentials;
use onward_apphost::config::Git;
use onward_node::{BoxFuture, CallError, Files, Secrets, Unsealed};
use onward_runner::Link;
use onward_runner_git::{
    GitCli, GitError, HostedRepositories, Locks, Login, LoginIssuer, Logins, MIRRORS, MirrorContents, Ssh,
    mirror_error,
};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::secrets;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) struct Mirrors {
    connection: Arc<Connection>,
    files: Arc<dyn Files>,
    directory: PathBuf,
    git: GitCli,
    locks: Locks,
}

impl std::fmt::Debug for Mirrors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.directory.fmt(f)
    }
}

impl Mirrors {
    /// `apps` is the absolute path of the node's directory for apps.
    pub(crate) fn new(connection: Arc<Connection>, files: Arc<dyn Files>, apps: &Path) -> Self {
        Mirrors {
            connection,
            files,
            directory: apps.join(MIRRORS),
            git: GitCli::new(apps.join(onward_runner_git::DIRECTORY)),
            locks: Locks::default(),
        }
    }
}

impl HostedRepositories for Mirrors {
    fn mirror<'a>(&'a self, app: &'a Name) -> BoxFuture<'a, Result<PathBuf, GitError>> {
        Box::pin(async move {
            let _guard = self.locks.get(&app.0).lock_owned().await;
            let contents = self
                .connection
                .read::<MirrorContents>(Request::Repository(app.clone()))
                .await;
            let mirror = self.directory.join(&app.0);
            contents
                .map_err(mirror_error)?
                .write(&mirror, &self.git, &*self.files)
                .await?;
            Ok(mirror)
        })
    }

    /// An agent receives no pushes, so it has no temporary files.
    fn clean(&self) {}

    fn prune(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            for entry in std::fs::read_dir(&self.directory).into_iter().flatten().flatten() {
                let app = Name(entry.file_name().to_string_lossy().into_owned());
                let _guard = self.locks.get(&app.0).lock_owned().await;
                if !self.connection.assignment().catalog.contains_key(&app) {
                    // The next call retries a failed removal.
                    let _ = tokio::fs::remove_dir_all(entry.path()).await;
                }
            }
        })
    }
}

struct Issuer {
    connection: Arc<Connection>,
    kind: LoginKind,
}

impl LoginIssuer for Issuer {
    fn login<'a>(&'a self, url: &'a str) -> BoxFuture<'a, Result<Option<Login>, CallError>> {
        let url = url.to_owned();
        Box::pin(self.connection.read(Request::Login { kind: self.kind, url }))
    }
}

fn only_servers() -> CallError {
    CallError::permanent("only servers can access the cluster's own secrets")
}

impl Secrets for Connection {
    fn read(
        &self,
        names: Vec<String>,
        reader: String,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Unsealed>, CallError>> {
        Box::pin(Connection::read(self, Request::Secrets { names, reader }))
    }

    fn own(&self, _: &str) -> Result<Unsealed, CallError> {
        Err(only_servers())
    }

    fn keep(&self, _: &str, _: &[u8]) -> Result<secrets::Command, CallError> {
        Err(only_servers())
    }
}

pub(crate) fn credentials(connection: &Arc<Connection>, git: &Git) -> Credentials {
    let issued = |kind| {
        let connection = Arc::clone(connection);
        Some(Logins::Issued(Arc::new(Issuer { connection, kind })))
    };
    Credentials {
        git: issued(LoginKind::Git),
        registries: issued(LoginKind::Registry),
        ssh: Ssh {
            keys: git.ssh_keys.clone(),
            secrets: Some(connection.clone()),
            known_hosts: git.known_hosts.clone(),
        },
    }
}
