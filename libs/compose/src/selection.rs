//! Limits a project to some of its services, as `docker compose up SERVICE` does.

use crate::{Deployed, Project};
use serde_json::{Value, json};
use std::collections::BTreeSet;

fn service_name(app: &Value) -> &str {
    app["spec"]["service"]["name"].as_str().unwrap_or_default()
}

/// Whether `text` is among the strings of a document, alone or as the name in `cluster://NAME` or `NAME@SHA256`.
fn mentions(value: &Value, text: &str) -> bool {
    match value {
        Value::String(it) => {
            let name = it.rsplit_once('@').map_or(it.as_str(), |(name, _)| name);
            it == text || name.trim_start_matches("cluster://") == text
        }
        Value::Array(items) => items.iter().any(|it| mentions(it, text)),
        Value::Object(fields) => fields.values().any(|it| mentions(it, text)),
        _ => false,
    }
}

impl Project {
    /// Keeps these services and their dependencies. The other deployed services stay in the group as they are.
    pub fn select(&mut self, names: &[String], deployed: &Deployed) -> Result<(), String> {
        let mut selected = BTreeSet::new();
        let mut left = Vec::from(names);
        while let Some(name) = left.pop() {
            let Some(app) = self.apps[1..].iter().find(|app| service_name(app) == name) else {
                let known = Vec::from_iter(self.apps[1..].iter().map(service_name)).join(", ");
                return Err(format!(
                    "the project has no service `{name}`; it has {known}. For a service in a profile, add `--profile`"
                ));
            };
            if selected.insert(name) {
                let lists =
                    ["depends_on", "starts_after"].map(|field| app["spec"]["service"][field].as_array());
                left.extend(
                    lists
                        .into_iter()
                        .flatten()
                        .flatten()
                        .filter_map(Value::as_str)
                        .map(str::to_owned),
                );
            }
        }
        self.apps
            .retain(|app| app["spec"]["service"].is_null() || selected.contains(service_name(app)));
        self.apps[0]["spec"]["services"] = json!(Vec::from_iter(selected.union(&deployed.services)));
        let is_used = |name: &str| self.apps.iter().any(|app| mentions(app, name));
        self.secrets
            .retain(|secret| secret["name"].as_str().is_some_and(is_used));
        self.archives.retain(|archive| is_used(&archive.name));
        Ok(())
    }
}
