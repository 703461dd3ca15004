//! The long tests, on a Garage cluster that has lost one of its three servers.

#![expect(clippy::print_stdout, reason = "the tests print their measurements")]

use super::garage::Garage;
use super::{
    BUCKET, configure, disk_use, has_alarm, import, python, restore, wait_for, wait_until_offloaded,
};
use crate::objects;
use crate::support::alone::text;
use crate::support::{Cluster, Node, eventually};
use std::time::{Duration, Instant};

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn the_storage_tests_of_zodb_pass_on_offloaded_data() {
    let mut garage = Garage::start(BUCKET);
    garage.kill(2);
    let cluster = Cluster::start(3);
    configure(
        &cluster,
        &cluster.dir.path().join("keys.toml"),
        &garage.endpoint(),
        16,
    );
    let follower = cluster.others(cluster.leader())[0];
    let arguments = [
        "storage_tests",
        "--address",
        &follower.zeo,
        "--quick",
        "--jobs",
        "4",
    ];
    println!("{}", objects::run("offloaded.py", &follower.http, &arguments));
    let downloads = cluster.metric(follower, "onward_offload_download_seconds_count");
    println!("{downloads} downloads");
    assert!(downloads > 100.0);
    assert!(cluster.metric(follower, "onward_offload_read_failures_total") < 1.0);
}

/// With `ONWARD_OFFLOAD_MIB=2048`, prints the results in docs/benchmarks/operations.md. Needs 40 GiB of disk.
#[test]
#[ignore = "takes minutes: `make nightly`"]
fn a_database_ten_times_the_cache_is_imported_read_packed_and_restored() {
    let mib: u64 = std::env::var("ONWARD_OFFLOAD_MIB").map_or(512, |mib| mib.parse().unwrap());
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let mut began = Instant::now();
    let mut done = |step: &str| {
        println!(
            "{step}: {:.0?}",
            std::mem::replace(&mut began, Instant::now()).elapsed()
        );
    };
    let mut garage = Garage::start(BUCKET);
    garage.kill(2);
    let cluster = Cluster::start(3);
    let servers = cluster.servers();
    let largest = || {
        cluster
            .nodes
            .iter()
            .map(|node| disk_use(&node.dir.join("data")) >> 20)
            .max()
            .unwrap()
    };
    python(&["make", text(dir.path()), &mib.to_string()]);
    done("set-up");

    // Nothing is offloaded until the import is done, so that there is a disk use to compare with.
    cluster.ok(&["event", "retention", "--age", "10s"]);
    import(&cluster, dir.path());
    done("import");
    let before = largest();
    let follower = cluster.others(cluster.leader())[0];
    println!(
        "on the server\n{}",
        python(&["times", &follower.zeo, text(dir.path())])
    );
    configure(&cluster, &path("keys.toml"), &garage.endpoint(), mib / 10);
    wait_for(&servers, "offloading has begun", |status| {
        status.in_bucket.count > 20
    });
    let leader = cluster.leader();
    cluster.kill(leader);
    let _revived = cluster.revive(leader);
    let offloaded = wait_until_offloaded(&servers);
    done("offload");
    println!("{} MiB in the bucket", offloaded.in_bucket.bytes >> 20);

    // The cache takes a tenth, and the newest files of the Raft log take a constant amount.
    let limit = mib / 5 + 350;
    let deadline = Instant::now() + Duration::from_secs(300);
    while largest() > limit - mib / 10 {
        if Instant::now() > deadline {
            let parts = |node: &Node| {
                ["log", "state", "snap", "cache"]
                    .map(|part| (part, disk_use(&node.dir.join("data").join(part)) >> 20))
            };
            let sizes: Vec<_> = cluster.nodes.iter().map(parts).collect();
            panic!("a server has not freed its disk; MiB: {sizes:?}");
        }
        std::thread::sleep(Duration::from_secs(1));
    }
    done("vacuum");
    println!(
        "in the bucket\n{}",
        python(&["times", &follower.zeo, text(dir.path())])
    );
    std::fs::remove_file(path("Data.fs")).unwrap();
    done("load times");
    python(&["check", &follower.zeo]);
    done("read");
    println!(
        "disk use of a server: {before} MiB before, {} MiB with a full cache",
        largest()
    );
    assert!(before > mib && largest() < limit);

    garage.kill(0);
    let other = cluster.others(follower.id)[0];
    python(&["unreadable", &other.zeo, "the S3 server is unreachable"]);
    eventually("an alarm is raised", || {
        has_alarm(&cluster, "cannot use the offload bucket")
    });
    garage.revive(0);
    wait_until_offloaded(&servers);
    done("outage");

    cluster.ok(&["object", "storage", "pack", "main"]);
    let packed = wait_for(&servers, "the packed data is deleted from the bucket", |status| {
        status.in_bucket.bytes + (mib << 20) / 8 < offloaded.in_bucket.bytes && status.released.count == 0
    });
    done("pack and rewrite");
    println!("{} MiB in the bucket", packed.in_bucket.bytes >> 20);

    // Segments that are still being replaced must outlast the backup.
    cluster.ok(&["settings", "reset", "offload.delete_after_s"]);
    cluster.ok(&["event", "retention", "--age", "1h"]);
    cluster.ok(&["cluster", "backup", text(&path("site.backup"))]);
    done("backup");
    drop((cluster, garage));
    let (_restored, _, zeo) = restore(&path("site.backup"), &path("restored"), &[]);
    done("restore");
    python(&["check", &zeo]);
    done("read after the restore");
}
