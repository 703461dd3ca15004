//! A large site: 5,000 machines in 125 racks, 500 agents, 500 apps, 100,000 keys.

use super::{Browser, console_of, post};
use crate::support::{Cluster, agents};
use serde_json::{Value, json};

/// The page's heap after a collection, in bytes.
fn heap(browser: &Browser) -> u64 {
    let script =
        "return gc({ type: 'major', execution: 'async' }).then(() => performance.memory.usedJSHeapSize)";
    browser.run(script, &[]).as_u64().expect("a number")
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn lists_stay_short_and_memory_flat() {
    let cluster = Cluster::start_with_agents(1, 2);
    // These agents never connect, so their table rows have no capacity columns.
    for number in 3..=500 {
        let name = format!("node-{number}");
        let joined = agents::join(
            &cluster.agent_dir(&name),
            &cluster.nodes[0].http,
            &cluster.join_token(&["--name", &name]),
        );
        assert!(joined.status.success(), "{joined:?}");
    }
    let machine =
        |n: u32| json!({"kind": "machine", "serial": format!("SN{n:05}"), "rack": n / 40, "role": "worker"});
    let app =
        |n: u32| json!({"kind": "app", "name": format!("app-{n}"), "spec": {"image": "nginx", "run": ""}});
    let objects: Vec<Value> = (0..5000).map(machine).chain((0..500).map(app)).collect();
    post(&cluster, "apply", &json!({"objects": objects}));
    // The most that a rack can have to draw: a machine of each tone.
    let ways: [&[&str]; 4] = [
        &["healthy"],
        &["healthy", "unhealthy"],
        &["healthy", "unreachable"],
        &["retiring"],
    ];
    for rack in 0..125 {
        let change = |(place, way): (usize, &&[&str])| {
            let serial = format!("SN{:05}", rack * 40 + place);
            way.iter()
                .map(|state| json!({"machine_set_state": {"serial": serial, "state": state}}))
                .collect::<Vec<_>>()
        };
        post(
            &cluster,
            "batch",
            &json!({"commands": ways.iter().enumerate().flat_map(change).collect::<Vec<_>>()}),
        );
    }

    let browser = console_of(&cluster.nodes[0]);
    browser.go("timeline");
    let put = |revisions: std::ops::Range<u32>| {
        for revision in revisions.clone() {
            let put = |n| json!({"kv_put": {"key": format!("site/{}/{revision}-{n}", revision % 10), "value": "value"}});
            post(
                &cluster,
                "batch",
                &json!({"commands": (0..10).map(put).collect::<Vec<_>>()}),
            );
        }
        browser.shows(&format!("{}-0", revisions.end - 1));
        heap(&browser)
    };
    let (before, after) = (put(0..1000), put(1000..11_000));
    assert!(
        after < before + (1 << 20),
        "the heap grew from {before} to {after} bytes"
    );

    let lists = [
        "",
        "machines",
        "machines?rack=41",
        "machines?view=list",
        "apps",
        "alarms",
        "nodes",
        "machine/SN00001",
        "keys",
        "keys?prefix=site/3/",
        "keys?prefix=site/3/10&row_by=-Revision",
        "timeline",
        "difference?from=0&area=machines",
    ];
    for page in lists {
        browser.go(page);
        assert!(
            browser.elements() < 1000,
            "{page} has {} elements",
            browser.elements()
        );
    }
    browser.assert_clean();
}
