//! The kernel's disk quotas for users, as in ext4 and XFS (quotactl(2)). Setting one requires `CAP_SYS_ADMIN`.

use nix::sys::quota::{Dqblk, QuotaType, QuotaValidFlags, quotactl_set};
use nix::sys::stat::{major, minor};
use std::io;

/// Without one of these mount options, a file system may accept limits but only count the usage.
const ENFORCING: [&str; 2] = ["usrquota", "usrjquota"];

/// A file system that enforces the quotas of users.
pub struct UserQuotas {
    block_device: String,
}

impl UserQuotas {
    pub fn of_device(device: u64) -> Option<Self> {
        let number = format!("{}:{}", major(device), minor(device));
        let mounts = procfs::process::Process::myself().ok()?.mountinfo().ok()?;
        let mount = mounts.into_iter().find(|it| it.majmin == number)?;
        let block_device = mount.mount_source?;
        let is_enforcing = ENFORCING
            .iter()
            .any(|option| mount.super_options.contains_key(*option));
        is_enforcing.then_some(UserQuotas { block_device })
    }

    /// Sets or removes the hard limit of a user.
    pub fn limit(&self, uid: u32, bytes: Option<u64>) -> io::Result<()> {
        let mut limits = Dqblk::default();
        limits.set_blocks_hard_limit(bytes.unwrap_or(0) / 1024);
        let device = self.block_device.as_str();
        Ok(quotactl_set(
            QuotaType::USRQUOTA,
            device,
            uid.cast_signed(),
            &limits,
            QuotaValidFlags::QIF_BLIMITS,
        )?)
    }
}
