//! Looking at machines through their management controllers.

use crate::BoxFuture;
use onward_statemachine::machines::registry::Serial;

/// What a controller says of its machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hardware {
    /// Whether the machine is on.
    pub on: Option<bool>,
    /// How well it is, in the words of the controller.
    pub health: Option<String>,
    /// What it is, by names for people: manufacturer, model, serial.
    pub identity: Vec<(String, String)>,
    /// Versions, by what has them.
    pub firmware: Vec<(String, String)>,
    pub sensors: Vec<Sensor>,
}

/// What is measured.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sensor {
    pub name: String,
    /// With its unit.
    pub reading: String,
    /// In the words of the controller.
    pub health: Option<String>,
}

/// Asks management controllers.
pub trait Controllers: Send + Sync + 'static {
    /// What the controller of a machine says now; else why it says nothing.
    fn look<'a>(&'a self, serial: &'a Serial) -> BoxFuture<'a, Result<Hardware, String>>;
}
