//! Machines as `sabactl machines get` prints them: the JSON of sabakan's `GET /api/v1/machines`.

use super::Machine;
use onward_api::wire::Time;
use onward_api::wire::latest::machines::{self, BmcSpec};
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
    #[serde(default)]
    labels: BTreeMap<String, String>,
    rack: u32,
    index_in_rack: Option<u32>,
    role: String,
    bmc: Option<Controller>,
    retire_date: Option<Time>,
}

#[derive(Deserialize)]
struct Controller {
    r#type: String,
    ipv4: Option<String>,
}

/// Whether a text is such a dump and not a table.
pub(super) fn is_dump(text: &str) -> bool {
    text.trim_start().starts_with('[')
}

/// Reads the machines, keeping their rack positions and controller addresses.
pub(super) fn read(text: &str) -> Result<Vec<Machine>, String> {
    let found: Vec<Dumped> = serde_json::from_str(text)
        .map_err(|error| format!("it is neither a table nor what `sabactl machines get` prints: {error}"))?;
    // The line of each machine, for messages.
    let lines = text.lines().zip(1..);
    let mut lines = lines.filter_map(|(line, number)| line.contains("\"serial\"").then_some(number));
    let machine = |Dumped { spec }: Dumped| {
        let address = |text: String| -> Result<IpAddr, String> {
            let wrong = |_| format!("the BMC of machine `{}` has no address `{text}`", spec.serial);
            text.parse().map_err(wrong)
        };
        let bmc = match spec.bmc {
            None => None,
            Some(bmc) => Some(BmcSpec {
                kind: bmc.r#type,
                address: bmc
                    .ipv4
                    .filter(|text| !text.is_empty())
                    .map(address)
                    .transpose()?,
            }),
        };
        let retires = spec
            .retire_date
            .map(|date| ("retire-date".to_owned(), date.0.to_rfc3339()));
        let mut declared = machines::Spec::new(spec.serial, spec.rack, spec.role);
        (declared.index, declared.labels, declared.bmc) = (spec.index_in_rack, spec.labels, bmc);
        declared.notes = Some(retires.into_iter().collect());
        Ok(Machine {
            line: lines.next().unwrap_or(1),
            spec: declared,
        })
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
        assert!(is_dump(dump) && !is_dump("serial,rack\n"));
        let [machine] = read(dump).unwrap().try_into().unwrap();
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
        assert!(read("[1]").unwrap_err().contains("sabactl"));
    }
}
