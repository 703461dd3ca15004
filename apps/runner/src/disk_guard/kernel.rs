//! Backs the teams' disk quotas with kernel limits, which also stop a writer that is faster than the guard.

use super::MIB;
use crate::{Assignment, TeamPolicy};
use onward_runner_host::user_quota::UserQuotas;
use std::collections::{BTreeMap, BTreeSet};

/// The kernel allows this many times the quota, so that usually the guard acts first, and can tell the team why.
const MARGIN: u64 = 2;

#[derive(Default)]
pub(super) struct KernelLimits {
    devices: BTreeSet<u64>,
    /// In bytes, by user.
    limits: BTreeMap<u32, Option<u64>>,
    /// The devices that have accepted all limits.
    enforcing: BTreeSet<u64>,
}

impl KernelLimits {
    pub(super) fn applies_to(&self, device: u64) -> bool {
        self.enforcing.contains(&device)
    }

    pub(super) async fn update(
        &mut self,
        devices: BTreeSet<u64>,
        assignment: &Assignment,
        policy: &TeamPolicy,
        first_uid: u32,
    ) {
        let teams = assignment
            .catalog
            .values()
            .filter_map(|entry| entry.isolation.as_ref());
        let limits = BTreeMap::from_iter(teams.filter_map(|team| {
            let bytes = policy
                .disk_mib_of(&team.name)
                .map(|mib| mib.max(1).saturating_mul(MARGIN * MIB));
            Some((first_uid.checked_add(team.number)?, bytes))
        }));
        if limits == self.limits && devices == self.devices {
            return;
        }
        self.limits.clone_from(&limits);
        self.devices.clone_from(&devices);
        let set_all = move || {
            devices
                .into_iter()
                .filter(|device| set(*device, &limits))
                .collect()
        };
        self.enforcing = tokio::task::spawn_blocking(set_all).await.unwrap_or_default();
    }
}

/// Returns whether the file system now enforces a limit.
fn set(device: u64, limits: &BTreeMap<u32, Option<u64>>) -> bool {
    let Some(quotas) = UserQuotas::of_device(device) else {
        return false;
    };
    if let Err(error) = limits
        .iter()
        .try_for_each(|(uid, bytes)| quotas.limit(*uid, *bytes))
    {
        tracing::warn!(%error, "cannot set kernel disk quotas, which requires CAP_SYS_ADMIN; quotas are enforced by polling");
        return false;
    }
    limits.values().any(Option::is_some)
}
