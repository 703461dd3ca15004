//! Machines, for clients.

use super::wire::{Labels, Machine, Placements, Reason, Register, Spec, StateChange};
use crate::client::path::segment;
use crate::client::{Answer, Call, Client, Done, Error, List, Paging};
use http::Method;

fn machine_path(serial: &str, rest: &str) -> Result<String, Error> {
    Ok(format!("/v1/machines/{}{rest}", segment("a serial", serial)?))
}

/// Machines.
impl Client {
    /// Reads a machine.
    pub async fn machine_get(&self, serial: &str) -> Answer<Machine> {
        self.read(Call::get(machine_path(serial, "")?)).await
    }

    /// Lists machines by a selector over labels and fields, and one over fields alone; either may be empty.
    pub async fn machine_list(&self, selector: &str, fields: &str, page: Paging) -> List<Machine> {
        let mut call = Call::get("/v1/machines").page(page);
        if !selector.is_empty() {
            call = call.query("selector", selector);
        }
        if !fields.is_empty() {
            call = call.query("fields", fields);
        }
        self.read(call).await
    }

    /// Registers machines, all of them or none, by a [`Spec`] each.
    pub async fn machine_register<S: Into<Spec>>(&self, machines: Vec<S>) -> Answer<Placements> {
        let machines = machines.into_iter().map(S::into).collect();
        let call = Call::write(Method::POST, "/v1/machines");
        self.call(call.json(&Register { machines })).await
    }

    /// Has a machine, and has it so: as a [`Spec`] says.
    pub async fn machine_declare<S>(&self, machine: &S, expect: Option<u64>) -> Done
    where
        S: Clone + Into<Spec>,
    {
        let machine: Spec = machine.clone().into();
        let call = Call::write(Method::PUT, machine_path(&machine.serial, "")?);
        self.call(call.json(&machine).if_match(expect)).await
    }

    /// Sets and removes labels of a machine.
    pub async fn machine_set_labels(&self, serial: &str, labels: &Labels, expect: Option<u64>) -> Done {
        let call = Call::write(Method::POST, machine_path(serial, "/labels")?);
        self.call(call.json(labels).if_match(expect)).await
    }

    /// Takes a machine to a state of its life.
    pub async fn machine_set_state(&self, serial: &str, change: &StateChange, expect: Option<u64>) -> Done {
        let call = Call::write(Method::POST, machine_path(serial, "/state")?);
        self.call(call.json(change).if_match(expect)).await
    }

    /// Takes a machine out of service.
    pub async fn machine_retire(&self, serial: &str, reason: &Reason) -> Done {
        let call = Call::write(Method::POST, machine_path(serial, "/retire")?);
        self.call(call.json(reason)).await
    }

    /// Forgets a retired machine.
    pub async fn machine_delete(&self, serial: &str) -> Done {
        self.call(Call::write(Method::DELETE, machine_path(serial, "")?))
            .await
    }
}
