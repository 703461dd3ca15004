//! Parses and writes master files, including the extensions of common servers.
//!
//! `$GENERATE`, and times as `1h30m`, follow BIND. `$INCLUDE` names a file on the client's machine, which the server
//! does not have.

use super::entries::{Entry, entries};
use super::forms;
use domain::base::ParsedName;
use domain::base::iana::{Class, Rtype};
use domain::base::name::{Name as Domain, ToLabelIter};
use domain::base::rdata::{ComposeRecordData, ParseAnyRecordData, RecordData};
use domain::base::zonefile_fmt::{DisplayKind, ZonefileFmt};
use domain::dep::octseq::Parser;
use domain::rdata::AllRecordData;
use domain::zonefile::inplace::{Entry as Scanned, ScannedRecord, Zonefile};
use onward_statemachine::dns::zones::{Data, Name, RrsetKey, Set, kind};
use std::fmt::Write;
use std::str::FromStr;

/// The most records that `$GENERATE` makes of a file.
const GENERATED_MAX: u64 = 1_000_000;
/// The TTL where a file says none before its start of authority, in seconds.
const TTL: u32 = 3600;

/// The parsed content of a master file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Parsed {
    pub(super) soa: Option<Set>,
    /// Without the start of authority.
    pub(super) sets: Vec<(RrsetKey, Set)>,
}

/// An error in a line of a file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {why}")]
pub(crate) struct Wrong {
    pub(crate) line: usize,
    pub(crate) why: String,
}

/// Reads the records of a zone.
pub(super) fn parse(zone: &Name, text: &str) -> Result<Parsed, Wrong> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut reading = Reading {
        zone,
        plain: Plain::new(zone),
        soa: None,
        records: Vec::new(),
    };
    for entry in entries(text) {
        let entry = entry.map_err(|(line, why)| Wrong {
            line,
            why: why.to_owned(),
        })?;
        // An indented entry depends on the previous one.
        if reading.plain.records.len() >= RECORDS_AT_ONCE && !entry.is_indented {
            reading.scan()?;
        }
        let added = reading.plain.add(&entry);
        added.map_err(|why| Wrong {
            line: entry.line,
            why,
        })?;
    }
    reading.scan()?;
    Ok(Parsed {
        soa: reading.soa,
        sets: sets(reading.records),
    })
}

/// How many records the scanner is given at once: a large file needs no second copy.
const RECORDS_AT_ONCE: usize = 10_000;

type Record = (RrsetKey, u32, Vec<u8>);

/// A file that is being read.
struct Reading<'a> {
    zone: &'a Name,
    plain: Plain,
    soa: Option<Set>,
    records: Vec<Record>,
}

impl Reading<'_> {
    /// Reads the records that were written down in plain form.
    fn scan(&mut self) -> Result<(), Wrong> {
        let ZonePart { origin, text, lines } = self.plain.take();
        let origin = Domain::from_str(&origin).map_err(|error| Wrong {
            line: lines.first().copied().unwrap_or_default(),
            why: error.to_string(),
        })?;
        let mut file = Zonefile::from(text.as_str());
        file.set_origin(origin);
        file.set_default_class(Class::IN);
        let mut count = 0;
        loop {
            let scanned = file.next_entry().map_err(|error| {
                // The line that the scanner names may be the next one.
                let line = lines.get(count).copied().unwrap_or_default();
                let why = reason(&error.to_string());
                Wrong { line, why }
            })?;
            let record = match scanned {
                None => return Ok(()),
                Some(Scanned::Include { .. }) => continue,
                Some(Scanned::Record(record)) => record,
            };
            let line = lines[count];
            count += 1;
            let (place, ttl, data) = read(&record).map_err(|why| Wrong { line, why })?;
            if place.1 != kind::SOA {
                self.records.push((place, ttl, data));
                continue;
            }
            let zone = self.zone;
            if self.soa.is_some() || place.0 != *zone {
                let why =
                    format!("a zone has one start of authority (SOA), and that of `{zone}` is at its name");
                return Err(Wrong { line, why });
            }
            let data = Data::new(vec![data]);
            self.soa = Some(Set { ttl, data });
        }
    }
}

/// Groups records into RRsets. The records of an RRset share one TTL (RFC 2181, 5.2).
fn sets(mut records: Vec<Record>) -> Vec<(RrsetKey, Set)> {
    records.sort_by(|(one, ..), (other, ..)| one.cmp(other));
    let mut sets: Vec<(RrsetKey, Set)> = Vec::new();
    let mut rest = records.into_iter().peekable();
    while let Some((place, mut ttl, data)) = rest.next() {
        let mut all = vec![data];
        while let Some((_, other, data)) = rest.next_if(|(next, ..)| *next == place) {
            ttl = ttl.min(other);
            all.push(data);
        }
        let data = Data::new(all);
        sets.push((place, Set { ttl, data }));
    }
    sets
}

/// Reads a whole zone: its start of authority, and the other records.
pub(super) fn whole(zone: &Name, text: &str) -> Result<(Set, Vec<(RrsetKey, Set)>), String> {
    let mut parsed = parse(zone, text).map_err(|error| error.to_string())?;
    let soa = parsed.soa.take();
    let soa = soa
        .ok_or_else(|| format!("it has no start of authority (SOA) of `{zone}`, which a zone begins with"))?;
    Ok((soa, parsed.sets))
}

/// The reason in an error such as `12:8: expected a number`.
fn reason(error: &str) -> String {
    let why = error.splitn(3, ':').nth(2).unwrap_or(error).trim();
    let why = match why {
        "unknown record type with concrete data" => {
            "this type is written by RFC 3597 here: TYPE123 \\# LENGTH HEXADECIMAL"
        }
        why => why,
    };
    why.to_owned()
}

fn read(record: &ScannedRecord) -> Result<(RrsetKey, u32, Vec<u8>), String> {
    let labels = record.owner().iter_labels().map(|label| label.as_slice());
    let name = Name::from_labels(labels.filter(|label| !label.is_empty()));
    let name = name.ok_or("the name is too long")?;
    let mut data = Vec::new();
    record
        .data()
        .compose_rdata(&mut data)
        .map_err(|_| "the data is too long")?;
    Ok((
        (name, record.data().rtype().to_int()),
        record.ttl().as_secs(),
        data,
    ))
}

/// A part of a file with an entry in each line, in which each record has its TTL in seconds.
#[derive(Default)]
struct Plain {
    text: String,
    /// The line of the file that each record comes from.
    records: Vec<usize>,
    /// The origin of relative names, at the beginning of the part and now.
    begun: String,
    origin: String,
    default_ttl: Option<u32>,
    last_ttl: Option<u32>,
    generated: u64,
}

/// A part that is complete.
struct ZonePart {
    origin: String,
    text: String,
    lines: Vec<usize>,
}

impl Plain {
    fn new(zone: &Name) -> Self {
        let origin = format!("{}.", zone.to_string().trim_end_matches('.'));
        Plain {
            begun: origin.clone(),
            origin,
            ..Plain::default()
        }
    }

    /// Returns the current part, and starts a new one.
    fn take(&mut self) -> ZonePart {
        ZonePart {
            origin: std::mem::replace(&mut self.begun, self.origin.clone()),
            text: std::mem::take(&mut self.text),
            lines: std::mem::take(&mut self.records),
        }
    }

    fn add(&mut self, entry: &Entry) -> Result<(), String> {
        let words: Vec<&str> = entry.words.iter().map(String::as_str).collect();
        match words[0].to_ascii_uppercase().as_str() {
            "$TTL" => {
                let ttl = words.get(1).and_then(|word| seconds(word));
                self.default_ttl = Some(ttl.ok_or("$TTL takes a time, as 3600 or 1h")?);
            }
            "$ORIGIN" => {
                let origin = words.get(1).ok_or("$ORIGIN takes a name")?;
                self.origin = match origin.ends_with('.') {
                    true => (*origin).to_owned(),
                    false if self.origin == "." => format!("{origin}."),
                    false => format!("{origin}.{}", self.origin),
                };
                let _ = writeln!(self.text, "$ORIGIN {}", self.origin);
            }
            "$INCLUDE" => {
                let file = words.get(1).copied().unwrap_or_default();
                return Err(format!(
                    "it includes the file `{file}`, which is not here: write its records into this one"
                ));
            }
            "$GENERATE" => self.generate(entry.line, &words[1..])?,
            directive if directive.starts_with('$') => {
                return Err(format!("there is no directive `{directive}`"));
            }
            _ => self.record(entry.line, entry.is_indented, &words)?,
        }
        Ok(())
    }

    fn record(&mut self, line: usize, is_indented: bool, words: &[&str]) -> Result<(), String> {
        let (owner, mut rest) = match is_indented {
            true => ("", words),
            false => (words[0], &words[1..]),
        };
        let mut ttl = None;
        while let [first, tail @ ..] = rest {
            if first.eq_ignore_ascii_case("IN") {
            } else if ["CH", "HS", "CS"]
                .iter()
                .any(|class| first.eq_ignore_ascii_case(class))
            {
                return Err(format!("records are of the class IN, not {first}"));
            } else if let Some(time) = seconds(first).filter(|_| ttl.is_none()) {
                ttl = Some(time);
            } else {
                break;
            }
            rest = tail;
        }
        let [kind, data @ ..] = rest else {
            return Err("a record has a type and data".to_owned());
        };
        let mut data: Vec<String> = data.iter().map(|word| (*word).to_owned()).collect();
        if kind.eq_ignore_ascii_case("SOA") {
            for time in data.iter_mut().skip(3) {
                *time = seconds(time)
                    .ok_or("the times of a SOA are as 3600 or 1h")?
                    .to_string();
            }
            // RFC 2308, 4: where nothing else says it, the last one is the TTL of all.
            let least = data.last().and_then(|least| least.parse().ok());
            self.last_ttl = self.last_ttl.or(least);
        }
        let ttl = ttl.or(self.default_ttl).or(self.last_ttl).unwrap_or(TTL);
        self.last_ttl = Some(ttl);
        self.records.push(line);
        let _ = match forms::read(kind, &data, &self.origin) {
            None => writeln!(self.text, "{owner} {ttl} IN {kind} {}", data.join(" ")),
            Some(made) => {
                let (number, made) = made?;
                let digits: String = made.iter().map(|byte| format!("{byte:02x}")).collect();
                writeln!(
                    self.text,
                    "{owner} {ttl} IN TYPE{number} \\# {} {digits}",
                    made.len()
                )
            }
        };
        Ok(())
    }

    /// `1-10/2 host$ A 10.0.0.$`.
    fn generate(&mut self, line: usize, words: &[&str]) -> Result<(), String> {
        let [range, owner, rest @ ..] = words else {
            return Err("$GENERATE takes a range, a name, a type and data".to_owned());
        };
        let wrong = || format!("`{range}` is no range, as 1-10 or 0-100/2");
        let (range_part, step) = range.split_once('/').unwrap_or((range, "1"));
        let (first, last) = range_part.split_once('-').ok_or_else(wrong)?;
        let numbers = [first, last, step].map(str::parse::<u32>);
        let [Ok(first), Ok(last), Ok(step @ 1..)] = numbers else {
            return Err(wrong());
        };
        for number in (first..=last).step_by(step as usize) {
            self.generated += 1;
            if self.generated > GENERATED_MAX {
                return Err(format!("$GENERATE makes no more than {GENERATED_MAX} records"));
            }
            let made = [*owner].into_iter().chain(rest.iter().copied());
            let made = made
                .map(|word| filled(word, number))
                .collect::<Result<Vec<_>, _>>()?;
            let words: Vec<&str> = made.iter().map(String::as_str).collect();
            self.record(line, false, &words)?;
        }
        Ok(())
    }
}

/// A word with a number in the place of `$` and `${OFFSET,WIDTH,BASE}`; `$$` and `\$` are a `$`.
fn filled(word: &str, number: u32) -> Result<String, String> {
    let mut out = String::new();
    let mut rest = word;
    while let Some(at) = rest.find('$') {
        let (before, tail) = rest.split_at(at);
        let tail = &tail[1..];
        if let Some(before) = before.strip_suffix('\\') {
            out += before;
            out.push('$');
            rest = tail;
            continue;
        }
        out += before;
        if let Some(tail) = tail.strip_prefix('$') {
            out.push('$');
            rest = tail;
            continue;
        }
        let inside = tail.strip_prefix('{').and_then(|tail| tail.split_once('}'));
        let (form, after) = inside.unwrap_or(("", tail));
        rest = after;
        let mut parts = form.split(',');
        let wrong = || format!("`${{{form}}}` is not as ${{OFFSET,WIDTH,BASE}}");
        let offset: i64 = parts
            .next()
            .filter(|part| !part.is_empty())
            .unwrap_or("0")
            .parse()
            .map_err(|_| wrong())?;
        let width: usize = parts.next().unwrap_or("0").parse().map_err(|_| wrong())?;
        let value = i64::from(number) + offset;
        let width = width.min(63);
        match parts.next().unwrap_or("d") {
            "d" => write!(out, "{value:0width$}"),
            "o" => write!(out, "{value:0width$o}"),
            "x" => write!(out, "{value:0width$x}"),
            "X" => write!(out, "{value:0width$X}"),
            _ => return Err(wrong()),
        }
        .map_err(|_| wrong())?;
    }
    out += rest;
    Ok(out)
}

/// `3600`, `1h`, `1d12h`.
fn seconds(text: &str) -> Option<u32> {
    let (mut all, mut number) = (0u32, None::<u32>);
    for letter in text.chars() {
        if let Some(digit) = letter.to_digit(10) {
            number = Some(number.unwrap_or(0).checked_mul(10)?.checked_add(digit)?);
            continue;
        }
        let unit = match letter.to_ascii_lowercase() {
            's' => 1,
            'm' => 60,
            'h' => 3600,
            'd' => 86_400,
            'w' => 604_800,
            _ => return None,
        };
        all = all.checked_add(number.take()?.checked_mul(unit)?)?;
    }
    match number {
        Some(rest) => all.checked_add(rest),
        None => Some(all).filter(|_| !text.is_empty()),
    }
}

/// The name of a type, as `A` or `TYPE1000`.
pub(super) fn type_name(kind: u16) -> String {
    Rtype::from_int(kind).to_string()
}

/// The number of a type.
pub(super) fn type_number(name: &str) -> Option<u16> {
    Rtype::from_str(name).ok().map(Rtype::to_int)
}

/// A name as it stands in the file of a zone.
pub(super) fn owner(zone: &Name, name: &str) -> Result<Name, String> {
    let parsed = parse(zone, &format!("{name} 1 IN A 0.0.0.0\n")).map_err(|wrong| wrong.why)?;
    let set = parsed.sets.into_iter().next();
    set.map(|((name, _), _)| name)
        .ok_or_else(|| format!("`{name}` is no name"))
}

/// The data of a record as text.
pub(super) fn data_text(kind: u16, data: &[u8]) -> String {
    if let Some(text) = forms::write(kind, data) {
        return text;
    }
    let mut parser = Parser::from_ref(data);
    let parsed: Result<AllRecordData<&[u8], ParsedName<&[u8]>>, _> =
        AllRecordData::parse_any_rdata(Rtype::from_int(kind), &mut parser);
    match parsed {
        Ok(parsed) if parser.remaining() == 0 => parsed.display_zonefile(DisplayKind::Simple).to_string(),
        _ => {
            let digits: String = data.iter().map(|byte| format!("{byte:02x}")).collect();
            format!("\\# {} {digits}", data.len())
        }
    }
}

/// Records as lines of a master file, with absolute names.
pub(super) fn lines((name, kind): &RrsetKey, set: &Set, out: &mut String) {
    let name = name.to_string();
    let kind_name = type_name(*kind);
    for data in set.data.iter() {
        let dot = if name == "." { "" } else { "." };
        let _ = writeln!(
            out,
            "{name}{dot} {} IN {kind_name} {}",
            set.ttl,
            data_text(*kind, data)
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        let zone = "example.org".parse().expect("a name");
        let parsed = parse(&zone, text).map_err(|wrong| wrong.to_string())?;
        let mut out = String::new();
        if let Some(soa) = &parsed.soa {
            lines(&(zone, kind::SOA), soa, &mut out);
        }
        for (place, set) in &parsed.sets {
            lines(place, set, &mut out);
        }
        Ok(out)
    }

    #[test]
    fn files_are_read_as_people_write_them() {
        let text = "\u{feff}$TTL 1h30m ; of all\r\n\
            @\tIN\tSOA ns1 hostmaster ( 2026122101 ; serial\r\n 1d 2h\r\n 4w 5m )\r\n\
            \tNS ns1\r\n\
            ns1 A 10.0.0.1\r\n 60 AAAA fd00::1\r\n\
            in A 10.0.0.9\r\n\
            WWW 300 IN CNAME ns1.example.org.\r\n\
            txt IN 300 TXT \"a;b\" c\r\n\
            $ORIGIN sub.example.org.\r\n@ DNAME example.net.\r\n\
            $GENERATE 9-10 h${0,3} A 10.1.0.$\r\n\
            x TYPE1000 \\# 2 0a0b\r\n";
        let lines = [
            "example.org. 5400 IN SOA ns1.example.org. hostmaster.example.org. 2026122101 86400 7200 2419200 300",
            "example.org. 5400 IN NS ns1.example.org.",
            "in.example.org. 5400 IN A 10.0.0.9",
            "ns1.example.org. 5400 IN A 10.0.0.1",
            "ns1.example.org. 60 IN AAAA fd00::1",
            "sub.example.org. 5400 IN DNAME example.net.",
            "h009.sub.example.org. 5400 IN A 10.1.0.9",
            "h010.sub.example.org. 5400 IN A 10.1.0.10",
            "x.sub.example.org. 5400 IN TYPE1000 \\# 2 0a 0b",
            "txt.example.org. 300 IN TXT \"a;b\" \"c\"",
            "www.example.org. 300 IN CNAME ns1.example.org.",
        ];
        let found = read(text).unwrap();
        assert_eq!(found.lines().collect::<Vec<_>>(), lines);
        // The written text parses to the same records.
        assert_eq!(read(&found).unwrap(), found);
    }

    #[test]
    fn errors_name_the_line_and_the_cause() {
        for (text, wanted) in [
            ("a A 10.0.0.1\nb A 10.0.0\n", "line 2:"),
            (
                "a A 10.0.0.1\n$INCLUDE hosts.db\n",
                "line 2: it includes the file `hosts.db`",
            ),
            ("a (\n", "line 1: a parenthesis is not closed"),
            ("\na 1h\n", "line 2: a record has a type and data"),
            ("a CH A 10.0.0.1\n", "line 1: records are of the class IN"),
            ("$GENERATE 1-x a$ A 10.0.0.$\n", "line 1: `1-x` is no range"),
            (
                "x.example.org. SOA a b 1 2 3 4 5\n",
                "line 1: a zone has one start of authority",
            ),
            ("a APL 1:10.0.0.0/8", "line 1: this type is written by RFC 3597"),
        ] {
            let found = read(text).unwrap_err();
            assert!(found.starts_with(wanted), "{text}: {found}");
        }
    }
}
