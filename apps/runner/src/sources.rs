//! Resolves and fetches the source of an app: a repository, an archive or an image.

use crate::TeamPolicy;
use crate::failure::Failure;
use crate::{AssignedRelease, Link, Report};
use onward_node::Files;
use onward_node::Live;
use onward_runner_builds::{BuildError, Images};
use onward_runner_git::is_ssh;
use onward_runner_git::{Git, is_local};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::{self, Name, Source, SourceId, Spec};
use onward_statemachine::files::Digest;
use onward_statemachine::teams;
use std::path::PathBuf;
use std::sync::Arc;

/// The code of a release, and where it is had.
#[derive(Clone, Copy)]
pub(crate) struct Code<'a> {
    pub(crate) app: &'a Name,
    /// The app that it was first built for.
    pub(crate) of: &'a Name,
    pub(crate) source: &'a Source,
    pub(crate) reference: &'a str,
    pub(crate) login_secret: Option<&'a str>,
    /// Whether its build ignores all caches.
    pub(crate) no_cache: bool,
    /// Another node that has the build.
    pub(crate) built_on: &'a [NodeId],
}

impl<'a> Code<'a> {
    pub(crate) fn of(app: &'a Name, spec: &'a Spec, reference: &'a str) -> Self {
        let of = spec.lineage.taken.as_ref().map_or(app, |taken| &taken.app);
        Code {
            app,
            of,
            source: spec.origin(),
            reference,
            login_secret: spec.login_secret.as_deref(),
            no_cache: false,
            built_on: &[],
        }
    }

    pub(crate) fn of_release(app: &'a Name, assigned: &'a AssignedRelease) -> Self {
        Code {
            built_on: &assigned.built_on,
            ..Code::of(app, &assigned.release.spec, &assigned.release.reference)
        }
    }
}

pub(crate) struct Sources {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) git: Arc<Git>,
    pub(crate) images: Images,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) policy: Live<TeamPolicy>,
}

impl Sources {
    fn has_site_credentials(&self, app: &Name) -> bool {
        let allowed = &self.policy.get().credential_teams;
        self.link
            .assignment()
            .team(app)
            .is_none_or(|team| teams::has_site_credentials(allowed, &team.name))
    }

    /// The engine's images, with the registry logins that the app may use.
    pub(crate) fn images(&self, code: Code<'_>) -> Images {
        // For an SSH URL, the secret is a key.
        let secret = code
            .login_secret
            .filter(|_| !code.source.repository().is_some_and(is_ssh));
        let own = secret.and_then(|name| self.git.logins_in(name));
        self.images.logged_in(own, self.has_site_credentials(code.app))
    }

    /// Git with the app's login, and with the caches of its team.
    pub(crate) fn git(&self, code: Code<'_>, url: &str) -> Result<Arc<Git>, Failure> {
        let git = self.logged_in(code, url)?;
        Ok(match self.link.assignment().team(code.app) {
            Some(team) => Arc::new(git.of_team(team.number)),
            None => git,
        })
    }

    fn logged_in(&self, code: Code<'_>, url: &str) -> Result<Arc<Git>, Failure> {
        // Local repositories are read as the user of the team `default`, who can also read that team's data.
        if let Some(team) = self.link.assignment().team(code.app)
            && is_local(url)
        {
            return Err(Failure::permanent(format!(
                "team `{}` cannot deploy from a path on the node; push the repository to the cluster, or use an https:// or SSH URL",
                team.name
            )));
        }
        if code.login_secret.is_some() || self.has_site_credentials(code.app) {
            return Ok(self.git.logged_in(url, code.login_secret));
        }
        if is_ssh(url) {
            return Err(Failure::permanent(format!(
                "the app's team may not use the site's SSH keys; add a key with `onward app set {} --login-secret SECRET`",
                code.app
            )));
        }
        Ok(self.git.anonymous())
    }

    /// The commit or digest that the reference means now.
    pub(crate) async fn resolve(&self, code: Code<'_>) -> Result<SourceId, Failure> {
        match code.source {
            Source::Image { name, .. } => Ok(self.images(code).resolve(name, code.reference).await?),
            Source::Archive { file, .. } => {
                let (digest, _) = self.find_archive(&[code.app], file, code.reference).await?;
                Ok(apps::archive_id(digest))
            }
            Source::Repository { url, .. } => Ok(self.git(code, url)?.resolve(url, code.reference).await?),
        }
    }

    /// Makes a commit available. Images are pulled by their build, which has a log.
    pub(crate) async fn fetch(&self, code: Code<'_>, commit: &SourceId) -> Result<(), Failure> {
        match code.source {
            Source::Image { .. } => Ok(()),
            Source::Archive { file, .. } => self.retain_archive(code, file, commit).await,
            Source::Repository { url, .. } => {
                Ok(self.git(code, url)?.fetch(url, commit, code.reference).await?)
            }
        }
    }

    /// The local path of an archive, which is fetched from another node if necessary.
    pub(crate) async fn archive(
        &self,
        app: &Name,
        file: &str,
        commit: &SourceId,
    ) -> Result<PathBuf, Failure> {
        let (digest, _) = self.find_archive(&[app], file, commit.as_str()).await?;
        Ok(self.files.path(digest).await.map_err(BuildError::from)?)
    }

    /// Keeps an archive for as long as a release may need it, even if its file is replaced.
    pub(crate) async fn retain_archive(
        &self,
        code: Code<'_>,
        file: &str,
        commit: &SourceId,
    ) -> Result<(), Failure> {
        let (digest, size) = self
            .find_archive(&[code.app, code.of], file, commit.as_str())
            .await?;
        self.files.keep(digest, size).await.map_err(BuildError::from)?;
        let app = code.app.clone();
        match self.link.report(Report::ArchiveUsed { app, digest, size }).await {
            Ok(_) => Ok(()),
            Err(error) => Err(Failure::transient(format!(
                "cannot mark the app's source archive as in use: {error}"
            ))),
        }
    }

    async fn find_archive(
        &self,
        owners: &[&Name],
        file: &str,
        reference: &str,
    ) -> Result<(Digest, u64), Failure> {
        for &app in owners {
            let found = self
                .link
                .archive(app.clone(), file.to_owned(), reference.to_owned());
            if let Some(found) = found.await.map_err(Failure::transient)? {
                return Ok(found);
            }
        }
        Err(BuildError::NoArchive {
            name: file.to_owned(),
            reference: reference.to_owned(),
        }
        .into())
    }
}
