//! Reads `onward.yaml` and `app.json` from a commit.

use super::{Git, GitCli, GitError, LOCAL_TIMEOUT};
use onward_node::SourceFiles;
use onward_statemachine::deployments::apps::SourceId;
use tokio::process::Command;

const FILE_BYTES_MAX: usize = 128 << 10;

/// The text of a file, or why it is unusable.
type Text = Result<String, String>;

/// A commit, and a way to run git in its repository.
pub struct Commit<'a> {
    pub git: &'a GitCli,
    pub command: &'a (dyn Fn() -> Command + Sync),
    pub id: &'a SourceId,
}

impl Commit<'_> {
    /// Looks in the app's `directory` first, and then in the root. The inner error tells why `onward.yaml` is unusable.
    pub async fn source_files(
        &self,
        directory: Option<&str>,
    ) -> Result<Result<SourceFiles, String>, GitError> {
        let manifest = match self.find(directory, "onward.yaml").await?.transpose() {
            Ok(text) => text,
            Err(why) => return Ok(Err(why)),
        };
        Ok(Ok(SourceFiles {
            has_misnamed_manifest: manifest.is_none() && self.find(directory, "onward.yml").await?.is_some(),
            // Detection reports an unusable one.
            app_json: self.find(directory, "app.json").await?.and_then(Result::ok),
            manifest,
        }))
    }

    async fn find(&self, directory: Option<&str>, name: &str) -> Result<Option<Text>, GitError> {
        if let Some(directory) = directory
            && let Some(text) = self.read(&format!("{directory}/{name}")).await?
        {
            return Ok(Some(text));
        }
        self.read(name).await
    }

    async fn read(&self, path: &str) -> Result<Option<Text>, GitError> {
        let mut list = (self.command)();
        list.args([
            "--literal-pathspecs",
            "ls-tree",
            "--long",
            self.id.as_str(),
            "--",
            path,
        ]);
        let listing = self.git.run("ls-tree", LOCAL_TIMEOUT, None, list).await?;
        let listing = String::from_utf8_lossy(&listing);
        let [mode, _, object, size, ..] = Vec::from_iter(listing.split_whitespace())[..] else {
            return Ok(None);
        };
        if !mode.starts_with("100") {
            return Ok(Some(Err(
                "must be a regular file, not a link or a directory".to_owned()
            )));
        }
        if !size.parse().is_ok_and(|size: usize| size <= FILE_BYTES_MAX) {
            return Ok(Some(Err(format!(
                "the file is too large: {size} bytes (maximum {FILE_BYTES_MAX})"
            ))));
        }
        let mut read = (self.command)();
        read.args(["cat-file", "blob", object]);
        let bytes = self
            .git
            .run_limited("cat-file", LOCAL_TIMEOUT, None, read, FILE_BYTES_MAX)
            .await?;
        let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
        Ok(Some(text.ok_or_else(|| {
            "the file is not UTF-8 text (Windows editors may use UTF-16); save it as UTF-8".to_owned()
        })))
    }
}

impl Git {
    /// Fetches a commit, which was found at `reference`, and reads its [files](Commit::source_files).
    pub async fn source_files(
        &self,
        repository: &str,
        (commit, reference): (&SourceId, &str),
        directory: Option<&str>,
    ) -> Result<Result<SourceFiles, String>, GitError> {
        let _alone = self.alone(&super::name(&self.cache_key(repository))).await;
        let cache = self.cache(repository, commit);
        self.fetch_into(&cache, repository, commit, reference).await?;
        let commit = Commit {
            git: &self.cli,
            command: &|| self.cli.git_in(&cache),
            id: commit,
        };
        commit.source_files(directory).await
    }
}
