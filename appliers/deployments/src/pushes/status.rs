//! The state of a commit's deploy, as its git server shows it beside the commit.
//!
//! The token is the password of the repository's login. It goes to the repository's own host alone; for `github.com`, to its API.

use crate::git::Git;
use onward_statemachine::deployments::apps::{Forge, Name, SourceId};
use onward_statemachine::deployments::instances::Step;
use serde_json::{Value, json};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    UnderWay,
    Serves,
    Failed,
    Superseded,
}

impl From<Step> for State {
    fn from(step: Step) -> Self {
        match step {
            Step::Done => State::Serves,
            Step::Failed => State::Failed,
            Step::Superseded => State::Superseded,
            _ => State::UnderWay,
        }
    }
}

/// What a git server is to be told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Status {
    pub(super) app: Name,
    pub(super) forge: Forge,
    pub(super) repository: String,
    pub(super) commit: SourceId,
    pub(super) state: State,
}

impl Status {
    /// The URL and the body, as the manuals of the three APIs have them.
    fn request(&self) -> Option<(String, Value)> {
        let Status {
            app,
            forge,
            commit,
            state,
            ..
        } = self;
        let (host, path) = self.repository.strip_prefix("https://")?.split_once('/')?;
        let path = path.trim_end_matches('/').trim_end_matches(".git");
        let url = match forge {
            Forge::Github if host == "github.com" => {
                format!("https://api.github.com/repos/{path}/statuses/{commit}")
            }
            Forge::Github => format!("https://{host}/api/v3/repos/{path}/statuses/{commit}"),
            Forge::Gitea => {
                // The server may be below a path; owner and name are the last two parts.
                let below = path.rmatch_indices('/').nth(1).map_or(0, |(slash, _)| slash + 1);
                format!(
                    "https://{host}/{}api/v1/repos/{}/statuses/{commit}",
                    &path[..below],
                    &path[below..]
                )
            }
            Forge::Gitlab => format!(
                "https://{host}/api/v4/projects/{}/statuses/{commit}",
                path.replace('/', "%2F")
            ),
        };
        let (usual, of_gitlab, description) = match state {
            State::UnderWay => ("pending", "running", "is being deployed"),
            State::Serves => ("success", "success", "serves"),
            State::Failed => (
                "failure",
                "failed",
                "was not deployed: `onward rollout get` says why",
            ),
            State::Superseded => ("error", "canceled", "was passed by another deploy"),
        };
        let state = if *forge == Forge::Gitlab { of_gitlab } else { usual };
        Some((
            url,
            json!({"state": state, "context": format!("onward/{app}"), "description": description}),
        ))
    }

    pub(super) async fn send(&self, git: &Git) -> Result<(), String> {
        let (url, body) = self.request().ok_or("its URL has no path")?;
        let login = git
            .login(&self.repository)
            .await
            .map_err(|error| error.to_string())?;
        let login = login.ok_or("`git.credentials_secret` has no login for its repository")?;
        onward_access::use_ring();
        let client = reqwest::Client::builder()
            .timeout(TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .user_agent("onward");
        let request = client.build().map_err(|error| error.to_string())?.post(&url);
        match request
            .bearer_auth(login.password)
            .json(&body)
            .send()
            .await
            .map(|answer| answer.status())
        {
            Ok(status) if status.is_success() => Ok(()),
            Ok(status) => Err(format!(
                "{url} answers {status}: the token has to be allowed to set the state of commits"
            )),
            Err(error) => {
                let causes =
                    std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
                Err(format!("{url}: {}", causes.last().unwrap_or(&error)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_server_is_asked_in_its_way() {
        let commit = SourceId::parse(&"a".repeat(40)).unwrap();
        for (forge, repository, url, state) in [
            (
                Forge::Github,
                "github.com/o/r.git",
                "api.github.com/repos/o/r",
                "failure",
            ),
            (
                Forge::Github,
                "git.test/o/r",
                "git.test/api/v3/repos/o/r",
                "failure",
            ),
            (
                Forge::Gitea,
                "git.test:3000/o/r.git",
                "git.test:3000/api/v1/repos/o/r",
                "failure",
            ),
            (
                Forge::Gitea,
                "git.test/gitea/o/r/",
                "git.test/gitea/api/v1/repos/o/r",
                "failure",
            ),
            (
                Forge::Gitlab,
                "git.test/g/sub/r.git",
                "git.test/api/v4/projects/g%2Fsub%2Fr",
                "failed",
            ),
        ] {
            let status = Status {
                app: Name("shop".to_owned()),
                forge,
                repository: format!("https://{repository}"),
                commit: commit.clone(),
                state: State::Failed,
            };
            let (asked, body) = status.request().unwrap();
            assert_eq!(
                (asked, &body["state"]),
                (format!("https://{url}/statuses/{commit}"), &json!(state))
            );
        }
    }
}
