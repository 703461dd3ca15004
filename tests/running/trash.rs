//! A deleted app returns from the trash with its settings and backups, until its entry is discarded.

use super::directories::deploy;
use super::{RUN, answers, ask, declare, json, told};
use crate::pushes::is_gone;
use crate::support::command::words;
use crate::support::{Cluster, eventually};
use serde_json::json;

#[test]
fn an_app_is_restored_until_the_trash_is_emptied() {
    let cluster = Cluster::start(1);
    deploy(&cluster, &[RUN, "drain_ms: 0", "env: {COLOR: red}"], "monday");
    told(&cluster, "app backup web");
    ask(&cluster, "web/keep/tuesday");
    let said = told(&cluster, "app delete web --yes");
    assert!(said.contains("`onward trash restore 1`"), "{said}");
    is_gone(&cluster, "web");

    // The name is free, and the new app has none of the old settings or backups.
    declare(&cluster, "web", &[RUN]);
    assert_eq!(json(&cluster, "app backups web")["backups"], json!([]));
    let refusal = cluster.refusal(&words("trash restore web"));
    assert!(refusal.contains("app `web` exists"), "{refusal}");
    assert!(!told(&cluster, "app delete web --permanent --yes").contains("trash"));

    told(&cluster, "trash restore web");
    answers(&cluster, "web/env/COLOR", "red");
    answers(&cluster, "web/kept", "tuesday");
    told(&cluster, "app restore web 1 --yes");
    answers(&cluster, "web/kept", "monday");

    told(&cluster, "app delete web --yes");
    is_gone(&cluster, "web");
    let entry = json(&cluster, "trash list")["items"][0].clone();
    assert_eq!(entry["backups"], 1);
    let refusal = cluster.refusal(&words("app get web"));
    assert!(
        refusal.contains(&format!("`onward trash restore {}`", entry["id"])),
        "{refusal}"
    );
    told(&cluster, &format!("trash empty {} --yes", entry["id"]));
    eventually("the backup's files are released", || {
        told(&cluster, "event list -o json").contains("released")
    });
    let refusal = cluster.refusal(&words("trash restore web"));
    assert!(refusal.contains("not in the trash"), "{refusal}");
    assert_eq!(
        json(&cluster, "app data list web")["copies"]
            .as_array()
            .unwrap()
            .len(),
        2
    );

    // A shorter period applies to the entries that exist.
    declare(&cluster, "web", &[RUN]);
    told(&cluster, "app delete web --yes");
    told(&cluster, "settings set apps.trash_days=0");
    eventually("the entry has expired", || {
        json(&cluster, "trash list")["items"] == json!([])
    });
}
