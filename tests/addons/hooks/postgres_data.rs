//! PostgreSQL's data stays intact through a change of the collation library, and through backups and dumps.

use super::*;
use std::os::unix::fs::PermissionsExt;

const NEWER_POSTGRES: Service = Service {
    from_cache: true,
    ..POSTGRES
};

/// Makes the data look as if another version of ICU had written it.
const CHANGE_LIBRARY: &str = "UPDATE pg_database SET datcollversion = '1' WHERE datname = current_database()";
const IS_RECORDED: &str = "SELECT datcollversion = pg_database_collation_actual_version(oid) \
                           FROM pg_database WHERE datname = current_database()";
const END_OF_DUMP: &str = "-- PostgreSQL database dump complete\n";

/// An add-on that sorts text with ICU, and has not started yet.
fn new_shop(service: &'static Service) -> Addon {
    let mut addon = Addon::new(service, "shop", None);
    addon.environment.insert("ADDON_LOCALE", "en_US.UTF-8".to_owned());
    addon
}

fn start(mut addon: Addon) -> Addon {
    addon.server = None;
    addon.serve();
    addon.ensure();
    addon
}

#[track_caller]
fn sql(addon: &Addon, statement: &str) -> String {
    text(&succeeded(addon.query(statement)))
}

/// Unlike the hook's `shell`, this does not wait until the server admits the app.
fn connect(addon: &Addon, user: &str, password: &str, statement: &str) -> Output {
    let url = format!("postgresql://{user}:{password}@{}/shop", addon.address());
    Command::new("psql")
        .args([url.as_str(), "-XAtc", statement])
        .output()
        .expect("psql runs")
}

fn as_admin(addon: &Addon, statement: &str) -> Output {
    connect(addon, "postgres", &addon.admin_password("postgres"), statement)
}

/// A rebuild gives an index a new file.
fn file_of(addon: &Addon, index: &str) -> String {
    sql(addon, &format!("SELECT pg_relation_filenode('{index}')"))
}

/// Restarts the server with another library, and returns the error with which it refuses.
fn refusal(mut addon: Addon) -> String {
    succeeded(as_admin(&addon, CHANGE_LIBRARY));
    addon.server = None;
    let refused = addon.run("serve", &[]);
    assert_eq!(refused.status.code(), Some(1));
    let log = text(&refused.stderr);
    log.lines().last().expect("an error").to_owned()
}

#[test]
fn another_collation_library_rebuilds_the_indexes_that_compare_text() {
    let addon = start(new_shop(&POSTGRES));
    sql(
        &addon,
        "CREATE TABLE t (v text PRIMARY KEY, n int UNIQUE, j jsonb UNIQUE); \
         CREATE TABLE p (v text PRIMARY KEY) PARTITION BY RANGE (v); \
         CREATE TABLE p1 PARTITION OF p FOR VALUES FROM ('a') TO ('m'); INSERT INTO p VALUES ('b'); \
         ALTER TABLE p1 ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; \
         ALTER DATABASE shop SET default_transaction_read_only = on",
    );
    let files = |addon: &Addon| ["t_pkey", "t_j_key", "p1_pkey", "t_n_key"].map(|it| file_of(addon, it));
    let before = files(&addon);
    succeeded(as_admin(
        &addon,
        &format!("SET TRANSACTION READ WRITE; {CHANGE_LIBRARY}"),
    ));

    let addon = start(addon);
    let after = files(&addon);
    let rebuilt = Vec::from_iter(before.iter().zip(&after).map(|(old, new)| old != new));
    assert_eq!(rebuilt, [true, true, true, false]);
    assert_eq!(sql(&addon, IS_RECORDED), "t");
    assert_eq!(sql(&addon, "SELECT row_security_active('p1')"), "t");
    assert_eq!(files(&start(addon)), after);
}

#[test]
fn a_named_collation_causes_a_rebuild_only_if_it_is_used() {
    let mut addon = Addon::managed(&POSTGRES, "shop");
    sql(&addon, "CREATE TABLE t (v text PRIMARY KEY)");
    for (index, is_rebuilt) in [("(v)", false), ("(v COLLATE \"de-x-icu\")", true)] {
        sql(
            &addon,
            &format!("DROP INDEX IF EXISTS i; CREATE INDEX i ON t {index}"),
        );
        let before = file_of(&addon, "i");
        succeeded(as_admin(
            &addon,
            "UPDATE pg_collation SET collversion = '1' WHERE collname = 'de-x-icu'",
        ));
        addon = start(addon);
        assert_eq!(file_of(&addon, "i") != before, is_rebuilt);
        let recorded = "SELECT collversion <> '1' FROM pg_collation WHERE collname = 'de-x-icu'";
        assert_eq!(sql(&addon, recorded), "t");
    }
}

#[test]
fn a_rebuild_locks_out_the_app_and_is_repeated_after_a_crash() {
    let mut addon = start(new_shop(&POSTGRES));
    sql(
        &addon,
        "CREATE FUNCTION pause(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN \
         IF current_setting('test.pause', true) = 'on' THEN PERFORM pg_sleep(600); END IF; RETURN $1; END $$; \
         CREATE TABLE t (v text PRIMARY KEY); INSERT INTO t VALUES ('a'); CREATE INDEX i ON t (pause(v))",
    );
    let before = file_of(&addon, "i");
    succeeded(as_admin(&addon, "ALTER ROLE postgres SET test.pause = 'on'"));
    succeeded(as_admin(&addon, CHANGE_LIBRARY));
    addon.server = None;
    addon.serve();
    let paused = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    eventually("the rebuild is halfway", || {
        text(&as_admin(&addon, paused).stdout) == "1"
    });
    let rejected = connect(&addon, "shop", &addon.environment["ADDON_PASSWORD"], "SELECT");
    assert!(text(&rejected.stderr).contains("pg_hba.conf"), "{rejected:?}");

    succeeded(as_admin(&addon, "ALTER ROLE postgres RESET ALL"));
    let server = addon.server.as_ref().expect("a running server");
    killpg(server.pid(), Signal::SIGKILL).expect("the server exists");
    let addon = start(addon);
    assert_ne!(file_of(&addon, "i"), before);
    assert_eq!(sql(&addon, IS_RECORDED), "t");
}

#[test]
fn a_server_does_not_start_if_a_unique_index_cannot_be_rebuilt() {
    let addon = start(new_shop(&POSTGRES));
    sql(&addon, "CREATE TABLE t (v text PRIMARY KEY)");
    for statement in [
        "UPDATE pg_index SET indisunique = false WHERE indexrelid = 't_pkey'::regclass",
        "INSERT INTO t VALUES ('same'), ('same')",
        "UPDATE pg_index SET indisunique = true WHERE indexrelid = 't_pkey'::regclass",
    ] {
        succeeded(as_admin(&addon, statement));
    }
    let error = refusal(addon);
    for part in ["t_pkey", "(v)=(same)", "return to the former image"] {
        assert!(error.contains(part), "{error}");
    }
}

#[test]
fn a_server_does_not_start_if_a_row_now_belongs_to_another_partition() {
    let addon = start(new_shop(&POSTGRES));
    sql(
        &addon,
        "CREATE TABLE p (v text) PARTITION BY RANGE (v); \
         CREATE TABLE p1 PARTITION OF p FOR VALUES FROM ('a') TO ('m'); \
         ALTER TABLE p1 ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
    );
    for statement in [
        "UPDATE pg_class SET relispartition = false WHERE relname = 'p1'",
        "INSERT INTO p1 VALUES ('z')",
        "UPDATE pg_class SET relispartition = true WHERE relname = 'p1'",
    ] {
        succeeded(as_admin(&addon, statement));
    }
    let error = refusal(addon);
    assert!(error.contains("partition public.p1 has rows"), "{error}");
}

#[test]
fn a_member_with_another_collation_library_rebuilds_before_it_serves_the_app() {
    let mut addon = start(new_shop(&POSTGRES));
    sql(&addon, "CREATE TABLE t (v text PRIMARY KEY)");
    let before = file_of(&addon, "t_pkey");
    succeeded(as_admin(&addon, CHANGE_LIBRARY));
    addon.server = None;
    // This stands in for Patroni, which would require a cluster. Like Patroni, it starts the server as a standby.
    let patroni = addon.directory.path().join("patroni");
    let script = "#!/bin/sh\n[ \"$1\" != --version ] || exec echo patroni 4.1.0\n\
                  touch data/standby.signal\n\
                  exec postgres -D data -h \"$HOST\" -p \"$PORT\" -k '' -c hba_file=patroni/hba.conf\n";
    fs::write(&patroni, script).expect("writable");
    fs::set_permissions(&patroni, PermissionsExt::from_mode(0o755)).expect("writable");
    let path = format!(
        "{}:{}",
        addon.directory.path().display(),
        addon.environment["PATH"]
    );
    addon.environment.insert("PATH", path);
    for variable in [
        "ADDON_GROUP",
        "ADDON_GROUP_PASSWORD",
        "ADDON_MEMBER",
        "ADDON_MEMBER_PORT",
        "ADDON_NODE_ARCHIVES",
        "ADDON_PATRONI_PORT",
        "ADDON_SEEDS",
        "ADDON_STORE_PORT",
    ] {
        addon.environment.insert(variable, "1".to_owned());
    }
    addon.environment.insert("ADDON_GROUP_VERSION", String::new());
    addon.serve();
    eventually("the standby runs", || {
        text(&as_admin(&addon, "SELECT pg_is_in_recovery()").stdout) == "t"
    });

    let state = PathBuf::from(&addon.environment["DATA_DIR"]).join("postgres");
    let callback = |arguments: &[&str]| {
        let mut command = Command::new("sh");
        command.arg("patroni/collation").args(arguments);
        let output = command.envs(&addon.environment).current_dir(&state).output();
        succeeded(output.expect("the script runs"));
    };
    let admits_app = || {
        let password = &addon.environment["ADDON_PASSWORD"];
        connect(&addon, "shop", password, "SELECT").status.success()
    };
    callback(&["on_start", "replica"]);
    callback(&["promote"]);
    assert!(!admits_app());

    succeeded(as_admin(&addon, "SELECT pg_promote(false)"));
    callback(&["on_role_change", "primary"]);
    eventually("the primary admits the app", admits_app);
    assert_ne!(file_of(&addon, "t_pkey"), before);
    assert_eq!(sql(&addon, IS_RECORDED), "t");
}

#[test]
fn an_import_drops_synchronous_commit_and_publications_of_all_tables() {
    let addon = Addon::managed(&POSTGRES, "shop");
    let dump = "ALTER DATABASE old OWNER TO former;\n\
                ALTER DATABASE old SET synchronous_commit TO 'off';\n\
                ALTER DATABASE \"old\" SET \"synchronous_commit\" TO 'local';\n\
                ALTER ROLE former IN DATABASE old SET synchronous_commit TO 'off';\n\
                ALTER ROLE former IN DATABASE old SET work_mem TO '7MB';\n\
                ALTER ROLE other IN DATABASE old SET work_mem TO '9MB';\n\
                CREATE PUBLICATION everything FOR ALL TABLES WITH (publish = 'insert');\n\
                COMMENT ON PUBLICATION everything IS 'All';\n\
                CREATE PUBLICATION part WITH (publish = 'insert');\n\
                ALTER PUBLICATION part ADD TABLES IN SCHEMA public;\n";
    let imported = addon.restore(format!("{dump}{END_OF_DUMP}").as_bytes());
    let notes = text(&imported.stderr);
    succeeded(imported);
    for note in ["the setting synchronous_commit", "publications of all tables"] {
        assert_eq!(notes.matches(&format!("dropped: {note}")).count(), 1, "{notes}");
    }
    let kept = "SELECT current_setting('synchronous_commit'), current_setting('work_mem'), pubname \
                FROM pg_publication";
    assert_eq!(sql(&addon, kept), "on|7MB|part");
}

/// The whole database as SQL. Privileges are left out, because an import drops them.
fn contents(addon: &Addon) -> String {
    let password = addon.admin_password("postgres");
    let command = format!("\\! PGUSER=postgres PGPASSWORD={password} pg_dump --create --no-acl");
    let dump = sql(addon, &command);
    assert!(dump.contains(END_OF_DUMP), "{dump}");
    // These lines have a random key.
    let lines = dump
        .lines()
        .filter(|line| !line.starts_with("\\restrict ") && !line.starts_with("\\unrestrict "));
    Vec::from_iter(lines).join("\n")
}

fn check_every_kind_of_object(service: &'static Service) {
    let source = start(new_shop(service));
    let objects = "tests/addons/hooks/data/postgres-objects.sql";
    source.ok("shell", &["-X", "--set=ON_ERROR_STOP=1", "--file", objects]);
    let expected = contents(&source);
    let exported = source.ok("dump", &[]);
    let dumped = source.command("dump").env("ADDON_PURPOSE", "backup").output();
    let backup = succeeded(dumped.expect("the hook runs"));
    succeeded(source.feed("verify", &backup));

    // The later imports also replace every kind of object.
    let imported = start(new_shop(service));
    for dump in [&exported[..], &backup[..], expected.as_bytes()] {
        succeeded(imported.restore(dump));
        assert_eq!(contents(&imported), expected);
    }

    let restored = new_shop(service);
    let directory = PathBuf::from(&restored.environment["DATA_DIR"]).join("backup");
    fs::create_dir(&directory).expect("writable");
    fs::write(directory.join("dump"), &backup).expect("writable");
    let mut restored = start(restored);
    restored.environment.insert("ADDON_PURPOSE", "backup".to_owned());
    succeeded(restored.restore(&backup));
    assert_eq!(contents(&restored), expected);

    succeeded(as_admin(&restored, CHANGE_LIBRARY));
    assert_eq!(contents(&start(restored)), expected);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn every_kind_of_postgres_object_survives_backups_and_dumps() {
    check_every_kind_of_object(&POSTGRES);
    check_every_kind_of_object(&NEWER_POSTGRES);
}
