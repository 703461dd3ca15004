//! The options that every client command takes.

use clap::{Args, Command, ValueEnum};
use onward_api_client::client::{Client, DEADLINE_DEFAULT};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

/// Options of every client command.
#[derive(Debug, Clone, Args)]
pub struct Global {
    /// The API URLs of one or more servers, separated by commas
    ///
    /// The first server that responds is used. Use `unix:/PATH` for the Unix socket in a server's data directory.
    /// Defaults to the servers saved by `onward login`, or http://127.0.0.1:7400. Set ONWARD_TOKEN to override the
    /// saved token.
    #[arg(
        long, global = true, env = "ONWARD_SERVER", hide_env_values = true, value_name = "URL", value_delimiter = ',',
        help_heading = HEADING
    )]
    pub server: Vec<String>,

    /// The cluster CA certificate, as a PEM file
    ///
    /// If set, no other CA is trusted. Defaults to the CA saved by `onward login`, or the system trust store.
    #[arg(long, global = true, env = "ONWARD_CA", hide_env_values = true, value_name = "FILE", help_heading = HEADING)]
    pub ca: Option<PathBuf>,

    /// The output format
    #[arg(short, long, global = true, value_name = "FORMAT", default_value = "table", help_heading = HEADING)]
    pub output: Format,

    /// The request timeout, including retries, such as 500ms, 10s or 2m
    ///
    /// Defaults to 30s, or 3s if every server refuses the connection.
    #[arg(long, global = true, value_name = "TIME", value_parser = duration, help_heading = HEADING)]
    pub timeout: Option<Duration>,

    /// The read consistency: linearizable, local or at-least=REVISION
    #[arg(long, global = true, value_name = "LEVEL", default_value = "linearizable", help_heading = HEADING)]
    pub consistency: Consistency,

    /// Read the state as of this revision, which must still be in the event log
    #[arg(long, global = true, value_name = "REVISION", help_heading = HEADING)]
    pub at: Option<u64>,

    /// Print only results and errors
    #[arg(short, long, global = true, help_heading = HEADING)]
    pub quiet: bool,
}

const HEADING: &str = "Client options";

/// How long a command waits for a server that may just be starting, unless `--timeout` is given.
const GRACE: Duration = Duration::from_secs(3);

impl Global {
    /// The same client, with the requested timeout.
    pub fn patient(&self, client: Client) -> Client {
        match self.timeout {
            Some(timeout) => client.with_deadline(timeout),
            None => client.with_deadline(DEADLINE_DEFAULT).with_grace(GRACE),
        }
    }
}

/// Hides the global options from help where they have no effect: `heeding` lists commands with the ids of the options
/// that they honour. The others are still accepted, since scripts may pass them.
pub fn shown_where_heeded(program: Command, heeding: &[(&str, &[&str])]) -> Command {
    let options = Global::augment_args(Command::new("onward"));
    program.mut_subcommands(|command| {
        let Some((_, heeded)) = heeding.iter().find(|(name, _)| *name == command.get_name()) else {
            return command;
        };
        let others = options.get_arguments();
        let others = others.filter(|option| !heeded.contains(&option.get_id().as_str()));
        command.args(others.map(|option| option.clone().hide(true)))
    })
}

/// How results are written to standard output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A table
    Table,
    /// A table with more columns
    Wide,
    /// JSON
    Json,
    /// YAML
    Yaml,
    /// An Ansible inventory; only for `machine list`
    Ansible,
}

/// How fresh a read is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consistency {
    /// Sees every write that was acknowledged before.
    Linearizable,
    /// Sees at least this revision.
    AtLeast(u64),
    /// Whatever the node that answers has.
    Local,
}

impl FromStr for Consistency {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "linearizable" => Ok(Consistency::Linearizable),
            "local" => Ok(Consistency::Local),
            _ => text
                .strip_prefix("at-least=")
                .and_then(|revision| revision.parse().ok())
                .map(Consistency::AtLeast)
                .ok_or_else(|| "expected `linearizable`, `local` or `at-least=REVISION`".to_owned()),
        }
    }
}

/// A time with its unit: `500ms`, `10s`, `2m`, `1h`, `30d`. More than zero.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let rule = || "expected a positive integer with a unit, such as 500ms, 10s, 2m, 1h or 30d".to_owned();
    let digits = text.find(|c: char| !c.is_ascii_digit()).ok_or_else(rule)?;
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().map_err(|_| rule())?;
    let unit_ms = match unit {
        "ms" => 1,
        "s" => 1000,
        "m" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return Err(rule()),
    };
    match number.checked_mul(unit_ms) {
        None | Some(0) => Err(rule()),
        Some(ms) => Ok(Duration::from_millis(ms)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_units() {
        assert_eq!(duration("1500ms"), Ok(Duration::from_millis(1500)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        for wrong in [
            "",
            "5",
            "s",
            "0s",
            "-1s",
            "1.5s",
            "1w",
            "99999999999999999999s",
            "18446744073709551615h",
        ] {
            assert!(duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn consistency_is_named() {
        assert_eq!("at-least=17".parse(), Ok(Consistency::AtLeast(17)));
        assert_eq!("local".parse(), Ok(Consistency::Local));
        assert!("at-least=".parse::<Consistency>().is_err());
        assert!("stale".parse::<Consistency>().is_err());
    }
}
