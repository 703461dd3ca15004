//! Names: the catalog through the API, resolved by a peer's client on every node.

use crate::support::command::words;
use crate::support::{Cluster, Node, Process, eventually, free_ports, signal};
use nix::sys::signal::Signal::SIGSTOP;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

/// The output of `dig` in short form, one answer per line.
fn dig(node: &Node, arguments: &[&str]) -> Vec<String> {
    let (host, port) = node.dns.rsplit_once(':').expect("host:port");
    let output = Command::new("dig")
        .arg(format!("@{host}"))
        .args(["-p", port, "+time=5", "+tries=1"])
        .args(arguments)
        .output()
        .expect("dig is installed by `make test`");
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .map(str::to_owned)
        .collect()
}

#[test]
fn a_registered_service_resolves_on_every_node() {
    let cluster = Cluster::start(3);
    cluster.ok(&[
        "service",
        "register",
        "web",
        "web-1",
        "--address",
        "192.0.2.10",
        "--port",
        "8080",
    ]);
    cluster.ok(&[
        "service",
        "register",
        "web",
        "web-2",
        "--address",
        "192.0.2.11",
        "--port",
        "8080",
    ]);
    for node in &cluster.nodes {
        eventually("both addresses are answered", || {
            let mut found = dig(node, &["+short", "web.svc.onward.internal", "A"]);
            found.sort();
            found == ["192.0.2.10", "192.0.2.11"]
        });
        let tcp = dig(
            node,
            &["+short", "+tcp", "_8080._tcp.web.svc.onward.internal", "SRV"],
        );
        assert_eq!(tcp.len(), 2, "{tcp:?}");
        assert!(tcp.iter().all(|line| line.contains(" 8080 web-")), "{tcp:?}");
        let missing = dig(node, &["nothing.svc.onward.internal", "A"]);
        assert!(
            missing.iter().any(|line| line.contains("status: NXDOMAIN")),
            "{missing:?}"
        );
        assert!(missing.iter().any(|line| line.contains("SOA")), "{missing:?}");
        let no_data = dig(node, &["web.svc.onward.internal", "AAAA"]);
        assert!(
            no_data.iter().any(|line| line.contains("status: NOERROR")),
            "{no_data:?}"
        );
        assert!(
            no_data.iter().any(|line| line.contains("ANSWER: 0")),
            "{no_data:?}"
        );
    }
    cluster.ok(&["service", "deregister", "web", "web-1"]);
    for node in &cluster.nodes {
        eventually("the removed address is gone", || {
            dig(node, &["+short", "web.svc.onward.internal", "A"]) == ["192.0.2.11"]
        });
    }
}

#[test]
fn what_does_not_renew_is_no_longer_answered() {
    let cluster = Cluster::start(1);
    cluster.ok(&[
        "service",
        "register",
        "job",
        "j",
        "--address",
        "192.0.2.20",
        "--port",
        "1",
        "--ttl",
        "2s",
    ]);
    let node = &cluster.nodes[0];
    eventually("it resolves while it lives", || {
        !dig(node, &["+short", "job.svc.onward.internal", "A"]).is_empty()
    });
    eventually("it does not once its time has passed", || {
        dig(node, &["+short", "job.svc.onward.internal", "A"]).is_empty()
    });
    cluster.ok(&["service", "renew", "job", "j"]);
    eventually("it does again when it renews", || {
        !dig(node, &["+short", "job.svc.onward.internal", "A"]).is_empty()
    });
}

#[test]
fn a_service_that_stops_answering_leaves_dns_and_returns() {
    let cluster = Cluster::start(3);
    let serve = |address: SocketAddr| {
        let mut server = Command::new("python3");
        server.args([
            "-m",
            "http.server",
            "--bind",
            &address.ip().to_string(),
            &address.port().to_string(),
        ]);
        Process::of(
            server
                .current_dir(cluster.dir.path())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .expect("Python starts"),
        )
    };
    let [address] = free_ports();
    let server = serve(address);
    for (service, check) in [
        ("web", "--http /"),
        ("db", "--tcp"),
        ("missing", "--http /missing"),
    ] {
        cluster.ok(&words(&format!(
            "service register {service} one --address {} --port {}",
            address.ip(),
            address.port()
        )));
        cluster.ok(&words(&format!(
            "service check {service} one {check} --interval 500ms --check-timeout 1s"
        )));
    }
    let leader = cluster.leader();
    let resolves = |expected: [bool; 3]| {
        for node in cluster.others(leader) {
            eventually(&format!("web, db and missing resolve: {expected:?}"), || {
                let is_listed =
                    |service| !dig(node, &["+short", &format!("{service}.svc.onward.internal")]).is_empty();
                ["web", "db", "missing"].map(is_listed) == expected
            });
        }
    };
    resolves([true, true, false]);

    // The kernel still accepts connections for a process that hangs. The next leader takes over the checks.
    cluster.kill(leader);
    signal(server.id(), SIGSTOP);
    eventually("the HTTP check times out", || {
        String::from_utf8_lossy(&cluster.cli(&words("service get web")).stdout).contains("no response")
    });
    server.kill();
    resolves([false, false, false]);
    let _server = serve(address);
    resolves([true, true, false]);
}
