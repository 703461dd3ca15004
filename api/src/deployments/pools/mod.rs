//! Node pools.

mod convert;
pub(crate) mod manifest;
mod routes;
pub(crate) mod status;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::subjects::{AffectedObjects, HistoryObject, Life, NodePoolName, Subject, named};
use crate::wire::pools::Spec;
use onward_statemachine::deployments::pools;
use onward_statemachine::{Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(pools::Refusal {
    /// A field of the node pool is invalid.
    Invalid => 400 "node_pool_invalid",
    /// The node pool does not exist.
    NotFound => 404 "node_pool_not_found",
    /// The cluster already has the maximum number of node pools.
    TooMany => 409 "node_pool_too_many",
    /// The secret with the provider's credentials does not exist.
    NoSecret => 409 "node_pool_secret_not_found",
    /// The size is outside the node pool's limits.
    Size => 409 "node_pool_size",
    /// The provider, region and endpoint of a node pool cannot be changed while it has machines.
    Location => 409 "node_pool_location",
    /// The node pool is being deleted.
    Deleting => 409 "node_pool_deleting",
    /// The node pool has been paused since a restore.
    Paused => 409 "node_pool_paused",
    /// The node pool changed after the leader had planned a step.
    Outdated => 409 "node_pool_outdated",
    /// The node pool is not at the expected revision.
    RevisionMismatch => 412 "node_pool_revision_mismatch",
});

impl AffectedObjects for pools::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::NodePool(NodePoolName(self.name().clone())));
    }
}

impl HistoryObject for NodePoolName {
    const FORM: &'static str = "node_pool/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "node_pool").map(NodePoolName))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node_pool/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Cluster, Cow::Borrowed(b""))
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::Pools(event) if *event.name() == self.0)
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        // The events of its machines do not change `modified`.
        Ok(pools::get(view, &self.0)?.map(|pool| (pool.created, None)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(pools::get(view, &self.0)?.map(|pool| shown(&Spec::convert_from(pool.spec))))
    }
}
