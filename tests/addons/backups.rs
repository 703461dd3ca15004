//! Automatic, physical and verified backups, and what an import reports.

use super::postgres::{back_up, sql};
use super::replicas::PATIENCE;
use crate::running::{json, told};
use crate::support::engine::Engine;
use crate::support::{Cluster, command::said, eventually, eventually_within};

/// `prefix` has the programs; empty for the system's. `patroni` is the directory of that program, or empty.
pub fn build_image(engine: &Engine, name: &str, prefix: &str, patroni: &str) {
    let context = tempfile::tempdir().expect("a directory");
    let script = std::process::Command::new("tests/support/postgres-image.sh")
        .arg(context.path())
        .args([prefix, patroni])
        .output();
    said(&script.expect("the script runs"));
    engine.build(name, context.path());
}

pub fn cluster_with(engine: &Engine) -> Cluster {
    let cluster = Cluster::start_with_keys_and(1, &[("DOCKER_HOST", &engine.host())]);
    eventually("the node offers containers", || {
        told(&cluster, "node list").contains("containers")
    });
    cluster
}

#[test]
fn a_backup_is_automatic_verified_and_keeps_what_a_dump_loses() {
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "addon add shop postgres");
    // A verification starts a second server, which takes long on a busy machine.
    eventually_within(PATIENCE, "the first backup is verified", || {
        json(&cluster, "addon list shop")["addons"][0]["verified_at"].is_string()
    });
    sql(
        &cluster,
        "shop",
        "CREATE TABLE orders (id int CHECK (current_setting('check_function_bodies')::bool)); INSERT INTO orders VALUES (7); \
         ALTER TABLE orders ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; \
         ALTER ROLE CURRENT_USER SET timezone = 'Asia/Tokyo'; CREATE UNLOGGED TABLE sessions AS SELECT 3 AS n; \
         ALTER TABLE sessions ADD CHECK (n < 0) NOT VALID, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; \
         CREATE POLICY own ON sessions USING (true)",
    );
    back_up(&cluster, "shop");
    let verified = told(&cluster, "addon verify shop postgres");
    assert!(verified.contains("physical backup with 2 tables"), "{verified}");
    sql(
        &cluster,
        "shop",
        "DROP TABLE orders; ALTER ROLE CURRENT_USER RESET ALL",
    );
    told(&cluster, "addon restore shop postgres --yes");
    sql(&cluster, "shop", "ALTER TABLE orders DISABLE ROW LEVEL SECURITY");
    assert_eq!(
        sql(
            &cluster,
            "shop",
            "SELECT id, n, current_setting('timezone'), row_security_active('sessions') FROM orders, sessions"
        ),
        "7|3|Asia/Tokyo|t"
    );

    let dump = "CREATE DATABASE old WITH TEMPLATE = template0 LOCALE = 'en_US.UTF-8';\n\
        ALTER DATABASE old SET work_mem TO '7MB';\nALTER DATABASE old SET log_statement TO 'all';\n\
        CREATE SCHEMA ext;\nCREATE EXTENSION IF NOT EXISTS citext WITH SCHEMA ext;\n\
        CREATE TABLE public.users (name ext.citext);\nALTER TABLE public.users OWNER TO former;\n\
        CREATE POLICY own ON public.users TO former, web USING (true);\nGRANT SELECT ON TABLE public.users TO reports;\n\
        -- PostgreSQL database dump complete\n";
    let dump = cluster.file("old.sql", dump);
    let imported = cluster.cli(&["addon", "import", "shop", "postgres", &dump, "--yes"]);
    said(&imported);
    let notes = String::from_utf8_lossy(&imported.stderr);
    for note in [
        "--locale en_US.UTF-8",
        "log_statement",
        "search_path",
        "role former",
        "policy own on public.users for role web",
        "dropped: privileges",
    ] {
        assert!(notes.contains(note), "{note}: {notes}");
    }
    assert_eq!(
        sql(
            &cluster,
            "shop",
            "SELECT 'A'::citext = 'a', current_setting('work_mem')"
        ),
        "t|7MB"
    );
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn mariadb_keeps_row_history_and_time_zones() {
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "addon add shop mariadb --setting max_connections=77");
    let sql = |text| cluster.ok(&["addon", "shell", "shop", "mariadb", "--", "-Ne", text]);
    sql(
        "CREATE TABLE prices (cents int) WITH SYSTEM VERSIONING; INSERT INTO prices VALUES (1); UPDATE prices SET cents = 2",
    );
    told(&cluster, "addon backup shop mariadb");
    assert!(told(&cluster, "addon verify shop mariadb").contains("physical backup with 1 table"));
    sql("DROP TABLE prices");
    told(&cluster, "addon restore shop mariadb --yes");
    let query = "SELECT count(*), @@max_connections, HOUR(CONVERT_TZ('2024-01-01', 'UTC', 'Asia/Tokyo')) FROM prices FOR SYSTEM_TIME ALL";
    assert_eq!(sql(query).trim(), "2\t77\t9");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_database_in_a_container_is_verified_restored_and_imported() {
    let engine = Engine::start();
    build_image(&engine, "database:1", "", "");
    let cluster = cluster_with(&engine);
    told(&cluster, "addon add shop postgres --image database:1");
    sql(&cluster, "shop", "CREATE TABLE orders AS SELECT 7 AS id");
    back_up(&cluster, "shop");
    assert!(told(&cluster, "addon verify shop postgres").contains("physical backup with 1 table"));
    let dump = cluster.dir.path().join("shop.dump").display().to_string();
    told(&cluster, &format!("addon export shop postgres {dump}"));
    let time = sql(&cluster, "shop", "SELECT to_json(now()) #>> '{}'");
    for line in [
        "addon restore shop postgres --yes",
        &format!("addon restore shop postgres --to {time} --yes"),
        &format!("addon import shop postgres {dump} --yes"),
    ] {
        sql(&cluster, "shop", "DROP TABLE orders");
        told(&cluster, line);
        assert_eq!(sql(&cluster, "shop", "TABLE orders"), "7");
    }
}
