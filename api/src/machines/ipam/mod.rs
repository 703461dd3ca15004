//! The address plan.

mod convert;
pub(crate) mod manifest;
mod routes;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::subjects::{AffectedObjects, HistoryObject, Life, Subject, ThePlan, whole};
use crate::wire::ipam as wire;
use onward_statemachine::machines::ipam;
use onward_statemachine::{Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(ipam::Refusal {
    /// The address plan is invalid.
    Unsound => 400 "address_plan_unsound",
    /// The address plan cannot be changed while machines are registered.
    InUse => 409 "address_plan_in_use",
    /// The address plan is not at the expected revision.
    RevisionMismatch => 412 "address_plan_revision_mismatch",
    /// The new address plan would change the address of a machine.
    Renumbers => 409 "address_plan_renumbers",
    /// The address plan is incompatible with the registered machines.
    Unsuited => 409 "address_plan_unsuited",
});

impl AffectedObjects for ipam::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::AddressPlan(ThePlan));
    }
}

impl HistoryObject for ThePlan {
    const FORM: &'static str = "address_plan";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok((text == b"address_plan").then_some(ThePlan))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("address_plan")
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::AddressPlan, Cow::Borrowed(b""))
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::Ipam(_))
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(ipam::plan(view)?.map(|plan| whole(plan.created, plan.modified)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(ipam::plan(view)?.map(|row| shown(&wire::StoredPlan::convert_from(row))))
    }
}
