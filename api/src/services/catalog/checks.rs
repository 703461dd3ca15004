//! The health checks of service instances, in routes and in manifests.

use crate::convert::{Convert, ConvertFrom};
use crate::kinds::{Kind, TooMuch};
use crate::server::access;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::request::{Call, Json, Path};
use crate::wire::Invalid;
use crate::wire::catalog::{Check, Instance};
use crate::wire::manifest::ServiceCheck;
use onward_statemachine::services::catalog::{self, Id};
use onward_statemachine::{Command, Fault, Revision, View};

endpoints! {
    tag "services";
    /// Set the health check of a service instance
    SERVICE_SET_CHECK => set, Named(Write, Service), writes, body<Check>, done;
    /// Remove the health check of a service instance
    SERVICE_DELETE_CHECK => delete, Named(Write, Service), writes, done;
}

impl ConvertFrom<Check> for catalog::Check {
    fn convert_from(
        Check {
            http_path,
            interval_ms,
            timeout_ms,
        }: Check,
    ) -> Self {
        catalog::Check {
            http_path,
            interval_ms,
            timeout_ms,
        }
    }
}

impl ConvertFrom<catalog::Check> for Check {
    fn convert_from(
        catalog::Check {
            http_path,
            interval_ms,
            timeout_ms,
        }: catalog::Check,
    ) -> Self {
        Check {
            http_path,
            interval_ms,
            timeout_ms,
        }
    }
}

/// An instance with its check.
pub(super) fn read_instance(view: &dyn View, id: Id, row: catalog::Instance) -> Result<Instance, Fault> {
    let (check, check_failure) = catalog::check_of(view, &id)?
        .map(|it| (it.check.convert(), it.failure))
        .unzip();
    Ok(Instance {
        check,
        check_failure: check_failure.flatten(),
        ..Instance::convert_from((id, row))
    })
}

fn command(id: Id, check: Option<catalog::Check>) -> Command {
    Command::Catalog(catalog::Command::SetCheck { id, check })
}

async fn set(
    app: App,
    Path((service, instance)): Path<(String, String)>,
    call: Call,
    Json(check): Json<Check>,
) -> Answer {
    app.propose(call, command(Id::new(service, instance), Some(check.convert())))
        .await?
        .answer()
}

async fn delete(app: App, Path((service, instance)): Path<(String, String)>, call: Call) -> Answer {
    app.propose(call, command(Id::new(service, instance), None))
        .await?
        .answer()
}

fn declared((Id { service, instance }, check): (Id, catalog::Check)) -> ServiceCheck {
    ServiceCheck {
        service,
        instance,
        spec: check.convert(),
    }
}

impl Kind for ServiceCheck {
    type Desired = (Id, catalog::Check);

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
        let found = catalog::check_of(view, id)?.zip(catalog::get(view, id)?);
        Ok(found.map(|(state, row)| (declared((id.clone(), state.check)), row.modified)))
    }

    fn shown(wanted: &Self::Desired, _present: Option<&Self>) -> Self {
        declared(wanted.clone())
    }

    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        changes
            .into_iter()
            .map(|((id, check), _)| command(id, Some(check)))
            .collect()
    }

    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        Ok(Ok(catalog::checked(view)?.into_iter().map(declared).collect()))
    }
}
