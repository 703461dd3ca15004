use super::types::*;
use crate::core::{Fault, Order as Direction, Range, View};
use crate::machines::registry::Serial;
use std::ops::ControlFlow;

/// The power record of a machine, if it ever had an order.
pub fn get(view: &dyn View, serial: &Serial) -> Result<Option<Power>, Fault> {
    POWER.get(view, &serial.0)
}

/// The orders that are not done.
pub fn pending(view: &dyn View) -> Result<Vec<(Serial, Order)>, Fault> {
    let mut found = Vec::new();
    POWER.scan(view, &Range::all(), Direction::Ascending, |serial, power| {
        if matches!(power.order.state, State::Pending { .. }) {
            found.push((Serial(serial), power.order));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(found)
}
