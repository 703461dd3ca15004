//! Jepsen-style fault testing. The harness starts a cluster of real processes and injects faults on a schedule derived
//! from a seed. Clients record every request and response, and checkers verify that history after the run.

pub mod access;
pub mod checker;
pub mod claims;
pub mod client;
pub mod cluster;
pub mod final_state;
pub mod history;
pub mod judge;
pub mod matrix;
#[cfg(feature = "mutants")]
pub mod mutants;
pub mod nemesis;
pub mod net;
pub mod print;
pub mod report;
pub mod run;
pub mod standby;
pub mod verdict;
pub mod workload;

pub use onward_jepsen_disk as disk;
