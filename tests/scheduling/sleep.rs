//! What wakes an app that is scaled to zero, and what keeps it awake.

use super::{is_asleep, wait_for_sleep};
use crate::running::{RUN, Source, ask, declare, json, told};
use crate::support::{Cluster, ONWARD, Process, eventually, free_ports};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};

const SLEEPS: &str = "scale: {min: 0, idle_s: 1}";

#[test]
fn routes_private_names_and_ports_wake_an_app_and_health_checks_do_not() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    let [published] = free_ports();
    declare(&cluster, "web", &[RUN, SLEEPS, "health: {http_path: /ready}"]);
    told(
        &cluster,
        &format!(
            "app set web --publish {} --publish-at 127.0.0.1",
            published.port()
        ),
    );
    source.deploy(&cluster, "web");
    declare(&cluster, "client", &[RUN]);
    source.deploy(&cluster, "client");

    wait_for_sleep(&cluster, "web");
    let check = cluster
        .http
        .get(format!("http://{}/ready", cluster.nodes[0].ingress))
        .header("Host", "web.test");
    let check = check.send().expect("a response");
    assert_eq!(
        (check.status().as_u16(), &check.headers()["onward-app-state"]),
        (200, &"asleep".parse().expect("a value"))
    );
    assert!(is_asleep(&cluster, "web"));
    assert_eq!(
        json(&cluster, "cluster status")["alarms"]
            .as_array()
            .map_or(0, Vec::len),
        0
    );
    assert!(told(&cluster, "app list").contains("asleep"));
    assert_eq!(ask(&cluster, "web"), "one -");

    wait_for_sleep(&cluster, "web");
    // An open connection would keep the app awake.
    let response = cluster
        .http
        .get(format!("http://{published}/"))
        .header("Connection", "close")
        .send();
    assert_eq!(
        response.and_then(|it| it.text()).expect("the app responds"),
        "one -"
    );

    wait_for_sleep(&cluster, "web");
    let fetch = "import os, urllib.request as it; print(it.urlopen('http://%(WEB_HOST)s:%(WEB_PORT)s/' % os.environ).read())";
    assert!(
        cluster
            .ok(&["exec", "client", "--", "python3", "-c", fetch])
            .contains("one -")
    );

    wait_for_sleep(&cluster, "web");
    assert_eq!(
        told(&cluster, "exec web -- cat version").lines().next(),
        Some("one")
    );
    let history = told(&cluster, "why app/web");
    assert_eq!(history.matches("reason=\"woken by").count(), 4, "{history}");
}

#[test]
fn websockets_streams_exec_and_jobs_keep_an_app_awake() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    let apps = ["socket", "stream", "shell", "batch", "control"];
    for app in apps {
        declare(
            &cluster,
            app,
            &[RUN, SLEEPS, "jobs: {wait: {run: exec sleep 1000}}"],
        );
        source.deploy(&cluster, app);
    }
    let mut socket = TcpStream::connect(&cluster.nodes[0].ingress).expect("the ingress listens");
    let upgrade = "GET / HTTP/1.1\r\nHost: socket.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
    socket.write_all(upgrade.as_bytes()).expect("writable");
    let mut status = String::new();
    BufReader::new(&socket)
        .read_line(&mut status)
        .expect("a response");
    assert!(status.contains("101"), "{status}");

    let stream = cluster
        .http
        .get(format!("http://{}/stream", cluster.nodes[0].ingress));
    let stream = stream.header("Host", "stream.test").send().expect("a response");
    assert_eq!(stream.status(), 200);

    let mut exec = Command::new(ONWARD);
    exec.env("ONWARD_SERVER", cluster.servers()).args([
        "exec",
        "shell",
        "--",
        "sh",
        "-c",
        "echo; exec sleep 1000",
    ]);
    let mut exec = exec
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the CLI runs");
    BufReader::new(exec.stdout.as_mut().expect("piped"))
        .read_line(&mut String::new())
        .expect("a line");
    let exec = Process::of(exec);

    told(&cluster, "job enqueue batch wait");
    eventually("the task runs", || {
        json(&cluster, "job tasks batch")["items"][0]["state"] == "running"
    });

    assert_eq!(ask(&cluster, "batch"), "one -");

    // The others would fall asleep before an app that was used after them.
    for _ in 0..2 {
        assert_eq!(ask(&cluster, "control"), "one -");
        wait_for_sleep(&cluster, "control");
    }
    assert_eq!(
        apps.map(|app| is_asleep(&cluster, app)),
        [false, false, false, false, true]
    );

    drop((socket, stream, exec));
    told(&cluster, "job cancel batch wait 1");
    for app in apps {
        wait_for_sleep(&cluster, app);
    }
}

#[test]
fn an_app_that_has_no_node_to_wake_on_raises_an_alarm() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    told(&cluster, "node label 1 pool=a");
    declare(&cluster, "web", &[RUN, SLEEPS]);
    told(&cluster, "app set web --node-selector pool=a");
    source.deploy(&cluster, "web");
    wait_for_sleep(&cluster, "web");
    told(&cluster, "node label 1 pool=b");

    let mut request = TcpStream::connect(&cluster.nodes[0].ingress).expect("the ingress listens");
    request
        .write_all(b"GET / HTTP/1.1\r\nHost: web.test\r\n\r\n")
        .expect("writable");
    let alarms = || json(&cluster, "cluster status")["alarms"].to_string();
    eventually("the alarm names the constraint", || {
        alarms().contains("labels do not match")
    });
    told(&cluster, "node label 1 pool=a");
    assert_eq!(ask(&cluster, "web"), "one -");
    eventually("the alarm ends", || !alarms().contains("labels do not match"));
}
