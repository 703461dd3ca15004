//! Major upgrades, from the system's PostgreSQL to the newer one of `scripts/install-test-addons`.

use super::backups::{build_image, cluster_with};
use super::postgres::sql;
use super::recovery::{now, period};
use super::replicas;
use crate::running::{json, told};
use crate::support::engine::Engine;
use crate::support::{Cluster, command::said, eventually};
use std::process::Command;

/// The installation prefix of PostgreSQL 17.
fn newer() -> String {
    let path = said(
        &Command::new("scripts/install-test-addons")
            .output()
            .expect("the script runs"),
    );
    let programs = path
        .trim()
        .split(':')
        .find(|directory| directory.contains("postgresql-17"));
    programs
        .expect("it is installed")
        .trim_end_matches("/bin")
        .to_owned()
}

fn older() -> String {
    let mut installed = std::fs::read_dir("/usr/lib/postgresql").expect("PostgreSQL is installed");
    installed
        .next()
        .expect("a version")
        .expect("readable")
        .file_name()
        .display()
        .to_string()
}

/// `flags` select the old and the new programs.
fn check_upgrade(cluster: &Cluster, [old_flags, new_flags]: [&str; 2]) {
    let old = older();
    eventually("the database is recoverable", || period(cluster).is_object());
    let upgrade = |rest: &str| {
        cluster.cli(&Vec::from_iter(
            format!("addon upgrade shop postgres --yes {rest}").split_whitespace(),
        ))
    };
    let state = || {
        sql(
            cluster,
            "shop",
            "SELECT current_setting('server_version_num')::int / 10000, sum(id), current_setting('timezone') FROM orders",
        )
    };
    sql(
        cluster,
        "shop",
        "CREATE UNLOGGED TABLE orders AS SELECT 1 AS id; ALTER ROLE CURRENT_USER SET timezone = 'Asia/Tokyo'; \
         CREATE VIEW obsolete AS SELECT checkpoints_timed FROM pg_stat_bgwriter",
    );
    for (rest, reason) in [
        ("99", "not installed"),
        (&format!("17 {new_flags}"), "checkpoints_timed"),
    ] {
        let refused = upgrade(rest);
        assert!(
            !refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains(reason),
            "{refused:?}"
        );
        assert_eq!(state(), format!("{old}|1|Asia/Tokyo"));
    }
    sql(
        cluster,
        "shop",
        "DROP VIEW obsolete; INSERT INTO orders VALUES (2)",
    );
    sql(cluster, "shop", "CREATE TABLE logged AS SELECT 5 AS n");
    let before = now(cluster);
    sql(cluster, "shop", "DROP TABLE logged");
    said(&upgrade(&format!("17 {new_flags}")));
    sql(cluster, "shop", "INSERT INTO orders VALUES (4)");
    assert_eq!(state(), "17|7|Asia/Tokyo");
    assert!(told(cluster, "operation list").contains("upgrade"));
    assert!(told(cluster, "addon verify shop postgres").contains("PostgreSQL 17"));

    let listed = || json(cluster, "addon list shop")["addons"][0]["options"]["version"].take();
    let plan = json(cluster, "addon restore shop postgres --undo --dry-run");
    assert_eq!(plan["version"], old);
    told(cluster, "addon restore shop postgres --undo --yes");
    assert_eq!(
        (state(), listed()),
        (format!("{old}|3|Asia/Tokyo"), old.clone().into())
    );
    said(&upgrade("17 --use-old-data"));
    assert_eq!((state(), listed()), ("17|7|Asia/Tokyo".to_owned(), "17".into()));
    assert!(!upgrade(&format!("{old} {old_flags}")).status.success());

    // A time before the upgrade stays recoverable.
    told(
        cluster,
        &format!("addon restore shop postgres --to {before} --yes"),
    );
    assert_eq!(
        (sql(cluster, "shop", "SELECT n FROM logged"), listed()),
        ("5".to_owned(), old.clone().into())
    );
    assert!(!upgrade(&format!("{old} --delete-old-data")).status.success());
    said(&upgrade("17 --delete-old-data"));
    assert!(!upgrade("17 --use-old-data").status.success());
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn installed_programs_are_upgraded_or_nothing_changes() {
    let path = format!("{}:{}/bin", std::env::var("PATH").expect("PATH is set"), newer());
    let cluster = Cluster::start_with_keys_and(1, &[("PATH", &path)]);
    told(
        &cluster,
        &format!("addon add shop postgres --server-version {}", older()),
    );
    check_upgrade(&cluster, ["", ""]);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn an_image_is_upgraded_or_nothing_changes() {
    let engine = Engine::start();
    build_image(&engine, "database:old", "", "");
    build_image(&engine, "database:new", &newer(), "");
    let cluster = cluster_with(&engine);
    told(&cluster, "addon add shop postgres --image database:old");
    check_upgrade(&cluster, ["--image database:old", "--image database:new"]);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_replicated_database_is_upgraded_with_the_commits_of_its_primary() {
    let path = format!("{}:{}/bin", replicas::path(), newer());
    let cluster = replicas::start(3, 0, &[("PATH", &path)]);
    replicas::create(&cluster, &format!("--server-version {}", older()));
    told(&cluster, "addon switchover shop postgres");
    replicas::whole(&cluster);
    sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    told(&cluster, "addon upgrade shop postgres 17 --yes");
    replicas::whole(&cluster);
    told(&cluster, "addon switchover shop postgres");
    let state = "SELECT current_setting('server_version_num')::int / 10000, count(*) FROM orders";
    assert_eq!(sql(&cluster, "shop", state), "17|1");

    let back = format!("addon upgrade shop postgres {} --use-old-data --yes", older());
    told(&cluster, &back);
    replicas::whole(&cluster);
    assert_eq!(sql(&cluster, "shop", state), format!("{}|1", older()));
}
