//! Fetches a commit, including its submodules and Git LFS files, using the git CLI.
//!
//! Git runs without system or user configuration and never prompts. Only the transports that an app can declare are
//! allowed, and no code from the repository is executed. SSH uses the keys of the user that the node runs as, and
//! HTTPS uses the node's credentials file. Both can also use credentials stored in cluster secrets.
//!
//! Each repository is cached in one bare repository, which receives shallow fetches of single commits. Submodule
//! caches are nested inside it.
//!
//! Limits: `FETCHES_MAX`, `SUBMODULES_MAX`, `DEPTH_MAX`, the limits in [`TreeSize`], and a timeout for each git
//! command.

mod command;
mod credentials;
mod describe;
mod error;
mod hosted;
mod lfs;
mod local;
mod locks;
mod mirror;
mod resolve;
mod size;
mod source_files;
mod ssh;
mod submodules;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod upstream;

pub use command::{GitCli, ensure_file};
pub use credentials::{Login, LoginIssuer, Logins, check as check_credentials};
pub use error::GitError;
pub use hosted::HostedRepositories;
pub use locks::Locks;
pub use mirror::{MIRRORS, MirrorContents, mirror_error};
pub use size::TreeSize;
pub use source_files::Commit;
pub use ssh::Ssh;
pub use submodules::is_local;
pub use upstream::{Upstream, is_ssh};

use onward_runner_host::user::Users;
use onward_statemachine::deployments::apps::SourceId;
use onward_statemachine::deployments::pushes::full_names;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use upstream::cache_key;

/// The directory of the caches, within the node's directory for apps.
pub const DIRECTORY: &str = "git";

/// Has a directory of caches for each team, named after its number.
const TEAMS: &str = "teams";

/// How long asking a repository for its refs may take.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long fetching a commit may take.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// How long reading or writing out a tree may take.
pub const LOCAL_TIMEOUT: Duration = Duration::from_secs(600);
/// How many fetches a cache keeps; the next one begins it anew.
const FETCHES_MAX: usize = 50;
/// The most submodules of an app, those of submodules among them.
const SUBMODULES_MAX: usize = 500;
/// How deep submodules may have submodules.
const DEPTH_MAX: usize = 8;

/// The git caches of this node.
#[derive(Debug)]
pub struct Git {
    folder: PathBuf,
    cli: GitCli,
    /// The user who reads repositories on this machine, if not this process's.
    users: Option<Users>,
    hosted: Option<Arc<dyn HostedRepositories>>,
    /// Held by the task that works on a cache.
    locks: Arc<Locks>,
    /// Set by [`Git::logged_in`].
    login_secret: Option<String>,
}

/// A tree to be written out: a commit of a repository, and where in the app's tree it belongs.
struct Tree {
    repository: String,
    cache: PathBuf,
    commit: SourceId,
    path: PathBuf,
    depth: usize,
}

impl Git {
    /// Caches below `folder`.
    pub fn new(folder: PathBuf) -> Self {
        Git {
            cli: GitCli::new(folder.clone()),
            folder,
            users: None,
            hosted: None,
            locks: Arc::default(),
            login_secret: None,
        }
    }

    /// Sets the logins for https and the keys for ssh, from the next call of git on.
    pub fn log_in_with(&self, credentials: Option<Logins>, ssh: Ssh) {
        self.cli.credentials.set(credentials);
        self.cli.ssh.set(ssh);
    }

    /// Makes the user of apps read the repositories on this machine.
    pub fn read_by(mut self, users: Users) -> Self {
        self.users = Some(users);
        self
    }

    /// Makes the repositories that the cluster keeps sources like any other.
    pub fn with_hosted(mut self, hosted: Arc<dyn HostedRepositories>) -> Self {
        self.hosted = Some(hosted);
        self
    }

    /// The login for a repository over https.
    pub async fn login(&self, repository: &str) -> Result<Option<Login>, GitError> {
        match &*self.cli.credentials.get() {
            Some(logins) => logins.find(repository).await,
            None => Ok(None),
        }
    }

    /// The name of the secret with the SSH key for a repository.
    pub fn ssh_secret(&self, repository: &str) -> Option<String> {
        self.cli.ssh.get().secret_for(repository).map(str::to_owned)
    }

    /// Ends the git processes that an earlier process of this node left running, and removes the pushes that it was taking.
    pub fn clean(&self) {
        self.cli.end_orphans();
        if let Some(hosted) = &self.hosted {
            hosted.clean();
        }
    }

    /// The same logins, with the caches of the team that has this number. The names of apps and of secrets pass to other teams,
    /// and a cache gives every commit in it to whoever knows the ID.
    pub fn of_team(&self, number: u32) -> Git {
        Git {
            folder: self.folder.join(TEAMS).join(number.to_string()),
            cli: self.cli.clone(),
            users: self.users.clone(),
            hosted: self.hosted.clone(),
            locks: Arc::clone(&self.locks),
            login_secret: self.login_secret.clone(),
        }
    }

    /// Removes the caches of all other repositories and teams, and the mirrors of deleted hosted repositories.
    pub async fn keep_only(&self, repositories: &BTreeSet<Upstream>, teams: &BTreeSet<u32>) {
        if let Some(hosted) = &self.hosted {
            hosted.prune().await;
        }
        let kept: BTreeSet<String> = repositories
            .iter()
            .flat_map(|it| {
                [it.login_secret.as_deref(), Some(upstream::ANONYMOUS)]
                    .map(|login| name(&cache_key(&it.url, login)))
            })
            .collect();
        self.remove_others(&kept).await;
        for entry in std::fs::read_dir(self.folder.join(TEAMS))
            .into_iter()
            .flatten()
            .flatten()
        {
            match entry.file_name().to_string_lossy().parse() {
                Ok(number) if teams.contains(&number) => self.of_team(number).remove_others(&kept).await,
                _ => drop(tokio::fs::remove_dir_all(entry.path()).await),
            }
        }
    }

    async fn remove_others(&self, kept: &BTreeSet<String>) {
        let mut entries = match tokio::fs::read_dir(&self.folder).await {
            Ok(entries) => entries,
            Err(_) => return,
        };
        while let Ok(Some(entry)) = entries.next_entry().await {
            let file = entry.file_name().to_string_lossy().into_owned();
            let Some(name) = file
                .strip_suffix(".git")
                .map(|name| name.trim_end_matches(".sha256"))
            else {
                continue;
            };
            if !kept.contains(name) {
                let _alone = self.alone(name).await;
                let _ = tokio::fs::remove_dir_all(entry.path()).await;
            }
        }
    }

    /// Waits until no other task works on a cache.
    async fn alone(&self, name: &str) -> tokio::sync::OwnedMutexGuard<()> {
        self.locks.get(name).lock_owned().await
    }

    /// Brings a commit into the cache. `reference` is where it was found, for servers that hand out nothing else.
    pub async fn fetch(&self, repository: &str, commit: &SourceId, reference: &str) -> Result<(), GitError> {
        let _alone = self.alone(&name(&self.cache_key(repository))).await;
        self.fetch_into(&self.cache(repository, commit), repository, commit, reference)
            .await
    }

    /// Writes the tree of a fetched commit into `folder`, which must be empty, with its submodules and Git LFS files.
    pub async fn export(&self, repository: &str, commit: &SourceId, folder: &Path) -> Result<(), GitError> {
        let _alone = self.alone(&name(&self.cache_key(repository))).await;
        let index = folder.with_extension("index");
        let result = self.export_all(repository, commit, folder, &index).await;
        let _ = tokio::fs::remove_file(&index).await;
        result
    }

    async fn export_all(
        &self,
        repository: &str,
        commit: &SourceId,
        folder: &Path,
        index: &Path,
    ) -> Result<(), GitError> {
        let root = self.cache(repository, commit);
        let mut left = vec![Tree {
            repository: repository.to_owned(),
            cache: root.clone(),
            commit: commit.clone(),
            path: PathBuf::new(),
            depth: 0,
        }];
        let mut submodules = 0;
        let mut size = TreeSize::default();
        while let Some(tree) = left.pop() {
            let done = self.export_one(&tree, folder, index, &mut size).await;
            let found = done.map_err(|error| match tree.depth {
                0 => error,
                _ => GitError::Submodule {
                    path: tree.path.display().to_string(),
                    error: Box::new(error),
                },
            })?;
            submodules += found.len();
            if let Some((path, ..)) = found.first()
                && (tree.depth == DEPTH_MAX || submodules > SUBMODULES_MAX)
            {
                return Err(GitError::SubmoduleRule {
                    repository: tree.repository,
                    path: path.display().to_string(),
                    rule: format!(
                        "submodule limit exceeded (maximum {SUBMODULES_MAX} per app, nested at most \
                         {DEPTH_MAX} levels deep)"
                    ),
                });
            }
            left.extend(found.into_iter().map(|(path, repository, commit)| Tree {
                cache: root.join("modules").join(cache_name(&repository, &commit)),
                path: tree.path.join(path),
                depth: tree.depth + 1,
                repository,
                commit,
            }));
        }
        Ok(())
    }

    /// Writes out one tree, and returns its submodules: path, repository, commit.
    async fn export_one(
        &self,
        tree: &Tree,
        folder: &Path,
        index: &Path,
        size: &mut TreeSize,
    ) -> Result<Vec<(PathBuf, String, SourceId)>, GitError> {
        // The app's own commit was fetched before, unless its cache was begun anew since. Submodules are fetched here.
        self.fetch_into(&tree.cache, &tree.repository, &tree.commit, tree.commit.as_str())
            .await?;
        size.add_tree(&self.cli, self.cli.git_in(&tree.cache), &tree.commit)
            .await?;
        let place = submodules::make_below(folder, &tree.path)
            .map_err(|error| GitError::Io(format!("cannot create {}", tree.path.display()), error))?;
        let git = |what: &'static str, arguments: &[&str]| {
            let mut command = self.cli.git_for_apps();
            command
                .env("GIT_INDEX_FILE", index)
                .arg("--git-dir")
                .arg(&tree.cache)
                .arg("--work-tree")
                .arg(&place);
            command.arg(what).args(arguments).current_dir(&place);
            self.cli.run(what, LOCAL_TIMEOUT, None, command)
        };
        git("read-tree", &[tree.commit.as_str()]).await?;
        git("checkout-index", &["--all", "--force"]).await?;
        let kept_elsewhere = git("ls-files", &["-z", ":(attr:filter=lfs)"]).await?;
        if !kept_elsewhere.is_empty() {
            self.fill_lfs(tree, &place, kept_elsewhere, size).await?;
        }
        let recorded = submodules::recorded(&git("ls-files", &["-z", "--stage"]).await?);
        if recorded.is_empty() {
            return Ok(Vec::new());
        }
        let blob = format!("{}:.gitmodules", tree.commit);
        let declared = git(
            "config",
            &["--null", "--blob", &blob, "--get-regexp", "^submodule\\."],
        )
        .await;
        let mut declared = submodules::declared(&declared.unwrap_or_default());
        let mut found = Vec::new();
        for (path, id) in recorded {
            let declared = declared.remove(&path).unwrap_or_default();
            if declared.left_out {
                continue;
            }
            let shown = path.display().to_string();
            let address = match declared.url {
                Some(url) => submodules::address(&tree.repository, &url),
                None => Err(format!(
                    "no URL found in .gitmodules; run `git submodule add URL {shown}`, or `git rm --cached \
                     {shown}` if it should not be a submodule"
                )),
            };
            let commit = SourceId::parse(&id).ok_or_else(|| format!("`{id}` is not a valid commit ID"));
            match address.and_then(|address| Ok((address, commit?))) {
                Ok((address, commit)) => found.push((path, address, commit)),
                Err(rule) => {
                    return Err(GitError::SubmoduleRule {
                        repository: tree.repository.clone(),
                        path: shown,
                        rule,
                    });
                }
            }
        }
        Ok(found)
    }

    fn cache(&self, repository: &str, commit: &SourceId) -> PathBuf {
        self.folder.join(cache_name(&self.cache_key(repository), commit))
    }

    fn cache_key(&self, repository: &str) -> String {
        cache_key(repository, self.login_secret.as_deref())
    }

    async fn has(&self, cache: &Path, commit: &SourceId) -> bool {
        if !cache.join("HEAD").exists() {
            return false;
        }
        // The commit alone is not enough: a fetch that was killed may have left some of its tree out.
        let mut command = self.cli.git_in(cache);
        command
            .args([
                "rev-list",
                "--objects",
                "--quiet",
                "--max-count=1",
                "--missing=error",
            ])
            .arg(commit.as_str());
        self.cli
            .run("rev-list", LOCAL_TIMEOUT, None, command)
            .await
            .is_ok()
    }

    /// Brings a commit into a cache that no other task works on.
    async fn fetch_into(
        &self,
        cache: &Path,
        repository: &str,
        commit: &SourceId,
        reference: &str,
    ) -> Result<(), GitError> {
        self.cli.prepare().await?;
        if self.has(cache, commit).await {
            return Ok(());
        }
        command::sweep(cache);
        let packs = std::fs::read_dir(cache.join("objects/pack"))
            .into_iter()
            .flatten()
            .flatten();
        let packs = packs.filter(|file| {
            file.path()
                .extension()
                .is_some_and(|extension| extension == "pack")
        });
        if packs.count() >= FETCHES_MAX {
            let removed = tokio::fs::remove_dir_all(cache).await;
            removed.map_err(|error| GitError::Io(format!("cannot remove {}", cache.display()), error))?;
        }
        // `git init` changes nothing in a whole repository, and completes one that a crash left half made.
        let format = if commit.as_str().len() == 64 {
            "sha256"
        } else {
            "sha1"
        };
        let mut command = self.cli.git();
        command
            .args(["init", "--quiet", "--bare", "--template="])
            .arg(format!("--object-format={format}"))
            .arg("--")
            .arg(cache);
        self.cli.run("init", RESOLVE_TIMEOUT, None, command).await?;
        let result = self.fetch_somehow(cache, repository, commit, reference).await;
        if result.is_err() {
            // The disk may be full.
            command::sweep(cache);
            return result;
        }
        // The next fetch asks only for what this one did not bring.
        let mut command = self.cli.git_in(cache);
        command.args(["update-ref", &format!("refs/fetched/{commit}"), commit.as_str()]);
        self.cli
            .run("update-ref", RESOLVE_TIMEOUT, None, command)
            .await
            .map(|_| ())
    }

    async fn fetch_somehow(
        &self,
        cache: &Path,
        repository: &str,
        commit: &SourceId,
        reference: &str,
    ) -> Result<(), GitError> {
        // A server may not hand out commits by their id; the ref is where it was found.
        let mut first = None;
        let names = match SourceId::parse(reference) {
            None => full_names(reference),
            Some(_) => Vec::new(),
        };
        for asked in std::iter::once(commit.to_string()).chain(names) {
            let tried = self
                .fetch_refs(cache, repository, &["--depth=1"], &[&asked])
                .await;
            if self.has(cache, commit).await {
                return Ok(());
            }
            match tried {
                Err(error) if !error.is_about_what_was_asked() => return Err(error),
                Err(error) => first = first.or(Some(error)),
                Ok(()) => {}
            }
        }
        // The ref may have moved on. Then the commit is in its history, which earlier fetches left out.
        let all = [
            "+refs/heads/*:refs/cache/heads/*",
            "+refs/tags/*:refs/cache/tags/*",
        ];
        let deep: &[&str] = if cache.join("shallow").exists() {
            &["--prune", "--unshallow"]
        } else {
            &["--prune"]
        };
        self.fetch_refs(cache, repository, deep, &all).await?;
        if self.has(cache, commit).await {
            return Ok(());
        }
        Err(GitError::NoSuchCommit {
            repository: repository.to_owned(),
            commit: commit.clone(),
            message: first.map_or_else(
                || "the commit is not on any branch or tag".to_owned(),
                |error| error.to_string(),
            ),
        })
    }

    async fn fetch_refs(
        &self,
        cache: &Path,
        repository: &str,
        options: &[&str],
        refs: &[&str],
    ) -> Result<(), GitError> {
        let remote = self.remote(repository).await?;
        let mut command = self.cli.remote(repository).await?;
        command
            .arg("--git-dir")
            .arg(cache)
            .args([
                "fetch",
                "--quiet",
                "--no-tags",
                "--no-write-fetch-head",
                "--no-recurse-submodules",
            ])
            .args(options)
            .args(&remote.options)
            .args(["--", &remote.address])
            .args(refs);
        tokio::select! {
            fetched = self.cli.run("fetch", FETCH_TIMEOUT, Some(repository), command) => {
                fetched.map(drop).map_err(|error| remote.with_remedy(error))
            }
            error = size::oversized_download(cache) => Err(error),
        }
    }
}

/// The name of a repository's cache.
fn name(repository: &str) -> String {
    let digest = Sha256::digest(repository.as_bytes());
    digest[..12].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The folder names of a repository's cache: one for each length of commit ids.
fn cache_names(repository: &str) -> [String; 2] {
    let name = name(repository);
    [format!("{name}.git"), format!("{name}.sha256.git")]
}

/// The folder for a commit.
fn cache_name(repository: &str, commit: &SourceId) -> String {
    let [short, long] = cache_names(repository);
    if commit.as_str().len() == 64 { long } else { short }
}

/// Runs file I/O on a thread for blocking work.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> std::io::Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(std::io::Error::other)?
}
