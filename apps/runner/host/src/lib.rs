//! Manages app users, processes and directories on the local host.
//!
//! The git, builds and drivers crates share these operating system helpers. The helpers do not read or change the
//! replicated state.

pub mod archive;
pub mod cgroups;
pub mod data;
pub mod diagnosis;
pub mod disk;
pub mod environment;
pub mod files;
pub mod gpus;
pub mod hooks;
pub mod incremental;
pub mod instance;
pub mod launch;
pub mod limits;
pub mod logs;
pub mod marks;
pub mod permissions;
pub mod pipe;
pub mod private_tmp;
pub mod processes;
pub mod snapshot;
pub mod sock_diag;
pub mod sockets;
pub mod team_users;
pub mod usage;
pub mod user;
pub mod user_quota;
pub mod wal;
