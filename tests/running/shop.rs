//! `examples/shop`, from one push to the loss of its node. It fetches Django, and takes minutes.

use super::{alarms, ask_through, copies, home, json, told};
use crate::deployments::Requests;
use crate::pushes::Clone;
use crate::support::{Cluster, eventually};
use nix::sys::signal::Signal;
use std::process::Command;

#[test]
#[ignore = "takes minutes: make nightly"]
fn the_shop_runs_after_one_push_and_outlives_its_node() {
    let cluster = Cluster::start_with_quick_failover(3, 6);
    let clone = Clone::of_directory("examples/shop");
    let output = clone.git(&format!("push {}/git/shop main", cluster.nodes[0].http));
    assert!(output.contains("shop.localhost"), "{output}");
    // `Requests` uses the second host.
    told(
        &cluster,
        "app set shop --route shop.test --route web.test TITLE=Prints",
    );
    let listed = json(&cluster, "addon list shop");
    let db = listed["addons"][0]["service_app"]
        .as_str()
        .expect("a managed server");

    let shows = |node, text: &str| {
        eventually(&format!("the shop shows `{text}`"), || {
            ask_through(&cluster, node, "shop").contains(text)
        });
    };
    let first = &cluster.nodes[0];
    shows(first, "<h1>Prints</h1>");
    let picture = format!("picture=@{}", cluster.file("cat.png", "a cat"));
    let ordered = Command::new("curl")
        .args(["-fsS", "-H", "Host: shop.test", "-F", &picture, &first.ingress])
        .status();
    assert!(ordered.expect("curl is installed").success());
    shows(first, "order 1</a>: shipped");
    assert!(told(&cluster, "job run shop report").contains("orders so far: 1"));
    let lost = home(&cluster, "shop");
    eventually("its copies are with its data", || {
        let nodes = Vec::from_iter(
            copies(&cluster, "shop", "web")
                .into_iter()
                .map(|it| it["node"].clone()),
        );
        nodes == [lost, lost]
    });

    let requests = Requests::start(&cluster);
    told(&cluster, "app set shop TITLE=Sale");
    shows(first, "<h1>Sale</h1>");
    told(&cluster, "rollback shop");
    shows(first, "<h1>Prints</h1>");
    let frozen = copies(&cluster, "shop", "web").remove(0);
    // The whole group: its master and the worker that answers.
    let group = frozen["pid"].as_i64().expect("a process");
    nix::sys::signal::killpg(nix::unistd::Pid::from_raw(group as i32), Signal::SIGSTOP).expect("it runs");
    eventually("the alarm says that it hangs", || {
        alarms(&cluster).contains("is unresponsive")
    });
    eventually("it is replaced", || {
        let now = copies(&cluster, "shop", "web");
        now.len() == 2 && now.iter().all(|copy| copy["instance"] != frozen["instance"])
    });
    told(&cluster, "app backup shop");
    told(&cluster, "addon backup shop postgres");
    requests.none_failed();

    if home(&cluster, db) != lost {
        told(&cluster, &format!("app move {db} {lost}"));
    }
    cluster.kill(lost);
    let other = cluster.others(lost)[0];
    eventually("the app fails over", || home(&cluster, "shop") != lost);
    told(
        &cluster,
        &format!("addon restore shop postgres --node {} --yes", other.id),
    );
    shows(other, "order 1</a>: shipped");
    assert_eq!(ask_through(&cluster, other, "shop/pictures/1"), "a cat");
}
