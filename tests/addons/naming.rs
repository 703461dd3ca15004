//! An add-on is managed without the name of its service app.

use super::postgres::{service_app, sql};
use crate::running::{json, told};
use crate::support::command::{run, words};
use crate::support::secure::Secure;
use crate::support::{Cluster, ONWARD, Process, eventually};
use serde_json::{Value, json};
use std::process::{Command, Output, Stdio};

#[test]
fn backups_alarms_and_connections_are_those_of_the_addon() {
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "addon add shop postgres");
    let service = service_app(&cluster, "shop");
    let without_name = |line: &str| {
        let output = told(&cluster, line);
        assert!(
            !output.contains(&format!(" {service}")) && !output.starts_with(&service),
            "{output}"
        );
        output
    };
    assert!(without_name("addon backup shop postgres").contains("shop/postgres: backup"));
    assert!(
        without_name("addon restore shop postgres --yes")
            .contains("`onward app restore shop/postgres --undo`")
    );
    without_name("app restore shop/postgres --undo --yes");
    assert!(without_name("operation list").contains("addon/shop/postgres"));
    assert!(!told(&cluster, "app list").contains(&service));
    assert!(told(&cluster, "app list -o wide").contains(&service));
    cluster.refusal(&["app", "backups", "shop/redis"]);
    cluster.refusal(&["app", "delete", "shop/postgres", "--yes"]);

    let schedule = json!({"every_s": 21600, "keep": 8, "keep_daily": 7, "keep_weekly": 4, "failover": false});
    told(&cluster, "addon schedule shop postgres --every 6h --keep 8");
    cluster.refusal(&words("addon schedule shop postgres --keep 0"));
    told(&cluster, "addon add shop postgres");
    assert_eq!(json(&cluster, "addon schedule shop postgres"), schedule);

    sql(&cluster, "shop", "CREATE TABLE orders ()");
    let hold = |statement| {
        let mut shell = Command::new(ONWARD);
        shell.env("ONWARD_SERVER", cluster.servers()).stdin(Stdio::null());
        shell.args(["addon", "shell", "shop", "postgres", "--", "-c", statement]);
        Process::of(shell.spawn().expect("the CLI runs"))
    };
    let connections = || json(&cluster, "addon activity shop postgres")["items"].take();
    let _holder = hold("LOCK orders;\nSELECT pg_sleep(600)");
    eventually("the slow query is listed", || {
        connections()[0]["waiting_for"] == "PgSleep"
    });
    let blocker = format!("connection {}", connections()[0]["id"]);
    let _blocked = hold("TABLE orders");
    eventually("the blocked query names the slow one", || {
        told(&cluster, "addon activity shop postgres")
            .lines()
            .any(|line| line.contains(&blocker) && line.ends_with("TABLE orders"))
    });

    told(&cluster, "settings set files.quota_mib=1");
    cluster.refusal(&words("addon backup shop postgres"));
    eventually("the alarm names the add-on", || {
        let listed = String::from_utf8_lossy(&cluster.cli(&["alarm", "list"]).stdout).into_owned();
        listed.contains("add-on `postgres` of app `shop` has a data backup or restore problem")
            && listed.contains("`onward app backups shop/postgres`")
    });
}

#[test]
fn the_name_of_an_addon_is_resolved_within_the_callers_team() {
    let site = Secure::start(1);
    let member = |team: &str| {
        site.ok(&["team", "create", team], "");
        let token = site.ok(&words(&format!("token create {team}-member --team {team}")), "");
        let site = &site;
        move |line: &str| run(site.cli(&words(line)).env("ONWARD_TOKEN", token.trim()), "")
    };
    let (red, blue) = (member("red"), member("blue"));
    let service = |get: Output| {
        serde_json::from_slice::<Value>(&get.stdout)
            .ok()
            .map(|it| it["name"].clone())
    };
    assert!(red("addon add shop redis").status.success());
    let of_red = service(red("app get shop/redis -o json")).expect("the service app");
    let of_red = of_red.as_str().expect("a name");
    let refused = blue("app get shop/redis");
    assert!(
        !refused.status.success() && !format!("{refused:?}").contains(of_red),
        "{refused:?}"
    );

    assert!(blue("addon add shop redis").status.success());
    let of_blue = service(blue("app get shop/redis -o json")).expect("the service app");
    assert!(
        of_blue.as_str().is_some_and(|it| it.starts_with("blue--shop")),
        "{of_blue}"
    );
    let scheduled = blue("addon schedule shop redis --every 1h");
    assert!(scheduled.status.success(), "{scheduled:?}");
    let refused = blue("addon activity shop redis");
    assert!(
        format!("{refused:?}").contains("cannot list its connections"),
        "{refused:?}"
    );
}
