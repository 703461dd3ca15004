//! Selects the cluster and the credentials of a command: from arguments, the environment and the saved login. A token
//! comes from the environment, a file or standard input, and never from an argument, which others can see.

use super::failure::{Failure, Result};
use super::global::Global;
use crate::shell::platform;
use onward_api_client::client::{Client, Trust, Url};
use serde::{Deserialize, Serialize};
use std::fmt::Display;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// The default server address.
const SERVER_DEFAULT: &str = "http://127.0.0.1:7400";
/// The default data directory of a server.
const DATA_DIR_DEFAULT: &str = "/var/lib/onward";

/// The access settings from the process environment.
#[derive(Default)]
pub(crate) struct Environment {
    /// `ONWARD_TOKEN`.
    pub(crate) token: Option<String>,
    /// The user's configuration folder.
    pub(crate) settings: Option<PathBuf>,
    /// The data directory that a server on this machine would have.
    pub(crate) data_dir: Option<PathBuf>,
}

/// The login that `onward login` saves.
#[derive(Serialize, Deserialize)]
pub(crate) struct Login {
    pub(crate) servers: Vec<String>,
    /// The certificate of the cluster's authority in PEM; without one, those of the system are trusted.
    pub(crate) ca: Option<String>,
    pub(crate) token: String,
    /// Whether the token is a single sign-on session.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) sso: bool,
}

impl Environment {
    /// Reads the environment of this process.
    pub(crate) fn of_process() -> Self {
        let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        // A relative path there is to be ignored (XDG Base Directory Specification).
        let settings = set("XDG_CONFIG_HOME")
            .map(PathBuf::from)
            .filter(|path| path.is_absolute());
        Environment {
            token: std::env::var_os("ONWARD_TOKEN").map(|token| token.to_string_lossy().into_owned()),
            settings: settings.or_else(|| Some(PathBuf::from(set(platform::HOME)?).join(".config"))),
            data_dir: Some(set("ONWARD_DATA_DIR").map_or(DATA_DIR_DEFAULT.into(), PathBuf::from)),
        }
    }

    /// Names the socket of this machine's server, if a command failed to reach the default address. The socket is never
    /// used unasked: it grants every permission, and the command may have been meant for `onward dev`.
    pub(crate) fn suggest_socket(&self, global: &Global, failure: Failure) -> Failure {
        let used_default = global.server.is_empty() && matches!(self.login(), Ok(None));
        let socket = self.data_dir.as_ref().map(|dir| dir.join("onward.sock"));
        match socket {
            Some(socket) if used_default && matches!(failure, Failure::Unreachable(_)) && socket.exists() => {
                failure.and(&format!(
                    "; to use the server on this host, add `--server unix:{}` or set ONWARD_SERVER to that \
                     URL",
                    socket.display()
                ))
            }
            _ => failure,
        }
    }

    /// Explains why the saved login was not used, if it covers only some of the named servers.
    pub(crate) fn explain_unused_login(&self, global: &Global, failure: Failure) -> Failure {
        let (None, Ok(Some(login)), Ok(named)) = (&self.token, self.login(), urls(&global.server)) else {
            return failure;
        };
        let own = urls(&login.servers).unwrap_or_default();
        let (covered, others): (Vec<Url>, Vec<Url>) =
            named.into_iter().partition(|server| own.contains(server));
        match others.first() {
            Some(other) if !covered.is_empty() => failure.and(&format!(
                ". The saved login was not used because it is not valid for the server {other}; run \
                 `onward login` again and list all servers"
            )),
            _ => failure,
        }
    }

    /// The file of the login.
    fn file(&self) -> Option<PathBuf> {
        Some(self.settings.as_ref()?.join("onward/login.json"))
    }

    /// The saved login, if there is one.
    pub(crate) fn login(&self) -> Result<Option<Login>> {
        let Some(file) = self.file() else { return Ok(None) };
        let broken = |why: &dyn Display| {
            Failure::usage(format!(
                "{}: {why}; run `onward login` to recreate the file",
                file.display()
            ))
        };
        match std::fs::read(&file) {
            // The parser's error message could quote the token.
            Ok(text) => serde_json::from_slice(&text).map_err(|_| broken(&"invalid credentials file")),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(broken(&error)),
        }
    }

    /// Saves a login, readable only by its owner; returns the path of the file.
    pub(crate) fn keep(&self, login: &Login) -> Result<PathBuf> {
        let file = self
            .file()
            .ok_or_else(|| Failure::usage("cannot save credentials: HOME is not set"))?;
        let text = serde_json::to_vec_pretty(login).map_err(io::Error::from)?;
        write_private(&file, &text)
            .map_err(|error| Failure::usage(format!("cannot write {}: {error}", file.display())))?;
        Ok(file)
    }

    /// Removes the login; whether there was one.
    pub(crate) fn forget(&self) -> Result<bool> {
        let Some(file) = self.file() else { return Ok(false) };
        match std::fs::remove_file(&file) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(Failure::usage(format!(
                "cannot remove {}: {error}",
                file.display()
            ))),
        }
    }

    /// The servers of the saved login.
    fn saved_servers(&self) -> Result<Vec<Url>> {
        self.login()?.map_or(Ok(Vec::new()), |login| urls(&login.servers))
    }

    /// The servers that a command is for.
    pub(crate) fn servers(&self, global: &Global) -> Result<Vec<Url>> {
        let own = self.saved_servers()?;
        // A server of the saved login may be named without its `https://`.
        let is = |own: &&Url, text: &str| {
            let bare = own.as_str().strip_prefix("https://");
            bare.is_some_and(|bare| bare.trim_end_matches('/') == text.trim())
        };
        let named = global.server.iter().filter(|server| !server.trim().is_empty());
        let named = named.map(|text| match own.iter().find(|own| is(own, text)) {
            Some(own) => Ok(own.clone()),
            None => url(text, "http"),
        });
        let servers = if !global.server.is_empty() {
            named.collect::<Result<Vec<_>>>()?
        } else if own.is_empty() {
            vec![url(SERVER_DEFAULT, "http")?]
        } else {
            own.clone()
        };
        if servers.is_empty() {
            let rule = "no server specified: --server or ONWARD_SERVER is empty";
            return Err(Failure::usage(rule));
        }
        Ok(servers)
    }

    /// The saved login, if it covers all the servers.
    fn login_for(&self, servers: &[Url]) -> Result<Option<Login>> {
        let own = self.saved_servers()?;
        Ok(self
            .login()?
            .filter(|_| servers.iter().all(|server| own.contains(server))))
    }

    /// Whom a command trusts to have issued the certificates of its servers.
    pub(crate) fn trust(&self, global: &Global) -> Result<Trust> {
        if let Some(file) = &global.ca {
            return authority(file);
        }
        let login = self.login_for(&self.servers(global)?)?;
        Ok(login
            .and_then(|login| login.ca)
            .map_or(Trust::System, Trust::Authority))
    }

    /// A client of the requested cluster.
    pub(crate) fn client(&self, global: &Global, trust: Trust) -> Result<Client> {
        // A script that failed to read its token must not run with the saved login, which may be an administrator's.
        if self.token.as_ref().is_some_and(|token| token.trim().is_empty()) {
            return Err(Failure::usage(
                "ONWARD_TOKEN is set but empty; set it to a token, or unset it",
            ));
        }
        let servers = self.servers(global)?;
        let kept_token = self.login_for(&servers)?.map(|login| login.token);
        let client = Client::trusting(servers, trust)?;
        match self.token.clone().or(kept_token) {
            Some(token) => Ok(client.with_token(token)?),
            None => Ok(client),
        }
    }
}

/// Reads the certificate to trust from a file.
pub(crate) fn authority(file: &Path) -> Result<Trust> {
    let wrong = |error: &dyn Display| {
        let file = file.display();
        Failure::usage(format!("cannot read the CA certificate {file}: {error}"))
    };
    let read = std::fs::read(file).map_err(|error| wrong(&error))?;
    Trust::in_file(&read).map_err(|error| wrong(&error))
}

/// The URLs of servers that a login is for; `https://` may be left out.
pub(crate) fn urls(servers: &[String]) -> Result<Vec<Url>> {
    servers.iter().map(|server| url(server, "https")).collect()
}

/// The URL of a server; `scheme` is the default if the text has none.
fn url(text: &str, scheme: &str) -> Result<Url> {
    let text = text.trim();
    let full = if text.contains("://") || text.starts_with("unix:") {
        text.to_owned()
    } else {
        format!("{scheme}://{text}")
    };
    full.parse()
        .map_err(|error| Failure::usage(format!("invalid server URL `{text}`: {error}")))
}

/// Writes a file that only its owner may read, whole or not at all.
pub(crate) fn write_private(file: &Path, text: &[u8]) -> io::Result<()> {
    if let Some(folder) = file.parent() {
        platform::create_private_directory(folder)?;
    }
    let new = file.with_extension("new");
    match std::fs::remove_file(&new) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut written = platform::private_options()
        .write(true)
        .create_new(true)
        .open(&new)?;
    written.write_all(text)?;
    written.sync_all()?;
    std::fs::rename(&new, file)
}
