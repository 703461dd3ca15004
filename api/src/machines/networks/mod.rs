//! Networks.

mod convert;
mod manifest;
mod routes;
pub(crate) mod usage;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::subjects::{AffectedObjects, HistoryObject, Life, NetworkName, Subject, named, whole};
use crate::wire::networks as wire;
use onward_statemachine::machines::networks;
use onward_statemachine::{Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(networks::Refusal {
    /// A field of the network is invalid.
    Invalid => 400 "network_invalid",
    /// The subnet overlaps another network.
    Overlap => 409 "network_overlap",
    /// A machine would lose its address in the network.
    InUse => 409 "network_in_use",
    /// The network does not exist.
    NotFound => 404 "network_not_found",
    /// The network is not at the expected revision.
    RevisionMismatch => 412 "network_revision_mismatch",
});

impl AffectedObjects for networks::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::Network(NetworkName(self.name().clone())));
    }
}

impl HistoryObject for NetworkName {
    const FORM: &'static str = "network/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "network").map(NetworkName))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "network/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Network, self.0.as_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::Networks(event) if *event.name() == self.0)
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(networks::get(view, &self.0)?.map(|network| whole(network.created, network.modified)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(networks::get(view, &self.0)?.map(|network| shown(&wire::Spec::convert_from(network.spec))))
    }
}
