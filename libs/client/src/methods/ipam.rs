//! The address plan, for clients.

use crate::endpoints::{ADDRESS_PLAN_CLEAR, ADDRESS_PLAN_GET, ADDRESS_PLAN_SET};
use crate::transport::{Answer, Client, Done};
use crate::wire::ipam::{AddressPlan, StoredPlan};

/// The address plan.
impl Client {
    /// Reads the address plan.
    pub async fn address_plan_get(&self) -> Answer<StoredPlan> {
        self.read(ADDRESS_PLAN_GET.call()).await
    }

    /// Sets the address plan.
    pub async fn address_plan_set(&self, plan: &AddressPlan, expect: Option<u64>) -> Done {
        let call = ADDRESS_PLAN_SET.call();
        self.call(call.json(plan).if_match(expect)).await
    }

    /// Deletes the address plan.
    pub async fn address_plan_clear(&self, expect: Option<u64>) -> Done {
        let call = ADDRESS_PLAN_CLEAR.call();
        self.call(call.if_match(expect)).await
    }
}
