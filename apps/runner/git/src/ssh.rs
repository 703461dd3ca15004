//! Keys for repositories over ssh, from secrets of the cluster.
//!
//! A key reaches an ssh-agent(1) of that one call of git by standard input. It is never in a file, in arguments or in an
//! environment, and nobody can read the memory of the agent, which ends with git.

use super::error::GitError;
use onward_node::{Secrets, Unsealed};
use std::collections::BTreeMap;
use std::fmt;
use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use tokio::process::Command;

/// The file below git's home with the hosts that the settings name.
pub(super) const KNOWN_HOSTS: &str = "known_hosts";
/// More than any private key has, and less than a pipe holds, so that nobody waits for ssh-add.
const KEY_MAX: usize = 32 * 1024;
const WITH_AGENT: &str = "ssh-add -q - && exec git \"$@\" </dev/null";
const OPTIONS: &str = "-oBatchMode=yes -oConnectTimeout=10 -oServerAliveInterval=15 -oServerAliveCountMax=4";

/// How git logs in over ssh where its user's own keys are not to be used.
#[derive(Clone, Default)]
pub struct Ssh {
    /// The names of secrets, by `HOST`, `HOST:PORT` or what is below a path of it.
    pub keys: BTreeMap<String, String>,
    pub secrets: Option<Arc<dyn Secrets>>,
    /// Keys of hosts, as ssh-keyscan(1) prints them.
    pub known_hosts: Option<String>,
}

impl fmt::Debug for Ssh {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ssh")
            .field("keys", &self.keys)
            .finish_non_exhaustive()
    }
}

impl Ssh {
    /// The secret that has the key for a repository: that of the longest path which leads to it.
    pub(super) fn secret_for(&self, repository: &str) -> Option<&str> {
        let place = place(repository)?;
        let leads_there = |prefix: &str| {
            let rest = place.strip_prefix(prefix);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let keys = self.keys.iter().map(|(place, secret)| (tidy(place), secret));
        let fitting = keys.filter(|(prefix, _)| leads_there(prefix));
        fitting
            .max_by_key(|(prefix, _)| prefix.len())
            .map(|(_, secret)| secret.as_str())
    }

    /// The program that runs git for this repository: git itself, or an agent that has the key for it.
    pub(super) async fn program(&self, repository: &str) -> Result<Option<Command>, GitError> {
        let Some(name) = self.secret_for(repository) else {
            return Ok(None);
        };
        let failed =
            |why: &str| GitError::Credentials(format!("cannot read the SSH key in secret `{name}`: {why}"));
        let Some(secrets) = &self.secrets else {
            return Err(failed("this server has no sealing key to decrypt secrets"));
        };
        let read = secrets.read(vec![name.to_owned()], "git".to_owned()).await;
        let value = read.map_err(|error| failed(&error.to_string()))?.remove(name);
        let key = value
            .and_then(Unsealed::into_text)
            .and_then(|text| private_key(&text));
        let key = key.ok_or_else(|| {
            failed("expected a private key in PEM format (`-----BEGIN OPENSSH PRIVATE KEY-----`)")
        })?;
        let (reader, mut writer) = std::io::pipe().map_err(GitError::Spawn)?;
        writer.write_all(key.as_bytes()).map_err(GitError::Spawn)?;
        let mut command = Command::new("ssh-agent");
        command
            .args(["sh", "-c", WITH_AGENT, "git"])
            .stdin(Stdio::from(reader))
            // A key with a passphrase is refused, and not asked for on the terminal of the server.
            .env("SSH_ASKPASS_REQUIRE", "force")
            .env("SSH_ASKPASS", "false");
        Ok(Some(command))
    }

    /// The ssh that git runs. `home` has the file of known hosts.
    pub(super) fn command(&self, home: &Path, repository: Option<&str>) -> String {
        let mut command = format!("ssh {OPTIONS}");
        if repository.is_some_and(|repository| self.secret_for(repository).is_some()) {
            // Hosts close a connection after a few keys that they do not take.
            command.push_str(" -oIdentityFile=none -oIdentityAgent=SSH_AUTH_SOCK");
        }
        if self.known_hosts.is_some() {
            let file = home
                .join(KNOWN_HOSTS)
                .display()
                .to_string()
                .replace('\'', "'\\''");
            command.push_str(&format!(" -oUserKnownHostsFile='\"{file}\" ~/.ssh/known_hosts'"));
        }
        command
    }
}

/// The key as ssh-add takes it, however its lines ended and whatever stood around it.
fn private_key(text: &str) -> Option<String> {
    let begins = text.find("-----BEGIN ")?;
    let lines = text[begins..]
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty());
    let key: String = lines.flat_map(|line| [line, "\n"]).collect();
    (key.contains("PRIVATE KEY-----") && key.len() <= KEY_MAX).then_some(key)
}

/// Host and path of a repository over ssh, as they are compared.
fn place(repository: &str) -> Option<String> {
    let address = match repository.strip_prefix("ssh://") {
        Some(rest) => rest.to_owned(),
        None if repository.contains("://") || repository.starts_with('/') => return None,
        None => repository.replacen(':', "/", 1),
    };
    Some(tidy(&address))
}

/// The host and port of an SSH URL; `None` for other URLs.
pub(super) fn host(repository: &str) -> Option<String> {
    Some(place(repository)?.split('/').next()?.to_owned())
}

fn tidy(place: &str) -> String {
    let (host, path) = place.split_once('/').unwrap_or((place, ""));
    let host = host.rsplit('@').next().unwrap_or(host).to_ascii_lowercase();
    let host = host.strip_suffix(":22").unwrap_or(&host);
    let path = path.trim_matches('/');
    let path = path.strip_suffix(".git").unwrap_or(path);
    format!("{host}/{path}").trim_end_matches('/').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_of_the_longest_path_counts() {
        let keys = [
            ("git.test", "all"),
            ("Git.test/team/", "team"),
            ("git@git.test/team/one.git", "one"),
            ("git.test:2222", "port"),
        ];
        let ssh = Ssh {
            keys: keys
                .map(|(place, name)| (place.to_owned(), name.to_owned()))
                .into(),
            ..Ssh::default()
        };
        for (repository, secret) in [
            ("git@git.test:other/one.git", Some("all")),
            ("git@git.test:team/one.git", Some("one")),
            ("ssh://git@git.test:22/team/one", Some("one")),
            ("git@git.test:team/two", Some("team")),
            ("git@git.test:teams/two", Some("all")),
            ("ssh://git@git.test:2222/team/one", Some("port")),
            ("git@elsewhere.test:team/one", None),
            ("https://git.test/team/one", None),
            ("/git.test/team/one", None),
        ] {
            assert_eq!(ssh.secret_for(repository), secret, "{repository}");
        }
    }

    #[test]
    fn a_key_is_taken_as_people_paste_it() {
        let key = "-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END OPENSSH PRIVATE KEY-----\n";
        let windows = format!("\u{feff}{}", key.replace('\n', "\r\n"));
        for text in [
            key,
            key.trim_end(),
            &format!("  {}", key.replace('\n', "\n  ")),
            &windows,
        ] {
            assert_eq!(private_key(text).as_deref(), Some(key), "{text:?}");
        }
        assert_eq!(private_key("ssh-ed25519 AAAA me@here"), None);
    }
}
