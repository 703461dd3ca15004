//! Tests of the public interface, on trees in memory.

mod hints;
mod languages;
mod layouts;
mod rules;
mod script;

use crate::{Detected, Tree, detect};
use std::collections::BTreeSet;

type Files<'a> = &'a [(&'a str, &'a str)];

struct Memory<'a>(Files<'a>);

impl Tree for Memory<'_> {
    fn exists(&self, path: &str) -> bool {
        self.read(path).is_some() || !self.list(path).is_empty()
    }

    fn read(&self, path: &str) -> Option<String> {
        let file = self.0.iter().find(|(name, _)| *name == path);
        file.map(|(_, text)| (*text).to_owned())
    }

    fn list(&self, directory: &str) -> Vec<String> {
        let prefix = if directory == "." {
            String::new()
        } else {
            format!("{directory}/")
        };
        let names = self
            .0
            .iter()
            .filter_map(|(name, _)| name.strip_prefix(&prefix)?.split('/').next());
        names
            .map(str::to_owned)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect()
    }
}

/// Detects a tree, and checks what must hold for every result.
fn detected(files: Files<'_>) -> Detected {
    let tree = Memory(files);
    let detected = detect(&tree).unwrap();
    let installs = detected.installs.iter().map(|install| &install.command);
    for command in installs.chain(&detected.build).chain(&detected.run) {
        assert!(!command.contains('\n'), "{command}");
        let status = std::process::Command::new("/bin/sh")
            .args(["-n", "-c", command])
            .status();
        assert!(status.unwrap().success(), "{command}");
    }
    for input in detected.installs.iter().flat_map(|install| &install.inputs) {
        assert!(tree.read(input).is_some(), "{input}");
    }
    detected
}

/// One line for each fact of a result.
fn facts(detected: &Detected) -> String {
    let languages = detected
        .languages
        .iter()
        .map(|found| format!("{}{}", found.language.id(), found.constraint));
    let installs = detected
        .installs
        .iter()
        .map(|install| format!("{}({})", install.tool, install.inputs.join(" ")));
    let site = detected
        .site
        .as_ref()
        .map(|site| format!("{} spa={}", site.directory, site.spa));
    let mut lines = vec![
        format!("languages: [{}]", languages.collect::<Vec<_>>().join(" ")),
        format!("installs: [{}]", installs.collect::<Vec<_>>().join(" ")),
        format!("addons: [{}]", detected.addons.join(" ")),
        format!("env: {:?}", detected.env),
    ];
    for (name, value) in [
        ("framework", &detected.framework),
        ("build", &detected.build),
        ("run", &detected.run),
        ("site", &site),
    ] {
        lines.push(format!("{name}: {}", value.as_deref().unwrap_or("none")));
    }
    lines.extend(detected.installs.iter().map(|install| install.command.clone()));
    lines.extend(detected.notes.iter().cloned());
    lines.join("\n")
}

/// Checks that the facts of each tree contain the expected texts, and none of those that start with `!`.
fn check(cases: &[(Files<'_>, &[&str])]) {
    for (files, expected) in cases {
        let facts = facts(&detected(files));
        for text in *expected {
            let holds = match text.strip_prefix('!') {
                Some(absent) => !facts.contains(absent),
                None => facts.contains(text),
            };
            assert!(holds, "expected {text:?} for {files:?}, but found:\n{facts}");
        }
    }
}
