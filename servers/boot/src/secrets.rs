//! Hands the secrets of a boot document to a machine.

use crate::allowance::Bucket;
use crate::http::{GIVE_DEADLINE_MS, Node};
use crate::refusal::Refusal;
use onward_node::{Proposal, Unsealed};
use onward_statemachine::machines::boots::{self, Denial};
use onward_statemachine::machines::netboot::Kind;
use onward_statemachine::machines::progress::Stage;
use onward_statemachine::machines::provisioning;
use onward_statemachine::machines::registry::Machine;
use onward_statemachine::{Actor, Command, Outcome, Reply};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The values of a document's secrets for a booting machine, handed out once per announced boot.
pub(crate) async fn give(
    node: &Node,
    machine: &Machine,
    kind: Kind,
    address: Option<IpAddr>,
    names: Vec<String>,
) -> Result<BTreeMap<String, String>, Refusal> {
    let serial = machine.serial.clone();
    let failed = |reason: String| Refusal::Secrets {
        serial: serial.clone(),
        kind,
        reason,
    };
    if let Some(conflict) = node
        .reader
        .read(|view| provisioning::get(view, &serial))
        .blocking_conflict()
    {
        return Err(Refusal::Conflict {
            serial,
            detail: conflict.detail.clone(),
        });
    }
    let to = address.ok_or_else(|| failed("cannot determine the client's IP address".to_owned()))?;
    let secrets = node
        .secrets
        .as_ref()
        .ok_or_else(|| failed("no sealing key is available to decrypt secrets".to_owned()))?;
    let now = node.proposer.now();
    let denial = node
        .reader
        .read(|view| boots::denial(view, machine, kind, to, now));
    let reader = format!("machine/{serial}");
    // Another node may know of a boot that was just announced; but unknown addresses are entitled to nothing.
    let is_allowed = match denial {
        Some(Denial::Address) => node
            .allowance
            .take_as_stranger(Bucket::Unknown(address, Stage::Document), now),
        _ => node.allowance.take(Bucket::Machine(to), now),
    };
    match denial {
        _ if is_allowed => {}
        Some(why) => return Err(Refusal::Denied { serial, kind, why }),
        None => return Err(failed("too many requests from this machine".to_owned())),
    }
    // Read first: a machine that gets nothing may ask again.
    let mut values = names.is_empty().then(BTreeMap::new);
    if denial.is_none() && values.is_none() {
        values = Some(
            secrets
                .read(names.clone(), reader.clone())
                .await
                .map_err(|error| failed(error.to_string()))?,
        );
    }
    let give = boots::Command::Give {
        serial: serial.clone(),
        document: kind,
        to,
    };
    let proposal = Proposal::new(Actor::new("applier:machines"), Command::Boots(give));
    match node.proposer.propose(proposal, GIVE_DEADLINE_MS).await {
        Ok(Outcome::Accepted {
            reply: Reply::Boots(boots::Reply::Denied(why)),
            ..
        }) => return Err(Refusal::Denied { serial, kind, why }),
        Ok(Outcome::Accepted { .. }) => {}
        Ok(Outcome::Refused { refusal, .. }) => return Err(failed(refusal.to_string())),
        Err(error) => return Err(failed(error.to_string())),
    }
    let values = match values {
        Some(values) => values,
        // This node did not know yet that the boot was announced.
        None => secrets
            .read(names, reader)
            .await
            .map_err(|error| failed(error.to_string()))?,
    };
    let text = |(name, value): (String, Unsealed)| match value.into_text() {
        Some(text) => Ok((name, text)),
        None => Err(failed(format!("secret `{name}` is not valid UTF-8"))),
    };
    values.into_iter().map(text).collect()
}
