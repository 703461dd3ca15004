//! [`SOCKETS`] has a row for each socket on which the kernel says that a server listens.

use super::{OWNED, site, site_with_teams, stranger};
use crate::support::command::{run, said};
use crate::support::secure::Secure;
use dhcproto::v4::relay::{RelayAgentInformation, RelayCode, RelayInfo, UnknownInfo};
use dhcproto::v4::{DhcpOption, Message, MessageType};
use dhcproto::{Decodable, Decoder, Encodable};
use std::collections::BTreeSet;
use std::io::{ErrorKind, Read};
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::process::Command;
use std::time::Duration;

/// Asks at an address as a stranger, and checks the answer.
type Probe = fn(&Secure, &str);

/// The name in `onward dev --json`, the transport, and what a stranger gets.
const SOCKETS: [(&str, &str, Probe); 11] = [
    ("http", "tcp", is_asked_for_a_token),
    ("peer", "tcp", is_asked_for_a_certificate),
    ("dns", "udp", |_, address| gets_own_names_only(address, "+notcp")),
    ("dns", "tcp", |_, address| gets_own_names_only(address, "+tcp")),
    ("dns_tls", "tcp", |_, address| {
        gets_own_names_only(address, "+tls");
    }),
    ("dhcp", "udp", is_offered_an_address_of_the_pool),
    ("tftp", "udp", gets_boot_files_only),
    ("zeo", "tcp", is_disconnected),
    ("etcd", "tcp", is_asked_for_an_etcd_user),
    ("ingress", "tcp", reaches_apps_only),
    ("ingress_tls", "tcp", reaches_apps_only_by_tls),
];

const PATIENCE: Option<Duration> = Some(Duration::from_secs(60));
/// The exit codes of curl for "file not found" and "access violation" of TFTP.
const TFTP_NOT_FOUND: i32 = 68;
const TFTP_FORBIDDEN: i32 = 69;

fn is_asked_for_a_token(site: &Secure, address: &str) {
    let answer = stranger(site).get(format!("https://{address}/v1/kv")).send();
    assert_eq!(answer.expect("an answer").status(), 401);
}

fn is_asked_for_an_etcd_user(site: &Secure, address: &str) {
    for (scheme, error) in [("https", "user name is empty"), ("http", "requires TLS")] {
        let request = stranger(site).post(format!("{scheme}://{address}/v3/kv/range"));
        let text = request
            .body(r#"{"key": "YQ=="}"#)
            .send()
            .and_then(|response| response.text())
            .expect("a response");
        assert!(text.contains(error), "{text}");
    }
}

fn reaches_apps_only_by_tls(_: &Secure, address: &str) {
    let output = run(
        Command::new("curl").args(["--insecure", "-sS", &format!("https://{address}/v1/kv")]),
        "",
    );
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("no app has a route"),
        "{output:?}"
    );
}

fn is_asked_for_a_certificate(_: &Secure, address: &str) {
    let output = run(
        Command::new("openssl").args(["s_client", "-quiet", "-connect", address]),
        "",
    );
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.stdout.is_empty() && error.contains("certificate required"),
        "{error}"
    );
}

fn gets_own_names_only(address: &str, transport: &str) {
    let (host, port) = address.split_once(':').expect("a port");
    for (name, kind, answer) in [
        ("onward.internal", "SOA", "status: NOERROR"),
        ("example.org", "A", "status: REFUSED"),
        ("onward.internal", "AXFR", "Transfer failed"),
    ] {
        let arguments = [&format!("@{host}"), "-p", port, transport, name, kind];
        let printed = said(&run(Command::new("dig").args(arguments), ""));
        assert!(printed.contains(answer), "{transport}: {printed}");
    }
}

fn is_offered_an_address_of_the_pool(_: &Secure, address: &str) {
    let (none, pool) = (Ipv4Addr::UNSPECIFIED, Ipv4Addr::new(10, 9, 0, 5));
    let mut relay = RelayAgentInformation::default();
    relay.insert(RelayInfo::LinkSelection(pool));
    // The relay listens where it asks from (RFC 8357).
    relay.insert(RelayInfo::Unknown(UnknownInfo::new(
        RelayCode::from(19),
        vec![0, 0],
    )));
    let mut discover = Message::new(none, none, none, Ipv4Addr::LOCALHOST, &[2, 0, 0, 0, 0, 1]);
    discover
        .opts_mut()
        .insert(DhcpOption::MessageType(MessageType::Discover));
    discover
        .opts_mut()
        .insert(DhcpOption::RelayAgentInformation(relay));
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    socket.set_read_timeout(PATIENCE).expect("a time");
    socket
        .send_to(&discover.to_vec().expect("a message"), address)
        .expect("sent");
    let mut offer = [0; 2048];
    socket.recv(&mut offer).expect("an offer");
    assert_eq!(
        Message::decode(&mut Decoder::new(&offer))
            .expect("a message")
            .yiaddr(),
        pool
    );
}

fn tftp(address: &str, file: &str) -> Option<i32> {
    let url = format!("tftp://{address}/{file}");
    run(
        Command::new("curl").args(["--path-as-is", "--max-time", "60", &url]),
        "",
    )
    .status
    .code()
}

fn gets_boot_files_only(_: &Secure, address: &str) {
    assert_eq!(tftp(address, "x"), Some(0));
    assert_eq!(tftp(address, "private"), Some(TFTP_NOT_FOUND));
    assert_eq!(tftp(address, "../private"), Some(TFTP_NOT_FOUND));
}

fn is_disconnected(_: &Secure, address: &str) {
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.set_read_timeout(PATIENCE).expect("a time");
    let read = stream.read(&mut [0]).map_err(|error| error.kind());
    assert!(
        matches!(read, Ok(0) | Err(ErrorKind::ConnectionReset)),
        "{read:?}"
    );
}

fn reaches_apps_only(site: &Secure, address: &str) {
    let answer = stranger(site).get(format!("http://{address}/v1/kv")).send();
    assert_eq!(answer.expect("an answer").status(), 404);
}

/// Transport and address of every socket on which the server listens.
fn listening(site: &Secure) -> BTreeSet<(String, String)> {
    let owner = format!("pid={},", site.announced["nodes"][0]["pid"]);
    let sockets = said(&run(
        Command::new("ss").args(["-Hlnp", "--tcp", "--udp", "--raw", "--unix"]),
        "",
    ));
    let own = sockets.lines().filter(|line| line.contains(&owner));
    own.map(|line| line.split_whitespace().collect::<Vec<_>>())
        .map(|columns| (columns[0].to_owned(), columns[4].to_owned()))
        .collect()
}

#[test]
fn every_socket_has_a_row() {
    let mut site = site();
    site.restart_with(|text| text.replace("pools = []", "pools = [\"10.9.0.5-10.9.0.5/24 via 10.9.0.1\"]"));
    let mut unlisted = listening(&site);
    for (name, transport, probe) in SOCKETS {
        let address = format!("127.0.0.1:{}", site.port(0, name));
        probe(&site, &address);
        assert!(
            unlisted.remove(&(transport.to_owned(), address)),
            "{name} over {transport}"
        );
    }
    // The Unix socket is a file of the data directory, and has its row among those.
    unlisted.retain(|(_, address)| !address.contains("onward.sock"));
    assert!(unlisted.is_empty(), "these sockets have no row: {unlisted:?}");
}

/// What a socket sends to a member of another team who asks for the app, secret or file [`OWNED`].
fn ask_as_other_team(
    site: &Secure,
    (name, transport): (&str, &str),
    token: &str,
    certificate: &str,
) -> String {
    let port = site.port(0, name);
    let address = format!("127.0.0.1:{port}");
    let host = format!("{OWNED}.apps.onward.internal");
    let curl = |url: String| {
        let mut curl = Command::new("curl");
        curl.args([
            "--insecure",
            "--silent",
            "--max-time",
            "60",
            "--cert",
            certificate,
            "--oauth2-bearer",
            token,
        ]);
        curl.args(["--connect-to", &format!("{host}::127.0.0.1:"), &url]);
        curl
    };
    let mut client = match name {
        "http" => curl(format!("https://{address}/v1/files/{OWNED}")),
        "ingress" => curl(format!("http://{host}:{port}/")),
        "ingress_tls" => curl(format!("https://{host}:{port}/")),
        "etcd" => {
            let mut curl = curl(format!("https://{address}/v3/kv/range"));
            curl.args(["--data", r#"{"key": "AA==", "range_end": "AA=="}"#]);
            curl
        }
        "tftp" => curl(format!("tftp://{address}/{OWNED}")),
        "peer" | "zeo" => {
            let mut openssl = Command::new("openssl");
            openssl.args(["s_client", "-quiet", "-connect", &address, "-cert", certificate]);
            openssl
        }
        "dns" | "dns_tls" => {
            let mut dig = Command::new("dig");
            let transport = match (name, transport) {
                ("dns_tls", _) => "+tls",
                (_, "tcp") => "+tcp",
                _ => "+notcp",
            };
            dig.args(["@127.0.0.1", "-p", port, transport, "+short"]);
            dig.args([
                format!("{OWNED}.internal"),
                format!("{OWNED}.service.onward.internal"),
            ]);
            dig
        }
        // DHCP has no credentials, and nothing that a team owns.
        "dhcp" => return String::new(),
        _ => panic!("socket `{name}` has no test as another team"),
    };
    String::from_utf8_lossy(&run(&mut client, "").stdout).into_owned()
}

#[test]
fn no_socket_serves_the_objects_of_another_team() {
    let (site, token) = site_with_teams();
    site.ok(&["app", "set", OWNED, "--auth", "hard"], "");
    let data_dir = format!("{}/data", site.text("/nodes/0/dir"));
    let certificate = format!("{}/outsider.pem", site.dir.path().display());
    std::fs::write(
        &certificate,
        site.ok(&["certificate", "outsider", "--data-dir", &data_dir], ""),
    )
    .expect("writable");
    for (name, transport, _) in SOCKETS {
        let response = ask_as_other_team(&site, (name, transport), token.trim(), &certificate);
        let expected = match name {
            "http" | "etcd" => "permission denied",
            "ingress" | "ingress_tls" => "sign-in is required",
            _ => "",
        };
        assert!(
            response.contains(expected) && response.is_empty() == expected.is_empty(),
            "{name}: {response}"
        );
    }
}

#[test]
fn boot_networks_hold_for_every_way_to_a_boot_file() {
    let mut site = site();
    site.restart_with(|text| text.replace("[boot]\nnetworks = []", "[boot]\nnetworks = [\"192.0.2.0/24\"]"));
    let url = format!("{}/boot/v1/files/x", site.text("/nodes/0/http"));
    assert_eq!(stranger(&site).get(url).send().expect("an answer").status(), 403);
    assert_eq!(tftp(site.text("/nodes/0/tftp"), "x"), Some(TFTP_FORBIDDEN));
}
