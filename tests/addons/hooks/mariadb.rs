//! MariaDB and MySQL: backups under load, password policies, changes of version, and every kind of object.

use super::*;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

const MYSQL: Service = Service {
    from_cache: true,
    ..MARIADB
};

#[track_caller]
fn sql(addon: &Addon, query: &str) -> String {
    text(&succeeded(addon.query(query)))
}

/// Runs the statements of a file in `data`.
fn run_file(addon: &Addon, name: &str) -> String {
    let file = File::open(format!("tests/addons/hooks/data/{name}")).expect("readable");
    let mut shell = addon.command("shell");
    let output = shell.args(["-N", "--comments"]).stdin(file).output();
    let output = output.expect("the hook runs");
    // The client of MariaDB 11.8 would warn of a passwordless login.
    assert_eq!(text(&output.stderr), "");
    text(&succeeded(output))
}

fn back_up(addon: &Addon) -> Vec<u8> {
    let dumped = addon.command("dump").env("ADDON_PURPOSE", "backup").output();
    succeeded(dumped.expect("the hook runs"))
}

fn in_data_dir(addon: &Addon, path: &str) -> PathBuf {
    Path::new(&addon.environment["DATA_DIR"]).join(path)
}

/// An add-on whose new directory has the backup, as at the beginning of a restore.
fn with_backup(backup: &[u8]) -> Addon {
    let addon = Addon::new(&MARIADB, "shop", None);
    fs::create_dir(in_data_dir(&addon, "backup")).expect("writable");
    fs::write(in_data_dir(&addon, "backup/dump"), backup).expect("writable");
    addon
}

fn restored(backup: &[u8]) -> Addon {
    let mut addon = with_backup(backup);
    addon.serve();
    addon.ensure();
    let dump = File::open(in_data_dir(&addon, "backup/dump")).expect("readable");
    let mut restore = addon.command("restore");
    let output = restore.env("ADDON_PURPOSE", "backup").stdin(dump).output();
    succeeded(output.expect("the hook runs"));
    addon
}

/// Runs `script` before each call of a program.
fn intercept(addon: &mut Addon, program: &str, script: &str) {
    let directory = addon.directory.path().join("bin");
    let path = addon.environment["PATH"].clone();
    fs::create_dir(&directory).expect("writable");
    let script = format!("#!/bin/sh\n{script}\nPATH='{path}:/usr/sbin'\nexec {program} \"$@\"\n");
    fs::write(directory.join(program), script).expect("writable");
    fs::set_permissions(directory.join(program), fs::Permissions::from_mode(0o755)).expect("writable");
    let path = format!("{}:{path}", directory.display());
    addon.environment.insert("PATH", path);
}

fn pretend_version(addon: &mut Addon, version: &str) {
    let script = format!("[ \"$1\" != --version ] || exec echo 'mariadbd  Ver {version}-MariaDB'");
    intercept(addon, "mariadbd", &script);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn every_kind_of_object_survives_backups_and_dumps() {
    let source = Addon::managed(&MARIADB, "shop");
    run_file(&source, "mariadb-objects.sql");
    let expected = run_file(&source, "mariadb-contents.sql");
    let backup = back_up(&source);
    let export = source.ok("dump", &[]);
    assert!(backup.starts_with(b"onward-physical-mariadb"));
    // The source is absent there, so a remaining reference to it fails.
    let other = Addon::managed(&MARIADB, "other");
    for dump in [backup, export] {
        succeeded(source.feed("verify", &dump));
        assert_eq!(run_file(&restored(&dump), "mariadb-contents.sql"), expected);
        succeeded(other.restore(&dump));
        let imported = run_file(&other, "mariadb-contents.sql");
        assert_eq!(imported, expected.replace("`shop`.", "`other`."));
    }
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_backup_is_verified_even_if_it_cannot_be_exported() {
    let addon = Addon::managed(&MARIADB, "shop");
    sql(
        &addon,
        "CREATE TABLE gone (a int); CREATE VIEW broken AS SELECT a FROM gone; DROP TABLE gone; \
         CREATE TABLE precise (a int, s bigint unsigned AS ROW START, e bigint unsigned AS ROW END, \
         PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING",
    );
    assert!(!addon.run("dump", &[]).status.success());
    let summary = succeeded(addon.feed("verify", &back_up(&addon)));
    assert_eq!(text(&summary), "physical backup with 2 tables");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn current_rows_stay_current_in_an_import_from_another_version() {
    let addon = Addon::managed(&MARIADB, "shop");
    succeeded(addon.restore(include_bytes!("data/mariadb-history.sql")));
    assert_eq!(
        sql(&addon, "SELECT note FROM implicit ORDER BY id"),
        "2038-01-19 03:14:07.999999\n2106-02-07 06:28:15.999999"
    );
    assert_eq!(sql(&addon, "SELECT id FROM explicit ORDER BY id"), "1\n2");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_backup_during_a_bulk_update_has_whole_transactions() {
    let addon = Addon::managed(&MARIADB, "shop");
    sql(
        &addon,
        "CREATE TABLE prices (id int PRIMARY KEY, round int, details text); \
         INSERT INTO prices SELECT seq, 0, repeat(md5(seq), 30) FROM seq_1_to_60000",
    );
    let updates = addon.directory.path().join("updates.sql");
    let update = "UPDATE prices SET round = round + 1, details = repeat(md5(id + round), 30);\n";
    fs::write(&updates, update.repeat(10_000)).expect("writable");
    let updates = File::open(updates).expect("readable");
    let mut job = Process::spawn(addon.command("shell").stdin(updates));
    eventually("the job is running", || {
        sql(&addon, "SELECT round FROM prices WHERE id = 1") != "0"
    });
    let backup = back_up(&addon);
    assert!(!job.has_exited());
    drop(job);
    let query = "SELECT count(*), count(DISTINCT round) FROM prices";
    assert_eq!(sql(&restored(&backup), query), "60000\t1");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_dump_replaces_a_backup_whose_redo_log_was_overwritten() {
    let mut addon = Addon::managed(&MARIADB, "shop");
    addon.write("kept");
    let overtaken = "echo 'Was only able to copy log from 1 to 2, not 3'; exit 1";
    intercept(&mut addon, "mariadb-backup", overtaken);
    assert!(restored(&back_up(&addon)).has("kept"));
    let temporary = fs::read_dir(&addon.environment["TMPDIR"]).expect("readable");
    assert_eq!(temporary.count(), 0);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn an_older_server_refuses_data_and_backups() {
    let mut addon = Addon::managed(&MARIADB, "shop");
    let series = sql(&addon, "SELECT SUBSTRING_INDEX(VERSION(), '.', 2)");
    let mut target = with_backup(&back_up(&addon));
    addon.server = None;
    for older in [&mut addon, &mut target] {
        pretend_version(older, "10.6.20");
    }
    // Without a port, `serve` cannot start a server if the refusal is missing.
    addon.environment.remove("PORT");
    for refused in [
        addon.run("check", &[]),
        addon.run("serve", &[]),
        target.run("serve", &[]),
    ] {
        let expected = format!("MariaDB 10.6 cannot use data from MariaDB {series}; install {series}");
        assert!(!refused.status.success());
        assert!(text(&refused.stderr).contains(&expected), "{refused:?}");
    }
    assert!(!in_data_dir(&target, "mariadb/data").exists());
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn an_upgrade_past_11_5_rebuilds_system_versioned_tables() {
    let mut addon = Addon::managed(&MARIADB, "shop");
    sql(
        &addon,
        "CREATE TABLE prices (cents int) WITH SYSTEM VERSIONING; INSERT INTO prices VALUES (1); UPDATE prices SET cents = 2",
    );
    let is_old = sql(&addon, "SELECT FROM_UNIXTIME(4294967295) IS NULL") == "1";
    let table = in_data_dir(&addon, "mariadb/data/shop/prices.ibd");
    let inode = || fs::metadata(&table).expect("the table exists").ino();
    let before = inode();
    addon.server = None;
    pretend_version(&mut addon, "99.0.0");
    addon.serve();
    let query = "SELECT cents FROM prices; SELECT count(*) FROM prices FOR SYSTEM_TIME ALL";
    assert_eq!(sql(&addon, query), "2\n2");
    assert_eq!(inode() != before, is_old);
}

/// Starts a MySQL server. Returns it with its administrator's URL.
fn site_mysql() -> (Addon, String) {
    let mut site = Addon::new(&MYSQL, "site", None);
    let [address] = free_ports();
    let data = site.environment["DATA_DIR"].clone();
    let path = site.environment["PATH"].clone();
    let server = || {
        let mut command = Command::new("mysqld");
        command.env("PATH", &path);
        command.args(["--no-defaults", "--user=root", "--datadir", &data]);
        command
    };
    let initialized = server().arg("--initialize-insecure").output();
    succeeded(initialized.expect("MySQL runs"));
    let setup = site.directory.path().join("setup.sql");
    let create_admin =
        "CREATE USER admin IDENTIFIED BY 'sesame';\nGRANT ALL ON *.* TO admin WITH GRANT OPTION;\n";
    fs::write(&setup, create_admin).expect("writable");
    let port = format!("--port={}", address.port());
    let options = [
        "--bind-address=127.0.0.1",
        &port,
        "--socket=",
        "--mysqlx=0",
        "--init-file",
    ];
    site.server = Some(Process::spawn(server().args(options).arg(setup)));
    eventually("the server listens", || TcpStream::connect(address).is_ok());
    (site, format!("mysql://admin:sesame@{address}?ssl-mode=REQUIRED"))
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_password_policy_admits_new_addons_and_changes_no_password() {
    let (_site, url) = site_mysql();
    let mut earlier = Addon::external(&MYSQL, "earlier", &url);
    assert_eq!(
        earlier.variables["MYSQL_PASSWORD"],
        earlier.environment["ADDON_PASSWORD"]
    );
    let change_policy = |addon: &Addon, action: &str| {
        let statement = format!("{action} COMPONENT 'file://component_validate_password'");
        addon.ok("shell", &["--user=admin", "--password=sesame", "-e", &statement]);
    };
    let check_password_stays = |addon: &mut Addon| {
        let variables = addon.variables.clone();
        addon.ensure();
        assert_eq!(addon.variables, variables);
        assert_eq!(sql(addon, "SELECT 1"), "1");
    };
    change_policy(&earlier, "INSTALL");
    check_password_stays(&mut earlier);

    let mut later = Addon::external(&MYSQL, "later", &url);
    for addon in [&mut earlier, &mut later] {
        addon.write("kept");
        addon.check_rotation();
        addon.check_backup();
    }
    change_policy(&later, "UNINSTALL");
    check_password_stays(&mut later);
}
