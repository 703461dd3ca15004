//! Which commit a ref means: a branch, a tag, a full ref name, or the id of a commit, whole or its first digits.
//!
//! A server cannot be asked for a commit by the first digits of its id. They are looked for among the commits that this
//! node has fetched, and those at the end of a branch or tag.

use super::{Git, GitError, RESOLVE_TIMEOUT, cache_names};
use onward_statemachine::deployments::apps::SourceId;
use onward_statemachine::deployments::pushes::{Refs, full_names};
use std::collections::{BTreeMap, BTreeSet};

/// The fewest digits that stand for a commit, as git has it.
const DIGITS_MIN: usize = 4;
/// The most branches or commits that an error names.
const NAMED_MAX: usize = 5;

impl Git {
    /// The commit that a ref means now.
    pub async fn resolve(&self, repository: &str, reference: &str) -> Result<SourceId, GitError> {
        let digits = reference.to_ascii_lowercase();
        if let Some(commit) = SourceId::parse(&digits) {
            return Ok(commit);
        }
        self.cli.prepare().await?;
        // An annotated tag is an object of its own; `^{}` is what it stands for, and comes first.
        let names: Vec<String> = full_names(reference)
            .into_iter()
            .flat_map(|name| [format!("{name}^{{}}"), name])
            .collect();
        let listing = self.ls_remote(repository, &names).await?;
        let found = |name: &String| {
            let mut lines = listing.lines().filter_map(|line| line.split_once('\t'));
            lines
                .find(|(id, listed)| listed == name && !id.starts_with("ref:"))
                .map(|(id, _)| id)
        };
        if let Some(commit) = names.iter().find_map(found).and_then(SourceId::parse) {
            return Ok(commit);
        }
        let there = ["HEAD", "refs/heads/*", "refs/tags/*"].map(str::to_owned);
        let listing = self.ls_remote(repository, &there).await?;
        if is_short_id(&digits) {
            let mut ids = advertised(&listing);
            ids.extend(self.fetched(repository).await);
            ids.retain(|id| id.starts_with(&digits));
            if ids.len() > 1 {
                let ids: Vec<String> = ids.into_iter().take(NAMED_MAX).collect();
                return Err(GitError::AmbiguousCommit {
                    repository: repository.to_owned(),
                    digits,
                    commits: ids.join(", "),
                });
            }
            if let Some(commit) = ids.first().and_then(|id| SourceId::parse(id)) {
                return Ok(commit);
            }
        }
        Err(GitError::NoSuchRef {
            repository: repository.to_owned(),
            reference: reference.to_owned(),
            instead: instead(reference, &listing),
        })
    }

    /// The commits of `HEAD`, of all branches and of all tags.
    pub async fn refs(&self, repository: &str) -> Result<Refs, GitError> {
        self.cli.prepare().await?;
        let listing = self
            .ls_remote(
                repository,
                &["HEAD", "refs/heads/*", "refs/tags/*"].map(str::to_owned),
            )
            .await?;
        let lines = listing.lines().filter_map(|line| line.split_once('\t'));
        // The commit of an annotated tag is listed after the tag.
        Ok(lines
            .filter_map(|(id, name)| Some((name.trim_end_matches("^{}").to_owned(), SourceId::parse(id)?)))
            .collect())
    }

    async fn ls_remote(&self, repository: &str, names: &[String]) -> Result<String, GitError> {
        let remote = self.remote(repository).await?;
        let mut command = self.cli.remote(repository).await?;
        command
            .args(["ls-remote", "--symref"])
            .args(&remote.options)
            .args(["--", &remote.address])
            .args(names);
        let listing = self
            .cli
            .run("ls-remote", RESOLVE_TIMEOUT, Some(repository), command)
            .await
            .map_err(|error| remote.with_remedy(error))?;
        Ok(String::from_utf8_lossy(&listing).into_owned())
    }

    /// The ids of the commits that this node has of a repository.
    async fn fetched(&self, repository: &str) -> Vec<String> {
        let mut ids = Vec::new();
        for cache in cache_names(&self.cache_key(repository)).map(|name| self.folder.join(name)) {
            if !cache.join("HEAD").exists() {
                continue;
            }
            let mut command = self.cli.git_in(&cache);
            command.args(["rev-list", "--all"]);
            // A cache that is just being made has none to offer.
            let listing = self.cli.run("rev-list", RESOLVE_TIMEOUT, None, command).await;
            let listing = String::from_utf8(listing.unwrap_or_default()).unwrap_or_default();
            ids.extend(listing.lines().map(str::to_owned));
        }
        ids
    }
}

fn is_short_id(reference: &str) -> bool {
    reference.len() >= DIGITS_MIN && reference.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The ids that a listing of refs has: of an annotated tag that of its commit, which is listed after the tag.
fn advertised(listing: &str) -> BTreeSet<String> {
    let lines = listing.lines().filter_map(|line| line.split_once('\t'));
    let ids = lines.filter(|(id, _)| !id.starts_with("ref:"));
    let by_name: BTreeMap<&str, &str> = ids.map(|(id, name)| (name.trim_end_matches("^{}"), id)).collect();
    by_name.into_values().map(str::to_owned).collect()
}

/// The hint for a missing ref, from the list of branches.
fn instead(reference: &str, listing: &str) -> String {
    if is_short_id(reference) {
        return "if this is a commit, use the full 40-character ID (64 in a SHA-256 repository), because short \
             IDs work only for branch heads, tags and previously fetched commits"
            .to_owned();
    }
    let default = listing
        .lines()
        .find_map(|line| line.strip_prefix("ref: refs/heads/")?.strip_suffix("\tHEAD"));
    let branches = listing
        .lines()
        .filter_map(|line| line.split_once("\trefs/heads/"));
    let others: Vec<&str> = branches
        .map(|(_, name)| name)
        .filter(|name| Some(*name) != default)
        .take(NAMED_MAX)
        .collect();
    match (default, others.as_slice()) {
        (None, []) => "the repository has no branches yet, so push one first".to_owned(),
        (None, others) => format!("available branches: {}", others.join(", ")),
        (Some(default), []) => format!("the default branch is `{default}`"),
        (Some(default), others) => format!(
            "the default branch is `{default}` (other branches: {})",
            others.join(", ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_annotated_tag_stands_for_its_commit() {
        let listing = "ref: refs/heads/main\tHEAD\na1\tHEAD\na1\trefs/heads/main\nb2\trefs/tags/v1\nc3\trefs/tags/v1^{}\n";
        assert_eq!(advertised(listing), ["a1", "c3"].map(str::to_owned).into());
    }
}
