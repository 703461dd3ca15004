//! Variables, and the secrets among them.

use super::{Service, keys};
use crate::node::Node;
use crate::project::label;
use crate::report::Result;
use crate::variables::coolify::Address;
use crate::variables::secrets::{Secret, is_sensitive};
use onward_formats::secret_placeholder;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::Path;

impl Service<'_, '_> {
    /// A variable without a value has that of the project's variable, if any.
    pub(super) fn value_of(&mut self, name: &str, node: &Node) -> Result<Option<String>> {
        if node.is_null() || Address::parse(name).is_some() && node.text()?.is_empty() {
            return Ok(self.project.loader.variables.get(name));
        }
        node.text().map(|text| Some(text.to_owned()))
    }

    pub(super) fn environment(&mut self) -> Result {
        let mut all = BTreeMap::new();
        for mut file in self
            .rest
            .take("env_file")
            .unwrap_or_default()
            .items()
            .iter()
            .cloned()
        {
            let path = file.require("path")?.path()?;
            let is_raw = file.take_text("format")?.as_deref() == Some("raw");
            let loader = &mut self.project.loader;
            let is_missing = loader.find(&path, &file.at)?.is_none();
            if file.take_flag("required")? == Some(false) && is_missing {
                continue;
            }
            if is_missing && loader.options.is_confined {
                all.extend(self.instead_of_env_file(&path, &file)?);
            } else if is_raw {
                let text = loader.text(&path, &path, &file.at)?.0;
                let pairs = text
                    .lines()
                    .filter(|line| !line.starts_with('#'))
                    .filter_map(|line| line.split_once('='));
                all.extend(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
            } else {
                loader.read_env(&path, &file.at, &mut all)?;
            }
            self.project.account_for(&file, &keys::NONE);
        }
        for (name, node) in self.rest.take_map("environment")? {
            match self.value_of(&name, &node)? {
                Some(value) => all.insert(name, value),
                None => all.remove(&name),
            };
        }
        for (name, value) in all {
            if let Some(secret) = self.secret_of_placeholder(&value) {
                self.spec["secrets"][name] = json!(secret);
            } else if is_sensitive(&name, &value) {
                let secret = self
                    .project
                    .add_secret(&format!("{}.{name}", self.name), Secret::Value(value.into()));
                self.spec["secrets"][name] = json!(secret);
            } else {
                self.spec["env"][name] = json!(value);
            }
        }
        Ok(())
    }

    /// Git usually ignores a file with passwords, so the variables of a pushed project's group take its place.
    fn instead_of_env_file(&mut self, path: &Path, file: &Node) -> Result<Vec<(String, String)>> {
        let loader = &mut self.project.loader;
        let (options, shown, group) = (loader.options, loader.shown(path), &self.project.name);
        let names = options.variables.keys().chain(options.secret_variables.keys());
        let variables =
            Vec::from_iter(names.filter_map(|name| Some((name.clone(), loader.variables.get(name)?))));
        if variables.is_empty() {
            return Err(file.at.note(format!(
                "file {shown} is not in the repository; store its variables with `onward app set {group} --env-file {shown}`"
            )));
        }
        let warning = format!(
            "{shown} is not in the repository, so `{}` gets all variables of app `{group}`",
            self.name
        );
        self.project.warn(&file.at, warning);
        Ok(variables)
    }

    fn secret_of_placeholder(&mut self, text: &str) -> Option<String> {
        let mut secrets = self.project.loader.variables.secrets.iter();
        let (key, secret) = secrets.find(|(key, _)| secret_placeholder(key) == text)?;
        Some(self.project.add_secret(&key.clone(), secret.clone()))
    }

    /// The name in the cluster of an entry in the project's `secrets` or `configs`.
    pub(super) fn secret(&mut self, section: &str, source: &Node) -> Result<String> {
        let name = source.text()?;
        let mut definition = self.project.model.get(section).get(name).clone();
        let value = if let Some(file) = definition.take("file") {
            self.project.loader.bytes(&file.path()?, &file.at)?
        } else if let Some(variable) = definition.take_text("environment")? {
            let value = self.project.loader.variables.get(&variable);
            let value = value.ok_or_else(|| definition.at.note(format!("variable {variable} is not set")))?;
            if let Some(secret) = self.secret_of_placeholder(&value) {
                return Ok(secret);
            }
            value.into()
        } else if definition.take_flag("external")? == Some(true) {
            return Ok(definition.take_text("name")?.unwrap_or_else(|| name.to_owned()));
        } else {
            return Err(source
                .at
                .note(format!("`{name}` is not defined in the top-level `{section}`")));
        };
        Ok(self
            .project
            .add_secret(&format!("_{section}.{name}"), Secret::Value(value)))
    }

    /// Declares the secrets that the service's texts refer to, and replaces the IDs of addresses with apps.
    pub(super) fn placeholders(&mut self) -> Result {
        let mut text = self.spec.to_string();
        for start in ["{{url:", "{{host:"] {
            let ids = Vec::from_iter(
                text.split(start)
                    .skip(1)
                    .filter_map(|rest| Some(rest.split_once("}}")?.0.to_owned())),
            );
            for id in ids.iter().filter(|id| {
                id.chars()
                    .all(|it| it.is_ascii_alphanumeric() || "_-".contains(it))
            }) {
                let app = self.project.app_of(self.service_of_address(id));
                text = text.replace(&[start, id, "}}"].concat(), &[start, &app, "}}"].concat());
            }
        }
        self.spec = serde_json::from_str(&text).expect("only names were replaced");
        for (key, secret) in self.project.loader.variables.secrets.clone() {
            let placeholder = secret_placeholder(&key);
            if ["image", "build_env"].iter().any(|field| {
                self.spec
                    .get(field)
                    .is_some_and(|it| it.to_string().contains(&placeholder))
            }) {
                return Err(self.rest.at.note(format!("variable {key} is a secret, so `image` and `build.args` cannot use it; use `build.secrets`")));
            }
            if text.contains(&placeholder) {
                self.spec["container"]["placeholders"][&key] = json!(self.project.add_secret(&key, secret));
            }
        }
        Ok(())
    }

    /// The service that declares one of Coolify's addresses, or else has its name.
    fn service_of_address(&self, id: &str) -> &str {
        let services = || self.project.services.iter();
        let declares = |node: &Node| {
            node.get("environment")
                .entries()
                .any(|(name, _)| Address::parse(name).is_some_and(|it| it.id == id))
        };
        let found = services()
            .find(|(_, node)| declares(node))
            .or_else(|| services().find(|(name, _)| label(name) == label(id)));
        found.map_or(self.name, |(name, _)| name)
    }
}
