//! `onward`: one replicated control plane for a data center, in one binary.

mod access;
mod certificate;
mod config;
mod dev;
mod founding;
mod http;
mod init;
mod join;
mod man;
mod manager;
mod members;
#[cfg(feature = "mutants")]
mod mutants;
mod ports;
mod private;
mod restore;
mod secrets;
mod secure;
mod serve;
mod servers;
mod settings;
mod verify;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use onward_appliers_deployments as deployments;
use onward_raft::StartError;
use std::path::Path;
use std::process::ExitCode;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

// A write's allocations are mostly freed by another thread, which glibc's allocator handles slowly.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("ONWARD_COMMIT"), ")");

/// One replicated control plane for a data center: machines, services, objects and deployments in one Raft log.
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
    /// Run a server node
    #[command(after_help = SERVE_EXAMPLES)]
    Serve(Box<config::Flags>),
    /// Make the first server of a cluster that requires access: its keys, and its configuration with a comment for each setting
    #[command(after_help = INIT_EXAMPLES)]
    Init(init::Arguments),
    /// Join this server to a cluster, with the secret from `onward cluster invite` on standard input
    #[command(after_help = JOIN_EXAMPLES)]
    Join(join::Arguments),
    /// Turn access on for a cluster that was formed without, one server at a time; says what is next
    #[command(after_help = SECURE_EXAMPLES)]
    Secure(secure::Arguments),
    /// Issue a certificate that signs in as a token, on a server's own machine; it is printed with its private key
    #[command(after_help = CERTIFICATE_EXAMPLES)]
    Certificate(certificate::Arguments),
    /// Run a throw-away cluster of real processes on loopback
    #[command(after_help = DEV_EXAMPLES)]
    Dev(dev::Flags),
    /// Make a new cluster out of a backup: the data directory of its first member
    #[command(after_help = RESTORE_EXAMPLES)]
    Restore(restore::Arguments),
    /// Verify every byte of a backup, or of a stopped node's data directory
    #[command(after_help = VERIFY_EXAMPLES)]
    Verify(verify::Arguments),
    /// Write manual pages, one for each command
    #[command(after_help = MAN_EXAMPLES)]
    Man(man::Arguments),
    #[command(flatten)]
    Client(onward_cli::Command),
}

/// The client options that each non-client command honours.
const HEEDING: [(&str, &[&str]); 9] = [
    ("serve", &[]),
    ("init", &["output"]),
    ("join", &["output", "timeout"]),
    ("secure", &["output", "timeout"]),
    ("certificate", &["output"]),
    ("dev", &[]),
    ("restore", &["output", "quiet"]),
    ("verify", &["output", "quiet"]),
    ("man", &[]),
];

/// All commands and their arguments.
fn program() -> clap::Command {
    let heeding = [HEEDING.as_slice(), &onward_cli::HEEDING].concat();
    onward_cli::shown_where_heeded(Arguments::command(), &heeding)
}

const SERVE_EXAMPLES: &str = "Examples:
  onward serve --data-dir D                                  a cluster of one, for this machine alone
  onward serve --config /etc/onward.toml                     a member, configured by a file
  onward serve --data-dir D --join 10.0.0.1:7401             a new member of a running cluster
  onward serve --data-dir D --join 10.0.0.1:7401 --replaces 3   in the place of one that lost its disk";

const INIT_EXAMPLES: &str = "Examples:
  onward init --address 10.0.0.1 --serve                      a server that runs at once
  onward init --address 10.0.0.1 --cluster north              one to start later, by `systemctl enable --now onward`
  onward init --address 10.0.0.1 --data-dir D --config FILE   with its files elsewhere";

const JOIN_EXAMPLES: &str = "Examples:
  echo SECRET | onward join https://10.0.0.1:7400 --authority 5f2c...           as `onward cluster invite` prints it
  echo SECRET | onward join https://10.0.0.1:7400 --authority 5f2c... --serve   and run the server at once";

const SECURE_EXAMPLES: &str = "Examples:
  onward secure                      on the first server, and again after each step
  onward secure --data-dir D         of a server that keeps its data elsewhere";

const CERTIFICATE_EXAMPLES: &str = "Examples:
  onward certificate ci >ci.pem                              then `curl --cacert CA --cert ci.pem https://10.0.0.1:7400/v1/kv`
  onward certificate ci --days 30 --data-dir D >ci.pem       for a month, by the keys in another directory";

const DEV_EXAMPLES: &str = "Examples:
  onward dev                            one node on the default ports, gone at Ctrl-C
  onward dev --nodes 3 --dir ./site     three nodes that keep their data in ./site
  onward dev --dir ./site               the same three again
  onward dev --nodes 3 --secure         with TLS and tokens, as `onward init` sets it up
  onward dev --nodes 3 --base-port 0 --json   for programs: free ports, one line of JSON";

const RESTORE_EXAMPLES: &str = "Examples:
  onward restore north.backup --address 10.0.0.1              on a new machine; then start it and invite the others
  onward restore north.backup --config /etc/onward.toml       with the name, directory and addresses in that file
  onward restore north.backup --dir D --cluster trial --stop-apps   to look at, beside the old one";

const VERIFY_EXAMPLES: &str = "Examples:
  onward verify north.backup                exits 0 if all is well, 1 if not
  onward verify /var/lib/onward -o json     a stopped node, for programs";

const MAN_EXAMPLES: &str = "Examples:
  onward man /usr/local/share/man/man1      then `man onward-kv-put`";

fn main() -> ExitCode {
    let mut words = std::env::args_os().skip(1);
    if words.next().is_some_and(|word| word == deployments::GUARD) {
        return guard(Path::new(&words.next().unwrap_or_default()));
    }
    let mut program = program();
    let parsed = Arguments::from_arg_matches(&program.get_matches_mut());
    let Arguments { global, command } = parsed.unwrap_or_else(|error| error.format(&mut program).exit());
    if !matches!(command, Command::Client(_) | Command::Man(_)) {
        private::begin();
    }
    let inherited = match command {
        Command::Serve(_) => manager::InheritedSockets::take(),
        _ => Ok(manager::InheritedSockets::default()),
    };
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            report_error(&format!("the runtime cannot start: {error}"));
            return ExitCode::FAILURE;
        }
    };
    let serving = format!("info,{}", onward_raft::LOG_DIRECTIVE);
    runtime.block_on(async {
        let result = match command {
            Command::Client(command) => return onward_cli::run(global, command, self::program).await,
            Command::Serve(flags) => {
                start_logging(&serving);
                match inherited {
                    Ok(inherited) => serve::run(*flags, inherited).await,
                    Err(error) => Err(error),
                }
            }
            Command::Init(arguments) => {
                start_logging(&serving);
                init::run(&global, arguments).await
            }
            Command::Join(arguments) => {
                start_logging(&serving);
                join::run(&global, arguments).await
            }
            Command::Secure(arguments) => secure::run(&global, arguments).await,
            Command::Certificate(arguments) => certificate::run(&global, arguments),
            Command::Dev(flags) => {
                start_logging("warn");
                dev::run(flags).await
            }
            Command::Restore(arguments) => {
                start_logging("warn");
                restore::run(&global, &arguments)
            }
            Command::Verify(arguments) => {
                start_logging("warn");
                match verify::run(&global, &arguments) {
                    Ok(false) => return ExitCode::FAILURE,
                    verified => verified.map(|_| ()),
                }
            }
            Command::Man(arguments) => man::run(&arguments, self::program()),
        };
        match result {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                report_error(&format!("{error:#}"));
                match error.downcast_ref() {
                    Some(StartError::Diverged { .. } | StartError::OldCopy(_)) => {
                        ExitCode::from(onward_raft::DIVERGED_EXIT_CODE)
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
            "ONWARD_LOG is no filter: write a level such as `debug`, or `TARGET=LEVEL` with commas between"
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
