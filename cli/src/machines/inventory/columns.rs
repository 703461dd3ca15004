//! The machines of a table that a spreadsheet or another tool wrote: one a line, columns by their titles.
//!
//! Columns that are not known become notes, named by their titles; so do those of a [`Hint`]. Lists in a cell are separated by
//! `;` or spaces. An empty cell removes a label or a note, and leaves any other field unchanged.

use super::connect::Link;
use super::merge::Entry;
use super::places::{Address, Whereabouts};
use super::table::{Row, Table, Wrong};
use super::{Defaults, Machine, Report, cells, netbox, racks};
use onward_api_client::wire::latest::machines::Spec;
use std::collections::BTreeMap;
use std::net::IpAddr;

const COLUMNS: [&str; 10] = [
    "serial",
    "rack",
    "index",
    "role",
    "macs",
    "bmc_kind",
    "bmc_address",
    "labels",
    "client_id",
    "switch_port",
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

/// Words in the title of a column that nobody is to read.
const SECRETS: [&str; 9] = [
    "pass",
    "passwd",
    "pw",
    "pwd",
    "kennwort",
    "secret",
    "token",
    "credentials",
    "community",
];

/// What a column may tell whose title is common in tables made for other purposes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hint {
    Name,
    Address,
    Position,
    Controller,
}

impl Hint {
    fn of(title: &str) -> Option<Hint> {
        Some(match words(title).join("_").as_str() {
            "name" | "host" | "hostname" | "host_name" | "fqdn" => Hint::Name,
            "address" | "ip" | "ip_address" | "ipv4" | "ipv4_address" | "primary_ip" | "primary_ipv4"
            | "primary_ip4" => Hint::Address,
            "position" | "position_u" | "rack_unit" | "rack_position" | "u" => Hint::Position,
            "bmc" | "bmc_ip" | "ipmi_ip" | "ipmi_address" | "ilo_ip" | "idrac_ip" | "oob_ip" => {
                Hint::Controller
            }
            _ => return None,
        })
    }
}

fn words(title: &str) -> Vec<String> {
    let words = title.split(|letter: char| !letter.is_alphanumeric());
    words
        .filter(|word| !word.is_empty())
        .map(str::to_lowercase)
        .collect()
}

/// Whether a column with this title holds the machine's name.
pub(super) fn is_name_title(title: &str) -> bool {
    Hint::of(title) == Some(Hint::Name)
}

fn is_secret(title: &str) -> bool {
    words(title)
        .iter()
        .any(|word| word.contains("passwor") || SECRETS.contains(&word.as_str()))
}

/// Lists the machines of a table.
pub(super) fn read(text: &str, defaults: &Defaults, report: &mut Report) -> Vec<Machine> {
    let prepared = find_table(text, defaults)
        .map_err(|error| (error.line, error.why))
        .and_then(|mut table| {
            let is_netbox = netbox::prepare(&mut table, report);
            let rack = table
                .titles
                .cells
                .iter()
                .position(|title| column(title).as_deref() == Some("rack"));
            if let Some(rack) = rack {
                racks::check_sites(&table, rack, is_netbox, defaults, report);
                racks::number(&mut table, rack, is_netbox).map_err(|why| (0, why))?;
            }
            let columns = Columns::of(&table.titles).map_err(|why| (table.titles.line, why))?;
            Ok((table, columns))
        });
    let Ok((table, columns)) = prepared.map_err(|(line, why)| report.refuse(line, why)) else {
        return Vec::new();
    };
    let mut machines = Vec::with_capacity(table.rows.len());
    let mut seen = UniqueValues::default();
    for row in &table.rows {
        match columns
            .machine(row, defaults)
            .and_then(|machine| seen.check(machine))
        {
            Ok(machine) => machines.push(machine),
            Err(rule) => report
                .errors
                .push(format!("{}, {rule}", report.sources.locate(row.line))),
        }
    }
    columns.warn(&table, &machines, report);
    machines
}

/// Finds the table by its titles, trying the most distinctive ones first.
fn find_table(text: &str, defaults: &Defaults) -> Result<Table, Wrong> {
    const NEEDED: [&str; 2] = ["serial", "rack"];
    // A name may stand for the serial, and an address for the rack.
    let or_hint = |title: &str| match Hint::of(title) {
        Some(Hint::Name) => Some("serial".to_owned()),
        Some(Hint::Address) => Some("rack".to_owned()),
        _ => column(title),
    };
    let with_racks = Table::read(text, &NEEDED, column).or_else(|_| Table::read(text, &NEEDED, or_hint));
    if defaults.registered.is_empty() && defaults.rack.is_none() {
        return with_racks;
    }
    // Registered machines have racks, so a serial or a name and one other column are enough.
    let with_field = |is_field: &dyn Fn(&str) -> bool| {
        Table::read(text, &["serial", "field"], |title| match or_hint(title) {
            Some(column) if column == "serial" => Some(column),
            _ => is_field(title).then(|| "field".to_owned()),
        })
    };
    let serial_and_name = |title: &str| match Hint::of(title) {
        Some(Hint::Name) => Some("name".to_owned()),
        _ => column(title),
    };
    with_racks.or_else(|error| {
        with_field(&|title| column(title).is_some() || Hint::of(title).is_some())
            .or_else(|_| Table::read(text, &["serial", "name"], serial_and_name))
            .or_else(|_| with_field(&|title| !title.is_empty()))
            .map_err(|_| error)
    })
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
    hints: Vec<(Hint, usize)>,
    /// The titles of columns with passwords.
    secrets: Vec<String>,
    count: usize,
}

impl Columns {
    fn of(titles: &Row) -> Result<Self, String> {
        let mut columns = Columns {
            places: BTreeMap::new(),
            others: Vec::new(),
            hints: Vec::new(),
            secrets: Vec::new(),
            count: titles.cells.len(),
        };
        for (place, title) in titles.cells.iter().enumerate() {
            if is_secret(title) {
                columns.secrets.push(format!("`{title}`"));
                continue;
            }
            let Some(column) = column(title) else {
                columns.hints.extend(Hint::of(title).map(|hint| (hint, place)));
                if columns.others.iter().any(|(other, _)| other == title) && !title.is_empty() {
                    return Err(format!("duplicate column `{title}`"));
                }
                columns.others.push((title.clone(), place));
                continue;
            };
            if columns.places.insert(column, place).is_some() {
                return Err(format!("duplicate column `{title}`"));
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
                return Err(format!("unknown column `{title}`; did you mean `{meant}`?"));
            }
        }
        Ok(columns)
    }

    /// Warns where the file is valid, but probably not what its author meant.
    fn warn(&self, table: &Table, machines: &[Machine], report: &mut Report) {
        if !self.secrets.is_empty() {
            let titles = self.secrets.join(", ");
            report.warn(
                0,
                format!(
                    "skipped password columns, which would be visible to anyone who can read machines: \
                 {titles}; store BMC credentials in the secret `bmc` instead: `echo USER:PASSWORD | onward \
                 secret put bmc`"
                ),
            );
        }
        let filled = |place: usize| {
            let cell = |row: &Row| row.cells.get(place).is_some_and(|cell| !cell.is_empty());
            table.rows.iter().any(cell)
        };
        let is_used = |title: &str| match Hint::of(title) {
            Some(Hint::Controller) => machines.iter().any(|machine| machine.spec.bmc.is_some()),
            hint => hint.is_some(),
        };
        let (untitled, titled): (Vec<_>, Vec<_>) = self
            .others
            .iter()
            .filter(|(title, place)| filled(*place) && !is_used(title))
            .partition(|(title, _)| title.is_empty());
        if !titled.is_empty() {
            let titles: Vec<String> = titled.iter().map(|(title, _)| format!("`{title}`")).collect();
            report.warn(
                0,
                format!(
                    "unrecognized columns are imported as notes: {}",
                    titles.join(", ")
                ),
            );
        }
        if let Some((_, place)) = untitled.first() {
            report.warn(
                0,
                format!("skipped column {} because it has no header", place + 1),
            );
        }
        let mut roles: BTreeMap<String, &str> = BTreeMap::new();
        for machine in machines {
            let role = &machine.spec.role;
            if let Some(before) = roles
                .insert(role.to_lowercase(), role)
                .filter(|before| before != role)
            {
                report.warn(
                    machine.line,
                    format!(
                        "`{role}` and `{before}` are treated as different roles because roles are \
                         case-sensitive"
                    ),
                );
                break;
            }
        }
        let serials = machines.iter().map(|machine| machine.spec.serial.as_str());
        if let Some(short) = cells::short_numbers(serials).first() {
            let line = machines
                .iter()
                .find(|machine| machine.spec.serial == *short)
                .map_or(0, |machine| machine.line);
            report.warn(
                line,
                format!(
                    "serial `{short}` has fewer digits than the others; if a spreadsheet dropped leading \
                 zeros, format the column as text and export again"
                ),
            );
        }
    }

    /// The cells of a row that give a hint.
    fn hinted<'r>(&self, row: &'r Row, wanted: Hint) -> impl Iterator<Item = &'r str> {
        let places = self.hints.iter().filter(move |(hint, _)| *hint == wanted);
        let cells = places.filter_map(|(_, place)| row.cells.get(*place));
        cells.map(String::as_str).filter(|cell| !cell.is_empty())
    }

    /// The cell of the `hostname` column, which takes precedence over a column such as `name`.
    fn hostname<'r>(&self, row: &'r Row) -> Option<&'r str> {
        let mut others = self.others.iter();
        let (_, place) = others.find(|(title, _)| words(title).concat() == "hostname")?;
        let cell = row.cells.get(*place)?;
        Some(cell.as_str()).filter(|cell| !cell.is_empty())
    }

    /// The first IPv4 address of a row; words, as `dhcp`, and IPv6 are none.
    fn address(&self, row: &Row) -> Result<Option<Address>, String> {
        let is_meant = |text: &String| {
            text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'/')) && text.len() > 6
        };
        let text = self
            .hinted(row, Hint::Address)
            .flat_map(cells::list)
            .find(is_meant);
        let address =
            |text: String| Address::parse(&text).ok_or_else(|| format!("`{text}` is not an IPv4 address"));
        text.map(address).transpose()
    }

    /// All addresses of a row. Words such as `dhcp` or `eth0` are ignored.
    fn link(&self, row: &Row) -> Result<Link, String> {
        let is_ipv6 = |title: &str| {
            ["ipv6", "ipv6address", "primaryip6", "primaryipv6"].contains(&&*words(title).concat())
        };
        let ipv6 = self
            .others
            .iter()
            .filter(|(title, _)| is_ipv6(title))
            .filter_map(|(_, place)| row.cells.get(*place));
        let mut link = Link::default();
        for text in self
            .hinted(row, Hint::Address)
            .chain(ipv6.map(String::as_str))
            .flat_map(cells::list)
        {
            let is_numeric =
                text.matches(['.', ':']).count() >= 3 && text.starts_with(|c: char| c.is_ascii_digit());
            if !link.add(&text) && (is_numeric || text.contains("::")) {
                return Err(format!("`{text}` is not an IP address"));
            }
        }
        Ok(link)
    }

    fn cell<'r>(&self, row: &'r Row, column: &str) -> Option<&'r str> {
        let cell = row.cells.get(*self.places.get(column)?)?;
        Some(cell.as_str()).filter(|cell| !cell.is_empty())
    }

    fn machine(&self, row: &Row, defaults: &Defaults) -> Result<Machine, String> {
        if row.cells.iter().skip(self.count).any(|cell| !cell.is_empty()) {
            let (count, expected) = (row.cells.len(), self.count);
            return Err(format!(
                "the row has {count} columns, but the header has {expected}"
            ));
        }
        for (column, place) in &self.places {
            let Some(cell) = row.cells.get(*place) else {
                continue;
            };
            let several = column == "macs" || column == "labels";
            if cell.contains('\n') && !several {
                return Err(format!(
                    "column {column}: the value spans multiple lines; check for an unclosed quotation mark"
                ));
            }
            cells::check(cell).map_err(|why| format!("column {column}: {why}"))?;
        }
        let missing = |column: &str| format!("column {column}: a value is required");
        let number =
            |column: &str, cell: &str| cells::number(cell).map_err(|why| format!("column {column}: {why}"));
        let said = Whereabouts {
            rack: self
                .cell(row, "rack")
                .map(|cell| number("rack", cell))
                .transpose()?,
            position: self
                .hinted(row, Hint::Position)
                .find_map(|cell| cells::number(cell.trim_matches(['U', 'u', ' '])).ok()),
            address: self.address(row)?,
        };
        let index = self
            .cell(row, "index")
            .map(|cell| number("index", cell))
            .transpose()?;
        let name = self.hinted(row, Hint::Name).next();
        let serial = self.cell(row, "serial");
        let key = serial.or(name).ok_or_else(|| missing("serial"))?;
        let macs = self.cell(row, "macs").map(cells::macs).transpose();
        let bmc_address = self.bmc_address(row)?;
        let hinted_bmc = self.hinted(row, Hint::Controller).find_map(Address::parse);
        let mut entry = Entry {
            line: row.line,
            serial: cells::serial(key).map_err(|why| format!("column serial: {why}"))?,
            has_serial: serial.is_some(),
            name: self.hostname(row).or(name).map(str::to_owned),
            role: self.cell(row, "role").map(role),
            index,
            said,
            links: vec![self.link(row)?],
            macs: macs
                .map_err(|why| format!("column macs: {why}"))?
                .unwrap_or_default(),
            has_all_macs: true,
            labels: self.labels(row)?,
            has_all_labels: self.places.contains_key("labels"),
            notes: self.notes(row),
            bmc_kind: self.cell(row, "bmc_kind").map(str::to_owned),
            bmc_address: bmc_address.or(hinted_bmc.map(|address| address.ip.into())),
            client_id: self.cell(row, "client_id").map(str::to_owned),
            switch_port: self.cell(row, "switch_port").map(str::to_owned),
        };
        if defaults.registered.find(&entry).is_none() {
            if serial.is_none() && self.places.contains_key("serial") {
                return Err(missing("serial"));
            }
            if said.rack.or(defaults.rack).is_none() && said.address.is_none() {
                if self.places.contains_key("rack") {
                    return Err(missing("rack"));
                }
                return Err(format!(
                    "machine `{key}` is not registered, and a new machine requires a rack; correct the \
                     name or add a `rack` column"
                ));
            }
        } else if serial.is_none() {
            // The name only identifies the machine.
            entry.notes.retain(|title, _| !is_name_title(title));
        }
        let machine = entry
            .merge(defaults)
            .ok_or_else(|| missing("role") + "; fill in the column or use `--role`")?;
        if bmc_address.is_some() && machine.spec.bmc.is_none() {
            return Err(
                "column bmc_kind: a value is required when bmc_address is set; fill in the column or use \
                 `onward machine import --bmc-kind redfish`"
                    .to_owned(),
            );
        }
        Ok(machine)
    }

    /// The notes that the table has columns for; `None` for an empty cell.
    fn notes(&self, row: &Row) -> BTreeMap<String, Option<String>> {
        let titled = self.others.iter().filter(|(title, _)| !title.is_empty());
        let note = |(title, place): &(String, usize)| {
            let text = row.cells.get(*place).filter(|cell| !cell.is_empty());
            (title.replace('\n', " "), text.cloned())
        };
        titled.map(note).collect()
    }

    /// The labels of a row; `None` for an empty cell in a `label.NAME` column.
    fn labels(&self, row: &Row) -> Result<BTreeMap<String, Option<String>>, String> {
        let mut labels = BTreeMap::new();
        for pair in self.cell(row, "labels").map(cells::list).unwrap_or_default() {
            let (key, value) = pair
                .split_once('=')
                .ok_or_else(|| format!("column labels: expected KEY=VALUE, found `{pair}`"))?;
            if labels.insert(key.to_owned(), Some(value.to_owned())).is_some() {
                return Err(format!("column labels: duplicate label `{key}`"));
            }
        }
        for (column, place) in &self.places {
            let Some(key) = column.strip_prefix("label.") else {
                continue;
            };
            let Some(value) = row.cells.get(*place).filter(|cell| !cell.is_empty()) else {
                labels.entry(key.to_owned()).or_insert(None);
                continue;
            };
            let value = cells::label(key, value).map_err(|why| format!("column {column}: {why}"))?;
            if labels.insert(key.to_owned(), Some(value)).is_some() {
                return Err(format!(
                    "column {column}: this label is also set in the `labels` column"
                ));
            }
        }
        Ok(labels)
    }

    fn bmc_address(&self, row: &Row) -> Result<Option<IpAddr>, String> {
        let parse = |cell: &str| {
            // NetBox appends the prefix length.
            let address = cell.split_once('/').map_or(cell, |(address, _)| address);
            address
                .parse()
                .map_err(|_| format!("column bmc_address: `{cell}` is not an IP address"))
        };
        self.cell(row, "bmc_address").map(parse).transpose()
    }
}

/// The role in a cell. Spreadsheets capitalize words, and roles cannot contain spaces.
fn role(cell: &str) -> String {
    if cell.eq_ignore_ascii_case(ROLE_BOOT) || cell.contains(' ') {
        netbox::slug(cell)
    } else {
        cell.to_owned()
    }
}

/// The values that must be unique, each with its line.
#[derive(Default)]
struct UniqueValues {
    serials: BTreeMap<String, u64>,
    slots: BTreeMap<(u32, u32), u64>,
    macs: BTreeMap<String, u64>,
}

impl UniqueValues {
    fn check(&mut self, machine: Machine) -> Result<Machine, String> {
        let Machine { line, spec, .. } = &machine;
        let Spec { serial, rack, .. } = spec;
        // Firmware and people write the same serial in different letter case.
        if let Some(before) = self.serials.insert(serial.to_ascii_lowercase(), *line) {
            // The file may have no serials, and name its machines only by host name.
            let name = spec.name.as_ref().map(|name| format!(" (machine `{name}`)"));
            return Err(format!(
                "column serial: `{serial}` already appears on line {before}{}",
                name.unwrap_or_default()
            ));
        }
        if let Some(index) = spec.index
            && let Some(before) = self.slots.insert((*rack, index), *line)
        {
            return Err(format!(
                "column index: index {index} in rack {rack} is already used on line {before}"
            ));
        }
        for mac in &spec.macs {
            let before = cells::canonical(mac).and_then(|mac| self.macs.insert(mac, *line));
            if let Some(before) = before {
                return Err(format!("column macs: `{mac}` already appears on line {before}"));
            }
        }
        Ok(machine)
    }
}
