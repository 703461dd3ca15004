//! Removing and renaming hosts that have restrictions.

use super::{STRANGER, becomes, responds, shop};
use crate::pushes::Clone;
use crate::running::{RUN, json, manifest, told};
use crate::support::Cluster;

const OUTSIDE: [&str; 2] = ["--interface", STRANGER];
const OFFICE: &str = "--allow-from 127.0.1.0/24";

fn refusal(cluster: &Cluster, command: &str) -> String {
    cluster.refusal(&Vec::from_iter(command.split(' ')))
}

/// The command that a refusal recommends.
fn advice(refusal: &str) -> &str {
    let command = refusal
        .split("`onward ")
        .nth(1)
        .and_then(|it| it.split('`').next());
    command.unwrap_or_else(|| panic!("no advice in {refusal}"))
}

#[test]
fn a_removed_host_keeps_its_rules() {
    let (cluster, _source) = shop(&[]);
    told(
        &cluster,
        &format!("app set shop --route admin.test --for admin.test {OFFICE}"),
    );
    let rename = "app set shop --route admin.test- --route office.test --unset ingress.admin.test/";
    let refused = refusal(&cluster, rename);
    assert!(refused.contains("set `allow_from` for the new host"), "{refused}");

    // The release serves both hosts until the next deploy.
    let refused = refusal(&cluster, "domain remove shop admin.test");
    told(&cluster, &format!("{} --no-deploy", advice(&refused)));
    told(
        &cluster,
        "app set shop --route shop.test- --route store.test --no-deploy",
    );
    becomes(&cluster, "store.test/", &OUTSIDE, &["503 Service"]);
    responds(&cluster, "shop.test/", &OUTSIDE, &["200 OK"]);
    responds(&cluster, "admin.test/", &OUTSIDE, &["403 Forbidden"]);
    responds(
        &cluster,
        "admin.test/",
        &["--interface", "127.0.1.5"],
        &["200 OK"],
    );

    told(&cluster, "app set shop --env DEPLOY=1");
    becomes(&cluster, "admin.test/", &OUTSIDE, &["404 Not Found"]);
    let refused = refusal(&cluster, "app set shop --route admin.test");
    assert!(
        refused.contains("had `allow_from` when it was removed"),
        "{refused}"
    );

    told(&cluster, "rollback shop");
    becomes(&cluster, "shop.test/", &OUTSIDE, &["200 OK"]);
    responds(&cluster, "admin.test/", &OUTSIDE, &["403 Forbidden"]);
    let rules = json(&cluster, "app get shop")["spec"]["ingress"].clone();
    assert_eq!(
        rules,
        serde_json::json!({"admin.test/": {"allow_from": ["127.0.1.0/24"]}})
    );

    let command = "app set shop --route shop.test- --route admin.test- --unset ingress.admin.test/";
    let refused = refusal(&cluster, command);
    assert!(refused.contains("protects the default hostname"), "{refused}");
}

#[test]
fn an_environment_keeps_its_restriction() {
    let (cluster, source) = shop(&[
        "environments: {stage: {routes: [{host: stage.test}]}}",
        "ingress: {stage.test: {allow_from: [127.0.1.0/24]}}",
    ]);
    source.deploy(&cluster, "shop-stage");
    let command = "app set shop --unset environments.stage.routes --unset ingress.stage.test/";
    let refused = refusal(&cluster, command);
    assert!(refused.contains("protects the default hostname"), "{refused}");

    told(
        &cluster,
        advice(&refusal(&cluster, "app set shop --unset environments.stage")),
    );
    told(&cluster, "app set shop-stage --header X-Alone:yes");
    for host in ["stage.test", "shop-stage.apps.onward.internal"] {
        let place = format!("{host}/");
        becomes(&cluster, &place, &["--interface", "127.0.1.5"], &["x-alone: yes"]);
        responds(&cluster, &place, &OUTSIDE, &["403 Forbidden"]);
    }

    // Another environment has only the restriction that it inherits from the app's host.
    let file = manifest(
        &cluster,
        "shop",
        &[
            RUN,
            "volumes: {media: media}",
            "environments: {test: {}}",
            "ingress: {shop.test: {allow_from: [127.0.1.0/24]}}",
        ],
    );
    told(&cluster, &format!("apply -f {file}"));
    told(
        &cluster,
        "app set shop --route www.test --for www.test --allow-from any --no-deploy",
    );
    let refused = refusal(
        &cluster,
        "app set shop --route shop.test- --unset ingress.shop.test/",
    );
    assert!(
        refused.contains("protects the environments and previews"),
        "{refused}"
    );
    let refused = refusal(&cluster, "app set shop --route www.test- --route new.test");
    assert!(refused.contains("move the rule to the new host"), "{refused}");
}

#[test]
fn an_environment_that_is_deployed_before_its_app_keeps_its_restriction() {
    let cluster = Cluster::start(1);
    let rules = "ingress: {shop.test: {allow_from: [127.0.1.0/24]}}";
    let file = manifest(&cluster, "shop", &[RUN, "environments: {test: {}}", rules]);
    told(&cluster, &format!("apply -f {file}"));
    told(
        &cluster,
        "app set shop --route www.test --for www.test --allow-from any --no-deploy",
    );
    let refused = refusal(
        &cluster,
        "app set shop --route shop.test- --unset ingress.shop.test/",
    );
    assert!(
        refused.contains("protects the environments and previews"),
        "{refused}"
    );
}

#[test]
fn a_rejected_first_push_leaves_its_restrictions_for_previews() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let spec = "{build: test -f ok, routes: [{host: admin.test}], ingress: {admin.test: {allow_from: [127.0.1.0/24]}}}";
    clone.write("onward.yaml", &format!("kind: app\nname: shop\nspec: {spec}\n"));
    clone.commit("broken");
    let push = format!("push {}/git/shop", cluster.nodes[0].http);
    let (is_accepted, output) = clone.try_git(&format!("{push} main"));
    assert!(!is_accepted && output.contains("build command"), "{output}");
    clone.write("ok", "");
    clone.commit("fixed");
    clone.git(&format!("{push} main:fix"));
    let preview = "shop-fix.apps.onward.internal/";
    becomes(&cluster, preview, &["--interface", "127.0.1.5"], &["200 OK"]);
    responds(&cluster, preview, &OUTSIDE, &["403 Forbidden"]);
}
