//! Rolls machines onto hardware: [`power`] switches them, [`reboots`] takes rounds forward, and [`mod@unreachable`] marks those
//! that stopped reporting.

pub mod power;
pub mod reboots;
pub mod unreachable;
