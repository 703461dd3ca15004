//! Answers as `dig` sees them over real sockets; raw messages are in [`raw`].

mod connections;
mod denials;
mod history;
mod raw;

use super::*;
use hickory_proto::rr::RecordType;
use onward_access::{KeyRing, Keys};
use onward_node::Reader;
use onward_node::testing::SingleNode;
use onward_node::testing::services::{instance, propose};
use onward_statemachine::Command;
use onward_statemachine::machines::ipam;
use onward_statemachine::machines::registry::{self, Serial};
use onward_statemachine::services::catalog::{self, Health, Id};
use raw::query;
use std::collections::{BTreeMap, BTreeSet};
use tokio::process::Command as Process;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

const ZONE: &str = "onward.internal";

fn register(node: &SingleNode, registrations: Vec<catalog::Registration>) {
    propose(node, catalog::Command::Register { registrations });
}

/// Service `web`: `a` and `six` serve HTTP, `admin` another port, `down` is critical. Service `gone` is all critical.
/// Machine `SN-0001` in rack 0.
fn site() -> Arc<SingleNode> {
    let node = Arc::new(SingleNode::new());
    let mut a = instance("web", "a");
    a.spec.port_name = Some("http".to_owned());
    a.spec.weight = 7;
    a.spec.priority = 3;
    a.spec.tags = BTreeSet::from(["blue".to_owned(), "v2".to_owned()]);
    a.spec.metadata = BTreeMap::from([
        ("build".to_owned(), "17".to_owned()),
        ("long".to_owned(), "x".repeat(300)),
    ]);
    let mut six = instance("web", "six");
    six.spec.address = "2001:db8::6".parse().expect("an address");
    six.spec.port_name = Some("http".to_owned());
    let mut admin = instance("web", "admin");
    admin.spec.address = "10.0.0.9".parse().expect("an address");
    admin.spec.port = 9000;
    let mut down = instance("web", "down");
    down.spec.address = "10.0.0.66".parse().expect("an address");
    down.spec.port = 6666;
    register(&node, vec![a, six, admin, down, instance("gone", "one")]);
    for id in [Id::new("web", "down"), Id::new("gone", "one")] {
        let health = Health::Critical;
        propose(&node, catalog::Command::SetHealth { id, health });
    }
    let plan = ipam::AddressPlan {
        index_offset: 3,
        machines_per_rack_max: 28,
        addresses_per_machine: 1,
        machines: ipam::Pool {
            cidr: "10.69.0.0/20".parse().expect("a network"),
            offset: 0,
            range_bits: 6,
            mask_bits: 26,
            gateway_offset: 1,
        },
        bmcs: None,
    };
    node.accept(Command::Ipam(ipam::Command::SetPlan { plan, expect: None }));
    let machine = registry::Spec {
        serial: Serial::new("SN-0001"),
        rack: 0,
        index: None,
        role: "worker".to_owned(),
        labels: BTreeMap::new(),
        macs: Vec::new(),
        bmc: None,
    };
    node.accept(Command::Registry(registry::Command::Register {
        machines: vec![machine],
    }));
    node
}

/// A running server over [`site`], with `dig` to ask it.
struct Running {
    node: Arc<SingleNode>,
    address: SocketAddr,
    task: JoinHandle<()>,
    token: CancellationToken,
}

fn config(listen: SocketAddr, zone: &str) -> Config {
    Config {
        listen,
        listen_tls: "127.0.0.1:0".parse().expect("an address"),
        zone: zone.to_owned(),
        ..Config::default()
    }
}

impl Running {
    async fn start() -> Self {
        Running::start_at("127.0.0.1:0").await
    }

    async fn start_at(listen: &str) -> Self {
        Running::with(|config| config.listen = listen.parse().expect("an address")).await
    }

    async fn with(change: impl FnOnce(&mut Config)) -> Self {
        let node = site();
        let token = CancellationToken::new();
        let mut config = config("127.0.0.1:0".parse().expect("an address"), ZONE);
        change(&mut config);
        let (address, sockets) = bind(config.listen).expect("any port will do");
        let keys = KeyRing::fixed(Keys::new().expect("keys are made")).expect("are whole");
        let tls = keys
            .api_tls(vec!["127.0.0.1".to_owned()], None)
            .expect("a certificate is issued");
        let queries = Queries::new(&config, node.context()).expect("the zone is one");
        let serves = queries.serve(Listener::of(address, sockets), Listener::default(), tls.server);
        let serves = token.clone().run_until_cancelled_owned(serves);
        let task = tokio::spawn(async { serves.await.unwrap_or_default() });
        Running {
            node,
            address,
            task,
            token,
        }
    }

    async fn stop(self) {
        self.token.cancel();
        self.task.await.expect("it ends when cancelled");
        // Its port is free again, unless another test took it meanwhile; on the real clock, for some tests pause theirs.
        let deadline = std::time::Instant::now() + Duration::from_secs(60);
        while UdpSocket::bind(self.address).is_err() {
            assert!(std::time::Instant::now() < deadline, "its port stays taken");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Asks with `arguments`, in which a name that ends in `@` is one of the zone.
    async fn dig(&self, arguments: &str) -> Dug {
        self.dig_at("@127.0.0.1", arguments).await
    }

    async fn dig_at(&self, server: &str, arguments: &str) -> Dug {
        let port = self.address.port().to_string();
        let fixed = [
            server,
            "-p",
            &port,
            "+tries=2",
            "+timeout=10",
            "+noall",
            "+comments",
        ];
        let sections = ["+question", "+answer", "+authority", "+additional"];
        let arguments = arguments.replace('@', &format!(".{ZONE}"));
        let output = Process::new("dig")
            .args(fixed)
            .args(sections)
            .args(arguments.split_whitespace())
            .output()
            .await
            .expect("dig is installed (Debian: bind9-dnsutils)");
        Dug::read(&String::from_utf8_lossy(&output.stdout))
    }
}

/// The output of `dig`.
#[derive(Debug, Default, PartialEq, Eq)]
struct Dug {
    text: String,
    status: String,
    flags: String,
    sections: BTreeMap<String, Vec<String>>,
}

impl Dug {
    fn read(text: &str) -> Self {
        let mut dug = Dug {
            text: text.to_owned(),
            ..Dug::default()
        };
        let mut section = String::new();
        for line in text.lines() {
            if let Some((_, rest)) = line.split_once("status: ") {
                dug.status = rest.split(',').next().unwrap_or_default().to_owned();
            } else if let Some(rest) = line.strip_prefix(";; flags: ") {
                dug.flags = rest.split(';').next().unwrap_or_default().to_owned();
            } else if let Some(name) = line.strip_suffix(" SECTION:") {
                section = name.trim_start_matches(";; ").to_owned();
            } else if !line.starts_with(";;") && !line.trim().is_empty() {
                let words: Vec<_> = line.split_whitespace().collect();
                dug.sections
                    .entry(section.clone())
                    .or_default()
                    .push(words.join(" "));
            }
        }
        // The order of records in an RRset has no meaning.
        dug.sections.values_mut().for_each(|records| records.sort());
        dug
    }

    fn section(&self, name: &str) -> Vec<&str> {
        self.sections
            .get(name)
            .into_iter()
            .flatten()
            .map(String::as_str)
            .collect()
    }

    /// Checks for an authoritative answer of exactly these records, in which `@` stands for the zone.
    #[track_caller]
    fn holds(&self, records: &[&str]) {
        let mut expected: Vec<_> = records.iter().map(|record| at(record)).collect();
        expected.sort();
        assert_eq!(
            (self.status.as_str(), self.flags.contains("aa")),
            ("NOERROR", true),
            "{self:?}"
        );
        assert_eq!(self.section("ANSWER"), expected, "{}", self.text);
    }

    /// Checks for an authoritative answer without records, and with the start of authority.
    #[track_caller]
    fn lacks(&self, status: &str) {
        assert_eq!(
            (self.status.as_str(), self.flags.contains("aa")),
            (status, true),
            "{self:?}"
        );
        assert_eq!(self.section("ANSWER"), [""; 0]);
        let authority = self.section("AUTHORITY");
        let start = at("@. 5 IN SOA ns.@. hostmaster.@. ");
        assert!(
            authority.len() == 1 && authority[0].starts_with(&start),
            "{}",
            self.text
        );
    }
}

fn at(text: &str) -> String {
    text.replace('@', ZONE)
}

#[tokio::test]
async fn answers_addresses() {
    let site = Running::start().await;
    let web = ["web.svc.@. 5 IN A 10.0.0.1", "web.svc.@. 5 IN A 10.0.0.9"];
    site.dig("web.svc@ A").await.holds(&web);
    site.dig("web.svc@ A +tcp").await.holds(&web);
    site.dig("web.svc@ A +noedns").await.holds(&web);
    site.dig("web.svc@ AAAA")
        .await
        .holds(&["web.svc.@. 5 IN AAAA 2001:db8::6"]);
    site.dig("a.web.svc@ A")
        .await
        .holds(&["a.web.svc.@. 5 IN A 10.0.0.1"]);
    site.dig("six.web.svc@ AAAA")
        .await
        .holds(&["six.web.svc.@. 5 IN AAAA 2001:db8::6"]);
    site.dig("sn-0001.node@ A")
        .await
        .holds(&["sn-0001.node.@. 5 IN A 10.69.0.4"]);
    site.dig("ns@ A").await.holds(&["ns.@. 5 IN A 127.0.0.1"]);
    site.stop().await;
}

#[tokio::test]
async fn answers_servers_with_their_addresses() {
    let site = Running::start().await;
    let a = "3 7 80 a.web.svc.@.";
    let six = "0 1 80 six.web.svc.@.";
    for name in ["_http._tcp.web.svc", "_80._tcp.web.svc"] {
        let dug = site.dig(&format!("{name}@ SRV")).await;
        dug.holds(&[
            &format!("{name}.@. 5 IN SRV {a}"),
            &format!("{name}.@. 5 IN SRV {six}"),
        ]);
        let targets = [
            at("a.web.svc.@. 5 IN A 10.0.0.1"),
            at("six.web.svc.@. 5 IN AAAA 2001:db8::6"),
        ];
        assert_eq!(dug.section("ADDITIONAL"), targets);
    }
    site.dig("_9000._tcp.web.svc@ SRV")
        .await
        .holds(&["_9000._tcp.web.svc.@. 5 IN SRV 0 1 9000 admin.web.svc.@."]);
    let all = site.dig("web.svc@ SRV").await;
    assert_eq!(all.section("ANSWER").len(), 3, "{all:?}");
    site.stop().await;
}

#[tokio::test]
async fn answers_texts() {
    let site = Running::start().await;
    // The pair of more than 255 bytes is left out.
    let a = r#"5 IN TXT "blue" "v2" "build=17""#;
    let none = r#"5 IN TXT """#;
    site.dig("a.web.svc@ TXT")
        .await
        .holds(&[&format!("a.web.svc.@. {a}")]);
    site.dig("down.web.svc@ TXT")
        .await
        .holds(&[&format!("down.web.svc.@. {none}")]);
    site.dig("web.svc@ TXT")
        .await
        .holds(&[&format!("web.svc.@. {a}"), &format!("web.svc.@. {none}")]);
    site.stop().await;
}

#[tokio::test]
async fn answers_for_the_zone() {
    let site = Running::start().await;
    let revision = (&*site.node as &dyn Reader).stamp().applied;
    let times = "86400 7200 3600000 5";
    let soa = format!("@. 5 IN SOA ns.@. hostmaster.@. {revision} {times}");
    site.dig(&format!("{ZONE} SOA")).await.holds(&[&soa]);
    let ns = site.dig(&format!("{ZONE} NS")).await;
    ns.holds(&["@. 5 IN NS ns.@."]);
    assert_eq!(ns.section("ADDITIONAL"), [at("ns.@. 5 IN A 127.0.0.1")]);
    site.dig("web.svc@ ANY")
        .await
        .holds(&[r#"web.svc.@. 5 IN HINFO "RFC8482" """#]);
    site.stop().await;
}

#[tokio::test]
async fn tells_no_data_from_no_name() {
    let site = Running::start().await;
    let no_data = [
        "svc@ A",
        "node@ A",
        "_tcp.web.svc@ SRV",
        "_6666._tcp.web.svc@ SRV",
        "_http._tcp.web.svc@ A",
        "web.svc@ MX",
        "web.svc@ TYPE1000",
        "a.web.svc@ AAAA",
        "a.web.svc@ SRV",
        "down.web.svc@ A",
        "gone.svc@ A",
        "gone.svc@ SRV",
        "sn-0001.node@ AAAA",
        "ns@ AAAA",
    ];
    for question in no_data {
        site.dig(question).await.lacks("NOERROR");
    }
    site.dig(&format!("{ZONE} A")).await.lacks("NOERROR");
    let no_name = [
        "nope@ A",
        "nope.svc@ A",
        "nope.svc@ ANY",
        "nope.web.svc@ A",
        "x.a.web.svc@ A",
        "_tcp.nope.svc@ SRV",
        "_nope._tcp.web.svc@ SRV",
        "http._tcp.web.svc@ SRV",
        "_http._udp.web.svc@ SRV",
        "sn-0002.node@ A",
        "a.svc.svc@ A",
    ];
    for question in no_name {
        site.dig(question).await.lacks("NXDOMAIN");
    }
    site.stop().await;
}

#[tokio::test]
async fn follows_the_state() {
    let site = Running::start().await;
    let id = Id::new("web", "a");
    let on = true;
    propose(
        &site.node,
        catalog::Command::SetMaintenance {
            id: id.clone(),
            on,
            expect: None,
        },
    );
    site.dig("web.svc@ A")
        .await
        .holds(&["web.svc.@. 5 IN A 10.0.0.9"]);
    site.dig("a.web.svc@ A").await.lacks("NOERROR");
    propose(&site.node, catalog::Command::Deregister { id, expect: None });
    site.dig("a.web.svc@ A").await.lacks("NXDOMAIN");
    site.stop().await;
}

#[tokio::test]
async fn refuses_what_is_not_its_own() {
    let site = Running::start().await;
    let reverse = format!("{ZONE}.example.org A");
    let transfer = format!("{ZONE} IXFR=1 +notcp");
    for question in [
        "example.org A",
        ". NS",
        "internal SOA",
        &reverse,
        &transfer,
        "web.svc@ A -c CH",
    ] {
        let dug = site.dig(question).await;
        assert_eq!(
            (dug.status.as_str(), dug.flags.contains("aa")),
            ("REFUSED", false),
            "{question}"
        );
    }
    site.stop().await;
}

#[tokio::test]
async fn keeps_the_case_of_the_question() {
    let site = Running::start().await;
    site.dig("Web.SVC.OnWard.Internal AAAA")
        .await
        .holds(&["Web.SVC.OnWard.Internal. 5 IN AAAA 2001:db8::6"]);
    site.dig("SN-0001.Node@ A")
        .await
        .holds(&["SN-0001.Node.@. 5 IN A 10.69.0.4"]);
    site.stop().await;
}

#[tokio::test]
async fn large_answers_go_over_tcp() {
    let site = Running::start().await;
    let many = (0..300).map(|n| {
        let mut one = instance("many", &format!("i{n}"));
        one.spec.address = std::net::Ipv4Addr::from(0x0a01_0000 + n).into();
        one
    });
    register(&site.node, many.collect());
    // A client that does not retry gets as many records as fit the message.
    for (query, fitting) in [("+ignore", 60..75), ("+ignore +noedns", 25..30)] {
        let cut = site.dig(&format!("many.svc@ A {query}")).await;
        let count = cut.section("ANSWER").len();
        assert!(cut.flags.contains("tc") && fitting.contains(&count), "{cut:?}");
    }
    let cut = site.dig("many.svc@ A +ignore").await;
    assert!(cut.text.contains("EDNS: version: 0"), "{cut:?}");
    let retried = site.dig("many.svc@ A").await;
    assert_eq!(retried.section("ANSWER").len(), ANSWERS_MAX);
    assert!(!retried.flags.contains("tc"), "{retried:?}");
    let servers = site.dig("many.svc@ SRV +tcp").await;
    assert_eq!(servers.section("ANSWER").len(), ANSWERS_MAX);
    site.stop().await;
}

#[tokio::test]
async fn additional_records_give_way_to_the_answer() {
    let site = Running::start().await;
    // 512 bytes hold the servers of 9 instances, and the addresses of 2.
    register(
        &site.node,
        (0..9).map(|n| instance("few", &format!("i{n}"))).collect(),
    );
    let few = site.dig("few.svc@ SRV +noedns +ignore").await;
    assert_eq!(few.section("ANSWER").len(), 9, "{few:?}");
    assert_eq!(few.section("ADDITIONAL").len(), 2, "{few:?}");
    assert!(!few.flags.contains("tc"), "{few:?}");
    site.stop().await;
}

#[tokio::test]
async fn answers_from_the_address_that_was_asked() {
    let site = Running::start_at("0.0.0.0:0").await;
    for server in ["127.0.0.1", "127.0.0.2"] {
        for transport in ["+notcp", "+tcp"] {
            // `dig` takes no answer from elsewhere.
            let ns = site
                .dig_at(&format!("@{server}"), &format!("ns@ A {transport}"))
                .await;
            ns.holds(&[&format!("ns.@. 5 IN A {server}")]);
        }
    }
    site.stop().await;

    // A dual-stack socket, if the machine has IPv6.
    if UdpSocket::bind("[::1]:0").is_ok() {
        let site = Running::start_at("[::]:0").await;
        let ns = site.dig_at("@127.0.0.2", "ns@ A +notcp").await;
        ns.holds(&["ns.@. 5 IN A 127.0.0.2"]);
        let ns = site.dig_at("@::1", "ns@ AAAA +notcp").await;
        ns.holds(&["ns.@. 5 IN AAAA ::1"]);
        site.stop().await;
    }
}

#[tokio::test]
async fn speaks_edns() {
    let site = Running::start().await;
    let plain = site.dig("web.svc@ A +noedns").await;
    assert!(!plain.text.contains("EDNS"), "{plain:?}");
    let odd = site
        .dig("web.svc@ A +ednsopt=100 +ednsflags=0x4000 +dnssec")
        .await;
    odd.holds(&["web.svc.@. 5 IN A 10.0.0.1", "web.svc.@. 5 IN A 10.0.0.9"]);
    assert!(
        odd.text.contains("EDNS: version: 0, flags: do; udp: 1232"),
        "{odd:?}"
    );
    let future = site.dig("web.svc@ A +edns=100 +noednsnegotiation").await;
    assert_eq!(future.status, "BADVERS");
    assert!(
        future.text.contains("EDNS: version: 0") && future.section("ANSWER").is_empty(),
        "{future:?}"
    );
    let other = site.dig("web.svc@ A +opcode=4").await;
    assert_eq!(other.status, "NOTIMP");
    assert!(other.text.contains("EDNS: version: 0"), "{other:?}");
    site.stop().await;
}

#[tokio::test]
async fn garbage_over_udp_does_no_harm() {
    let site = Running::start().await;
    let socket = UdpSocket::bind("127.0.0.1:0").expect("any port will do");
    for length in [0, 1, 11, 12, 500, 4096, 9000] {
        socket
            .send_to(&vec![0xff; length], site.address)
            .expect("it is sent");
    }
    site.dig("web.svc@ AAAA")
        .await
        .holds(&["web.svc.@. 5 IN AAAA 2001:db8::6"]);
    site.stop().await;
}

#[tokio::test]
async fn says_why_it_does_not_serve() {
    let taken = UdpSocket::bind("127.0.0.1:0").expect("any port will do");
    let listen = taken.local_addr().expect("it is bound");
    let cases = [
        (".".to_owned(), "at least one label"),
        ("a..b".to_owned(), "invalid DNS zone name `a..b`"),
        (
            format!("{0}.{0}", "x".repeat(60)),
            "the name is too long: 123 bytes (maximum 120)",
        ),
    ];
    for (zone, reason) in cases {
        let error = config(listen, &zone).check().expect_err(reason);
        assert!(error.contains(reason), "{error}");
    }
    assert_eq!(
        bind(listen).expect_err("it is taken").kind(),
        io::ErrorKind::AddrInUse
    );
}
