//! Apps that reach each other by name, and developers who reach them from their machines.

use super::{RUN, Source, alarms, answers, declare, told};
use crate::support::engine::Engine;
use crate::support::{Cluster, ONWARD, Process, eventually, free_ports};
use std::net::TcpListener;
use std::process::Command;

/// Prints what the URL in its first argument has.
const FETCH: &str =
    "python3 -c 'import sys, urllib.request as it; print(it.urlopen(sys.argv[1]).read().decode())'";

fn fetched(cluster: &Cluster, app: &str, command: &str, text: &str) {
    eventually(&format!("`{command}` gives {text} to {app}"), || {
        let output = cluster.cli(&["exec", app, "--", "sh", "-c", command]);
        String::from_utf8_lossy(&output.stdout).trim() == text
    });
}

#[test]
fn processes_and_containers_reach_each_other_on_every_node() {
    let engine = Engine::start();
    engine.make_image("shop:1", "of a container");
    let (cluster, source) = (
        Cluster::start_with(3, &[("DOCKER_HOST", &engine.host())]),
        Source::new(),
    );
    for (node, label) in cluster.nodes.iter().zip(["a", "b", "c"]) {
        told(&cluster, &format!("node label {} place={label}", node.id));
    }
    declare(
        &cluster,
        "db",
        &[RUN, "env: {GREETING: rows}", "placement: {selector: place=a}"],
    );
    source.deploy(&cluster, "db");
    declare(&cluster, "web", &[RUN, "placement: {selector: place=b}"]);
    source.deploy(&cluster, "web");
    answers(&cluster, "web/env/DB_HOST", "db.internal");
    fetched(
        &cluster,
        "web",
        &format!("{FETCH} http://db.internal:$DB_PORT/"),
        "one rows",
    );

    told(&cluster, "app set box --image shop:1 --tcp --on place=c");
    told(&cluster, "deploy box");
    fetched(
        &cluster,
        "box",
        "busybox wget -qO- http://db.internal:$DB_PORT/",
        "one rows",
    );
    // An app that came later, at the port of its container.
    fetched(
        &cluster,
        "web",
        &format!("{FETCH} http://box.internal:8000/"),
        "of a container",
    );
    told(&cluster, "app set db GREETING=columns");
    fetched(
        &cluster,
        "box",
        "busybox wget -qO- http://$DB_HOST:$DB_PORT/",
        "one columns",
    );

    // A name leads only to the ports of its own app, although `box` has the port that `twin` wants too.
    told(&cluster, "app set twin --image shop:1 --tcp --on place=c");
    told(&cluster, "deploy twin");
    for (app, fetch) in [("web", FETCH), ("twin", "busybox wget -qO-")] {
        let run = |url: &str| cluster.cli(&["run", app, "--", "sh", "-c", &format!("{fetch} {url}")]);
        eventually("`twin` is reachable", || {
            run("http://twin.internal:$TWIN_PORT/").status.success()
        });
        assert!(run("http://box.internal:8000/").status.success(), "{app}");
        for url in ["http://twin.internal:8000/", "http://box.internal:$DB_PORT/"] {
            assert!(!run(url).status.success(), "{app}: {url}");
        }
    }

    let refusal = cluster.refusal(&["app", "set", "onward", "--image", "shop:1"]);
    assert!(refusal.contains("onward.internal"), "{refusal}");
}

#[test]
fn a_proxy_leads_to_an_app_and_a_port_that_is_taken_is_an_alarm() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    declare(&cluster, "db", &[RUN]);
    source.deploy(&cluster, "db");
    let [near, published] = free_ports();
    let mut proxy = Command::new(ONWARD);
    proxy
        .env("ONWARD_SERVER", cluster.servers())
        .args(["proxy", "db", &near.port().to_string()]);
    let _proxy = Process::of(proxy.spawn().expect("the CLI runs"));
    let is_reached = |address| {
        let answer = cluster.http.get(format!("http://{address}/")).send();
        answer
            .and_then(|answer| answer.text())
            .is_ok_and(|text| text == "one -")
    };
    eventually("the proxy leads to it", || is_reached(near));

    let other = TcpListener::bind(published).expect("a free port");
    let port = published.port().to_string();
    let publish = [
        "app",
        "set",
        "db",
        "--publish",
        &port,
        "--publish-at",
        "127.0.0.1",
    ];
    eventually("publishing a port that is in use fails", || {
        !cluster.cli(&publish).status.success()
    });
    eventually("the alarm names the address", || {
        alarms(&cluster).contains(&published.to_string())
    });
    drop(other);
    eventually("the port is the app's", || {
        is_reached(published) && !alarms(&cluster).contains("`db`")
    });
    assert!(told(&cluster, "app get db").contains(&published.to_string()));
}
