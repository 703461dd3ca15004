//! Rules for ports and directories that the ingress does not own. These tests must run as root.

use super::{STRANGER, becomes};
use crate::running::{RUN, Source, copies, told};
use crate::support::command::{run, said};
use crate::support::engine::Engine;
use crate::support::{Cluster, Process, eventually, free_ports};
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::Duration;

#[test]
fn ingress_rules_cover_the_directories_and_udp_ports_of_a_container() {
    let engine = Engine::start();
    let source = tempfile::tempdir().expect("a directory");
    Engine::write_source(source.path(), "from the image");
    // BusyBox has no UDP server.
    let add_socat = r"mkdir root && (which socat; ldd $(which socat) | grep -o '/[^ ]*') | xargs cp -L --parents -t root &&
        echo 'COPY root /' >>Dockerfile";
    said(&run(
        Command::new("sh")
            .args(["-c", add_socat])
            .current_dir(source.path()),
        "",
    ));
    engine.build("shop:1", source.path());
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    let [udp] = free_ports();
    let lines = [
        "kind: app\nname: shop\nspec:",
        "image: shop:1",
        "routes: [{host: shop.test}]",
        "volumes: {uploads: /uploads}",
        "run: echo uploaded >/uploads/a.txt; socat UDP4-RECVFROM:5300,fork PIPE & exec httpd -f -p 8000 -h /www",
        &format!(
            "container: {{udp_ports: [{{listen: {}, port: 5300}}]}}",
            udp.port()
        ),
        "ingress: {/: {allow_from: [127.0.0.1]}, /built: {serve: /www}, /media: {serve: uploads}}",
    ];
    cluster.ok(&["apply", "-f", &cluster.file("shop.yaml", &lines.join("\n  "))]);
    cluster.ok(&["deploy", "shop"]);
    becomes(
        &cluster,
        "shop.test/built/index.html",
        &[],
        &["text/html", "nosniff", "from the image"],
    );
    becomes(&cluster, "shop.test/media/a.txt", &[], &["uploaded"]);

    let answers = |client: &str| {
        let socket = UdpSocket::bind((client, 0)).expect("a socket");
        socket
            .set_read_timeout(Some(Duration::from_millis(500)))
            .expect("a timeout");
        socket
            .send_to(b"ping", udp)
            .and_then(|_| socket.recv(&mut [0; 4]))
            .is_ok()
    };
    eventually("the allowed client gets a response", || answers("127.0.0.1"));
    assert!(!answers(STRANGER));
    told(&cluster, &format!("app set shop --allow-from {STRANGER}"));
    eventually("the lists have changed places", || {
        answers(STRANGER) && !answers("127.0.0.1")
    });
    told(&cluster, "app set shop --allow-from any");
    eventually("everybody gets a response", || answers("127.0.0.1"));
}

fn shell(script: &str) -> bool {
    run(Command::new("sh").args(["-c", script]), "").status.success()
}

#[test]
fn the_port_of_a_running_process_is_filtered_or_closed() {
    let neighbor = Process::of(
        Command::new("unshare")
            .args(["--net", "sleep", "3600"])
            .spawn()
            .expect("it runs"),
    );
    let pid = neighbor.id();
    eventually("the neighbor has its own network", || {
        shell(&format!("! [ /proc/{pid}/ns/net -ef /proc/self/ns/net ]"))
    });
    assert!(shell(&format!(
        "ip link add here type veth peer name there netns {pid} && ip address add 10.99.0.1/24 dev here && ip link set here up &&
        nsenter -n -t {pid} sh -c 'ip address add 10.99.0.2/24 dev there && ip link set there up'"
    )));
    let programs = tempfile::tempdir().expect("a directory");
    let path = format!(
        "{}:{}",
        programs.path().display(),
        std::env::var("PATH").expect("is set")
    );
    let cluster = Cluster::start_with(1, &[("PATH", &path)])
        .restart_with(|text| text.replace("[ingress]", "[ingress]\ninstance_address = \"10.99.0.1\""));
    let manifest = format!("kind: app\nname: db\nspec:\n  archive: db.tar.gz\n  protocol: tcp\n  {RUN}");
    cluster.ok(&["apply", "-f", &cluster.file("db.yaml", &manifest)]);
    Source::new().deploy(&cluster, "db");
    let is_reached = || {
        let replicas = copies(&cluster, "db", "web");
        let port = replicas.first().and_then(|it| it["port"].as_u64()).unwrap_or(1);
        shell(&format!(
            "nsenter -n -t {pid} curl -sf --noproxy '*' -m 1 http://10.99.0.1:{port}/"
        ))
    };
    eventually("the neighbor reaches the replica", is_reached);
    told(&cluster, "app set db --allow-from 10.99.0.3");
    eventually("the neighbor is kept out", || !is_reached());
    told(&cluster, "app set db --allow-from 10.99.0.2");
    eventually("the neighbor is allowed", is_reached);

    let nft = programs.path().join("nft");
    std::fs::write(&nft, "#!/bin/sh\necho 'no such family' >&2; exit 1").expect("writable");
    std::fs::set_permissions(&nft, PermissionsExt::from_mode(0o755)).expect("writable");
    told(&cluster, "app set db --allow-from 10.99.0.3");
    eventually("the replica is replaced by one on loopback", || {
        copies(&cluster, "db", "web")
            .iter()
            .any(|it| it["address"] == "127.0.0.1")
    });
    assert!(!is_reached());
}
