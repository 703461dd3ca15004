//! The past, and a present in which nodes die.

use super::browser::{Browser, LEFT, RIGHT};
use super::{console_of, post};
use crate::support::Cluster;
use serde_json::json;

#[test]
fn a_mistake_is_found_in_the_past_and_undone() {
    let cluster = Cluster::start(1);
    let browser = console_of(&cluster.nodes[0]);
    browser.shows("This site is empty");

    // As a spreadsheet saves it, and dropped onto the page.
    let drop = "const dataTransfer = new DataTransfer();
        dataTransfer.items.add(new File([arguments[0]], 'rack-3.csv'));
        document.body.dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true, cancelable: true }));";
    browser.run(
        drop,
        &["\u{feff}Serial;Rack;Hostname;Password\r\nS1;3;alpha;hunter2\r\nS2;3;beta;hunter2\r\n"],
    );
    browser.press("Review");
    browser.shows("rack-3.csv");
    browser.shows("role");
    browser.until(
        "it is refused",
        "return document.querySelector('dialog [role=alert]') != null",
    );
    browser.errors();
    browser.fill("Role", "worker");
    browser.press("Review");
    browser.shows("2 to create");
    assert!(browser.text().contains("alpha") && !browser.text().contains("hunter2"));
    browser.confirm("Import");
    browser.press("Machines");
    browser.shows("2 uninitialized");

    browser.press("Keys");
    browser.press("Add key");
    browser.fill("Key", "site/name");
    browser.fill("Value", "north");
    browser.press("Review");
    browser.confirm("Save");
    let good = post(
        &cluster,
        "machines/S1/state",
        &json!({"state": "healthy", "reason": "burnt in"}),
    );
    cluster.ok(&["kv", "put", "site/name", "south"]);
    cluster.ok(&["kv", "put", "site/stray", "1"]);
    cluster.ok(&["machine", "label", "S1", "zone=wrong"]);

    browser.go("machine/S1");
    browser.shows("uninitialized → healthy: burnt in");
    browser.shows("zone=wrong");
    browser.go(&format!("machine/S1?at={good}"));
    browser.shows(&format!("revision {good}"));
    assert!(!browser.text().contains("zone=wrong") && !browser.text().contains("Retire"));
    browser.press("Keys");
    browser.press("site/");
    browser.shows("north");
    assert!(!browser.text().contains("stray"));

    browser.press("Changes since");
    browser.shows("north → south");
    browser.press("Revert changes");
    browser.shows("2 to update, 1 to remove");
    // What was reviewed is what is applied.
    cluster.ok(&["kv", "put", "site/later", "1"]);
    browser.assert_clean();
    browser.press("Revert");
    browser.shows("2 to update, 2 to remove");
    browser.errors();
    browser.press("Revert");
    browser.shows("Reverted in revision");
    assert_eq!(
        cluster
            .pairs(1, "site/", "linearizable")
            .into_values()
            .map(|(_, value)| value)
            .collect::<Vec<_>>(),
        ["north"]
    );
    assert!(!cluster.ok(&["machine", "get", "S1"]).contains("wrong"));

    browser.confirm("Close");
    use_the_time_bar(&browser);
}

fn use_the_time_bar(browser: &Browser) {
    const HANDLE: &str = "[type=range]";
    let revision = || {
        let at = browser.run(
            "return new URLSearchParams(location.hash.split('?')[1]).get('at')",
            &[],
        );
        at.as_str().map(|at| at.parse::<u64>().expect("a revision"))
    };
    browser.go("keys");
    // The bar must also fill on a page that has never shown the past.
    browser.run("window.isStale = true; location.reload()", &[]);
    browser.until(
        "the time bar shows changes",
        "return !window.isStale && document.querySelector('.track path')?.getAttribute('d') > ''",
    );
    browser.run(
        "window.slider = document.querySelector(arguments[0]); slider.focus()",
        &[HANDLE],
    );
    let mut visited = vec![u64::MAX];
    for _ in 0..2 {
        browser.keys(LEFT);
        visited.push(revision().expect("it is in the past"));
        browser.shows(&format!("revision {}", visited[visited.len() - 1]));
    }
    assert!(
        visited.is_sorted_by(|later, earlier| later > earlier),
        "{visited:?}"
    );
    browser.keys(RIGHT);
    assert!(revision() > visited.last().copied());

    browser.press("Back to now");
    browser.until("the handle is at the end", "return slider.value === slider.max");
    browser.run(
        "addEventListener('change', ({ target }) => (window.dropped = target.value / target.max))",
        &[],
    );
    browser.drag(HANDLE, &[0.999, 0.95, 0.6, 0.2]);
    browser.shows("Back to now");
    let dropped = browser
        .run("return window.dropped", &[])
        .as_f64()
        .expect("it was dropped");
    assert!((0.17..0.23).contains(&dropped), "{dropped}");
    assert_eq!(browser.run("return document.activeElement === slider", &[]), true);
    browser.drag(HANDLE, &[0.2, 0.6, 0.9, 1.15]);
    browser.until("the present is shown", "return location.hash === '#/keys'");
    browser.assert_clean();

    browser.go("keys?at=yesterday");
    browser.shows("is not a revision number");
    assert!(!browser.text().contains("NaN"));
}

#[test]
fn the_page_goes_on_in_seven_tabs_while_nodes_die() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let node = cluster.others(leader)[0];
    let browser = console_of(node);
    let tabs = [(); 7].map(|()| {
        let tab = browser.new_tab();
        browser.open(&format!("{}/ui/#/keys", node.http));
        browser.shows("No keys yet");
        tab
    });
    cluster.ok(&["kv", "put", "first", "one"]);
    for tab in &tabs {
        browser.switch_to(tab);
        browser.shows("first");
    }
    browser.assert_clean();

    cluster.kill(leader);
    browser.press("Add key");
    browser.fill("Key", "second");
    browser.press("Review");
    browser.confirm("Save");
    browser.shows("second");
    browser.shows("Live at rev.");
    browser.press("Overview");
    browser.shows("down");

    // Without its own node the page says so, keeps what it has, and misses nothing.
    let former_leader = cluster.revive(leader);
    browser.go("keys");
    cluster.kill(node.id);
    browser.shows("Offline since");
    browser.shows(cluster.node(leader).http.trim_start_matches("http://"));
    assert!(browser.text().contains("second"));
    cluster.ok(&["kv", "put", "third", "three"]);
    let _own = cluster.revive(node.id);
    browser.shows("third");
    browser.shows("Live at rev.");

    // Without a majority, no node is shown as healthy.
    former_leader.kill();
    cluster.kill(cluster.others(leader)[1].id);
    browser.go("");
    browser.shows("no quorum");
    browser.until(
        "all nodes are marked",
        "return document.querySelectorAll('td > .state.bad').length === 3",
    );
}
