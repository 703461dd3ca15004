//! Servers that are made as people make them, each on an address of loopback of its own.

use super::command::give;
use super::{ONWARD, Process};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// A machine: an address of loopback that nobody else has, and a folder.
pub struct Machine {
    pub address: String,
    pub dir: PathBuf,
    binary: PathBuf,
}

impl Machine {
    pub fn new(dir: &Path, number: u8) -> Self {
        let [high, low, ..] = uuid::Uuid::new_v4().into_bytes();
        let dir = dir.join(format!("machine{number}"));
        std::fs::create_dir(&dir).expect("writable");
        Machine {
            // 127.0.0.0/16 is left to tests that need no address of their own.
            address: format!("127.{}.{low}.{number}", high.max(1)),
            dir,
            binary: ONWARD.into(),
        }
    }

    /// Has another binary make the server.
    pub fn with(mut self, binary: &Path) -> Self {
        self.binary = binary.to_owned();
        self
    }

    pub fn path(&self, name: &str) -> String {
        self.dir.join(name).to_str().expect("UTF-8").to_owned()
    }

    /// A command that makes a server here.
    pub fn make(&self, command: &[&str]) -> Command {
        let mut make = program(&self.binary, command);
        make.args(["--address", &self.address]).args([
            "--data-dir",
            &self.path("data"),
            "--config",
            &self.path("onward.toml"),
        ]);
        make
    }

    /// Runs a command that makes a server here, and goes on as that server.
    pub fn serve(&self, command: &[&str], input: &str) -> Process {
        let log = std::fs::File::create(self.dir.join("log")).expect("writable");
        let mut make = self.make(command);
        let mut child = make
            .arg("--serve")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("it starts");
        give(&mut child, input);
        Process::of(child)
    }

    /// Runs the CLI as this machine's administrator.
    pub fn cli(&self, arguments: &[&str]) -> Output {
        let server = format!("unix:{}", self.path("data/onward.sock"));
        onward(arguments)
            .args(["--server", &server])
            .output()
            .expect("it runs")
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }
}

/// The binary without what this machine's user has set.
pub fn onward(arguments: &[&str]) -> Command {
    program(Path::new(ONWARD), arguments)
}

fn program(binary: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary);
    for name in [
        "ONWARD_SERVER",
        "ONWARD_CA",
        "ONWARD_TOKEN",
        "HOME",
        "XDG_CONFIG_HOME",
    ] {
        command.env_remove(name);
    }
    command.args(arguments).stdin(Stdio::null());
    command
}

/// Asserts that a command failed with this word in its message.
#[track_caller]
pub fn refused(output: &Output, word: &str) {
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && error.contains(word),
        "{}: {error}",
        output.status
    );
}
