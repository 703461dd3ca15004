//! Service addresses.

mod convert;
mod manifest;
mod routes;
pub(crate) mod status;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::app::App;
use crate::server::problem::{Code, Problem, codes};
use crate::subjects::{AffectedObjects, HistoryObject, Life, ServiceAddress, Subject, named};
use crate::wire::networks::ServiceAddressSpec;
use onward_statemachine::services::addresses;
use onward_statemachine::{Command, Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(addresses::Refusal {
    /// A field of the service address is invalid.
    Invalid => 400 "service_address_invalid",
    /// A machine, a server, a gateway or a DHCP client has the address.
    Taken => 409 "service_address_taken",
    /// The mode of a service address cannot be changed.
    ModeFixed => 409 "service_address_mode_fixed",
    /// The cluster already has the maximum number of service addresses.
    TooMany => 409 "service_address_too_many",
    /// The service address does not exist.
    NotFound => 404 "service_address_not_found",
    /// The service address is not at the expected revision.
    RevisionMismatch => 412 "service_address_revision_mismatch",
});

const TAKEN: Code = Code::new(409, "service_address_taken", "An Onward server has the address.");

/// Refuses a server's own address as a service address. The state machine does not know the members.
pub(crate) fn check(app: &App, commands: &[Command]) -> Result<(), Problem> {
    for command in commands {
        let Command::ServiceAddresses(addresses::Command::Set { spec, .. }) = command else {
            continue;
        };
        let mut members = app.dependencies.cluster.status().members.into_iter();
        if let Some(member) = members.find(|member| member.addresses().contains(&spec.address)) {
            return Err(TAKEN.because(format!(
                "cannot use {} as a service address: it is the address of server {}",
                spec.address, member.id
            )));
        }
    }
    Ok(())
}

impl AffectedObjects for addresses::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::ServiceAddress(ServiceAddress(self.address())));
    }
}

impl HistoryObject for ServiceAddress {
    const FORM: &'static str = "service_address/ADDRESS";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        let address = named(text, "service_address").map(|text| convert::address(&text));
        Ok(address.transpose()?.map(ServiceAddress))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "service_address/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Network, self.0.to_string().into_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::ServiceAddresses(event) if event.address() == self.0)
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        // Reports and failovers do not change `modified`.
        Ok(addresses::get(view, self.0)?.map(|row| (row.created, None)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(addresses::get(view, self.0)?.map(|row| shown(&ServiceAddressSpec::convert_from(row.spec))))
    }
}
