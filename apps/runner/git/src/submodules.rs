//! Submodules: which a tree has, and where they come from.
//!
//! A repository's submodule declarations are not trusted: their addresses keep to the rules of an app's own, a remote
//! repository does not reach into this machine, and nothing is written through a link.

use onward_runner_host::environment;
use onward_statemachine::deployments::apps::{Refusal, check_repository};
use onward_statemachine::wording::reword;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

/// Where `.gitmodules` says that a submodule comes from.
#[derive(Debug, Default)]
pub(super) struct Declared {
    pub(super) url: Option<String>,
    /// Whether git leaves it out unless it is asked for by name.
    pub(super) left_out: bool,
}

/// The recorded commits in the list of `git ls-files --stage -z`, by their paths.
pub(super) fn recorded(listing: &[u8]) -> Vec<(PathBuf, String)> {
    let entries = listing.split(|byte| *byte == 0);
    let links = entries.filter_map(|entry| entry.strip_prefix(b"160000 "));
    links
        .filter_map(|entry| {
            let tab = entry.iter().position(|byte| *byte == b'\t')?;
            let id = std::str::from_utf8(&entry[..tab]).ok()?.split(' ').next()?;
            Some((PathBuf::from(OsStr::from_bytes(&entry[tab + 1..])), id.to_owned()))
        })
        .collect()
}

/// The submodules in the `git config --null` listing of `.gitmodules`, by path.
pub(super) fn declared(listing: &[u8]) -> BTreeMap<PathBuf, Declared> {
    let mut names: BTreeMap<&str, (PathBuf, Declared)> = BTreeMap::new();
    for entry in listing.split(|byte| *byte == 0) {
        let entry = std::str::from_utf8(entry).ok();
        let parts = entry.and_then(|entry| {
            let (key, value) = entry.split_once('\n')?;
            let (name, field) = key.strip_prefix("submodule.")?.rsplit_once('.')?;
            Some((name, field, value))
        });
        let Some((name, field, value)) = parts else {
            continue;
        };
        let (path, declared) = names.entry(name).or_default();
        match field {
            "path" => *path = PathBuf::from(value.trim_end_matches('/')),
            "url" => declared.url = Some(value.to_owned()),
            "update" => declared.left_out = value == "none",
            _ => {}
        }
    }
    names.into_values().collect()
}

/// The address of the submodule that the repository at `parent` names as `url`, or the rule that it breaks.
pub(super) fn address(parent: &str, url: &str) -> Result<String, String> {
    let mut url = relative_to(parent, url).ok_or_else(|| {
        format!(
            "relative URL `{}` points above the root of `{parent}`",
            shown(url)
        )
    })?;
    // The author's user name is left out: the node logs in as its file of logins says.
    if let Some(rest) = url.strip_prefix("https://") {
        let end = rest.find('/').unwrap_or(rest.len());
        if let Some(at) = rest[..end].rfind('@') {
            url = format!("https://{}", &rest[at + 1..]);
        }
    }
    check_repository(&url).map_err(|refusal| match refusal {
        Refusal::Repository { repository, rule } => {
            format!("URL `{repository}` is not allowed: {}", reword(&rule))
        }
        other => other.to_string(),
    })?;
    if is_local(&url) && !is_local(parent) {
        return Err(format!(
            "URL `{url}` is a local path, which is not allowed in a remote repository"
        ));
    }
    Ok(url)
}

/// A URL without any login.
fn shown(url: &str) -> &str {
    url.rsplit('@').next().unwrap_or(url)
}

/// Whether a repository lies on this machine.
pub fn is_local(repository: &str) -> bool {
    repository.starts_with('/') || repository.starts_with("file://")
}

/// `./` and `../` of a submodule begin at the address of the repository that has it, as git reads them.
fn relative_to(parent: &str, url: &str) -> Option<String> {
    let mut rest = url;
    let mut base = parent.trim_end_matches('/');
    let mut between = '/';
    loop {
        if let Some(below) = rest.strip_prefix("./") {
            rest = below;
        } else if let Some(above) = rest.strip_prefix("../") {
            let cut = base.rfind(['/', ':'])?;
            between = if base[cut..].starts_with(':') { ':' } else { '/' };
            // Not into the host, nor above it.
            if base[..cut].ends_with(['/', ':']) || between == ':' && base.contains("://") {
                return None;
            }
            (base, rest) = (&base[..cut], above);
        } else {
            break;
        }
    }
    if rest.len() == url.len() {
        return Some(url.to_owned());
    }
    Some(format!("{base}{between}{}", rest.trim_end_matches('/')))
}

/// Makes the folder at `path` below `root`, where it is missing. Nothing is followed out of there.
pub(super) fn make_below(root: &Path, path: &Path) -> std::io::Result<PathBuf> {
    let mut folder = root.to_owned();
    for part in path.components() {
        let Component::Normal(part) = part else {
            return Err(std::io::ErrorKind::InvalidInput.into());
        };
        folder.push(part);
        match environment::make_folder(&folder) {
            Err(error) if !std::fs::symlink_metadata(&folder).is_ok_and(|found| found.is_dir()) => {
                return Err(error);
            }
            _ => {}
        }
    }
    Ok(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_relative_to_the_repository() {
        for (parent, url, expected) in [
            (
                "https://git.test/team/app.git",
                "../theme.git",
                "https://git.test/team/theme.git",
            ),
            (
                "https://git.test/team/app.git/",
                "../../other/x/",
                "https://git.test/other/x",
            ),
            ("https://git.test/team/app", "./x", "https://git.test/team/app/x"),
            ("git@git.test:team/app.git", "../theme", "git@git.test:team/theme"),
            ("git@git.test:app.git", "../theme", "git@git.test:theme"),
            (
                "ssh://git@git.test:22/app.git",
                "../theme",
                "ssh://git@git.test:22/theme",
            ),
            ("/srv/git/app.git", "../theme.git", "/srv/git/theme.git"),
            ("/srv/git/app.git", "/srv/theme", "/srv/theme"),
            (
                "https://git.test/a",
                "https://me:hush@git.test/b",
                "https://git.test/b",
            ),
            ("https://git.test/a", "git@git.test:b", "git@git.test:b"),
        ] {
            assert_eq!(address(parent, url).as_deref(), Ok(expected), "{parent} {url}");
        }
    }

    #[test]
    fn addresses_that_could_do_harm_are_refused() {
        for url in [
            "-uploadpack=x",
            "--upload-pack=x",
            "ext::sh -c x",
            "http://git.test/b",
            "ssh://-oProxyCommand=x/b",
            "git@-host:b",
            "/etc",
            "file:///srv/git/secret.git",
            "../../../../../etc",
            "x\ny",
            "../x\nhost=evil",
        ] {
            assert!(address("https://git.test/team/app.git", url).is_err(), "{url}");
        }
        assert!(address("git@git.test:app", "../../x").is_err());
    }

    #[test]
    fn what_is_recorded_and_declared_is_read() {
        let listing = b"100644 aa 0\ta\x00160000 0123 0\tthemes/x y\0";
        assert_eq!(
            recorded(listing),
            [(PathBuf::from("themes/x y"), "0123".to_owned())]
        );
        let config = b"submodule.a.b.path\nthemes/x y\0submodule.a.b.url\n../x\0submodule.c.path\nc\0submodule.c.update\nnone\0";
        let declared = declared(config);
        assert_eq!(declared[Path::new("themes/x y")].url.as_deref(), Some("../x"));
        assert!(declared[Path::new("c")].left_out);
    }

    #[test]
    fn nothing_is_made_through_a_link() {
        let scratch = tempfile::tempdir().unwrap();
        let root = scratch.path().join("root");
        std::fs::create_dir(&root).unwrap();
        std::os::unix::fs::symlink(scratch.path(), root.join("link")).unwrap();
        assert!(make_below(&root, Path::new("link/out")).is_err());
        assert!(make_below(&root, Path::new("../out")).is_err());
        assert!(!scratch.path().join("out").exists());
        assert!(make_below(&root, Path::new("a/b")).unwrap().is_dir());
        assert!(make_below(&root, Path::new("a/b")).unwrap().is_dir());
    }
}
