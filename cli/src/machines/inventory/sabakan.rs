//! Machines as `sabactl machines get` prints them: the JSON of sabakan's `GET /api/v1/machines`.

use super::connect::Link;
use super::merge::Entry;
use super::places::{Address, Whereabouts};
use super::{Defaults, Machine};
use chrono::Datelike;
use onward_api_client::wire::Time;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::IpAddr;

#[derive(Deserialize)]
struct Dumped {
    spec: Spec,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Spec {
    serial: String,
    labels: Option<BTreeMap<String, String>>,
    rack: u32,
    index_in_rack: Option<u32>,
    role: String,
    ipv4: Option<Vec<String>>,
    bmc: Option<Controller>,
    retire_date: Option<Time>,
}

#[derive(Deserialize)]
struct Controller {
    r#type: String,
    ipv4: Option<String>,
}

/// Reads the machines, keeping their rack positions and controller addresses.
pub(super) fn read(text: &str, defaults: &Defaults) -> Result<Vec<Machine>, String> {
    let found: Vec<Dumped> = serde_json::from_str(text).map_err(|error| error.to_string())?;
    // The line of each machine, for messages.
    let lines = text.lines().zip(1..);
    let mut lines = lines.filter_map(|(line, number)| line.contains("\"serial\"").then_some(number));
    let machine = |Dumped { spec }: Dumped| {
        let address = |text: String| -> Result<IpAddr, String> {
            let wrong = |_| format!("machine `{}` has an invalid BMC address `{text}`", spec.serial);
            text.parse().map_err(wrong)
        };
        let bmc_address = spec.bmc.as_ref().and_then(|bmc| bmc.ipv4.clone());
        let bmc_address = bmc_address
            .filter(|text| !text.is_empty())
            .map(address)
            .transpose()?;
        // Go writes the year 1 for a date that was never set.
        let retires = spec.retire_date.filter(|date| date.0.year() > 1);
        let mut link = Link::default();
        for address in spec.ipv4.iter().flatten() {
            link.add(address);
        }
        let entry = Entry {
            links: vec![link],
            line: lines.next().unwrap_or(1),
            serial: spec.serial,
            has_serial: true,
            role: Some(spec.role),
            index: spec.index_in_rack,
            said: Whereabouts {
                rack: Some(spec.rack),
                position: None,
                address: spec.ipv4.iter().flatten().find_map(|text| Address::parse(text)),
            },
            labels: spec
                .labels
                .into_iter()
                .flatten()
                .map(|(key, value)| (key, Some(value)))
                .collect(),
            notes: [("retire-date".to_owned(), retires.map(|date| date.0.to_rfc3339()))].into(),
            bmc_kind: spec.bmc.map(|bmc| bmc.r#type),
            bmc_address,
            ..Entry::default()
        };
        Ok(entry.merge(defaults).expect("the entry has a role"))
    };
    found.into_iter().map(machine).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_of_sabakan_keep_their_places() {
        let dump = r#"[
  {
    "spec": {
      "serial": "1234abcd",
      "labels": {"product": "R630", "datacenter": "ty3"},
      "rack": 1,
      "index-in-rack": 4,
      "role": "worker",
      "ipv4": ["10.69.0.68", "10.69.0.132"],
      "register-date": "2018-11-19T09:08:53Z",
      "retire-date": "2023-11-19T09:08:53Z",
      "bmc": {"type": "iDRAC-9", "ipv4": "10.72.17.36"}
    },
    "status": {"timestamp": "2018-11-19T09:12:53Z", "duration": 20, "state": "healthy"},
    "info": {}
  }
]"#;
        let [machine] = read(dump, &Defaults::default()).unwrap().try_into().unwrap();
        assert_eq!(
            (machine.line, machine.spec.rack, machine.spec.index),
            (4, 1, Some(4))
        );
        assert_eq!(machine.spec.labels["product"], "R630");
        let bmc = machine.spec.bmc.unwrap();
        assert_eq!(
            (bmc.kind.as_str(), bmc.address),
            ("iDRAC-9", "10.72.17.36".parse().ok())
        );
        assert!(machine.spec.notes.unwrap()["retire-date"].starts_with("2023-11-19"));
        let bare = dump
            .replace(r#"{"product": "R630", "datacenter": "ty3"}"#, "null")
            .replace("2023-11-19T09:08:53Z", "0001-01-01T00:00:00Z");
        let [Machine { spec, .. }] = read(&bare, &Defaults::default()).unwrap().try_into().unwrap();
        assert!(spec.labels.is_empty() && spec.notes.unwrap().is_empty());
    }
}
