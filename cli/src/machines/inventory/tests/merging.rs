//! An import changes only the fields that its file has.

use super::*;
use serde_json::json;

const MAC: &str = "02:00:00:00:00:08";
const NEW_MAC: &str = "02:00:00:00:00:99";

fn machine(serial: &str, name: &str, macs: &[&str]) -> machines::Machine {
    let at = "2026-01-01T00:00:00Z";
    let machine = json!({
        "serial": serial, "name": name, "rack": 9, "index": 12, "role": "compute", "macs": macs,
        "labels": {"owner": "theory"}, "notes": {"Bought": "2024"},
        "bmc": {"kind": "ipmi", "address": "10.9.0.8", "planned": false},
        "addresses": [], "state": "healthy", "status": {"since": at, "from": null, "reason": "", "by": "cli"},
        "registered_at": at, "generation": 1, "created": 1, "modified": 1,
    });
    serde_json::from_value(machine).unwrap()
}

fn site(registered: machines::Machine) -> Defaults {
    let plan = "{index_offset: 2, machines_per_rack_max: 42, addresses_per_machine: 1,
        machines: {cidr: 10.20.0.0/16, range_bits: 8, mask_bits: 16, gateway_offset: 1}}";
    Defaults {
        plan: Some(serde_norway::from_str(plan).unwrap()),
        registered: Arc::new(Registered::new(vec![registered])),
        ..Defaults::default()
    }
}

fn merged(text: &str, defaults: &Defaults) -> Spec {
    let inventory =
        parse("f", text.as_bytes(), defaults).unwrap_or_else(|failure| panic!("{text}: {failure}"));
    let [machine] = inventory.machines.try_into().unwrap();
    machine.spec
}

#[test]
fn every_format_keeps_the_fields_that_it_lacks() {
    let present = machine("S8", "hpc-08", &[MAC, "02:00:00:00:01:08"]);
    // These apply only to machines that lack the field.
    let defaults = Defaults {
        role: Some("worker".to_owned()),
        rack: Some(1),
        bmc_kind: Some("redfish".to_owned()),
        ..site(present.clone())
    };
    for text in [
        "serial,rack,role\ns8,9,compute\n",
        "serial,rack,role,mac,bmc_kind,bmc_address\nS8,,,,,\n",
        "name,remark\nHPC-08.lab.example,loud\n",
        "Name,Status,Site,Rack,Role,Type,IP Address,Serial number,OOB IP\nhpc-08,Active,A,Rack 9,Compute,T,10.20.9.12/16,S8,\n",
        "Name,Status,Site,Rack,Role,Type,IP Address\nhpc-08,Active,A,Rack 9,Compute,T,10.20.9.12/16\n",
        "host hpc-08 { hardware ethernet 2:0:0:0:0:8; fixed-address 10.20.9.12; }",
        "dhcp-host=02:00:00:00:00:08,10.20.9.12\n",
        r#"{"Dhcp4": {"reservations": [{"hw-address": "02:00:00:00:00:08", "hostname": "hpc-08"}]}}"#,
        r#"[{"system_id": "a", "hostname": "hpc-08", "hardware_info": {"system_serial": "S8"}}]"#,
        r#"[{"name": "hpc-08", "driver": "ipmi", "driver_info": {"ipmi_address": "10.9.0.8"}}]"#,
        r#"[{"spec": {"serial": "S8", "rack": 9, "role": "compute"}}]"#,
    ] {
        let mut spec = merged(text, &defaults);
        assert!(
            spec.notes.take().is_none_or(|notes| notes["Bought"] == "2024"),
            "{text}"
        );
        assert!(spec.name.take().is_none_or(|name| name == "hpc-08"), "{text}");
        spec.index.get_or_insert(12);
        assert_eq!(spec, present.spec(), "{text}");
    }
}

#[test]
fn a_host_name_identifies_a_machine() {
    let defaults = site(machine("S8", "hpc-08", &[MAC]));
    for text in [
        "name,mac\nhpc-08,02:00:00:00:00:99\n",
        "Name,Jane Doe\n\nHostname;MAC address\nhpc-08;02:00:00:00:00:99\n",
        "serial,mac\nhpc-08,02:00:00:00:00:99\n",
        "serial,name,mac\n,hpc-08,02:00:00:00:00:99\n",
        "host hpc-08.lab.example { hardware ethernet 02:00:00:00:00:99; }",
    ] {
        let spec = merged(text, &defaults);
        assert_eq!((spec.serial.as_str(), spec.rack), ("S8", 9), "{text}");
        assert_eq!(spec.macs, [NEW_MAC], "{text}");
        assert_eq!((spec.name, spec.notes), (None, None), "{text}");
    }
    assert_eq!(
        merged("serial,name\nS8,web\n", &defaults).name.as_deref(),
        Some("web")
    );
    let spec = merged("serial,name,hostname\nS8,Web server,web\n", &defaults);
    assert_eq!(spec.name.as_deref(), Some("web"));
    assert_eq!(
        Vec::from_iter(spec.notes.unwrap().into_keys()),
        ["Bought", "name"]
    );
    for (text, expected) in [
        (
            "name,mac\nhpc-80,02:00:00:00:00:99\n",
            "line 2, machine `hpc-80` is not registered",
        ),
        ("name,role\nhpc-08,a\nS8,b\n", "`S8` already appears on line 2"),
        ("host new { hardware ethernet 02:00:00:00:00:99; }", "`--role`"),
    ] {
        let message = parse("f", text.as_bytes(), &defaults).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn a_machine_that_is_registered_under_its_name_keeps_that_serial() {
    let defaults = site(machine("hpc-08", "hpc-08", &[MAC]));
    let inventory = parse("f", b"serial,name,rack\nS8,hpc-08,9\n", &defaults).unwrap();
    assert_eq!(inventory.machines[0].spec.serial, "hpc-08");
    assert!(inventory.warnings[0].contains("ignoring serial `S8`"));
}

#[test]
fn an_empty_cell_removes_a_label_or_a_note() {
    let defaults = site(machine("S8", "hpc-08", &[MAC]));
    let labels = |text| Vec::from_iter(merged(text, &defaults).labels.into_keys());
    assert_eq!(labels("serial,label.zone\nS8,a\n"), ["owner", "zone"]);
    assert_eq!(labels("serial,label.zone,label.owner\nS8,a,\n"), ["zone"]);
    assert_eq!(labels("serial,labels\nS8,gpu=yes\n"), ["gpu"]);
    assert_eq!(
        merged("serial,Bought\nS8,\n", &defaults).notes,
        Some(BTreeMap::new())
    );
}

#[test]
fn the_role_in_a_manifest_applies_to_registered_machines() {
    let defaults = Defaults {
        role: Some("worker".to_owned()),
        is_manifest: true,
        ..site(machine("S8", "hpc-08", &[MAC]))
    };
    assert_eq!(merged("serial,rack\nS8,9\n", &defaults).role, "worker");
}

#[test]
fn racks_of_two_sites_are_not_merged_silently() {
    let text = "Name,Status,Site,Rack,Role,Type,Serial number\n\
        a,Active,FRA1,B08,Compute node,T,S1\nb,Active,AMS2,B08,Compute node,T,S2\n";
    assert!(wrong(text).contains("line 3: sites `FRA1` and `AMS2` both have a rack `B08`"));
    let text = "serial,site,rack,role\nS1,FRA1,8,Compute node\nS2,AMS2,8,Compute node\n";
    let inventory = parse("f", text.as_bytes(), &Defaults::default()).unwrap();
    assert!(inventory.warnings[0].contains("both have a rack `8`"));
    assert_eq!(inventory.machines[0].spec.role, "compute-node");
}
