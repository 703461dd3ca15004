//! Running a script.
//!
//! | a line | does |
//! |---|---|
//! | `# text` | nothing |
//! | `> COMMAND` | proposes the command, which goes on over the lines below that begin with `>` and two spaces |
//! | `again` | proposes the last command again, under the same id |
//! | `after 5s` | lets log time go on (ms, s, m, h) |
//! | `as cli:alice` | proposes as somebody else from here on |
//! | `under UUID` | proposes the next command under this id |
//!
//! Log time begins at 1000 s and stands still between commands. What the state machine answers is indented below the
//! command: the outcome, the events, and the rows that were added (`+`), changed (`~`) and taken away (`-`).

use crate::notation;
use crate::variants::Names;
use onward_statemachine::services::kv::retention::Logged;
use onward_statemachine::{
    Actor, CommandId, CountingView, Envelope, MemoryStore, Millis, Outcome, Revision, Txn, apply, check,
    codec, dump, journal, keys,
};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Write;
use uuid::Uuid;

/// Of a long list of events or rows, this many are shown.
const SHOWN_MAX: usize = 8;
/// A longer line is cut.
const LINE_CHARS_MAX: usize = 300;

pub type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// The result of a script.
pub struct Run {
    /// The script with the answers of this run.
    pub text: String,
    /// The rules that were broken on the way.
    pub violations: Vec<String>,
    pub names: Names,
    /// Each command's name, and the number of rows that it has read.
    pub rows_read: Vec<(String, usize)>,
}

/// The state machine and its simulated client.
struct Stage {
    store: MemoryStore,
    /// Whether it only counts rows, without showing or checking them.
    is_counting: bool,
    revision: Revision,
    now: Millis,
    actor: Actor,
    next_id: Option<CommandId>,
    last: Option<Envelope>,
    proposals: u64,
    log: crc32fast::Hasher,
    run: Run,
}

impl Run {
    /// Runs `script`.
    pub fn of(script: &str) -> Result<Run, String> {
        let mut stage = Stage::on(MemoryStore::default());
        for (number, line) in notation::lines(script) {
            let _ = writeln!(stage.run.text, "{line}");
            stage
                .line(&line)
                .map_err(|error| format!("line {number}: {error}"))?;
        }
        stage.finish();
        Ok(stage.run)
    }

    /// Runs `script` on existing rows, and returns the rows afterwards too.
    pub fn counting(store: MemoryStore, script: &str) -> Result<(Run, Rows), String> {
        let mut stage = Stage {
            is_counting: true,
            ..Stage::on(store)
        };
        for (_, line) in notation::lines(script) {
            stage.line(&line)?;
        }
        let rows = stage.rows();
        Ok((stage.run, rows))
    }
}

impl Stage {
    fn on(store: MemoryStore) -> Self {
        Stage {
            store,
            is_counting: false,
            revision: Revision(0),
            now: Millis(1_000_000),
            actor: Actor::new("cli:tester"),
            next_id: None,
            last: None,
            proposals: 0,
            log: crc32fast::Hasher::new(),
            run: Run {
                text: String::new(),
                violations: Vec::new(),
                names: Names::default(),
                rows_read: Vec::new(),
            },
        }
    }

    fn line(&mut self, line: &str) -> Result<(), String> {
        if line.starts_with('>') {
            let command = notation::command(line)?;
            self.run.names.command(&command);
            let envelope = Envelope {
                command_id: self.command_id(),
                actor: self.actor.clone(),
                proposed_at: self.now,
                command,
            };
            return self.propose(envelope);
        }
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match word {
            "" | "#" => {}
            "again" => {
                let mut envelope = self.last.clone().ok_or("there is no command before")?;
                envelope.proposed_at = self.now;
                return self.propose(envelope);
            }
            "after" => self.now = self.now.plus(duration_ms(rest)?),
            "as" => self.actor = Actor::new(rest),
            "under" => {
                let id = Uuid::parse_str(rest).map_err(|error| error.to_string())?;
                self.next_id = Some(CommandId(id));
            }
            _ => return Err(format!("`{line}` is no line of a script")),
        }
        Ok(())
    }

    /// Ids as a client makes them, with a counter in place of the random part.
    fn command_id(&mut self) -> CommandId {
        self.proposals += 1;
        let mut random = [0; 10];
        random[2..].copy_from_slice(&self.proposals.to_be_bytes());
        let fresh = uuid::Builder::from_unix_timestamp_millis(self.now.0, &random).into_uuid();
        self.next_id.take().unwrap_or(CommandId(fresh))
    }

    fn propose(&mut self, envelope: Envelope) -> Result<(), String> {
        self.revision.0 += 1;
        let payload = codec::encode(&envelope);
        self.log.update(&payload);
        let mut names = Names::default();
        names.command(&envelope.command);
        self.last = Some(envelope);
        let count = Cell::default();
        let view = CountingView(&self.store, &count);
        let mut txn = Txn::new(&view);
        let outcome = apply::apply(&mut txn, self.revision, &payload).map_err(|fault| fault.to_string())?;
        let changes = txn.into_changes();
        if self.is_counting {
            self.store.write(changes);
            self.run
                .rows_read
                .push((Vec::from_iter(names.commands).join(" "), count.get()));
            return Ok(());
        }
        let before = self.rows();
        self.store.write(changes);
        self.show_outcome(&outcome);
        let record = journal::at(&self.store, self.revision).map_err(|fault| fault.to_string())?;
        let events = record.map(|record| record.events).unwrap_or_default();
        for event in &events {
            self.run.names.event(event);
        }
        let shown = |event| format!("event {}", notation::show(event));
        self.show_some(&events.iter().map(shown).collect::<Vec<String>>());
        let after = self.rows();
        self.show_some(&difference(&before, &after)?);
        self.check()
    }

    fn show_outcome(&mut self, outcome: &Outcome) {
        let line = match outcome {
            Outcome::Accepted { revision, reply } => match notation::show(reply).as_str() {
                "None" => format!("accepted at {revision}"),
                reply => format!("accepted at {revision}: {reply}"),
            },
            Outcome::Refused { revision, refusal } => {
                let name = self.run.names.refusal(refusal);
                format!("refused at {revision}, {name}: {refusal}")
            }
        };
        self.show(&line);
    }

    fn show_some(&mut self, lines: &[String]) {
        for line in lines.iter().take(SHOWN_MAX) {
            self.show(line);
        }
        if lines.len() > SHOWN_MAX {
            self.show(&format!("... and {} more", lines.len() - SHOWN_MAX));
        }
    }

    fn show(&mut self, line: &str) {
        let count = line.chars().count();
        let mut shown: String = line.chars().take(LINE_CHARS_MAX).collect();
        if count > LINE_CHARS_MAX {
            let _ = write!(shown, "... ({} characters more)", count - LINE_CHARS_MAX);
        }
        let _ = writeln!(self.run.text, "  {shown}");
    }

    fn rows(&self) -> Rows {
        rows(&self.store)
    }

    fn check(&mut self) -> Result<(), String> {
        let violations = check::check(&self.store).map_err(|fault| fault.to_string())?;
        for violation in violations {
            let line = format!("VIOLATION of {}: {}", violation.area, violation.what);
            self.show(&line);
            self.run.violations.push(line);
        }
        Ok(())
    }

    /// The fold of the events is the state; and the checksums that pin what is stored.
    fn finish(&mut self) {
        let mut folded = MemoryStore::default();
        for revision in (1..=self.revision.0).map(Revision) {
            let Ok(Some(record)) = journal::at(&self.store, revision) else {
                continue;
            };
            let mut txn = Txn::new(&folded);
            apply::replay(&mut txn, revision, &record).expect("what was applied can be replayed");
            let changes = txn.into_changes();
            folded.write(changes);
        }
        if logged_rows(&folded, &self.store) != logged_rows(&self.store, &self.store) {
            let line = "VIOLATION of all: the fold of the events is not the state".to_owned();
            self.show(&line);
            self.run.violations.push(line);
        }
        let mut sums = [crc32fast::Hasher::new(), crc32fast::Hasher::new()];
        for (key, value) in self.store.rows() {
            let journal = dump::row(key, value).is_ok_and(|row| row.table == "journal");
            let sum = &mut sums[usize::from(journal)];
            sum.update(key);
            sum.update(value);
        }
        let [rows, journal] = sums.map(crc32fast::Hasher::finalize);
        let log = self.log.clone().finalize();
        self.show(&format!(
            "= bytes: log {log:08x}, journal {journal:08x}, rows {rows:08x}"
        ));
    }
}

fn difference(before: &Rows, after: &Rows) -> Result<Vec<String>, String> {
    let mut lines = Vec::new();
    let mut keys: Vec<&Vec<u8>> = before.keys().chain(after.keys()).collect();
    keys.sort();
    keys.dedup();
    for key in keys {
        let (sign, value) = match (before.get(key), after.get(key)) {
            (None, Some(value)) => ('+', value),
            (Some(old), Some(value)) if old != value => ('~', value),
            (Some(old), None) => ('-', old),
            _ => continue,
        };
        let dump::Row { table, key, value } = dump::row(key, value).map_err(|fault| fault.to_string())?;
        let head = format!("{sign} {table} {key}").trim_end().to_owned();
        lines.push(match sign {
            '-' => head,
            _ => format!("{head}: {value}"),
        });
    }
    Ok(lines)
}

fn duration_ms(text: &str) -> Result<u64, String> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    let unit = match &text[digits.len()..] {
        "ms" => 1,
        "s" => 1000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => return Err(format!("`{text}` is not a time as 5s or 15m")),
    };
    let count: u64 = digits
        .parse()
        .map_err(|_| format!("`{text}` is not a time as 5s or 15m"))?;
    Ok(count * unit)
}

/// The rows that the event log describes.
fn logged_rows(store: &MemoryStore, present: &MemoryStore) -> Rows {
    let logged = Logged::of(present).expect("the store is sound");
    rows(store)
        .into_iter()
        .filter(|(key, _)| logged.has(key))
        .collect()
}

/// The rows that commands and events write, without the clock, the journal with its measure, and the replies kept for
/// duplicates.
fn rows(store: &MemoryStore) -> Rows {
    let machinery = |key: &[u8]| {
        matches!(
            key,
            [keys::JOURNAL | keys::REPLIES | keys::JOURNAL_MARKS, ..] | [keys::SYSTEM, 1 | 5]
        )
    };
    let rows = store.rows().filter(|(key, _)| !machinery(key));
    rows.map(|(key, value)| (key.to_vec(), value.to_vec())).collect()
}
