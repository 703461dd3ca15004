//! A client of the virtual data center keeps using one address while servers, racks and machines fail.

use super::{SetOnDrop, enter};
use crate::support::command::{run, said, words};
use crate::support::{ONWARD, eventually, http_builder};
use std::net::{SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::process::{Command, Output};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const ADDRESS: [u8; 4] = [10, 80, 99, 1];
const APP: &str = "hello.apps.onward.internal";
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// Shorter than TCP's first retransmission, so that a lost packet counts as a failure.
const PROBE_TIMEOUT: Duration = Duration::from_millis(900);
/// A service has recovered after this many consecutive successful probes, which use all servers.
const RECOVERED_PROBES: usize = 100;
const SERVICES: [&str; 3] = ["DNS", "the API", "the app"];

struct Datacenter {
    name: String,
    state: PathBuf,
}

impl Datacenter {
    fn start() -> Datacenter {
        let name = format!("onward-dc{}", std::process::id());
        let state = std::env::temp_dir().join(&name);
        let datacenter = Datacenter { name, state };
        datacenter.ok("up");
        datacenter
    }

    fn run(&self, line: &str) -> Output {
        let mut script = Command::new("scripts/datacenter");
        script
            .env("ONWARD_DATACENTER", &self.state)
            .env("ONWARD_BINARY", ONWARD);
        run(script.args(words(line)), "")
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        said(&self.run(line))
    }

    /// Waits until all servers announce the address and all agents are ready.
    fn await_health(&self) {
        eventually("the spine has three routes", || {
            self.ok("run spine ip route show 10.80.99.1")
                .matches("nexthop")
                .count()
                == 3
        });
        self.ok("onward cluster status --wait");
        eventually("the agents are ready", || {
            self.ok("onward node list")
                .lines()
                .filter(|line| line.contains("machine") && line.contains(" ready"))
                .count()
                == 6
        });
    }

    fn leader(&self) -> String {
        let status: serde_json::Value =
            serde_json::from_slice(&self.run("onward cluster status -o json").stdout).expect("JSON");
        status["leader"].to_string()
    }
}

impl Drop for Datacenter {
    fn drop(&mut self) {
        self.run("down");
    }
}

/// Sends a query from a new port, and checks that the app's name resolves to the service address.
fn resolves() -> bool {
    let query = b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x05hello\x04apps\x06onward\x08internal\0\0\x01\0\x01";
    let socket = UdpSocket::bind("0.0.0.0:0").expect("a socket");
    socket.set_read_timeout(Some(PROBE_TIMEOUT)).expect("a timeout");
    let mut response = [0; 512];
    let received = socket
        .send_to(query, SocketAddr::from((ADDRESS, 53)))
        .and_then(|_| socket.recv(&mut response));
    received.is_ok_and(|length| response[..length].ends_with(&ADDRESS))
}

/// The start and the success of each probe of one service.
type Probes = Mutex<Vec<(Instant, bool)>>;

/// Starts a probe of every service at each interval, each on a new connection, until `stop` is set.
fn probe(datacenter: &Datacenter, probes: &[Probes; 3], stop: &AtomicBool) {
    enter(&format!("{}-client", datacenter.name));
    let ca = std::fs::read(datacenter.state.join("ca.pem")).expect("readable");
    let client = http_builder()
        .add_root_certificate(reqwest::Certificate::from_pem(&ca).expect("a certificate"))
        .resolve(APP, SocketAddr::from((ADDRESS, 443)))
        .pool_max_idle_per_host(0)
        .timeout(PROBE_TIMEOUT)
        .build()
        .expect("a client");
    let get = |url: &str| {
        client
            .get(url)
            .send()
            .is_ok_and(|response| response.status().is_success())
    };
    let api = || get("https://10.80.99.1:7400/healthz");
    let app = || get(&format!("https://{APP}/"));
    let checks: [&(dyn Fn() -> bool + Sync); 3] = [&resolves, &api, &app];
    std::thread::scope(|scope| {
        while !stop.load(Ordering::Relaxed) {
            for (check, probes) in checks.iter().zip(probes) {
                scope.spawn(move || {
                    let probe = (Instant::now(), check());
                    probes.lock().expect("not poisoned").push(probe);
                });
            }
            std::thread::sleep(PROBE_INTERVAL);
        }
    });
}

/// Causes a fault, waits until every service has recovered, and prints when the last failed probe started.
fn measure(probes: &[Probes; 3], fault: &str, cause: impl FnOnce()) {
    let started = Instant::now();
    cause();
    let caused = Instant::now();
    for (service, probes) in SERVICES.iter().zip(probes) {
        let failures = || -> Vec<Instant> {
            let probes = probes.lock().expect("not poisoned");
            let failed = probes.iter().filter(|(at, is_ok)| *at >= started && !is_ok);
            failed.map(|(at, _)| *at).collect()
        };
        eventually(&format!("{service} recovers from {fault}"), || {
            let since = failures().into_iter().fold(caused, Instant::max);
            let probes = probes.lock().expect("not poisoned");
            probes.iter().filter(|(at, _)| *at > since).count() >= RECOVERED_PROBES
        });
        let failures = failures();
        let last = failures.iter().max().map_or(Duration::ZERO, |at| *at - started);
        eprintln!(
            "{fault}, {service}: {} failed probes, the last after {last:.2?}",
            failures.len()
        );
    }
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn one_address_serves_while_a_server_a_rack_and_machines_fail() {
    let datacenter = Datacenter::start();
    datacenter.await_health();
    let (probes, stop) = (Default::default(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| probe(&datacenter, &probes, &stop));
        let _stop = SetOnDrop(&stop);
        measure(&probes, "no fault", || {});
        for (fault, cause, repair) in [
            ("a killed leader", "kill", "start"),
            ("a cut link", "cut", "restore"),
        ] {
            let rack = datacenter.leader();
            measure(&probes, fault, || drop(datacenter.ok(&format!("{cause} {rack}"))));
            let routes = datacenter.ok("run spine ip route show 10.80.99.1");
            assert!(!routes.contains(&format!("tor{rack}")), "{routes}");
            datacenter.ok(&format!("{repair} {rack}"));
            datacenter.await_health();
        }
        measure(&probes, "a rolling reboot", || {
            datacenter.ok("onward machine reboot start -l role=worker --ready-timeout 2m --yes");
        });
    });
    datacenter.await_health();
}
