//! Instances of services in manifests.

use crate::convert::Convert;
use crate::kinds::{Kind, PAGE_ROWS, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use crate::wire::manifest::ServiceInstance;
use onward_statemachine::services::catalog::{self, BULK_MAX, Id, Registration};
use onward_statemachine::{Command, Fault, Revision, View};

fn declared_instance(id: Id, spec: catalog::Spec) -> ServiceInstance {
    ServiceInstance {
        service: id.service,
        instance: id.instance,
        spec: spec.convert(),
    }
}

impl Kind for ServiceInstance {
    type Desired = (Id, catalog::Spec);
    const OF: access::Kind = access::Kind::Service;

    fn access_key(&self) -> Result<(access::Kind, Vec<u8>), Invalid> {
        Ok((Self::OF, self.service.clone().into_bytes()))
    }

    fn name(&self) -> Result<String, Invalid> {
        Ok(format!("{}/{}", self.service, self.instance))
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        Ok((Id::new(self.service, self.instance), self.spec.convert()))
    }
    fn present((id, _): &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        let row = catalog::get(view, id)?;
        Ok(row.map(|row| (declared_instance(id.clone(), row.spec), row.modified)))
    }
    fn shown((id, spec): &Self::Desired, _present: Option<&Self>) -> Self {
        declared_instance(id.clone(), spec.clone())
    }
    // Many at once, so that a whole site fits into one batch.
    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        let registration = |((id, spec), modified)| Registration {
            id,
            spec,
            expect: Some(modified),
        };
        let registrations: Vec<_> = changes.into_iter().map(registration).collect();
        let bulk = registrations.chunks(BULK_MAX).map(|registrations| {
            Command::Catalog(catalog::Command::Register {
                registrations: registrations.to_vec(),
            })
        });
        bulk.collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        let (mut found, mut after) = (Vec::new(), None);
        loop {
            let listing = catalog::all(view, after.as_ref(), PAGE_ROWS)?;
            let instances = listing.items.into_iter();
            found.extend(instances.map(|(id, row)| declared_instance(id, row.spec)));
            after = listing.next;
            if after.is_none() {
                return Ok(Ok(found));
            }
        }
    }
}
