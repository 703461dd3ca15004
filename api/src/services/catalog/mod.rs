//! Services and their instances.

pub(crate) mod checks;
mod convert;
mod manifest;
mod routes;

use crate::convert::{Convert, ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::subjects::{AffectedObjects, HistoryObject, Life, ServiceName, Subject, named};
use crate::wire::{Invalid, catalog as wire};
use onward_statemachine::services::catalog::{self, Command, Id};
use onward_statemachine::{Event as Logged, Fault, Revision, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(catalog::Refusal {
    /// A name in the service registration is invalid.
    Name => 400 "catalog_name",
    /// The service instance is not registered.
    NotFound => 404 "catalog_not_found",
    /// The service instance has no TTL to renew.
    NoTtl => 409 "catalog_no_ttl",
    /// The service instance is not at the expected revision.
    RevisionMismatch => 412 "catalog_revision_mismatch",
    /// The service instance's address is not a unicast address.
    Address => 400 "catalog_address",
    /// The service instance's port must not be 0.
    Port => 400 "catalog_port",
    /// A list in the service registration has too many entries.
    TooMany => 400 "catalog_too_many",
    /// A metadata value is too large.
    MetadataLength => 400 "catalog_metadata_length",
    /// A duration in the service registration is out of range.
    Time => 400 "catalog_time",
    /// A service instance appears twice in the request.
    Duplicate => 400 "catalog_duplicate",
    /// The request contains no service instances, or too many.
    BulkLength => 400 "catalog_bulk_length",
    /// The service already has the maximum number of instances.
    ServiceFull => 409 "catalog_service_full",
    /// The health check is invalid, or cannot be combined with the registration.
    Check => 400 "catalog_check",
});

pub(crate) fn renew(id: wire::Id) -> Result<Command, Invalid> {
    if id.expect_revision.is_some() {
        return Err(Invalid::new(
            "expect_revision",
            "not supported when renewing a service instance",
        ));
    }
    Ok(Command::Renew { id: id.convert() })
}

pub(crate) fn deregister(id: wire::Id) -> Result<Command, Invalid> {
    let expect = id.expect_revision.map(Revision);
    let id = id.convert();
    Ok(Command::Deregister { id, expect })
}

impl AffectedObjects for catalog::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::ServiceInstance(self.id().clone()));
    }
}

impl HistoryObject for ServiceName {
    const FORM: &'static str = "service/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "service")
            .filter(|name| !name.contains('/'))
            .map(ServiceName))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "service/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Service, self.0.as_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::Catalog(event) if event.id().service == self.0)
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(catalog::service(view, &self.0)?.map(|service| (service.created, None)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        let service = catalog::service(view, &self.0)?;
        Ok(service.map(|row| shown(&wire::Service::convert_from((self.0.clone(), row)))))
    }
}

impl HistoryObject for Id {
    const FORM: &'static str = "service/NAME/INSTANCE";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        let name = named(text, "service");
        let parts = name.as_deref().and_then(|name| name.split_once('/'));
        Ok(parts.map(|(service, instance)| Id::new(service, instance)))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "service/{}/{}", self.service, self.instance)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Service, self.service.as_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::Catalog(event) if event.id() == self)
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(catalog::get(view, self)?.map(|instance| (instance.created, None)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        let row = catalog::get(view, self)?;
        row.map(|row| Ok(shown(&checks::read_instance(view, self.clone(), row)?)))
            .transpose()
    }
}
