//! What a runner learns about add-ons: whether they are ready, and the variables that they provide.

use super::operations::REDACTED;
use super::plan::is_retried;
use super::start::{Situation, Start};
use onward_node::{CallError, Unsealed};
use onward_runner::{AddonReadiness, private_name};
use onward_runner_drivers::process::STOPS_CHILDREN;
use onward_statemachine::deployments::addons::replication::{self, Port};
use onward_statemachine::deployments::addons::{self, Access, Id, Refusal, Service, State};
use onward_statemachine::deployments::apps::{Name, Spec};
use onward_statemachine::deployments::{data, instances};
use onward_statemachine::{Fault, Revision, View, recovery};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The content of an add-on's secret, which is stored as JSON.
#[derive(Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Credentials {
    pub(super) password: String,
    /// What `ensure` printed.
    pub(super) variables: BTreeMap<String, String>,
    /// By which the members of a replicated database recognize each other. The app does not get it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) group_password: String,
    /// The request for a rotation that `password` answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) rotation: Option<Revision>,
    /// The password that the server may still have, until `ensure` has succeeded with the new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) old_password: Option<String>,
}

impl Credentials {
    pub(super) fn parse(secret: &Unsealed) -> Result<Self, CallError> {
        serde_json::from_slice(&secret.0)
            .map_err(|_| CallError::permanent("the secret of an add-on is damaged"))
    }

    /// The variables that every verb of a hook gets.
    pub(super) fn of_hook(&self, service: &Service) -> Vec<(&'static str, String)> {
        let mode = if service.is_external() {
            "external"
        } else {
            "managed"
        };
        let mut variables = vec![
            ("ADDON_MODE", mode.to_owned()),
            ("ADDON_NAME", service.database.clone()),
            ("ADDON_PASSWORD", self.password.clone()),
        ];
        variables.extend(self.old_password.clone().map(|old| ("ADDON_OLD_PASSWORD", old)));
        variables
    }

    /// Replaces the passwords in the output of a hook.
    pub(super) fn redact(&self, text: &str) -> String {
        let passwords = self.old_password.iter().chain([&self.password]);
        passwords.fold(text.to_owned(), |text, password| text.replace(password, REDACTED))
    }
}

/// The state of the add-ons that the rollout which began at a revision requires.
pub(crate) fn readiness(
    view: &dyn View,
    app: &Name,
    spec: &Spec,
    rollout: Revision,
) -> Result<AddonReadiness, Fault> {
    let required = addons::required(view, spec)?;
    let mut rows = BTreeMap::from_iter(addons::of_app(view, app)?);
    rows.retain(|id, row| {
        let is_abandoned = row.service.is_none() && row.failure.is_some() && !required.contains(&id.kind);
        !row.is_removing() && !is_abandoned
    });
    for kind in required {
        let id = Id {
            app: app.clone(),
            kind,
        };
        if !rows.contains_key(&id) {
            return Ok(match addons::check_add(view, &id)? {
                None | Some(Refusal::Removing { .. }) => AddonReadiness::Waiting(id.kind),
                Some(refusal) => AddonReadiness::Failed(refusal.to_string()),
            });
        }
    }
    let mut unready = None;
    for (id, row) in &rows {
        if row.state == State::Creating && !addons::has_variables(view, id, row)? {
            unready = unready.or(Some((id, row)));
        }
    }
    for (id, row) in rows.iter().filter(|_| unready.is_none()) {
        let configuration = addons::configuration(view, id)?;
        if addons::lacks_replicas(view, id, &configuration.applied)? {
            let is_refused = row.requested > rollout && configuration.requested.is_none();
            return Ok(match configuration.error.filter(|_| is_refused) {
                Some(reason) => AddonReadiness::Failed(format!("cannot replicate {id}: {reason}")),
                None => AddonReadiness::Waiting(id.kind.clone()),
            });
        }
    }
    Ok(match unready {
        None => AddonReadiness::Ready(rows.into_keys().map(|id| id.kind).collect()),
        Some((id, row)) => match &row.failure {
            Some(reason) if !is_retried(row, rollout) => {
                AddonReadiness::Failed(format!("cannot create {id}: {reason}"))
            }
            _ => AddonReadiness::Waiting(id.kind.clone()),
        },
    })
}

/// Where the add-on variables of an app come from.
pub(crate) enum Sources {
    /// The add-ons that it uses. A later one overrides the variables of an earlier one.
    Owner(Vec<(Service, Access)>),
    /// It runs this add-on, which is at this private port.
    Service(Service, Option<u16>, Role),
}

pub(crate) enum Role {
    /// With the variables of an add-on that was replicated, if it was.
    Alone(Vec<(&'static str, String)>),
    Member(Vec<(&'static str, String)>),
    Retired,
}

impl Role {
    fn read(view: &dyn View, service: &Name, app: &Name) -> Result<Self, Fault> {
        let shared = replication::ports_of(view, service)?;
        let own = replication::ports_of(view, app)?;
        let variable = |name, port: Option<&u16>| port.map(|port| (name, port.to_string()));
        let mut variables = Vec::from_iter(variable("ADDON_STANDBY_PORT", shared.get(&Port::Standbys)));
        // Only the service app ever runs without the others.
        let group = if app == service {
            replication::working_group(view, app)?
        } else {
            replication::group_of(view, app)?
        };
        let Some((_, group)) = group else {
            if app != service {
                return Ok(Role::Retired);
            }
            let unverified = unverified_groups(view, service)?;
            if !unverified.is_empty() {
                variables.push(("ADDON_UNVERIFIED_GROUPS", unverified));
            }
            return Ok(Role::Alone(variables));
        };
        variables.extend(variable("ADDON_STORE_PORT", shared.get(&Port::Store)));
        variables.extend(variable("ADDON_MEMBER_PORT", own.get(&Port::Postgres)));
        variables.extend(variable("ADDON_PATRONI_PORT", own.get(&Port::Patroni)));
        variables.extend([
            ("ADDON_GROUP", group.formed.to_string()),
            ("ADDON_GROUP_VERSION", group.version.clone()),
            ("ADDON_MEMBER", app.to_string()),
            // A standby whose processes all get the signal may never finish its shutdown.
            (STOPS_CHILDREN, "yes".to_owned()),
        ]);
        if app == service && !group.keys.contains_key(replication::INITIALIZE) {
            variables.push(("ADDON_SEEDS", "yes".to_owned()));
        }
        Ok(Role::Member(variables))
    }
}

/// The groups after which the service app's directory may lack commits that other members have, as `AFTER-BEFORE` ranges of the
/// revision at which they were formed: those that a restore of the cluster has forgotten, and those that did not continue after one.
fn unverified_groups(view: &dyn View, service: &Name) -> Result<String, Fault> {
    let skips = recovery::skips(view)?.into_iter();
    let mut ranges = Vec::from_iter(skips.map(|(continued, shared)| format!("{shared}-{continued}")));
    if let Some(id) = addons::served_by(view, service)? {
        let retired = replication::get(view, &id)?.unwrap_or_default().retired;
        let unverified = retired.iter().filter(|member| !member.is_redundant);
        ranges.extend(unverified.map(|member| format!("0-{}", member.after)));
    }
    Ok(ranges.join(" "))
}

impl Sources {
    pub(crate) fn read(view: &dyn View, app: &Name) -> Result<Self, Fault> {
        if let Some(id) = addons::served_by(view, app)?
            && let Some(row) = addons::get(view, &id)?
            && let Some(service) = row.service
        {
            let port = instances::private_ports_of(view, &service.app)?.map(|ports| ports.port);
            let mut role = Role::read(view, &service.app, app)?;
            let start = Start::choose(Situation {
                is_member: matches!(role, Role::Member(_)),
                state: row.state,
                directories: &data::directories(view, app)?,
                change: data::versions(view, app)?.change(),
                restored: recovery::skips(view)?.into_keys().next_back().unwrap_or_default(),
            });
            if let Role::Alone(variables) | Role::Member(variables) = &mut role
                && !service.is_external()
            {
                variables.extend(start.variables());
            }
            return Ok(Sources::Service(service, port, role));
        }
        let used = addons::used_by(view, app)?.into_iter();
        Ok(Sources::Owner(
            used.filter_map(|(_, row, access)| Some((row.service?, access)))
                .collect(),
        ))
    }

    pub(crate) fn secrets(&self) -> Vec<String> {
        match self {
            Sources::Owner(services) => services.iter().map(|(service, _)| service.secret()).collect(),
            Sources::Service(service, ..) => vec![service.secret()],
        }
    }

    /// `host` replaces the private names of service apps.
    pub(crate) fn variables(
        &self,
        secrets: &BTreeMap<String, Unsealed>,
        host: Option<&str>,
    ) -> Result<BTreeMap<String, String>, CallError> {
        let credentials = |service: &Service| match secrets.get(&service.secret()) {
            Some(secret) => Credentials::parse(secret),
            None => Err(CallError::transient("the secret of an add-on is missing")),
        };
        let mut env = BTreeMap::new();
        match self {
            Sources::Owner(services) => {
                for (service, access) in services {
                    let name = private_name(&service.app);
                    let all = credentials(service)?.variables.into_iter();
                    let variables = Vec::from_iter(
                        all.filter_map(|(variable, value)| Some((access.rename(&variable)?, value))),
                    );
                    // An app that starts without them may fall back to another database.
                    if variables.is_empty() {
                        return Err(CallError::transient("an add-on is getting a new password"));
                    }
                    for (variable, value) in variables {
                        env.insert(variable, value.replace(&name, host.unwrap_or(&name)));
                    }
                }
            }
            Sources::Service(service, port, role) => {
                let credentials = credentials(service)?;
                let (Role::Alone(variables) | Role::Member(variables)) = role else {
                    return Err(CallError::permanent(
                        "the app is no longer a member of its database",
                    ));
                };
                env.extend(
                    variables
                        .iter()
                        .map(|(name, value)| ((*name).to_owned(), value.clone())),
                );
                if let Role::Member(_) = role {
                    env.insert(
                        "ADDON_GROUP_PASSWORD".to_owned(),
                        credentials.group_password.clone(),
                    );
                }
                env.extend(
                    credentials
                        .of_hook(service)
                        .into_iter()
                        .map(|(name, value)| (name.to_owned(), value)),
                );
                if service.is_external() {
                    env.extend(credentials.variables);
                } else {
                    let port =
                        port.ok_or_else(|| CallError::transient("the add-on's server has no private port"))?;
                    env.insert("ADDON_HOST".to_owned(), private_name(&service.app));
                    env.insert("ADDON_PORT".to_owned(), port.to_string());
                    env.extend(host.map(|host| ("ADDON_ADDRESS".to_owned(), host.to_owned())));
                }
            }
        }
        Ok(env)
    }
}
