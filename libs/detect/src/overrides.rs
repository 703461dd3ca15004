//! Applies the runtime versions and the commands that an app declares.

use crate::shell::quote;
use crate::{Detected, Install, Language, Requirement, python};
use std::collections::BTreeMap;

pub(crate) const MIGRATIONS_NOTE: &str = "Django migrations do not run automatically.";

impl Detected {
    /// Withdraws the advice to add a release command.
    pub fn note_release_command(&mut self) {
        self.notes.retain(|note| !note.starts_with(MIGRATIONS_NOTE));
    }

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
