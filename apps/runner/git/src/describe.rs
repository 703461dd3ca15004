//! The author and subject of a commit.

use super::{Git, GitError, LOCAL_TIMEOUT};
use onward_statemachine::deployments::apps::SourceId;
use onward_statemachine::deployments::builds::COMMIT_TEXT_BYTES_MAX;

impl Git {
    /// The name of the author and the first line of the message. Fails unless the commit has been fetched.
    pub async fn describe(&self, repository: &str, commit: &SourceId) -> Result<(String, String), GitError> {
        let mut command = self.cli.git_in(&self.cache(repository, commit));
        command.args(["log", "-1", "--format=%an%n%s", commit.as_str(), "--"]);
        let output = self.cli.run("log", LOCAL_TIMEOUT, None, command).await?;
        let output = String::from_utf8_lossy(&output);
        let (author, subject) = output.split_once('\n').unwrap_or_default();
        let printable = |text: &str| {
            let characters = text.chars().filter(|character| !character.is_control());
            characters.take(COMMIT_TEXT_BYTES_MAX).collect()
        };
        Ok((printable(author), printable(subject)))
    }
}
