//! Machines out of an inventory, a table that a spreadsheet or another tool wrote: one a line, columns by their titles.
//!
//! Columns: `serial` and `rack` are required; `index`, `role`, `macs`, `bmc_kind`, `bmc_address`, `labels` and
//! `label.NAME` are optional. Other columns become notes, named by their titles. Lists in a cell are separated by `;`
//! or spaces. Empty cells take the [`Defaults`]. [`table`] finds titles and rows, [`cells`] detects values that a
//! spreadsheet mangled.

mod cells;
mod dnsmasq;
mod netbox;
mod sabakan;
mod table;
#[cfg(test)]
mod tests;

use crate::documents;
use crate::shell::{Failure, Result, text};
use encoding_rs::Encoding;
use onward_api::wire::ipam::AddressPlan;
use onward_api::wire::latest::machines::{BmcSpec, Spec};
use std::collections::BTreeMap;
use std::path::Path;
use table::{Row, Table};

/// The most errors that one message lists.
const ERRORS_SHOWN_MAX: usize = 10;

const COLUMNS: [&str; 8] = [
    "serial",
    "rack",
    "index",
    "role",
    "macs",
    "bmc_kind",
    "bmc_address",
    "labels",
];

/// Alternative titles of columns.
const ALSO: [(&str, &str); 4] = [
    ("serial_number", "serial"),
    ("mac", "macs"),
    ("mac_address", "macs"),
    ("mac_addresses", "macs"),
];

/// The role that the cluster knows by name.
const ROLE_BOOT: &str = "boot";

/// Default values for the machines of an inventory.
#[derive(Debug, Clone, Default)]
pub(crate) struct Defaults {
    pub(crate) role: Option<String>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) bmc_kind: Option<String>,
    pub(crate) rack: Option<u32>,
    /// Where the addresses of machines come from, for files that have addresses in place of racks.
    pub(crate) plan: Option<AddressPlan>,
    /// How the file is encoded, unless it says so itself.
    pub(crate) encoding: Option<&'static Encoding>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Inventory {
    pub(crate) machines: Vec<Machine>,
    /// Warnings for the author of the file.
    pub(crate) warnings: Vec<String>,
}

/// A machine as a line of an inventory declares it. Names and addresses are as they were written: the cluster checks them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Machine {
    pub(crate) line: u64,
    pub(crate) spec: Spec,
}

/// Reads an inventory file.
pub(crate) fn read(file: &Path, defaults: &Defaults) -> Result<Inventory> {
    parse(
        &file.display().to_string(),
        &documents::read_bytes(file)?,
        defaults,
    )
}

/// Whether a file locates machines by address, so that reading it requires an address plan.
pub(crate) fn has_addresses(bytes: &[u8]) -> bool {
    text::decode(bytes, None).is_ok_and(|text| dnsmasq::is_hosts(&text))
}

/// Reads an inventory from the bytes of a file called `name`.
pub(crate) fn parse(name: &str, bytes: &[u8], defaults: &Defaults) -> Result<Inventory> {
    let wrong = |why: &dyn std::fmt::Display| Failure::usage(format!("{name}: {why}"));
    let text = text::decode(bytes, defaults.encoding).map_err(|error| match error {
        text::NotText::Encoding { .. } if defaults.encoding.is_none() => wrong(&format!(
            "{error}, or name its encoding, with `--encoding windows-1252` of `onward machine import` or with `encoding: \
             windows-1252` of a machine_inventory in a manifest"
        )),
        error => wrong(&error),
    })?;
    if text.trim().is_empty() {
        return Err(wrong(&"it is empty"));
    }
    if sabakan::is_dump(&text) {
        let machines = sabakan::read(&text).map_err(|why| wrong(&why))?;
        return Ok(Inventory {
            machines,
            warnings: Vec::new(),
        });
    }
    if dnsmasq::is_hosts(&text) {
        let (machines, warnings) = dnsmasq::read(&text, defaults).map_err(|why| wrong(&why))?;
        let warnings = warnings.into_iter().map(|warning| format!("{name} {warning}"));
        return Ok(Inventory {
            machines,
            warnings: warnings.collect(),
        });
    }
    let located = |line: u64, why: &str| match line {
        0 => format!("{name}: {why}"),
        line => format!("{name} line {line}: {why}"),
    };
    let usage = |error: &table::Wrong| Failure::usage(located(error.line, &error.why));
    let mut table = Table::read(&text, &["serial", "rack"], column).map_err(|error| usage(&error))?;
    let left_out = netbox::prepare(&mut table).map_err(|why| wrong(&why))?;
    let columns =
        Columns::of(&table.titles).map_err(|why| Failure::usage(located(table.titles.line, &why)))?;

    let mut machines = Vec::with_capacity(table.rows.len());
    let mut errors = Vec::new();
    let mut seen = UniqueValues::default();
    for row in &table.rows {
        match columns
            .machine(row, defaults)
            .and_then(|machine| seen.check(machine))
        {
            Ok(machine) => machines.push(machine),
            Err(rule) => errors.push(format!("{name} line {}, {rule}", row.line)),
        }
    }
    if errors.is_empty() {
        let left_out = left_out.into_iter().map(|warning| format!("{name}: {warning}"));
        let warnings = left_out
            .chain(columns.warnings(name, &table, &machines))
            .collect();
        return Ok(Inventory { machines, warnings });
    }
    let more = errors.len().saturating_sub(ERRORS_SHOWN_MAX);
    errors.truncate(ERRORS_SHOWN_MAX);
    if more > 0 {
        errors.push(format!("{name}: {more} more errors"));
    }
    Err(Failure::usage(errors.join("\n")))
}

/// The column that a title means, whatever its letter case and what separates its words.
fn column(title: &str) -> Option<String> {
    let label = title.split_once('.').filter(|(_, label)| !label.is_empty());
    match label {
        Some(("label", _)) => return Some(title.to_owned()),
        // A table whose titles have capitals has `Label.Disk-Type` for the label `disk-type`.
        Some((prefix, label)) if prefix.eq_ignore_ascii_case("label") => {
            let label = label.to_lowercase().replace(char::is_whitespace, "_");
            return Some(format!("label.{label}"));
        }
        _ => {}
    }
    let words: Vec<&str> = title
        .split(|c: char| c.is_whitespace() || matches!(c, '-' | '_'))
        .collect();
    let name = words.join("_").to_lowercase();
    let also = ALSO.iter().find(|(other, _)| *other == name);
    let name = also.map_or(name.as_str(), |(_, column)| column);
    COLUMNS.contains(&name).then(|| name.to_owned())
}

struct Columns {
    places: BTreeMap<String, usize>,
    /// The unrecognised columns, by title.
    others: Vec<(String, usize)>,
    count: usize,
}

impl Columns {
    fn of(titles: &Row) -> std::result::Result<Self, String> {
        let mut columns = Columns {
            places: BTreeMap::new(),
            others: Vec::new(),
            count: titles.cells.len(),
        };
        for (place, title) in titles.cells.iter().enumerate() {
            let Some(column) = column(title) else {
                if columns.others.iter().any(|(other, _)| other == title) && !title.is_empty() {
                    return Err(format!("column `{title}` is there twice"));
                }
                columns.others.push((title.clone(), place));
                continue;
            };
            if columns.places.insert(column, place).is_some() {
                return Err(format!("column `{title}` is there twice"));
            }
        }
        for (title, _) in &columns.others {
            let missing = COLUMNS
                .iter()
                .filter(|column| !columns.places.contains_key(**column));
            let name = title.to_lowercase();
            if let Some(meant) = missing
                .into_iter()
                .find(|column| strsim::osa_distance(column, &name) == 1)
            {
                return Err(format!(
                    "column `{title}` is not known; if it is `{meant}`, call it so"
                ));
            }
        }
        Ok(columns)
    }

    /// Warnings: the file is valid, but probably not what its author meant.
    fn warnings(&self, name: &str, table: &Table, machines: &[Machine]) -> Vec<String> {
        let mut warnings = Vec::new();
        let filled = |place: usize| {
            let cell = |row: &Row| row.cells.get(place).is_some_and(|cell| !cell.is_empty());
            table.rows.iter().any(cell)
        };
        let (untitled, titled): (Vec<_>, Vec<_>) = self
            .others
            .iter()
            .filter(|(_, place)| filled(*place))
            .partition(|(title, _)| title.is_empty());
        if !titled.is_empty() {
            let titles: Vec<String> = titled.iter().map(|(title, _)| format!("`{title}`")).collect();
            warnings.push(format!(
                "{name}: kept as notes, since no column of an inventory is called so: {}",
                titles.join(", ")
            ));
        }
        if let Some((_, place)) = untitled.first() {
            warnings.push(format!(
                "{name}: column {} has no title, and is left out",
                place + 1
            ));
        }
        let mut roles: BTreeMap<String, &str> = BTreeMap::new();
        for machine in machines {
            let before = roles.insert(machine.spec.role.to_lowercase(), &machine.spec.role);
            if let Some(before) = before.filter(|before| *before != machine.spec.role) {
                let (line, role) = (machine.line, &machine.spec.role);
                warnings.push(format!(
                    "{name} line {line}: role `{role}` is another one than `{before}`, since letter case counts"
                ));
                break;
            }
        }
        let serials = machines.iter().map(|machine| machine.spec.serial.as_str());
        if let Some(short) = cells::short_numbers(serials).first() {
            let line = machines
                .iter()
                .find(|machine| machine.spec.serial == *short)
                .map_or(0, |machine| machine.line);
            warnings.push(format!(
                "{name} line {line}: serial `{short}` has fewer digits than the others; if a spreadsheet dropped zeros in \
                 front, format the column as text there and export anew"
            ));
        }
        warnings
    }

    fn cell<'r>(&self, row: &'r Row, column: &str) -> Option<&'r str> {
        let cell = row.cells.get(*self.places.get(column)?)?;
        Some(cell.as_str()).filter(|cell| !cell.is_empty())
    }

    fn machine(&self, row: &Row, defaults: &Defaults) -> std::result::Result<Machine, String> {
        if row.cells.iter().skip(self.count).any(|cell| !cell.is_empty()) {
            let (count, expected) = (row.cells.len(), self.count);
            return Err(format!("it has {count} columns where the titles have {expected}"));
        }
        for (column, place) in &self.places {
            let Some(cell) = row.cells.get(*place) else {
                continue;
            };
            let several = column == "macs" || column == "labels";
            if cell.contains('\n') && !several {
                return Err(format!(
                    "column {column}: it goes on in the next line; look for a quotation mark that is not closed"
                ));
            }
            cells::check(cell).map_err(|why| format!("column {column}: {why}"))?;
        }
        let missing = |column: &str| format!("column {column}: empty");
        let number =
            |column: &str, cell: &str| cells::number(cell).map_err(|why| format!("column {column}: {why}"));
        let rack = match (self.cell(row, "rack"), defaults.rack) {
            (Some(cell), _) => number("rack", cell)?,
            (None, Some(rack)) => rack,
            (None, None) => return Err(missing("rack")),
        };
        let index = self
            .cell(row, "index")
            .map(|cell| number("index", cell))
            .transpose()?;
        let role = self
            .cell(row, "role")
            .or(defaults.role.as_deref())
            .ok_or_else(|| missing("role"))?;
        // Spreadsheets begin words with a capital.
        let boot = role.eq_ignore_ascii_case(ROLE_BOOT);
        let serial = self.cell(row, "serial").ok_or_else(|| missing("serial"))?;
        let macs = self.cell(row, "macs").map(cells::macs).transpose();
        let serial = cells::serial(serial).map_err(|why| format!("column serial: {why}"))?;
        let mut spec = Spec::new(serial, rack, if boot { ROLE_BOOT } else { role }.to_owned());
        spec.index = index;
        spec.labels = self.labels(row, defaults)?;
        spec.macs = macs
            .map_err(|why| format!("column macs: {why}"))?
            .unwrap_or_default();
        spec.bmc = self.bmc(row, defaults)?;
        spec.notes = self.notes(row);
        Ok(Machine { line: row.line, spec })
    }

    fn notes(&self, row: &Row) -> Option<BTreeMap<String, String>> {
        let mut titled = self
            .others
            .iter()
            .filter(|(title, _)| !title.is_empty())
            .peekable();
        titled.peek()?;
        let note = |(title, place): &(String, usize)| {
            let text = row.cells.get(*place).filter(|cell| !cell.is_empty())?;
            Some((title.replace('\n', " "), text.clone()))
        };
        Some(titled.filter_map(note).collect())
    }

    fn labels(
        &self,
        row: &Row,
        defaults: &Defaults,
    ) -> std::result::Result<BTreeMap<String, String>, String> {
        let mut labels = BTreeMap::new();
        for pair in self.cell(row, "labels").map(cells::list).unwrap_or_default() {
            let (key, value) = pair
                .split_once('=')
                .ok_or_else(|| format!("column labels: `{pair}` is not KEY=VALUE"))?;
            if labels.insert(key.to_owned(), value.to_owned()).is_some() {
                return Err(format!("column labels: `{key}` is there twice"));
            }
        }
        for (column, place) in &self.places {
            let Some(key) = column.strip_prefix("label.") else {
                continue;
            };
            let Some(value) = row.cells.get(*place).filter(|cell| !cell.is_empty()) else {
                continue;
            };
            let value = cells::label(key, value).map_err(|why| format!("column {column}: {why}"))?;
            if labels.insert(key.to_owned(), value).is_some() {
                return Err(format!("column {column}: column labels has it too"));
            }
        }
        for (key, value) in &defaults.labels {
            labels.entry(key.clone()).or_insert_with(|| value.clone());
        }
        Ok(labels)
    }

    fn bmc(&self, row: &Row, defaults: &Defaults) -> std::result::Result<Option<BmcSpec>, String> {
        let address = self.cell(row, "bmc_address");
        let address = address
            .map(|cell| {
                // NetBox appends the prefix length.
                let address = cell.split_once('/').map_or(cell, |(address, _)| address);
                address
                    .parse()
                    .map_err(|_| format!("column bmc_address: `{cell}` is not an IP address"))
            })
            .transpose()?;
        match self.cell(row, "bmc_kind").or(defaults.bmc_kind.as_deref()) {
            Some(kind) => Ok(Some(BmcSpec {
                kind: kind.to_owned(),
                address,
            })),
            None if address.is_some() => {
                Err("column bmc_kind: empty, while there is a bmc_address: name it there, or with `--bmc-kind redfish`".to_owned())
            }
            None => Ok(None),
        }
    }
}

/// Whether `apply` and `plan` take a file for an inventory.
pub(crate) fn is_table(file: &Path) -> bool {
    file.extension().is_some_and(|end| {
        let end = end.to_ascii_lowercase();
        end == "csv" || end == "tsv"
    })
}

/// Whether the first machine that `detail` names is this one.
pub(crate) fn names_machine(detail: &str, serial: &str) -> bool {
    let named = detail
        .split_once("machine `")
        .and_then(|(_, rest)| rest.split_once('`'));
    named.is_some_and(|(named, _)| named == serial)
}

/// The values that must be unique, each with its line.
#[derive(Default)]
struct UniqueValues {
    serials: BTreeMap<String, u64>,
    slots: BTreeMap<(u32, u32), u64>,
    macs: BTreeMap<String, u64>,
}

impl UniqueValues {
    fn check(&mut self, machine: Machine) -> std::result::Result<Machine, String> {
        let Machine { line, spec } = &machine;
        let Spec { serial, rack, .. } = spec;
        // Firmware and people write the same serial in different letter case.
        if let Some(before) = self.serials.insert(serial.to_ascii_lowercase(), *line) {
            return Err(format!("column serial: `{serial}` is on line {before} already"));
        }
        if let Some(index) = spec.index
            && let Some(before) = self.slots.insert((*rack, index), *line)
        {
            return Err(format!(
                "column index: {index} of rack {rack} is on line {before} already"
            ));
        }
        for mac in &spec.macs {
            let before = cells::canonical(mac).and_then(|mac| self.macs.insert(mac, *line));
            if let Some(before) = before {
                return Err(format!("column macs: `{mac}` is on line {before} already"));
            }
        }
        Ok(machine)
    }
}
