//! Streams that one node relays to an app on another: slow readers, and a node that hangs.

use crate::running::{Source, copies, declare};
use crate::support::{Cluster, TIMEOUT, eventually, signal};
use nix::sys::signal::Signal;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

/// More than the socket buffers on the way hold.
const BYTES: u64 = 40_000_000;
/// Twice the time after which a connection between nodes counts as dead.
const PAUSE: Duration = Duration::from_secs(6);

const APP: &str = "
import http.server, os, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        while self.path == '/endless':
            self.wfile.write(b'x' * 1000000)
        self.wfile.write(b'x' * int(self.path[1:] or 0))
    def do_PUT(self):
        time.sleep(int(self.path[1:]))
        received = len(self.rfile.read(int(self.headers['Content-Length'])))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'%d' % received)
http.server.ThreadingHTTPServer((os.environ['HOST'], int(os.environ['PORT'])), Handler).serve_forever()
";

/// Deploys the app, and returns its node.
fn deploy(cluster: &Cluster) -> u64 {
    let source = Source::new();
    source.write("app.py", APP);
    declare(cluster, "files", &["run: exec python3 app.py"]);
    source.deploy(cluster, "files");
    copies(cluster, "files", "web")[0]["node"]
        .as_u64()
        .expect("a node")
}

/// Sends the head of a request, once this ingress routes to the app.
fn request(cluster: &Cluster, ingress: &str, line: &str, body_bytes: u64) -> TcpStream {
    eventually("the ingress routes to the app", || {
        let request = cluster.http.get(format!("http://{ingress}/"));
        let response = request.header("Host", "files.test").send();
        response.is_ok_and(|response| response.status() == 200)
    });
    let mut stream = TcpStream::connect(ingress).expect("it connects");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    let head = format!("{line} HTTP/1.0\r\nHost: files.test\r\nContent-Length: {body_bytes}\r\n\r\n");
    stream.write_all(head.as_bytes()).expect("it reads");
    stream
}

fn body(mut stream: TcpStream) -> String {
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a complete response");
    let (_, body) = response.split_once("\r\n\r\n").expect("a body");
    body.to_owned()
}

fn transfer_with_pauses(cluster: &Cluster, ingresses: &[&str]) {
    thread::scope(|scope| {
        for ingress in ingresses {
            scope.spawn(move || {
                let download = request(cluster, ingress, &format!("GET /{BYTES}"), 0);
                thread::sleep(PAUSE);
                assert_eq!(body(download).len() as u64, BYTES, "download through {ingress}");
            });
            scope.spawn(move || {
                let mut upload = request(cluster, ingress, &format!("PUT /{}", PAUSE.as_secs()), BYTES);
                io::copy(&mut io::repeat(b'x').take(BYTES), &mut upload).expect("all is sent");
                assert_eq!(body(upload), BYTES.to_string(), "upload through {ingress}");
            });
        }
    });
}

#[test]
fn a_reader_may_pause_between_servers() {
    let cluster = Cluster::start(3);
    let home = deploy(&cluster);
    transfer_with_pauses(&cluster, &[&cluster.others(home)[0].ingress]);
}

#[test]
fn a_reader_may_pause_between_an_agent_and_other_nodes() {
    let cluster = Cluster::start_with_agents(2, 2);
    let home = deploy(&cluster);
    let other = cluster.agents.iter().find(|agent| agent.id != home);
    let other = other.expect("two agents");
    let ingresses = [
        &cluster.nodes[0].ingress,
        &cluster.nodes[1].ingress,
        &other.ingress,
    ];
    transfer_with_pauses(&cluster, &ingresses.map(String::as_str));
}

#[test]
fn a_download_ends_when_the_node_of_its_app_hangs() {
    let cluster = Cluster::start(3);
    let home = deploy(&cluster);
    let mut download = request(&cluster, &cluster.others(home)[0].ingress, "GET /endless", 0);
    download.read_exact(&mut [0; 1000]).expect("it has begun");
    signal(cluster.node(home).pid, Signal::SIGSTOP);
    let end = io::copy(&mut download, &mut io::sink());
    signal(cluster.node(home).pid, Signal::SIGCONT);
    let timed_out = end.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
    assert!(!timed_out, "the connection is still open");
}
