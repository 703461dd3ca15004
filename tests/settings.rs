//! The settings of the site on real servers: they hold on all at once, without a restart, and on those that join.

use crate::dhcp::Relay;
use crate::power;
use crate::replacement::{paste, until_members_are};
use crate::support::command::{said, status_text};
use crate::support::machine::{Machine, onward, refused};
use crate::support::peers::told;
use crate::support::secure::open_folder;
use crate::support::{Cluster, Node, Process, eventually, free_ports, http_client};
use serde_json::Value;
use std::fs;
use std::io::Read;
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};

/// The ports of a site, which every server has at an address of its own.
struct SitePorts {
    dns: u16,
    dhcp: u16,
    tftp: u16,
    ingress: u16,
}

fn resolve(address: &str, port: u16, name: &str) -> String {
    let (server, port) = (format!("@{address}"), port.to_string());
    told(
        "dig",
        &[&server, "-p", &port, "+short", "+tries=1", "+time=2", name],
    )
    .1
    .trim()
    .to_owned()
}

fn page(ingress: &str, host: &str) -> Option<String> {
    let answer = http_client()
        .get(format!("http://{ingress}/"))
        .header("Host", host)
        .send();
    answer.ok()?.error_for_status().ok()?.text().ok()
}

/// Asks a server as a client of each protocol does.
fn serves_the_site(machine: &Machine, ports: &SitePorts) {
    let address = &machine.address;
    eventually("it has the name of a service", || {
        resolve(address, ports.dns, "ntp.svc.north.test") == "10.9.0.123"
    });
    let node = Node {
        dhcp: format!("{address}:{}", ports.dhcp),
        ..Node::default()
    };
    let leased = Relay::new([10, 9, 0, 1]).lease(&[&node], 1);
    assert!(matches!(leased.octets(), [10, 9, 0, 5..=20]), "{leased}");
    let url = format!("tftp://{address}:{}/loader", ports.tftp);
    eventually("it sends the loader", || {
        told("curl", &["--silent", "--max-time", "5", &url]).1 == "a loader"
    });
    let ingress = format!("{address}:{}", ports.ingress);
    eventually("it serves the app", || {
        page(&ingress, "page.apps.north.test").as_deref() == Some("a page")
    });
    let schedule = said(&machine.cli(&["cluster", "backups", "--consistency", "local"]));
    assert!(schedule.contains("destination"), "{schedule}");
}

/// Starts a server as its unit does.
fn start(machine: &Machine) -> Process {
    let log = fs::File::options()
        .create(true)
        .append(true)
        .open(machine.dir.join("log"))
        .expect("a log");
    let mut serve = onward(&[
        "serve",
        "--exit-with-parent",
        "--config",
        &machine.path("onward.toml"),
    ]);
    Process::of(serve.stderr(log).spawn().expect("it starts"))
}

fn alarms(machine: &Machine) -> String {
    let summary: Value =
        serde_json::from_slice(&machine.cli(&["status", "-o", "json"]).stdout).unwrap_or_default();
    summary["alarms"].to_string()
}

fn file(dir: &Path, name: &str, text: &str) -> String {
    fs::write(dir.join(name), text).expect("writable");
    dir.join(name).to_str().expect("UTF-8").to_owned()
}

fn backups_in(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    paths
        .filter(|path| path.extension().is_some_and(|end| end == "backup"))
        .collect()
}

#[test]
fn servers_made_by_init_and_join_serve_alike_and_so_does_one_in_the_place_of_another() {
    let dir = open_folder();
    let dir = dir.path();
    let machines = [1, 2, 3, 4].map(|number| Machine::new(dir, number));
    let [first, second, third, fourth] = &machines;
    let [dns, dhcp, tftp, ingress] = free_ports().map(|address| address.port());
    let ports = SitePorts {
        dns,
        dhcp,
        tftp,
        ingress,
    };
    assert!(said(&first.make(&["init"]).output().expect("it runs")).contains("onward status"));
    let backups = dir.join("backups");
    let edited = fs::read_to_string(first.path("onward.toml")).expect("readable");
    let edited = edited
        .replace(
            "#listen = \"127.0.0.1:7467\"",
            &format!("listen = '{}:{dhcp}'", first.address),
        )
        .replace("#pools = []", "pools = ['10.9.0.5-10.9.0.20/24 via 10.9.0.1']")
        .replace("backups.\n#interval_s = 0", "backups.\ninterval_s = 3600")
        .replace(
            "#directory = \"/srv/backups/onward\"",
            &format!("directory = {backups:?}"),
        );
    fs::create_dir(&backups).expect("writable");
    fs::write(first.path("onward.toml"), edited).expect("writable");
    let mut servers = vec![start(first)];
    until_members_are(first, &[1]);
    eventually("an empty site says what to do", || {
        String::from_utf8_lossy(&first.cli(&["status"]).stdout).contains("To get started")
    });
    servers.push(paste(second, &said(&first.cli(&["cluster", "invite"]))));
    until_members_are(first, &[1, 2]);
    eventually("the file of the first is an alarm", || {
        alarms(second).contains(
            "node 1 and node 2 have different values for `backup.directory`, `backup.interval_s`, \
             `dhcp.pools`, `dhcp.port`",
        )
    });
    said(&second.cli(&["settings", "adopt"]));
    let changes = [
        format!("dns.port={dns}"),
        format!("tftp.port={tftp}"),
        format!("ingress.port={ingress}"),
    ];
    let [a, b, c] = changes.each_ref().map(String::as_str);
    said(&second.cli(&["settings", "set", a, b, c, "dns.zone=north.test"]));
    assert!(
        TcpStream::connect((&*second.address, 7480)).is_err(),
        "the port before is closed"
    );
    servers.push(paste(third, &said(&first.cli(&["cluster", "invite"]))));
    until_members_are(first, &[1, 2, 3]);

    said(&first.cli(&[
        "service",
        "register",
        "ntp",
        "a",
        "--address",
        "10.9.0.123",
        "--port",
        "123",
    ]));
    said(&first.cli(&["file", "put", "boot/loader", &file(dir, "loader", "a loader")]));
    fs::create_dir(dir.join("page")).expect("writable");
    file(dir, "page/index.html", "a page");
    said(&first.cli(&["app", "set", "page", "--archive", "page.tar.gz", "--static", "."]));
    said(&first.cli(&[
        "deploy",
        "page",
        "--from",
        dir.join("page").to_str().expect("UTF-8"),
    ]));
    for machine in [first, second, third] {
        serves_the_site(machine, &ports);
    }
    eventually("nothing is wrong", || alarms(third) == "[]");

    // The first one dies with the only file that was ever edited.
    servers.remove(0).kill();
    servers.push(paste(
        fourth,
        &said(&second.cli(&["cluster", "invite", "--replaces", "1"])),
    ));
    until_members_are(second, &[2, 3, 4]);
    for machine in [second, third, fourth] {
        serves_the_site(machine, &ports);
    }
    let moved = dir.join("moved");
    fs::create_dir(&moved).expect("writable");
    said(&fourth.cli(&[
        "settings",
        "set",
        &format!("backup.directory={}", moved.display()),
    ]));
    eventually("backups go to both places in turn", || {
        !backups_in(&backups).is_empty() && !backups_in(&moved).is_empty()
    });

    let [zeo] = free_ports().map(|address| address.port());
    said(&second.cli(&[
        "settings",
        "set",
        &format!("zeo.port={zeo}"),
        "zeo.networks=127.0.0.0/8",
        "dhcp.mode=proxy",
    ]));
    let mut greeting = [0; 6];
    let mut program = TcpStream::connect((&*fourth.address, zeo)).expect("the port is open");
    program.read_exact(&mut greeting).expect("the server greets");
    assert_eq!(&greeting[4..], b"Z5");
    let is_free = || UdpSocket::bind((&*fourth.address, 4011)).is_ok();
    assert!(!is_free(), "a proxy has a second port");
    said(&second.cli(&["settings", "set", "zeo.port=0", "dhcp.mode-"]));
    eventually("both ports are closed", || {
        is_free() && TcpStream::connect((&*fourth.address, zeo)).is_err()
    });

    // A port that one server cannot have.
    let [wanted] = free_ports().map(|address| address.port());
    let taken = UdpSocket::bind((&*third.address, wanted)).expect("it is free");
    let reverted = second.cli(&[
        "settings",
        "set",
        &format!("dns.port={wanted}"),
        "dhcp.lease_s=600",
    ]);
    refused(
        &reverted,
        &format!(
            "reverted because node 3 cannot apply the new settings: dns.port: cannot listen on {}",
            third.address
        ),
    );
    assert_eq!(
        said(&second.cli(&["settings", "get", "dhcp.lease_s"])).trim(),
        "3600"
    );
    for machine in [second, third, fourth] {
        serves_the_site(machine, &ports);
    }
    drop(taken);

    // A port that is taken while its server is down holds nobody else up.
    servers.remove(1).kill();
    let taken = TcpListener::bind((&*third.address, ingress)).expect("it is free");
    servers.push(start(third));
    eventually("the failure is an alarm", || {
        alarms(second).contains("node 3 cannot apply the site settings (see `onward settings`): ingress.port")
    });
    drop(taken);
    serves_the_site(third, &ports);
    eventually("nothing is wrong", || alarms(second) == "[]");
}

#[test]
fn values_change_on_a_server_that_runs() {
    let cluster = Cluster::start(1);
    let (node, dir) = (&cluster.nodes[0], cluster.dir.path());
    let set = |changes: &[&str]| cluster.ok(&[&["settings", "set"], changes].concat());
    let relay = Relay::new([10, 9, 0, 1]);
    set(&["dhcp.pools=10.9.0.5-10.9.0.5/24 via 10.9.0.1"]);
    assert_eq!(relay.lease(&[node], 1), Ipv4Addr::new(10, 9, 0, 5));
    let status = cluster.cli(&["status"]);
    let shown = String::from_utf8_lossy(&status.stdout);
    let first_row = shown
        .lines()
        .skip_while(|line| !line.starts_with("AREA"))
        .nth(1)
        .unwrap_or_default();
    assert!(
        status.status.code() == Some(5) && first_row.starts_with("dhcp") && first_row.contains("BAD"),
        "{shown}"
    );
    set(&["dhcp.pools=10.9.0.5-10.9.0.6/24 via 10.9.0.1"]);
    assert_eq!(
        relay.lease(&[node], 2),
        Ipv4Addr::new(10, 9, 0, 6),
        "the pool has grown"
    );

    let status_of = |path: &str| {
        cluster
            .http
            .get(format!("{}{path}", node.http))
            .send()
            .expect("an answer")
            .status()
    };
    set(&["boot.networks=192.0.2.0/24"]);
    assert_eq!(status_of("/boot/v1/ipxe"), 403);
    cluster.ok(&["settings", "reset", "boot"]);
    assert_eq!(status_of("/boot/v1/ipxe"), 200);

    set(&["files.quota_mib=1"]);
    refused(
        &cluster.cli(&["file", "put", "large", &file(dir, "large", &"x".repeat(2 << 20))]),
        "quota",
    );

    // Another cluster is the forwarder.
    let other = Cluster::start(1);
    other.ok(&["settings", "set", "dns.zone", "other.test"]);
    other.ok(&[
        "service",
        "register",
        "web",
        "a",
        "--address",
        "10.9.0.80",
        "--port",
        "80",
    ]);
    let port = node
        .dns
        .rsplit_once(':')
        .and_then(|(_, port)| port.parse().ok())
        .expect("a port");
    assert_eq!(resolve("127.0.0.1", port, "web.svc.other.test"), "");
    refused(
        &cluster.cli(&["settings", "set", "dns.resolve=127.0.0.1"]),
        "dns.forward",
    );
    let manifest = format!(
        "kind: settings\ndns:\n  resolve: [127.0.0.1]\n  forward: {{other.test: ['{}']}}\n",
        other.nodes[0].dns
    );
    cluster.ok(&["apply", "-f", &file(dir, "settings.yaml", &manifest)]);
    assert_eq!(resolve("127.0.0.1", port, "web.svc.other.test"), "10.9.0.80");

    let has_task =
        |name: &str| status_text(&cluster.cli(&["cluster", "status", "-o", "wide"])).contains(name);
    assert!(!has_task("silent machines"));
    set(&["boot.silent_after_s=120"]);
    eventually("the applier runs", || has_task("silent machines"));
    set(&["boot.silent_after_s-"]);
    eventually("the applier has ended", || !has_task("silent machines"));
    refused(
        &cluster.cli(&["settings", "set", "git.credentials_secret=git"]),
        "no sealing key to decrypt",
    );
}

#[test]
fn the_next_fetch_takes_the_logins_that_the_settings_name() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let cluster = power::server(folder.path());
    let [nobody] = free_ports();
    let repository = format!("https://{nobody}/shop.git");
    cluster.ok(&[
        "app",
        "set",
        "shop",
        "--repository",
        &repository,
        "--run",
        "./serve",
    ]);
    refused(&cluster.cli(&["deploy", "shop"]), "connect");
    cluster.ok(&["settings", "set", "git.credentials_secret=logins"]);
    refused(&cluster.cli(&["deploy", "shop"]), "git.credentials_secret");
}
