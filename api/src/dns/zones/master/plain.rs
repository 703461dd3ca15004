//! Rewrites the entries of a file into the plain form that the scanner reads: whole names, a TTL in seconds, no directives.

use super::entries::Entry;
use super::{forms, generate};
use onward_statemachine::dns::zones::Name;
use std::fmt::Write;

/// The most records that `$GENERATE` makes of a file.
const GENERATED_MAX: u64 = 1_000_000;
/// The TTL where a file says none before its start of authority, in seconds.
const TTL: u32 = 3600;

/// A file as far as it was rewritten.
#[derive(Default)]
pub(super) struct Plain {
    /// The records that wait for the scanner; relative names in their data are below `origin`.
    pub(super) part: Part,
    pub(super) origin: String,
    zone: String,
    /// The name of the previous record.
    owner: Option<String>,
    default_ttl: Option<u32>,
    last_ttl: Option<u32>,
    generated: u64,
}

/// Records in plain form.
#[derive(Default)]
pub(super) struct Part {
    pub(super) text: String,
    /// Where each record begins in `text`, and the line of the file that it comes from.
    pub(super) records: Vec<(usize, usize)>,
}

impl Plain {
    pub(super) fn new(zone: &Name) -> Self {
        let zone = format!("{}.", zone.to_string().trim_end_matches('.'));
        Plain {
            origin: zone.clone(),
            zone,
            ..Plain::default()
        }
    }

    pub(super) fn add(&mut self, entry: &Entry) -> Result<(), String> {
        let words: Vec<&str> = entry.words.iter().map(String::as_str).collect();
        match words[0].to_ascii_uppercase().as_str() {
            "$TTL" => {
                let ttl = words.get(1).and_then(|word| seconds(word));
                self.default_ttl = Some(ttl.ok_or("$TTL requires a duration, such as 3600 or 1h")?);
            }
            "$ORIGIN" => self.origin = absolute(words.get(1).ok_or("$ORIGIN requires a name")?, &self.origin),
            "$INCLUDE" => {
                let file = words.get(1).copied().unwrap_or_default();
                return Err(format!(
                    "the server cannot read included file `{file}`; use `onward dns zone import`, or \
                     replace $INCLUDE with the file's records"
                ));
            }
            "$GENERATE" => self.generate(entry.line, &words[1..])?,
            directive if directive.starts_with('$') => {
                return Err(format!("unknown directive `{directive}`"));
            }
            _ if entry.is_indented => self.record(entry.line, &words)?,
            _ => {
                self.name(words[0], &words[1..]);
                self.record(entry.line, &words[1..])?;
            }
        }
        Ok(())
    }

    /// Takes the name of the record that `rest` describes.
    fn name(&mut self, owner: &str, rest: &[&str]) {
        let is_soa = || rest.iter().take(3).any(|word| word.eq_ignore_ascii_case("SOA"));
        self.owner = Some(match owner.strip_prefix("\\052.") {
            // Route 53 writes the wildcard in octal digits.
            Some(parent) => absolute(&format!("*.{parent}"), &self.origin),
            // Cloudflare writes this one name without its last dot.
            None if owner.eq_ignore_ascii_case(self.zone.trim_end_matches('.')) && is_soa() => {
                self.zone.clone()
            }
            None => absolute(owner, &self.origin),
        });
    }

    fn record(&mut self, line: usize, mut rest: &[&str]) -> Result<(), String> {
        let mut ttl = None;
        while let [first, tail @ ..] = rest {
            let is = |class: &&str| first.eq_ignore_ascii_case(class);
            if ["CH", "HS", "CS"].iter().any(is) {
                return Err(format!("unsupported record class {first}; only IN is supported"));
            }
            match seconds(first).filter(|_| ttl.is_none()) {
                Some(time) => ttl = Some(time),
                // Windows notes when a client last registered a record.
                None if is(&"IN") || first.starts_with("[AGE:") => {}
                None => break,
            }
            rest = tail;
        }
        let [kind, data @ ..] = rest else {
            return Err("missing record type and data".to_owned());
        };
        check_standard(kind, data)?;
        let mut data: Vec<String> = data.iter().map(|word| (*word).to_owned()).collect();
        if kind.eq_ignore_ascii_case("SOA") {
            for time in data.iter_mut().skip(3) {
                *time = seconds(time)
                    .ok_or("SOA timers must be durations, such as 3600 or 1h")?
                    .to_string();
            }
            // RFC 2308, 4: where nothing else says it, the last one is the TTL of all.
            let least = data.last().and_then(|least| least.parse().ok());
            self.last_ttl = self.last_ttl.or(least);
        }
        let ttl = ttl.or(self.default_ttl).or(self.last_ttl).unwrap_or(TTL);
        self.last_ttl = Some(ttl);
        let owner = self.owner.as_ref();
        let owner = owner.ok_or("the first record has no name because its line starts with whitespace")?;
        let made = forms::read(kind, &data, &self.origin).transpose()?;
        let Part { text, records } = &mut self.part;
        records.push((text.len(), line));
        let _ = match made {
            None => writeln!(text, "{owner} {ttl} IN {kind} {}", data.join(" ")),
            Some((number, made)) => {
                let digits = forms::hex(&made);
                writeln!(text, "{owner} {ttl} IN TYPE{number} \\# {} {digits}", made.len())
            }
        };
        Ok(())
    }

    /// `1-10/2 host$ A 10.0.0.$`.
    fn generate(&mut self, line: usize, words: &[&str]) -> Result<(), String> {
        let [range, _, ..] = words else {
            return Err("$GENERATE requires a range, a name, a type and data".to_owned());
        };
        for number in generate::numbers(range)? {
            self.generated += 1;
            if self.generated > GENERATED_MAX {
                return Err(format!(
                    "$GENERATE produces too many records (maximum {GENERATED_MAX})"
                ));
            }
            let made = words[1..].iter().map(|word| generate::filled(word, number));
            let made = made.collect::<Result<Vec<_>, _>>()?;
            let words: Vec<&str> = made.iter().map(String::as_str).collect();
            self.name(words[0], &words[1..]);
            self.record(line, &words[1..])?;
        }
        Ok(())
    }
}

/// Refuses what looks like a type in the files of some servers and is a function of those servers.
fn check_standard(kind: &str, data: &[&str]) -> Result<(), String> {
    // Exports of Route 53 have `AWS` in place of the class, followed by the type.
    if let (true, Some(kind)) = (kind.eq_ignore_ascii_case("AWS"), data.first()) {
        return Err(format!(
            "AWS {kind} is a Route 53 feature, not a DNS record type: replace it with A and AAAA records, or a CNAME"
        ));
    }
    let why = match kind.to_ascii_uppercase().as_str() {
        "WINS" | "WINSR" => "is a Windows DNS feature for WINS lookups and is not supported: remove the line",
        "ALIAS" | "ANAME" => {
            "is a feature of DNS providers, not a DNS record type: replace it with A and AAAA records, or a CNAME"
        }
        "LUA" => "is a PowerDNS scripting feature: replace it with the records that the script generates",
        _ => return Ok(()),
    };
    Err(format!("{kind} {why}"))
}

/// A name with the dot at its end.
pub(super) fn absolute(name: &str, origin: &str) -> String {
    let is_escaped = |rest: &str| (rest.len() - rest.trim_end_matches('\\').len()) % 2 == 1;
    match name.strip_suffix('.') {
        Some(rest) if !is_escaped(rest) => name.to_owned(),
        _ if name == "@" => origin.to_owned(),
        _ if origin == "." => format!("{name}."),
        _ => format!("{name}.{origin}"),
    }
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
        None => (!text.is_empty()).then_some(all),
    }
}
