//! Addresses and loaders for machines: as relays ask for them, over all nodes and through a killed leader.

use crate::support::{Cluster, Node, eventually};
use dhcproto::v4::relay::{RelayAgentInformation, RelayCode, RelayInfo, UnknownInfo};
use dhcproto::v4::{Architecture, DhcpOption, Message, MessageType, OptionCode};
use dhcproto::{Decodable, Decoder, Encodable};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

const NONE: Ipv4Addr = Ipv4Addr::UNSPECIFIED;

/// A relay that asks for clients of one subnet.
pub struct Relay {
    socket: UdpSocket,
    place: Ipv4Addr,
}

/// A client, by the last bytes of its hardware address.
fn mac(number: u16) -> [u8; 6] {
    let [high, low] = number.to_be_bytes();
    [0x52, 0x54, 0, 0, high, low]
}

impl Relay {
    pub fn new(place: [u8; 4]) -> Relay {
        let socket = UdpSocket::bind(("127.0.0.1", 0)).expect("a free port");
        let patience = Some(Duration::from_secs(2));
        socket.set_read_timeout(patience).expect("a time");
        Relay {
            socket,
            place: place.into(),
        }
    }

    /// Asks a node, and waits for its answer.
    fn ask(&self, node: &Node, client: u16, options: Vec<DhcpOption>) -> Option<Message> {
        let relay = self.socket.local_addr().expect("it is bound");
        let std::net::IpAddr::V4(address) = relay.ip() else {
            panic!("it has an IPv4 address");
        };
        let mut request = Message::new(NONE, NONE, NONE, address, &mac(client));
        let mut information = RelayAgentInformation::default();
        information.insert(RelayInfo::LinkSelection(self.place));
        // The relay listens on the port that it sends from.
        information.insert(RelayInfo::Unknown(UnknownInfo::new(
            RelayCode::from(19),
            vec![0, 0],
        )));
        request
            .opts_mut()
            .insert(DhcpOption::RelayAgentInformation(information));
        for option in options {
            request.opts_mut().insert(option);
        }
        let bytes = request.to_vec().expect("it is a message");
        self.socket.send_to(&bytes, &node.dhcp).expect("sent");
        let mut answer = [0; 2048];
        loop {
            let length = self.socket.recv(&mut answer).ok()?;
            let answer = Message::decode(&mut Decoder::new(&answer[..length])).expect("a message");
            if answer.xid() == request.xid() {
                return Some(answer);
            }
        }
    }

    pub fn discover(&self, node: &Node, client: u16) -> Option<Message> {
        let kind = DhcpOption::MessageType(MessageType::Discover);
        self.ask(node, client, vec![kind])
    }

    pub fn request(&self, node: &Node, client: u16, address: Ipv4Addr) -> Option<Message> {
        let options = vec![
            DhcpOption::MessageType(MessageType::Request),
            DhcpOption::RequestedIpAddress(address),
        ];
        self.ask(node, client, options)
    }

    /// The address that a client gets in the end, as often as it has to ask.
    pub fn lease(&self, nodes: &[&Node], client: u16) -> Ipv4Addr {
        let mut found = None;
        eventually("the client has an address", || {
            let node = |shift: usize| nodes[(usize::from(client) + shift) % nodes.len()];
            for shift in 0..nodes.len() {
                let offer = self.discover(node(shift), client);
                let answer = offer.and_then(|offer| self.request(node(shift), client, offer.yiaddr()));
                found = answer.filter(|answer| answer.opts().has_msg_type(MessageType::Ack));
                if found.is_some() {
                    return true;
                }
            }
            false
        });
        found.expect("it has one").yiaddr()
    }
}

fn cluster() -> Cluster {
    let cluster = Cluster::start(3).restart_with(|text| {
        let set = [
            ("pools = []", "pools = [\"10.72.9.100-10.72.9.250\"]"),
            ("lease_s = 3600", "lease_s = 60"),
        ];
        let edited = set
            .iter()
            .fold(text.to_owned(), |text, (from, to)| text.replacen(from, to, 1));
        assert_ne!(edited, text, "the section is there");
        edited
    });
    let plan = "kind: address_plan\nindex_offset: 3\nmachines_per_rack_max: 28\naddresses_per_machine: 1\nmachines: {cidr: \
                10.72.8.0/21, range_bits: 8, mask_bits: 24, gateway_offset: 1}\n";
    let file = cluster.dir.path().join("plan.yaml");
    std::fs::write(&file, plan).expect("writable");
    cluster.ok(&["apply", "-f", file.to_str().expect("UTF-8"), "--yes"]);
    cluster
}

#[test]
fn machines_get_their_addresses_and_nobody_gets_that_of_another() {
    let cluster = cluster();
    let mac_text = "52:54:00:00:00:01";
    cluster.ok(&[
        "machine", "register", "S1", "--rack", "1", "--role", "boot", "--mac", mac_text,
    ]);
    let machine: serde_json::Value =
        serde_json::from_str(&cluster.ok(&["machine", "get", "S1", "-o", "json"])).expect("JSON");
    let planned: Ipv4Addr = machine["addresses"][0]["ip"]
        .as_str()
        .expect("an address")
        .parse()
        .expect("IPv4");
    let relay = Relay::new([10, 72, 9, 1]);
    for node in &cluster.nodes {
        let offer = relay.discover(node, 1).expect("an offer");
        assert_eq!(offer.yiaddr(), planned);
        let router = DhcpOption::Router(vec![Ipv4Addr::new(10, 72, 9, 1)]);
        assert_eq!(offer.opts().get(OptionCode::Router), Some(&router));
        let refused = relay
            .request(node, 1, Ipv4Addr::new(10, 72, 9, 77))
            .expect("an answer");
        assert!(refused.opts().has_msg_type(MessageType::Nak));
        let given = relay.request(node, 1, planned).expect("an answer");
        assert!(given.opts().has_msg_type(MessageType::Ack));
    }
    // Firmware gets the file to boot.
    let firmware = vec![
        DhcpOption::MessageType(MessageType::Discover),
        DhcpOption::ClassIdentifier(b"HTTPClient:Arch:00016:UNDI:003001".to_vec()),
        DhcpOption::ClientSystemArchitecture(Architecture::X64_Http),
    ];
    let offer = relay.ask(&cluster.nodes[0], 1, firmware).expect("an offer");
    let url = format!("{}/boot/v1/files/ipxe-x86_64.efi", cluster.nodes[0].http);
    let file = offer.fname_str().expect("a file").expect("UTF-8");
    assert_eq!(file.trim_end_matches('\0'), url);
    // An unknown subnet gets no answer.
    assert_eq!(Relay::new([192, 168, 7, 1]).discover(&cluster.nodes[0], 2), None);

    // An unregistered machine gets a DHCP lease, and the same one from every node.
    let nodes: Vec<&Node> = cluster.nodes.iter().collect();
    let first = relay.lease(&nodes, 2);
    for node in &nodes {
        eventually("every node knows the lease", || {
            relay
                .discover(node, 2)
                .is_some_and(|offer| offer.yiaddr() == first)
        });
        let refused = relay.request(node, 3, first).expect("an answer");
        assert!(
            refused.opts().has_msg_type(MessageType::Nak),
            "it belongs to another"
        );
    }
    // Many at once, over all nodes, while the leader dies.
    let leader = cluster.leader();
    let given: Vec<(u16, Ipv4Addr)> = std::thread::scope(|scope| {
        let clients = (0..8_u16).map(|thread| {
            let nodes = &nodes;
            scope.spawn(move || {
                let relay = Relay::new([10, 72, 9, 1]);
                let clients = (0..12).map(|number| 100 + thread * 12 + number);
                clients
                    .map(|client| (client, relay.lease(nodes, client)))
                    .collect::<Vec<_>>()
            })
        });
        let clients: Vec<_> = clients.collect();
        std::thread::sleep(Duration::from_millis(100));
        cluster.kill(leader);
        clients
            .into_iter()
            .flat_map(|client| client.join().expect("it ends"))
            .collect()
    });
    let addresses: BTreeSet<Ipv4Addr> = given.iter().map(|(_, address)| *address).collect();
    assert_eq!(addresses.len(), 96, "each has its own");
    let leases = cluster.ok(&["machine", "leases", "-o", "json"]);
    let leases: serde_json::Value = serde_json::from_str(&leases).expect("JSON");
    let items = leases["items"].as_array().expect("a list").iter();
    let kept: BTreeMap<&str, &str> = items
        .filter_map(|lease| Some((lease["mac"].as_str()?, lease["address"].as_str()?)))
        .collect();
    for (client, address) in given {
        let [.., high, low] = mac(client);
        let client = format!("52:54:00:00:{high:02x}:{low:02x}");
        assert_eq!(kept[client.as_str()], address.to_string(), "{client}");
    }
}

#[test]
fn firmware_loads_files_by_tftp_and_http() {
    let cluster = Cluster::start(1);
    let (node, dir) = (&cluster.nodes[0], cluster.dir.path());
    // An odd size, one that fills its last block, and one byte.
    for (name, size) in [("odd.efi", 100_001), ("even.efi", 512 * 300), ("small.efi", 1)] {
        let content: Vec<u8> = (0..size).map(|place: u32| (place * 31 % 251) as u8).collect();
        let (source, copy) = (dir.join(name), dir.join("copy"));
        std::fs::write(&source, &content).expect("writable");
        let source = source.to_str().expect("UTF-8");
        cluster.ok(&["file", "put", &format!("boot/{name}"), source]);
        let tftp = format!("tftp://{}/{name}", node.tftp);
        let http = format!("{}/boot/v1/files/{name}", node.http);
        for (url, option) in [
            (&tftp, "--tftp-blksize"),
            (&tftp, "--tftp-no-options"),
            (&http, "--fail"),
        ] {
            let mut curl = std::process::Command::new("curl");
            curl.args(["--silent", "--show-error", "--max-time", "20", option]);
            if option == "--tftp-blksize" {
                curl.arg("1400");
            }
            let done = curl
                .arg("--output")
                .arg(&copy)
                .arg(url)
                .output()
                .expect("curl runs");
            assert!(done.status.success(), "{url} {option}: {done:?}");
            let found = std::fs::read(&copy).unwrap_or_default();
            assert!(found == content, "{url} {option}: {} bytes", found.len());
            let _ = std::fs::remove_file(&copy);
        }
    }
    cluster.ok(&["file", "put", "secret", "/etc/hostname"]);
    for path in ["nothing.efi", "../secret", "%2e%2e/secret"] {
        let answer = cluster
            .http
            .get(format!("{}/boot/v1/files/{path}", node.http))
            .send();
        assert!(!answer.expect("an answer").status().is_success(), "{path}");
        let url = format!("tftp://{}/{path}", node.tftp);
        let curl = std::process::Command::new("curl")
            .args(["--silent", "--max-time", "5", &url])
            .output();
        assert_eq!(
            curl.expect("curl runs").status.code(),
            Some(68),
            "{path}: no such file"
        );
    }
}
