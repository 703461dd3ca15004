//! Applies the `onward.yaml` of new commits on other Git servers, before they are deployed.

use super::RETRY_MS;
use onward_node::{ApplyManifest, BoxFuture, Reader, SourceFiles, Upstreams};
use onward_runner_git::{Git, Upstream, is_local};
use onward_statemachine::deployments::apps::{Name, SourceId, Spec};
use onward_statemachine::teams;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The most commits that are fetched concurrently.
const AT_ONCE: usize = 8;

/// Set once the API has started, which owns the rules.
pub type ManifestApplier = Arc<OnceLock<Arc<ApplyManifest>>>;

enum State {
    Applying,
    Applied,
    Failed { reason: String, at: Instant },
}

#[derive(Default)]
pub(super) struct Manifests {
    /// The commit that each app is about to deploy.
    states: BTreeMap<Name, (SourceId, State)>,
    tasks: JoinSet<(Name, Result<(), String>)>,
}

impl Manifests {
    /// Whether the files of a commit have been applied. If not, this starts or retries that.
    pub(super) fn is_applied(&mut self, applier: &ManifestApplier, app: &Name, commit: &SourceId) -> bool {
        match self.states.get(app) {
            Some((_, State::Applying)) => return false,
            Some((known, State::Applied)) if known == commit => return true,
            Some((known, State::Failed { at, .. }))
                if known == commit && at.elapsed() < Duration::from_millis(RETRY_MS) =>
            {
                return false;
            }
            _ => {}
        }
        if let Some(apply) = applier.get().filter(|_| self.tasks.len() < AT_ONCE) {
            let (name, applied) = (app.clone(), apply(app.clone(), commit.clone()));
            self.tasks.spawn(async move { (name, applied.await) });
            self.states.insert(app.clone(), (commit.clone(), State::Applying));
        }
        false
    }

    /// Forgets an app that has nothing left to deploy.
    pub(super) fn forget(&mut self, app: &Name) {
        if !matches!(self.states.get(app), Some((_, State::Applying))) {
            self.states.remove(app);
        }
    }

    /// Resolves when a task has ended.
    pub(super) async fn next(&mut self) {
        let (app, result) = match self.tasks.join_next().await {
            Some(Ok(ended)) => ended,
            // It is unknown whose task has panicked, so all start again.
            Some(Err(_)) => return *self = Manifests::default(),
            None => std::future::pending().await,
        };
        if let Some((_, state)) = self.states.get_mut(&app) {
            *state = match result {
                Ok(()) => State::Applied,
                Err(reason) => State::Failed {
                    reason,
                    at: Instant::now(),
                },
            };
        }
    }

    pub(super) fn failure(&self, app: &Name) -> Option<&str> {
        match self.states.get(app)? {
            (_, State::Failed { reason, .. }) => Some(reason),
            _ => None,
        }
    }
}

pub(crate) struct Repositories {
    pub(crate) git: Arc<Git>,
    pub(crate) reader: Arc<dyn Reader>,
}

impl Repositories {
    /// Git with the logins and the caches that the app's builds use.
    fn git_for(&self, app: &Name, spec: &Spec) -> Result<(Arc<Git>, String), String> {
        let (team, has_site_credentials) = self.reader.read(|view| {
            let team = teams::get(view, &teams::team_of(view, app)?)?;
            Ok((team, super::has_site_credentials(view, app)?))
        });
        let mut upstream = Upstream::of(spec);
        if !has_site_credentials {
            upstream = upstream.and_then(Upstream::without_site_logins);
        }
        let Upstream { url, login_secret } = upstream.ok_or_else(|| {
            format!("the app's team may not use the site's SSH keys; add a key with `onward app set {app} --login-secret SECRET`")
        })?;
        let git = self.git.logged_in(&url, login_secret.as_deref());
        match team {
            Some(_) if is_local(&url) => Err(
                "a team cannot deploy from a path on the node; push the repository to the cluster, or use an https:// or SSH URL"
                    .to_owned(),
            ),
            Some(team) => Ok((Arc::new(git.of_team(team.number)), url)),
            None => Ok((git, url)),
        }
    }
}

impl Upstreams for Repositories {
    fn read<'a>(
        &'a self,
        app: &'a Name,
        spec: &'a Spec,
        reference: &'a str,
    ) -> BoxFuture<'a, Result<(SourceId, SourceFiles), String>> {
        Box::pin(async move {
            let (git, url) = self.git_for(app, spec)?;
            let unreadable = |error| format!("cannot read the repository: {error}");
            let commit = git.resolve(&url, reference).await.map_err(unreadable)?;
            // Some servers hand out a commit only by the name of its branch.
            let found_at = if reference == commit.as_str() {
                spec.source.reference()
            } else {
                reference
            };
            let files = git.source_files(&url, (&commit, found_at), spec.directory.as_deref());
            let files = files.await.map_err(unreadable)??;
            Ok((commit, files))
        })
    }
}
