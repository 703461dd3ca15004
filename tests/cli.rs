//! The everyday commands, and the conventions that only a running cluster shows.

use crate::running::{Source, answers, ask, json, told};
use crate::support::command::{run, words};
use crate::support::{Cluster, ONWARD, eventually};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

fn source() -> Source {
    let source = Source::new();
    source.write("Procfile", "web: exec python3 app.py\n");
    source
}

#[track_caller]
fn refused(cluster: &Cluster, line: &str, reason: &str) {
    let output = cluster.cli(&words(line));
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && error.contains(reason),
        "onward {line}: {error}"
    );
}

/// Runs a command on a terminal in `directory`, and returns whether it succeeded and what the terminal showed.
fn on_terminal(cluster: &Cluster, directory: &Path, line: &str, input: &str) -> (bool, String) {
    let mut script = Command::new("script");
    script.args([
        "--quiet",
        "--return",
        "--command",
        &format!("{ONWARD} {line}"),
        "/dev/null",
    ]);
    let output = run(
        script
            .current_dir(directory)
            .env("ONWARD_SERVER", cluster.servers()),
        input,
    );
    (
        output.status.success(),
        String::from_utf8_lossy(&output.stdout).into_owned(),
    )
}

fn column(list: &Value, field: &str) -> Value {
    list["items"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|item| item[field].clone())
        .collect()
}

#[test]
fn an_app_is_created_configured_and_backed_up() {
    let cluster = Cluster::start_with_keys(1);
    let source = source();
    source.write(
        "onward.yaml",
        "kind: app\nname: shop\nspec: {env: {GREETING: file}}\n",
    );
    let created = told(&cluster, "app create shop GREETING=hello --memory 1G");
    assert!(created.contains("/git/shop"), "{created}");
    refused(&cluster, "app create shop", "already exists");
    assert_eq!(
        json(&cluster, "app get shop")["spec"]["resources"]["memory_mib"],
        1024
    );
    let deployed = source.deploy(&cluster, "shop");
    assert!(
        deployed.contains("https://shop.") && !deployed.contains("starting"),
        "{deployed}"
    );
    assert_eq!(
        column(&json(&cluster, "domain list shop"), "default"),
        json!([true])
    );

    told(&cluster, "domain add shop shop.test www.shop.test");
    answers(&cluster, "shop", "one hello");
    refused(&cluster, "domain add shop.test shop", "the app comes first");
    refused(&cluster, "domain remove shop other.test", "has no domain");
    told(&cluster, "domain delete shop www.shop.test --yes");
    assert_eq!(
        column(&json(&cluster, "domain list"), "host"),
        json!(["shop.test"])
    );

    let changed = told(&cluster, "env set shop GREETING=moon A=1 --verbose");
    assert!(changed.contains("starting"), "{changed}");
    answers(&cluster, "shop", "one moon");
    cluster.ok(&["secret", "put", "key", "--file", &cluster.file("key", "hunter2")]);
    told(&cluster, "env set shop --secret KEY=key --no-deploy");
    refused(&cluster, "env unset shop A B", "has no variable B");
    refused(&cluster, "env add shop A=2", "already exists");
    told(&cluster, "env unset shop A");
    assert_eq!(
        json(&cluster, "env list shop")["items"],
        json!([{"name": "GREETING", "value": "moon"}, {"name": "KEY", "secret": "key"}])
    );
    assert_eq!(cluster.ok(&words("env get shop GREETING")), "moon\n");
    refused(&cluster, "env list shpo", "did you mean app `shop`?");

    cluster.ok(&[
        "job",
        "create",
        "shop",
        "greet",
        "--schedule",
        "0 3 * * *",
        "--",
        "echo",
        "a  $b",
    ]);
    refused(&cluster, "job add shop greet -- true", "already has a job");
    assert!(told(&cluster, "job run shop greet").contains("a  $b"));
    told(&cluster, "job remove shop greet");
    assert_eq!(json(&cluster, "job list shop")["items"], json!([]));

    told(&cluster, "rollback shop v2");
    told(&cluster, "app set shop --build false");
    refused(&cluster, "deploy shop", "failed");
    let deploys = json(&cluster, "app deploys shop --limit 3");
    assert_eq!(column(&deploys, "live"), json!([false, true, false]), "{deploys}");
    assert_eq!(column(&deploys, "step"), json!(["failed", "done", "done"]));

    ask(&cluster, "shop/keep/this");
    answers(&cluster, "shop/kept", "this");
    eventually("the data is found", || {
        told(&cluster, "backup list").contains("app shop has data and no backup")
    });
    told(&cluster, "backup create -a shop");
    let backups = json(&cluster, "backup list");
    ask(&cluster, "shop/keep/that");
    answers(&cluster, "shop/kept", "that");
    told(&cluster, "backup restore shop 1 --yes");
    answers(&cluster, "shop/kept", "this");
    assert_eq!(
        [column(&backups, "app"), column(&backups, "backup")],
        [json!(["shop"]), json!([1])]
    );
}

#[test]
fn a_directory_becomes_an_app_with_its_manifest() {
    let cluster = Cluster::start(1);
    let scratch = tempfile::tempdir().expect("a directory");
    let directory = scratch.path().join("My_Blog");
    std::fs::create_dir(&directory).expect("writable");
    let deploy = format!("deploy {}", directory.display());
    refused(&cluster, &deploy, "nothing to deploy");
    let write = |name: &str, text: &str| std::fs::write(directory.join(name), text).expect("writable");
    write("index.html", "hello");
    write("onward.yaml", "kind: app\nname: other\nspec: {}\n");
    refused(&cluster, &deploy, "does not declare app `my-blog`");
    refused(
        &cluster,
        &format!("deploy blog {}", directory.display()),
        "--from",
    );
    assert_eq!(json(&cluster, "app list")["items"], json!([]));

    write(
        "onward.yaml",
        "kind: app\nname: my-blog\nspec: {routes: [{host: blog.test}]}\n",
    );
    assert!(told(&cluster, &deploy).contains("created app my-blog"));
    answers(&cluster, "blog", "hello");
    write("index.html", "again");
    told(&cluster, &deploy);
    answers(&cluster, "blog", "again");
}

#[test]
fn a_terminal_infers_the_app_and_asks_about_typos() {
    let cluster = Cluster::start(1);
    let scratch = tempfile::tempdir().expect("a directory");
    let init = Command::new("git")
        .args(["init", "--quiet"])
        .current_dir(scratch.path())
        .status();
    assert!(init.expect("git runs").success());
    let (succeeded, shown) = on_terminal(&cluster, scratch.path(), "app create shop A=first", "");
    assert!(succeeded && shown.contains("added the Git remote"), "{shown}");
    let (succeeded, shown) = on_terminal(&cluster, scratch.path(), "env list", "");
    assert!(
        succeeded && shown.contains("using app shop") && shown.contains("first"),
        "{shown}"
    );
    let (succeeded, shown) = on_terminal(
        &cluster,
        scratch.path(),
        "env list --server http://localhost:1",
        "",
    );
    assert!(!succeeded && shown.contains("<APP>"), "{shown}");

    let (succeeded, shown) = on_terminal(&cluster, scratch.path(), "app set memory=1G", "n\n");
    assert!(
        !succeeded && shown.contains("the option is `--memory`"),
        "{shown}"
    );
    for line in ["addon add shpo postgres", "app set shpo --image nginx"] {
        let (succeeded, shown) = on_terminal(&cluster, scratch.path(), line, "n\n");
        assert!(
            !succeeded && shown.contains("but `shop` does; create `shpo`?"),
            "{shown}"
        );
    }
    assert_eq!(column(&json(&cluster, "app list"), "name"), json!(["shop"]));
    let (succeeded, shown) = on_terminal(&cluster, scratch.path(), "app set shpo --image nginx", "y\n");
    assert!(succeeded, "{shown}");
}

#[test]
fn create_refuses_what_exists_and_add_keeps_records() {
    let cluster = Cluster::start_with_keys(1);
    let file = cluster.file("text", "#!ipxe\n");
    for line in [
        "kv create a b",
        "file create a FILE",
        "secret add a --file FILE",
        "network create lab 10.20.0.0/24",
        "channel create ops --type webhook --url http://127.0.0.1:1/",
        "boot template create plain --type ipxe --file FILE",
        "team add physics",
        "dns zone create example.org",
        "dns key create certbot --zone example.org --update",
    ] {
        let line = line.replace("FILE", &file);
        told(&cluster, &line);
        assert_eq!(cluster.cli(&words(&line)).status.code(), Some(1), "{line}");
    }
    refused(
        &cluster,
        "team assign phyiscs app/x",
        "did you mean team `physics`?",
    );
    refused(&cluster, "team get phyiscs", "did you mean team `physics`?");
    refused(
        &cluster,
        "dns record list exmaple.org",
        "did you mean zone `example.org`?",
    );
    told(&cluster, "dns record add example.org www A 10.0.0.1 --ttl 5m");
    refused(
        &cluster,
        "dns record add example.org www CNAME other",
        "record remove example.org www A",
    );
    told(&cluster, "dns record create example.org www A 10.0.0.2 10.0.0.1");
    let answer = &json(&cluster, "dns query www.example.org")["answers"][0];
    assert_eq!(
        (answer["data"].as_array().map(Vec::len), &answer["ttl"]),
        (Some(2), &json!(300)),
        "{answer}"
    );
    refused(
        &cluster,
        "dns record set example.org api CNAME 10.0.0.9",
        "example.org api A 10.0.0.9",
    );
}

#[test]
fn every_list_has_items() {
    let cluster = Cluster::start(1);
    told(&cluster, "app create shop");
    let reference = include_str!("../docs/reference/cli.md");
    let usages = reference
        .lines()
        .filter_map(|line| line.strip_prefix("onward ")?.split_once(" list [OPTIONS]"));
    // These are arrays, as in earlier releases.
    let usages = usages.filter(|(group, _)| !["dns record", "kubernetes"].contains(group));
    // This needs a secret, and `ingress::access` covers it.
    let usages = usages.filter(|(group, _)| *group != "secret user");
    let lists = usages.map(|(group, rest)| {
        format!(
            "{group} list {}",
            if rest.contains("<APP>") { "shop" } else { "" }
        )
    });
    let others = [
        "app backups shop",
        "app deploys shop",
        "app instances shop",
        "job runs shop",
        "dns recent",
    ];
    let lists = Vec::from_iter(lists.chain(others.map(str::to_owned)));
    assert!(lists.len() > 35, "{lists:?}");
    let wrong = Vec::from_iter(
        lists
            .iter()
            .filter(|line| !json(&cluster, line)["items"].is_array()),
    );
    assert!(wrong.is_empty(), "{wrong:?}");
}

#[test]
fn an_export_that_exceeds_one_revision_is_applied_in_parts() {
    let cluster = Cluster::start(1);
    let small = (0..4200).map(|number| format!("---\nkind: kv\nkey: small/{number}\nvalue: x\n"));
    let value = "x".repeat(900_000);
    let large = (0..5).map(|number| format!("---\nkind: kv\nkey: large/{number}\nvalue: {value}\n"));
    let file = cluster.file("site.yaml", &String::from_iter(small.chain(large)));
    assert!(cluster.refusal(&["apply", "-f", &file]).contains("--split"));
    let apply = |file: &str| cluster.ok(&["apply", "-f", file, "--split"]);
    assert!(apply(&file).contains("4205 to create"));
    let exported = cluster.file("export.yaml", &cluster.ok(&["export", "--kind", "kv"]));
    assert!(apply(&exported).contains("0 to create, 0 to update, 4205 unchanged"));
}
