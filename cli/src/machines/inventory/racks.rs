//! Racks that have names, as `Rack 9`: a rack is known here by the number in its name.

use super::table::Table;
use super::{Defaults, Report, cells};
use std::collections::BTreeMap;

/// The note that a rack's name becomes.
const RACK_NAME: &str = "Rack name";

/// Reports racks of different sites that have the same name, and would become one rack.
pub(super) fn check_sites(
    table: &Table,
    column: usize,
    is_netbox: bool,
    defaults: &Defaults,
    report: &mut Report,
) {
    // In NetBox, a rack's name is unique only within its location.
    let is_site = |title: &str| {
        title.eq_ignore_ascii_case("site") || is_netbox && title.eq_ignore_ascii_case("location")
    };
    let mut sites = BTreeMap::new();
    for row in &table.rows {
        let Some(rack) = row.cells.get(column).filter(|rack| !rack.is_empty()) else {
            continue;
        };
        let cells = table.titles.cells.iter().zip(&row.cells);
        let parts = cells.filter(|(title, cell)| is_site(title) && !cell.is_empty());
        let site = parts
            .map(|(_, cell)| cell.as_str())
            .collect::<Vec<_>>()
            .join(" / ");
        if site.is_empty() {
            continue;
        }
        let first = sites.entry(rack).or_insert_with(|| site.clone());
        if *first == site {
            continue;
        }
        let both = format!("sites `{first}` and `{site}` both have a rack `{rack}`");
        let is_by_address = defaults.plan.is_some() && defaults.place_by.uses_plan();
        if is_netbox && !is_by_address {
            report.refuse(
                row.line,
                format!("{both}; give each rack a unique number in the rack column"),
            );
        } else {
            report.warn(row.line, format!("{both}; the machines from both sites are imported into one rack, unless the address plan \
                 maps their IP addresses to different racks"));
        }
        return;
    }
}

/// Replaces the names in a column by numbers. Unless all its cells are names, one that begins with a digit is a wrong number.
pub(super) fn number(table: &mut Table, column: usize, are_names: bool) -> Result<(), String> {
    let is_name = |cell: &&String| {
        let looks_so =
            cell.starts_with(char::is_alphabetic) && cell.contains(|letter: char| letter.is_ascii_digit());
        looks_so || are_names || cells::number(cell).is_ok_and(|number| number.to_string() == **cell)
    };
    let names = table
        .rows
        .iter()
        .filter_map(|row| row.cells.get(column))
        .filter(is_name);
    let numbers = numbers(names.cloned())?;
    if numbers.iter().all(|(name, number)| *name == number.to_string()) {
        return Ok(());
    }
    let width = table.titles.cells.len();
    table.titles.cells.push(RACK_NAME.to_owned());
    for row in &mut table.rows {
        row.cells.resize(width.max(row.cells.len()), String::new());
        let number = numbers.get(&row.cells[column]);
        let name = number.map(|number| std::mem::replace(&mut row.cells[column], number.to_string()));
        row.cells.insert(width, name.unwrap_or_default());
    }
    Ok(())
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
                "rack name `{name}` contains no number; Onward identifies racks by number, so enter \
                 numbers in the rack column"
            ));
        };
        let other = taken.insert(number, name.clone());
        if let Some(other) = other.filter(|other| *other != name) {
            return Err(format!(
                "racks `{other}` and `{name}` both map to rack number {number}; give each rack a unique \
                 number in the rack column"
            ));
        }
        numbers.insert(name, number);
    }
    Ok(numbers)
}
