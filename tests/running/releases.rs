//! Settings and code apart; builds that are handed on, or made anew.

use super::{RUN, Source, answers, ask, copies, declare, json, manifest, told};
use crate::deployments::Requests;
use crate::support::{Cluster, eventually};

/// Counts the builds of an app in its cache.
const BUILD: &str = r#"build: printf x >>"$CACHE_DIR/count"; cp "$CACHE_DIR/count" built"#;

#[test]
fn a_change_of_settings_runs_the_code_that_serves_and_can_be_undone() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    declare(&cluster, "web", &[RUN, BUILD, "env: {KEPT: here}"]);
    assert!(source.deploy(&cluster, "web").contains("https://web.test"));
    let requests = Requests::start(&cluster);
    source.write("version", "two");
    source.deploy(&cluster, "web");
    told(&cluster, "rollback web");

    told(&cluster, "app set web GREETING=moon");
    assert_eq!(
        ["web", "web/env/KEPT", "web/built"].map(|place| ask(&cluster, place)),
        ["one moon", "here", "x"]
    );
    told(&cluster, "app set web GREETING=sun KEPT-");
    assert_eq!(
        ["web", "web/env/KEPT"].map(|place| ask(&cluster, place)),
        ["one sun", "-"]
    );
    told(&cluster, "rollback web");
    assert_eq!(ask(&cluster, "web"), "one moon");
    assert_eq!(json(&cluster, "app get web")["spec"]["env"]["GREETING"], "moon");

    let file = manifest(&cluster, "web", &[RUN, BUILD, "env: {GREETING: stars}"]);
    told(&cluster, &format!("apply -f {file} --deploy"));
    assert_eq!(ask(&cluster, "web"), "one stars");
    assert!(told(&cluster, "deploy web").contains("was rolled back"));
    assert_eq!(ask(&cluster, "web"), "one stars");
    source.deploy(&cluster, "web");
    assert_eq!(ask(&cluster, "web"), "two stars");
    requests.none_failed();

    told(&cluster, "app scale web 2");
    eventually("both copies serve", || copies(&cluster, "web", "web").len() == 2);
    let before = json(&cluster, "app get web");
    let printed = cluster.file("got.yaml", &cluster.ok(&["app", "get", "web", "-o", "yaml"]));
    told(&cluster, &format!("apply -f {printed}"));
    assert_eq!(json(&cluster, "app get web")["generation"], before["generation"]);
    told(&cluster, "app set web LATER=1 --no-deploy");
    assert_eq!(json(&cluster, "app get web")["spec"]["replicas"], 2);
    assert_eq!(ask(&cluster, "web/env/LATER"), "-");
    assert!(
        cluster
            .refusal(&["app", "set", "other", "A=1"])
            .contains("--repository")
    );
}

#[test]
fn a_build_is_handed_on_or_made_anew() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    declare(&cluster, "stage", &[RUN, BUILD, "env: {GREETING: testers}"]);
    declare(&cluster, "live", &[RUN, "build: exit 1", "env: {GREETING: all}"]);
    assert!(cluster.refusal(&["promote", "stage", "live"]).contains("`stage`"));
    source.deploy(&cluster, "stage");
    assert!(told(&cluster, "deploy stage --verbose").contains("reusing     build 1"));
    assert_eq!(ask(&cluster, "stage/built"), "x");
    assert!(told(&cluster, "deploy stage --rebuild --verbose").contains("building    build 2"));
    assert_eq!(ask(&cluster, "stage/built"), "x");
    source.write("README", "another source");
    source.deploy(&cluster, "stage");
    assert_eq!(ask(&cluster, "stage/built"), "xx");

    told(&cluster, "promote stage live");
    assert_eq!(
        ["live", "live/built"].map(|place| ask(&cluster, place)),
        ["one all", "xx"]
    );
    // The build is the second app's own from then on.
    told(&cluster, "app delete stage --yes");
    eventually("the first app is gone", || {
        json(&cluster, "app list")["items"]
            .as_array()
            .is_some_and(|all| all.len() == 1)
    });
    told(&cluster, "app set live GREETING=everybody");
    answers(&cluster, "live", "one everybody");
    assert_eq!(ask(&cluster, "live/built"), "xx");
}
