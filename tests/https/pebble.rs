//! Debian's `pebble` as the authority: it looks names up at a node, and asks that node's ingress for its proofs.

use crate::support::command::{run, said, words};
use crate::support::{Node, Process, eventually, free_ports};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub struct Pebble {
    dir: tempfile::TempDir,
    ports: [SocketAddr; 2],
    dns: String,
    process: Option<Process>,
}

/// Writes `NAME.pem` and `NAME.key`: a certificate that signs itself, and that is no authority.
pub fn self_signed(dir: &Path, name: &str, hosts: &str) -> PathBuf {
    let line = format!(
        "req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN={name} -addext subjectAltName={hosts} -addext basicConstraints=CA:FALSE \
         -keyout {name}.key -out {name}.pem"
    );
    said(&run(
        Command::new("openssl").args(words(&line)).current_dir(dir),
        "",
    ));
    dir.join(format!("{name}.pem"))
}

fn port(address: &str) -> u16 {
    address.parse::<SocketAddr>().expect("an address").port()
}

impl Pebble {
    /// Its certificates last `life_s`.
    pub fn start(node: &Node, life_s: u64) -> Pebble {
        let (dir, ports) = (tempfile::tempdir().expect("a directory"), free_ports());
        self_signed(dir.path(), "server", "IP:127.0.0.1");
        let config = serde_json::json!({"pebble": {
            "listenAddress": ports[0], "managementListenAddress": ports[1], "certificate": "server.pem", "privateKey": "server.key",
            "httpPort": port(&node.ingress), "tlsPort": port(&node.ingress_tls), "certificateValidityPeriod": life_s,
        }});
        std::fs::write(dir.path().join("pebble.json"), config.to_string()).expect("writable");
        let mut pebble = Pebble {
            dir,
            ports,
            dns: node.dns.clone(),
            process: None,
        };
        pebble.restart();
        pebble
    }

    pub fn stop(&mut self) {
        self.process.take().expect("it runs").kill();
    }

    /// It has a new root then, and knows no account.
    pub fn restart(&mut self) {
        let mut pebble = Command::new("pebble");
        pebble
            .args(["-config", "pebble.json", "-dnsserver", &self.dns])
            .current_dir(self.dir.path());
        pebble.envs([
            ("PEBBLE_VA_NOSLEEP", "1"),
            ("PEBBLE_AUTHZREUSE", "0"),
            ("PEBBLE_WFE_NONCEREJECT", "0"),
        ]);
        self.process = Some(Process::of(
            pebble.stdout(Stdio::null()).spawn().expect("pebble starts"),
        ));
        eventually("pebble listens", || {
            self.ports.iter().all(|port| TcpStream::connect(port).is_ok())
        });
        let line = format!(
            "-sSf --noproxy * --cacert server.pem https://{}/roots/0 -o root.pem",
            self.ports[1]
        );
        said(&run(
            Command::new("curl")
                .args(words(&line))
                .current_dir(self.dir.path()),
            "",
        ));
    }

    /// What clients have to trust.
    pub fn root(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("root.pem")).expect("readable")
    }

    /// The arguments of `onward settings set` that name it.
    pub fn settings(&self) -> [String; 3] {
        let ca = std::fs::read_to_string(self.dir.path().join("server.pem")).expect("readable");
        [
            format!("acme.directory=https://{}/dir", self.ports[0]),
            format!("acme.ca={ca}"),
            "acme.dns_wait_s=1".to_owned(),
        ]
    }
}
