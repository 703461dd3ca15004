//! Machines, for clients.

use crate::endpoints::{
    INVENTORY_READ, MACHINE_DECLARE, MACHINE_DELETE, MACHINE_GET, MACHINE_LIST, MACHINE_REGISTER,
    MACHINE_REHEARSE, MACHINE_RETIRE, MACHINE_SET_LABELS, MACHINE_SET_STATE, NETBOX_PLAN, NETBOX_SYNC,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::inventory::{Inventory, InventoryFile};
use crate::wire::latest::machines::{
    FullRehearsal, Labels, Machine, Placements, Reason, Register, Rehearsal, Spec, StateChange,
};
use crate::wire::netbox;
use serde_json::{Map, Value};

/// Machines.
impl Client {
    /// Reads a machine, by its serial or its host name.
    pub async fn machine_get(&self, serial: &str) -> Answer<Machine> {
        self.read(MACHINE_GET.with(&[&serial])?).await
    }

    /// Lists machines by a selector over labels and fields, and one over fields alone; either may be empty.
    pub async fn machine_list(&self, selector: &str, fields: &str, page: Paging) -> List<Machine> {
        let mut call = MACHINE_LIST.call().page(page);
        if !selector.is_empty() {
            call = call.query("selector", selector);
        }
        if !fields.is_empty() {
            call = call.query("fields", fields);
        }
        self.read(call).await
    }

    /// Lists the machine with a host name, or none.
    pub async fn machine_named(&self, name: &str) -> List<Machine> {
        self.read(MACHINE_LIST.call().query("name", name)).await
    }

    /// Shows where machines would be put, and changes nothing.
    pub async fn machine_rehearse(&self, rehearsal: &Rehearsal) -> Answer<Placements> {
        self.read(MACHINE_REHEARSE.call().read_only().json(rehearsal))
            .await
    }

    /// As [`Client::machine_rehearse`], after creating networks.
    pub async fn machine_rehearse_full(&self, rehearsal: &FullRehearsal) -> Answer<Placements> {
        self.read(MACHINE_REHEARSE.call().read_only().json(rehearsal))
            .await
    }

    /// Compares NetBox with the registered machines, and changes nothing.
    pub async fn netbox_plan(&self) -> Answer<netbox::Plan> {
        self.call(NETBOX_PLAN.call().long()).await
    }

    /// Updates the machines from NetBox.
    pub async fn netbox_sync(&self, request: &netbox::Synchronize) -> Answer<netbox::Plan> {
        self.call(NETBOX_SYNC.call().long().json(request)).await
    }

    /// Registers machines, all of them or none, by a [`Spec`] each.
    pub async fn machine_register<S: Into<Spec>>(&self, machines: Vec<S>) -> Answer<Placements> {
        let machines = machines.into_iter().map(S::into).collect();
        let call = MACHINE_REGISTER.call();
        self.call(call.json(&Register { machines })).await
    }

    /// Creates or updates a machine.
    pub async fn machine_declare<S>(&self, machine: &S, expect: Option<u64>) -> Done
    where
        S: Clone + Into<Spec>,
    {
        let machine: Spec = machine.clone().into();
        let call = MACHINE_DECLARE.with(&[&machine.serial])?;
        self.call(call.json(&machine).if_match(expect)).await
    }

    /// Sets and removes labels of a machine.
    pub async fn machine_set_labels(&self, serial: &str, labels: &Labels, expect: Option<u64>) -> Done {
        let call = MACHINE_SET_LABELS.with(&[&serial])?;
        self.call(call.json(labels).if_match(expect)).await
    }

    /// Sets the lifecycle state of a machine.
    pub async fn machine_set_state(&self, serial: &str, change: &StateChange, expect: Option<u64>) -> Done {
        let call = MACHINE_SET_STATE.with(&[&serial])?;
        self.call(call.json(change).if_match(expect)).await
    }

    /// Takes a machine out of service.
    pub async fn machine_retire(&self, serial: &str, reason: &Reason) -> Done {
        let call = MACHINE_RETIRE.with(&[&serial])?;
        self.call(call.json(reason)).await
    }

    /// Deletes a retired machine.
    pub async fn machine_delete(&self, serial: &str) -> Done {
        self.call(MACHINE_DELETE.with(&[&serial])?).await
    }

    /// Has the cluster read the machines out of a file.
    pub async fn inventory_read(&self, file: InventoryFile) -> Answer<Inventory> {
        let call = INVENTORY_READ
            .call()
            .read_only()
            .query("name", file.name)
            .maybe("encoding", file.encoding);
        let call = call
            .maybe("role", file.role)
            .maybe("rack", file.rack)
            .maybe("bmc_kind", file.bmc_kind);
        self.call(call.bytes(file.bytes)).await
    }

    /// Lists only these fields of the machines that `selector` chooses.
    pub async fn machine_columns(
        &self,
        selector: &str,
        fields: &[&str],
        page: Paging,
    ) -> List<Map<String, Value>> {
        let call = MACHINE_LIST
            .call()
            .query("selector", selector)
            .query("show", fields.join(","));
        self.read(call.page(page)).await
    }
}
