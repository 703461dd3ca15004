//! Generated commands, for property tests and the simulator. Built only with the feature `testing`.

pub mod generate;
