//! Networks in manifests.

use crate::convert::Convert;
use crate::kinds::{Kind, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use crate::wire::networks::Spec;
use onward_statemachine::machines::networks;
use onward_statemachine::{Command, Fault, Revision, View};

impl Kind for Spec {
    type Desired = networks::Spec;
    const OF: access::Kind = access::Kind::Network;

    fn name(&self) -> Result<String, Invalid> {
        Ok(self.name.clone())
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        self.try_convert()
    }
    fn present(wanted: &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        Ok(networks::get(view, &wanted.name)?.map(|network| (network.spec.convert(), network.modified)))
    }
    fn shown(wanted: &Self::Desired, _present: Option<&Self>) -> Self {
        wanted.clone().convert()
    }
    fn commands(mut changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        // A new network may take the space that an existing one gives up.
        changes.sort_by_key(|(_, modified)| *modified == Revision(0));
        let set = |(spec, modified)| networks::Command::Set {
            spec,
            expect: Some(modified),
        };
        changes.into_iter().map(set).map(Command::Networks).collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        let all = networks::list(view, None, usize::MAX)?.items;
        Ok(Ok(all
            .into_iter()
            .map(|network| network.spec.convert())
            .collect()))
    }
}
