//! The options of add-ons.

use super::postgres::sql;
use crate::running::{json, told};
use crate::support::{Cluster, command::words};

#[test]
fn options_apply_and_mistakes_leave_the_previous_ones() {
    let cluster = Cluster::start_with_keys(1);
    told(
        &cluster,
        "addon add shop postgres --locale en_US.UTF-8 --extension earthdistance",
    );
    told(
        &cluster,
        "addon set shop postgres --setting max_connections=77 --memory 1024",
    );
    for (flags, cause) in [
        ("--extension vectr", "vectr is not installed"),
        ("--setting fsync=off", "unsupported setting"),
        ("--setting work_mem=much", "invalid value"),
        ("--locale C", "cannot change"),
    ] {
        let refusal = cluster.refusal(&words(&format!("addon set shop postgres {flags}")));
        assert!(refusal.contains(cause), "{refusal}");
    }
    let query = "SELECT 'a' < 'Z', earth() > 0, current_setting('max_connections'), current_setting('shared_buffers')";
    assert_eq!(sql(&cluster, "shop", query), "t|t|77|256MB");
    assert_eq!(
        json(&cluster, "addon list shop")["addons"][0]["health"],
        "healthy"
    );

    told(
        &cluster,
        "addon add shop redis --setting maxmemory-policy=allkeys-lru",
    );
    assert!(told(&cluster, "addon shell shop redis -- CONFIG GET maxmemory-policy").contains("allkeys-lru"));
}

#[test]
#[ignore = "waits for a failing rollout"]
fn a_server_that_does_not_start_returns_to_its_previous_options() {
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "addon add shop postgres");
    let refusal = cluster.refusal(&words("addon set shop postgres --setting max_connections=1"));
    assert!(refusal.contains("does not start"), "{refusal}");
    assert_eq!(sql(&cluster, "shop", "SHOW max_connections"), "100");
}
