//! Services, for clients.

use crate::endpoints::{
    SERVICE_DELETE_CHECK, SERVICE_DEREGISTER, SERVICE_GET, SERVICE_INSTANCES, SERVICE_LIST, SERVICE_REGISTER,
    SERVICE_REGISTER_ALL, SERVICE_RENEW, SERVICE_SET_CHECK, SERVICE_SET_HEALTH, SERVICE_SET_MAINTENANCE,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::catalog::{
    Check, Health, Instance, Register, Registration, Service, SetHealth, SetMaintenance, Spec,
};

/// Services.
impl Client {
    /// Lists services.
    pub async fn service_list(&self, page: Paging) -> List<Service> {
        self.read(SERVICE_LIST.call().page(page)).await
    }

    /// Lists the instances of a service, or only those that clients are sent to.
    pub async fn service_instances(&self, service: &str, serving: bool, page: Paging) -> List<Instance> {
        let call = SERVICE_INSTANCES.with(&[&service])?.page(page);
        self.read(if serving {
            call.query("serving", "true")
        } else {
            call
        })
        .await
    }

    /// Reads an instance of a service.
    pub async fn service_get(&self, service: &str, instance: &str) -> Answer<Instance> {
        self.read(SERVICE_GET.with(&[&service, &instance])?).await
    }

    /// Registers or updates an instance of a service.
    pub async fn service_register(
        &self,
        service: &str,
        instance: &str,
        spec: &Spec,
        expect: Option<u64>,
    ) -> Done {
        let call = SERVICE_REGISTER.with(&[&service, &instance])?;
        self.call(call.json(spec).if_match(expect)).await
    }

    /// Registers instances of services: all of them or none.
    pub async fn service_register_all(&self, registrations: Vec<Registration>) -> Done {
        let call = SERVICE_REGISTER_ALL.call();
        self.call(call.json(&Register { registrations })).await
    }

    /// Renews the TTL of a service instance.
    pub async fn service_renew(&self, service: &str, instance: &str) -> Done {
        self.call(SERVICE_RENEW.with(&[&service, &instance])?).await
    }

    /// Sets the health of a service instance.
    pub async fn service_set_health(&self, service: &str, instance: &str, health: Health) -> Done {
        let call = SERVICE_SET_HEALTH.with(&[&service, &instance])?;
        self.call(call.json(&SetHealth { health })).await
    }

    /// Takes an instance out of service, or puts it back.
    pub async fn service_set_maintenance(&self, service: &str, instance: &str, on: bool) -> Done {
        let call = SERVICE_SET_MAINTENANCE.with(&[&service, &instance])?;
        self.call(call.json(&SetMaintenance { on })).await
    }

    /// Sets or removes the health check of an instance.
    pub async fn service_set_check(&self, service: &str, instance: &str, check: Option<&Check>) -> Done {
        match check {
            Some(check) => {
                self.call(SERVICE_SET_CHECK.with(&[&service, &instance])?.json(check))
                    .await
            }
            None => {
                self.call(SERVICE_DELETE_CHECK.with(&[&service, &instance])?)
                    .await
            }
        }
    }

    /// Deregisters an instance.
    pub async fn service_deregister(&self, service: &str, instance: &str, expect: Option<u64>) -> Done {
        let call = SERVICE_DEREGISTER.with(&[&service, &instance])?;
        self.call(call.if_match(expect)).await
    }
}
