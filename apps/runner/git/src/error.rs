//! Helpful errors for fetching source: all that git and ssh said, without secrets, and the remedy.

use onward_runner_host::user::UserError;
use onward_statemachine::deployments::apps::SourceId;
use std::path::PathBuf;
use std::time::Duration;

/// The most characters quoted of git's output: half from its beginning, half from its end.
const SAID_MAX: usize = 1_000;

/// Why source could not be fetched.
#[derive(Debug, thiserror::Error)]
pub enum GitError {
    /// git could not be run.
    #[error("cannot run git: {0}; check that it is installed on this node")]
    Spawn(std::io::Error),
    /// A file or folder could not be read or written.
    #[error("{0}: {1}")]
    Io(String, std::io::Error),
    /// git took too long.
    #[error("git {what} timed out after {} s", .after.as_secs())]
    TimedOut { what: &'static str, after: Duration },
    /// git failed.
    #[error("git {what} failed: {message}")]
    Failed {
        what: &'static str,
        /// git's message, and the remedy.
        message: String,
    },
    /// The source exceeds a limit or cannot be accepted, whoever tries again.
    #[error("{0}")]
    Refused(String),
    /// The repository has no such ref.
    #[error("repository {repository} has no branch or tag `{reference}`; {instead}")]
    NoSuchRef {
        /// Where it was looked for.
        repository: String,
        reference: String,
        instead: String,
    },
    /// Several commits have ids that begin so.
    #[error(
        "short commit ID `{digits}` is ambiguous in {repository}; use a longer ID (candidates: {commits})"
    )]
    AmbiguousCommit {
        repository: String,
        digits: String,
        /// The first matching commits.
        commits: String,
    },
    /// The repository has no such commit, or does not hand it out.
    #[error("cannot fetch commit {commit} from {repository}: {message}")]
    NoSuchCommit {
        /// Where it was looked for.
        repository: String,
        commit: SourceId,
        message: String,
    },
    /// A repository by its path that belongs to the server itself.
    #[error(
        "cannot deploy from {}: the path is inside the server's data directory; use the repository's URL \
         instead", .0.display()
    )]
    Own(PathBuf),
    /// The user who reads repositories on this machine cannot be used.
    #[error(transparent)]
    User(#[from] UserError),
    /// The configured credentials cannot be used.
    #[error("{0}")]
    Credentials(String),
    /// A submodule breaks a rule.
    #[error("cannot use submodule `{path}` of {repository}: {rule}")]
    SubmoduleRule {
        /// The repository that has the submodule.
        repository: String,
        /// The submodule's path in that repository.
        path: String,
        /// The rule that the submodule breaks.
        rule: String,
    },
    /// A submodule could not be fetched.
    #[error(
        "cannot fetch submodule `{path}`: {error} (to skip this submodule, set `update = none` in \
         .gitmodules)"
    )]
    Submodule {
        /// The submodule's path in the app's tree.
        path: String,
        error: Box<GitError>,
    },
    /// A file that Git LFS keeps is not there.
    #[error("cannot get Git LFS file `{file}` from {repository}: {why}")]
    Lfs {
        /// The first such file.
        file: String,
        repository: String,
        /// The reason, and the remedy.
        why: String,
        /// Whether a retry would fail the same way.
        permanent: bool,
    },
}

impl GitError {
    /// Whether trying again would most likely end the same way.
    pub fn is_permanent(&self) -> bool {
        match self {
            GitError::NoSuchRef { .. }
            | GitError::AmbiguousCommit { .. }
            | GitError::NoSuchCommit { .. }
            | GitError::Own(_)
            | GitError::Refused(_)
            | GitError::SubmoduleRule { .. } => true,
            GitError::Lfs { permanent, .. } => *permanent,
            GitError::Submodule { error, .. } => error.is_permanent(),
            _ => false,
        }
    }

    /// Whether the repository was reached and only did not hand out what was asked for, so that another way to ask
    /// may help.
    pub(super) fn is_about_what_was_asked(&self) -> bool {
        const WAY: [&str; 8] = [
            "unable to access",
            "Could not read from remote",
            "Authentication failed",
            "could not read Username",
            "does not appear to be a git repository",
            "unable to connect",
            "No space left on device",
            "fsck error",
        ];
        match self {
            GitError::Failed { message, .. } => {
                message.contains("not our ref") || !WAY.iter().any(|words| message.contains(words))
            }
            _ => false,
        }
    }
}

/// git's message about `repository`, and the remedy.
pub(super) fn explain(said: &[u8], repository: Option<&str>) -> String {
    let said = String::from_utf8_lossy(said);
    let mut lines: Vec<&str> = Vec::new();
    for line in said.split(['\n', '\r']) {
        let line = line.trim().trim_end_matches('.');
        let noise = line.chars().all(|c| !c.is_alphanumeric())
            || line.starts_with("hint:")
            || line.starts_with("Please make sure you have the correct access rights")
            || line == "and the repository exists";
        if !noise && !lines.contains(&line) {
            lines.push(line);
        }
    }
    let clean: String = lines.join("; ").chars().filter(|c| !c.is_control()).collect();
    let message = middle_left_out(&without_passwords(&clean));
    match remedy(&message, repository) {
        Some(remedy) => format!("{message}. {remedy}"),
        None => message,
    }
}

fn middle_left_out(text: &str) -> String {
    let characters: Vec<char> = text.chars().collect();
    if characters.len() <= SAID_MAX {
        return text.to_owned();
    }
    let (start, end) = (SAID_MAX / 2, characters.len() - SAID_MAX / 2);
    let part = |part: &[char]| part.iter().collect::<String>();
    format!("{} ... {}", part(&characters[..start]), part(&characters[end..]))
}

/// The text without the part before an `@` in URLs: a proxy's password, for example, or a token.
fn without_passwords(text: &str) -> String {
    let mut parts = text.split("://");
    let mut clean = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        // The user of ssh is no secret.
        let ssh = clean.ends_with("ssh");
        clean.push_str("://");
        let end = part
            .find(|c: char| c.is_whitespace() || matches!(c, '/' | '\'' | '"' | '?' | '#'))
            .unwrap_or(part.len());
        match part[..end].rfind('@').filter(|_| !ssh) {
            Some(at) => clean.push_str(&format!("...{}", &part[at..])),
            None => clean.push_str(part),
        }
    }
    clean
}

/// The remedy for the errors that people meet first.
fn remedy(message: &str, repository: Option<&str>) -> Option<String> {
    let lower = message.to_lowercase();
    let says = |words: &str| lower.contains(words);
    let host = repository.and_then(ssh_host);
    let (user, home) = user();
    if says("host key verification failed") {
        let (host, port) = host.unwrap_or(("HOST", None));
        let scan = match port {
            Some(port) => format!("-p {port} {host}"),
            None => host.to_owned(),
        };
        return Some(if says("identification has changed") {
            format!(
                "The host key does not match {home}/.ssh/known_hosts. Find out why it changed. If the new \
                 key is legitimate, run `ssh-keygen -R {host}` and `ssh-keyscan {scan} >> \
                 {home}/.ssh/known_hosts` as user {user} on each node"
            )
        } else {
            format!(
                "The host key is unknown. Run `ssh-keyscan {scan} >> {home}/.ssh/known_hosts` as user \
                 {user} on each node, and verify the key against the host's published fingerprint"
            )
        });
    }
    if says("(stdin)") {
        return Some(
            "The secret in `login_secret` or `git.ssh_keys` must contain a complete private key without a \
             passphrase"
                .to_owned(),
        );
    }
    if says("permission denied (") {
        return Some(format!(
            "The host did not accept any SSH key from user {user}, which Onward runs as. Create a key \
             without a passphrase in {home}/.ssh with `ssh-keygen`, and give its public key read access to \
             the repository. Alternatively, store a private key in a secret and run \
             `onward app set APP --login-secret NAME`, or add the secret to `git.ssh_keys` for all apps"
        ));
    }
    let https = repository.is_some_and(|repository| repository.starts_with("https://"));
    if https && (says("could not read username") || says("authentication failed") || says("access denied")) {
        return Some(
            "If the repository is private, store a line `https://USER:TOKEN@HOST` (with the port, if the URL has one) in a secret and run \
             `onward app set APP --login-secret NAME`, or set `git.credentials_secret` for all apps. If you have \
             done so, check the login in that secret. If the repository is public, check the URL"
                .to_owned(),
        );
    }
    if says("certificate") {
        return Some(
            "If the certificate was issued by a private CA, set the environment variable GIT_SSL_CAINFO to \
             the CA certificate file on each node"
                .to_owned(),
        );
    }
    if says("attempting to allocate") {
        return Some(
            "A file exceeds git's memory limit (maximum 512 MiB per file). Remove the file from the \
             repository, or mark it `binary -delta` in .gitattributes"
                .to_owned(),
        );
    }
    if says("unknown option") || says("unknown switch") {
        return Some("The git version on this node is too old; install 2.29 or newer".to_owned());
    }
    let missing = says("does not appear to be a git repository") || says("not found") || says("no such file");
    let (address, path) = scp_port(repository.filter(|_| missing)?)?;
    Some(format!(
        "In this URL format, the text after the colon is a path. To specify a port, use \
         `ssh://{address}:{path}`"
    ))
}

/// The user that this node runs as, and the folder where ssh looks for that user's keys.
fn user() -> (String, String) {
    let id = nix::unistd::geteuid();
    match nix::unistd::User::from_uid(id) {
        Ok(Some(user)) => (
            user.name,
            user.dir.to_string_lossy().trim_end_matches('/').to_owned(),
        ),
        _ => (id.to_string(), "~".to_owned()),
    }
}

/// The host of a repository over ssh, and its port if one is named.
fn ssh_host(repository: &str) -> Option<(&str, Option<&str>)> {
    let Some(rest) = repository.strip_prefix("ssh://") else {
        let (address, _) = repository
            .split_once(':')
            .filter(|_| !repository.contains("://"))?;
        return Some((address.rsplit('@').next()?, None));
    };
    let address = rest.split('/').next()?.rsplit('@').next()?;
    Some(match address.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => (host, Some(port)),
        _ => (address, None),
    })
}

/// `user@host` and `PORT/path` of an address that has a port where its path begins.
fn scp_port(repository: &str) -> Option<(&str, &str)> {
    let (address, path) = repository
        .split_once(':')
        .filter(|_| !repository.contains("://"))?;
    let port = path.split('/').next()?;
    (port.parse::<u16>().is_ok() && path.contains('/')).then_some((address, path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_whole_reason_is_told_without_noise() {
        let said = "git@git.test: Permission denied (publickey).\nfatal: Could not read from remote repository.\n\nPlease make \
                    sure you have the correct access rights\nand the repository exists.\n";
        let told = explain(said.as_bytes(), Some("git@git.test:a/b.git"));
        assert!(
            told.starts_with(
                "git@git.test: Permission denied (publickey); fatal: Could not read from remote repository. The host"
            ),
            "{told}"
        );
        assert!(told.contains("ssh-keygen") && !told.contains("Please"), "{told}");
    }

    #[test]
    fn an_unknown_host_comes_with_the_command_that_makes_it_known() {
        let said = b"Host key verification failed.\nfatal: Could not read from remote repository.\n";
        for (repository, scan) in [
            ("git@git.test:a.git", "`ssh-keyscan git.test >> /"),
            (
                "ssh://git@git.test:2222/a.git",
                "`ssh-keyscan -p 2222 git.test >> /",
            ),
            ("ssh://git.test/a.git", "`ssh-keyscan git.test >> /"),
        ] {
            let told = explain(said, Some(repository));
            assert!(told.contains(scan) && told.contains(".ssh/known_hosts"), "{told}");
        }
    }

    #[test]
    fn passwords_are_not_told() {
        let said = b"fatal: unable to access 'https://git.test/a/': Could not resolve proxy: http://me:hush@proxy.test:3128";
        let told = explain(said, None);
        assert!(
            !told.contains("hush") && told.contains("://...@proxy.test:3128"),
            "{told}"
        );
        assert_eq!(without_passwords("ssh://git@h/a b@c"), "ssh://git@h/a b@c");
    }

    #[test]
    fn long_words_keep_both_ends() {
        let said = format!("first\n{}\nlast", "é".repeat(100_000));
        let told = explain(said.as_bytes(), None);
        assert!(told.starts_with("first; ") && told.ends_with("; last"));
        assert!(told.chars().count() < SAID_MAX + 10);
    }

    #[test]
    fn a_port_that_is_taken_for_a_path_is_explained() {
        let said = b"fatal: '2222/a.git' does not appear to be a git repository";
        let told = explain(said, Some("git@git.test:2222/a.git"));
        assert!(told.ends_with("`ssh://git@git.test:2222/a.git`"), "{told}");
        assert!(!explain(said, Some("git@git.test:a.git")).contains("port"));
    }
}
