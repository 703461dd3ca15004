//! The platform of a node: files, network, clock, threads. In production they are the machine's, in simulation models
//! (`sim`), so that the same code runs on either. No other module names the simulation.

pub(crate) mod clock;
pub(crate) mod fault;
pub(crate) mod files;
pub(crate) mod full_disk;
pub(crate) mod marker_file;
pub(crate) mod movable;
pub(crate) mod net;
pub(crate) mod runtime;
pub(crate) mod slots;
pub(crate) mod thread;
pub(crate) mod tls;
