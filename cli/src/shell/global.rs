//! The options that every client command takes.

use super::Kind;
use super::units::duration;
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

    /// Print each step of a deploy, backup or restore
    #[arg(long, global = true, help_heading = HEADING)]
    pub verbose: bool,
}

/// What the shared code knows about the arguments of any command.
#[derive(Debug, Clone, Default)]
pub struct Typed {
    /// The objects that the command is for, beginning with its app.
    pub(crate) names: Vec<(Kind, String)>,
    /// Whether the app comes from a Git remote, and not from the arguments.
    pub(crate) is_app_inferred: bool,
    /// The variables in the arguments that are named like one of the command's options.
    pub(crate) flags_as_variables: Vec<String>,
    /// Whether `--yes` was given.
    pub(crate) yes: bool,
    /// The last word of the command's name, which may be an alias.
    pub(crate) verb: String,
}

impl Typed {
    /// Whether the command must not replace an existing object.
    pub(crate) fn creates(&self) -> bool {
        self.verb == "create" || self.verb == "add"
    }
}

const HEADING: &str = "Client options";
/// The heading of the flags that `-h` leaves out, if they have no better one.
pub const MORE: &str = "More options";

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
pub(crate) fn shown_where_heeded(program: Command, heeding: &[(&str, &[&str])]) -> Command {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consistency_is_named() {
        assert_eq!("at-least=17".parse(), Ok(Consistency::AtLeast(17)));
        assert_eq!("local".parse(), Ok(Consistency::Local));
        assert!("at-least=".parse::<Consistency>().is_err());
        assert!("stale".parse::<Consistency>().is_err());
    }
}
