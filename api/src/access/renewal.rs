//! `/v1/cluster/keys`: renews the keys of the cluster, after a disk with them was stolen.

use super::{derived_keys, invitations};
use crate::deployments::agents;
use crate::secrets::routes::propose_any;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::problem::{KEYS_NOT_RENEWED, NO_KEYS};
use crate::server::request::{Call, Json};
use crate::wire::access::{RenewKeys, RenewedKeys};
use onward_access::{Vault, VaultError};
use onward_statemachine::access::{self, LINEAGE_FEATURE_LEVEL};
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::agents::kubernetes;
use onward_statemachine::{Command, Fault, Millis, NodeId, View, certificates, system};

endpoints! {
    tag "cluster";

    /// Renew the cluster keys without downtime and invalidate the old keys
    CLUSTER_RENEW_KEYS => renew,
        Only(Write, Invitation), logs_who, body<RenewKeys>, answer<RenewedKeys>;
}

async fn renew(app: App, call: Call, Json(body): Json<RenewKeys>) -> Answer {
    let services = &app.dependencies;
    let asked = services.keys.as_ref().zip(services.renewal.as_ref());
    let (keys, renewal) = asked.filter(|_| services.required.get()).ok_or_else(|| {
        NO_KEYS.because("access control is not enabled on this cluster; enable it with `onward secure`")
    })?;
    tracing::info!(actor = %call.actor, without = body.without, "renewing cluster keys");
    let prepared = renewal.prepare(body.without.map(NodeId)).await;
    let is_resumed = prepared.map_err(|error| KEYS_NOT_RENEWED.because(error.to_string()))?;
    let call = Call {
        // A retry seals for different keys, so it is a different command.
        command_id: None,
        ..call
    };
    let (done, recovery_key) = propose_any(&app, call, commit).await?;
    if !renewal.settled().await {
        return Err(KEYS_NOT_RENEWED.because(
            "the secrets were re-encrypted with the new keys, but this server still accepts the old keys; \
             see `onward cluster status -o wide`",
        ));
    }
    if is_resumed && let Some(stolen) = body.without {
        return Err(KEYS_NOT_RENEWED.because(format!(
            "completed an earlier rotation that was interrupted, but its keys may be on node {stolen}'s disk; run the command \
             again to replace them, and to get the recovery key for new backups"
        )));
    }
    let keys = keys.shown();
    let now = services.proposer.now();
    done.answer_with(&RenewedKeys {
        authority: keys.fingerprint(),
        authority_pem: keys.api_authority_pem().to_owned(),
        recovery_key,
        warnings: services.reader.read(|view| warnings(view, now)),
    })
}

/// The commit point of a renewal, and the new recovery key. Invitations end in the same revision, so none of them ever
/// hands out the new keys.
fn commit(vault: &Vault, view: &dyn View) -> Result<(Command, String), VaultError> {
    let (reseal, recovery_key) = vault.renew(view)?;
    let mut command = Command::Secrets(reseal);
    if system::gate(view)?.feature_level >= LINEAGE_FEATURE_LEVEL {
        command = Command::Batch(vec![command, Command::Access(access::Command::NoteKeyRenewal)]);
    }
    Ok((command, recovery_key))
}

/// The credentials in the servers' own secrets. A renewal encrypts them again, but does not change them.
fn exposed_credentials(view: &dyn View) -> Result<Vec<String>, Fault> {
    let mut warnings = Vec::new();
    if !kubernetes::list(view)?.is_empty() {
        warnings.push(
            "the old keys decrypt Onward's credentials for Kubernetes; revoke them there, and run `onward kubernetes add` again"
                .to_owned(),
        );
    }
    let stored = certificates::list(view, None, usize::MAX)?.items;
    if !stored.is_empty() {
        let names = Vec::from_iter(stored.into_iter().map(|(name, _)| name));
        warnings.push(format!(
            "the old keys decrypt the private keys of these certificates; replace each with `onward https renew` or `onward https \
             put`, and revoke the old one at its CA: {}",
            names.join(", ")
        ));
    }
    let databases = Vec::from_iter(
        addons::list(view)?
            .into_iter()
            .map(|(id, _)| format!("{}/{}", id.app, id.kind)),
    );
    if !databases.is_empty() {
        warnings.push(format!(
            "the old keys decrypt the passwords of these add-ons; export, remove, add and import each one that the thief can \
             reach: {}",
            databases.join(", ")
        ));
    }
    Ok(warnings)
}

fn warnings(view: &dyn View, now: Millis) -> Result<Vec<String>, Fault> {
    let mut warnings = agents::warnings_of_renewal(view)?;
    let exposed = derived_keys::dns_alarms(view)?
        .into_iter()
        .chain(derived_keys::tang_alarm(view)?);
    warnings.extend(exposed.map(|alarm| alarm.to_string()));
    warnings.extend(exposed_credentials(view)?);
    if access::last_key_renewal(view)?.is_none() {
        warnings.push(format!(
            "below feature level {LINEAGE_FEATURE_LEVEL}, open invitations stay valid (there are {}), and DNSSEC, TSIG \
             and Tang keys cannot be replaced; finish the upgrade, then rotate the keys again",
            invitations::open(view, now)?.len()
        ));
    }
    Ok(warnings)
}
