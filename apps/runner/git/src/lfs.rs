//! Files in Git LFS: git has a pointer in their place, and their content is kept beside the repository.
//!
//! Format of a pointer: the LFS specification, version 1, docs/spec.md of git-lfs.

use super::{FETCH_TIMEOUT, Git, GitError, RESOLVE_TIMEOUT, Tree, TreeSize, blocking, submodules};
use onward_statemachine::deployments::apps::pushed_to;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The maximum size of a pointer, in bytes.
const POINTER_MAX: u64 = 1024;

/// A file whose content is elsewhere.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pointer {
    /// Where it is in its tree.
    pub(super) file: PathBuf,
    /// The SHA-256 of its content.
    id: String,
    /// Its length, in bytes.
    pub(super) size: u64,
}

impl Pointer {
    fn parse(file: &Path, text: &str) -> Option<Pointer> {
        let field = |name: &str| {
            text.lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
        };
        field("version")?
            .starts_with("https://git-lfs.github.com/spec/")
            .then_some(())?;
        let id = field("oid")?.strip_prefix("sha256:")?;
        let digits = id.len() == 64
            && id
                .bytes()
                .all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
        digits.then_some(())?;
        Some(Pointer {
            file: file.to_owned(),
            id: id.to_owned(),
            size: field("size")?.parse().ok()?,
        })
    }

    /// The path that its content has in a store.
    pub(super) fn place(&self, store: &Path) -> PathBuf {
        store.join(&self.id[..2]).join(&self.id[2..4]).join(&self.id)
    }

    /// The path of its content in a store, if it exists.
    pub(super) fn content(&self, store: &Path) -> Option<PathBuf> {
        let path = self.place(store);
        let found = std::fs::metadata(&path).ok()?;
        (found.is_file() && found.len() == self.size).then_some(path)
    }
}

/// The pointers among these files of a tree, as `git ls-files -z` lists them.
pub(super) fn pointers(tree: &Path, listing: &[u8]) -> io::Result<Vec<Pointer>> {
    let mut found = Vec::new();
    for name in listing.split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        let name = Path::new(OsStr::from_bytes(name));
        let path = tree.join(name);
        let metadata = std::fs::symlink_metadata(&path)?;
        if !metadata.is_file() || metadata.len() > POINTER_MAX {
            continue;
        }
        let mut text = String::new();
        // A file that is not text is not a pointer.
        if File::open(&path)?.read_to_string(&mut text).is_ok() {
            found.extend(Pointer::parse(name, &text));
        }
    }
    Ok(found)
}

/// Puts the contents in place of the pointers, from whichever store has them, and returns those that none has.
pub(super) fn fill(tree: &Path, pointers: Vec<Pointer>, stores: &[PathBuf]) -> io::Result<Vec<Pointer>> {
    let mut missing = Vec::new();
    for pointer in pointers {
        match stores.iter().find_map(|store| pointer.content(store)) {
            // The file stays, and so does its mode.
            Some(content) => {
                let mut file = File::create(tree.join(&pointer.file))?;
                io::copy(&mut File::open(content)?, &mut file)?;
            }
            None => missing.push(pointer),
        }
    }
    Ok(missing)
}

/// Removes all from a store but the contents of these pointers.
pub(super) fn keep_only(store: &Path, pointers: &[Pointer]) {
    let kept: BTreeSet<&OsStr> = pointers.iter().map(|pointer| OsStr::new(&pointer.id)).collect();
    let entries = |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let files = entries(store.to_owned())
        .flat_map(|entry| entries(entry.path()))
        .flat_map(|entry| entries(entry.path()));
    for file in files.filter(|file| !kept.contains(file.file_name().as_os_str())) {
        let _ = std::fs::remove_file(file.path());
    }
}

impl Git {
    /// Puts the contents of files in Git LFS where their pointers are.
    pub(super) async fn fill_lfs(
        &self,
        tree: &Tree,
        place: &Path,
        listing: Vec<u8>,
        size: &mut TreeSize,
    ) -> Result<(), GitError> {
        let failed = |error| GitError::Io("cannot read Git LFS files".to_owned(), error);
        let directory = place.to_owned();
        let pointers = blocking(move || pointers(&directory, &listing))
            .await
            .map_err(failed)?;
        pointers
            .iter()
            .try_for_each(|pointer| size.add_bytes(pointer.size))?;
        let kept = tree.cache.join("lfs/objects");
        let mut stores = vec![kept.clone()];
        if !pointers.is_empty() {
            stores.extend(self.lfs_of(&tree.repository).await?);
        }
        let fill = |pointers: Vec<Pointer>| {
            let (directory, stores) = (place.to_owned(), stores.clone());
            blocking(move || fill(&directory, pointers, &stores))
        };
        let missing = fill(pointers.clone()).await.map_err(failed)?;
        let Some(first) = missing.first().map(|pointer| pointer.file.display().to_string()) else {
            return Ok(());
        };
        let fetched = self.fetch_lfs(tree, &missing, &kept).await;
        let missing = fill(missing).await.map_err(failed)?;
        let first = missing
            .first()
            .map_or(first, |pointer| pointer.file.display().to_string());
        let problem = |why: String, permanent| GitError::Lfs {
            file: first,
            repository: tree.repository.clone(),
            why,
            permanent,
        };
        match fetched {
            _ if missing.is_empty() => blocking(move || {
                keep_only(&kept, &pointers);
                Ok(())
            })
            .await
            .map_err(failed),
            Err(GitError::Failed { message, .. }) if message.contains("not a git command") => Err(problem(
                "git-lfs is not installed on this node; install the git-lfs package on each node".to_owned(),
                true,
            )),
            Err(GitError::Refused(why)) => Err(problem(why, true)),
            Err(error) => Err(problem(format!("download failed: {error}"), false)),
            Ok(()) => Err(problem("the file is missing on the LFS server".to_owned(), false)),
        }
    }

    async fn fetch_lfs(&self, tree: &Tree, missing: &[Pointer], kept: &Path) -> Result<(), GitError> {
        // A repository may name another server for them.
        let blob = format!("{}:.lfsconfig", tree.commit);
        let mut asked = self.cli.git_in(&tree.cache);
        asked.args(["config", "--blob", &blob, "--get", "lfs.url"]);
        let named = match self.cli.run("config", RESOLVE_TIMEOUT, None, asked).await {
            Ok(url) => {
                let url = submodules::address(&tree.repository, String::from_utf8_lossy(&url).trim());
                Some(url.map_err(|message| GitError::Failed { what: "lfs", message })?)
            }
            Err(_) => None,
        };
        if named.is_none() && pushed_to(&tree.repository).is_some() {
            return Err(GitError::Refused(
                "the cluster's repositories do not support Git LFS: commit the files themselves (`git lfs migrate export \
                 --include='*'`), or set `lfs.url` in .lfsconfig to an LFS server"
                    .to_owned(),
            ));
        }
        let server = named.as_ref().unwrap_or(&tree.repository);
        if self.copy_lfs(server, missing, kept).await? {
            return Ok(());
        }
        let mut command = self.cli.remote(server).await?;
        // Otherwise git-lfs would read a local repository directly.
        let origin = match submodules::is_local(&tree.repository) {
            true => server,
            false => &tree.repository,
        };
        command.arg("-c").arg(format!("remote.origin.url={origin}"));
        if let Some(url) = &named {
            command.arg("-c").arg(format!("lfs.url={url}"));
        }
        command.arg("--git-dir").arg(&tree.cache);
        command.args(["lfs", "fetch", "origin", tree.commit.as_str()]);
        self.cli
            .run("lfs", FETCH_TIMEOUT, Some(server), command)
            .await
            .map(|_| ())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pointer_is_told_from_a_text() {
        let file = Path::new("a");
        let id = "7".repeat(64);
        let pointer =
            |id: &str| format!("version https://git-lfs.github.com/spec/v1\noid sha256:{id}\nsize 12\n");
        let found = Pointer::parse(file, &pointer(&id)).unwrap();
        assert_eq!((found.id, found.size), (id.clone(), 12));
        assert_eq!(Pointer::parse(file, &pointer("../../../../etc/passwd")), None);
        assert_eq!(Pointer::parse(file, "version 2\noid x\nsize 1\n"), None);
        assert_eq!(Pointer::parse(file, ""), None);
    }
}
