//! Hooks and pushes that would take unbounded memory or disk space, against a real server whose memory is capped and measured.

use super::Clone;
use crate::running::told;
use crate::support::Cluster;
use crate::support::command::{run, said};
use std::io::Write;
use std::net::TcpStream;
use std::process::Command;

fn peak_memory_mib(cluster: &Cluster) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", cluster.nodes[0].pid)).expect("it runs");
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next());
    kib.expect("a peak").parse::<u64>().expect("a number") >> 10
}

#[test]
fn stalled_hooks_and_huge_trees_take_little_memory_and_block_nothing() {
    let cluster = Cluster::start(1);
    let address = cluster.nodes[0].http.trim_start_matches("http://");
    cluster.nodes[0].cap_memory(512 << 20);
    let before = peak_memory_mib(&cluster);

    // Together these are more than the memory for all bodies. Each is one byte short.
    let body = vec![b' '; (6 << 20) - 1];
    let head = format!(
        "POST /v1/apps/none/hook HTTP/1.1\r\nHost: {address}\r\nContent-Length: {}\r\n\r\n",
        6 << 20
    );
    let stall = |_| {
        let mut stream = TcpStream::connect(address).expect("it listens");
        // The server may already have closed a connection that timed out.
        let _ = stream
            .write_all(head.as_bytes())
            .and_then(|()| stream.write_all(&body));
        stream
    };
    let stalled = Vec::from_iter((0..43).map(stall));
    told(&cluster, "kv put written yes");
    drop(stalled);

    // A few kilobytes that describe 10^12 files.
    let clone = Clone::new();
    let mut entry = format!("100644 blob {}", clone.git("rev-parse HEAD:version").trim());
    let mut tree = String::new();
    for _ in 0..6 {
        let listing = String::from_iter((0..100).map(|number| format!("{entry}\t{number}\n")));
        let made = run(
            Command::new("git").arg("mktree").current_dir(clone.path()),
            &listing,
        );
        tree = said(&made).trim().to_owned();
        entry = format!("040000 tree {tree}");
    }
    let commit = clone.git(&format!(
        "-c user.name=test -c user.email=test@onward.test commit-tree -m huge {tree}"
    ));
    let push = format!("push http://{address}/git/huge {}:refs/heads/main", commit.trim());
    clone.refused(&push, "maximum 200000 files");

    let growth = peak_memory_mib(&cluster) - before;
    assert!(growth < 160, "the peak grew by {growth} MiB");
}
