//! Where results and messages go: results to standard output in the format that was asked for, everything else to
//! standard error. Nothing else of this crate writes to either.

use super::failure::{Failure, Result};
use super::global::{Format, Global};
use super::table::{Details, Table};
use crate::shell::platform;
use onward_api_client::client::Client;
use regex::Regex;
use serde::Serialize;
use std::io::{self, BufRead, IsTerminal, Write};
use std::sync::LazyLock;
use std::sync::{Arc, Mutex, PoisonError};

/// The three standard streams and what is known about them.
pub(crate) struct Streams {
    pub(crate) input: Box<dyn BufRead + Send>,
    pub(crate) output: Box<dyn Write + Send>,
    pub(crate) error: Shared,
    /// Whether the user can answer questions: standard input and standard error are a terminal.
    pub(crate) interactive: bool,
    /// Whether standard output is a terminal.
    pub(crate) terminal: bool,
    /// Whether standard output is that of the process and may be a pipe.
    pub(crate) piped: bool,
    /// Whether standard output takes colours.
    pub(crate) color: bool,
    /// Whether a person reads standard error: it is a terminal.
    pub(crate) attended: bool,
    /// Whether standard error takes colours and redrawn lines.
    pub(crate) animated: bool,
}

/// A stream that is also written to while a command waits.
#[derive(Clone)]
pub(crate) struct Shared(Arc<Mutex<Box<dyn Write + Send>>>);

impl Shared {
    pub(crate) fn new(stream: impl Write + Send + 'static) -> Self {
        Shared(Arc::new(Mutex::new(Box::new(stream))))
    }
}

impl Write for Shared {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).flush()
    }
}

impl Streams {
    /// The streams of this process.
    pub(crate) fn standard() -> Self {
        let set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let color = !set("NO_COLOR") && !dumb;
        let attended = io::stderr().is_terminal();
        Streams {
            input: Box::new(io::BufReader::new(io::stdin())),
            output: Box::new(io::BufWriter::new(io::stdout())),
            error: Shared::new(io::stderr()),
            interactive: attended && io::stdin().is_terminal(),
            terminal: io::stdout().is_terminal(),
            piped: true,
            color: color && io::stdout().is_terminal(),
            attended,
            animated: attended && color,
        }
    }
}

/// Writes results and messages.
pub(crate) struct Output {
    streams: Streams,
    format: Format,
    quiet: bool,
    verbose: bool,
    /// Whether the last line of standard error is a step that the next output replaces.
    shows_step: bool,
}

/// The human-readable form of a result.
pub(crate) enum View {
    /// Rows.
    Table(Table),
    /// One object.
    Details(Details),
    /// Lines that are written as they are.
    Text(String),
}

impl From<Table> for View {
    fn from(table: Table) -> Self {
        View::Table(table)
    }
}

impl From<Details> for View {
    fn from(details: Details) -> Self {
        View::Details(details)
    }
}

impl From<String> for View {
    fn from(text: String) -> Self {
        View::Text(text)
    }
}

impl Output {
    pub(crate) fn new(streams: Streams, global: &Global) -> Self {
        Output {
            streams,
            format: global.output,
            quiet: global.quiet,
            verbose: global.verbose,
            shows_step: false,
        }
    }

    /// Whether results are for programs.
    pub(crate) fn structured(&self) -> bool {
        matches!(self.format, Format::Json | Format::Yaml)
    }

    /// Whether results are JSON.
    pub(crate) fn json(&self) -> bool {
        self.format == Format::Json
    }

    /// Whether the result is an Ansible inventory.
    pub(crate) fn ansible(&self) -> bool {
        self.format == Format::Ansible
    }

    /// Whether tables show all their columns.
    pub(crate) fn wide(&self) -> bool {
        self.format == Format::Wide
    }

    /// Whether the user can answer questions.
    pub(crate) fn is_interactive(&self) -> bool {
        self.streams.interactive
    }

    /// Whether standard error takes colours and redrawn lines.
    pub(crate) fn animated(&self) -> bool {
        self.streams.animated && !self.quiet
    }

    /// Whether standard output is a terminal.
    pub(crate) fn terminal(&self) -> bool {
        self.streams.terminal
    }

    /// Whether standard output takes colours.
    pub(crate) fn color(&self) -> bool {
        self.streams.color
    }

    /// The same client, which reports what it is waiting for if standard error is a terminal.
    pub(crate) fn telling(&self, client: Client) -> Client {
        if !self.streams.attended || self.quiet {
            return client;
        }
        let error = self.streams.error.clone();
        // Clear the progress line first.
        let start = if self.streams.animated { "\r\x1b[K" } else { "" };
        client.with_teller(move |line| {
            // If standard error is closed, drop the message.
            let _ = writeln!(error.clone(), "{start}{line}");
        })
    }

    /// Prints a result: `value` for programs, its `view` for people.
    pub(crate) fn show<T: Serialize, V: Into<View>>(
        &mut self,
        value: &T,
        view: impl FnOnce(&T) -> V,
    ) -> Result {
        let text = match self.format {
            Format::Json => pretty_json(value)?,
            Format::Yaml => yaml(value)?,
            Format::Table | Format::Wide | Format::Ansible => match view(value).into() {
                View::Table(table) => table.render(self.format == Format::Wide, self.streams.color),
                View::Details(details) => details.render(self.streams.color),
                View::Text(text) => text,
            },
        };
        self.bytes(text.as_bytes())
    }

    /// As [`Output::show`], for a result whose list has another name. Programs also find it in `items`, as in all other lists.
    pub(crate) fn show_list<T: Serialize, I: Serialize, V: Into<View>>(
        &mut self,
        value: &T,
        items: &[I],
        view: impl FnOnce(&T) -> V,
    ) -> Result {
        #[derive(Serialize)]
        struct WithItems<'a, T, I> {
            #[serde(flatten)]
            value: &'a T,
            items: &'a [I],
        }
        self.show(&WithItems { value, items }, |listed| view(listed.value))
    }

    /// As [`Output::show`], for confidential results.
    pub(crate) fn show_secret<T: Serialize, V: Into<View>>(
        &mut self,
        value: &T,
        view: impl FnOnce(&T) -> V,
    ) -> Result {
        self.warn_of_readers();
        self.show(value, view)
    }

    /// Warns if standard output is a file that others may read, as shell redirection creates it. Its mode is left
    /// unchanged, since a program of another user may need it.
    pub(crate) fn warn_of_readers(&mut self) {
        if self.streams.piped && platform::others_read_output() {
            self.message(
                "warning: writing a secret to a file that other users can read; run `chmod 600` on the \
                 file, and set `umask 077` next time",
            );
        }
    }

    /// Prints and flushes one item of a stream: a JSON line or a YAML document for programs, a line for people.
    pub(crate) fn item<T: Serialize>(&mut self, value: &T, line: impl FnOnce(&T) -> String) -> Result {
        let text = match self.format {
            Format::Json => json_line(value)?,
            Format::Yaml => format!("---\n{}", yaml(value)?),
            Format::Table | Format::Wide | Format::Ansible => line(value),
        };
        self.bytes(text.as_bytes())
    }

    /// Ends when the reader of a pipe at standard output is gone; otherwise only the next write would find out.
    pub(crate) fn closed(&self) -> impl Future<Output = ()> + use<> {
        let is_piped = self.streams.piped;
        async move {
            if !is_piped {
                std::future::pending::<()>().await;
            }
            platform::output_closed().await;
        }
    }

    /// Bytes to standard output, as they are.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Result {
        self.clear_step();
        self.streams.output.write_all(bytes)?;
        self.streams.output.flush()?;
        Ok(())
    }

    /// A stored value, as it is; on a terminal its last line is ended, so that the prompt is not glued to it.
    pub(crate) fn value(&mut self, bytes: &[u8]) -> Result {
        self.bytes(bytes)?;
        if self.streams.terminal && !bytes.is_empty() && !bytes.ends_with(b"\n") {
            self.bytes(b"\n")?;
        }
        Ok(())
    }

    /// Bytes to standard error, as they are.
    pub(crate) fn error_bytes(&mut self, bytes: &[u8]) {
        let written = self.streams.error.write_all(bytes);
        // If standard error is closed, drop the bytes.
        let _ = written.and_then(|()| self.streams.error.flush());
    }

    /// Prints an app's output unchanged; on a terminal, control sequences other than colours are escaped.
    pub(crate) fn log(&mut self, bytes: &[u8]) -> Result {
        if !self.streams.terminal {
            return self.bytes(bytes);
        }
        let text = harmless(&String::from_utf8_lossy(bytes), self.streams.color);
        self.bytes(text.as_bytes())
    }

    /// Resets the terminal after an app's output; `whole` says whether its last line was complete.
    pub(crate) fn end_log(&mut self, whole: bool) -> Result {
        if self.streams.terminal && self.streams.color {
            self.bytes(b"\x1b[0m")?;
        }
        if self.streams.terminal && !whole {
            self.bytes(b"\n")?;
        }
        Ok(())
    }

    /// A line for people about what was done; not in quiet mode.
    pub(crate) fn message(&mut self, line: &str) {
        self.clear_step();
        if !self.quiet {
            // The command succeeds even if its messages cannot be written.
            let _ = writeln!(self.streams.error, "{line}");
        }
    }

    /// A step on the way to a result. It is printed with `--verbose`; otherwise a terminal shows it until the next output.
    pub(crate) fn step(&mut self, line: &str) {
        if self.verbose {
            self.message(line);
        } else if self.animated() {
            // A line that wraps cannot be cleared.
            let width = terminal_size::terminal_size().map_or(80, |(width, _)| usize::from(width.0));
            self.redraw(&String::from_iter(line.chars().take(width.saturating_sub(1))));
            self.shows_step = true;
        }
    }

    pub(crate) fn clear_step(&mut self) {
        if std::mem::take(&mut self.shows_step) {
            self.redraw("");
        }
    }

    /// The outcome of a write: `value` for programs, a message for people.
    pub(crate) fn done<T: Serialize>(&mut self, value: &T, message: impl FnOnce(&T) -> String) -> Result {
        if self.structured() {
            return self.show(value, |_| String::new());
        }
        self.message(&message(value));
        Ok(())
    }

    /// Draws `line` over the one that was drawn last; only where [`Output::animated`].
    pub(crate) fn redraw(&mut self, line: &str) {
        let _ = write!(self.streams.error, "\r\x1b[K{line}");
        let _ = self.streams.error.flush();
    }

    pub(crate) fn failure(&mut self, failure: &Failure) {
        self.clear_step();
        if failure.code() != 0 && !matches!(failure, Failure::Alarmed | Failure::Exited(_)) {
            let label = if self.streams.animated {
                "\x1b[31merror\x1b[0m"
            } else {
                "error"
            };
            let _ = writeln!(self.streams.error, "{label}: {failure}");
        }
    }

    /// Everything that standard input has.
    pub(crate) fn read_input(&mut self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let read = self.streams.input.read_to_end(&mut bytes);
        read.map_err(|error| Failure::usage(format!("cannot read standard input: {error}")))?;
        Ok(bytes)
    }

    /// Reads a confidential line from standard input; on a terminal, with a prompt and without echo.
    pub(crate) fn secret(&mut self, what: &str) -> Result<String> {
        let line = self.hidden_line(what)?;
        match line.trim() {
            "" => Err(nothing(what)),
            secret => Ok(secret.to_owned()),
        }
    }

    fn hidden_line(&mut self, what: &str) -> Result<String> {
        let hidden = platform::TerminalMode::without_echo();
        if self.streams.interactive {
            let _ = write!(self.streams.error, "{what}: ");
            let _ = self.streams.error.flush();
        }
        let mut line = String::new();
        let read = self.streams.input.read_line(&mut line);
        drop(hidden);
        if self.streams.interactive {
            let _ = writeln!(self.streams.error);
        }
        read.map_err(|error| Failure::usage(format!("cannot read standard input: {error}")))?;
        Ok(line)
    }

    /// All of standard input, without the line end that `echo` adds; on a terminal, one line that is not shown.
    pub(crate) fn secret_value(&mut self, what: &str) -> Result<Vec<u8>> {
        let mut value = match self.streams.interactive {
            true => self.hidden_line(what)?.into_bytes(),
            false => self.read_input()?,
        };
        if value.pop_if(|last| *last == b'\n').is_some() {
            value.pop_if(|last| *last == b'\r');
        }
        match value.is_empty() {
            true => Err(nothing(what)),
            false => Ok(value),
        }
    }

    /// Asks about a probable mistake. A script only gets a warning, because it may have always meant this.
    pub(crate) fn confirm_or_warn(&mut self, doubt: &str, action: &str, yes: bool) -> Result {
        if self.streams.interactive {
            return self.confirm(&format!("{doubt}; {action}"), yes);
        }
        self.message(&format!("warning: {doubt}"));
        Ok(())
    }

    /// Asks before something that cannot be taken back; `yes` answers in advance.
    pub(crate) fn confirm(&mut self, what: &str, yes: bool) -> Result {
        if yes {
            return Ok(());
        }
        if !self.streams.interactive {
            return Err(Failure::usage(format!(
                "cannot ask for confirmation without a terminal; pass --yes to confirm: {what}"
            )));
        }
        self.clear_step();
        let _ = write!(self.streams.error, "{what}? [y/N] ");
        let _ = self.streams.error.flush();
        let mut answer = String::new();
        let read = self.streams.input.read_line(&mut answer);
        read.map_err(|error| Failure::usage(format!("cannot read standard input: {error}")))?;
        if matches!(answer.trim(), "y" | "Y" | "yes") {
            return Ok(());
        }
        Err(Failure::Refused("canceled; nothing was changed".to_owned()))
    }
}

fn nothing(what: &str) -> Failure {
    Failure::usage(format!(
        "expected the {what} on standard input, but the input is empty"
    ))
}

/// Text with its control characters escaped, save line ends, tabs and, where there is `color`, the escape sequences that
/// set it (ECMA-48, 8.3.117).
fn harmless(text: &str, color: bool) -> String {
    let mut safe = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(|c: char| c.is_control() && c != '\n' && c != '\t') {
        safe.push_str(&rest[..at]);
        rest = &rest[at..];
        let parameters = rest.strip_prefix("\x1b[").unwrap_or_default();
        let end = parameters.find(|c: char| !matches!(c, '0'..='9' | ';' | ':'));
        if let Some(end) = end.filter(|end| parameters[*end..].starts_with('m')) {
            let (sequence, after) = rest.split_at("\x1b[".len() + end + 1);
            safe.push_str(if color { sequence } else { "" });
            rest = after;
            continue;
        }
        let mut characters = rest.chars();
        match characters.next() {
            // Keep text readable that a carriage return would overwrite.
            Some('\r') if !characters.as_str().starts_with('\n') => safe.push('\n'),
            Some('\r') | None => {}
            Some(control) => safe.extend(control.escape_default()),
        }
        rest = characters.as_str();
    }
    safe.push_str(rest);
    safe
}

fn pretty_json<T: Serialize>(value: &T) -> Result<String> {
    let mut text = serde_json::to_string_pretty(value).map_err(io::Error::from)?;
    text.push('\n');
    Ok(text)
}

fn json_line<T: Serialize>(value: &T) -> Result<String> {
    let mut text = serde_json::to_string(value).map_err(io::Error::from)?;
    text.push('\n');
    Ok(text)
}

/// A value as a YAML document.
pub(crate) fn yaml<T: Serialize>(value: &T) -> Result<String> {
    let text = serde_norway::to_string(value).map_err(|error| Failure::Output(io::Error::other(error)))?;
    // The writer follows YAML 1.1, where these are line breaks, and indents after them. A YAML 1.2 parser would read that
    // indentation as content. JSON means the same in both versions.
    if text.contains(['\u{85}', '\u{2028}', '\u{2029}']) {
        return Ok(escape_for_yaml(&json_line(value)?));
    }
    Ok(quote_base_60(&text))
}

/// Quotes values such as the MAC address `52:54:00:12:34:56`, which YAML 1.1 parsers (Ansible's) read as a base 60 number.
fn quote_base_60(yaml: &str) -> String {
    static NUMBER: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(^|^[ -]*- |^[^'\x22]*: )([1-9][0-9]*(:[0-5]?[0-9])+)\n").expect("a valid pattern")
    });
    static BLOCK: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(^|- |: )\|[0-9]?[+-]?\n").expect("a valid pattern"));
    let indentation = |line: &str| line.len() - line.trim_start_matches(' ').len();
    // The lines of a block scalar, such as a template, are indented by at least this much and must not change.
    let mut block = None;
    let mut quoted = String::with_capacity(yaml.len());
    for line in yaml.split_inclusive('\n') {
        if block.is_some_and(|least| line == "\n" || indentation(line) >= least) {
            quoted.push_str(line);
            continue;
        }
        let content = line.trim_start_matches([' ', '-']);
        let column = line.len() - content.len();
        block = BLOCK
            .is_match(line)
            .then(|| column + usize::from(!content.starts_with('|') || column == 0));
        quoted.push_str(&NUMBER.replace(line, "$1'$2'\n"));
    }
    quoted
}

/// Escapes the characters that JSON allows in a string and YAML does not.
fn escape_for_yaml(json: &str) -> String {
    let escape = |character| match character {
        '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
            format!("\\u{:04x}", u32::from(character))
        }
        _ => character.to_string(),
    };
    json.chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yaml_quotes_what_older_parsers_read_as_a_number() {
        let (mac, template) = ("52:54:00:12:34:56", "mac: 52:54:00:12:34:56\n\n- 1:30\n");
        let value = serde_json::json!([
            {"a": template, "b": mac, "c": [template, mac, "52:54:00:ab:00:01", "at: 1:30"]},
            template,
            mac,
        ]);
        let text = yaml(&value).expect("it serializes");
        assert_eq!(
            serde_norway::from_str::<serde_json::Value>(&text).expect("YAML"),
            value
        );
        assert_eq!(text.matches(&format!("'{mac}'")).count(), 3, "{text}");
    }

    #[test]
    fn what_apps_write_cannot_steer_a_terminal() {
        let text = "\x1b[1;32mok\x1b[0m\tü\r\n10 %\r20 %\n\x1b[2J\x1b]0;title\x07 \u{9b}31m\x1b";
        let rest = "\tü\n10 %\n20 %\n\\u{1b}[2J\\u{1b}]0;title\\u{7} \\u{9b}31m\\u{1b}";
        assert_eq!(harmless(text, true), format!("\x1b[1;32mok\x1b[0m{rest}"));
        assert_eq!(harmless(text, false), format!("ok{rest}"));
    }
}
