//! The table in a text that a spreadsheet or another tool wrote: which sign separates its columns, where its titles are,
//! and its rows.

/// Column separators: standard CSV, locales with a decimal comma, Excel's "Unicode text", and databases.
const SEPARATORS: [u8; 4] = *b",;\t|";
/// The column titles are among this many first lines; a heading may stand above them.
const LINES_ABOVE_MAX: usize = 100;
/// A sentinel after the last row; an unclosed quotation mark swallows it.
const END: &str = "\u{1}end";

/// A line of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Row {
    /// Where it begins, from 1.
    pub(super) line: u64,
    /// The cells, trimmed.
    pub(super) cells: Vec<String>,
}

/// A table: its titles, and every row that has something in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Table {
    pub(super) titles: Row,
    pub(super) rows: Vec<Row>,
}

/// An error in a line; line 0 means the whole text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Wrong {
    pub(super) line: u64,
    pub(super) why: String,
}

impl Wrong {
    pub(super) fn new(line: u64, why: impl Into<String>) -> Self {
        let why = why.into();
        Wrong { line, why }
    }
}

impl Table {
    /// Reads the table whose titles include `needed`. `column` maps a title to a column name.
    pub(super) fn read(
        text: &str,
        needed: &[&str],
        column: impl Fn(&str) -> Option<String>,
    ) -> Result<Table, Wrong> {
        let (separator, start) = find_titles(text, needed, column)?;
        let (above, text) = text.split_at(start);
        let above = above.matches('\n').count() as u64;
        check_errors(text, separator, above)?;
        // A first column called `#` must not turn the title row into a comment.
        let space = if text.starts_with('#') { " " } else { "" };
        let body = format!("{space}{text}\n{END}");
        let mut reader = csv::ReaderBuilder::new()
            .delimiter(separator)
            .comment(Some(b'#'))
            .has_headers(false)
            .flexible(true)
            .from_reader(body.as_bytes());
        let mut rows = Vec::new();
        for record in reader.records() {
            let record = record.map_err(|error| Wrong::new(0, error.to_string()))?;
            let line = above + line(body.as_bytes(), record.position());
            if record
                .iter()
                .filter_map(quoted_late)
                .any(|cell| inside(cell).is_none())
            {
                let why = "unexpected space before an opening quotation mark; remove the space";
                return Err(Wrong::new(line, why));
            }
            let cells = record.iter().map(cell).collect();
            rows.push(Row { line, cells });
        }
        let end = rows.pop().filter(|row| row.cells == [END]);
        if end.is_none() {
            let line = rows.last().map_or(above + 1, |last| last.line + 1);
            return Err(Wrong::new(line, "unclosed quotation mark on or after this line"));
        }
        let titles = rows.remove(0);
        rows.retain(|row| {
            let comment = row.cells[0].starts_with("# ");
            // Concatenated files repeat the title row.
            !comment && row.cells != titles.cells && row.cells.iter().any(|cell| !cell.is_empty())
        });
        Ok(Table { titles, rows })
    }
}

/// Finds the column separator and the start of the title row.
fn find_titles(
    text: &str,
    needed: &[&str],
    column: impl Fn(&str) -> Option<String>,
) -> Result<(u8, usize), Wrong> {
    let end = text.match_indices('\n').nth(LINES_ABOVE_MAX - 1);
    let text = end.map_or(text, |(end, _)| &text[..end]);
    let mut nearest: Option<(usize, Wrong)> = None;
    let lines = text.split_inclusive('\n').scan(0, |next, line| {
        let start = *next;
        *next += line.len();
        Some((start, line))
    });
    for (index, (start, line)) in lines.enumerate() {
        if line.trim().is_empty() {
            continue;
        }
        for separator in SEPARATORS {
            // In quotation marks, a title may go on in the next line.
            let titles = first_row(&text[start..], separator);
            let columns: Vec<String> = titles.iter().filter_map(|title| column(title)).collect();
            let missing: Vec<&str> = needed
                .iter()
                .copied()
                .filter(|needed| !columns.iter().any(|column| column == needed))
                .collect();
            let Some(first) = missing.first() else {
                return Ok((separator, start));
            };
            if columns.len() > nearest.as_ref().map_or(0, |(known, _)| *known) {
                let there = titles.join("`, `");
                let why = format!("column `{first}` is missing; found `{there}`");
                nearest = Some((columns.len(), Wrong::new(index as u64 + 1, why)));
            }
        }
    }
    Err(nearest.map_or_else(
        || {
            let why = format!("no header row found; required columns: `{}`", needed.join("`, `"));
            Wrong::new(0, why)
        },
        |(_, wrong)| wrong,
    ))
}

fn first_row(text: &str, separator: u8) -> Vec<String> {
    let mut reader = csv::ReaderBuilder::new()
        .delimiter(separator)
        .has_headers(false)
        .from_reader(text.as_bytes());
    let record = reader.records().next();
    let record = record.and_then(Result::ok).unwrap_or_default();
    record.iter().map(cell).collect()
}

/// The text of a cell, without the space around it, and without the marks by which a spreadsheet keeps digits as text
/// (`="0012"`, `'0012`).
fn cell(text: &str) -> String {
    if let Some(inside) = quoted_late(text).and_then(inside) {
        return inside.trim().replace("\"\"", "\"");
    }
    let outside = |c: char| c.is_whitespace() || matches!(c, '\u{200b}' | '\u{feff}');
    let text = text.trim_matches(outside);
    let formula = text.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"'));
    let quoted = text
        .strip_prefix('\'')
        .filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit() || "=+-@".contains(c)));
    formula.or(quoted).unwrap_or(text).to_owned()
}

/// A cell whose quotation mark stands after a space, where CSV takes it for a part of the text.
fn quoted_late(cell: &str) -> Option<&str> {
    let late = cell.starts_with(char::is_whitespace).then(|| cell.trim());
    late.filter(|cell| cell.starts_with('"'))
}

/// The text between the quotation marks of a cell.
fn inside(cell: &str) -> Option<&str> {
    cell.strip_prefix('"')?.strip_suffix('"')
}

/// Refuses rows that begin with a formula error: the `#` would make the row a comment, and a machine would be missing.
fn check_errors(text: &str, separator: u8, above: u64) -> Result<(), Wrong> {
    for (index, line) in text.lines().enumerate() {
        let first = line
            .split_once(char::from(separator))
            .map(|(first, _)| first.trim());
        if let Some(error) = first.filter(|first| is_error(first)) {
            let line = above + index as u64 + 1;
            return Err(Wrong::new(
                line,
                format!("the row starts with the spreadsheet error `{error}`"),
            ));
        }
    }
    Ok(())
}

/// Whether a spreadsheet had no value for the cell, or no room to show it: `#REF!`, `#BEZUG!`, `#N/A`, `####`.
pub(super) fn is_error(cell: &str) -> bool {
    let Some(name) = cell.strip_prefix('#') else {
        return false;
    };
    let capitals = |name: &str| {
        name.chars()
            .all(|c| c.is_uppercase() || matches!(c, '/' | '0'..='9'))
    };
    let hidden = name.len() > 2 && name.chars().all(|c| c == '#');
    matches!(name, "N/A" | "NV") || hidden || name.strip_suffix(['!', '?']).is_some_and(capitals)
}

/// The line on which a record begins. The reader's position is where the one before it ended: empty lines and comments
/// may come between.
fn line(bytes: &[u8], position: Option<&csv::Position>) -> u64 {
    let Some(position) = position else { return 0 };
    let rest = usize::try_from(position.byte())
        .ok()
        .and_then(|start| bytes.get(start..))
        .unwrap_or_default();
    let skipped = rest
        .split(|byte| *byte == b'\n')
        .take_while(|line| line.starts_with(b"#") || line.is_empty());
    position.line() + skipped.count() as u64
}
