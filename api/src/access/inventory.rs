//! Every credential that the cluster knows of, with its owner, and how it is replaced.

use super::invitations;
use crate::convert::time;
use crate::deployments::pushes::hook::is_concerned;
use crate::server::access::{Kind, Verb};
use crate::wire::credentials as wire;
use onward_access::AuthorizedView;
use onward_node::alarms::SiteAlarm;
use onward_statemachine::access::{self, Objects};
use onward_statemachine::deployments::agents::{self, kubernetes};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::{addons, pushes};
use onward_statemachine::dns::zones;
use onward_statemachine::secrets::{self, seeds};
use onward_statemachine::teams::{self, Object, Owned};
use onward_statemachine::{Fault, Millis, NodeId, Revision, View, certificates, every, journal};
use std::collections::BTreeMap;

/// The number of rows read at a time.
const PAGE: usize = 1000;

#[derive(Debug, Clone)]
pub(super) enum Which {
    Token(String),
    Session(String),
    Invitation(String),
    ClusterKeys,
    RecoveryKey,
    AgentKey(NodeId),
    Secret(String),
    AddonPassword(addons::Id),
    WebhookSecret(Name),
    CertificateKey { name: String, is_ordered: bool },
    AcmeAccountKey,
    KubernetesToken(String),
    DnssecKey(String),
    TsigKey(String),
    TangKeys,
}

impl Which {
    /// Its kind, its name, and the command that replaces or revokes it.
    fn describe(&self) -> (&'static str, String, String) {
        let named = |kind, name: &dyn ToString, command: &str| {
            let name = name.to_string();
            (kind, name.clone(), format!("{command} {name}"))
        };
        let only = |kind, command: &str| (kind, String::new(), command.to_owned());
        match self {
            Which::Token(name) => named("token", name, "token revoke"),
            Which::Session(name) => named("session", name, "token revoke"),
            Which::Invitation(id) => named("invitation", id, "invitation revoke"),
            Which::ClusterKeys => only("cluster_keys", "credential rotate"),
            Which::RecoveryKey => only("recovery_key", "secret rotate-key"),
            Which::AgentKey(node) => named("agent_key", node, "node invite --replaces"),
            Which::Secret(name) => named("secret", name, "secret put"),
            Which::AddonPassword(addons::Id { app, kind }) => (
                "addon_password",
                format!("{app}/{kind}"),
                format!("addon rotate-password {app} {kind}"),
            ),
            Which::WebhookSecret(app) => named("webhook_secret", app, "app webhook --rotate"),
            Which::CertificateKey {
                name,
                is_ordered: true,
            } => named("certificate_key", name, "https renew"),
            Which::CertificateKey { name, .. } => named("certificate_key", name, "https put"),
            Which::AcmeAccountKey => only("acme_account_key", "credential rotate"),
            Which::KubernetesToken(name) => named("kubernetes_token", name, "kubernetes add"),
            Which::DnssecKey(zone) => named("dnssec_key", zone, "dns zone rollover"),
            Which::TsigKey(name) => named("tsig_key", name, "dns key remove"),
            Which::TangKeys => only("tang_keys", "machine rotate-disk-keys"),
        }
    }

    fn after_restore(&self) -> &'static str {
        match self {
            Which::Token(_) | Which::Session(_) => "suspended until `onward recovery resume tokens`",
            Which::Invitation(_) | Which::AgentKey(_) => "as in the backup",
            Which::ClusterKeys => "as in the backup, unless you pass --new-ca",
            Which::RecoveryKey => "the backup's key stays in use",
            Which::Secret(_)
            | Which::AddonPassword(_)
            | Which::WebhookSecret(_)
            | Which::CertificateKey { .. }
            | Which::AcmeAccountKey
            | Which::KubernetesToken(_)
            | Which::DnssecKey(_)
            | Which::TsigKey(_)
            | Which::TangKeys => "as in the backup; lost without the recovery key",
        }
    }

    /// The object of a team that it is part of.
    fn object(&self) -> Option<Object> {
        match self {
            Which::Secret(name) => Some(Object::new(Owned::Secret, name)),
            Which::AddonPassword(addons::Id { app, .. }) | Which::WebhookSecret(app) => {
                Some(Object::new(Owned::App, &app.0))
            }
            _ => None,
        }
    }

    pub(super) fn is_visible(&self, view: &AuthorizedView<'_>) -> bool {
        match self {
            Which::Token(name) | Which::Session(name) => view.may_read(Kind::Token, name.as_bytes()),
            Which::Secret(name) => view.may_read(Kind::Secret, name.as_bytes()),
            Which::AddonPassword(addons::Id { app, .. }) | Which::WebhookSecret(app) => {
                view.may_read(Kind::App, app.0.as_bytes())
            }
            _ => view.grants().allow(Verb::Read, Kind::Invitation, Objects::ONLY),
        }
    }
}

pub(super) struct Credential {
    pub(super) which: Which,
    /// When it got its present value.
    changed: Option<Revision>,
    expires: Option<Millis>,
    pub(super) is_exposed: bool,
}

impl Credential {
    fn new(which: Which, changed: Option<Revision>, is_exposed: bool) -> Self {
        Credential {
            which,
            changed,
            expires: None,
            is_exposed,
        }
    }

    pub(super) fn shown(&self, view: &dyn View) -> Result<wire::Credential, Fault> {
        let (kind, name, mut command) = self.which.describe();
        let (mut owner, mut last_used) = (None, None);
        if let Which::Token(token) | Which::Session(token) = &self.which {
            let roles = access::token(view, token)?
                .map(|row| row.roles)
                .unwrap_or_default();
            let team = roles.iter().find_map(|role| access::team_of_role(role));
            let person = access::owner_of(view, token)?.map(|owner| owner.person);
            owner = person.or(team.map(|(team, _)| format!("team:{team}")));
            last_used = access::last_used(view, token)?;
        } else if let Some(object) = self.which.object() {
            let team = Some(teams::owner(view, &object)?.team).filter(|team| team != teams::DEFAULT);
            if let Some(team) = team.as_ref().filter(|_| object.kind == Owned::Secret) {
                command += &format!(" --team {team}");
            }
            owner = team.map(|team| format!("team:{team}"));
        }
        let record = self
            .changed
            .map(|revision| journal::at(view, revision))
            .transpose()?;
        Ok(wire::Credential {
            kind: kind.to_owned(),
            name,
            owner,
            changed: self.changed.map(|revision| revision.0),
            changed_at: record.flatten().map(|record| time(record.at)),
            last_used: last_used.map(time),
            expires: self.expires.map(time),
            exposed: self.is_exposed,
            replace_with: format!("onward {command}"),
            after_restore: self.which.after_restore().to_owned(),
        })
    }
}

pub(super) fn all(view: &dyn View, now: Millis) -> Result<Vec<Credential>, Fault> {
    let mut all = issued(view, now)?;
    all.extend(sealed(view)?);
    all.extend(derived(view)?);
    Ok(all)
}

/// The cluster's own keys, and the credentials of which it stores only a hash.
fn issued(view: &dyn View, now: Millis) -> Result<Vec<Credential>, Fault> {
    let mut found = Vec::new();
    let mut add = |which, changed, expires| {
        found.push(Credential {
            expires,
            ..Credential::new(which, changed, false)
        });
    };
    for token in every(|after| access::tokens(view, after, PAGE)) {
        let (name, token) = token?;
        let which = if access::identity(view, &name)?.is_some() {
            Which::Session(name)
        } else {
            Which::Token(name)
        };
        add(which, Some(token.created), token.expires);
    }
    for (_, invitation) in invitations::open(view, now)? {
        let expires = Millis(invitation.expires.0.timestamp_millis() as u64);
        add(Which::Invitation(invitation.id), None, Some(expires));
    }
    for node in agents::list(view)?.into_keys() {
        if kubernetes::get(view, node)?.is_none() {
            add(Which::AgentKey(node), None, None);
        }
    }
    if let Some(key) = secrets::sealing_key(view)? {
        let renewal = access::last_key_renewal(view)?.map(|it| it.revision);
        found.push(Credential::new(Which::ClusterKeys, renewal, false));
        found.push(Credential::new(
            Which::RecoveryKey,
            Some(key.created),
            Some(key.created) < renewal,
        ));
    }
    Ok(found)
}

/// The credentials that the cluster's keys decrypt, and that have no alarm of their own.
fn sealed(view: &dyn View) -> Result<Vec<Credential>, Fault> {
    let renewal = access::last_key_renewal(view)?.map(|it| it.revision);
    let since = |which, changed| Credential::new(which, Some(changed), Some(changed) < renewal);
    let mut found = Vec::new();
    for secret in every(|after| secrets::list(view, after, PAGE)) {
        let (name, secret) = secret?;
        if let Some(cluster) = name.strip_prefix(kubernetes::SECRETS) {
            found.push(since(Which::KubernetesToken(cluster.to_owned()), secret.modified));
        } else if !name.starts_with(secrets::KEPT) {
            found.push(since(Which::Secret(name), secret.modified));
        }
    }
    for (id, addon) in addons::list(view)? {
        if addon.has_been_ready() && !addon.is_removing() {
            let changed = addons::rotation(view, &id)?.done.unwrap_or(addon.created);
            found.push(since(Which::AddonPassword(id), changed));
        }
    }
    for app in every(|after| apps::list(view, after, PAGE)) {
        let (name, app) = app?;
        if is_concerned(&app.spec) && app.spec.delivery.parent.is_none() && !app.deleting {
            let changed = pushes::webhook_since(view, &name, app.created)?;
            let seed = seeds::CERTIFICATES;
            let is_exposed = seed.is_exposed(view, seed.newest_at(view, changed)?)?;
            found.push(Credential::new(
                Which::WebhookSecret(name),
                Some(changed),
                is_exposed,
            ));
        }
    }
    let account = certificates::issuers(view)?.account.map(|it| it.directory);
    let mut is_account_used = false;
    for (name, row) in certificates::list(view, None, usize::MAX)?.items {
        if let Some(issued) = &row.issued {
            is_account_used |= account.is_some() && issued.directory == account;
            let changed = certificates::key_since(view, &name, &row)?;
            let is_ordered = issued.directory.is_some();
            found.push(Credential {
                expires: Some(issued.ends),
                ..since(Which::CertificateKey { name, is_ordered }, changed)
            });
        }
    }
    if is_account_used {
        found.push(Credential::new(
            Which::AcmeAccountKey,
            certificates::account_key_since(view)?,
            certificates::is_account_exposed(view)?,
        ));
    }
    Ok(found)
}

/// The keys of DNS and of encrypted disks, which derive from seeds.
fn derived(view: &dyn View) -> Result<Vec<Credential>, Fault> {
    let mut found = Vec::new();
    for zone in every(|after| zones::list(view, after, PAGE)) {
        let (name, zone) = zone?;
        let keys = zone.signing.iter().flat_map(|signing| &signing.keys);
        if let Some(oldest) = keys.map(zones::SigningKey::generation).min() {
            let is_exposed = seeds::DNS.is_exposed(view, oldest)?;
            found.push(Credential::new(
                Which::DnssecKey(name.to_string()),
                None,
                is_exposed,
            ));
        }
    }
    for key in every(|after| zones::keys(view, after, PAGE)) {
        let (name, key) = key?;
        // An imported key is listed as its secret.
        if key.secret.is_none() {
            let is_exposed = seeds::DNS.is_exposed(view, key.generation(view)?)?;
            found.push(Credential::new(
                Which::TsigKey(name.to_string()),
                Some(key.created),
                is_exposed,
            ));
        }
    }
    let generation = seeds::TANG.newest(view)?;
    if let Some(seed) = secrets::get(view, &seeds::TANG.secret(generation))? {
        let is_exposed = seeds::TANG.is_exposed(view, generation)?;
        found.push(Credential::new(Which::TangKeys, Some(seed.modified), is_exposed));
    }
    Ok(found)
}

/// It has only numbers, because its readers may not see the names of teams' objects.
pub(crate) fn alarm(view: &dyn View) -> Result<Option<SiteAlarm>, Fault> {
    if access::last_key_renewal(view)?.is_none() {
        return Ok(None);
    }
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for credential in sealed(view)?.iter().filter(|it| it.is_exposed) {
        *counts
            .entry(credential.which.describe().0.replace('_', " "))
            .or_default() += 1;
    }
    let counts = Vec::from_iter(
        counts
            .iter()
            .map(|(kind, count)| format!("{count} {kind}{}", if *count == 1 { "" } else { "s" })),
    );
    Ok((!counts.is_empty()).then(|| SiteAlarm::CredentialsExposed {
        counts: counts.join(", "),
    }))
}
