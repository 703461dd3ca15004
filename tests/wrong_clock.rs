//! Wrong clocks raise alarms, and DNSSEC signatures recover from them.

use crate::support::clock::Clock;
use crate::support::command::words;
use crate::support::peers::dig;
use crate::support::{Cluster, eventually};
use chrono::Utc;

const ZONE: &str = "$TTL 1h\n@ SOA ns1 root 1 1h 15m 2w 5m\n@ NS ns1\nns1 A 127.0.0.1\nwww A 192.0.2.80\n";

fn status(cluster: &Cluster) -> String {
    String::from_utf8_lossy(&cluster.cli(&words("status -o json")).stdout).into_owned()
}

/// Whether the zone's signatures are valid by the real time; `None` if the server returns none.
fn is_valid(cluster: &Cluster) -> Option<bool> {
    let port = cluster.nodes[0].dns.rsplit(':').next().expect("a port");
    let answer = dig(port, &["+dnssec", "www.example.test"]);
    let signature = words(answer.lines().find(|line| line.starts_with("A "))?);
    let now = Utc::now().format("%Y%m%d%H%M%S").to_string();
    Some((signature[5]..=signature[4]).contains(&now.as_str()))
}

#[test]
fn signatures_become_valid_again_when_the_clock_of_the_only_server_is_corrected() {
    let clock = Clock::new();
    let cluster = Cluster::start_with_keys_and(1, &clock.environment());
    cluster.ok(&[
        "dns",
        "zone",
        "import",
        "example.test",
        &cluster.file("zone", ZONE),
    ]);
    clock.advance(&cluster, 30 * 24);
    cluster.ok(&words("dns zone sign example.test"));
    assert_eq!(is_valid(&cluster), Some(false));

    clock.set("+0");
    eventually("there is an alarm", || {
        status(&cluster).contains("ahead of the servers' clocks (by 30 days)")
    });
    eventually("the signatures are valid", || is_valid(&cluster) == Some(true));
    cluster.ok(&words("dns zone rollover example.test"));
    assert_eq!(is_valid(&cluster), Some(true));
}

#[test]
fn one_wrong_clock_is_an_alarm_until_it_is_corrected() {
    let clock = Clock::new();
    clock.set("-1h");
    let cluster = Cluster::start(3);
    let follower = cluster.others(cluster.leader())[0].id;
    cluster.kill(follower);
    let _follower = cluster.revive_with(follower, &clock.environment());
    let alarm = format!("the clock on node {follower} is wrong (60 minutes behind");
    eventually("there is an alarm", || status(&cluster).contains(&alarm));
    clock.set("+0");
    eventually("the alarm has ended", || {
        let status = status(&cluster);
        status.contains("\"alarms\"") && !status.contains("the clock on node")
    });
}
