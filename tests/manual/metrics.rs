//! Generates the metrics reference by scraping a cluster on which every feature with metrics is in use.

use super::page::{Page, code_list, link, sentence};
use crate::running::ask_through;
use crate::support::command::words;
use crate::support::peers::{dig, path, told, write};
use crate::support::{Cluster, TIMEOUT};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, Instant};

const INTRODUCTION: &str = "# Metrics reference

Every server exposes Prometheus metrics at `/metrics`. In a secured cluster, this endpoint requires the `read cluster`
permission. See [Monitoring](../guides/monitoring.md) to set up Prometheus, alerts and the Grafana dashboard.

Each histogram has the usual `_bucket`, `_sum` and `_count` series. Some metrics are absent until they apply:

| Metrics | Present |
|---|---|
| Metrics for an app, a job's queue, a log drain, a node pool, a DHCP pool or a storage | Once that object exists |
| App memory and CPU | On servers that run the app |
| `onward_agent_app_*` | On the server that the agent is connected to, updated every 10 seconds |
| HTTP requests, app requests, DNS queries and ZODB client activity | After the first use on that server |
| Quotas | If the quota is set |
| Scheduled backups | If a backup schedule is configured |
| Certificates | On servers that set `http.certificate` or `zeo.certificate` |
| `onward_addon_*`, and metrics with a `node` label | On the leader |";

/// Each heading with the prefixes of its metrics, without `onward_`. The first match wins.
const GROUPS: [(&str, &[&str]); 13] = [
    (
        "Alarms, certificates and log drains",
        &["alarms", "notifications_", "certificate_", "log_drain_"],
    ),
    ("Apps", &["app_", "job_", "addon_"]),
    ("Agents", &["agent", "node_pool_"]),
    ("Machines and DHCP", &["machines", "dhcp_"]),
    ("DNS and services", &["dns_", "services"]),
    (
        "Files and backups",
        &["files_", "offload_", "backup", "raft_backups_"],
    ),
    ("etcd API", &["etcd_"]),
    ("ZODB", &["objects_"]),
    ("HTTP API", &["http_", "refused_sign_ins_"]),
    (
        "Writes and reads",
        &[
            "raft_proposal",
            "raft_submissions_",
            "raft_in_flight_",
            "raft_write",
            "raft_read",
            "raft_vouching_",
        ],
    ),
    (
        "Raft log and state",
        &[
            "raft_log_",
            "raft_first_log_",
            "raft_last_log_",
            "raft_committed_",
            "raft_appl",
            "raft_state_",
        ],
    ),
    ("Snapshots and disk space", &["raft_snapshot", "raft_disk_"]),
    ("Members and elections", &["raft_"]),
];

#[test]
fn metrics_reference_is_current() {
    let mut metrics = scrape_all();
    let mut page = Page::new(INTRODUCTION);
    page.add(GROUPS.map(|(heading, _)| link(heading)).join(" · "));
    for (heading, prefixes) in GROUPS {
        let rows = metrics.extract_if(.., |name, _| {
            prefixes
                .iter()
                .any(|prefix| name.starts_with(&format!("onward_{prefix}")))
        });
        page.add(format!("## {heading}"));
        page.table(
            ["Metric", "Type", "Labels", "Description"],
            rows.map(|(_, row)| row),
        );
    }
    assert!(metrics.is_empty(), "add {:?} to GROUPS", metrics.keys());
    page.check("docs/reference/metrics.md");
}

/// Returns a table row for each metric. Fails if a metric in the source code never appears.
fn scrape_all() -> BTreeMap<String, [String; 4]> {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = cluster_with_every_feature(dir.path());
    let node = &cluster.nodes[0];
    let (_, dns_port) = node.dns.rsplit_once(':').expect("a port");
    // ZEO's health check opens every storage, as a client would.
    let mut zeo = TcpStream::connect(&node.zeo).expect("a ZEO connection");
    zeo.write_all(b"\0\0\0\x04ruok").expect("the request is sent");
    let members = cluster
        .http
        .post(format!("http://{}/v3/cluster/member/list", node.etcd));
    members.send().expect("a response");

    let [closed] = crate::support::free_ports();
    cluster.ok(&["log-drain", "set", "logs", "--url", &format!("http://{closed}")]);
    let mut missing = names_in_source();
    // Replicas take long to start, so their own test checks these.
    let mut metrics = BTreeMap::from_iter(crate::addons::replicas::METRICS.into_iter().filter_map(parse));
    let deadline = Instant::now() + TIMEOUT;
    while !missing.is_empty() {
        assert!(
            Instant::now() < deadline,
            "no server reports {missing:?}; use their features in this test"
        );
        ask_through(&cluster, node, "web");
        let through_agent = cluster.http.get(format!("http://{}", cluster.agents[0].ingress));
        through_agent
            .header("Host", "web.test")
            .send()
            .expect("the agent responds");
        // This also refreshes the servers' copies of the agent's metrics.
        cluster
            .http
            .get(format!("{}/v1/app-figures", node.http))
            .send()
            .expect("the metrics of apps");
        dig(dns_port, &["onward.internal", "SOA"]);
        std::thread::sleep(Duration::from_millis(200));
        for node in &cluster.nodes {
            let response = cluster.http.get(format!("{}/metrics", node.http)).send();
            let text = response
                .and_then(|response| response.text())
                .expect("the metrics");
            metrics.extend(text.split("# HELP ").filter_map(parse));
        }
        missing.retain(|name| !metrics.contains_key(name));
    }
    metrics
}

fn cluster_with_every_feature(dir: &Path) -> Cluster {
    let certificate = dir.join("zeo.pem");
    let key = dir.join("zeo.key");
    let mut request = words("req -x509 -newkey rsa:2048 -nodes -subj /CN=zeo -days 90");
    request.extend(["-out", path(&certificate), "-keyout", path(&key)]);
    let (succeeded, output) = told("openssl", &request);
    assert!(succeeded, "{output}");

    // The first node gets no certificate, so that its ZEO port accepts plain TCP.
    let cluster = Cluster::start_with_agents(3, 1);
    let plain = format!("\"{}\"", cluster.nodes[0].zeo);
    let tls = format!("[zeo]\ncertificate = {certificate:?}\nkey = {key:?}\n");
    let cluster = cluster.restart_with(|text| {
        if text.contains(&plain) {
            text.to_owned()
        } else {
            text.replace("[zeo]\n", &tls)
        }
    });

    let backups = format!("backup.directory={}", dir.display());
    cluster.ok(&["settings", "set", &backups, "backup.interval_s=3600"]);
    cluster.ok(&words(
        "settings set dhcp.pools=10.9.0.5-10.9.0.9 files.quota_mib=99 apps.run_on_servers=true",
    ));
    cluster.ok(&words("object storage set main --quota-mib 9"));
    cluster.ok(&words("node pool set burst --provider none --max 1 --wait 0"));

    let source = tempfile::tempdir().expect("a directory");
    write(source.path(), "app.py", include_str!("../running/app.py"));
    write(source.path(), "version", "one");
    let app = "kind: app\nname: web\nspec: {archive: web.tar.gz, run: exec python3 app.py, replicas: 4, jobs: {noop: {run: exit}}, routes: [{host: web.test}]}";
    cluster.ok(&["apply", "-f", &cluster.file("web.yaml", app)]);
    cluster.ok(&["deploy", "web", "--from", path(source.path())]);
    cluster.ok(&words("job enqueue web noop"));
    cluster.ok(&words("addon add shop postgres"));
    cluster.ok(&words("addon backup shop postgres"));
    cluster.ok(&words("addon verify shop postgres"));
    cluster.ok(&words("addon add shop s3"));
    cluster
}

/// The string literals that start with `onward_` in the files that produce metric readings.
fn names_in_source() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (file, text) in crate::tidy::all_sources() {
        let is_test = file.iter().any(|part| part.to_string_lossy().starts_with("test"));
        if !is_test && text.contains("Reading::") {
            names.extend(
                text.split('"')
                    .filter(|part| part.starts_with("onward_"))
                    .map(str::to_owned),
            );
        }
    }
    names
}

/// Parses the text after `# HELP ` into the metric's name and table row. Returns `None` if it has no series yet.
fn parse(family: &str) -> Option<(String, [String; 4])> {
    let mut lines = family.lines();
    let (name, help) = lines.next()?.split_once(' ')?;
    let (_, kind) = lines.next()?.rsplit_once(' ')?;
    let pairs = lines.next()?.split_once('{').map_or("", |(_, pairs)| pairs);
    let labels = pairs
        .split("\",")
        .filter_map(|pair| Some(pair.split_once('=')?.0));
    let labels = code_list(labels.filter(|label| *label != "le"));
    Some((
        name.to_owned(),
        [format!("`{name}`"), kind.to_owned(), labels, sentence(help)],
    ))
}
