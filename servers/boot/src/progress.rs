//! Records in the log how far machines have booted, and their states.

use crate::allowance::{Allowance, Bucket};
use onward_node::{NodeContext, Proposal, ProposeError};
use onward_statemachine::apply::rehearse;
use onward_statemachine::machines::progress::{self, Command, FEATURE_LEVEL, Stage};
use onward_statemachine::machines::registry::{self, MacAddress, Serial, State};
use onward_statemachine::{Actor, Event, system};
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};
use tokio::sync::Semaphore;

/// The most progress records in flight; further ones are dropped.
static SLOTS: LazyLock<Arc<Semaphore>> = LazyLock::new(|| Arc::new(Semaphore::new(256)));
const DEADLINE_MS: u64 = 5_000;

/// A node's observation of a machine.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    pub serial: Option<String>,
    pub mac: Option<MacAddress>,
    pub text: String,
    pub address: Option<IpAddr>,
}

/// Records a boot step in the background. No machine waits for it: a record is dropped if it cannot reach the log, is
/// no news, or exceeds the sender's allowance.
pub fn note(context: &NodeContext, allowance: &Allowance, stage: Stage, observation: Observation) {
    let address = observation.address;
    let command = Command::See {
        serial: observation.serial,
        mac: observation.mac,
        stage,
        text: observation.text,
        address,
    };
    let command = onward_statemachine::Command::Progress(command);
    let (actor, now) = (Actor::new("applier:machines"), context.proposer.now());
    let whose = context.reader.read(|view| {
        if system::gate(view)?.feature_level < FEATURE_LEVEL {
            return Ok(None);
        }
        let events = rehearse(view, now, &actor, &command).unwrap_or_default();
        let Some(event) = events.first() else {
            return Ok(None);
        };
        let Event::Progress(progress::Event::Progressed { serial, .. }) = event else {
            return Ok(Some(Bucket::Unknown(address, stage)));
        };
        let machine = registry::by_serial(view, serial)?;
        let ips = machine
            .map(|machine| registry::ips(view, &machine))
            .transpose()?
            .unwrap_or_default();
        let own = address.filter(|address| ips.contains(address));
        Ok(Some(own.map_or(Bucket::Other(address), Bucket::Machine)))
    });
    let is_allowed = match whose {
        None => false,
        Some(own @ Bucket::Machine(_)) => allowance.take(own, now),
        Some(stranger) => allowance.take_as_stranger(stranger, now),
    };
    let (true, Ok(slot)) = (is_allowed, Arc::clone(&SLOTS).try_acquire_owned()) else {
        return;
    };
    let proposer = Arc::clone(&context.proposer);
    tokio::spawn(async move {
        if let Err(error) = proposer.propose(Proposal::new(actor, command), DEADLINE_MS).await {
            tracing::debug!(%error, %stage, "cannot record a machine's boot progress");
        }
        drop(slot);
    });
}

/// Moves a machine to a state; if that transition is not allowed, the machine keeps its state.
pub(crate) async fn set_state(
    context: &NodeContext,
    serial: &Serial,
    state: State,
    reason: &str,
) -> Result<(), ProposeError> {
    let command = registry::Command::SetState {
        serial: serial.clone(),
        state,
        reason: reason.to_owned(),
        expect: None,
    };
    let command = onward_statemachine::Command::Registry(command);
    let proposal = Proposal::new(Actor::new("applier:machines"), command);
    context.proposer.propose(proposal, DEADLINE_MS).await.map(|_| ())
}
