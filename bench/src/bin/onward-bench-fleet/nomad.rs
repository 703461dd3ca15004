//! A Nomad cluster on loopback, whose clients run tasks with `raw_exec`.

use crate::processes::Cleanup;
use crate::until;
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const FIRST_PORT: usize = 4640;

pub struct Nomad {
    program: PathBuf,
    pub server: u32,
    _cleanup: Cleanup,
    dir: tempfile::TempDir,
}

/// The configuration of the server (number 0) or a client.
fn config(dir: &Path, number: usize) -> Value {
    let port = FIRST_PORT + 10 * number;
    json!({
        "name": format!("node-{number}"),
        "data_dir": dir.join(number.to_string()),
        "bind_addr": "127.0.0.1",
        "advertise": {"http": "127.0.0.1", "rpc": "127.0.0.1", "serf": "127.0.0.1"},
        "ports": {"http": port, "rpc": port + 1, "serf": port + 2},
        "disable_update_check": true,
        "consul": {"auto_advertise": false, "server_auto_join": false, "client_auto_join": false},
        "server": {"enabled": number == 0, "bootstrap_expect": 1},
        "client": {
            "enabled": number > 0,
            "servers": [format!("127.0.0.1:{}", FIRST_PORT + 1)],
            "network_interface": "lo",
            "cpu_total_compute": 10_000,
            "gc_max_allocs": 1000,
            // These fingerprints would query cloud metadata services.
            "options": {
                "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault",
                "driver.allowlist": "raw_exec",
                "driver.raw_exec.enable": "1",
            },
        },
    })
}

impl Nomad {
    pub fn start(program: &Path, clients: usize) -> Result<Nomad> {
        let (dir, cleanup) = (tempfile::tempdir()?, Cleanup);
        let mut pids = Vec::new();
        for number in 0..=clients {
            let file = dir.path().join(format!("{number}.json"));
            std::fs::write(&file, config(dir.path(), number).to_string())?;
            pids.push(
                Command::new(program)
                    .args(["agent", "-config"])
                    .arg(file)
                    .stdout(Stdio::null())
                    .stderr(Stdio::null())
                    .spawn()?
                    .id(),
            );
        }
        let nomad = Nomad {
            program: program.to_owned(),
            server: pids[0],
            _cleanup: cleanup,
            dir,
        };
        until("Nomad's clients are ready", || {
            let nodes = nomad.run(&["node", "status", "-json"]).unwrap_or_default();
            let nodes: Vec<Value> = serde_json::from_str(&nodes).unwrap_or_default();
            Ok(nodes.iter().filter(|node| node["Status"] == "ready").count() == clients)
        })?;
        Ok(nomad)
    }

    fn run(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(&self.program);
        let output = command
            .env("NOMAD_ADDR", format!("http://127.0.0.1:{FIRST_PORT}"))
            .current_dir(self.dir.path())
            .args(arguments)
            .output()?;
        ensure!(
            output.status.success(),
            "`nomad {}` failed: {}",
            arguments.join(" "),
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8(output.stdout)?)
    }

    pub fn version(&self) -> Result<String> {
        Ok(self
            .run(&["version"])?
            .lines()
            .next()
            .unwrap_or_default()
            .replace(" v", " "))
    }

    /// Submits a job of `count` tasks that sleep, spread over the clients.
    pub fn submit(&self, count: usize) -> Result<()> {
        let task = json!({
            "Name": "sleep",
            "Driver": "raw_exec",
            "Config": {"command": "/bin/sleep", "args": ["100000"]},
            "Resources": {"CPU": 10, "MemoryMB": 10},
            "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1},
        });
        let group =
            json!({"Name": "sleep", "Count": count, "EphemeralDisk": {"SizeMB": 10}, "Tasks": [task]});
        let job = json!({"Job": {"ID": "sleep", "Spreads": [{"Attribute": "${node.unique.name}", "Weight": 100}], "TaskGroups": [group]}});
        std::fs::write(self.dir.path().join("job.json"), job.to_string())?;
        self.run(&["job", "run", "-detach", "-json", "job.json"])
            .map(drop)
    }
}
