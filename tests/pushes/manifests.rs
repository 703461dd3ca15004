//! `onward.yaml` and `app.json` in each kind of deploy.

use super::{Clone, page, shows};
use crate::running::{alarms, json, told};
use crate::support::command::words;
use crate::support::{Cluster, eventually};

const HOST: &str = "shop.apps.onward.internal";

fn write_manifest(clone: &Clone, spec: &str) {
    clone.write(
        "onward.yaml",
        &format!("kind: app\r\nname: shop\r\nspec: {spec}\r\n"),
    );
}

fn in_replica(cluster: &Cluster, script: &str) -> String {
    cluster.ok(&["exec", "shop", "--", "sh", "-c", script])
}

#[test]
fn each_deploy_of_a_directory_applies_the_file() {
    let (cluster, clone) = (Cluster::start_with_keys(1), Clone::new());
    let deploy = format!("deploy shop --from {}", clone.path().display());
    write_manifest(&clone, "{env: {GREETING: hello}}");
    clone.write("app.json", r#"{"env": {"SALT": {"generator": "secret"}}}"#);
    told(&cluster, &deploy);
    assert_eq!(page(&cluster, HOST), "one hello");
    let salt = in_replica(&cluster, "printf %s $SALT");
    assert_eq!(salt.len(), 64);

    told(
        &cluster,
        &format!(
            "secret put settings --file {}",
            cluster.file("settings", "hunter2")
        ),
    );
    clone.write("conf/local.py", "committed");
    write_manifest(
        &clone,
        "{env: {GREETING: moon}, generate: {KEY: 32}, install: 'echo own >installed', before: 'grep -q hunter2 conf/local.py', \
         files: {conf/local.py: {secret: settings}, ./new/port: {text: 80.50}}}",
    );
    let output = told(&cluster, &deploy);
    assert!(
        output.contains("changed env.GREETING") && output.contains("generated KEY"),
        "{output}"
    );
    assert!(!output.contains("moon") && !output.contains("80.50"), "{output}");
    assert_eq!(page(&cluster, HOST), "one moon");
    assert_eq!(
        in_replica(&cluster, "cat installed conf/local.py new/port"),
        "own\nhunter280.50"
    );
    let secrets = in_replica(&cluster, "printf %s $SALT$KEY");
    assert!(secrets.starts_with(&salt) && secrets.len() == 96);
    assert!(!told(&cluster, "export").contains(&secrets[64..]));

    // The app's data may depend on the value.
    told(&cluster, "env unset shop KEY --no-deploy");
    assert!(told(&cluster, &deploy).contains("its earlier secret"));
    assert_eq!(in_replica(&cluster, "printf %s $SALT$KEY"), secrets);

    for (spec, reason) in [
        ("{rnu: x}", "onward.yaml: "),
        ("{generate: {SHORT: 4}}", "length from 16 to 255"),
        ("{files: {../x: {text: x}}}", "within the app's directory"),
        ("{runtime: {python: 2.10}}", "2.10"),
    ] {
        write_manifest(&clone, spec);
        let refusal = cluster.refusal(&words(&deploy));
        assert!(refusal.contains(reason), "{spec}: {refusal}");
    }
    clone.write("onward.yaml", "kind: app\nname: shpo\nspec: {}\n");
    assert!(cluster.refusal(&words(&deploy)).contains("`name: shop`"));
    assert_eq!(page(&cluster, HOST), "one moon");
}

#[test]
fn a_file_on_another_git_server_configures_only_its_own_app() {
    let (cluster, clone) = (Cluster::start_with_keys(1), Clone::new());
    write_manifest(
        &clone,
        "{env: {GREETING: hello}, push: {deploy: true, poll_s: 1}, generate: {KEY: 32}}",
    );
    clone.commit("two");
    told(
        &cluster,
        &format!("app create shop --repository {}", clone.path().display()),
    );
    assert_eq!(page(&cluster, HOST), "two hello");

    let commit = |version: &str, fields: &str| {
        write_manifest(
            &clone,
            &format!("{{env: {{GREETING: {version}}}, push: {{deploy: true, poll_s: 1}}, {fields}}}"),
        );
        clone.commit(version);
    };
    commit("three", "routes: [{host: shop.test}]");
    shows(&cluster, "shop.test", "three three");

    told(
        &cluster,
        &format!("secret put other --file {}", cluster.file("other", "hunter2")),
    );
    commit("four", "secrets: {STOLEN: other}");
    eventually("an alarm names the permission", || {
        alarms(&cluster).contains("read secret/other")
    });
    // An administrator's deploy gives the file no more.
    assert!(cluster.refusal(&["deploy", "shop"]).contains("read secret/other"));
    commit("five", "routes: [{host: admin.apps.onward.internal}]");
    assert!(
        cluster
            .refusal(&["deploy", "shop"])
            .contains("reserved for app `admin`")
    );
    assert_eq!(page(&cluster, HOST), "three three");

    commit("six", "secrets: {STOLEN: other}");
    told(&cluster, "env set shop --secret STOLEN=other --no-deploy");
    told(&cluster, "deploy shop");
    shows(&cluster, HOST, "six six");
    eventually("the alarm ends", || !alarms(&cluster).contains("secret/other"));

    told(&cluster, "app set shop --unset apply_manifest");
    commit("seven", "");
    shows(&cluster, HOST, "seven six");
}

#[test]
fn a_first_push_gets_what_app_json_lists() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let push = format!("push {}/git/shop main", cluster.nodes[0].http);
    // The build fails before the add-on is awaited.
    write_manifest(&clone, "{build: exit 3}");
    clone.write(
        "app.json",
        r#"{"addons": ["heroku-redis"], "env": {"KEY": {"generator": "secret"}}}"#,
    );
    clone.commit("two");
    clone.refused(&push, "app.json needs the add-ons redis");
    let spec = || json(&cluster, "app get shop")["spec"].take();
    let first = spec();
    assert_eq!(first["needs"][0], "redis");
    assert_eq!(first["env"]["KEY"].as_str().map(str::len), Some(64));

    cluster.ok(&["app", "set", "shop", "--needs", ""]);
    clone.refused(&push, "status 3");
    assert_eq!(
        (&spec()["needs"], &spec()["env"]),
        (&serde_json::Value::Null, &first["env"])
    );
}
