//! The source tree as the engine takes it for a build: packed, without what `.dockerignore` leaves out.

use super::ignore::Ignored;
use crate::BuildError;
use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tar::{Builder, Header};

const IGNORE: &str = ".dockerignore";
/// The maximum size of a Dockerfile and of a `.dockerignore`, which are read into memory.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The Dockerfile of an image.
#[derive(Debug, Clone)]
pub enum Dockerfile {
    /// A file in the source tree.
    At(String),
    /// This text, which no file has.
    Text(String),
}

/// The file name under which the engine gets [`Dockerfile::Text`].
const OWN: &str = ".onward.Dockerfile";

impl Dockerfile {
    pub(super) fn text(&self, tree: &Path) -> Result<String, BuildError> {
        match self {
            Dockerfile::At(path) => read(tree, path)?.ok_or_else(|| BuildError::Dockerfile(path.clone())),
            Dockerfile::Text(text) => Ok(text.clone()),
        }
    }

    /// The images that the text of a Dockerfile names after `FROM`.
    pub(super) fn bases(text: &str) -> Vec<String> {
        let bases = text.lines().filter_map(|line| {
            let mut words = line.split_whitespace();
            words.next().filter(|word| word.eq_ignore_ascii_case("FROM"))?;
            words
                .find(|word| !word.starts_with("--"))
                .filter(|image| !image.contains('$'))
        });
        bases.map(str::to_owned).collect()
    }

    /// Its path in the context.
    pub(super) fn path(&self) -> &str {
        match self {
            Dockerfile::At(path) => path,
            Dockerfile::Text(_) => OWN,
        }
    }
}

/// A file of a tree, unless a link leads out of that.
fn read(tree: &Path, path: &str) -> Result<Option<String>, BuildError> {
    let (Ok(file), Ok(tree)) = (tree.join(path).canonicalize(), tree.canonicalize()) else {
        return Ok(None);
    };
    if !file.starts_with(tree) || !file.is_file() {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    fs::File::open(file)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(BuildError::io(format!("cannot read {path}")))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(BuildError::Source(format!("{path} is too large (maximum 1 MiB)")));
    }
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
}

/// What is left out: by the Dockerfile's own rules, else by those of the tree.
fn ignored(tree: &Path, dockerfile: &Dockerfile) -> Result<Ignored, BuildError> {
    for name in [format!("{}{IGNORE}", dockerfile.path()), IGNORE.to_owned()] {
        if let Some(text) = read(tree, &name)? {
            return Ignored::parse(&text).map_err(|why| BuildError::Source(format!("{name}, {why}")));
        }
    }
    Ok(Ignored::default())
}

/// Packs a tree while the engine reads it. The Dockerfile comes along, whatever is left out.
pub(super) fn pack(tree: &Path, dockerfile: &Dockerfile) -> Result<io::PipeReader, BuildError> {
    let ignored = ignored(tree, dockerfile)?;
    let (reader, writer) = io::pipe().map_err(BuildError::io("cannot create the build context"))?;
    let (tree, dockerfile) = (tree.to_owned(), dockerfile.clone());
    tokio::task::spawn_blocking(move || {
        let writer = io::BufWriter::with_capacity(256 << 10, writer);
        if let Err(error) = write(&tree, &dockerfile, &ignored, writer) {
            // The engine has ended the build, or will for want of the rest.
            tracing::debug!(%error, tree = %tree.display(), "cannot send the complete build context");
        }
    });
    Ok(reader)
}

fn write(tree: &Path, dockerfile: &Dockerfile, ignored: &Ignored, writer: impl Write) -> io::Result<()> {
    let mut archive = Builder::new(writer);
    archive.follow_symlinks(false);
    if let Dockerfile::Text(text) = dockerfile {
        let mut header = Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o644);
        archive.append_data(&mut header, OWN, text.as_bytes())?;
    }
    // The engine leaves out the Dockerfile and the rules by itself, where these say so.
    let needed = [Path::new(dockerfile.path()), Path::new(IGNORE)];
    walk(tree, ignored, &needed, |path, _| {
        archive.append_path_with_name(tree.join(path), path)
    })?;
    archive.into_inner()?.flush()
}

/// Copies a tree for BuildKit into `context` of a folder, with the file `Dockerfile` beside it.
pub(super) fn copy(tree: &Path, dockerfile: &Dockerfile, folder: &Path) -> Result<(), BuildError> {
    let (ignored, context) = (ignored(tree, dockerfile)?, folder.join("context"));
    let text = dockerfile.text(tree)?;
    let copy = || {
        fs::create_dir(&context)?;
        fs::write(folder.join("Dockerfile"), text)?;
        // In the place of the tree's rules, which older releases of BuildKit read otherwise.
        fs::write(
            folder.join("Dockerfile.dockerignore"),
            "# No files are excluded.\n",
        )?;
        walk(tree, &ignored, &[], |path, about| {
            let (from, to) = (tree.join(path), context.join(path));
            // Folders that are left out, but for this.
            let missing = Vec::from_iter(to.ancestors().skip(1).take_while(|above| !above.exists()));
            missing
                .into_iter()
                .rev()
                .try_for_each(onward_runner_host::environment::make_folder)?;
            match about.file_type() {
                kind if kind.is_symlink() => std::os::unix::fs::symlink(fs::read_link(from)?, to),
                kind if kind.is_file() => fs::copy(from, to).map(drop),
                kind if kind.is_dir() => {
                    fs::create_dir(&to)?;
                    fs::set_permissions(to, fs::Permissions::from_mode(about.permissions().mode() | 0o700))
                }
                _ => Ok(()),
            }
        })
    };
    copy().map_err(BuildError::io("cannot copy the source"))
}

/// Visits what is not left out, and what is `needed` in any case; each folder before what is in it.
fn walk(
    tree: &Path,
    ignored: &Ignored,
    needed: &[&Path],
    mut visit: impl FnMut(&Path, &fs::Metadata) -> io::Result<()>,
) -> io::Result<()> {
    let mut left = vec![PathBuf::new()];
    while let Some(folder) = left.pop() {
        for entry in fs::read_dir(tree.join(&folder))? {
            let entry = entry?;
            let (path, about) = (folder.join(entry.file_name()), entry.metadata()?);
            let is_taken =
                !ignored.leaves_out(&path) || needed.iter().any(|needed| needed.starts_with(&path));
            if is_taken {
                visit(&path, &about)?;
            }
            if about.is_dir() && (is_taken || ignored.has_exceptions()) {
                left.push(path);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn what_is_ignored_is_left_out() {
        let scratch = tempfile::tempdir().unwrap();
        for file in [
            "Dockerfile",
            "src/main.c",
            "src/main.o",
            "docs/a.md",
            "docs/keep.md",
            "node_modules/x/y",
            "deep/er/tmp/z",
            ".env",
        ] {
            let path = scratch.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, file).unwrap();
        }
        let packed = |ignore: &str| -> BTreeSet<String> {
            fs::write(scratch.path().join(IGNORE), ignore).unwrap();
            let mut bytes = Vec::new();
            let dockerfile = Dockerfile::At("Dockerfile".to_owned());
            write(
                scratch.path(),
                &dockerfile,
                &ignored(scratch.path(), &dockerfile).unwrap(),
                &mut bytes,
            )
            .unwrap();
            let mut archive = tar::Archive::new(bytes.as_slice());
            let files = archive.entries().unwrap().map(Result::unwrap);
            let files = files.filter(|entry| entry.header().entry_type().is_file());
            files
                .map(|entry| entry.path().unwrap().display().to_string())
                .collect()
        };
        assert_eq!(packed("").len(), 9);
        let text =
            "# ours\r\n/node_modules/\r\n**/*.o\r\ndocs\r\n!docs/keep.md\r\n**/tmp\r\n.env\r\nDocker*\r\n";
        let all = [".dockerignore", "Dockerfile", "docs/keep.md", "src/main.c"];
        assert_eq!(packed(text), all.map(str::to_owned).into());
    }
}
