//! The zone `example`, for tests.

use super::SingleNode;
use onward_statemachine::dns::zones::{self, Command as ZoneCommand, Data, Name, RrsetKey, Set};
use onward_statemachine::{Command, View};

const SOA: &[u8] = b"\x02ns\x00\x01h\x00\0\0\0\x01\0\0\x0e\x10\0\0\x03\x84\0\x09\x3a\x80\0\0\x01\x2c";

fn set(ttl: u32, records: &[&[u8]]) -> Set {
    let data = Data::new(records.iter().map(|record| record.to_vec()).collect());
    Set { ttl, data }
}

pub fn name(text: &str) -> Name {
    text.parse().expect("a name")
}

pub fn put(node: &SingleNode, command: ZoneCommand) {
    node.accept(Command::Zones(command));
}

pub fn replace(node: &SingleNode, serial: u32, sets: Vec<(RrsetKey, Set)>) {
    let zone = name("example");
    let soa = zones::with_serial_of(&set(60, &[SOA]), serial);
    put(
        node,
        ZoneCommand::Replace {
            zone,
            soa,
            sets,
            expect: None,
        },
    );
}

pub fn everything(view: &dyn View) -> Vec<(Name, zones::Sets)> {
    let zone = name("example");
    let Ok(Some(row)) = zones::get(view, &zone) else {
        return Vec::new();
    };
    let page = zones::records(view, &row.content(&zone), None, usize::MAX).expect("readable");
    page.items
}

/// Changes at a few names, among which some are below others, wildcards and delegations.
pub fn changes() -> Vec<(RrsetKey, Set)> {
    let records = [
        (1, set(60, &[&[10, 0, 0, 1]])),
        (1, set(30, &[&[10, 0, 0, 2], &[10, 0, 0, 3]])),
        (16, set(60, &[b"\x01x"])),
        (2, set(60, &[b"\x01a\x07example\x00"])),
        (1, set(0, &[])),
        (16, set(0, &[])),
        (2, set(0, &[])),
    ];
    let at = |label| {
        records
            .clone()
            .map(|(kind, set)| ((name(&format!("{label}.example")), kind), set))
    };
    ["a", "b.a", "c.b.a", "*", "*.a", "d", "x.d", "e.x.d"]
        .map(at)
        .concat()
}
