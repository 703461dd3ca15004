//! Buckets.

use super::postgres::{service_app, sql};
use super::recovery::{create_shop, now, orders};
use crate::running::{RUN, Source, declare, json, told};
use crate::support::{Cluster, eventually, moto};
use std::collections::BTreeMap;
use std::process::Command;

fn import(cluster: &Cluster, app: &str, files: &[(&str, &str)]) {
    let directory = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        std::fs::write(directory.path().join(name), text).expect("writable");
    }
    let path = directory.path().display();
    told(cluster, &format!("addon import {app} s3 {path} --yes"));
}

#[track_caller]
fn assert_objects(cluster: &Cluster, app: &str, expected: &[(&str, &str)]) {
    let directory = tempfile::tempdir().expect("a directory");
    let archive = directory.path().join("bucket.tar");
    told(cluster, &format!("addon export {app} s3 {}", archive.display()));
    let tar = |arguments: &[&str]| {
        let output = Command::new("tar")
            .arg("-f")
            .arg(&archive)
            .args(arguments)
            .output();
        let output = output.expect("tar runs");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    let names = tar(&["-t"]);
    let found = BTreeMap::from_iter(names.lines().map(|name| (name, tar(&["-xO", name]))));
    let expected = expected.iter().map(|&(name, text)| (name, text.to_owned()));
    assert_eq!(found, expected.collect());
}

#[test]
fn an_app_on_an_agent_uses_its_bucket_with_boto3() {
    let cluster = Cluster::start_with_agents(1, 1);
    declare(&cluster, "shop", &[RUN]);
    told(&cluster, "addon add shop s3 --public media/ --no-deploy");
    Source::new().deploy(&cluster, "shop");
    let client = std::fs::canonicalize("tests/addons/bucket_client.py").expect("it exists");
    let report = told(
        &cluster,
        &format!("exec shop -- {} {}", moto::python(), client.display()),
    );
    assert!(report.contains("Ran 10 tests"), "{report}");

    let keys = || told(&cluster, "addon keys shop s3");
    let former = keys();
    told(&cluster, "addon rotate-password shop s3 --yes");
    let key = told(&cluster, "exec shop -- printenv AWS_SECRET_ACCESS_KEY");
    assert!(keys().contains(key.trim()) && !former.contains(key.trim()));

    let bucket = service_app(&cluster, "shop");
    let page = format!("http://{}/{bucket}/media/page.html", cluster.nodes[0].ingress);
    let status = || {
        let request = cluster
            .http
            .get(&page)
            .header("Host", format!("{bucket}.apps.onward.internal"));
        request.send().expect("a response").status()
    };
    assert_eq!(status(), 200);
    told(&cluster, "app delete shop --yes");
    assert_eq!(status(), 403);
}

#[test]
fn a_bucket_survives_a_lost_server_a_mistake_and_its_removal() {
    let cluster = Cluster::start_with_keys(3);
    told(&cluster, "addon add shop s3");
    let (first, second) = ([("a", "one")], [("a", "two"), ("b", "new")]);
    import(&cluster, "shop", &first);
    let time = chrono::Utc::now().to_rfc3339();
    cluster.kill(cluster.leader());
    import(&cluster, "shop", &second);

    told(
        &cluster,
        &format!("addon restore shop s3 --to {time} --into copy"),
    );
    assert_objects(&cluster, "copy", &first);
    assert_objects(&cluster, "shop", &second);
    told(&cluster, &format!("addon restore shop s3 --to {time} --yes"));
    assert_objects(&cluster, "shop", &first);
    told(&cluster, "addon restore shop s3 --undo --yes");
    assert_objects(&cluster, "shop", &second);
    let refusal = cluster.refusal(&["addon", "restore", "shop", "s3", "--to", "2h", "--yes"]);
    assert!(refusal.contains("specify a time from"), "{refusal}");

    told(&cluster, "addon remove shop s3 --yes");
    told(&cluster, "trash restore shop s3");
    eventually("the bucket is ready", || {
        json(&cluster, "addon list shop")["addons"][0]["state"] == "ready"
    });
    assert_objects(&cluster, "shop", &second);
}

#[test]
fn a_database_and_a_bucket_return_to_the_same_time() {
    let cluster = Cluster::start_with_keys(1);
    create_shop(&cluster);
    told(&cluster, "addon add shop s3");
    import(&cluster, "shop", &[("1", "invoice")]);
    let time = now(&cluster);
    sql(&cluster, "shop", "INSERT INTO orders VALUES (2)");
    import(&cluster, "shop", &[("2", "invoice")]);
    told(
        &cluster,
        &format!("addon restore shop postgres,s3 --to {time} --yes"),
    );
    assert_eq!(orders(&cluster, "shop"), "{1}");
    assert_objects(&cluster, "shop", &[("1", "invoice")]);
}
