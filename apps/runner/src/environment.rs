//! The user and the environment variables of apps and builds.
//!
//! Drivers start nothing without a user, and [`Environment::admit`] is the only source of one with an app's private names. A
//! team's policies are therefore applied there, whatever asked for the process.

use crate::Link;
use crate::addon_references;
use crate::disk_guard::Writers;
use crate::failure::Failure;
use crate::platform::Platform;
use crate::private_names::{PrivateNames, name_of, variables_of};
use crate::succession::Succession;
use onward_node::Unsealed;
use onward_runner_drivers::Program;
use onward_runner_host::team_users::TeamUsers;
use onward_runner_host::user::{User, Users};
use onward_statemachine::deployments::apps::{Env, EnvValue, Name, ProcessName, Spec};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The memory for each worker process of a web server, from which `WEB_CONCURRENCY` is derived.
const WORKER_MIB: u32 = 256;

/// The variables that a detected app gets unless it sets them.
fn detected_defaults(spec: &Spec, process: Option<&ProcessName>) -> BTreeMap<String, String> {
    let Some(detection) = spec.lineage.detection.as_ref().filter(|it| it.plan.is_some()) else {
        return BTreeMap::new();
    };
    // Servers otherwise start a worker for each core of the machine, regardless of the app's limit.
    let memory_mib = spec.process(&process.cloned().unwrap_or_default()).memory_mib;
    let workers = memory_mib.map_or(2, |mib| (mib / WORKER_MIB).clamp(1, 8));
    let mut env = detection.env.clone();
    env.insert("WEB_CONCURRENCY".to_owned(), workers.to_string());
    env
}

/// `address` replaces the private name for a user who cannot resolve it.
fn address_variables(app: &Name, address: Option<&String>, port: u16) -> [(String, String); 2] {
    let [host_variable, port_variable] = variables_of(app);
    let host = address.cloned().unwrap_or_else(|| name_of(app));
    [(host_variable, host), (port_variable, port.to_string())]
}

/// What is about to start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Workload {
    /// The team's code, as a process of this machine.
    Process,
    Container,
    /// No code of the team: the node unpacks a source, or serves a static site.
    Files,
    /// A backup or restore command beside a replica. The data must be saved even if the replica predates a policy.
    DataCommand,
}

pub(crate) struct Environment {
    pub(crate) succession: Arc<Succession>,
    pub(crate) link: Arc<dyn Link>,
    pub(crate) platform: Arc<dyn Platform>,
    pub(crate) users: Users,
    pub(crate) teams: TeamUsers,
    pub(crate) writers: Arc<Writers>,
    pub(crate) names: Arc<PrivateNames>,
}

impl Environment {
    /// The user of an app's builds and files.
    pub(crate) async fn user(&self, app: &Name) -> Result<User, Failure> {
        // No code of the app runs on this machine.
        if !self.platform.isolates_apps() {
            return Ok(User::own());
        }
        let settled = self.succession.settle().await;
        settled.map_err(|error| {
            Failure::transient(format!("cannot remove the files of a former team: {error}"))
        })?;
        let default = self.users.ready().await?;
        let assignment = self.link.assignment();
        // An app that was just deleted must not get the user of another team.
        let entry = assignment.catalog.get(app);
        let entry = entry.ok_or_else(|| Failure::transient(format!("app `{app}` not found")))?;
        match &entry.isolation {
            Some(team) => Ok(self.teams.ready(team, default).await?),
            None => Ok(default),
        }
    }

    /// The user as whom a workload starts, unless the app's team may not run it. That user has the team's limits, its network
    /// rules, its temporary directories and its private names.
    pub(crate) async fn admit(&self, app: &Name, workload: Workload) -> Result<User, Failure> {
        if let Some(entry) = self.link.assignment().catalog.get(app)
            && entry.is_containers_only
            && workload == Workload::Process
        {
            return Err(Failure::permanent(format!(
                "team `{}` can build and run apps only in containers; use a Dockerfile or an image, on a node that has a container runtime",
                entry.team
            )));
        }
        let user = self.user(app).await?;
        Ok(self.names.show_to(&self.link.assignment(), app, user).await)
    }

    /// The user of a build outside a container, and the addresses of the apps in `uses`. Those of all apps could change the
    /// results of existing builds.
    pub(crate) async fn of_build(
        &self,
        app: &Name,
        workload: Workload,
    ) -> Result<(BTreeMap<String, String>, User), Failure> {
        let user = self.admit(app, workload).await?;
        let address = (!user.sees_names()).then(|| self.names.address.to_string());
        let assignment = self.link.assignment();
        let mut env = BTreeMap::new();
        if let Some(assigned) = assignment.apps.get(app).filter(|it| it.declared.uses.is_some()) {
            for (other, port) in self.names.used_apps(&assignment, app, &assigned.declared) {
                env.extend(address_variables(&other, address.as_ref(), port));
            }
        }
        Ok((env, user))
    }

    /// The environment and the user of one process of an app, or of a one-off command. The log records that `reader` got the
    /// secrets.
    pub(crate) async fn of_program(
        &self,
        app: &Name,
        spec: &Spec,
        process: Option<&ProcessName>,
        program: &Program,
        reader: String,
    ) -> Result<(BTreeMap<String, String>, User), Failure> {
        let workload = match (program, process) {
            (Program::Image(_), _) => Workload::Container,
            (Program::Site { .. }, Some(_)) => Workload::Files,
            (Program::Site { .. }, None) | (Program::Tree { .. }, _) => Workload::Process,
        };
        let user = self.admit(app, workload).await?;
        let sees_names = user.sees_names() || matches!(program, Program::Image(_));
        let address = (!sees_names).then(|| self.names.address.to_string());
        let mut env = detected_defaults(spec, process);
        for (other, port) in self.names.used_apps(&self.link.assignment(), app, spec) {
            // A server named `redis` would take `REDIS_PORT` for the port that it is to listen on.
            if other == *app && process.is_some_and(ProcessName::is_web) {
                continue;
            }
            env.extend(address_variables(&other, address.as_ref(), port));
        }
        let mut provided = BTreeMap::new();
        if self
            .link
            .assignment()
            .catalog
            .get(app)
            .is_none_or(|entry| entry.uses_addons)
        {
            let addons = self.link.addon_variables(app.clone(), address, reader.clone());
            provided = addons.await.map_err(Failure::transient)?;
        }
        let own = addon_references::expand(&spec.env, &provided).map_err(Failure::permanent)?;
        env.extend(provided);
        // On a node of an earlier release, spooled WAL would fill the disk.
        if self.link.assignment().serves_addon(app) && self.platform.has_directories() {
            env.insert("ADDON_NODE_ARCHIVES".to_owned(), "yes".to_owned());
        }
        env.extend(self.unsealed(app, &own, reader).await?);
        Ok((env, user))
    }

    /// An environment with the values of the secrets that it refers to. The log first records who gets them.
    pub(crate) async fn unsealed(
        &self,
        app: &Name,
        env: &Env,
        reader: String,
    ) -> Result<BTreeMap<String, String>, Failure> {
        let names: BTreeSet<_> = env
            .values()
            .filter_map(EnvValue::secret)
            .map(str::to_owned)
            .collect();
        let values = if names.is_empty() {
            BTreeMap::new()
        } else {
            // Even a missing secret may be created before the next attempt.
            self.link
                .secrets(app.clone(), Vec::from_iter(names), reader)
                .await
                .map_err(Failure::transient)?
        };
        let text = |value: &EnvValue| match value {
            EnvValue::Plain(text) => Ok(text.clone()),
            EnvValue::Secret(name) => {
                let text = values.get(name).cloned().and_then(Unsealed::into_text);
                text.ok_or_else(|| {
                    Failure::transient(format!(
                        "cannot use secret `{name}` as an environment variable: its value is not valid text"
                    ))
                })
            }
        };
        env.iter()
            .map(|(variable, value)| Ok((variable.clone(), text(value)?)))
            .collect()
    }
}
