//! `/v1/netbox`: synchronization from NetBox on request.

use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Nothing;
use crate::server::problem::{NETBOX_DISABLED, NETBOX_FAILED, PLAN_STALE, Problem};
use crate::server::request::{Call, MaybeJson, Params};
use crate::wire::manifest::Difference;
use crate::wire::netbox::{Change, Plan, Synchronize};
use onward_node::{SyncChange, SyncPlan};
use onward_statemachine::Command;
use sha2::{Digest, Sha256};

endpoints! {
    tag "machines";

    /// Compare NetBox with the registered machines
    NETBOX_PLAN => plan,
        All(Write, Machine), answer<Plan>;

    /// Update the machines from NetBox atomically
    NETBOX_SYNC => sync,
        All(Write, Machine), writes, body<Synchronize>, answer<Plan>;
}

async fn fetch(app: &App) -> Result<SyncPlan, Problem> {
    let plan = match &app.dependencies.netbox {
        Some(netbox) => netbox
            .plan()
            .await
            .map_err(|error| NETBOX_FAILED.because(error.to_string()))?,
        None => None,
    };
    plan.ok_or_else(|| {
        NETBOX_DISABLED.because("NetBox is not configured; see `onward settings explain netbox`")
    })
}

fn wire_plan(plan: &SyncPlan) -> Plan {
    let difference = |(field, from, to)| Difference {
        field,
        from,
        to,
        diff: None,
    };
    let change = |change: SyncChange| Change {
        kind: change.kind.to_owned(),
        name: change.name,
        new: change.is_new,
        fields: change.fields.into_iter().map(difference).collect(),
    };
    let changes = Vec::from_iter(plan.changes.iter().cloned().map(change));
    let digest = Sha256::digest(serde_json::to_vec(&changes).expect("wire types are JSON"));
    Plan {
        digest: digest[..16].iter().map(|byte| format!("{byte:02x}")).collect(),
        changes,
        unchanged: plan.unchanged,
        warnings: plan.warnings.clone(),
    }
}

async fn plan(app: App, Params(Nothing): Params<Nothing>) -> Answer {
    let plan = fetch(&app).await?;
    ReadResult {
        value: wire_plan(&plan),
        revision: plan.revision,
        age_ms: None,
    }
    .answer()
}

async fn sync(app: App, call: Call, MaybeJson(request): MaybeJson<Synchronize>) -> Answer {
    let plan = fetch(&app).await?;
    let value = wire_plan(&plan);
    if plan.commands.is_empty() {
        return ReadResult {
            value,
            revision: plan.revision,
            age_ms: None,
        }
        .answer();
    }
    if request.digest.is_some_and(|digest| digest != value.digest) {
        return Err(PLAN_STALE
            .because("NetBox or the machines have changed since the plan was made; review the new plan"));
    }
    app.propose(call, Command::Batch(plan.commands))
        .await?
        .answer_with(&value)
}
