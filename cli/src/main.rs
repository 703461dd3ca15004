//! The `onward-cli` binary: the client commands without the server, for laptops.

use clap::{CommandFactory, Parser};
use std::process::ExitCode;

/// The client for Onward, a replicated control plane for a data center.
#[derive(Debug, Parser)]
#[command(name = "onward", version, propagate_version = true, max_term_width = 110, after_help = onward_cli::EXIT_CODES)]
struct Arguments {
    #[command(flatten)]
    global: onward_cli::Global,
    #[command(subcommand)]
    command: onward_cli::Command,
}

fn program() -> clap::Command {
    // This executable cannot be installed as a server.
    let require_executable = |create: clap::Command| {
        create.mut_arg("executable", |it| {
            it.required(true).help("The Linux executable `onward` to install")
        })
    };
    let program =
        Arguments::command().mut_subcommand("cloud", |it| it.mut_subcommand("create", require_executable));
    onward_cli::prepared(program, &onward_cli::HEEDING)
}

fn run() -> std::io::Result<ExitCode> {
    let (Arguments { global, command }, typed) = onward_cli::parse(&program());
    let runtime = tokio::runtime::Runtime::new()?;
    Ok(runtime.block_on(onward_cli::run(global, typed, command, program)))
}

fn main() -> std::io::Result<ExitCode> {
    // On Windows, the main thread has only 1 MiB of stack, and building the tree of commands may take more.
    let thread = std::thread::Builder::new().stack_size(16 << 20).spawn(run)?;
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[cfg(test)]
mod tests {
    use super::program;

    #[test]
    fn a_new_site_requires_the_executable_of_a_server() {
        let parse = |line: &str| program().try_get_matches_from(line.split(' '));
        let create = "onward cloud create lab --region eu-central-1 --allow 203.0.113.7";
        let error = parse(create).expect_err("no executable").to_string();
        assert!(error.contains("--executable"), "{error}");
        assert!(parse(&format!("{create} --executable onward")).is_ok());
    }
}
