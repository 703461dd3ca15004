//! PostgreSQL's WAL archive: its continuity, its budget, and its copies outside the cluster.

use super::postgres::{service_app, sql};
use super::recovery::{create_shop, now, orders, period};
use crate::running::{alarms, home, json, told};
use crate::support::command::{run, said};
use crate::support::moto::Moto;
use crate::support::{Cluster, ONWARD, eventually, eventually_within};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(240);

fn backups(cluster: &Cluster) -> Value {
    json(cluster, "addon backups shop postgres")
}

fn directory(cluster: &Cluster) -> PathBuf {
    let app = json(cluster, &format!("app get {}", service_app(cluster, "shop")));
    PathBuf::from(app["data"]["path"].as_str().expect("a data directory"))
}

fn flush(cluster: &Cluster) {
    told(
        cluster,
        &format!("exec {} -- ./hook flush", service_app(cluster, "shop")),
    );
}

/// Waits until all writes so far are in a recoverable period, and returns a time after them.
fn archive(cluster: &Cluster) -> String {
    let time = now(cluster);
    eventually_within(PATIENCE, "the writes are recoverable", || {
        flush(cluster);
        period(cluster)["until"].as_str() > Some(&time)
    });
    time
}

#[test]
fn a_cluster_backup_has_the_latest_writes_of_a_database_on_a_follower() {
    let cluster = Cluster::start_with_keys(2);
    create_shop(&cluster);
    let node = home(&cluster, &service_app(&cluster, "shop"));
    if cluster.leader() == node {
        told(
            &cluster,
            &format!("cluster transfer --to {}", cluster.others(node)[0].id),
        );
    }
    sql(&cluster, "shop", "INSERT INTO orders VALUES (2)");
    let written = now(&cluster);
    let file = cluster.dir.path().join("site.backup");
    // On a busy machine, the WAL may arrive after a backup has stopped waiting for it.
    eventually_within(PATIENCE, "a backup has all writes", || {
        let _ = fs::remove_file(&file);
        json(&cluster, &format!("cluster backup {}", file.display()))["apps_with_unarchived_writes"].is_null()
    });
    assert!(period(&cluster)["until"].as_str() > Some(&written));
}

#[test]
fn a_database_that_is_behind_its_archive_starts_only_after_a_recovery() {
    let cluster = Cluster::start_with_keys(1);
    create_shop(&cluster);
    let (service, data) = (
        service_app(&cluster, "shop"),
        directory(&cluster).join("postgres"),
    );
    let snapshot = cluster.dir.path().join("snapshot");
    let stop = || {
        told(&cluster, &format!("app stop {service} --yes"));
        eventually("the server has stopped", || {
            !data.join("data/postmaster.pid").exists()
        });
    };
    stop();
    said(&run(Command::new("cp").arg("-a").args([&data, &snapshot]), ""));
    told(&cluster, &format!("app start {service}"));
    sql(&cluster, "shop", "INSERT INTO orders VALUES (2)");

    // A backup of the cluster first has the latest writes archived.
    let written = now(&cluster);
    let backup = cluster.dir.path().join("site.backup");
    let taken = json(&cluster, &format!("cluster backup {}", backup.display()));
    assert!(taken["apps_with_unarchived_writes"].is_null(), "{taken}");
    assert!(period(&cluster)["until"].as_str() > Some(&written));

    stop();
    fs::remove_dir_all(&data).expect("writable");
    fs::rename(&snapshot, &data).expect("writable");
    told(&cluster, &format!("app start {service}"));
    eventually("an alarm explains the outage", || {
        alarms(&cluster).contains("lacks writes that it has archived")
    });
    let recovered = told(&cluster, "addon restore shop postgres --to latest --yes");
    assert!(
        recovered.contains("the WAL was replayed to position 0/"),
        "{recovered}"
    );
    assert_eq!(orders(&cluster, "shop"), "{1,2}");
    assert!(!alarms(&cluster).contains("archived"));
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn lost_wal_files_are_archived_again_or_end_the_period() {
    let cluster = Cluster::start_with_keys(1);
    create_shop(&cluster);
    let spool = directory(&cluster).join("wal");
    let lose_a_file = |id: u32| {
        let before = archive(&cluster);
        told(&cluster, "settings set files.quota_mib=1");
        sql(&cluster, "shop", &format!("INSERT INTO orders VALUES ({id})"));
        flush(&cluster);
        eventually("the server has spooled its files", || {
            let status = fs::read_dir(spool.with_file_name("postgres/data/pg_wal/archive_status"));
            status
                .expect("readable")
                .flatten()
                .all(|it| it.path().extension() != Some("ready".as_ref()))
        });
        for file in fs::read_dir(&spool).expect("readable").flatten() {
            fs::remove_file(file.path()).expect("writable");
        }
        before
    };
    lose_a_file(2);
    told(&cluster, "settings set files.quota_mib=1000");
    archive(&cluster);
    assert_eq!(backups(&cluster)["recoverable"].as_array().map(Vec::len), Some(1));
    let verified = told(&cluster, "addon verify shop postgres");
    assert!(verified.contains("WAL files replayed: "), "{verified}");

    // The checkpoint of a restart recycles the lost file.
    let before = lose_a_file(3);
    told(
        &cluster,
        &format!("app restart {}", service_app(&cluster, "shop")),
    );
    told(&cluster, "settings set files.quota_mib=1000");
    eventually_within(PATIENCE, "an alarm names the gap", || {
        alarms(&cluster).contains("to a time between")
    });
    let after = archive(&cluster);
    assert_eq!(backups(&cluster)["recoverable"].as_array().map(Vec::len), Some(2));
    for (time, expected) in [(before, "{1,2}"), (after, "{1,2,3}")] {
        told(
            &cluster,
            &format!("addon restore shop postgres --to {time} --yes"),
        );
        assert_eq!(orders(&cluster, "shop"), expected);
    }
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_busy_database_stays_within_its_budget() {
    const BUDGET: u64 = 48 << 20;
    let cluster = Cluster::start_with_keys(1);
    create_shop(&cluster);
    eventually("the archive has a default budget", || {
        backups(&cluster)["archive_budget"].is_u64()
    });
    told(&cluster, "addon set shop postgres --archive-budget 48M");
    sql(&cluster, "shop", "CREATE TABLE sessions (state bytea)");
    for _ in 0..12 {
        let rewrite = "TRUNCATE sessions; INSERT INTO sessions SELECT sha512(random()::text::bytea) FROM generate_series(1, 150000)";
        sql(&cluster, "shop", rewrite);
    }
    sql(&cluster, "shop", "INSERT INTO orders VALUES (2)");
    archive(&cluster);
    eventually_within(PATIENCE, "the archive fits", || {
        backups(&cluster)["archive_size"].as_u64() < Some(BUDGET)
    });
    assert!(alarms(&cluster).contains("has reached its budget of 48 MiB"));
    told(&cluster, "addon restore shop postgres --to latest --yes");
    assert_eq!(orders(&cluster, "shop"), "{1,2}");

    told(&cluster, "addon set shop postgres --recovery-days 0");
    eventually("the archive is released", || {
        backups(&cluster)["archive_size"].is_null()
    });
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_database_is_recovered_from_the_bucket_after_the_loss_of_the_site() {
    let dir = tempfile::tempdir().expect("a directory");
    let bucket = Moto::with_bucket(dir.path());
    let mut cluster = Cluster::start_with_keys(1);
    let credentials = cluster.file("keys.toml", "access_key_id = 'a'\nsecret_access_key = 'b'\n");
    said(&run(Command::new("chmod").args(["600", &credentials]), ""));
    told(
        &cluster,
        &format!(
            "settings set backup.interval_s=86400 backup.s3.endpoint={} backup.s3.bucket=backups backup.s3.prefix=site \
             backup.s3.credentials_file={credentials}",
            bucket.endpoint
        ),
    );
    let revisions = || {
        let names = bucket.names().into_iter();
        let revision = |name: String| {
            name.strip_suffix("-wal.backup")?
                .rsplit_once("-r")?
                .1
                .parse::<u64>()
                .ok()
        };
        Vec::from_iter(names.filter_map(revision))
    };
    eventually("the only scheduled backup is taken", || {
        bucket.names().iter().any(|it| it.ends_with(".backup"))
    });
    create_shop(&cluster);
    sql(&cluster, "shop", "INSERT INTO orders VALUES (2)");
    let written = now(&cluster);
    eventually_within(PATIENCE, "the server archives the write", || {
        period(&cluster)["until"].as_str() > Some(&written)
    });
    let revision = backups(&cluster)["revision"].as_u64();
    eventually_within(PATIENCE, "the bucket has the write", || {
        flush(&cluster);
        matches!(revisions()[..], [only] if Some(only) >= revision)
    });

    cluster.stop();
    let node = cluster.node(1);
    for lost in ["data", "data-apps"] {
        fs::remove_dir_all(node.dir.join(lost)).expect("the server's data");
    }
    let key = fs::read_to_string(cluster.dir.path().join("recovery-key")).expect("a recovery key");
    let config = node.dir.join("onward.toml");
    let settings = fs::read_to_string(&config).expect("a configuration");
    let own = settings.split("[[members]]").next().expect("settings");
    fs::write(&config, own.replacen("node_id =", "# node_id =", 1)).expect("writable");
    let mut restore = Command::new(ONWARD);
    restore.args(["restore", "s3://backups/site", "--s3-endpoint", &bucket.endpoint]);
    said(&run(
        restore
            .args(["--s3-credentials-file", &credentials, "--config"])
            .arg(config),
        &key,
    ));
    let _server = cluster.revive(node.id);
    eventually_within(PATIENCE, "the data counts as lost", || {
        let listed = cluster.cli(&["addon", "backups", "shop", "postgres", "-o", "json"]);
        String::from_utf8_lossy(&listed.stdout).contains("default_time")
    });
    told(&cluster, "addon restore shop postgres --yes");
    assert_eq!(orders(&cluster, "shop"), "{1,2}");
}
