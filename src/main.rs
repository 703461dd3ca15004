//! The `onward` binary: a replicated control plane for a data center.
//!
//! This crate loads the configuration, starts the parts of a server, and implements the commands that run on a
//! server, such as `serve`, `init` and `restore`. The client commands are in [`onward_cli`].

mod access;
mod agent;
mod ballast;
mod bundle;
mod certificate;
#[cfg(test)]
mod command_tree;
mod config;
mod dev;
mod founding;
mod http;
mod init;
mod join;
mod launcher;
mod man;
mod manager;
mod members;
#[cfg(feature = "mutants")]
mod mutants;
mod ports;
mod private;
#[cfg(test)]
mod reference;
mod restore;
mod secrets;
mod secure;
mod serve;
mod servers;
mod settings;
mod verify;

use clap::{CommandFactory, Parser, Subcommand};
use onward_appliers_deployments as deployments;
use onward_raft::StartError;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

// A write's allocations are mostly freed by another thread, which glibc's allocator handles slowly.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("ONWARD_COMMIT"), ")");

/// A replicated control plane: deploy apps, boot machines, serve DNS, store data.
#[derive(Debug, Parser)]
#[command(name = "onward", version = VERSION, propagate_version = true, max_term_width = 110, after_help = onward_cli::EXIT_CODES)]
struct Arguments {
    #[command(flatten)]
    global: onward_cli::Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a server
    #[command(after_help = SERVE_EXAMPLES)]
    Serve(Box<config::Flags>),
    /// Set up the first server of a new secured cluster
    ///
    /// Generates the cluster's keys and writes a configuration file with a comment for each setting. The cluster uses
    /// TLS and access control.
    #[command(after_help = INIT_EXAMPLES)]
    Init(init::Arguments),
    /// Join this server to a secured cluster
    ///
    /// Reads the invitation secret from standard input. Run `onward cluster invite` to create an invitation.
    #[command(after_help = JOIN_EXAMPLES)]
    Join(join::Arguments),
    /// Run an agent, which runs apps on a machine that is not a server
    ///
    /// An agent stores none of the cluster's data or keys. The machine must first join with `onward agent join`. Apps
    /// keep running when the agent stops.
    #[command(after_help = AGENT_EXAMPLES)]
    Agent(agent::Arguments),
    /// Enable TLS and access control on an existing cluster
    ///
    /// Converts an open cluster one server at a time. Each run performs one step and prints what to do next.
    #[command(after_help = SECURE_EXAMPLES)]
    Secure(secure::Arguments),
    /// Issue a TLS client certificate for a token
    ///
    /// Run this command on a server. It prints the certificate and its private key. A client that presents the
    /// certificate has the token's roles.
    #[command(after_help = CERTIFICATE_EXAMPLES)]
    Certificate(certificate::Arguments),
    /// Run a local cluster for development and testing
    ///
    /// Each node is a separate server process that listens on loopback. The data is deleted on exit unless you pass
    /// --dir.
    #[command(after_help = DEV_EXAMPLES)]
    Dev(dev::Flags),
    /// Restore a backup into a new cluster
    ///
    /// Creates the data directory of the new cluster's first member.
    #[command(after_help = RESTORE_EXAMPLES)]
    Restore(restore::Arguments),
    /// Check the integrity of a backup or a stopped server's data directory
    #[command(after_help = VERIFY_EXAMPLES)]
    Verify(verify::Arguments),
    /// Create a release directory for `onward cluster upgrade`
    ///
    /// Run this command with the binary of the new version. It copies the files and writes `release.json`, which you then
    /// sign with minisign.
    #[command(after_help = BUNDLE_EXAMPLES)]
    Bundle(bundle::Arguments),
    /// Generate man pages for all commands
    #[command(after_help = MAN_EXAMPLES)]
    Man(man::Arguments),
    #[command(flatten)]
    Client(onward_cli::Command),
}

impl Command {
    /// The default of `ONWARD_LOG`, for the commands that log.
    fn log_filter(&self) -> Option<String> {
        match self {
            Command::Serve(_) | Command::Init(_) | Command::Join(_) => {
                Some(format!("info,{}", onward_raft::LOG_DIRECTIVE))
            }
            Command::Agent(_) => Some("info".to_owned()),
            Command::Dev(_) | Command::Restore(_) | Command::Verify(_) => Some("warn".to_owned()),
            _ => None,
        }
    }

    /// The data directory of the existing node that this command runs.
    fn node_data_dir(&self) -> Option<PathBuf> {
        match self {
            Command::Serve(flags) => Some(flags.data_dir()),
            Command::Agent(arguments) => arguments.data_dir(),
            _ => None,
        }
    }

    /// The arguments that run the same node again. `init --serve` and `join --serve` must not set it up twice.
    fn restart_arguments(&self) -> Vec<OsString> {
        match self {
            Command::Init(init::Arguments { place, .. }) | Command::Join(join::Arguments { place, .. }) => {
                vec!["serve".into(), "--config".into(), place.config.clone().into()]
            }
            _ => std::env::args_os().skip(1).collect(),
        }
    }
}

/// The client options that each non-client command honours.
const HEEDING: [(&str, &[&str]); 11] = [
    ("serve", &[]),
    ("init", &["output"]),
    ("join", &["output", "timeout"]),
    ("agent", &["output"]),
    ("secure", &["output", "timeout"]),
    ("certificate", &["output"]),
    ("dev", &[]),
    ("restore", &["output", "quiet"]),
    ("verify", &["output", "quiet"]),
    ("bundle", &["output"]),
    ("man", &[]),
];

/// All commands and their arguments.
fn program() -> clap::Command {
    let heeding = [HEEDING.as_slice(), &onward_cli::HEEDING].concat();
    onward_cli::prepared(Arguments::command(), &heeding)
}

const SERVE_EXAMPLES: &str = "Examples:
  onward serve --data-dir D                                     run a single-node cluster on loopback
  onward serve --config /etc/onward.toml                        use a configuration file
  onward serve --data-dir D --join 10.0.0.1:7401                join a running cluster
  onward serve --data-dir D --join 10.0.0.1:7401 --replaces 3   replace a member that lost its disk";

const INIT_EXAMPLES: &str = "Examples:
  onward init --address 10.0.0.1 --serve                      set up the server and start it
  onward init --address 10.0.0.1 --cluster north              then run `systemctl enable --now onward`
  onward init --address 10.0.0.1 --data-dir D --config FILE   use custom paths";

const JOIN_EXAMPLES: &str = "Examples:
  echo SECRET | onward join https://10.0.0.1:7400 --ca-fingerprint 5f2c...           set up the server
  echo SECRET | onward join https://10.0.0.1:7400 --ca-fingerprint 5f2c... --serve   also start it";

const AGENT_EXAMPLES: &str = "Examples:
  echo TOKEN | onward agent join https://10.0.0.1:7400   join with a token from `onward node invite`
  onward agent                                           run the agent, as its systemd unit does
  onward agent --config /srv/agent.toml                  use another configuration file";

const SECURE_EXAMPLES: &str = "Examples:
  onward secure                run on the first server, and repeat after each step
  onward secure --data-dir D   use a custom data directory";

const CERTIFICATE_EXAMPLES: &str = "Examples:
  onward certificate ci >ci.pem                              use with `curl --cacert CA --cert ci.pem URL`
  onward certificate ci --expires 30d --data-dir D >ci.pem   set the lifetime and the data directory";

const DEV_EXAMPLES: &str = "Examples:
  onward dev                                  run one temporary node on the default ports
  onward dev --nodes 3 --dir ./site           run three nodes and store their data in ./site
  onward dev --dir ./site                     resume that cluster
  onward dev --nodes 3 --agents 3             also start three agents, and run apps only on them
  onward dev --nodes 3 --secure               enable TLS and access control, like `onward init`
  onward dev --nodes 3 --base-port 0 --json   pick free ports and print JSON, for scripts";

const RESTORE_EXAMPLES: &str = "Examples:
  onward restore north.backup --address 10.0.0.1                    restore on a new server
  onward restore north.backup --config /etc/onward.toml             use an existing configuration
  onward restore north.backup --dir D --cluster trial --drill       create a test copy that cannot act on the site";

const VERIFY_EXAMPLES: &str = "Examples:
  onward verify north.backup              exit with 0 if the backup is intact, or 1 if not
  onward verify /var/lib/onward -o json   check a stopped server and print JSON";

const BUNDLE_EXAMPLES: &str = "Examples:
  onward bundle release                                     then run `minisign -Sm release/release.json`
  onward bundle release --manifest site.yaml                also apply a manifest after the upgrade
  onward bundle release --asset debian/13.2=vmlinuz         also release a boot asset
  onward bundle release --binary aarch64=./onward-aarch64   add a binary for another architecture";

const MAN_EXAMPLES: &str = "Examples:
  onward man /usr/local/share/man/man1   install the pages, then try `man onward-kv-put`";

fn main() -> ExitCode {
    let mut words = std::env::args_os().skip(1);
    if words.next().is_some_and(|word| word == deployments::GUARD) {
        return guard(Path::new(&words.next().unwrap_or_default()));
    }
    if std::env::args_os()
        .nth(1)
        .is_some_and(|word| word == onward_installer::ARGUMENT)
    {
        return onward_installer::serve()
            .inspect_err(|error| report_error(&format!("{error:#}")))
            .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    let (Arguments { global, command }, typed) = onward_cli::parse(&program());
    if !matches!(command, Command::Client(_) | Command::Bundle(_) | Command::Man(_)) {
        private::begin();
    }
    if let Some(filter) = command.log_filter() {
        start_logging(&filter);
    }
    let restart_arguments = command.restart_arguments();
    if let Some(data_dir) = command.node_data_dir()
        && let Err(error) = launcher::launch(&data_dir, &restart_arguments)
    {
        report_error(&error.to_string());
        return ExitCode::FAILURE;
    }
    let inherited = match command {
        Command::Serve(_) => manager::InheritedSockets::take(),
        _ => Ok(manager::InheritedSockets::default()),
    };
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            report_error(&format!("cannot start the async runtime: {error}"));
            return ExitCode::FAILURE;
        }
    };
    runtime.block_on(async {
        let result = match command {
            Command::Client(command) => return onward_cli::run(global, typed, command, program).await,
            Command::Serve(flags) => match inherited {
                Ok(inherited) => serve::run(*flags, inherited).await,
                Err(error) => Err(error),
            },
            Command::Init(arguments) => init::run(&global, arguments).await,
            Command::Join(arguments) => join::run(&global, arguments).await,
            Command::Agent(arguments) => agent::run(&global, arguments).await,
            Command::Secure(arguments) => secure::run(&global, arguments).await,
            Command::Certificate(arguments) => certificate::run(&global, arguments),
            Command::Dev(flags) => dev::run(flags).await,
            Command::Restore(arguments) => tokio::task::block_in_place(|| restore::run(&global, &arguments)),
            Command::Verify(arguments) => match verify::run(&global, &arguments) {
                Ok(false) => return ExitCode::FAILURE,
                verified => verified.map(|_| ()),
            },
            Command::Bundle(arguments) => bundle::run(&global, &arguments),
            Command::Man(arguments) => man::run(&arguments, program()),
        };
        let result = match result {
            Err(error) if error.is::<onward_upgrade::Restart>() => launcher::restart(&restart_arguments),
            result => result.map(|()| ExitCode::SUCCESS),
        };
        match result {
            Ok(code) => code,
            Err(error) => {
                report_error(&format!("{error:#}"));
                match error.downcast_ref() {
                    Some(
                        StartError::Diverged { .. } | StartError::OldCopy(_) | StartError::Superseded(_),
                    ) => ExitCode::from(onward_raft::DIVERGED_EXIT_CODE),
                    _ if error.is::<onward_agent::Removed>() || error.is::<onward_agent::Cloned>() => {
                        ExitCode::from(agent::REMOVED_EXIT_CODE)
                    }
                    _ => ExitCode::FAILURE,
                }
            }
        }
    })
}

/// The process that a server starts beside apps which never run twice; nobody calls it by hand.
fn guard(folder: &Path) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.and_then(|runtime| runtime.block_on(deployments::guard(folder))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

/// Logs to stderr: `ONWARD_LOG` takes the usual filter, `ONWARD_LOG_FORMAT=json` one JSON object a line. An invalid
/// filter is reported, and the default is used.
fn start_logging(default: &str) {
    let (filter, wrong) = match EnvFilter::try_from_env("ONWARD_LOG") {
        Ok(filter) => (filter, None),
        Err(error) => (EnvFilter::new(default), Some(error)),
    };
    // The S3 library logs every 404 as an error, and signatures and form fields at lower levels.
    let filter = filter.add_directive("s3s=off".parse().expect("is a directive"));
    let logs = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr);
    if logs_are_json() {
        logs.json().init();
    } else {
        logs.with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr()))
            .init();
    }
    if let Some((error, asked)) = wrong.zip(std::env::var_os("ONWARD_LOG")) {
        tracing::warn!(
            ?asked, %error, followed = default,
            "invalid ONWARD_LOG filter; expected a level such as `debug`, or a comma-separated list of \
             `TARGET=LEVEL`"
        );
    }
}

fn logs_are_json() -> bool {
    std::env::var("ONWARD_LOG_FORMAT").is_ok_and(|format| format == "json")
}

/// Why a command failed: one line on stderr, whatever the filter leaves out, and one object where logs are JSON.
fn report_error(error: &str) {
    if !logs_are_json() {
        eprintln!("error: {error}");
        return;
    }
    let mut timestamp = String::new();
    // An error without its time is better than none.
    let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
    let line = serde_json::json!({
        "timestamp": timestamp, "level": "ERROR", "fields": { "message": error }, "target": "onward",
    });
    eprintln!("{line}");
}

/// SIGINT and SIGTERM, from the moment this is made.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

/// Starts to listen for SIGINT and SIGTERM.
pub fn signals() -> anyhow::Result<Signals> {
    Ok(Signals {
        interrupt: signal(SignalKind::interrupt())?,
        terminate: signal(SignalKind::terminate())?,
    })
}

impl Signals {
    /// Waits for either.
    pub async fn recv(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// Asks the process to stop. A process that is already gone is not an error.
pub fn terminate(pid: u32) {
    if let Ok(pid) = i32::try_from(pid) {
        let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), nix::sys::signal::Signal::SIGTERM);
    }
}

#[cfg(test)]
#[path = "../cli/src/tests/contract.rs"]
mod contract;

#[cfg(test)]
mod tests {
    use super::*;
    use clap::FromArgMatches;

    #[test]
    fn what_scripts_were_written_against_still_works() {
        contract::check(program(), &[]);
    }

    #[test]
    fn commands_that_are_no_clients_show_no_options_of_clients_that_do_nothing() {
        let mut program = program();
        program.build();
        let clients = onward_cli::Command::augment_subcommands(clap::Command::new("onward"));
        let ours = program.get_subcommands().map(clap::Command::get_name);
        let ours = ours.filter(|name| *name != "help" && clients.find_subcommand(name).is_none());
        let ours: Vec<&str> = ours.collect();
        assert_eq!(ours, HEEDING.map(|(name, _)| name));
        let help = |name: &str| {
            let command = program.find_subcommand(name).expect("it is there");
            command.clone().render_long_help().to_string()
        };
        for option in ["--server", "--at ", "--consistency", "--ca "] {
            for name in &ours {
                assert!(!help(name).contains(option), "{name} {option}");
            }
            assert!(help("kv").contains(option), "{option}");
        }
        assert!(help("init").contains("--output"));
        let script = [
            "onward",
            "dev",
            "--at",
            "3",
            "--consistency",
            "local",
            "-o",
            "json",
            "--timeout",
            "2m",
        ];
        let parsed = super::program().try_get_matches_from(script);
        let parsed = Arguments::from_arg_matches(&parsed.expect("scripts may pass them"));
        let global = parsed.expect("they are read").global;
        assert_eq!((global.at, global.output), (Some(3), onward_cli::Format::Json));
    }
}
