//! `/v1/credentials`: the inventory, and the rotation of what is exposed.

use super::inventory::{self, Which};
use crate::deployments::pushes::hook;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Now;
use crate::server::problem::Problem;
use crate::server::request::{Call, Fresh, Params};
use crate::wire::credentials::{CredentialRotation, Credentials};
use onward_statemachine::deployments::addons;
use onward_statemachine::{Command, Fault, certificates};

endpoints! {
    tag "access";

    /// List all tokens, passwords and keys, without their secrets
    CREDENTIAL_LIST => list,
        Any(Read), query<Now>, answer<Credentials>;

    /// Replace the add-on passwords, webhook secrets and ACME certificates that the cluster's earlier keys reveal
    CREDENTIAL_ROTATE => rotate,
        Only(Write, Invitation), logs_who, answer<CredentialRotation>;
}

async fn list(app: App, Params(Now { fresh }): Params<Now>) -> Answer {
    let now = app.dependencies.proposer.now();
    let found = app.scan(fresh.0, move |view| {
        let all = inventory::all(view, now)?;
        let shown = all
            .iter()
            .filter(|it| it.which.is_visible(view))
            .map(|it| it.shown(view));
        Ok(Credentials {
            items: shown.collect::<Result<_, _>>()?,
        })
    });
    found.await?.answer()
}

/// Each replacement is a command of its own, so a repeated request continues with what is left.
async fn rotate(app: App, call: Call) -> Answer {
    let now = app.dependencies.proposer.now();
    let mut exposed = app
        .scan(Fresh::default(), move |view| {
            let all = inventory::all(view, now)?.into_iter();
            let exposed = all.filter(|it| it.is_exposed && it.which.is_visible(view));
            exposed
                .map(|it| Ok((it.shown(view)?, it.which)))
                .collect::<Result<Vec<_>, Fault>>()
        })
        .await?;
    let mut rotation = CredentialRotation::default();
    for (shown, which) in std::mem::take(&mut exposed.value) {
        let call = Call {
            command_id: None,
            actor: call.actor.clone(),
        };
        match replace(&app, call, which).await {
            Ok(true) => rotation.rotated.push(shown),
            Ok(false) => rotation.remaining.push(shown),
            Err(problem) => {
                rotation
                    .errors
                    .push(format!("{}: {}", shown.name, problem.0.detail));
                rotation.remaining.push(shown);
            }
        }
    }
    exposed.revision = app.dependencies.reader.stamp().applied;
    exposed.map(|_| rotation).answer()
}

/// Returns `false` for a credential that only a person can replace, because another system must learn of it first.
async fn replace(app: &App, call: Call, which: Which) -> Result<bool, Problem> {
    let command = match which {
        Which::AddonPassword(id) => Command::Addons(addons::Command::RotatePassword { id }),
        Which::WebhookSecret(name) => return hook::replace_secret(app, call, name).await.map(|_| true),
        Which::CertificateKey {
            name,
            is_ordered: true,
        } => Command::Certificates(certificates::Command::Renew { name }),
        // The leader replaces it as soon as it is exposed.
        Which::AcmeAccountKey => return Ok(true),
        Which::Token(_)
        | Which::Session(_)
        | Which::Invitation(_)
        | Which::ClusterKeys
        | Which::RecoveryKey
        | Which::AgentKey(_)
        | Which::Secret(_)
        | Which::CertificateKey { .. }
        | Which::KubernetesToken(_)
        | Which::DnssecKey(_)
        | Which::TsigKey(_)
        | Which::TangKeys => return Ok(false),
    };
    app.propose(call, command).await.map(|_| true)
}
