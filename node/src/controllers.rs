//! Looking at machines through their management controllers.

use crate::{BoxFuture, CallError};
use onward_statemachine::machines::registry::Serial;

/// A controller's report on its machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hardware {
    /// Whether the machine is on.
    pub on: Option<bool>,
    /// The machine's health, in the words of the controller.
    pub health: Option<String>,
    /// The machine's identity, by readable names: manufacturer, model, serial.
    pub identity: Vec<(String, String)>,
    /// Firmware versions, by component.
    pub firmware: Vec<(String, String)>,
    pub sensors: Vec<Sensor>,
}

/// A sensor and its reading.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sensor {
    pub name: String,
    /// The value, with its unit.
    pub reading: String,
    /// The sensor's health, in the words of the controller.
    pub health: Option<String>,
}

/// Asks management controllers.
pub trait Controllers: Send + Sync + 'static {
    /// Queries the controller of a machine now; the error says why there is no report.
    fn look<'a>(&'a self, serial: &'a Serial) -> BoxFuture<'a, Result<Hardware, CallError>>;
}
