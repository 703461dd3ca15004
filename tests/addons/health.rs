//! Health checks of managed databases. The simulator varies their order with other operations.

use super::postgres::{service_app, sql};
use super::replicas::{self, PATIENCE, Writer, whole};
use crate::running::{home, json, told};
use crate::support::{Cluster, eventually_within, signal};
use nix::sys::signal::Signal;
use serde_json::Value;

fn addon(cluster: &Cluster) -> Value {
    json(cluster, "addon list shop")["addons"][0].take()
}

fn main_process(cluster: &Cluster, app: &str) -> u32 {
    let script = r#"head -n 1 "$DATA_DIR/postgres/data/postmaster.pid""#;
    let printed = cluster.ok(&["exec", app, "--", "sh", "-c", script]);
    printed.trim().parse().expect("a process ID")
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn an_error_raises_an_alarm_and_only_a_hang_restarts_the_server() {
    let cluster = Cluster::start_with_keys(2);
    told(&cluster, "addon add shop postgres");
    sql(&cluster, "shop", "CREATE TABLE orders AS SELECT 7 AS id");
    let service = service_app(&cluster, "shop");
    // A follower checks its own databases.
    let node = home(&cluster, &service);
    if cluster.leader() == node {
        told(
            &cluster,
            &format!("cluster transfer --to {}", cluster.others(node)[0].id),
        );
    }
    let first = main_process(&cluster, &service);

    sql(
        &cluster,
        "shop",
        "ALTER ROLE CURRENT_USER SET default_transaction_read_only = on",
    );
    eventually_within(PATIENCE, "the database is down", || {
        addon(&cluster)["health"] == "down"
    });
    let alarms = json(&cluster, "alarm list");
    assert_eq!(alarms["critical"], 1, "{alarms}");
    assert!(
        alarms
            .to_string()
            .contains("accepts no writes: the database is read-only"),
        "{alarms}"
    );
    sql(
        &cluster,
        "shop",
        "BEGIN READ WRITE; ALTER ROLE CURRENT_USER RESET ALL; COMMIT",
    );
    eventually_within(PATIENCE, "the database is healthy", || {
        addon(&cluster)["health"] == "healthy"
    });
    assert_eq!(main_process(&cluster, &service), first);

    signal(first, Signal::SIGSTOP);
    eventually_within(PATIENCE, "the server is restarted", || {
        addon(&cluster)["health_reason"]
            .as_str()
            .is_some_and(|it| it.contains("was restarted"))
    });
    assert_eq!(sql(&cluster, "shop", "TABLE orders"), "7");
    assert_ne!(main_process(&cluster, &service), first);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_standby_replaces_a_primary_that_hangs_and_does_not_stop() {
    let cluster = replicas::start(1, 3, &[]);
    let members = replicas::create(&cluster, "");
    let writer = Writer::start(&cluster, &members[1]);
    let primary = main_process(&cluster, &members[0].name);
    // Onward resumes a suspended process before it stops it, whereas a real hang lasts.
    let is_stopped =
        || nix::sys::signal::kill(nix::unistd::Pid::from_raw(primary.cast_signed()), Signal::SIGSTOP).is_ok();
    let began = std::time::Instant::now();
    while is_stopped() {
        assert!(began.elapsed() < PATIENCE, "the primary was not killed");
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    eventually_within(PATIENCE, "a standby takes over", || {
        whole(&cluster)[0] != members[0]
    });
    writer.finish("primary hung");
}
