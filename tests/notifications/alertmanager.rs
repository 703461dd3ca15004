//! Alerts in Debian's Alertmanager.

use super::{prepare, set_state};
use crate::running::told;
use crate::support::command::words;
use crate::support::{Cluster, Process, eventually, free_ports};
use serde_json::{Value, json};
use std::process::{Command, Stdio};

#[test]
fn alerts_fire_are_refreshed_and_resolve() {
    let cluster = Cluster::start(1);
    let [address] = free_ports();
    let config = cluster.file(
        "alertmanager.yml",
        "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n",
    );
    let start = || {
        let started = Command::new("prometheus-alertmanager")
            .args([
                format!("--config.file={config}"),
                format!("--web.listen-address={address}"),
            ])
            .arg("--cluster.listen-address=")
            .arg("--storage.path")
            .arg(cluster.dir.path().join("alertmanager"))
            .stderr(Stdio::null())
            .spawn();
        Process::of(started.expect("the package prometheus-alertmanager is installed"))
    };
    let alerts = || -> Option<Vec<Value>> {
        let url = format!("http://{address}/api/v2/alerts?filter=alertname%3DOnwardSiteAlarm");
        cluster.http.get(url).send().ok()?.json().ok()
    };
    let has_alerts = |count| {
        eventually(&format!("{count} alerts fire"), || {
            alerts().is_some_and(|all| all.len() == count)
        });
    };

    prepare(&cluster, &["S1"]);
    let manifest = cluster.file(
        "channel.yaml",
        &format!("kind: channel\nname: pager\ntype: alertmanager\nurl: http://{address}/\n"),
    );
    told(&cluster, &format!("apply -f {manifest}"));
    assert!(
        cluster
            .refusal(&words("channel test pager"))
            .contains("cannot reach the receiver")
    );
    let alertmanager = start();
    has_alerts(0);
    told(&cluster, "channel test pager");

    set_state(&cluster, &["S1"], "unhealthy");
    has_alerts(1);
    let alert = alerts().unwrap().remove(0);
    let labels = ["severity", "topic", "object", "team"].map(|name| alert["labels"][name].clone());
    assert_eq!(json!(labels), json!(["warning", "machines", "machine/S1", null]));
    assert!(
        alert["generatorURL"]
            .as_str()
            .unwrap()
            .ends_with("/ui/#/machine/S1"),
        "{alert}"
    );

    // Alertmanager forgets its alerts on a restart. A change of the channel brings the next refresh forward.
    alertmanager.kill();
    let _alertmanager = start();
    eventually("Alertmanager listens", || alerts().is_some());
    told(&cluster, "channel set pager --topic machines");
    has_alerts(1);
    set_state(&cluster, &["S1"], "healthy");
    has_alerts(0);
}
