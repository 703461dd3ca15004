//! A cluster that requires access, and has keys that seal secrets.

use super::command::{run, said};
use super::{ONWARD, PATIENT_ELECTIONS, signal};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

pub struct Secure {
    dev: Child,
    pub dir: tempfile::TempDir,
    pub announced: Value,
}

impl Drop for Secure {
    fn drop(&mut self) {
        signal(self.dev.id(), Signal::SIGTERM);
        let _ = self.dev.wait();
    }
}

/// A folder that others may pass.
pub fn open_folder() -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    fs::set_permissions(dir.path(), Permissions::from_mode(0o711)).expect("ours");
    dir
}

fn start(dir: &Path, arguments: &[&str], environment: &[(&str, &str)]) -> (Child, Value) {
    let mut dev = Command::new(ONWARD)
        .args(["dev", "--json"])
        .args(arguments)
        .arg("--dir")
        .arg(dir)
        .envs(environment.iter().copied())
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut line = String::new();
    let mut output = BufReader::new(dev.stdout.take().expect("piped"));
    output.read_line(&mut line).expect("one line");
    (dev, serde_json::from_str(&line).expect("JSON"))
}

impl Secure {
    pub fn start(count: usize) -> Secure {
        Secure::start_with(count, &[])
    }

    /// The nodes have these variables until they are restarted.
    pub fn start_with(count: usize, environment: &[(&str, &str)]) -> Secure {
        let dir = open_folder();
        let count = count.to_string();
        let arguments = ["--secure", "--nodes", &count, "--base-port", "0"];
        let (dev, announced) = start(
            dir.path(),
            &[&arguments[..], &PATIENT_ELECTIONS].concat(),
            environment,
        );
        Secure { dev, dir, announced }
    }

    /// Stops all nodes, and starts them with other settings.
    pub fn restart_with(&mut self, edit: impl Fn(&str) -> String) {
        signal(self.dev.id(), Signal::SIGTERM);
        self.dev.wait().expect("it ends");
        super::ports::keep_ports(self.dir.path());
        for node in self.announced["nodes"].as_array().expect("nodes") {
            let file = Path::new(node["dir"].as_str().expect("a path")).join("onward.toml");
            let text = fs::read_to_string(&file).expect("readable");
            fs::write(&file, edit(&text)).expect("writable");
        }
        (self.dev, self.announced) = start(self.dir.path(), &[], &[]);
    }

    pub fn text(&self, place: &str) -> &str {
        let value = self.announced.pointer(place);
        value.and_then(Value::as_str).expect("text")
    }

    /// The port of a server of a node, as `dns`.
    pub fn port(&self, node: usize, server: &str) -> &str {
        let address = self.text(&format!("/nodes/{node}/{server}"));
        address.rsplit(':').next().expect("a port")
    }

    /// The CLI as the administrator.
    pub fn cli(&self, arguments: &[&str]) -> Command {
        let token = fs::read_to_string(self.text("/token_file")).expect("readable");
        let nodes = self.announced["nodes"].as_array().expect("nodes").iter();
        let servers: Vec<_> = nodes.filter_map(|node| node["http"].as_str()).collect();
        let mut command = Command::new(ONWARD);
        command
            .args(arguments)
            .env("ONWARD_SERVER", servers.join(","))
            .env("ONWARD_CA", self.text("/ca_file"))
            .env("ONWARD_TOKEN", token.trim());
        command
    }

    pub fn ok(&self, arguments: &[&str], input: &str) -> String {
        said(&run(&mut self.cli(arguments), input))
    }
}
