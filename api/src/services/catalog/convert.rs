//! Conversions to and from [`wire::catalog`](crate::wire::catalog).

use crate::convert::{Convert, ConvertFrom, time};
use crate::wire::catalog::{
    Cause, Event, Health, Id, Instance, Register, Registration, Service, SetInstanceHealth,
    SetInstanceMaintenance, Spec,
};
use onward_statemachine::Revision;
use onward_statemachine::services::catalog;

impl ConvertFrom<Spec> for catalog::Spec {
    fn convert_from(spec: Spec) -> Self {
        catalog::Spec {
            address: spec.address,
            port: spec.port,
            port_name: spec.port_name,
            tags: spec.tags,
            weight: spec.weight,
            priority: spec.priority,
            metadata: spec.metadata,
            ttl_ms: spec.ttl_ms,
            deregister_after_ms: spec.deregister_after_ms,
        }
    }
}

impl ConvertFrom<catalog::Spec> for Spec {
    fn convert_from(spec: catalog::Spec) -> Self {
        Spec {
            address: spec.address,
            port: spec.port,
            port_name: spec.port_name,
            tags: spec.tags,
            weight: spec.weight,
            priority: spec.priority,
            metadata: spec.metadata,
            ttl_ms: spec.ttl_ms,
            deregister_after_ms: spec.deregister_after_ms,
        }
    }
}

impl ConvertFrom<Registration> for catalog::Registration {
    fn convert_from(registration: Registration) -> Self {
        catalog::Registration {
            id: catalog::Id::new(registration.service, registration.instance),
            spec: registration.spec.convert(),
            expect: registration.expect_revision.map(Revision),
        }
    }
}

impl ConvertFrom<Register> for catalog::Command {
    fn convert_from(register: Register) -> Self {
        catalog::Command::Register {
            registrations: register.registrations.into_iter().map(Convert::convert).collect(),
        }
    }
}

impl ConvertFrom<Id> for catalog::Id {
    fn convert_from(id: Id) -> Self {
        catalog::Id::new(id.service, id.instance)
    }
}

impl ConvertFrom<catalog::Health> for Health {
    fn convert_from(health: catalog::Health) -> Self {
        match health {
            catalog::Health::Passing => Health::Passing,
            catalog::Health::Critical => Health::Critical,
        }
    }
}

impl ConvertFrom<Health> for catalog::Health {
    fn convert_from(health: Health) -> Self {
        match health {
            Health::Passing => catalog::Health::Passing,
            Health::Critical => catalog::Health::Critical,
        }
    }
}

impl ConvertFrom<SetInstanceHealth> for catalog::Command {
    fn convert_from(set: SetInstanceHealth) -> Self {
        catalog::Command::SetHealth {
            id: catalog::Id::new(set.service, set.instance),
            health: set.health.convert(),
        }
    }
}

impl ConvertFrom<SetInstanceMaintenance> for catalog::Command {
    fn convert_from(set: SetInstanceMaintenance) -> Self {
        catalog::Command::SetMaintenance {
            id: catalog::Id::new(set.service, set.instance),
            on: set.on,
            expect: set.expect_revision.map(Revision),
        }
    }
}

impl ConvertFrom<(String, catalog::Service)> for Service {
    fn convert_from((name, service): (String, catalog::Service)) -> Self {
        Service {
            name,
            instances: service.instances,
            serving: service.serving,
            created: service.created.0,
            modified: service.modified.0,
        }
    }
}

impl ConvertFrom<(catalog::Id, catalog::Instance)> for Instance {
    fn convert_from((id, instance): (catalog::Id, catalog::Instance)) -> Self {
        Instance {
            service: id.service,
            instance: id.instance,
            health: instance.health.convert(),
            maintenance: instance.maintenance,
            serving: instance.serves(),
            renewed: time(instance.renewed),
            deadline: instance.deadline.map(time),
            created: instance.created.0,
            modified: instance.modified.0,
            health_since: instance.health_since.0,
            spec: instance.spec.convert(),
            check: None,
            check_failure: None,
        }
    }
}

impl ConvertFrom<catalog::Cause> for Cause {
    fn convert_from(cause: catalog::Cause) -> Self {
        match cause {
            catalog::Cause::Asked => Cause::Asked,
            catalog::Cause::Renewed => Cause::Renewed,
            catalog::Cause::Expired => Cause::Expired,
        }
    }
}

impl ConvertFrom<catalog::Event> for Event {
    fn convert_from(event: catalog::Event) -> Self {
        let catalog::Id { service, instance } = event.id().clone();
        match event {
            catalog::Event::Registered { spec, .. } => Event::Registered {
                service,
                instance,
                spec: spec.convert(),
            },
            catalog::Event::Renewed { .. } => Event::Renewed { service, instance },
            catalog::Event::HealthChanged { health, cause, .. } => Event::HealthChanged {
                service,
                instance,
                health: health.convert(),
                cause: cause.convert(),
            },
            catalog::Event::CheckSet { check, .. } => Event::CheckSet {
                service,
                instance,
                check: check.map(Convert::convert),
            },
            // Existing clients know no other cause, and must see the change.
            catalog::Event::CheckFailed { .. } => Event::HealthChanged {
                service,
                instance,
                health: Health::Critical,
                cause: Cause::Expired,
            },
            catalog::Event::MaintenanceSet { on, .. } => Event::MaintenanceSet {
                service,
                instance,
                on,
            },
            catalog::Event::Deregistered { cause, .. } => Event::Deregistered {
                service,
                instance,
                cause: cause.convert(),
            },
        }
    }
}
