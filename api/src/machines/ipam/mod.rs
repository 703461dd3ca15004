//! The address plan.

mod client;
mod manifest;
mod routes;
pub mod wire;

use crate::areas::Subject;
use crate::history::{AffectedObjects, HistoryObject, Life, shown, whole};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use onward_access::AuthorizedView;
use onward_statemachine::machines::{ipam, registry};
use onward_statemachine::{Command, Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
pub(crate) use wire::Event;

codes!(ipam::Refusal {
    Unsound => 400 "address_plan_unsound",
    InUse => 409 "address_plan_in_use",
    RevisionMismatch => 412 "address_plan_revision_mismatch",
    Renumbers => 409 "address_plan_renumbers",
    Unsuited => 409 "address_plan_unsuited",
});

/// A line for each machine that `command` would give another index, if it sets the plan.
pub(crate) fn moves(view: &AuthorizedView<'_>, command: &Command) -> Result<Vec<String>, Fault> {
    let Command::Ipam(ipam::Command::SetPlan { plan, .. }) = command else {
        return Ok(Vec::new());
    };
    let mut moves = registry::moves(view, plan)?;
    moves.retain(|(machine, _)| view.may_read(Kind::Machine, machine.serial.0.as_bytes()));
    let line = |(before, after): &(registry::Machine, registry::Machine)| {
        let address = after
            .addresses
            .first()
            .map(|own| format!(", and gets {}", own.ip));
        format!(
            "machine `{}` moves from index {} to {} of rack {}{}",
            before.serial,
            before.index,
            after.index,
            after.rack,
            address.unwrap_or_default()
        )
    };
    Ok(moves.iter().map(line).collect())
}

impl AffectedObjects for ipam::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::AddressPlan(ThePlan));
    }
}

/// The only address plan.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ThePlan;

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
        Ok(ipam::plan(view)?.map(|row| shown(&wire::StoredPlan::from(row))))
    }
}
