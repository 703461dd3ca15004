//! How many replicas an app runs, how many a rollout replaces at a time, and what each replica reserves on its node.

use super::container::refuse;
use super::{ProcessName, REPLICAS_MAX, Refusal, Spec};
use serde::{Deserialize, Serialize};

/// The feature level of batched rollouts, reservations, autoscaling and work queues.
pub const SCALING_FEATURE_LEVEL: u32 = 11;
/// The maximum number of replicas below [`SCALING_FEATURE_LEVEL`].
const REPLICAS_MAX_UNBATCHED: u32 = 100;
const IDLE_S_MAX: u32 = 30 * 24 * 3600;
/// Larger reservations of memory in MiB, or of CPU in thousandths, could overflow the totals of a node.
const RESERVE_MAX: u32 = 1 << 24;
/// The maximum number of GPUs of a node.
pub const GPUS_MAX: u32 = 64;

pub(super) fn replicas_max(level: u32) -> u32 {
    if level >= SCALING_FEATURE_LEVEL {
        REPLICAS_MAX
    } else {
        REPLICAS_MAX_UNBATCHED
    }
}

/// The autoscaling of an app's `web` process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scale {
    /// 0 lets an idle app sleep.
    pub min: u32,
    pub max: u32,
    /// The target number of requests in flight per replica.
    pub concurrency: u32,
    /// How long the load must stay low before replicas are removed.
    pub idle_s: u32,
}

impl Scale {
    pub fn clamp(&self, replicas: u32) -> u32 {
        replicas.min(self.max).max(self.min)
    }

    pub fn may_sleep(&self) -> bool {
        self.min == 0
    }
}

/// An amount of a node's resources.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reserve {
    pub memory_mib: u32,
    pub cpu_milli: u32,
    pub gpus: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    Gpus,
    Memory,
    Cpu,
}

impl Reserve {
    pub fn is_empty(&self) -> bool {
        *self == Reserve::default()
    }

    fn combine(self, other: Reserve, with: fn(u32, u32) -> u32) -> Reserve {
        Reserve {
            memory_mib: with(self.memory_mib, other.memory_mib),
            cpu_milli: with(self.cpu_milli, other.cpu_milli),
            gpus: with(self.gpus, other.gpus),
        }
    }

    pub fn plus(self, other: Reserve) -> Reserve {
        self.combine(other, u32::saturating_add)
    }

    pub fn minus(self, other: Reserve) -> Reserve {
        self.combine(other, u32::saturating_sub)
    }

    pub fn times(self, count: u32) -> Reserve {
        self.combine(
            Reserve {
                memory_mib: count,
                cpu_milli: count,
                gpus: count,
            },
            u32::saturating_mul,
        )
    }

    /// The first resource of which this amount has less than `need`.
    pub fn lacks(self, need: Reserve) -> Option<Resource> {
        let amounts = [
            (Resource::Gpus, self.gpus, need.gpus),
            (Resource::Memory, self.memory_mib, need.memory_mib),
            (Resource::Cpu, self.cpu_milli, need.cpu_milli),
        ];
        let lacking = amounts.into_iter().find(|(_, free, needed)| free < needed);
        lacking.map(|(resource, ..)| resource)
    }
}

impl Spec {
    /// What each replica of a process reserves.
    pub fn reserve_of(&self, process: &ProcessName) -> Reserve {
        self.reserve.get(process).copied().unwrap_or_default()
    }

    pub fn may_sleep(&self) -> bool {
        self.scale.is_some_and(|scale| scale.may_sleep())
    }
}

pub(super) fn check(spec: &Spec) -> Result<(), Refusal> {
    if !(1..=REPLICAS_MAX).contains(&spec.rollout_batch) {
        return refuse("rollout_batch", &format!("must be between 1 and {REPLICAS_MAX}"));
    }
    for (process, reserve) in &spec.reserve {
        let field = if process.is_web() {
            "reserve".to_owned()
        } else {
            format!("processes.{process}.reserve")
        };
        if spec.site.is_some() {
            return refuse(&field, "does not apply to a static site, which has no processes");
        }
        if !process.is_web() && !spec.workers.contains_key(process) {
            return refuse(&field, "the app has no such process");
        }
        if reserve.memory_mib.max(reserve.cpu_milli) > RESERVE_MAX {
            return refuse(
                &field,
                &format!("`memory_mib` and `cpu_milli` must be at most {RESERVE_MAX}"),
            );
        }
        if reserve.gpus > GPUS_MAX {
            return refuse(
                &field,
                &format!("too many GPUs: {} (maximum {GPUS_MAX})", reserve.gpus),
            );
        }
    }
    spec.scale.map_or(Ok(()), |scale| check_scale(spec, scale))
}

fn check_scale(spec: &Spec, scale: Scale) -> Result<(), Refusal> {
    let least = scale.min.max(1);
    if scale.min > REPLICAS_MAX {
        refuse(
            "scale.min",
            &format!("must be between 0 and {REPLICAS_MAX} (got {})", scale.min),
        )
    } else if !(least..=REPLICAS_MAX).contains(&scale.max) {
        refuse(
            "scale.max",
            &format!(
                "must be between {least} and {REPLICAS_MAX}, because `scale.min` is {} (got {})",
                scale.min, scale.max
            ),
        )
    } else if scale.concurrency == 0 {
        refuse("scale.concurrency", "must be at least 1")
    } else if !(1..=IDLE_S_MAX).contains(&scale.idle_s) {
        refuse(
            "scale.idle_s",
            &format!("must be between 1 and {IDLE_S_MAX} (got {})", scale.idle_s),
        )
    } else if spec.site.is_some() {
        refuse("scale", "does not apply to a static site, which has no processes")
    } else if spec.every_node {
        refuse("scale", "cannot be combined with `every_node`")
    } else if spec.is_single() && scale.max > 1 {
        refuse(
            "scale.max",
            "must be 1 for a single-instance app; set `single: false` if replicas can run side by side",
        )
    } else {
        Ok(())
    }
}
