//! Translates the model of a project: its profiles, its order, and the group with its secrets.

use crate::archives::{Archive, Archives, hex};
use crate::load::Loader;
use crate::node::{Map, Node};
use crate::report::{Errors, Location, Note, Result};
use crate::service::{self, keys};
use crate::variables::secrets::Secret;
use crate::{Options, Project};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};

const SERVICES_MAX: usize = 50;
/// The lengths of a service's lists, whose entries are compared with those of all other services.
const LISTS_MAX: [(&str, usize); 6] = [
    ("volumes", 128),
    ("volumes_from", 8),
    ("tmpfs", 128),
    ("secrets", 128),
    ("configs", 128),
    ("ports", 128),
];
/// The maximum length of a generated name. A team's prefix may be added to it.
const NAME_BYTES_MAX: usize = 48;

/// A DNS label that resembles a name.
pub(crate) fn label(name: &str) -> String {
    name.to_lowercase()
        .replace(|it: char| !it.is_ascii_alphanumeric(), "-")
        .trim_matches('-')
        .to_owned()
}

/// A label that differs for different names.
pub(crate) fn hashed_label(name: &str) -> String {
    label(&format!(
        "{:.39}-{}",
        label(name),
        hex(&Sha256::digest(name)[..4])
    ))
}

/// The same name as a label if that is short enough.
pub(crate) fn short_label(name: &str) -> String {
    if name.len() > NAME_BYTES_MAX {
        hashed_label(name)
    } else {
        label(name)
    }
}

pub(crate) fn source_of(archive: &Archive) -> Value {
    json!({"repository": format!("cluster://{}", archive.name), "ref": archive.digest})
}

pub(crate) struct Translation<'a> {
    pub(crate) loader: Loader<'a>,
    pub(crate) name: String,
    /// The sections other than `services`.
    pub(crate) model: Node,
    /// The services of the active profiles.
    pub(crate) services: Map,
    pub(crate) archives: Archives,
    pub(crate) errors: BTreeSet<Note>,
    /// Whether `restart`, `depends_on` and `init` have the meaning that they have in Compose.
    pub(crate) follows_compose: bool,
    /// The volume for each absolute path of the host.
    pub(crate) host_paths: Map,
    pub(crate) volume_names: BTreeMap<String, String>,
    /// By their names in the cluster, with their keys.
    secrets: BTreeMap<String, (String, Secret)>,
}

fn check_lengths(service: &Node) -> Result {
    for (key, max) in LISTS_MAX {
        let list = service.get(key);
        let count = list.items().len().max(list.entries().count());
        if count > max {
            return Err(list.at.note(format!("too many `{key}`: {count} (maximum {max})")));
        }
    }
    Ok(())
}

pub(crate) fn translate(options: &Options) -> std::result::Result<Project, Errors> {
    let mut loader = Loader::new(options)?;
    let name = loader.name()?;
    let mut model = loader.load()?;
    let services = model.take_map("services")?;
    let mut extension = model.take("x-onward").unwrap_or_default();
    let (host_paths, lifecycle) = (extension.take_map("host_paths")?, extension.take("lifecycle"));
    if let Some(lifecycle) = lifecycle.as_ref().filter(|it| it.as_text() != Some("compose")) {
        return Err(lifecycle.at.note("expected `lifecycle: compose`").into());
    }
    let deployed = &options.deployed;
    let mut project = Translation {
        follows_compose: lifecycle.is_some()
            || !(deployed.has_former_lifecycle || deployed.is_on_former_release),
        host_paths,
        volume_names: deployed.volume_names.clone(),
        loader,
        name,
        model,
        services,
        archives: Archives::default(),
        errors: BTreeSet::new(),
        secrets: BTreeMap::new(),
    };
    project.select(&options.profiles)?;
    project.services.values().try_for_each(check_lengths)?;
    project.check_sections();
    if !project.follows_compose && !deployed.is_on_former_release {
        project.warn(
            &Location::default(),
            "the project keeps the life cycle of Onward 0.3.0: services always restart, and `depends_on` always waits until a \
             service is healthy; to follow Compose, add `x-onward: {lifecycle: compose}` at the top level",
        );
    }
    let mut apps = Vec::new();
    for name in project.order()? {
        let spec = service::translate(&mut project, &name);
        apps.push(json!({"kind": "app", "name": project.app_of(&name), "spec": spec}));
    }
    if !project.errors.is_empty() {
        return Err(Errors(project.errors.into_iter().collect()));
    }
    apps.insert(0, project.group(&apps, &extension)?);
    Ok(Project {
        secrets: project
            .secrets
            .iter()
            .filter_map(|(name, (_, secret))| secret.manifest(name))
            .collect(),
        name: project.name,
        archives: project.archives.all,
        warnings: project.loader.variables.warnings.into_iter().collect(),
        apps,
    })
}

impl Translation<'_> {
    pub(crate) fn warn(&mut self, at: &Location, message: impl Into<String>) {
        self.loader.variables.warnings.insert(at.note(message));
    }

    /// Whether the cluster accepts the fields that 0.3.0 lacks.
    pub(crate) fn has_current_fields(&self) -> bool {
        !self.loader.options.deployed.is_on_former_release
    }

    pub(crate) fn app_of(&self, service: &str) -> String {
        short_label(&format!("{}-{service}", self.name))
    }

    /// Adds a secret to the project, and returns its name in the cluster.
    pub(crate) fn add_secret(&mut self, key: &str, secret: Secret) -> String {
        if let Secret::Existing(name) = secret {
            return name;
        }
        let mut name = format!("{}.{key}", self.name);
        let is_valid = name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it))
            && name.ends_with(char::is_alphanumeric);
        if !is_valid || name.len() > NAME_BYTES_MAX {
            name = hashed_label(&name);
        }
        self.secrets.insert(name.clone(), (key.to_owned(), secret));
        name
    }

    fn select(&mut self, profiles: &[String]) -> Result {
        let listed = self.loader.variables.get("COMPOSE_PROFILES").unwrap_or_default();
        let mut active = Vec::from_iter(profiles.iter().map(String::as_str));
        if active.is_empty() {
            active.extend(listed.split(',').map(str::trim));
        }
        let mut apps = BTreeSet::new();
        for (name, mut service) in std::mem::take(&mut self.services) {
            let own = service.take("profiles").unwrap_or_default().texts()?;
            let counts = [service.get("scale"), service.get("deploy").get("replicas")];
            if !(own.is_empty()
                || active.contains(&"*")
                || own.iter().any(|it| active.contains(&it.as_str())))
            {
                self.warn(
                    &service.at,
                    format!(
                        "service `{name}` is left out, because profile `{}` is not active",
                        own[0]
                    ),
                );
            } else if counts.iter().any(|count| count.as_text() == Some("0")) {
                self.warn(
                    &service.at,
                    format!("service `{name}` is left out, because it has no replicas"),
                );
            } else if apps.insert(self.app_of(&name)) {
                self.services.insert(name, service);
            } else {
                return Err(service.at.note(format!(
                    "two services would become app `{}`; rename one",
                    self.app_of(&name)
                )));
            }
        }
        match self.services.len() {
            0 => Err(self
                .model
                .at
                .at_line(0)
                .note("the project has no active `services`")),
            1..=SERVICES_MAX => Ok(()),
            count => Err(self
                .model
                .at
                .at_line(0)
                .note(format!("too many services: {count} (maximum {SERVICES_MAX})"))),
        }
    }

    fn check_sections(&mut self) {
        let model = self.model.clone();
        self.account_for(&model, &keys::PROJECT);
        for (section, known) in [
            ("volumes", keys::VOLUME),
            ("networks", keys::NETWORK),
            ("secrets", keys::FILE),
            ("configs", keys::FILE),
        ] {
            for (_, definition) in model.get(section).entries() {
                self.account_for(definition, &known);
            }
        }
        let networks =
            |service: &Node| Vec::from_iter(service.get("networks").entries().map(|(name, _)| name.clone()));
        if BTreeSet::from_iter(self.services.values().map(networks)).len() > 1 {
            self.warn(
                &model.get("networks").at,
                "`networks` do not separate services: all of them share the project's one private network",
            );
        }
    }

    /// The active services that one needs, by `depends_on`, `links` or `volumes_from`.
    pub(crate) fn dependencies(&self, service: &Node) -> Result<BTreeSet<String>> {
        let mut named = Vec::from_iter(
            service
                .get("depends_on")
                .entries()
                .map(|(name, node)| (name.as_str(), node)),
        );
        for node in ["links", "volumes_from"]
            .iter()
            .flat_map(|key| service.get(key).items())
        {
            named.extend(node.text()?.split(':').next().map(|name| (name, node)));
        }
        let mut found = BTreeSet::new();
        for (name, node) in named {
            if self.services.contains_key(name) {
                found.insert(name.to_owned());
            } else if node.get("required").as_text() != Some("false") {
                return Err(node.at.note(format!(
                    "service `{name}` is not defined, or its profile is not active"
                )));
            }
        }
        Ok(found)
    }

    fn order(&self) -> Result<Vec<String>> {
        let mut waiting = BTreeMap::new();
        for (name, service) in &self.services {
            waiting.insert(name.clone(), self.dependencies(service)?);
        }
        let mut order = Vec::new();
        while let Some((name, _)) = waiting
            .iter()
            .find(|(_, needs)| needs.iter().all(|it| order.contains(it)))
        {
            order.push(name.clone());
            waiting.retain(|name, _| !order.contains(name));
        }
        match waiting.pop_first() {
            Some((name, _)) => Err(self.services[&name]
                .at
                .note(format!("the dependencies of service `{name}` have a cycle"))),
            None => Ok(order),
        }
    }

    fn group(&mut self, services: &[Value], extension: &Node) -> Result<Value> {
        let text = json!(services).to_string();
        let packed = self
            .archives
            .pack(format!("{}.compose.tar.gz", self.name), |packer| {
                packer.add_bytes("services.json", text.as_bytes())
            });
        let packed = packed
            .map_err(|error| Location::default().note(format!("cannot write a temporary file: {error}")))?;
        let mut spec = json!({"source": source_of(packed), "services": Vec::from_iter(self.services.keys())});
        // The data depends on these, so they must outlive the services.
        for (name, (key, secret)) in &self.secrets {
            if matches!(secret, Secret::Generated { .. }) {
                spec["secrets"][key] = json!(name);
            }
        }
        if !self.volume_names.is_empty() {
            spec["volume_names"] = json!(self.volume_names);
        }
        service::add_extension(&mut spec, extension)?;
        Ok(json!({"kind": "app", "name": self.name, "spec": spec}))
    }
}
