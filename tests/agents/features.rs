//! What works on a server works on an agent.

use super::{get, nodes_of};
use crate::pushes::Clone;
use crate::running::{RUN, Source, answers, ask, copies, declare, home, json, told};
use crate::support::{Cluster, ONWARD, Process, eventually, free_ports, http_builder};
use std::process::Command;

#[test]
fn a_pushed_app_is_built_served_and_inspected_on_agents() {
    let cluster = Cluster::start_with_agents(3, 2);
    let [builder, other] = [&cluster.agents[0], &cluster.agents[1]];
    told(&cluster, &format!("node set {} --builder false", other.id));
    cluster.ok(&[
        "secret",
        "put",
        "greeting",
        "--file",
        &cluster.file("greeting", "hello"),
    ]);
    told(
        &cluster,
        "app set web --repository onward:web --route web.test --replicas 2 --secret GREETING=greeting",
    );
    let clone = Clone::new();
    clone.git(&format!("push {}/git/web main", cluster.nodes[0].http));
    assert_eq!(nodes_of(&cluster, "web"), [builder.id, other.id]);
    assert_eq!(json(&cluster, "build list web")["items"][0]["node"], builder.id);
    answers(&cluster, "web", "one hello");
    eventually("the agent's ingress has the route", || {
        get(&cluster, other, "web").as_deref() == Some("one hello")
    });

    // Each server reaches each agent, wherever its session is.
    get(&cluster, builder, "web/say/word");
    for server in &cluster.nodes {
        let via = format!("--server {}", server.http);
        eventually("the log has the line", || {
            told(&cluster, &format!("logs web {via}")).contains("out word")
        });
        for replica in copies(&cluster, "web", "web") {
            let exec = format!(
                "exec web {via} --instance {} -- printenv GREETING",
                replica["instance"]
            );
            assert_eq!(told(&cluster, &exec).trim(), "hello");
        }
    }
    assert!(told(&cluster, "run web -- cat version").contains("one"));
    eventually("the metrics include the agents", || {
        let figures = cluster
            .http
            .get(format!("{}/v1/app-figures", cluster.nodes[1].http))
            .send();
        let figures: serde_json::Value = figures.and_then(|it| it.json()).expect("JSON");
        figures["apps"]["web"]["memory_bytes"].as_u64() > Some(0)
    });

    let ca = std::fs::read_to_string(cluster.nodes[0].dir.join("data/keys/api.pem")).expect("the CA");
    let ca = reqwest::Certificate::from_pem(ca.as_bytes()).expect("a certificate");
    let address: std::net::SocketAddr = other.ingress_tls.parse().expect("an address");
    let https = http_builder()
        .tls_certs_only([ca])
        .resolve("web.test", address)
        .resolve("localhost", address);
    let https = https.build().expect("a client");
    let secure = |host: &str| https.get(format!("https://{host}:{}/", address.port())).send();
    assert_eq!(
        secure("web.test").and_then(|it| it.text()).expect("HTTPS works"),
        "one hello"
    );
    assert!(
        secure("localhost").is_err(),
        "an agent must not have a certificate that the API could present"
    );

    told(&cluster, &format!("node drain {}", builder.id));
    assert_eq!(nodes_of(&cluster, "web"), [other.id, other.id]);

    // A server builds, and the agent runs the release command.
    told(&cluster, &format!("node set {} --builder false", builder.id));
    let changes = ["--build", "echo compiling", "--before", "echo migrating"];
    cluster.ok(&[&["app", "set", "web", "--no-deploy"], &changes[..]].concat());
    cluster.ok(&["deploy", "web"]);
    assert_ne!(json(&cluster, "build list web")["items"][0]["node"], other.id);
    for command in ["logs web --build 2", "logs web --build 2 --follow"] {
        let log = told(&cluster, command);
        let lines = Vec::from_iter(
            log.split_whitespace()
                .filter(|it| ["compiling", "migrating"].contains(it)),
        );
        assert_eq!(lines, ["compiling", "migrating"], "{log}");
    }
}

#[test]
fn workers_jobs_private_names_and_data_work_on_agents() {
    let cluster = Cluster::start_with_agents(1, 2);
    let source = Source::new();
    declare(&cluster, "store", &[RUN]);
    source.deploy(&cluster, "store");
    ask(&cluster, "store/keep/first");
    let first = home(&cluster, "store");
    let second = cluster
        .agents
        .iter()
        .find(|agent| agent.id != first)
        .expect("two agents")
        .id;
    told(&cluster, &format!("node label {second} side=b"));

    source.write(
        "fetch.py",
        "import os, urllib.request\nprint(urllib.request.urlopen('http://%(STORE_HOST)s:%(STORE_PORT)s/kept' % os.environ).read())",
    );
    let lines = [
        RUN,
        "uses: [store]",
        "placement: {selector: side=b}",
        "processes: {worker: {run: exec sleep 1000}}",
        "jobs: {fetch: {run: python3 fetch.py}}",
    ];
    declare(&cluster, "client", &lines);
    source.deploy(&cluster, "client");
    assert_eq!(copies(&cluster, "client", "worker")[0]["node"], second);
    let said = told(&cluster, "job run client fetch");
    assert!(said.contains("first"), "{said}");

    told(&cluster, &format!("app move store {second}"));
    eventually("the data has moved", || nodes_of(&cluster, "store") == [second]);
    answers(&cluster, "store/kept", "first");

    // The agents stay connected when the cluster's key changes.
    told(&cluster, "secret rotate-key");
    told(&cluster, "app restart store");
    let [near] = free_ports();
    let mut proxy = Command::new(ONWARD);
    proxy
        .env("ONWARD_SERVER", cluster.servers())
        .args(["proxy", "store", &near.port().to_string()]);
    let _proxy = Process::of(proxy.spawn().expect("the CLI runs"));
    eventually("the proxy reaches the app", || {
        let response = cluster.http.get(format!("http://{near}/kept")).send();
        response
            .and_then(|it| it.text())
            .is_ok_and(|text| text == "first")
    });
}
