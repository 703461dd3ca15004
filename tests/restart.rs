//! A node under a service manager: its sockets are kept while it starts anew, so that nobody is refused.

use crate::deployments::{Repository, declare};
use crate::support::{Cluster, ONWARD, eventually, http_builder, signal};
use nix::sys::signal::Signal;
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Emulates systemd for a service with `Type=notify` and `FileDescriptorStoreMax=`: it keeps the sockets that the
/// service sends, and hands them to the next process. Each line that it reads is a restart, and it says when the
/// service is ready.
const MANAGER: &str = r#"
import fcntl, os, socket, subprocess, sys

path, command, kept = sys.argv[1], sys.argv[2:], {}
notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
notify.bind(path)


def start():
    def hand_over():
        high = [fcntl.fcntl(fd, fcntl.F_DUPFD, 100) for fd in kept.values()]
        for place, fd in enumerate(high):
            os.dup2(fd, 3 + place)
            os.close(fd)

    env = dict(os.environ, NOTIFY_SOCKET=path, LISTEN_FDS=str(len(kept)), LISTEN_FDNAMES=':'.join(kept))
    shell = ['sh', '-c', 'LISTEN_PID=$$ exec "$@"', 'sh']
    return subprocess.Popen(shell + command, env=env, preexec_fn=hand_over, close_fds=False)


def hear(word):
    while True:
        text, fds, _, _ = socket.recv_fds(notify, 4096, 8)
        said = dict(line.split('=', 1) for line in text.decode().splitlines())
        if 'FDSTORE' in said:
            kept[said['FDNAME']] = fds[0]
            os.set_inheritable(fds[0], False)
        if word in said:
            return


while True:
    service = start()
    hear('READY')
    print('ready', ' '.join(kept), flush=True)
    line = sys.stdin.readline()
    service.terminate()
    hear('STOPPING')
    if service.wait() or not line:
        sys.exit(service.returncode)
"#;

/// The manager's output when it keeps all sockets.
const KEPT: &str = "ready http.listen ingress.listen ingress.listen_tls\n";

struct Manager(Child);

impl Manager {
    /// Has a service manager run the node of this configuration.
    fn run(folder: &Path) -> Manager {
        let log = std::fs::File::options()
            .append(true)
            .open(folder.join("onward.log"))
            .expect("a log");
        let child = Command::new("python3")
            .args(["-c", MANAGER])
            .arg(folder.join("notify"))
            .args([ONWARD, "serve", "--exit-with-parent", "--config"])
            .arg(folder.join("onward.toml"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .expect("python3 is installed");
        Manager(child)
    }

    /// Waits until the node says that it is ready; the sockets that are kept for it.
    fn ready(&mut self) -> String {
        let mut line = String::new();
        let said = self.0.stdout.as_mut().expect("piped");
        // The manager prints one line at a time, and none before the next restart.
        BufReader::new(said).read_line(&mut line).expect("a line");
        line
    }

    fn restart(&mut self) {
        let asks = self.0.stdin.as_mut().expect("piped");
        asks.write_all(b"restart\n").expect("it hears");
    }
}

impl Drop for Manager {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        let _ = self.0.wait();
    }
}

#[test]
fn a_restart_refuses_nobody_and_leaves_apps_alone() {
    let cluster = Cluster::start(1);
    let node = cluster.nodes[0].clone();
    signal(node.pid, Signal::SIGTERM);
    cluster.wait_for_end(node.id);
    let mut manager = Manager::run(&node.dir);
    assert_eq!(manager.ready(), KEPT);
    // From here on the node has sockets that it did not open itself.
    manager.restart();
    assert_eq!(manager.ready(), KEPT);
    let sources = tempfile::tempdir().expect("a directory");
    let repository = Repository::create(sources.path());
    declare(&cluster, &repository);
    cluster.ok(&["deploy", "web", "--ref", "main"]);
    let instance = || {
        let page = cluster.ok(&["app", "instances", "web", "-o", "json"]);
        let page: serde_json::Value = serde_json::from_str(&page).expect("JSON");
        page["items"][0]["pid"].clone()
    };
    let before = instance();
    let stop = Arc::new(AtomicBool::new(false));
    let served = Arc::new(AtomicU64::new(0));
    // Clients that keep their connection and others that do not, of the app and of the API.
    let clients: Vec<_> = [
        (&node.ingress, true),
        (&node.ingress, false),
        (&node.http.replace("http://", ""), false),
    ]
    .into_iter()
    .map(|(address, keeps)| {
        let (stop, served) = (Arc::clone(&stop), Arc::clone(&served));
        let url = format!("http://{address}/healthz");
        let http = http_builder().pool_max_idle_per_host(usize::from(keeps));
        let http = http.build().expect("a client");
        std::thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                let answer = http.get(&url).header("Host", "web.test").send();
                let answer = answer.unwrap_or_else(|error| panic!("{url}: {error:?}"));
                assert!(answer.status().is_success(), "{url}: {}", answer.status());
                served.fetch_add(1, Ordering::Relaxed);
            }
        })
    })
    .collect();
    for _ in 0..3 {
        let before = served.load(Ordering::Relaxed);
        eventually("requests are served", || {
            served.load(Ordering::Relaxed) > before + 100
        });
        manager.restart();
        assert_eq!(manager.ready(), KEPT);
    }
    stop.store(true, Ordering::Relaxed);
    for client in clients {
        client.join().expect("no request fails");
    }
    assert_eq!(instance(), before);
    drop(manager);
    // Apps live on, and must not have the sockets: nobody would answer there.
    let refused = TcpStream::connect(&node.ingress).expect_err("nobody listens");
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
}
