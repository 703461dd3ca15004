//! Inventories as they should be, and as spreadsheets and other tools write them.

mod dhcp;
mod merging;
mod moving;
mod networks;

use super::*;
use onward_api_client::wire::latest::machines::BmcSpec;

fn wrong(text: &str) -> String {
    let failure = parse("rack.csv", text.as_bytes(), &Defaults::default()).unwrap_err();
    assert_eq!(failure.code(), 2);
    failure.to_string()
}

#[test]
fn a_line_is_a_machine() {
    let text = "serial,rack,role,macs,bmc_kind,bmc_address,labels,label.zone\n\
        # the boot server\n\
        S1, 3, boot, 52:54:00:00:00:01;52:54:00:00:00:02, redfish, 10.0.0.9, a=1;b=,east\n\
        S2,3,,,,,,\n";
    let defaults = Defaults {
        role: Some("worker".to_owned()),
        labels: [("zone".to_owned(), "west".to_owned())].into(),
        ..Defaults::default()
    };
    let machines = parse("rack.csv", text.as_bytes(), &defaults).unwrap().machines;
    let text = |pairs: &[(&str, &str)]| {
        pairs
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()))
            .collect::<BTreeMap<_, _>>()
    };
    assert_eq!(machines[0].line, 3);
    assert_eq!(
        machines[0].spec.labels,
        text(&[("a", "1"), ("b", ""), ("zone", "east")])
    );
    assert_eq!(machines[0].spec.macs, ["52:54:00:00:00:01", "52:54:00:00:00:02"]);
    let bmc = BmcSpec {
        kind: "redfish".to_owned(),
        address: Some([10, 0, 0, 9].into()),
    };
    assert_eq!(machines[0].spec.bmc, Some(bmc));
    assert_eq!(
        (machines[1].spec.role.as_str(), machines[1].spec.rack),
        ("worker", 3)
    );
    assert_eq!(machines[1].spec.labels, text(&[("zone", "west")]));
    assert_eq!(machines[1].spec.bmc, None);
}

#[test]
fn a_mistyped_address_is_refused() {
    for cell in [
        "10.20.0.7(mgmt)",
        "10.20.0.7:22",
        "10.20.0.7 10.20.0.300",
        "fd00:::7",
    ] {
        let failure = wrong(&format!("serial,rack,role,ip\nS1,3,worker,{cell}\n"));
        assert!(
            failure.contains("line 2") && failure.contains("is not an IP address"),
            "{failure}"
        );
    }
}

#[test]
fn titles_are_checked() {
    assert_eq!(
        wrong("serial,rak\n"),
        "rack.csv line 1: column `rack` is missing; found `serial`, `rak`"
    );
    assert_eq!(
        wrong("Room 1\nserial,role\n"),
        "rack.csv line 2: column `rack` is missing; found `serial`, `role`"
    );
    assert_eq!(
        wrong("serial,rack,Rack\n"),
        "rack.csv line 1: duplicate column `Rack`"
    );
    assert_eq!(
        wrong("serial,rack,lables\n"),
        "rack.csv line 1: unknown column `lables`; did you mean `labels`?"
    );
    assert_eq!(
        wrong("S1,3\n"),
        "rack.csv: no header row found; required columns: `serial`, `rack`"
    );
    assert_eq!(wrong(""), "rack.csv: the file is empty");
}

#[test]
fn every_wrong_line_is_named() {
    let text = "serial,rack,role,index,macs,bmc_address,labels\n\
        S1,x,worker,,,,\n\
        S2,1,worker,4,aa:bb:cc:00:11:22,,\n\
        S2,1,worker,,,,\n\
        \n\
        S3,1,worker,4,,,\n\
        S4,1,,,,,\n\
        ,1,worker,,,,\n\
        S5,1,worker,,AA:BB:CC:00:11:22,,\n\
        S6,1,worker,,,10.0.0,\n\
        S7,1,worker,,,10.0.0.1,\n\
        S8,1,worker,,,,,x\n\
        S9,-1,worker,,,,\n";
    let lines: Vec<String> = wrong(text).lines().map(str::to_owned).collect();
    assert_eq!(
        lines,
        [
            "rack.csv line 2, column rack: `x` is not a valid non-negative integer",
            "rack.csv line 4, column serial: `S2` already appears on line 3",
            "rack.csv line 6, column index: index 4 in rack 1 is already used on line 3",
            "rack.csv line 7, column role: a value is required; fill in the column or use `--role`",
            "rack.csv line 8, column serial: a value is required",
            "rack.csv line 9, column macs: `AA:BB:CC:00:11:22` already appears on line 3",
            "rack.csv line 10, column bmc_address: `10.0.0` is not an IP address",
            "rack.csv line 11, column bmc_kind: a value is required when bmc_address is set; fill in the \
             column or use `onward machine import --bmc-kind redfish`",
            "rack.csv line 12, the row has 8 columns, but the header has 7",
            "rack.csv line 13, column rack: `-1` is not a valid non-negative integer",
        ]
    );
}

#[test]
fn many_errors_are_counted() {
    let text = "serial,rack,role\n".to_owned() + &"S1,x,w\n".repeat(25);
    assert_eq!(wrong(&text).lines().count(), 11);
    assert!(wrong(&text).ends_with("rack.csv: 15 more errors"));
    let text = "serial,rack,role\n".to_owned() + &"S1,x,w\n".repeat(11);
    assert!(wrong(&text).ends_with("rack.csv: 1 more error"));
}

/// The same two machines in every form; what differs is how the file was saved.
#[test]
fn a_table_means_the_same_however_it_was_saved() {
    let clean = "serial,rack,index,role,macs,label.zone,labels\n\
        ZJ58CTM,0,3,boot,02:4f:00:03:00:01;02:4f:00:03:00:02,a,\n\
        0012345,0,4,worker,02:4f:00:04:00:01,a,disk=nvme\n";
    let machines = |bytes: &[u8]| {
        let inventory =
            parse("rack.csv", bytes, &Defaults::default()).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(inventory.warnings, [] as [String; 0]);
        let mut machines = inventory.machines;
        for machine in &mut machines {
            machine.line = 0;
            machine.spec.macs = machine
                .spec
                .macs
                .iter()
                .filter_map(|mac| cells::canonical(mac))
                .collect();
        }
        machines
    };
    let expected = machines(clean.as_bytes());
    assert_eq!(expected.len(), 2);
    let titles = "serial,rack,index,role,macs,label.zone,labels";
    let semicolons = clean.replace(';', " ").replace(',', ";");
    let utf_16 = clean.replace(',', "\t").replace('\n', "\r\n");
    let utf_16 = format!("\u{feff}{utf_16}");
    let utf_16: Vec<u8> = utf_16.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let rows = |change: fn(&str) -> String| clean.lines().map(change).collect::<String>();
    for (how, text) in [
        ("semicolons", semicolons.clone()),
        ("Excel's first line", format!("sep=;\r\n{semicolons}")),
        ("tabs", clean.replace(',', "\t")),
        (
            "decimals",
            clean.replace(",0,3,", ",0.0,3.0,").replace(",0,4,", ",0.0,4.00,"),
        ),
        (
            "a title above",
            format!("Server room north,,,,,,\n,,,,,,\n{clean}"),
        ),
        (
            "columns without a title",
            rows(|line| format!("{line},,\n")) + ",,,,,,,,\n",
        ),
        ("cells left out at the end", clean.replace("a,\n", "a\n")),
        ("empty lines", clean.replace('\n', "\n   \n\n")),
        (
            "capitals",
            clean
                .replace(titles, "Serial,RACK,Index,Role,MACs,Label.Zone,Labels")
                .replace("boot", "Boot"),
        ),
        (
            "other titles",
            clean
                .replace("serial", "Serial Number")
                .replace("macs", "MAC address"),
        ),
        (
            "quotes",
            clean
                .replace("0012345", "\"0012345\"")
                .replace("ZJ58CTM", " \"ZJ58CTM\"")
                .replace(" \"Z", "\"Z"),
        ),
        ("digits kept as text", clean.replace("0012345", "=\"0012345\"")),
        ("an apostrophe in front", clean.replace("0012345", "'0012345")),
        ("no-break spaces", clean.replace("0012345", "\u{a0}0012345\u{a0}")),
        (
            "one file after another",
            format!("{clean}#### rack 1, empty ####\n\"# none, yet\"\n{titles}\n"),
        ),
        (
            "other notations",
            clean.replace("02:4f:00:04:00:01", "024F.0004.0001"),
        ),
    ] {
        assert_eq!(machines(text.as_bytes()), expected, "{how}: {text}");
    }
    assert_eq!(machines(&utf_16), expected);
}

#[test]
fn titles_are_found_and_labels_called_as_they_are_written() {
    let text = "Inventory\nOwner,\"Room\n(north)\",serial,rack,role,Label.Disk-Type,Label.Asset No\nx,,S1,3,worker,nvme,7\n";
    let inventory = parse("rack.csv", text.as_bytes(), &Defaults::default()).unwrap();
    let machine = &inventory.machines[0];
    assert_eq!(
        (machine.line, machine.spec.serial.as_str(), machine.spec.rack),
        (4, "S1", 3)
    );
    let labels: Vec<_> = machine
        .spec
        .labels
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    assert_eq!(labels, ["asset_no=7", "disk-type=nvme"]);
    assert_eq!(machine.spec.notes.as_ref().unwrap()["Owner"], "x");
}

#[test]
fn quotation_marks_after_a_space_quote_all_the_same() {
    let text = "serial, \"rack\", role, owner\nS1, \"3\", \"worker\", \"the \"\"old\"\" one\"\n";
    let inventory = parse("rack.csv", text.as_bytes(), &Defaults::default()).unwrap();
    let machine = &inventory.machines[0];
    assert_eq!((machine.spec.rack, machine.spec.role.as_str()), (3, "worker"));
    assert_eq!(machine.spec.notes.as_ref().unwrap()["owner"], "the \"old\" one");
    let cut = "serial,rack,role,owner,remark\nS1,3,worker, \"AG Müller, north\",\n";
    assert_eq!(
        wrong(cut),
        "rack.csv line 2: unexpected space before an opening quotation mark; remove the space"
    );
}

#[test]
fn columns_of_ones_own_are_notes() {
    let text = "serial,rack,role,Remarks,,Owner,Bought\nS1,3,worker,loud,x,AG Müller,\nS2,3,worker,,,,\n";
    let inventory = parse("rack.csv", text.as_bytes(), &Defaults::default()).unwrap();
    let notes: Vec<_> = inventory
        .machines
        .iter()
        .map(|machine| machine.spec.notes.clone())
        .collect();
    let loud = [("Remarks", "loud"), ("Owner", "AG Müller")];
    let loud = loud.map(|(title, text)| (title.to_owned(), text.to_owned()));
    assert_eq!(notes, [Some(loud.into()), Some(BTreeMap::new())]);
    assert_eq!(
        inventory.warnings,
        [
            "rack.csv: unrecognized columns are imported as notes: `Remarks`, `Owner`",
            "rack.csv: skipped column 5 because it has no header",
        ]
    );
}

#[test]
fn what_a_spreadsheet_spoilt_is_refused_with_its_line() {
    let text = |serial, macs| format!("serial,rack,role,macs\nS1,3,worker,\n{serial},3,worker,{macs}\n");
    for (serial, macs, expected) in [
        (
            "S2",
            "2.34E+10",
            "line 3, column macs: `2.34E+10` looks like a MAC address that a spreadsheet converted to a number",
        ),
        (
            "1.23457E+11",
            "",
            "line 3, column serial: `1.23457E+11` looks like a serial that a spreadsheet converted to a number",
        ),
        (
            "1-Mar",
            "",
            "line 3, column serial: `1-Mar` looks like a serial that a spreadsheet converted to a date",
        ),
        (
            "#N/A",
            "",
            "line 3: the row starts with the spreadsheet error `#N/A`",
        ),
        (
            "########",
            "",
            "line 3: the row starts with the spreadsheet error `########`",
        ),
        (
            "S2",
            "#BEZUG!",
            "line 3, column macs: the cell contains the spreadsheet error `#BEZUG!`",
        ),
        (
            "S2",
            "#REF!",
            "line 3, column macs: the cell contains the spreadsheet error `#REF!`",
        ),
        ("\"S2", "", "unclosed quotation mark on or after this line"),
        (
            "\"S2\nS3\"",
            "",
            "line 3, column serial: the value spans multiple lines",
        ),
        ("s1", "", "line 3, column serial: `s1` already appears on line 2"),
    ] {
        let said = wrong(&text(serial, macs));
        assert!(said.contains(expected), "{said}");
    }
    let owner = "serial,rack,role,label.owner\nS1,3,worker,AG Müller\n";
    assert!(wrong(owner).ends_with("to import it as a note, rename the column to `owner`"));
    let roles = "serial,rack,role\nS1,3,worker\nS2,3,Worker\n";
    let inventory = parse("rack.csv", roles.as_bytes(), &Defaults::default()).unwrap();
    assert_eq!(
        inventory.warnings,
        [
            "rack.csv line 3: `Worker` and `worker` are treated as different roles because roles are \
          case-sensitive"
        ]
    );
    let short = "serial,rack,role\n1234567,1,w\n12345,1,w\n7654321,1,w\n";
    let inventory = parse("rack.csv", short.as_bytes(), &Defaults::default()).unwrap();
    assert!(inventory.warnings[0].starts_with("rack.csv line 3: serial `12345` has fewer digits"));
}

#[test]
fn an_older_encoding_is_named_by_who_reads_it() {
    let text = b"serial,rack,role,Owner\nS1,3,worker,M\xfcller\n";
    let said = parse("rack.csv", text, &Defaults::default())
        .unwrap_err()
        .to_string();
    assert!(
        said.contains("line 2") && said.contains("`Müller`") && said.contains("--encoding windows-1252"),
        "{said}"
    );
    let defaults = Defaults {
        encoding: Some(encoding_rs::WINDOWS_1252),
        ..Defaults::default()
    };
    let inventory = parse("rack.csv", text, &defaults).unwrap();
    let notes = inventory.machines[0].spec.notes.as_ref().unwrap();
    assert_eq!(notes["Owner"], "Müller");
}

#[test]
fn devices_of_netbox_are_machines_where_they_have_a_serial_and_a_rack() {
    // The titles of its table of devices, as `Export, All data` writes them.
    let text = "Name,Status,Tenant,Site,Location,Rack,Role,Manufacturer,Type,IP Address,Serial number,Position,OOB IP\r\n\
        web-1,Active,,Berlin,,Rack 12,Compute node,Dell,PowerEdge R650,10.0.0.5/24,ABC1234,20,10.9.0.5/16\r\n\
        sw-1,Active,,Berlin,,Rack 12,ToR switch,Arista,7050,10.0.0.2/24,,42,\r\n\
        db-1,Active,,Berlin,,Rack 3,Database,Dell,PowerEdge R650,,ABC1235,20,\r\n";
    let defaults = Defaults {
        bmc_kind: Some("redfish".to_owned()),
        ..Defaults::default()
    };
    let read = parse("devices.csv", text.as_bytes(), &defaults).unwrap();
    let [web, db] = read.machines.try_into().unwrap();
    assert_eq!(
        (web.spec.serial.as_str(), web.spec.rack, web.spec.role.as_str()),
        ("ABC1234", 12, "compute-node")
    );
    assert_eq!(web.spec.bmc.unwrap().address, Some([10, 9, 0, 5].into()));
    let notes = web.spec.notes.unwrap();
    assert_eq!(notes["Rack name"], "Rack 12");
    assert_eq!(
        (web.spec.name.as_deref(), notes.get("Name")),
        (Some("web-1"), None)
    );
    assert_eq!((db.spec.rack, db.spec.role.as_str()), (3, "database"));
    assert!(read.warnings[0].ends_with("skipped 1 device without a serial number or a rack: sw-1"));
    let two = text.replace("Rack 3", "Hall 2 no. 12");
    let wrong = parse("devices.csv", two.as_bytes(), &defaults)
        .unwrap_err()
        .to_string();
    assert!(wrong.contains("both map to rack number 12"), "{wrong}");
}

#[test]
fn hosts_of_dnsmasq_stand_where_the_plan_gives_them_their_addresses() {
    let plan = serde_json::json!({
        "index_offset": 3, "machines_per_rack_max": 28, "addresses_per_machine": 3,
        "machines": {"cidr": "10.69.0.0/16", "range_bits": 6, "mask_bits": 26, "gateway_offset": 1}
    });
    let mut defaults = Defaults {
        role: Some("worker".to_owned()),
        plan: Some(serde_json::from_value(plan).unwrap()),
        ..Defaults::default()
    };
    let text = "interface=eth0\n\
        # the first rack\n\
        dhcp-host=52:54:00:00:00:01,52:54:00:00:00:02,set:gpu,10.69.0.197,web-1,12h   # new\n\
        dhcp-host=52:54:00:00:00:03,10.69.1.6,infinite\n\
        dhcp-host=52:54:00:*:*:*,ignore\n\
        dhcp-range=10.69.0.10,10.69.0.20\n";
    let read = parse("dnsmasq.conf", text.as_bytes(), &defaults).unwrap();
    let [web, other] = read.machines.try_into().unwrap();
    assert_eq!(
        (web.spec.serial.as_str(), web.spec.rack, web.spec.index, web.line),
        ("web-1", 1, Some(5), 3)
    );
    assert_eq!((web.spec.macs.len(), web.spec.labels["gpu"].as_str()), (2, ""));
    assert_eq!(
        (other.spec.serial.as_str(), other.spec.rack, other.spec.index),
        ("525400000003", 1, Some(6))
    );
    dhcp::assert_warnings(
        &read.warnings,
        &[
            ("line 6", "add the netmask"),
            ("line 1", "`dhcp.interfaces`"),
            ("line 3", "lease time of its network (also on line 4)"),
            ("line 5", "marked `ignore`"),
        ],
    );
    // Another network, behind that of the plan.
    let lines = "52:54:00:00:00:01,web-1,10.71.0.5\n";
    let wrong = parse("hosts", lines.as_bytes(), &defaults)
        .unwrap_err()
        .to_string();
    assert!(
        wrong.contains("line 1: machine `web-1` has address 10.71.0.5, which is outside the address plan"),
        "{wrong}"
    );
    defaults.rack = Some(4);
    let read = parse("hosts", lines.as_bytes(), &defaults).unwrap();
    assert_eq!(
        (read.machines[0].spec.rack, read.machines[0].spec.index),
        (4, None)
    );
}

#[test]
fn kea_accepts_trailing_commas() {
    let json =
        super::dhcp::as_json("{\"a\": [\",]\", // comment\n], \"b\": [\",\"], /* comment */ }").unwrap();
    let value: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(value, serde_json::json!({"a": [",]"], "b": [","]}));
}

#[test]
fn isc_configuration_without_hosts_is_recognized() {
    assert_eq!(
        wrong("default-lease-time 600;\n#host a {\n#}\n"),
        "rack.csv: the ISC DHCP configuration has no `host` blocks"
    );
    assert!(wrong("default-lease-time 600;\ninclude \"hosts.conf\";\n").contains("cannot read `hosts.conf`"));
}

#[test]
fn suggested_plan_starts_on_its_own_line() {
    let text = b"serial,rack,role,ip\nA,1,worker,10.20.1.200\n";
    let warnings = parse("rack.csv", text, &Defaults::default()).unwrap().warnings;
    assert!(warnings.concat().contains("\nthis plan covers"), "{warnings:?}");
}
