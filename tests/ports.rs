//! Published ports: apps that speak something else than HTTP.

use crate::support::{Cluster, eventually, free_ports};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// Answers each line with the release that serves.
const SERVER: &str = "import os, socketserver\n\
    class Line(socketserver.StreamRequestHandler):\n    \
        def handle(self):\n        \
            for line in self.rfile:\n            \
                self.wfile.write(os.environ['ONWARD_RELEASE'].encode() + b' ' + line)\n\
    class Server(socketserver.ThreadingTCPServer):\n    \
        allow_reuse_address = True\n\
    Server((os.environ['HOST'], int(os.environ['PORT'])), Line).serve_forever()\n";

fn ask(stream: &mut TcpStream, line: &str) -> std::io::Result<String> {
    stream.write_all(line.as_bytes())?;
    let mut answer = vec![0; line.len() + 2];
    stream.read_exact(&mut answer)?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

fn connect(address: SocketAddr) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(20)))?;
    Ok(stream)
}

#[test]
fn connections_reach_a_copy_and_outlast_a_deploy() {
    let cluster = Cluster::start(3);
    let folder = tempfile::tempdir().expect("a directory");
    std::fs::write(folder.path().join("server.py"), SERVER).expect("writable");
    let path = folder.path().to_str().expect("UTF-8");
    let [address] = free_ports();
    let port = address.port().to_string();
    cluster.ok(&[
        "app",
        "set",
        "lines",
        "--archive",
        "lines.tar.gz",
        "--run",
        "exec python3 server.py",
        "--tcp",
        "--publish",
        &port,
        "--replicas",
        "2",
    ]);
    cluster.ok(&["deploy", "lines", "--from", path]);
    let mut first = None;
    eventually("the port leads to a copy", || {
        first = connect(address).ok();
        first
            .as_mut()
            .is_some_and(|stream| ask(stream, "a\n").is_ok_and(|said| said == "1 a\n"))
    });
    let mut first = first.expect("it is connected");

    // The old release keeps the connections that it has; new ones go to the new release.
    let deploy = std::thread::scope(|scope| {
        let deploy = scope.spawn(|| cluster.cli(&["deploy", "lines", "--from", path]));
        eventually("the second release is reached", || {
            connect(address).is_ok_and(|mut stream| ask(&mut stream, "b\n").is_ok_and(|said| said == "2 b\n"))
        });
        assert_eq!(ask(&mut first, "c\n").expect("it is still there"), "1 c\n");
        drop(first);
        deploy.join().expect("does not panic")
    });
    assert!(deploy.status.success());

    cluster.ok(&["settings", "set", "ingress.ports="]);
    eventually("the site lets no app have a port", || connect(address).is_err());
    cluster.ok(&["settings", "reset", "ingress.ports"]);

    let taken = cluster.cli(&[
        "app",
        "set",
        "other",
        "--archive",
        "x",
        "--run",
        "true",
        "--publish",
        &port,
    ]);
    assert!(String::from_utf8_lossy(&taken.stderr).contains("belongs to app `lines`"));
    // On one machine one node has the port, and another one takes it over.
    let apps = cluster.ok(&["app", "instances", "lines", "-o", "json"]);
    assert!(apps.contains("active"), "{apps}");
    let (gone, stay) = (cluster.nodes[0].id, cluster.nodes[1].id);
    cluster.kill(gone);
    eventually(
        &format!("the port is served without node {gone}, as by node {stay}"),
        || connect(address).is_ok_and(|mut stream| ask(&mut stream, "d\n").is_ok_and(|said| said == "2 d\n")),
    );
}
