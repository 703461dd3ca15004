//! The address plan in manifests.

use super::wire::AddressPlan;
use crate::manifest::{Kind, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use onward_statemachine::machines::ipam;
use onward_statemachine::{Command, Fault, Revision, View};

impl Kind for AddressPlan {
    type Desired = ipam::AddressPlan;
    const OF: access::Kind = access::Kind::AddressPlan;

    fn access_key(&self) -> Result<(access::Kind, Vec<u8>), Invalid> {
        Ok((Self::OF, Vec::new()))
    }

    fn name(&self) -> Result<String, Invalid> {
        Ok(String::new())
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        self.try_into()
    }
    fn present(_wanted: &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        Ok(ipam::plan(view)?.map(|stored| (stored.plan.into(), stored.modified)))
    }
    fn shown(wanted: &Self::Desired, _present: Option<&Self>) -> Self {
        wanted.clone().into()
    }
    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        let set = |(plan, modified)| {
            let expect = Some(modified);
            Command::Ipam(ipam::Command::SetPlan { plan, expect })
        };
        changes.into_iter().map(set).collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        Ok(Ok(ipam::plan(view)?
            .map(|stored| stored.plan.into())
            .into_iter()
            .collect()))
    }
}
