//! Finds the volumes that would keep what a process has written, without covering the app's code.

use super::added_volumes::STARTED;
use super::temporary::{JOURNALS, is_named_like_a_database};
use super::unsaved::may_be_data;
use crate::files::{open, pinned};
use crate::limits::DEPTH_MAX;
use nix::fcntl::OFlag;
use onward_statemachine::deployments::apps::VolumePath;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::SystemTime;

const SUGGESTIONS_MAX: usize = 8;
/// If the app writes more files than this beside its code, their names probably vary.
const FILES_MAX: usize = 3;
/// A volume over such files would keep later deploys from updating them.
const CODE: &str = "py js mjs cjs jsx ts tsx vue svelte php rb erb go rs css scss html htm twig ejs pug";
/// Apps create these again from their code.
const GENERATED: &str = "js mjs css map mo gz br woff woff2 ttf eot";
const GENERATED_DIRECTORIES: &str = "staticfiles dist build .webassets-cache";

/// The paths for `volumes`, for the processes with the directory `home`.
pub fn suggest_volumes(home: &Path) -> BTreeSet<String> {
    let Ok(started) = fs::metadata(home.join(STARTED)).and_then(|it| it.modified()) else {
        return BTreeSet::new();
    };
    let paths = [("app", false), ("home", true)].map(|(base, is_in_home)| {
        let survey = Survey { started, is_in_home };
        survey.visit(&home.join(base), "").paths
    });
    paths.into_iter().flatten().take(SUGGESTIONS_MAX).collect()
}

struct Survey {
    started: SystemTime,
    is_in_home: bool,
}

#[derive(Default)]
struct Contents {
    has_code: bool,
    paths: BTreeSet<String>,
}

impl Survey {
    fn path(&self, path: &str, is_file: bool) -> String {
        let is_in_home = self.is_in_home;
        VolumePath {
            is_file,
            is_in_home,
            path,
        }
        .to_string()
    }

    /// `prefix` is the path of `directory` with a final slash, or empty.
    fn visit(&self, directory: &Path, prefix: &str) -> Contents {
        let mut found = Contents::default();
        let Ok(opened) = open(directory, OFlag::O_DIRECTORY) else {
            return found;
        };
        let (mut files, mut has_link) = (BTreeSet::new(), false);
        for entry in fs::read_dir(pinned(&opened)).into_iter().flatten().flatten() {
            let (Ok(name), Ok(about)) = (entry.file_name().into_string(), entry.metadata()) else {
                continue;
            };
            let path = format!("{prefix}{name}");
            let is_later = |time: std::io::Result<SystemTime>| time.is_ok_and(|at| at > self.started);
            if !may_be_data(path.as_ref()) {
                continue;
            }
            if about.is_symlink() {
                // It may be a volume already.
                has_link |= !is_later(about.modified());
            } else if about.is_dir() {
                if !is_among(GENERATED_DIRECTORIES, &name) && path.split('/').count() < DEPTH_MAX {
                    let inner = self.visit(&entry.path(), &format!("{path}/"));
                    found.has_code |= inner.has_code;
                    found.paths.extend(inner.paths);
                }
            } else if !is_later(about.created()) && !is_later(about.modified()) {
                found.has_code |= is_code(&name);
            } else if is_data(&name, about.len()) {
                files.insert(self.path(database_of(&path), true));
            }
        }
        let is_coverable = !has_link && (!found.has_code || files.len() > FILES_MAX);
        found.has_code |= has_link;
        found.paths.extend(files);
        if let Some(path) = prefix.strip_suffix('/')
            && is_coverable
            && !found.paths.is_empty()
        {
            found.paths = [self.path(path, false)].into();
        }
        found
    }
}

fn is_among(words: &str, word: &str) -> bool {
    words.split(' ').any(|it| it == word)
}

fn has_extension(extensions: &str, name: &str) -> bool {
    name.rsplit_once('.')
        .is_some_and(|(_, it)| is_among(extensions, it))
}

pub(super) fn is_code(name: &str) -> bool {
    // These only keep a web server from listing a directory, or make it a package.
    has_extension(CODE, name) && !["index.php", "index.html", "index.htm", "__init__.py"].contains(&name)
}

fn is_data(name: &str, bytes: u64) -> bool {
    let is_generated = has_extension(GENERATED, name) && !name.contains("config");
    is_named_like_a_database(name.as_ref()) || (bytes > 0 && !is_generated)
}

/// The file that a journal belongs to. Any other path stays as it is.
fn database_of(path: &str) -> &str {
    let mut suffixes = JOURNALS.iter().chain(&["-shm"]);
    suffixes.find_map(|it| path.strip_suffix(it)).unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn volumes_cover_the_written_files_and_no_code() {
        let home = tempfile::tempdir().unwrap();
        let write = |name: &str, at: SystemTime| {
            let path = home.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, "x").unwrap();
            fs::File::open(path).unwrap().set_modified(at).unwrap();
        };
        let now = SystemTime::now();
        let (started, later) = (now + Duration::from_secs(100), now + Duration::from_secs(200));
        for built in [
            "main.py",
            "shop/views.py",
            "public/site.css",
            "public/up/index.html",
            "pages/home.md",
        ] {
            write(&format!("app/{built}"), now);
        }
        write(STARTED, started);
        let written = "app/.secret app/shop/shop.db-wal app/shop/shop.db-shm app/public/up/2027/01/a.png app/pages/new.md \
            app/public/bundle.js app/staticfiles/logo.svg app/out.log home/.config/shop/key home/.cache/x";
        for name in written.split(' ') {
            write(name, later);
        }
        assert_eq!(
            Vec::from_iter(suggest_volumes(home.path())),
            [
                "file:.secret",
                "file:shop/shop.db",
                "pages",
                "public/up",
                "~/.config"
            ]
        );
    }
}
