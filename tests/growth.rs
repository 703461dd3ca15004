//! Every applier of a running server reads as many rows after a change in a large site as in a small one.

use crate::running::json;
use crate::support::{Cluster, eventually, http_client};
use serde_json::json;
use std::collections::BTreeMap;
use std::ops::Range;

const ROUNDS: usize = 3;

fn write_objects(cluster: &Cluster, numbers: Range<usize>, version: usize) {
    let client = http_client();
    for number in numbers {
        let app = json!({
            "source": {"repository": "/srv/git/app", "ref": "main"},
            "run": format!("./serve {version}"),
            "routes": [{"host": format!("app-{number}.example"), "path": "/"}],
        });
        let machine = json!({"serial": format!("S{number}"), "rack": number / 10, "role": "worker", "labels": {"version": version.to_string()}});
        for (path, body) in [
            (format!("apps/app-{number}"), app),
            (format!("machines/S{number}"), machine),
        ] {
            let url = format!("{}/v1/{path}", cluster.nodes[0].http);
            let response = client.put(url).json(&body).send().expect("a response");
            assert!(response.status().is_success(), "{:?}", response.text());
        }
    }
}

/// The rows of each pass that began at this revision or later, by applier.
fn passes(cluster: &Cluster, since: u64) -> BTreeMap<String, Vec<u64>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for line in std::fs::read_to_string(cluster.nodes[0].dir.join("onward.log"))
        .expect("a log")
        .lines()
    {
        let entry: serde_json::Value = serde_json::from_str(line).unwrap_or_default();
        let fields = &entry["fields"];
        if let Some((applier, rows)) = fields["applier"].as_str().zip(fields["rows"].as_u64())
            && fields["revision"].as_u64() >= Some(since)
        {
            all.entry(applier.to_owned()).or_default().push(rows);
        }
    }
    all
}

/// The largest pass after a change. The best round counts, because another may include catching up or periodic work.
fn rows_after_a_change(cluster: &Cluster, first_version: usize) -> BTreeMap<String, u64> {
    let mut rounds = BTreeMap::<_, Vec<_>>::new();
    for round in 0..ROUNDS {
        let since = json(cluster, "app get app-0")["revision"]
            .as_u64()
            .expect("a revision")
            + 1;
        write_objects(cluster, 0..1, first_version + round);
        eventually("the appliers have run", || {
            passes(cluster, since)
                .get("agents of machines")
                .is_some_and(|it| it.len() > 2)
        });
        for (applier, rows) in passes(cluster, since) {
            rounds.entry(applier).or_default().extend(rows.into_iter().max());
        }
    }
    rounds.retain(|_, rows| rows.len() == ROUNDS);
    rounds
        .into_iter()
        .filter_map(|(applier, rows)| Some((applier, rows.into_iter().min()?)))
        .collect()
}

#[test]
fn appliers_read_no_more_rows_in_a_site_ten_times_as_large() {
    let logging = [
        ("ONWARD_LOG", "info,onward_node::applier=trace"),
        ("ONWARD_LOG_FORMAT", "json"),
    ];
    let cluster = Cluster::start_with_keys_and(1, &logging);
    write_objects(&cluster, 0..10, 0);
    let small = rows_after_a_change(&cluster, 10);
    write_objects(&cluster, 10..100, 0);
    let mut large = rows_after_a_change(&cluster, 20);
    assert!(large.len() > 15, "{large:?}");
    // A scan would add at least 90.
    large.retain(|applier, rows| small.get(applier).is_some_and(|few| *rows > few + 45));
    assert!(large.is_empty(), "{large:?}, compared with {small:?}");
}
