//! Servers on a network of machines: each in a network namespace of its own, with a bridge between them.

use super::{ONWARD, Process, eventually};
use onward_access::Keys;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

/// An address on the bridge that is none of the servers.
pub const OUTSIDE: &str = "10.72.9.200";

/// Three servers and a bridge, each in a network of its own; gone with this value.
pub struct Site {
    /// What its networks are called, before their number: 0 has the bridge.
    pub name: String,
    pub dir: tempfile::TempDir,
    networks: u64,
    pub servers: Vec<Process>,
}

pub fn ip(line: &str) {
    let done = Command::new("ip")
        .args(line.split(' '))
        .output()
        .expect("ip runs");
    let said = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success(), "ip {line} (this takes root): {said}");
}

impl Site {
    pub fn start() -> Site {
        Site::start_with(Path::new(ONWARD))
    }

    /// Starts servers that run this executable.
    pub fn start_with(binary: &Path) -> Site {
        static SITES: AtomicU32 = AtomicU32::new(0);
        let name = format!(
            "onward-{}-{}",
            std::process::id(),
            SITES.fetch_add(1, Ordering::Relaxed)
        );
        let dir = tempfile::tempdir().expect("a directory");
        ip(&format!("netns add {name}-0"));
        ip(&format!("-n {name}-0 link add bridge type bridge"));
        ip(&format!("-n {name}-0 link set bridge up"));
        ip(&format!("-n {name}-0 address add {OUTSIDE}/24 dev bridge"));
        ip(&format!("-n {name}-0 tuntap add machine mode tap"));
        ip(&format!("-n {name}-0 link set machine master bridge up"));
        let members: String = (1..4)
            .map(|id| {
                let at = format!("10.72.9.{}", 240 + id);
                format!("[[members]]\nid = {id}\npeer = \"{at}:7401\"\nhttp = \"http://{at}:7400\"\n")
            })
            .collect();
        let mut site = Site {
            name,
            dir,
            networks: 4,
            servers: Vec::new(),
        };
        let keys = Keys::create(site.dir.path()).expect("is new");
        for id in 1..4 {
            let name = &site.name;
            ip(&format!("netns add {name}-{id}"));
            ip(&format!("-n {name}-{id} link set lo up"));
            ip(&format!(
                "-n {name}-{id} link add eth0 type veth peer name port{id} netns {name}-0"
            ));
            ip(&format!(
                "-n {name}-{id} address add 10.72.9.{}/24 dev eth0",
                240 + id
            ));
            ip(&format!("-n {name}-{id} link set eth0 up"));
            ip(&format!("-n {name}-0 link set port{id} master bridge up"));
            fs::create_dir_all(site.folder(id).join("data")).expect("a folder");
            keys.save(&site.folder(id).join("data")).expect("has none");
            site.serve(binary, id, &members);
        }
        eventually("the servers are a cluster", || {
            let status = site.onward(1, &["cluster", "status", "-o", "json"]);
            let status: serde_json::Value = serde_json::from_slice(&status.stdout).unwrap_or_default();
            status["feature_level"].as_u64().is_some_and(|level| level >= 7)
        });
        site.ok(
            1,
            &[
                "settings",
                "set",
                "dhcp.port=67",
                "dhcp.pools=10.72.9.100-10.72.9.179",
            ],
        );
        site
    }

    /// Adds a network namespace that is deleted with the site, and returns its name.
    pub fn add_namespace(&mut self) -> String {
        let namespace = format!("{}-{}", self.name, self.networks);
        ip(&format!("netns add {namespace}"));
        self.networks += 1;
        ip(&format!("-n {namespace} link set lo up"));
        namespace
    }

    /// Connects another machine with this hardware address; the name of its network, where it is `eth0`.
    pub fn connect(&mut self, mac: &str) -> String {
        let id = self.networks;
        let network = self.add_namespace();
        let name = &self.name;
        ip(&format!(
            "-n {network} link add eth0 address {mac} type veth peer name port{id} netns {name}-0"
        ));
        ip(&format!("-n {network} link set eth0 up"));
        ip(&format!("-n {name}-0 link set port{id} master bridge up"));
        network
    }

    pub fn folder(&self, id: u64) -> PathBuf {
        self.dir.path().join(format!("server{id}"))
    }

    fn serve(&mut self, binary: &Path, id: u64, members: &str) {
        let (folder, at) = (self.folder(id), format!("10.72.9.{}", 240 + id));
        let settings = format!(
            "node_id = {id}\ndata_dir = {:?}\n[http]\nlisten = \"{at}:7400\"\n[peer]\nlisten = \"{at}:7401\"\n\
             [tftp]\nlisten = \"0.0.0.0:69\"\n{members}",
            folder.join("data")
        );
        fs::write(folder.join("onward.toml"), settings).expect("writable");
        let log = fs::File::create(folder.join("log")).expect("writable");
        let child = Command::new("ip")
            .args(["netns", "exec", &format!("{}-{id}", self.name)])
            .arg(binary)
            .args(["serve", "--config"])
            .arg(folder.join("onward.toml"))
            .stdout(Stdio::null())
            .stderr(log)
            .spawn();
        self.servers.push(Process::of(child.expect("it starts")));
    }

    /// Runs the CLI on a server.
    pub fn onward(&self, id: u64, words: &[&str]) -> Output {
        let socket = self.folder(id).join("data/onward.sock");
        Command::new(ONWARD)
            .env("ONWARD_SERVER", format!("unix:{}", socket.display()))
            .args(words)
            .stdin(Stdio::null())
            .output()
            .expect("the CLI runs")
    }

    pub fn ok(&self, id: u64, words: &[&str]) -> String {
        let done = self.onward(id, words);
        assert!(done.status.success(), "onward {words:?}: {done:?}");
        String::from_utf8(done.stdout).expect("UTF-8")
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.servers.clear();
        for id in 0..self.networks {
            ip(&format!("netns delete {}-{id}", self.name));
        }
    }
}
