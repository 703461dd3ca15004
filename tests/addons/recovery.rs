//! Point-in-time recovery of PostgreSQL.

use super::postgres::{service_app, sql};
use crate::running::{home, json, told};
use crate::support::{Cluster, eventually, eventually_within};
use serde_json::Value;
use std::time::Duration;

pub fn period(cluster: &Cluster) -> Value {
    json(cluster, "addon list shop")["addons"][0]["recoverable"].take()
}

/// Creates the table `orders` after the first backup, so that it is only in the archived log.
pub fn create_shop(cluster: &Cluster) {
    told(cluster, "addon add shop postgres");
    eventually("the database is recoverable", || period(cluster).is_object());
    sql(
        cluster,
        "shop",
        "CREATE TABLE orders AS SELECT 1 AS id; ALTER ROLE CURRENT_USER SET timezone = 'UTC'",
    );
}

pub fn orders(cluster: &Cluster, app: &str) -> String {
    sql(cluster, app, "SELECT array_agg(id ORDER BY id) FROM orders")
}

pub fn now(cluster: &Cluster) -> String {
    sql(cluster, "shop", "SELECT to_json(now()) #>> '{}'")
}

#[test]
fn a_database_on_an_agent_is_recovered_to_a_time() {
    let cluster = Cluster::start_with_agents(1, 1);
    create_shop(&cluster);
    let first = sql(&cluster, "shop", "SELECT now()");
    // The later writes reach the archive only when the server stops.
    told(
        &cluster,
        &format!("exec {} -- ./hook flush", service_app(&cluster, "shop")),
    );
    let flushed = first.replace(' ', "T");
    eventually("the first time is archived", || {
        period(&cluster)["until"].as_str() > Some(&flushed)
    });
    sql(&cluster, "shop", "INSERT INTO orders VALUES (2)");
    let second = now(&cluster);
    sql(&cluster, "shop", "DROP TABLE orders");

    let refusal = cluster.refusal(&["addon", "restore", "shop", "postgres", "--to", "2h", "--yes"]);
    assert!(refusal.contains("specify a time from"), "{refusal}");
    cluster.ok(&["addon", "restore", "shop", "postgres", "--to", &first, "--yes"]);
    assert_eq!(orders(&cluster, "shop"), "{1}");
    let history = json(&cluster, "why app/shop").to_string();
    assert!(history.contains(r#""kind":"recovery""#), "{history}");
    // What a recovery has left out can still be recovered.
    told(
        &cluster,
        &format!("addon restore shop postgres --to {second} --yes"),
    );
    assert_eq!(orders(&cluster, "shop"), "{1,2}");

    let (time, position) = (
        now(&cluster),
        sql(&cluster, "shop", "SELECT pg_current_wal_lsn()"),
    );
    sql(
        &cluster,
        "shop",
        "INSERT INTO orders SELECT 3 FROM generate_series(1, 1000)",
    );
    let listed = json(&cluster, "addon copies shop postgres");
    let [current, previous] = [0, 1].map(|index| &listed["copies"][index]);
    let [end, last_commit] = ["position", "last_commit_at"].map(|it| current[it].as_str().expect("known"));
    let check = format!(
        "SELECT '{end}' BETWEEN '{position}'::pg_lsn + 50000 AND pg_current_wal_insert_lsn(),
            '{last_commit}' BETWEEN '{time}'::timestamptz AND now()"
    );
    assert_eq!(sql(&cluster, "shop", &check), "t|t", "{listed}");
    let copy = previous["copy"].as_str().expect("an ID");
    told(
        &cluster,
        &format!("addon restore shop postgres --copy {copy} --yes"),
    );
    assert_eq!(orders(&cluster, "shop"), "{1}");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_database_is_recovered_into_another_app() {
    let cluster = Cluster::start_with_keys(1);
    create_shop(&cluster);
    let time = now(&cluster);
    sql(&cluster, "shop", "INSERT INTO orders VALUES (2)");
    for (to, expected) in [(time.as_str(), "{1}"), ("latest", "{1,2}")] {
        told(
            &cluster,
            &format!("addon restore shop postgres --to {to} --into copy --yes"),
        );
        assert_eq!(orders(&cluster, "copy"), expected);
        sql(&cluster, "copy", "INSERT INTO orders VALUES (3)");
    }
    assert_eq!(orders(&cluster, "shop"), "{1,2}");
    let series = format!(
        r#"onward_app_recoverable_timestamp_seconds{{app="{}",bound="until"}}"#,
        service_app(&cluster, "shop")
    );
    assert!(cluster.metric(&cluster.nodes[0], &series) > 0.0);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn the_archived_writes_survive_the_loss_of_the_node() {
    let cluster = Cluster::start_with_keys(3);
    create_shop(&cluster);
    let before = now(&cluster);
    sql(
        &cluster,
        "shop",
        "SELECT pg_sleep(1); INSERT INTO orders VALUES (2)",
    );
    eventually("the write is archived", || {
        period(&cluster)["until"].as_str() > Some(&before)
    });
    cluster.kill(home(&cluster, &service_app(&cluster, "shop")));
    told(&cluster, "addon restore shop postgres --yes");
    assert_eq!(orders(&cluster, "shop"), "{1,2}");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_stalled_archive_raises_an_alarm_and_catches_up() {
    let cluster = Cluster::start_with_keys(1);
    create_shop(&cluster);
    told(&cluster, "settings set files.quota_mib=1");
    sql(&cluster, "shop", "INSERT INTO orders VALUES (2)");
    let is_stalled =
        || String::from_utf8_lossy(&cluster.cli(&["alarm", "list"]).stdout).contains("is not being archived");
    eventually_within(Duration::from_secs(240), "the alarm", is_stalled);
    told(&cluster, "settings set files.quota_mib=1000");
    eventually("the alarm ends", || !is_stalled());
    told(&cluster, "addon restore shop postgres --to latest --yes");
    assert_eq!(orders(&cluster, "shop"), "{1,2}");

    told(&cluster, "addon set shop postgres --recovery-days 0");
    told(&cluster, "addon backup shop postgres");
    assert_eq!(period(&cluster), Value::Null);
}
