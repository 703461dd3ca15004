//! Applies the runtime versions and the commands that an app declares.

use crate::shell::quote;
use crate::{Detected, Install, Language, Requirement, python};
use std::collections::BTreeMap;

impl Detected {
    /// `versions` are by [`Language::id`]. A language that was not detected is added.
    pub fn require(&mut self, versions: &BTreeMap<String, String>) {
        for language in Language::ALL {
            let Some(version) = versions.get(language.id()) else {
                continue;
            };
            let requirement = Requirement {
                language,
                constraint: version.clone(),
                file: Some("the app's `runtime` field".to_owned()),
                tested: None,
            };
            if let Some(detected) = self.languages.iter_mut().find(|it| it.language == language) {
                *detected = requirement;
                continue;
            }
            self.languages.push(requirement);
            match language {
                Language::Python => self.path.push(python::BIN.to_owned()),
                Language::Node => self.path.push("node_modules/.bin".to_owned()),
                _ => {}
            }
        }
    }

    /// Replaces all installs. Nothing is known about the command's inputs, so it runs in every build.
    pub fn install_with(&mut self, command: &str) {
        let mut command = format!("/bin/sh -c {}", quote(command));
        if self.path.iter().any(|it| it == python::BIN) {
            command = python::in_new_environment(&command);
        }
        self.installs = vec![Install {
            tool: "the `install` command".to_owned(),
            command,
            inputs: Vec::new(),
            outputs: Vec::new(),
        }];
    }
}
