//! The source tree as the engine takes it for a build: packed, without what `.dockerignore` leaves out.

use glob::{MatchOptions, Pattern};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use tar::{Builder, Header};
use tokio::net::unix::pipe;

const IGNORE: &str = ".dockerignore";
/// `*` and `?` stay within a folder, and names that begin with a dot are like others.
const GLOBS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: false,
};

/// The patterns of `.dockerignore`, in order: the last one that fits a path, or a folder above it, counts.
struct Ignored(Vec<(Pattern, bool)>);

impl Ignored {
    fn parse(text: &str) -> Self {
        let patterns = text.trim_start_matches('\u{feff}').lines().map(str::trim);
        let patterns = patterns.filter(|line| !line.is_empty() && !line.starts_with('#'));
        let patterns = patterns.filter_map(|line| {
            let (pattern, left_out) = match line.strip_prefix('!') {
                Some(pattern) => (pattern.trim(), false),
                None => (line, true),
            };
            let pattern = pattern.trim_start_matches("./").trim_matches('/');
            Some((Pattern::new(pattern).ok()?, left_out))
        });
        Ignored(patterns.collect())
    }

    fn leaves_out(&self, path: &Path) -> bool {
        let fits = |pattern: &Pattern| {
            let mut above = path.ancestors().filter(|path| !path.as_os_str().is_empty());
            above.any(|path| pattern.matches_path_with(path, GLOBS))
        };
        let last = self.0.iter().rev().find(|(pattern, _)| fits(pattern));
        last.is_some_and(|(_, left_out)| *left_out)
    }

    /// Whether a file in an ignored folder may be included after all.
    fn has_exceptions(&self) -> bool {
        self.0.iter().any(|(_, left_out)| !left_out)
    }
}

/// The Dockerfile of an image.
#[derive(Debug, Clone)]
pub(crate) enum Dockerfile {
    /// A file in the source tree.
    At(String),
    /// This text, which no file has.
    Text(String),
}

/// The file name under which the engine gets [`Dockerfile::Text`].
const OWN: &str = ".onward.Dockerfile";

impl Dockerfile {
    /// A Dockerfile that builds and runs a source tree on an image. `arguments` are the build's environment variables.
    pub(crate) fn within<'a>(
        image: &str,
        command: Option<&str>,
        arguments: impl Iterator<Item = &'a String>,
    ) -> Self {
        let mut text = format!("FROM {image}\nWORKDIR /app\nCOPY . .\n");
        arguments.for_each(|name| text += &format!("ARG {name}\n"));
        if let Some(command) = command {
            // As JSON it is on one line, and no instruction, whatever is in it.
            text += &format!("RUN {}\n", serde_json::json!(["/bin/sh", "-c", command]));
        }
        Dockerfile::Text(text)
    }

    /// Its path in the context.
    pub(super) fn path(&self) -> &str {
        match self {
            Dockerfile::At(path) => path,
            Dockerfile::Text(_) => OWN,
        }
    }
}

/// Packs a tree while the engine reads it. The Dockerfile comes along, whatever is left out.
pub(super) fn pack(tree: &Path, dockerfile: &Dockerfile) -> io::Result<pipe::Receiver> {
    let (reader, writer) = io::pipe()?;
    let (tree, dockerfile) = (tree.to_owned(), dockerfile.clone());
    tokio::task::spawn_blocking(move || {
        let writer = io::BufWriter::with_capacity(256 << 10, writer);
        if let Err(error) = write(&tree, &dockerfile, writer) {
            // The engine has ended the build, or will for want of the rest.
            tracing::debug!(%error, tree = %tree.display(), "a source was not packed to its end");
        }
    });
    pipe::Receiver::from_owned_fd(reader.into())
}

fn write(tree: &Path, dockerfile: &Dockerfile, writer: impl Write) -> io::Result<()> {
    let ignored = Ignored::parse(&fs::read_to_string(tree.join(IGNORE)).unwrap_or_default());
    let mut archive = Builder::new(writer);
    archive.follow_symlinks(false);
    if let Dockerfile::Text(text) = dockerfile {
        let mut header = Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o644);
        archive.append_data(&mut header, OWN, text.as_bytes())?;
    }
    let dockerfile = Path::new(dockerfile.path());
    let mut left = vec![PathBuf::new()];
    while let Some(folder) = left.pop() {
        for entry in fs::read_dir(tree.join(&folder))? {
            let entry = entry?;
            let path = folder.join(entry.file_name());
            let left_out = ignored.leaves_out(&path) && path != dockerfile;
            if entry.file_type()?.is_dir() {
                if left_out && !ignored.has_exceptions() && !dockerfile.starts_with(&path) {
                    continue;
                }
                if !left_out {
                    archive.append_dir(&path, entry.path())?;
                }
                left.push(path);
            } else if !left_out {
                archive.append_path_with_name(entry.path(), &path)?;
            }
        }
    }
    archive.into_inner()?.flush()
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
            write(scratch.path(), &dockerfile, &mut bytes).unwrap();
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
