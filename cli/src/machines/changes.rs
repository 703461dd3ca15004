//! The fields of a registered machine that an import changes.

use crate::manifest::diff;
use crate::shell::{Tone, printable};
use onward_api_client::wire::interfaces::Interface;
use onward_api_client::wire::latest::machines::{Machine, Placement, Spec};
use onward_api_client::wire::manifest::Difference;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// A machine with its old and new values.
#[derive(Debug, Serialize)]
pub(super) struct Change {
    serial: String,
    name: Option<String>,
    fields: Vec<Difference>,
}

impl Change {
    /// What declaring `spec` at `placement` changes; `None` if nothing.
    pub(super) fn of(present: &Machine, spec: &Spec, placement: &Placement) -> Option<Change> {
        let spec = spec.clone().normalized();
        let mut fields = Vec::new();
        let mut compare = |field: &str, from: Value, to: Value| {
            if from != to {
                let field = field.to_owned();
                fields.push(Difference {
                    field,
                    from,
                    to,
                    diff: None,
                });
            }
        };
        for (field, from, to) in [
            ("name", &present.name, &spec.name),
            ("client_id", &present.client_id, &spec.client_id),
            ("switch_port", &present.switch_port, &spec.switch_port),
        ] {
            compare(field, json!(from), json!(to.as_ref().or(from.as_ref())));
        }
        compare("rack", json!(present.rack), json!(placement.rack));
        compare("index", json!(present.index), json!(placement.index));
        let [from, to] = [&present.addresses, &placement.addresses].map(|all| all.first().map(|own| own.ip));
        compare("address", json!(from), json!(to));
        compare("role", json!(present.role), json!(spec.role));
        compare("macs", json!(present.macs), json!(spec.macs));
        let bmc = present.bmc.as_ref();
        compare(
            "bmc.kind",
            json!(bmc.map(|bmc| &bmc.kind)),
            json!(spec.bmc.as_ref().map(|bmc| &bmc.kind)),
        );
        compare(
            "bmc.address",
            json!(bmc.and_then(|bmc| bmc.address)),
            json!(placement.bmc_address),
        );
        let mut compare_each =
            |field: &str, from: &BTreeMap<String, String>, to: &BTreeMap<String, String>| {
                for key in from.keys().chain(to.keys()).collect::<BTreeSet<_>>() {
                    compare(
                        &format!("{field}.{key}"),
                        json!(from.get(key)),
                        json!(to.get(key)),
                    );
                }
            };
        let by_name = |all: &[Interface]| {
            all.iter()
                .map(|it| (it.name.clone(), super::interfaces::items(it)))
                .collect()
        };
        compare_each(
            "interfaces",
            &by_name(&present.interfaces),
            &by_name(spec.interfaces.as_ref().unwrap_or(&present.interfaces)),
        );
        compare_each("labels", &present.labels, &spec.labels);
        compare_each(
            "notes",
            &present.notes,
            spec.notes.as_ref().unwrap_or(&present.notes),
        );
        (!fields.is_empty()).then(|| Change {
            serial: present.serial.clone(),
            name: present.name.clone(),
            fields,
        })
    }

    /// The machine, and a line `field: old -> new` for each field.
    pub(super) fn lines(&self, color: bool) -> String {
        let name = self.name.as_ref().map(|name| format!(" ({name})"));
        let machine = printable(&format!("machine {}{}", self.serial, name.unwrap_or_default()));
        let fields = diff::fields("machine", &self.fields, color);
        format!("{} {machine}\n{fields}", Tone::Fair.paint("~", color))
    }
}
