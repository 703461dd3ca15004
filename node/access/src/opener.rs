//! The port by which servers and loops of a node read secrets.

use crate::vault::{Vault, VaultError};
use onward_node::{BoxFuture, CallError, Freshness, Proposal, Proposer, Reader, Secrets, Unsealed};
use onward_statemachine::secrets::Command;
use onward_statemachine::{Actor, Command as AnyCommand, NodeId, Outcome, recovery};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The deadline for logging who reads a secret.
const DEADLINE_MS: u64 = 10_000;

/// Opens secrets on one node.
pub struct Opener {
    vault: Vault,
    proposer: Arc<dyn Proposer>,
    reader: Arc<dyn Reader>,
    actor: Actor,
}

impl Opener {
    pub fn new(vault: Vault, proposer: Arc<dyn Proposer>, reader: Arc<dyn Reader>, node: NodeId) -> Self {
        Opener {
            vault,
            proposer,
            reader,
            actor: Actor::new(&format!("node:secrets@{node}")),
        }
    }

    /// A restore drill gets no credentials of external add-ons, whichever hook or app asks for them.
    fn check_not_withheld(&self, name: &str) -> Result<(), CallError> {
        let refusal = self.reader.read(|view| recovery::withholds_secret(view, name));
        refusal.map_or(Ok(()), |refusal| Err(CallError::permanent(refusal)))
    }

    async fn open(
        &self,
        names: Vec<String>,
        reader: String,
    ) -> Result<BTreeMap<String, Unsealed>, CallError> {
        names.iter().try_for_each(|name| self.check_not_withheld(name))?;
        let read = Command::Read {
            names: names.clone(),
            reader,
        };
        let proposal = Proposal::new(self.actor.clone(), AnyCommand::Secrets(read));
        let revision = match self.proposer.propose(proposal, DEADLINE_MS).await? {
            Outcome::Accepted { revision, .. } => revision,
            Outcome::Refused { refusal, .. } => return Err(CallError::permanent(refusal)),
        };
        self.reader.barrier(Freshness::AtLeast(revision)).await?;
        self.reader.read(|view| {
            let mut opened = BTreeMap::new();
            for name in names {
                match self.vault.open(view, &name) {
                    Ok(value) => drop(opened.insert(name, Unsealed(value))),
                    Err(VaultError::Fault(fault)) => return Err(fault),
                    Err(error) => return Ok(Err(CallError::permanent(error))),
                }
            }
            Ok(Ok(opened))
        })
    }
}

impl Secrets for Opener {
    fn read(
        &self,
        names: Vec<String>,
        reader: String,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Unsealed>, CallError>> {
        Box::pin(self.open(names, reader))
    }

    fn keep(&self, name: &str, value: &[u8]) -> Result<Command, CallError> {
        self.reader.read(|view| match self.vault.keep(view, name, value) {
            Ok(command) => Ok(Ok(command)),
            Err(VaultError::Fault(fault)) => Err(fault),
            Err(error) => Ok(Err(CallError::permanent(error))),
        })
    }

    fn own(&self, name: &str) -> Result<Unsealed, CallError> {
        self.check_not_withheld(name)?;
        self.reader.read(|view| match self.vault.open(view, name) {
            Ok(value) => Ok(Ok(Unsealed(value))),
            Err(VaultError::Fault(fault)) => Err(fault),
            Err(error) => Ok(Err(CallError::permanent(error))),
        })
    }
}
