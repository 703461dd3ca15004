//! Service addresses in manifests.

use crate::convert::Convert;
use crate::kinds::{Kind, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use crate::wire::networks::ServiceAddressSpec;
use onward_statemachine::services::addresses;
use onward_statemachine::{Command, Fault, Revision, View};

impl Kind for ServiceAddressSpec {
    type Desired = addresses::Spec;
    const OF: access::Kind = access::Kind::Network;

    fn name(&self) -> Result<String, Invalid> {
        Ok(super::convert::address(&self.address)?.to_string())
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        self.try_convert()
    }
    fn present(wanted: &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        Ok(addresses::get(view, wanted.address)?.map(|row| (row.spec.convert(), row.modified)))
    }
    fn shown(wanted: &Self::Desired, _present: Option<&Self>) -> Self {
        wanted.clone().convert()
    }
    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        let set = |(spec, modified)| addresses::Command::Set {
            spec,
            expect: Some(modified),
        };
        changes
            .into_iter()
            .map(set)
            .map(Command::ServiceAddresses)
            .collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        Ok(Ok(addresses::all(view)?
            .into_iter()
            .map(|row| row.spec.convert())
            .collect()))
    }
}
