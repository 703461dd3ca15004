//! NetBox device exports: they list all devices, not only machines, and their racks have names.

use super::table::{Row, Table};
use crate::shell::count;
use std::collections::BTreeMap;

/// The note that a rack's name becomes.
const RACK_NAME: &str = "Rack name";
/// How many devices a warning names.
const NAMED_MAX: usize = 5;

/// Whether a table is a NetBox export: it has the columns that every NetBox device has.
fn is_export(titles: &Row) -> bool {
    let has = |wanted: &[&str]| {
        let mut titles = titles.cells.iter();
        titles.any(|title| wanted.iter().any(|wanted| title.eq_ignore_ascii_case(wanted)))
    };
    has(&["site"]) && has(&["status"]) && has(&["type", "device type", "device_type"])
}

/// Converts the devices of an export to machines; other tables stay unchanged. Returns warnings for the author.
pub(super) fn prepare(table: &mut Table) -> Result<Vec<String>, String> {
    let place = |names: &[&str]| {
        let mut titles = table.titles.cells.iter();
        titles.position(|title| names.iter().any(|name| title.eq_ignore_ascii_case(name)))
    };
    let (serial, rack) = (place(&["serial number", "serial"]), place(&["rack"]));
    let (Some(serial), Some(rack), true) = (serial, rack, is_export(&table.titles)) else {
        return Ok(Vec::new());
    };
    let (role, name) = (place(&["role", "device role", "device_role"]), place(&["name"]));
    let cell = |row: &Row, place: usize| row.cells.get(place).cloned().unwrap_or_default();
    // Skip devices without a serial or a rack: patch panels, switches, spares on a shelf.
    let (machines, others): (Vec<Row>, Vec<Row>) = std::mem::take(&mut table.rows)
        .into_iter()
        .partition(|row| !cell(row, serial).is_empty() && !cell(row, rack).is_empty());
    table.rows = machines;
    for (other, column) in [(role, "role"), (place(&["oob ip", "oob_ip"]), "bmc_address")] {
        if let Some(title) = other.and_then(|other| table.titles.cells.get_mut(other)) {
            column.clone_into(title);
        }
    }
    let numbers = numbers(table.rows.iter().map(|row| cell(row, rack)))?;
    let has_names = numbers.iter().any(|(name, number)| *name != number.to_string());
    let width = table.titles.cells.len();
    if has_names {
        table.titles.cells.push(RACK_NAME.to_owned());
    }
    for row in &mut table.rows {
        if let Some(role) = role.and_then(|role| row.cells.get_mut(role)) {
            *role = slug(role);
        }
        let name = cell(row, rack);
        row.cells[rack] = numbers[&name].to_string();
        if has_names {
            row.cells.resize(width.max(row.cells.len()), String::new());
            row.cells.push(name);
        }
    }
    if others.is_empty() {
        return Ok(Vec::new());
    }
    let named = others.iter().take(NAMED_MAX);
    let named: Vec<String> = named
        .map(|row| name.map_or_else(String::new, |name| cell(row, name)))
        .collect();
    let more = if others.len() > NAMED_MAX {
        " and others"
    } else {
        ""
    };
    let left_out = count(others.len() as u64, "device");
    Ok(vec![format!(
        "left out: {left_out} without a serial number or a rack: {}{more}",
        named.join(", ")
    )])
}

/// The number of each rack: its name if that is numeric, or the number at the end of its name.
fn numbers(names: impl Iterator<Item = String>) -> Result<BTreeMap<String, u32>, String> {
    let (mut numbers, mut taken) = (BTreeMap::new(), BTreeMap::new());
    for name in names {
        let digits = name.trim_end_matches(|c: char| !c.is_ascii_digit());
        let start = digits
            .rfind(|c: char| !c.is_ascii_digit())
            .map_or(0, |at| at + digits[at..].chars().next().map_or(1, char::len_utf8));
        let Ok(number) = digits[start..].parse::<u32>() else {
            return Err(format!(
                "rack `{name}` has no number in its name, by which a rack is known here: write numbers into the column"
            ));
        };
        let other = taken.insert(number, name.clone());
        if let Some(other) = other.filter(|other| *other != name) {
            return Err(format!(
                "racks `{other}` and `{name}` would both be number {number}: write numbers of their own into the column"
            ));
        }
        numbers.insert(name, number);
    }
    Ok(numbers)
}

/// `Compute node` as `compute-node`.
fn slug(role: &str) -> String {
    let words = role.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '.');
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    words.join("-").to_lowercase()
}
