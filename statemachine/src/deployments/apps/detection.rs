//! Language detection: what a deploy adds to the declaration of an app.
//!
//! The spec of a release has the detected values in its ordinary fields, so the code that runs a release treats both alike.
//! [`Detection`] records which fields were filled in, so that the declaration can be recovered.

use super::container::{self, refuse};
use super::{COMMAND_BYTES_MAX, Name, PATH_BYTES_MAX, Refusal, Site, Spec};
use crate::core::check_length;
use crate::deployments::builds::Plan;
use crate::log::system::FEATURE_LEVEL_MAX;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The variable among the inputs of a build that names the app's subdirectory of the source.
pub const DIRECTORY: &str = "ONWARD_DIRECTORY";
const SYSTEM_PACKAGES_MAX: usize = 64;
const LANGUAGES: [&str; 6] = ["python", "node", "go", "rust", "ruby", "php"];

/// What a node detected in the source of a release. Fields that the app declares are `None`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Detection {
    pub dockerfile: Option<String>,
    pub base_image: Option<String>,
    pub run: Option<String>,
    pub site: Option<Site>,
    /// `None` if the source needs no language runtime from Onward.
    pub plan: Option<Plan>,
    /// Default variables at run time.
    pub env: BTreeMap<String, String>,
    /// The kinds of add-on that the source has a client library for.
    pub clients: Vec<String>,
    /// Lines for the person who deploys.
    pub summary: Vec<String>,
}

impl Spec {
    /// Whether only a deploy can determine if the app runs in a container.
    pub fn needs_detection(&self) -> bool {
        self.detect && self.lineage.detection.is_none() && !self.is_contained() && !self.is_group()
    }

    /// The detected build plan of a release.
    pub fn plan(&self) -> Option<&Plan> {
        self.lineage.detection.as_ref()?.plan.as_ref()
    }

    /// Fills in the fields that the app does not declare, replacing any earlier detection.
    pub fn with_detection(self, mut detection: Detection) -> Spec {
        let mut spec = self.without_detection();
        if spec.is_contained() {
            detection.dockerfile = None;
            detection.base_image = None;
        }
        if !spec.run.is_empty() || spec.site.is_some() {
            detection.run = None;
            detection.site = None;
        }
        let container = &mut spec.container;
        container.dockerfile = container.dockerfile.take().or(detection.dockerfile.clone());
        container.base_image = container.base_image.take().or(detection.base_image.clone());
        spec.run = detection.run.clone().unwrap_or(spec.run);
        spec.site = spec.site.or(detection.site.clone());
        spec.lineage.detection = Some(Box::new(detection));
        spec
    }

    /// The spec as the app declared it.
    pub fn without_detection(mut self) -> Spec {
        let Some(detection) = self.lineage.detection.take() else {
            return self;
        };
        if detection.dockerfile.is_some() {
            self.container.dockerfile = None;
        }
        if detection.base_image.is_some() {
            self.container.base_image = None;
        }
        if detection.run.is_some() {
            self.run.clear();
        }
        if detection.site.is_some() {
            self.site = None;
        }
        self
    }

    /// Checks the container settings, such as volumes, that were accepted before it was known how the app runs.
    pub fn check_detected(&self) -> Result<(), Refusal> {
        container::check(self, FEATURE_LEVEL_MAX)
    }
}

fn check_overrides(spec: &Spec) -> Result<(), Refusal> {
    for (field, is_set) in [
        ("runtime", !spec.runtime.is_empty()),
        ("install", spec.install.is_some()),
    ] {
        if is_set && (!spec.detect || spec.container.dockerfile.is_some()) {
            return refuse(
                field,
                "requires `detect: true`, and does not apply to a Dockerfile",
            );
        }
    }
    if let Some(command) = &spec.install {
        check_length("install", command, COMMAND_BYTES_MAX)?;
        if command.contains('\0') {
            return refuse("install", "must not contain a NUL character");
        }
    }
    for (language, version) in &spec.runtime {
        let is_version = version.split('.').count() <= 3
            && version
                .split('.')
                .all(|part| (1..=4).contains(&part.len()) && part.bytes().all(|it| it.is_ascii_digit()));
        if !LANGUAGES.contains(&language.as_str()) || !is_version {
            let rule = format!(
                "`{:.40}: {:.40}` is not a language ({}) with a version number, such as `python: 3.12`",
                language.escape_debug().to_string(),
                version.escape_debug().to_string(),
                LANGUAGES.join(", ")
            );
            return refuse("runtime", &rule);
        }
    }
    if !spec.runtime.is_empty() && spec.container.base_image.is_some() {
        return refuse(
            "runtime",
            "cannot be combined with `base_image`, which provides the language",
        );
    }
    Ok(())
}

pub(super) fn check(name: &Name, spec: &Spec) -> Result<(), Refusal> {
    check_overrides(spec)?;
    let is_of_other_app = spec.source.pushed_to().is_some_and(|other| other != *name);
    if spec.apply_manifest == Some(true)
        && (spec.source.image().is_some() || is_of_other_app || spec.service.is_some())
    {
        return refuse(
            "apply_manifest",
            "requires an app with its own repository or archive; remove it",
        );
    }
    if spec.source.image().is_some() && (spec.detect || spec.directory.is_some()) {
        let field = if spec.detect { "detect" } else { "directory" };
        return refuse(
            field,
            "requires source code, but the app is deployed from an image; remove it",
        );
    }
    if let Some(directory) = &spec.directory {
        check_length("directory", directory, PATH_BYTES_MAX)?;
        if !container::is_relative_path(directory) {
            return refuse(
                "directory",
                "must be a relative path within the source, such as `services/api`",
            );
        }
    }
    let packages = &spec.system_packages;
    if !packages.is_empty() && !spec.detect {
        return refuse(
            "system_packages",
            "requires `detect: true`; in a Dockerfile, install packages with RUN",
        );
    }
    if packages.len() > SYSTEM_PACKAGES_MAX {
        let rule = format!(
            "too many packages: {} (maximum {SYSTEM_PACKAGES_MAX})",
            packages.len()
        );
        return refuse("system_packages", &rule);
    }
    for package in packages {
        check_length("system package", package, 128)?;
        let is_valid = package.starts_with(|first: char| first.is_ascii_alphanumeric())
            && package
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "+-._".contains(c));
        if !is_valid {
            let rule = format!("`{}` is not a valid package name", package.escape_debug());
            return refuse("system_packages", &rule);
        }
    }
    Ok(())
}
