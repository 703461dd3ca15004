//! A few fields of each machine, for lists of thousands.

use crate::server::problem::{Problem, QUERY_INVALID};
use onward_statemachine::machines::registry::{self, Alias, Machine};
use onward_statemachine::{Fault, View};
use serde_json::{Map, Value, json};

type Column = (&'static str, fn(&dyn View, &Machine) -> Result<Value, Fault>);

const COLUMNS: [Column; 10] = [
    ("serial", |_, machine| Ok(json!(machine.serial.0))),
    ("name", |view, machine| {
        Ok(json!(registry::aliases(view, &machine.serial)?.get(&Alias::Name)))
    }),
    ("rack", |_, machine| Ok(json!(machine.rack))),
    ("index", |_, machine| Ok(json!(machine.index))),
    ("role", |_, machine| Ok(json!(machine.role))),
    ("state", |_, machine| Ok(json!(machine.status.state.to_string()))),
    ("reason", |_, machine| Ok(json!(machine.status.reason))),
    ("address", |view, machine| {
        Ok(json!(registry::ips(view, machine)?.first()))
    }),
    ("labels", |_, machine| Ok(json!(machine.labels))),
    ("modified", |_, machine| Ok(json!(machine.modified.0))),
];

pub(super) struct Columns(Vec<Column>);

impl Columns {
    /// The columns in a list with commas.
    pub(super) fn named(names: &str) -> Result<Self, Problem> {
        let column = |name: &str| {
            COLUMNS
                .into_iter()
                .find(|(known, _)| *known == name.trim())
                .ok_or_else(|| {
                    let known = COLUMNS.map(|(name, _)| name).join(", ");
                    QUERY_INVALID.because(format!(
                        "unknown field `{name}` in query parameter `show`: expected any of {known}"
                    ))
                })
        };
        names
            .split(',')
            .map(column)
            .collect::<Result<_, _>>()
            .map(Columns)
    }

    pub(super) fn of(&self, view: &dyn View, machine: &Machine) -> Result<Map<String, Value>, Fault> {
        let cells = self.0.iter();
        cells
            .map(|(name, read)| Ok(((*name).to_owned(), read(view, machine)?)))
            .collect()
    }
}
