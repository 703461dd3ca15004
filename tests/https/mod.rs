//! HTTPS: certificates of the cluster's own authority, given ones, and those that `pebble` issues.

mod orders;
mod pebble;
mod uploads;

use crate::running::{json, told};
use crate::support::command::{run, said, words};
use crate::support::secure::Secure;
use crate::support::{Cluster, Node, eventually, http_builder};
use pebble::Pebble;
pub use pebble::self_signed;
use reqwest::blocking::Response;
use reqwest::tls::TlsInfo;
use std::collections::BTreeSet;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Asks at `address` over a new connection, trusting nothing but `authority`.
pub fn ask(address: &str, authority: &str, place: &str) -> reqwest::Result<Response> {
    let host = place.split('/').next().expect("a host");
    let client = http_builder()
        .tls_certs_only(reqwest::Certificate::from_pem_bundle(authority.as_bytes())?)
        .no_proxy()
        .tls_info(true);
    client
        .resolve(host, address.parse().expect("an address"))
        .build()?
        .get(format!("https://{place}"))
        .send()
}

fn serves(node: &Node, authority: &str, host: &str) {
    eventually(&format!("{host} has its certificate at node {}", node.id), || {
        ask(&node.ingress_tls, authority, host).is_ok()
    });
}

/// A site at these hosts.
fn deploy(cluster: &Cluster, hosts: &[&str]) {
    let folder = cluster.dir.path().join("site");
    std::fs::create_dir(&folder).expect("writable");
    std::fs::write(folder.join("index.html"), "hello").expect("writable");
    told(
        cluster,
        &format!(
            "app set site --archive site.tar.gz --static . --route {}",
            hosts.join(" --route ")
        ),
    );
    told(cluster, &format!("deploy site --from {}", folder.display()));
}

fn name_authority(cluster: &Cluster, pebble: &Pebble, more: &[&str]) {
    let zone = cluster.file(
        "zone",
        "@ SOA ns admin 1 1h 15m 1w 5m\n NS ns\nns A 127.0.0.1\n* A 127.0.0.1\n",
    );
    cluster.ok(&["dns", "zone", "import", "shop.test", &zone]);
    cluster.ok(&[
        &["settings", "set"],
        &pebble.settings().each_ref().map(String::as_str)[..],
        more,
    ]
    .concat());
}

fn alarm(cluster: &Cluster, words: &str) {
    eventually(&format!("an alarm says `{words}`"), || {
        json(cluster, "status").to_string().contains(words)
    });
}

/// Whether a file below `path` has these bytes.
fn has(path: &Path, bytes: &[u8]) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has(&entry.path(), bytes)),
        Err(_) => std::fs::read(path).is_ok_and(|all| memchr::memmem::find(&all, bytes).is_some()),
    }
}

#[test]
fn an_open_cluster_signs_for_its_hosts_and_keeps_given_keys_sealed() {
    let cluster = Cluster::start(3);
    deploy(&cluster, &["a.test", "b.given.test"]);
    let authority = cluster.ok(&["https", "authority"]);
    for node in &cluster.nodes {
        let answer = ask(&node.ingress_tls, &authority, "a.test").expect("every node has the one authority");
        assert_eq!(answer.text().expect("a body"), "hello");
    }
    let tls = &cluster.nodes[0].ingress_tls;
    assert!(
        ask(tls, &authority, "stranger.test").is_err(),
        "it signs only for hosts of apps"
    );
    let arguments = [
        "-sk",
        "--noproxy",
        "*",
        "--http2",
        "-w",
        " %{http_version}",
        "--connect-to",
        &format!("::{tls}"),
        "https://a.test",
    ];
    assert_eq!(said(&run(Command::new("curl").args(arguments), "")), "hello 2");

    let file = self_signed(cluster.dir.path(), "given", "DNS:*.given.test");
    let (given, key) = (file.display(), file.with_extension("key"));
    assert!(
        cluster
            .refusal(&["https", "put", "given", "--certificate", &given.to_string()])
            .contains("key")
    );
    told(
        &cluster,
        &format!("https put given --certificate {given} --key {}", key.display()),
    );
    let given = std::fs::read_to_string(&file).expect("readable");
    cluster
        .nodes
        .iter()
        .for_each(|node| serves(node, &given, "b.given.test"));
    assert!(told(&cluster, "app get site").contains("https://b.given.test:"));

    let backup = cluster.dir.path().join("backup");
    told(&cluster, &format!("cluster backup {}", backup.display()));
    let texts = cluster.file(
        "texts",
        &(told(&cluster, "export") + &told(&cluster, "event list -o json")),
    );
    let der = Command::new("openssl")
        .args(["pkey", "-outform", "der", "-in"])
        .arg(&key)
        .output()
        .expect("it runs")
        .stdout;
    let pem = std::fs::read(&key).expect("readable");
    for path in [&backup, Path::new(&texts), &cluster.nodes[0].dir] {
        assert!(
            !has(path, &der[500..532]) && !has(path, &pem[678..710]),
            "{} has the key",
            path.display()
        );
    }
    assert!(
        has(&cluster.nodes[0].dir, &given.as_bytes()[678..710]),
        "the search would find it"
    );

    // A server that has lost its disk fetches the key from the others.
    cluster.kill(3);
    let _new = cluster.replace(cluster.node(3), cluster.node(1));
    serves(cluster.node(3), &given, "b.given.test");
    told(&cluster, "https remove given --yes");
    serves(cluster.node(3), &authority, "b.given.test");
}

#[test]
fn a_route_keeps_its_clients_to_https_where_that_is_asked_for() {
    let cluster = Cluster::start(1);
    deploy(&cluster, &["a.test"]);
    let (node, authority) = (&cluster.nodes[0], cluster.ok(&["https", "authority"]));
    let client = http_builder()
        .redirect(reqwest::redirect::Policy::none())
        .build()
        .expect("a client");
    let plain = |host: &str, scheme: &str| {
        let request = client
            .get(format!("http://{}/?q=1", node.ingress))
            .header("Host", host)
            .header("X-Forwarded-Proto", scheme);
        let answer = request.send().expect("an answer");
        let header = |name| {
            answer
                .headers()
                .get(name)
                .map(|value| value.to_str().expect("text").to_owned())
        };
        (
            answer.status().as_u16(),
            header("location")
                .or(header("strict-transport-security"))
                .unwrap_or_default(),
        )
    };
    assert_eq!(plain("a.test", ""), (200, String::new()));
    told(&cluster, "app set site --https-only --hsts 600");
    eventually("it redirects", || {
        plain("a.test", "") == (308, "https://a.test/?q=1".to_owned())
    });
    let port = node.ingress_tls.rsplit(':').next().expect("a port");
    assert_eq!(
        plain("a.test:7480", "http").1,
        format!("https://a.test:{port}/?q=1")
    );
    assert_eq!(
        plain("a.test", "https"),
        (200, "max-age=600".to_owned()),
        "a trusted proxy has TLS"
    );
    let answer = ask(&node.ingress_tls, &authority, "a.test").expect("an answer");
    assert_eq!(answer.headers()["strict-transport-security"], "max-age=600");
}

#[test]
fn certificates_are_issued_in_each_way_and_outlive_their_authority() {
    let cluster = Cluster::start(3);
    let (leader, follower) = (cluster.leader(), cluster.others(cluster.leader())[0]);
    let mut pebble = Pebble::start(follower, 86_400);
    deploy(&cluster, &["http.shop.test", "a.wild.shop.test", "nowhere.test"]);
    name_authority(&cluster, &pebble, &["acme.names=*.wild.shop.test"]);
    let root = pebble.root();
    for node in &cluster.nodes {
        serves(node, &root, "http.shop.test");
        serves(node, &root, "a.wild.shop.test");
    }
    alarm(
        &cluster,
        "certificate `nowhere.test` could not be issued: the http-01 challenge (requests to the host name on port 80 must reach Onward's \
         ingress) failed",
    );
    let listed = told(&cluster, "https list");
    assert!(
        listed.contains("*.wild.shop.test") && !listed.contains("a.wild"),
        "{listed}"
    );
    assert!(!told(&cluster, "dns zone export shop.test").contains("_acme-challenge"));

    // The rules do not keep the CA from its challenge.
    told(
        &cluster,
        "app set site --redirect www.shop.test=nowhere.example --allow-from 192.0.2.1 --no-deploy",
    );
    serves(follower, &root, "www.shop.test");

    told(&cluster, "settings set acme.challenges=tls-alpn-01");
    told(
        &cluster,
        "app set site --route alpn.shop.test --route nowhere.test- --no-deploy",
    );
    serves(follower, &root, "alpn.shop.test");

    pebble.stop();
    cluster.kill(leader);
    told(&cluster, "app set site --route late.shop.test --no-deploy");
    alarm(&cluster, "are failing (certificates waiting to be issued: 1)");
    serves(follower, &root, "http.shop.test");
    pebble.restart();
    serves(follower, &pebble.root(), "late.shop.test");
    eventually("the alarm ends", || {
        !json(&cluster, "status").to_string().contains("certificates wait")
    });
}

#[test]
fn certificates_are_renewed_under_load_without_a_failed_request() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    let pebble = Pebble::start(node, 86_400);
    deploy(&cluster, &["a.shop.test"]);
    name_authority(&cluster, &pebble, &[]);
    let (root, mut seen) = (pebble.root(), BTreeSet::new());
    serves(node, &root, "a.shop.test");
    eventually("three certificates have served", || {
        for _ in 0..10 {
            let answer = ask(&node.ingress_tls, &root, "a.shop.test").expect("no handshake fails");
            let certificate = answer
                .extensions()
                .get::<TlsInfo>()
                .and_then(TlsInfo::peer_certificate)
                .expect("TLS")
                .to_vec();
            assert_eq!(answer.text().expect("a body"), "hello");
            if seen.insert(certificate) {
                told(&cluster, "https renew a.shop.test");
            }
        }
        seen.len() >= 3
    });
    // One that lasts seconds is renewed without being asked.
    let brief = Pebble::start(node, 6);
    name_authority(&cluster, &brief, &[]);
    let mut ends = BTreeSet::new();
    eventually("it is renewed by itself", || {
        ends.insert(json(&cluster, "https list")["items"][0]["ends"].to_string());
        ends.len() >= 3
    });
}

#[test]
fn with_access_the_api_gets_its_certificate_by_a_program_of_the_site() {
    // The zone is at another site, where the program sets the record.
    let (mut site, names) = (Secure::start(1), Cluster::start(1));
    let pebble = Pebble::start(&names.nodes[0], 86_400);
    names.ok(&[
        "dns",
        "zone",
        "import",
        "shop.test",
        &names.file("zone", "@ SOA ns admin 1 1h 15m 1w 5m\n NS ns\nns A 127.0.0.1\n"),
    ]);
    let (program, onward) = (
        names.dir.path().join("program"),
        format!("{} --server {}", crate::support::ONWARD, names.servers()),
    );
    let mut file = std::fs::File::create(&program).expect("writable");
    writeln!(file, "#!/bin/sh\n[ $1 = cleanup ] && exec touch $0.cleaned\n{onward} dns record set shop.test $2 TXT -- \"$3\"").expect("writable");
    file.set_permissions(std::fs::Permissions::from_mode(0o755))
        .expect("ours");
    drop(file);
    site.restart_with(|text| format!("{text}\n[acme]\ndns_program = {program:?}\n"));
    site.ok(
        &[
            "app",
            "set",
            "site",
            "--archive",
            "site.tar.gz",
            "--static",
            ".",
            "--route",
            "a.test",
        ],
        "",
    );
    let own = std::fs::read_to_string(site.text("/ca_file")).expect("readable");
    ask(site.text("/nodes/0/ingress_tls"), &own, "a.test")
        .expect("the cluster's authority signs for the ingress");

    let more = [
        "settings",
        "set",
        "acme.challenges=dns-01",
        "acme.api_names=api.shop.test",
    ];
    site.ok(
        &[&more[..], &pebble.settings().each_ref().map(String::as_str)].concat(),
        "",
    );
    let api = site.text("/nodes/0/http").trim_start_matches("https://");
    eventually("the API has it", || {
        ask(api, &pebble.root(), "api.shop.test/healthz").is_ok()
    });
    assert!(program.with_extension("cleaned").exists());
    site.ok(&["secret", "rotate-key"], "");
    site.restart_with(str::to_owned);
    let api = site.text("/nodes/0/http").trim_start_matches("https://");
    ask(api, &pebble.root(), "api.shop.test/healthz").expect("a new sealing key opens it too");

    // The CA issues the new certificate to the account's new key.
    let credentials = |flags: &str| site.ok(&words(&format!("credential list {flags} -o json")), "");
    assert!(credentials("").contains("acme_account_key"));
    site.ok(&words("credential rotate --yes"), "");
    eventually("the account and the certificate have new keys", || {
        !credentials("--exposed").contains("_key\"")
    });
}
