//! Zones: read as people write them, answered as the RFCs have it, and changed on all nodes at once.

use crate::support::{Cluster, Node, Process, eventually};
use domain::base::iana::{Rcode, Rtype};
use domain::base::zonefile_fmt::{DisplayKind, ZonefileFmt};
use domain::base::{Message, MessageBuilder, Name, ParsedName, RecordSection};
use domain::rdata::AllRecordData;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::net::UdpSocket;
use std::path::Path;
use std::process::Command;
use std::str::FromStr;
use std::time::Duration;

/// The parts of an answer that are compared.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Answer {
    code: String,
    is_authoritative: bool,
    /// Records as text in lower case.
    answers: BTreeSet<String>,
    authorities: BTreeSet<String>,
}

fn section(records: RecordSection<'_, Vec<u8>>) -> BTreeSet<String> {
    let text = |record: domain::base::ParsedRecord<'_, Vec<u8>>| {
        let record = record
            .into_any_record::<AllRecordData<&[u8], ParsedName<&[u8]>>>()
            .expect("data");
        let data = record.data().display_zonefile(DisplayKind::Simple).to_string();
        let (owner, ttl, kind) = (record.owner(), record.ttl().as_secs(), record.rtype());
        format!("{owner}. {ttl} IN {kind} {data}")
            .to_lowercase()
            .replace("..", ".")
    };
    records.map(|record| text(record.expect("a record"))).collect()
}

/// Asks over UDP, without EDNS.
fn ask(socket: &UdpSocket, name: &str, kind: &str) -> Answer {
    try_ask(socket, name, kind).expect("an answer")
}

fn try_ask(socket: &UdpSocket, name: &str, kind: &str) -> Option<Answer> {
    let mut question = MessageBuilder::new_vec().question();
    question.header_mut().set_id(rand());
    let name = Name::<Vec<u8>>::from_str(name).expect("a name");
    question
        .push((name, Rtype::from_str(kind).expect("a type")))
        .expect("it fits");
    let question = question.into_message();
    socket.send(question.as_slice()).ok()?;
    let mut bytes = [0; 4096];
    loop {
        let length = socket.recv(&mut bytes).ok()?;
        let answer = Message::from_octets(bytes[..length].to_vec()).expect("a message");
        if answer.header().id() != question.header().id() {
            continue;
        }
        return Some(Answer {
            code: match answer.header().rcode() {
                Rcode::NOERROR => "NOERROR".to_owned(),
                code => code.to_string(),
            },
            is_authoritative: answer.header().aa(),
            answers: section(answer.answer().expect("a section")),
            authorities: section(answer.authority().expect("a section")),
        });
    }
}

/// Another number for each question.
fn rand() -> u16 {
    use std::sync::atomic::{AtomicU16, Ordering};
    static NEXT: AtomicU16 = AtomicU16::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

fn socket(node: &Node) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    socket.connect(&node.dns).expect("an address");
    let patience = Some(Duration::from_secs(5));
    socket.set_read_timeout(patience).expect("a time");
    socket
}

/// A server's answer, as the data set records it.
fn expected(response: &Value) -> Answer {
    let lines = response.as_array().expect("lines").iter();
    let lines: Vec<&str> = lines.map(|line| line.as_str().expect("text")).collect();
    let of = |section: &str| -> BTreeSet<String> {
        let lines = lines.iter().skip_while(|line| **line != section).skip(1);
        lines
            .take_while(|line| !line.starts_with(';'))
            .map(|line| line.to_lowercase())
            .collect()
    };
    let code = lines.iter().find_map(|line| line.strip_prefix("rcode "));
    let flags = lines.iter().find_map(|line| line.strip_prefix("flags "));
    Answer {
        code: code.expect("a code").to_owned(),
        is_authoritative: flags.expect("flags").split(' ').any(|flag| flag == "AA"),
        answers: of(";ANSWER"),
        authorities: of(";AUTHORITY"),
    }
}

/// Whether an answer is that of a server. Where there is an answer, the authority may be left out.
fn agrees(ours: &Answer, theirs: &Answer) -> bool {
    let is_left_out = !ours.answers.is_empty() && ours.authorities.is_empty();
    let same_authority = ours.authorities == theirs.authorities || is_left_out;
    (&ours.code, ours.is_authoritative) == (&theirs.code, theirs.is_authoritative)
        && ours.answers == theirs.answers
        && same_authority
}

/// Whether the answer to a loop of aliases, of which the servers tell different parts, is a part or more of the same chain.
fn is_in_loop(ours: &Answer, servers: &[Answer]) -> bool {
    let is_alias = |line: &String| line.contains(" in cname ") || line.contains(" in dname ");
    let told = servers.iter().filter(|server| !server.answers.is_empty());
    let chains: BTreeSet<_> = told.clone().map(|server| &server.answers).collect();
    let is_part = |chain: &&BTreeSet<String>| ours.answers.is_subset(chain) || chain.is_subset(&ours.answers);
    chains.len() > 1
        && told.clone().any(|server| server.code == ours.code)
        && ours.is_authoritative
        && !ours.answers.is_empty()
        && chains.iter().all(|chain| chain.iter().all(is_alias))
        && ours.answers.iter().all(is_alias)
        && chains.iter().all(is_part)
}

/// `ONWARD_FERRET=FILE` has more of the data set tried.
#[test]
#[ignore = "takes more than a minute"]
fn zones_are_answered_as_other_servers_do() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    let socket = socket(node);
    let tests = match std::env::var_os("ONWARD_FERRET") {
        Some(file) => fs::read_to_string(file).expect("readable"),
        None => {
            let text = Command::new("gzip")
                .args(["-dc", "tests/ferret/valid.jsonl.gz"])
                .output();
            String::from_utf8(text.expect("gzip runs").stdout).expect("UTF-8")
        }
    };
    let (mut count, mut loops, mut wrong) = (0, 0, Vec::new());
    for test in tests.lines() {
        let test: Value = serde_json::from_str(test).expect("JSON");
        let text = test["zone"].as_str().expect("text");
        let origin = text
            .split_whitespace()
            .next()
            .expect("a name")
            .trim_end_matches('.');
        let url = format!("{}/v1/zones/{origin}", node.http);
        let put = cluster
            .http
            .put(&url)
            .json(&serde_json::json!({ "text": text }))
            .send();
        let put = put.expect("an answer");
        assert!(put.status().is_success(), "{text}\n{}", put.text().expect("text"));
        for query in test["queries"].as_array().expect("queries") {
            let [name, kind] = ["name", "type"].map(|field| query[field].as_str().expect("text"));
            let ours = ask(&socket, name, kind);
            let servers = query["expected"].as_array().expect("answers").iter();
            let servers: Vec<Answer> = servers.map(|server| expected(&server["response"])).collect();
            count += 1;
            loops += usize::from(is_in_loop(&ours, &servers));
            if !servers.iter().any(|server| agrees(&ours, server)) && !is_in_loop(&ours, &servers) {
                let first = &servers[0];
                wrong.push(format!("{text}{name} {kind}\n  is {ours:?}\nnot {first:?}\n"));
            }
        }
        cluster.http.delete(&url).send().expect("an answer");
    }
    assert!(count > 2000 && loops < count / 20, "{loops} loops of {count}");
    let some: String = wrong.iter().take(8).map(String::as_str).collect();
    assert!(wrong.is_empty(), "{} of {count} are wrong:\n{some}", wrong.len());
}

/// A server that has its zones from others, until it is dropped.
struct Secondary {
    name: &'static str,
    port: u16,
    _process: Process,
}

/// Starts Knot, NSD and BIND as secondaries of all nodes for `example.org`.
fn secondaries(folder: &Path, nodes: &[Node]) -> Vec<Secondary> {
    let ports: Vec<&str> = nodes
        .iter()
        .filter_map(|node| node.dns.rsplit(':').next())
        .collect();
    let each = |form: &dyn Fn(&str) -> String| ports.iter().map(|port| form(port)).collect::<String>();
    let at = |name: &str| {
        let folder = folder.join(name);
        fs::create_dir_all(&folder).expect("writable");
        folder.to_str().expect("UTF-8").to_owned()
    };
    let (knot, nsd, bind) = (at("knot"), at("nsd"), at("bind"));
    let knot_conf = format!(
        "server:\n  rundir: {knot}\n  listen: 127.0.0.1@{KNOT}\ndatabase:\n  storage: {knot}\nremote:\n{}acl:\n  - id: all\n    \
         address: 127.0.0.1\n    action: notify\nzone:\n  - domain: example.org\n    storage: {knot}\n    master: [{}]\n    acl: all\n",
        each(&|port| format!("  - id: n{port}\n    address: 127.0.0.1@{port}\n")),
        ports
            .iter()
            .map(|port| format!("n{port}"))
            .collect::<Vec<_>>()
            .join(", "),
    );
    let nsd_conf = format!(
        "server:\n  ip-address: 127.0.0.1@{NSD}\n  username: \"\"\n  chroot: \"\"\n  zonesdir: {nsd}\n  database: \"\"\n  pidfile: \
         {nsd}/pid\n  xfrdfile: {nsd}/xfrd\n  xfrdir: {nsd}\n  zonelistfile: {nsd}/zones\nremote-control:\n  control-enable: \
         no\nzone:\n  name: example.org\n  zonefile: zone\n  allow-notify: 127.0.0.1 NOKEY\n{}",
        each(&|port| format!("  request-xfr: 127.0.0.1@{port} NOKEY\n")),
    );
    let bind_conf = format!(
        "options {{ directory \"{bind}\"; listen-on port {BIND} {{ 127.0.0.1; }}; listen-on-v6 {{ none; }}; pid-file \"{bind}/pid\"; \
         recursion no; dnssec-validation no; session-keyfile \"{bind}/key\"; }};\ncontrols {{ }};\nzone \"example.org\" {{ type \
         secondary; file \"zone\"; masterfile-format text; allow-notify {{ 127.0.0.1; }}; primaries {{ {}}}; }};\n",
        each(&|port| format!("127.0.0.1 port {port}; ")),
    );
    let file = |folder: &str, text: &str| {
        let file = format!("{folder}/conf");
        fs::write(&file, text).expect("writable");
        file
    };
    let start = |name, port, words: &[&str]| {
        let said = fs::File::create(folder.join(name).join("said")).expect("writable");
        let child = Command::new(words[0])
            .args(&words[1..])
            .stdout(said.try_clone().expect("open"))
            .stderr(said)
            .spawn();
        Secondary {
            name,
            port,
            _process: Process::of(child.expect("it is installed")),
        }
    };
    vec![
        start("knot", KNOT, &["knotd", "-c", &file(&knot, &knot_conf)]),
        start("nsd", NSD, &["nsd", "-d", "-c", &file(&nsd, &nsd_conf)]),
        start("bind", BIND, &["named", "-g", "-c", &file(&bind, &bind_conf)]),
    ]
}

/// Where they listen.
const KNOT: u16 = 7961;
const NSD: u16 = 7962;
const BIND: u16 = 7963;

/// All records that a server has of the zone.
fn whole(port: &str) -> BTreeSet<String> {
    let asked = Command::new("dig")
        .args([
            "@127.0.0.1",
            "-p",
            port,
            "example.org",
            "AXFR",
            "+onesoa",
            "+noall",
            "+answer",
            "+time=2",
            "+tries=1",
        ])
        .output()
        .expect("dig is installed");
    let text = String::from_utf8(asked.stdout).expect("UTF-8");
    let lines = text
        .lines()
        .filter(|line| !line.starts_with(';') && !line.is_empty());
    lines
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
        .collect()
}

#[test]
#[ignore = "takes more than a minute"]
fn other_servers_stay_equal_through_changes_and_the_death_of_the_leader() {
    let notify = format!("dns.notify=127.0.0.1:{KNOT},127.0.0.1:{NSD},127.0.0.1:{BIND}");
    let cluster = Cluster::start(3);
    cluster.ok(&["settings", "set", "dns.transfers=127.0.0.1", &notify]);
    let file = cluster.dir.path().join("zone");
    fs::write(&file, "$TTL 1h\n@ SOA ns1 admin 1 1h 15m 1w 5m\n  NS ns1\nns1 A 10.0.0.1\n$GENERATE 1-3000 host$ TXT some-text-for-$\n")
        .expect("writable");
    cluster.ok(&[
        "dns",
        "zone",
        "import",
        "example.org",
        file.to_str().expect("UTF-8"),
    ]);
    let secondaries = secondaries(cluster.dir.path(), &cluster.nodes);
    let serial = |port: u16| {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        socket.connect(("127.0.0.1", port)).expect("an address");
        socket
            .set_read_timeout(Some(Duration::from_secs(2)))
            .expect("a time");
        let line = try_ask(&socket, "example.org", "SOA")?.answers.pop_first()?;
        line.split(' ').nth(6)?.parse::<u32>().ok()
    };
    let reach = |wanted: u32| {
        for secondary in &secondaries {
            eventually(&format!("{} has serial {wanted}", secondary.name), || {
                serial(secondary.port) == Some(wanted)
            });
        }
    };
    reach(1);
    let leader = cluster.leader();
    let other = &cluster.nodes[if leader == 1 { 1 } else { 0 }];
    let change = |number: usize| {
        let url = format!("{}/v1/zones/example.org/records", other.http);
        let data = [format!("10.{}.{}.1", number / 200, number % 200)];
        let record = serde_json::json!({"records": [{"name": format!("n{}", number % 50), "type": "A", "data": data}]});
        let sent = cluster.http.post(url).json(&record).send();
        sent.is_ok_and(|answer| answer.status().is_success())
    };
    for number in 0..500 {
        assert!(change(number), "{number}");
    }
    cluster.kill(leader);
    for number in 500..1000 {
        eventually("the change is made", || change(number));
    }
    let soa = ask(&socket(other), "example.org", "SOA");
    let last = soa
        .answers
        .first()
        .and_then(|soa| soa.split(' ').nth(6)?.parse().ok())
        .expect("a serial");
    reach(last);
    let ours = whole(other.dns.rsplit(':').next().expect("a port"));
    assert_eq!(ours.len(), 3053, "{:?}", ours.first());
    // The other secondaries allow no zone transfer.
    assert_eq!(whole(&BIND.to_string()), ours);
}

#[test]
fn a_zone_changes_on_all_nodes_with_its_serial() {
    let cluster = Cluster::start(3);
    let file = cluster.dir.path().join("example.org.zone");
    let text = "$TTL 1h\n@ 15m IN SOA ns1 admin ( 2026122101 1h 15m 1w 5m )\n  NS ns1\nns1 A 10.0.0.1\n*.apps CNAME ns1\n\
                $GENERATE 1-50 host$ A 10.0.1.$\n";
    fs::write(&file, text).expect("writable");
    let file = file.to_str().expect("UTF-8");
    let imported = cluster.ok(&["dns", "zone", "import", "example.org", file]);
    assert!(imported.is_empty(), "{imported}");
    assert_eq!(cluster.ok(&["dns", "zone", "diff", "example.org", file]), "");
    cluster.ok(&[
        "dns",
        "record",
        "set",
        "example.org",
        "www",
        "A",
        "10.0.0.7",
        "10.0.0.8",
        "--ttl",
        "60",
    ]);
    cluster.ok(&["dns", "record", "remove", "example.org", "host50", "A"]);
    let refused = cluster.cli(&["dns", "record", "set", "example.org", "www", "CNAME", "ns1"]);
    let why = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(
        why.contains("cannot have both a CNAME record and other records"),
        "{why}"
    );
    for node in &cluster.nodes {
        let socket = socket(node);
        eventually("each node has the change", || {
            let soa = ask(&socket, "example.org", "SOA");
            soa.answers.iter().any(|soa| soa.contains(" 2026122103 "))
        });
        let www = ask(&socket, "www.example.org", "A");
        assert_eq!(www.answers.len(), 2, "{www:?}");
        assert_eq!(ask(&socket, "host50.example.org", "A").code, "NXDOMAIN");
        let wild = ask(&socket, "shop.apps.example.org", "A");
        let lines = [
            "ns1.example.org. 3600 in a 10.0.0.1",
            "shop.apps.example.org. 3600 in cname ns1.example.org.",
        ];
        assert_eq!(wild.answers, lines.map(str::to_owned).into(), "{wild:?}");
        let asked = "onward_dns_queries_total{zone=\"example.org\",type=\"SOA\"}";
        assert!(
            cluster.metric(node, asked) >= 1.0,
            "{:?}",
            cluster.metrics(node).keys()
        );
    }
    // The same in a manifest changes nothing, whatever its serial was.
    let manifest = format!(
        "kind: zone\nname: example.net\ntext: |\n  {}",
        text.replace('\n', "\n  ")
    );
    fs::write(file, &manifest).expect("writable");
    for planned in ["1 to create", "1 unchanged"] {
        let plan = cluster.ok(&["plan", "-f", file]);
        assert!(plan.contains(planned), "{plan}");
        cluster.ok(&["apply", "-f", file, "--yes"]);
        cluster.ok(&["dns", "record", "set", "example.net", "ns1", "A", "10.0.0.1"]);
    }
    // An exported zone reads back the same.
    let written = cluster.ok(&["dns", "zone", "export", "example.org"]);
    fs::write(file, &written).expect("writable");
    assert_eq!(
        cluster.ok(&["dns", "zone", "diff", "example.org", file]),
        "",
        "{written}"
    );
}
