//! `/v1/cluster/keys`: renews the keys of the cluster, after a disk with them was stolen.

use crate::secrets::routes::propose;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::problem::{KEYS_NOT_RENEWED, NO_KEYS};
use crate::server::request::{Call, Json};
use crate::wire::access::{RenewKeys, RenewedKeys};
use onward_statemachine::NodeId;

endpoints! {
    tag "cluster";

    /// Renews the keys of the cluster while it serves: from then on the old ones open nothing
    CLUSTER_RENEW_KEYS => renew,
        Only(Write, Invitation), logs_who, body<RenewKeys>, answer<RenewedKeys>;
}

async fn renew(app: App, call: Call, Json(body): Json<RenewKeys>) -> Answer {
    let services = &app.dependencies;
    let asked = services.keys.as_ref().zip(services.renewal.as_ref());
    let (keys, renewal) = asked
        .filter(|_| services.required.get())
        .ok_or_else(|| NO_KEYS.because("this cluster requires no access: `onward secure` turns it on"))?;
    tracing::info!(actor = %call.actor, without = body.without, "the keys of the cluster are renewed");
    let prepared = renewal.prepare(body.without.map(NodeId)).await;
    prepared.map_err(|error| KEYS_NOT_RENEWED.because(error.to_string()))?;
    let call = Call {
        // A retry seals for different keys, so it is a different command.
        command_id: None,
        ..call
    };
    let (done, recovery_key) = propose(&app, call, |vault, view| vault.renew(view)).await?;
    if !renewal.settled().await {
        return Err(KEYS_NOT_RENEWED.because(
            "the secrets are sealed for new keys, and this server has not put the old ones away yet: `onward cluster status -o \
             wide` says why",
        ));
    }
    let keys = keys.shown();
    done.answer_with(&RenewedKeys {
        authority: keys.fingerprint(),
        authority_pem: keys.api_authority_pem().to_owned(),
        recovery_key,
    })
}
