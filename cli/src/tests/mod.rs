//! The commands as a user runs them, against a scripted server.

mod access;
mod cluster;
mod contract;
mod corrections;
mod deployments;
mod help;
mod history;
mod machines;
mod manifests;
mod members;
mod objects;
mod server;
mod services;
mod shell;
mod wait;

use self::server::{Answer, Request, Server};
use crate::shell::{Environment, Shared, Streams};
use crate::{Command, Global, Typed};
use clap::{CommandFactory, Parser};
use serde_json::{Value, json};
use std::io::{self, Cursor, Write};
use std::sync::{Arc, Mutex};

/// The program, as far as it is a client.
#[derive(Debug, Parser)]
#[command(name = "onward", version)]
struct Program {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

/// Parses arguments. `repository` is the app of the current directory, for a user at a terminal.
fn parse(arguments: &[&str], repository: Option<&str>) -> Result<(Program, Typed), clap::Error> {
    let find = |_: &Global| repository.map(str::to_owned);
    let program = crate::prepared(Program::command(), &crate::HEEDING);
    let arguments = arguments.iter().map(Into::into).collect();
    crate::command_line::try_parse(&program, arguments, repository.map(|_| &find as _))
}

/// The result of running a command.
#[derive(Debug, PartialEq, Eq)]
struct Ran {
    code: u8,
    output: String,
    error: String,
}

/// How a command is run.
#[derive(Default)]
struct Setting<'a> {
    server: String,
    input: &'a str,
    interactive: bool,
    animated: bool,
    environment: Environment,
}

#[derive(Clone, Default)]
struct Buffer(Arc<Mutex<Vec<u8>>>);

impl Buffer {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Setting<'_> {
    /// With this server, and nobody at the terminal.
    fn of(server: &Server) -> Self {
        Setting {
            server: server.url(),
            ..Setting::default()
        }
    }

    /// Runs `onward ARGUMENTS`.
    fn run(&self, arguments: &[&str]) -> Ran {
        let (program, typed) = parse(arguments, None).expect("the arguments parse");
        let mut global = program.global;
        if !self.server.is_empty() {
            global.server = self.server.split(',').map(str::to_owned).collect();
        }
        let (output, error) = (Buffer::default(), Buffer::default());
        let streams = Streams {
            input: Box::new(Cursor::new(self.input.to_owned())),
            output: Box::new(output.clone()),
            error: Shared::new(error.clone()),
            interactive: self.interactive,
            terminal: false,
            piped: false,
            color: false,
            attended: self.animated,
            animated: self.animated,
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        let code = runtime.block_on(crate::execute(
            global,
            typed,
            &self.environment,
            program.command,
            Program::command,
            streams,
        ));
        Ran {
            code,
            output: output.text(),
            error: error.text(),
        }
    }
}

/// An error response.
fn problem(status: u16, code: &str, detail: &str) -> Answer {
    Answer::json(
        status,
        &json!({"type": "", "title": "", "status": status, "code": code, "detail": detail}),
    )
}

/// Runs a command against a server that answers everything with `status` and `body`.
fn against(status: u16, body: Value, arguments: &[&str]) -> (Ran, Vec<Request>) {
    let server = Server::start(move |_| Some(Answer::json(status, &body)));
    let ran = Setting::of(&server).run(arguments);
    (ran, server.seen())
}
