//! The life of a PostgreSQL add-on in a cluster.

use super::hooks::site_postgres;
use crate::pushes::{Clone, is_gone};
use crate::running::{home, json, told};
use crate::support::secure::open_folder;
use crate::support::{Cluster, ONWARD, Process, eventually};
use std::os::unix::fs::PermissionsExt;

pub fn sql(cluster: &Cluster, app: &str, statement: &str) -> String {
    let arguments = ["addon", "shell", app, "postgres", "--", "-XAtc", statement];
    cluster.ok(&arguments).trim().to_owned()
}

/// Runs a statement as the app would, with only its `DATABASE_URL`. Returns nothing if it fails.
fn sql_in_app(cluster: &Cluster, app: &str, statement: &str) -> String {
    let command = format!("psql -XAtc '{statement}' \"$DATABASE_URL\"");
    let output = cluster.cli(&["exec", app, "--", "sh", "-c", &command]);
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

pub fn service_app(cluster: &Cluster, app: &str) -> String {
    let listed = json(cluster, &format!("addon list {app}"));
    let name = listed["addons"][0]["service_app"].as_str();
    name.unwrap_or_else(|| panic!("no service app: {listed}"))
        .to_owned()
}

/// Returns the number of the new backup.
pub fn back_up(cluster: &Cluster, app: &str) -> String {
    json(cluster, &format!("addon backup {app} postgres"))["backups"][0]["backup"].to_string()
}

/// Replaces the built-in hook.
fn install_hook(cluster: &Cluster, script: &str) {
    let hooks = cluster.dir.path().join("hooks/addons");
    std::fs::create_dir_all(&hooks).expect("writable");
    let include = |line: &str| match line.strip_prefix(r#". "${0%/*}/"#) {
        Some(name) => std::fs::read_to_string(format!(
            "appliers/deployments/hooks/{}",
            name.trim_end_matches('"')
        ))
        .expect("a file"),
        None => format!("{line}\n"),
    };
    let script = String::from_iter(script.lines().map(include));
    std::fs::write(hooks.join("postgres"), script).expect("writable");
    std::fs::set_permissions(hooks.join("postgres"), PermissionsExt::from_mode(0o755)).expect("writable");
}

#[test]
fn a_pushed_app_gets_a_database_and_its_preview_gets_another() {
    let cluster = Cluster::start_with_keys(1);
    let clone = Clone::new();
    clone.write(
        "onward.yaml",
        "kind: app\nname: shop\nspec:\n  needs: [postgres]\n",
    );
    clone.commit("two");
    clone.git(&format!("remote add onward {}/git/shop", cluster.nodes[0].http));
    clone.git("push onward main");
    sql(&cluster, "shop", "CREATE TABLE orders AS SELECT 7 AS id");
    assert_eq!(sql_in_app(&cluster, "shop", "TABLE orders"), "7");

    clone.git("push onward main:try");
    assert_eq!(
        sql_in_app(&cluster, "shop-try", "SELECT count(*) FROM pg_stat_user_tables"),
        "0"
    );
    told(&cluster, "addon copy shop shop-try postgres --yes");
    assert_eq!(sql_in_app(&cluster, "shop-try", "TABLE orders"), "7");
    let preview_server = service_app(&cluster, "shop-try");
    clone.git("push onward :try");
    is_gone(&cluster, &preview_server);
    told(&cluster, "trash restore shop-try");
    assert_eq!(sql_in_app(&cluster, "shop-try", "TABLE orders"), "7");
    told(&cluster, "app delete shop-try --permanent --yes");
    told(&cluster, "addon remove shop-try postgres --permanent --yes");

    let dump = cluster.dir.path().join("shop.dump").display().to_string();
    told(&cluster, &format!("addon export shop postgres {dump}"));
    sql(&cluster, "shop", "DELETE FROM orders");
    let damaged = cluster.file("damaged.sql", "DROP TABLE orders; SELEC");
    let refusal = cluster.refusal(&["addon", "import", "shop", "postgres", &damaged, "--yes"]);
    assert!(refusal.contains("nothing was changed"), "{refusal}");
    assert_eq!(sql(&cluster, "shop", "SELECT count(*) FROM orders"), "0");
    told(&cluster, &format!("addon import shop postgres {dump} --yes"));

    // A downloaded backup is imported while the server runs, and never restored under it.
    let server = service_app(&cluster, "shop");
    let saved = cluster.dir.path().join("saved.tar.gz").display().to_string();
    told(&cluster, "addon backup shop postgres");
    told(&cluster, &format!("app download {server} --file {saved}"));
    sql(&cluster, "shop", "DELETE FROM orders");
    let refusal = cluster.refusal(&["app", "restore", &server, "--file", &saved, "--yes"]);
    assert!(refusal.contains("addon import shop postgres"), "{refusal}");
    told(&cluster, &format!("addon import shop postgres {saved} --yes"));

    let url = || cluster.ok(&["exec", "shop", "--", "printenv", "DATABASE_URL"]);
    let former_url = url();
    let last_backup = back_up(&cluster, "shop");

    // Only a confirmed `addon remove` deletes the data.
    let refusal = cluster.refusal(&["addon", "remove", "shop", "postgres", "--yes"]);
    assert!(refusal.contains("`needs`"), "{refusal}");
    let refusal = cluster.refusal(&["app", "delete", &server, "--yes"]);
    assert!(refusal.contains("addon remove"), "{refusal}");
    told(&cluster, "app delete shop --yes");
    is_gone(&cluster, "shop");
    cluster.refusal(&["addon", "remove", "shop", "postgres"]);
    assert_eq!(sql(&cluster, "shop", "TABLE orders"), "7");
    told(&cluster, "addon remove shop postgres --yes");
    is_gone(&cluster, &server);
    assert!(!told(&cluster, "secret list").contains("addon"));

    // The app returns with the add-on that it had, which has a new password.
    told(&cluster, "trash restore shop");
    assert_eq!(sql_in_app(&cluster, "shop", "TABLE orders"), "7");
    assert_ne!(url(), former_url);
    sql(&cluster, "shop", "DELETE FROM orders");
    told(
        &cluster,
        &format!("addon restore shop postgres {last_backup} --yes"),
    );
    assert_eq!(sql(&cluster, "shop", "TABLE orders"), "7");
}

#[test]
fn a_database_runs_on_an_agent() {
    let cluster = Cluster::start_with_agents(1, 2);
    told(&cluster, "addon add shop postgres");
    Clone::new().git(&format!("push {}/git/shop main", cluster.nodes[0].http));
    let node = home(&cluster, &service_app(&cluster, "shop"));
    assert!(cluster.agents.iter().any(|agent| agent.id == node), "{node}");
    sql(&cluster, "shop", "CREATE TABLE orders AS SELECT 7 AS id");
    assert_eq!(sql_in_app(&cluster, "shop", "TABLE orders"), "7");
    told(&cluster, "addon backup shop postgres");
}

#[test]
fn a_database_is_restored_on_another_node_under_its_running_app() {
    let cluster = Cluster::start_with_quick_failover(3, 6);
    let clone = Clone::new();
    told(&cluster, "addon add shop postgres");
    clone.git(&format!("push {}/git/shop main", cluster.nodes[0].http));
    sql(&cluster, "shop", "CREATE TABLE orders AS SELECT 7 AS id");
    told(&cluster, "addon backup shop postgres");

    let server = service_app(&cluster, "shop");
    let lost = home(&cluster, &server);
    cluster.kill(lost);
    let other = cluster.others(lost)[0].id;
    told(&cluster, "kv put leader elected");
    told(
        &cluster,
        &format!("addon restore shop postgres --node {other} --yes"),
    );
    assert_eq!(home(&cluster, &server), other);
    eventually("the app reads the restored table", || {
        sql_in_app(&cluster, "shop", "TABLE orders") == "7"
    });
}

#[test]
fn an_import_can_be_undone_after_later_backups() {
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "addon add shop postgres");
    home(&cluster, &service_app(&cluster, "shop"));
    sql(&cluster, "shop", "CREATE TABLE orders AS SELECT 1 AS id");
    let dump = cluster.dir.path().join("shop.dump").display().to_string();
    told(&cluster, &format!("addon export shop postgres {dump}"));
    sql(&cluster, "shop", "UPDATE orders SET id = 2");
    told(&cluster, &format!("addon import shop postgres {dump} --yes"));
    assert_eq!(sql(&cluster, "shop", "TABLE orders"), "1");
    let whole = std::fs::read(&dump).expect("exported");
    std::fs::write(&dump, &whole[..whole.len() / 2]).expect("writable");
    for _ in 0..3 {
        told(&cluster, "addon backup shop postgres");
    }
    let backups = || {
        let listed = json(&cluster, "addon backups shop postgres");
        Vec::from_iter(
            listed["backups"]
                .as_array()
                .expect("a list")
                .iter()
                .map(|it| it["backup"].clone()),
        )
    };
    let before = backups();
    cluster.refusal(&["addon", "import", "shop", "postgres", &dump, "--yes"]);
    assert_eq!(backups(), before);
    told(&cluster, "addon restore shop postgres --undo --yes");
    assert_eq!(sql(&cluster, "shop", "TABLE orders"), "2");

    told(
        &cluster,
        &format!("app stop {} --yes", service_app(&cluster, "shop")),
    );
    let refusal = cluster.refusal(&["addon", "shell", "shop", "postgres"]);
    assert!(refusal.contains("its server is stopped"), "{refusal}");
}

#[test]
#[ignore = "takes more than a minute"]
fn a_dump_that_cannot_be_loaded_leaves_the_database_as_it_was() {
    let (_server, url) = site_postgres();
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "addon add managed postgres");
    told(
        &cluster,
        &format!("secret put admin --file {}", cluster.file("url", &url)),
    );
    told(&cluster, r#"settings set apps.addon_servers={postgres="admin"}"#);
    told(&cluster, "addon add external postgres");
    for app in ["managed", "external"] {
        eventually("the service app has data", || {
            let service = json(&cluster, &format!("addon list {app}"))["addons"][0]["service_app"].clone();
            service.as_str().is_some_and(|name| {
                json(&cluster, &format!("app get {name}"))["serving"]["active"].is_object()
            })
        });
        home(&cluster, &service_app(&cluster, app));
        sql(&cluster, app, "CREATE TABLE orders AS SELECT 1 AS id");
        let good = back_up(&cluster, app);
        // A dump is loaded with a setting under which this check fails.
        sql(
            &cluster,
            app,
            "ALTER TABLE orders ADD CONSTRAINT odd CHECK (current_setting('check_function_bodies')::bool)",
        );
        // A server with a tablespace is dumped.
        sql(
            &cluster,
            app,
            r"\! mkdir $DATA_DIR/postgres/data/pg_tblspc/unused",
        );
        let bad = back_up(&cluster, app);
        sql(
            &cluster,
            app,
            "ALTER TABLE orders DROP CONSTRAINT odd; INSERT INTO orders VALUES (2)",
        );

        let refusal = cluster.refusal(&["addon", "verify", app, "postgres"]);
        assert!(refusal.contains("violates check"), "{refusal}");
        let alarms = json(&cluster, "alarm list").to_string();
        assert!(alarms.contains(&format!("app/{app}:verification")), "{alarms}");
        let refusal = cluster.refusal(&["addon", "restore", app, "postgres", &bad, "--yes"]);
        assert!(refusal.contains("violates check"), "{refusal}");
        assert_eq!(sql(&cluster, app, "SELECT max(id) FROM orders"), "2");
        assert_eq!(
            json(&cluster, &format!("addon list {app}"))["addons"][0]["health"],
            "degraded"
        );

        told(&cluster, &format!("addon restore {app} postgres {good} --yes"));
        assert_eq!(sql(&cluster, app, "SELECT max(id) FROM orders"), "1");
        told(&cluster, &format!("addon restore {app} postgres --undo --yes"));
        assert_eq!(sql(&cluster, app, "SELECT max(id) FROM orders"), "2");
    }

    let crash = r#"cd "$DATA_DIR/postgres/data"; pid=$(head -n 1 postmaster.pid); cd /; mv "$DATA_DIR/postgres" "$DATA_DIR/lost"; kill -QUIT $pid"#;
    cluster.cli(&["exec", &service_app(&cluster, "managed"), "--", "sh", "-c", crash]);
    eventually("the list shows that the database is down", || {
        json(&cluster, "addon list managed")["addons"][0]["health"] == "down"
    });
    eventually("the server refuses to start with an empty database", || {
        told(
            &cluster,
            &format!("app failures {}", service_app(&cluster, "managed")),
        )
        .contains("is missing")
    });
}

#[test]
#[ignore = "restarts a server"]
fn an_interrupted_restore_of_an_external_database_is_reported_and_never_repeated() {
    let (_server, url) = site_postgres();
    let cluster = Cluster::start_with_keys(1);
    let directory = open_folder();
    let calls = directory.path().join("calls");
    let hang = format!(
        "[ $1:${{ADDON_MODE:-}} != restore:external ] || {{ echo call >>{}; exec sleep 60; }}\n",
        calls.display()
    );
    let hook = include_str!("../../appliers/deployments/hooks/postgres");
    install_hook(&cluster, &hook.replace("\nverb=", &format!("\n{hang}verb=")));
    told(
        &cluster,
        &format!("secret put admin --file {}", cluster.file("url", &url)),
    );
    told(&cluster, r#"settings set apps.addon_servers={postgres="admin"}"#);
    told(&cluster, "addon add shop postgres");
    eventually("the database is backed up", || {
        cluster
            .cli(&["addon", "backup", "shop", "postgres"])
            .status
            .success()
    });
    sql(&cluster, "shop", "CREATE TABLE orders AS SELECT 7 AS id");

    let service = service_app(&cluster, "shop");
    let restore = cluster.http.post(format!(
        "{}/v1/apps/{service}/data/restore",
        cluster.nodes[0].http
    ));
    let response = restore.json(&serde_json::json!({})).send().expect("a response");
    assert!(response.status().is_success(), "{:?}", response.text());
    eventually("the hook is loading", || calls.exists());
    cluster.kill(1);
    let _revived = cluster.revive(1);
    let backups = || json(&cluster, &format!("app backups {service}"));
    eventually("the restore has failed", || backups()["failure"].is_string());
    assert!(
        backups()["failure"]
            .to_string()
            .contains(&format!("restore backup {}", backups()["backups"][0]["backup"])),
        "{}",
        backups()
    );
    assert!(backups()["restoring"].is_null());
    assert_eq!(std::fs::read_to_string(calls).expect("written"), "call\n");
    assert_eq!(sql(&cluster, "shop", "TABLE orders"), "7");
}

#[test]
fn a_new_leader_finishes_an_interrupted_ensure_on_the_sites_server() {
    let (_server, url) = site_postgres();
    let cluster = Cluster::start_with_keys(3);
    let directory = open_folder();
    let path = directory.path().display();
    // The first `ensure` creates the database, and then hangs until its leader has been killed.
    let hook = include_str!("../../appliers/deployments/hooks/postgres").replace(
        "ensure() {\n    provision\n",
        &format!(
            "ensure() {{\n    provision\n\
             echo \"$ADDON_NAME\" >>{path}/calls\n\
             if mkdir {path}/first; then\n\
             while [ -d {path}/first ] && [ ! -e {path}/killed ]; do sleep 0.1; done; exit 1\n\
             fi\n"
        ),
    );
    install_hook(&cluster, &hook);
    let secret = cluster.file("url", &url);
    told(&cluster, &format!("secret put admin --file {secret}"));
    told(&cluster, r#"settings set apps.addon_servers={postgres="admin"}"#);

    told(&cluster, "addon add shop postgres --no-wait");
    eventually("`ensure` is running", || directory.path().join("first").exists());
    let leader = cluster.leader();
    cluster.kill(leader);
    std::fs::write(directory.path().join("killed"), "").unwrap();
    eventually("the add-on is ready", || {
        json(&cluster, "addon list shop")["addons"][0]["state"] == "ready"
    });
    let calls = std::fs::read_to_string(directory.path().join("calls")).unwrap();
    let calls = Vec::from_iter(calls.lines());
    assert!(
        calls.len() > 1 && calls.iter().all(|call| *call == calls[0]),
        "{calls:?}"
    );

    let _revived = cluster.revive(leader);
    let survivor = &cluster.others(leader)[0].http;
    Clone::new().git(&format!("push {survivor}/git/shop main"));
    eventually("the app reaches its database", || {
        sql_in_app(&cluster, "shop", "SELECT current_database()") == calls[0]
    });
}

#[test]
fn a_repair_deploys_a_changed_hook_and_keeps_the_data() {
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "addon add shop postgres");
    sql(&cluster, "shop", "CREATE TABLE orders AS SELECT 7 AS id");
    let hook = include_str!("../../appliers/deployments/hooks/postgres");
    install_hook(
        &cluster,
        &hook.replace("PGHOST=$host\n", "PGHOST=$host\nADDED=1\n"),
    );
    let repaired = told(&cluster, "addon add shop postgres");
    assert!(repaired.contains("ADDED"), "{repaired}");
    assert_eq!(sql(&cluster, "shop", "TABLE orders"), "7");
}

#[test]
fn an_addon_that_cannot_be_created_names_the_cause() {
    let cluster = Cluster::start_with_keys(1);
    let refusal = cluster.refusal(&["addon", "add", "shop", "postgress"]);
    assert!(refusal.contains("available add-ons: mail, mariadb"), "{refusal}");
    is_gone(&cluster, "shop");

    let keyless = Cluster::start(1);
    let refusal = keyless.refusal(&["addon", "add", "shop", "postgres"]);
    assert!(refusal.contains("onward secure"), "{refusal}");
}

#[test]
fn an_import_finishes_without_its_client() {
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "addon add shop postgres");
    let dump =
        "SELECT pg_sleep(1);\nCREATE TABLE orders AS SELECT 7 AS id;\n-- PostgreSQL database dump complete\n";
    let dump = cluster.file("shop.sql", dump);
    let mut client = std::process::Command::new(ONWARD);
    client.args(["addon", "import", "shop", "postgres", &dump, "--yes"]);
    let client = Process::of(
        client
            .env("ONWARD_SERVER", cluster.servers())
            .spawn()
            .expect("the CLI starts"),
    );
    let backups = || json(&cluster, "addon backups shop postgres");
    eventually("the import is requested", || {
        let listed = backups();
        listed["restoring"].is_object() || listed["last_import"].is_object()
    });
    client.kill();
    eventually("the import ends", || backups()["last_import"]["loaded"] == true);
    assert_eq!(sql(&cluster, "shop", "TABLE orders"), "7");
    assert!(backups()["undo_backup"].is_u64());
}
