//! Logins for repositories over https and for registries of images, from a file of the node or a secret of the cluster, in the format of
//! `git credential-store`: a line `https://USER:TOKEN@HOST` for each host, or with a path for what is below it.
//!
//! The secret reaches git in the environment of that one call, which no other user can read. It is never in arguments, in a
//! configuration or in an error.

use super::error::GitError;
use onward_node::{BoxFuture, CallError, Secrets, Unsealed};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::process::Command;

/// A credential helper that answers from the environment.
const HELPER: &str = "!f() { test \"$1\" = get && \
                      printf 'username=%s\\npassword=%s\\n' \"$ONWARD_GIT_USER\" \"$ONWARD_GIT_PASSWORD\"; }; f";

/// Where the logins are. They are read for each call of git.
#[derive(Clone)]
pub enum Logins {
    File(PathBuf),
    Secret {
        /// The setting that names the secret.
        setting: &'static str,
        name: String,
        secrets: Arc<dyn Secrets>,
    },
    /// The node gets single logins on request, and cannot list them.
    Issued(Arc<dyn LoginIssuer>),
}

pub trait LoginIssuer: Send + Sync {
    /// As [`Logins::find`].
    fn login<'a>(&'a self, url: &'a str) -> BoxFuture<'a, Result<Option<Login>, CallError>>;
}

impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Logins::File(path) => write!(f, "{}", path.display()),
            Logins::Secret { name, .. } => write!(f, "secret {name}"),
            Logins::Issued(_) => f.write_str("issued by a server"),
        }
    }
}

impl Logins {
    /// The login for an `https://` URL, if there is one.
    pub async fn find(&self, url: &str) -> Result<Option<Login>, GitError> {
        let Some((host, path)) = place(url) else {
            return Ok(None);
        };
        if !is_plain(&path) {
            return Ok(None);
        }
        if let Logins::Issued(issuer) = self {
            let issued = issuer.login(url).await;
            return issued.map_err(|error| GitError::Credentials(error.to_string()));
        }
        let covers = |login: &Login| {
            let below = path.strip_prefix(login.path.as_str());
            login.host == host
                && below.is_some_and(|rest| login.path.is_empty() || rest.is_empty() || rest.starts_with('/'))
        };
        // The login with the longest path counts, and of two alike the first one, as with git.
        let logins = self.load().await?.into_iter().rev();
        Ok(logins.filter(covers).max_by_key(|login| login.path.len()))
    }

    pub async fn load(&self) -> Result<Vec<Login>, GitError> {
        match self {
            Logins::Issued(_) => Ok(Vec::new()),
            Logins::File(file) => {
                let file = file.clone();
                let logins = tokio::task::spawn_blocking(move || load(&file)).await;
                logins.map_err(|error| GitError::Credentials(error.to_string()))?
            }
            Logins::Secret {
                setting,
                name,
                secrets,
            } => {
                let failed =
                    |what: &str| GitError::Credentials(format!("{setting}: secret `{name}`: {what}"));
                let read = secrets.read(vec![name.clone()], "git".to_owned()).await;
                let value = read.map_err(|error| failed(&error.to_string()))?.remove(name);
                parse_all(&value.and_then(Unsealed::into_text).unwrap_or_default(), failed)
            }
        }
    }
}

/// One line of the file.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub host: String,
    path: String,
    pub user: String,
    pub password: String,
}

/// Gives git the login of a repository, if there is one.
pub(super) async fn give(command: &mut Command, logins: &Logins, repository: &str) -> Result<(), GitError> {
    if let Some(login) = logins.find(repository).await? {
        // The setting is for this host alone, so that a host to which it redirects does not get the login.
        command
            .arg("-c")
            .arg(format!("credential.https://{}.helper={HELPER}", login.host))
            .env("ONWARD_GIT_USER", &login.user)
            .env("ONWARD_GIT_PASSWORD", &login.password);
    }
    Ok(())
}

/// Checks that the file can be used.
pub fn check(file: &Path) -> Result<(), GitError> {
    load(file).map(|_| ())
}

/// Host with port, and path, of an https URL as they are compared.
fn place(url: &str) -> Option<(String, String)> {
    let rest = url.strip_prefix("https://")?;
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    let host = host.to_ascii_lowercase();
    let host = host.strip_suffix(":443").unwrap_or(&host).to_owned();
    let path = path.trim_matches('/');
    Some((host, path.strip_suffix(".git").unwrap_or(path).to_owned()))
}

/// Whether a request for this path stays below it. With `..` or a query, whoever declares a repository could send the
/// site's login to any other path of the server.
fn is_plain(path: &str) -> bool {
    let decoded = percent_decode_str(path).decode_utf8_lossy();
    !decoded.contains(['?', '#', '\\', ';']) && !decoded.split('/').any(|segment| segment == "..")
}

fn load(file: &Path) -> Result<Vec<Login>, GitError> {
    let failed =
        |what: &str| GitError::Credentials(format!("git.credentials_file {}: {what}", file.display()));
    let metadata = std::fs::metadata(file).map_err(|error| failed(&error.to_string()))?;
    if metadata.mode() & 0o077 != 0 {
        return Err(failed(
            "the file is accessible to other users; restrict it with `chmod 600`",
        ));
    }
    let text = std::fs::read_to_string(file).map_err(|error| failed(&error.to_string()))?;
    parse_all(&text, failed)
}

fn parse_all(text: &str, failed: impl Fn(&str) -> GitError) -> Result<Vec<Login>, GitError> {
    let mut logins = Vec::new();
    for (number, line) in text
        .trim_start_matches('\u{feff}')
        .lines()
        .map(str::trim)
        .enumerate()
    {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        // Never quote the line: it contains the secret.
        let login = parse(line).ok_or_else(|| {
            failed(&format!(
                "line {} is invalid: expected `https://USER:TOKEN@HOST` or `https://USER:TOKEN@HOST/PATH` \
                 (write `@` in USER or TOKEN as `%40`)",
                number + 1
            ))
        })?;
        logins.push(login);
    }
    Ok(logins)
}

fn parse(line: &str) -> Option<Login> {
    let rest = line.strip_prefix("https://")?;
    let authority = rest.split('/').next()?;
    let (login, host) = authority.rsplit_once('@')?;
    let (user, password) = login.split_once(':')?;
    let plain = |text: &str| {
        let text = percent_decode_str(text).decode_utf8().ok()?.into_owned();
        (!text.is_empty() && !text.contains(['\n', '\r', '\0'])).then_some(text)
    };
    let (host, path) = place(&format!("https://{host}{}", &rest[authority.len()..]))?;
    (!host.is_empty()).then_some(())?;
    Some(Login {
        host,
        path,
        user: plain(user)?,
        password: plain(password)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[tokio::test]
    async fn the_login_with_the_longest_path_counts() {
        let scratch = tempfile::tempdir().unwrap();
        let file = scratch.path().join("logins");
        let write = |text: &str, mode: u32| {
            std::fs::write(&file, text).unwrap();
            std::fs::set_permissions(&file, std::fs::Permissions::from_mode(mode)).unwrap();
        };
        write(
            "# ours\nhttps://all:a%40b@Git.test\n\nhttps://all:later@git.test\nhttps://team:t@git.test/team/\n\
             https://one:o@git.test/team/one.git\nhttps://port:p@git.test:8443\n",
            0o600,
        );
        let login = async |url: &str| {
            let mut command = Command::new("git");
            give(&mut command, &Logins::File(file.clone()), url)
                .await
                .unwrap();
            let command = command.as_std();
            let shown = format!("{:?}", command.get_args().collect::<Vec<_>>());
            let value = |name: &str| {
                let mut variables = command.get_envs().filter(|(key, _)| *key == name);
                Some(variables.next()?.1?.to_str()?.to_owned())
            };
            let password = value("ONWARD_GIT_PASSWORD");
            assert!(
                password
                    .as_ref()
                    .is_none_or(|secret| !shown.contains(&format!(":{secret}")))
            );
            Some((value("ONWARD_GIT_USER")?, password?))
        };
        let is = |user: &str, password: &str| Some((user.to_owned(), password.to_owned()));
        assert_eq!(login("https://git.test/other").await, is("all", "a@b"));
        assert_eq!(login("https://git.test:443/teams/x").await, is("all", "a@b"));
        assert_eq!(login("https://git.test/team/two.git").await, is("team", "t"));
        assert_eq!(login("https://git.test/team/one/").await, is("one", "o"));
        assert_eq!(login("https://git.test:8443/team/one").await, is("port", "p"));
        assert_eq!(login("https://elsewhere.test/team").await, None);
        for path in ["team/../other", "team/%2e%2e/other", "api/v4/call?rest="] {
            assert_eq!(login(&format!("https://git.test/{path}")).await, None);
        }
        assert_eq!(login("ssh://git@git.test/team").await, None);

        write("https://all:hush@git.test\n", 0o644);
        let error = check(&file).unwrap_err().to_string();
        assert!(error.contains("chmod 600"), "{error}");
        write("\nhttps://hush@git.test\n", 0o600);
        let error = check(&file).unwrap_err().to_string();
        assert!(error.contains("line 2") && !error.contains("hush"), "{error}");
    }
}
