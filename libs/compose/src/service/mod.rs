//! Translates a service into the `spec` of an app. Each step takes the keys that it uses.

mod build;
mod environment;
pub(crate) mod keys;
mod lifecycle;
mod mounts;
mod ports;
mod units;

use crate::node::{self, Node};
use crate::project::Translation;
use crate::report::Result;
use onward_api_client::wire::latest::apps::Spec;
use onward_api_client::yaml;
use serde_json::{Value, json};
use std::collections::BTreeSet;

struct Service<'a, 'b> {
    project: &'a mut Translation<'b>,
    name: &'a str,
    /// The keys that no step has taken yet.
    rest: Node,
    spec: Value,
}

/// Errors are added to the project, so that the user sees all of them at once.
pub(crate) fn translate(project: &mut Translation<'_>, name: &str) -> Value {
    let mut service = Service {
        rest: project.services[name].clone(),
        spec: json!({"service": {"group": project.name, "name": name}, "protocol": "tcp", "uses": []}),
        project,
        name,
    };
    let steps = [
        Service::source,
        Service::names,
        Service::process,
        Service::resources,
        Service::order,
        Service::restart,
        Service::init,
        Service::health,
        Service::ports,
        Service::environment,
        Service::mounts,
        Service::placeholders,
        Service::extension,
    ];
    let errors = Vec::from_iter(steps.iter().filter_map(|step| step(&mut service).err()));
    let Service {
        project, rest, spec, ..
    } = service;
    // A step that has failed leaves valid keys behind.
    if errors.is_empty() {
        project.account_for(&rest, &keys::SERVICE);
    }
    project.errors.extend(errors);
    spec
}

/// An absolute path without `.`, `..` or repeated slashes.
pub(crate) fn container_path(text: &str) -> String {
    let mut parts = Vec::new();
    for part in text.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    format!("/{}", parts.join("/"))
}

/// Adds the fields in `x-onward` to a `spec`.
pub(crate) fn add_extension(spec: &mut Value, extension: &Node) -> Result {
    if extension.is_null() {
        return Ok(());
    }
    overlay(spec, extension, false);
    yaml::read::<Spec>(spec)
        .map(drop)
        .map_err(|why| extension.at.note(format!("x-onward: {why}")))
}

fn overlay(value: &mut Value, node: &Node, is_text: bool) {
    match &node.value {
        node::Value::Null => *value = Value::Null,
        node::Value::Text(text) => {
            let typed = serde_json::from_str(text)
                .ok()
                .filter(|it: &Value| !is_text && (it.is_u64() || it.is_boolean()));
            *value = typed.unwrap_or_else(|| json!(text));
        }
        node::Value::List(items) => {
            *value = vec![Value::Null; items.len()].into();
            for (index, item) in items.iter().enumerate() {
                overlay(&mut value[index], item, is_text);
            }
        }
        node::Value::Map(map) => {
            if !value.is_object() {
                *value = json!({});
            }
            for (key, item) in map {
                overlay(
                    &mut value[key],
                    item,
                    is_text || ["env", "build_env", "command", "run"].contains(&key.as_str()),
                );
            }
        }
    }
}

/// Compose splits a command as a shell does, but runs none.
fn words(node: &Node) -> Result<Vec<String>> {
    let Some(text) = node.as_text() else {
        return node.texts();
    };
    shlex::split(text).ok_or_else(|| node.at.note("the command has an unclosed quote"))
}

impl Service<'_, '_> {
    /// The service with all its keys.
    fn written(&self) -> &Node {
        &self.project.services[self.name]
    }

    fn names(&mut self) -> Result {
        let mut aliases = BTreeSet::from_iter(self.rest.take_text("container_name")?);
        if let Some(hostname) = self.rest.take_text("hostname")?.filter(|it| !it.is_empty()) {
            self.spec["container"]["hostname"] = json!(hostname);
            aliases.insert(hostname);
        }
        for mut endpoint in self.rest.take_map("networks")?.into_values() {
            aliases.extend(endpoint.take("aliases").unwrap_or_default().texts()?);
            self.project.account_for(&endpoint, &keys::ENDPOINT);
        }
        for link in self
            .project
            .services
            .values()
            .flat_map(|other| other.get("links").items())
        {
            aliases.extend(
                link.text()?
                    .strip_prefix(&format!("{}:", self.name))
                    .map(str::to_owned),
            );
        }
        aliases.retain(|alias| !alias.is_empty() && alias != self.name);
        if !aliases.is_empty() {
            self.spec["service"]["aliases"] = json!(aliases);
        }
        for (name, address) in self.rest.take_map("extra_hosts")? {
            match address.text()? {
                "host-gateway" => self.project.warn(
                    &address.at,
                    format!("`{name}` is not defined: apps get no access to the host"),
                ),
                text => self.spec["container"]["extra_hosts"][name] = json!(text.trim_matches(['[', ']'])),
            }
        }
        Ok(())
    }

    fn process(&mut self) -> Result {
        for key in ["entrypoint", "command", "cap_drop"] {
            if let Some(node) = self.rest.take(key) {
                let mut words = words(&node)?;
                if words == [""] {
                    words.clear();
                }
                self.spec["container"][key] = json!(words);
            }
        }
        for key in ["user", "stop_signal"] {
            if let Some(text) = self
                .rest
                .take_text(key)?
                .filter(|it| !matches!(it.as_str(), "" | ":"))
            {
                self.spec["container"][key] = json!(text);
            }
        }
        for key in ["read_only", "stdin_open"] {
            if self.rest.take_flag(key)? == Some(true) {
                self.spec["container"][key] = json!(true);
            }
        }
        if let Some(path) = self.rest.take_text("working_dir")? {
            self.spec["container"]["working_dir"] = json!(container_path(&path));
        }
        if let Some(size) = self.rest.take("shm_size") {
            self.spec["container"]["shm_mib"] = json!(size.mebibytes()?);
        }
        if let Some(period) = self.rest.take("stop_grace_period") {
            self.spec["stop_grace_ms"] = json!(u64::from(period.seconds()?) * 1000);
        }
        Ok(())
    }

    fn resources(&mut self) -> Result {
        let mut deploy = self.rest.take("deploy").unwrap_or_default();
        let mut resources = deploy.take("resources").unwrap_or_default();
        for (key, field, memory, cpus) in [
            (
                "limits",
                "resources",
                self.rest.take("mem_limit"),
                self.rest.take("cpus"),
            ),
            ("reservations", "reserve", self.rest.take("mem_reservation"), None),
        ] {
            let mut amounts = resources.take(key).unwrap_or_default();
            let memory = amounts
                .take("memory")
                .or(memory)
                .map(|it| it.mebibytes())
                .transpose()?;
            let cpus = amounts
                .take("cpus")
                .or(cpus)
                .map(|it| it.millicores())
                .transpose()?;
            for (name, amount) in [("memory_mib", memory), ("cpu_milli", cpus)] {
                if let Some(amount @ 1..) = amount {
                    self.spec[field][name] = json!(amount);
                }
            }
            self.project.account_for(&amounts, &keys::RESOURCES);
        }
        let replicas: u32 = deploy
            .take("replicas")
            .or(self.rest.take("scale"))
            .map_or(Ok(1), |it| it.number())?;
        // Compose stops a container before it starts the next, and schedulers and databases rely on that.
        self.spec["single"] = json!(replicas == 1);
        if replicas > 1 {
            self.spec["replicas"] = json!(replicas);
        }
        self.project.account_for(&resources, &keys::NONE);
        self.project.account_for(&deploy, &keys::DEPLOY);
        Ok(())
    }

    fn extension(&mut self) -> Result {
        let extension = self.rest.get("x-onward");
        if !extension.get("routes").items().is_empty() {
            self.spec["protocol"] = json!("http");
        }
        add_extension(&mut self.spec, extension)
    }
}
