//! Drivers that run instances as processes, containers, Kubernetes pods and static sites.
//!
//! Each runtime implements [`Driver`]. The runner calls a [`Registry`], which routes every call to the driver that owns the instance.

pub mod container;
mod driver;
pub mod kubernetes;
mod local;
pub mod process;
mod registry;
mod shutdown;
pub mod site;
mod tracker;
mod types;
pub mod wrong_address;

pub use driver::{Capabilities, Driver};
pub use onward_runner_host::instance::InstanceId;
pub use onward_runner_host::processes::exit;
pub use registry::Registry;
pub use shutdown::{WITH_CLUSTER, stop_all, stop_kept};
pub use types::{
    Activity, Connections, DriverError, Exec, ExecTarget, Handle, HealthCheck, Order, Paused, Program,
    ProgramKind, Stats, Status,
};
