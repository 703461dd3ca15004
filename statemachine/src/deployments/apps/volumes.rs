//! The paths of an app's volumes.
//!
//! Texts that this file puts into refusals are frozen: see `compat::wording`.

use super::container::{is_absolute_path, is_relative_path, refuse};
use super::{GROUPS_FEATURE_LEVEL, PATH_BYTES_MAX, Refusal, Spec};
use crate::core::{check_label, check_length};
use crate::deployments::data::SAFEGUARDS_FEATURE_LEVEL;
use std::collections::BTreeSet;
use std::fmt;

const VOLUMES_MAX: usize = 16;
const FILE: &str = "file:";
const HOME: &str = "~/";

/// Where an app has a volume: `uploads`, `/var/lib/app`, `~/.config/app` or `file:app.db`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VolumePath<'a> {
    /// Whether the volume stores one file and its journals, instead of a directory.
    pub is_file: bool,
    /// Whether `path` is relative to `$HOME`, instead of the working directory.
    pub is_in_home: bool,
    pub path: &'a str,
}

impl<'a> VolumePath<'a> {
    pub fn parse(text: &'a str) -> Self {
        let place = text.strip_prefix(FILE).unwrap_or(text);
        VolumePath {
            is_file: text.starts_with(FILE),
            is_in_home: place.starts_with(HOME),
            path: place.strip_prefix(HOME).unwrap_or(place),
        }
    }

    /// Whether only an app outside a container can have this path.
    pub fn is_for_processes(self) -> bool {
        self.is_file || self.is_in_home
    }
}

impl fmt::Display for VolumePath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_file { FILE } else { "" };
        let base = if self.is_in_home { HOME } else { "" };
        write!(f, "{kind}{base}{}", self.path)
    }
}

pub(super) fn check(spec: &Spec, level: u32) -> Result<(), Refusal> {
    let volumes = &spec.container.volumes;
    if volumes.len() > VOLUMES_MAX {
        return refuse("volumes", "an app has at most 16");
    }
    let is_in_app = |path: &String| level >= GROUPS_FEATURE_LEVEL && is_relative_path(path);
    if !volumes.values().all(is_in_app) && !spec.may_be_contained() {
        return refuse(
            "volumes",
            "they are folders of an image; an app without one has $DATA_DIR",
        );
    }
    for (name, path) in volumes {
        check_label("name of a volume", name)?;
        check_length("path of a volume", path, PATH_BYTES_MAX)?;
        if !(is_absolute_path(path) || is_in_app(path)) || path == "/data" {
            return refuse(
                "volumes",
                "each has a name and a folder of the image, as `uploads: /var/www/uploads`; /data lasts anyway",
            );
        }
    }
    let paths: BTreeSet<&String> = volumes.values().collect();
    if paths.len() != volumes.len() {
        return refuse("volumes", "two have the same folder");
    }
    paths
        .into_iter()
        .filter(|path| level >= SAFEGUARDS_FEATURE_LEVEL && is_in_app(path))
        .try_for_each(|path| check_relative(spec, VolumePath::parse(path)))
}

fn check_relative(spec: &Spec, volume: VolumePath<'_>) -> Result<(), Refusal> {
    if !is_relative_path(volume.path) || volume.path == "~" {
        return refuse(
            "volumes",
            "expected a path such as `uploads`, `~/.config/app` or `file:app.db`",
        );
    }
    if volume.is_for_processes() && spec.is_contained() {
        return refuse(
            "volumes",
            "paths that begin with `file:` or `~/` require an app outside a container; name a directory of the image",
        );
    }
    Ok(())
}
