//! Static sites: the ingress serves the built files, and nothing of the app runs.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::fields::fields;
use super::types::{Protocol, Spec};
use super::{PATH_BYTES_MAX, Refusal};
use crate::core::check_length;
use crate::deployments::builds::{Inputs, Recipe};
use serde::{Deserialize, Serialize};

fields! {
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Site {
        /// The directory within the built tree, or within the image that a Dockerfile makes.
        pub folder: String => Build,
        /// Whether paths without a file serve the index, as a single-page app needs.
        pub spa: bool => Release,
    }
}

impl Site {
    /// The build inputs of the files that are extracted from the image which `inputs` make.
    pub fn inputs(&self, inputs: &Inputs) -> Inputs {
        Inputs {
            recipe: Recipe::Extract {
                folder: self.folder.clone(),
                image: Box::new(inputs.recipe.clone()),
            },
            ..inputs.clone()
        }
    }
}

pub(super) fn check(spec: &Spec) -> Result<(), Refusal> {
    let Some(site) = &spec.site else { return Ok(()) };
    let refuse = |field: &str, rule: &str| {
        Err(Refusal::Container {
            field: field.to_owned(),
            rule: rule.to_owned(),
        })
    };
    check_length("static", &site.folder, PATH_BYTES_MAX)?;
    let leaves = site.folder.split('/').any(|part| part == "..");
    let outside = site.folder.starts_with('/') && spec.container.dockerfile.is_none();
    if leaves || outside || site.folder.chars().any(char::is_control) {
        return refuse(
            "static",
            "it is a folder within what is built, such as `dist`, or `.` for all of it",
        );
    }
    let Spec { container, .. } = spec;
    for (field, is_set) in [
        ("run", !spec.run.is_empty()),
        ("image", spec.source.image().is_some()),
        ("port", container.port.is_some()),
        ("volumes", !container.volumes.is_empty()),
        ("ports", !spec.ports.is_empty()),
        (
            "resources",
            container.memory_mib.is_some() || container.cpu_milli.is_some(),
        ),
        ("protocol", spec.protocol != Protocol::Http),
    ] {
        if is_set {
            return refuse(field, "a static site runs nothing: leave it out, or `static`");
        }
    }
    Ok(())
}
