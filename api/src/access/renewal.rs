//! `/v1/cluster/keys`: renews the keys of the cluster, after a disk with them was stolen.

use super::{derived_keys, inventory, invitations};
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
use onward_statemachine::{Command, Fault, Millis, NodeId, View, system};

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
    // The webhook secrets of new apps derive from the newest seed. If this fails, the inventory shows them as exposed.
    if let Some(https) = &services.https
        && let Err(error) = https.keys().prepare().await
    {
        tracing::warn!(error, "cannot create a new seed for webhook secrets");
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

fn warnings(view: &dyn View, now: Millis) -> Result<Vec<String>, Fault> {
    let mut warnings = agents::warnings_of_renewal(view)?;
    let exposed = derived_keys::dns_alarms(view)?
        .into_iter()
        .chain(derived_keys::tang_alarm(view)?)
        .chain(inventory::alarm(view)?);
    warnings.extend(exposed.map(|alarm| alarm.to_string()));
    if access::last_key_renewal(view)?.is_none() {
        warnings.push(format!(
            "below feature level {LINEAGE_FEATURE_LEVEL}, open invitations stay valid (there are {}), and DNSSEC, TSIG \
             and Tang keys cannot be replaced; finish the upgrade, then rotate the keys again",
            invitations::open(view, now)?.len()
        ));
    }
    Ok(warnings)
}
