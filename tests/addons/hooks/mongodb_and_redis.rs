//! MongoDB and Redis: missing data, the choice between Redis and Valkey, and backups of every kind of object.

use super::*;
use std::io::Read;
use std::os::unix::fs::symlink;
use std::path::Path;

const MANIFEST: &str = "redis/appendonlydir/appendonly.aof.manifest";

fn fixture(name: &str) -> String {
    format!("tests/addons/hooks/data/{name}")
}

fn data_path(addon: &Addon, path: &str) -> PathBuf {
    Path::new(&addon.environment["DATA_DIR"]).join(path)
}

fn restart(addon: &mut Addon) {
    addon.server = None;
    addon.serve();
    addon.ensure();
}

/// Stops the server, and returns the error with which it refuses to start again.
#[track_caller]
fn refusal(addon: &mut Addon) -> String {
    addon.server = None;
    let path = addon.directory.path().join("errors");
    let errors = File::create(&path).expect("writable");
    let mut server = Process::spawn(addon.command("serve").stdin(Stdio::null()).stderr(errors));
    eventually("the server refuses to start", || server.has_exited());
    assert_eq!(server.0.wait().expect("the server exits").code(), Some(1));
    fs::read_to_string(path).expect("readable")
}

/// Checks that the server refuses to start without each of the paths, and has the key `kept` once they are back.
fn check_requires(addon: &mut Addon, paths: &[&str]) {
    let aside = addon.directory.path().join("aside");
    for path in paths {
        addon.server = None;
        fs::rename(data_path(addon, path), &aside).expect("the path exists");
        let error = refusal(addon);
        assert!(error.contains("is missing; put it back"), "{path}: {error}");
        fs::rename(&aside, data_path(addon, path)).expect("the path is still free");
    }
    restart(addon);
    assert!(addon.has("kept"));
}

/// Starts the server as after an upgrade from a release that did not record that it has had data.
fn restart_as_upgraded(addon: &mut Addon) {
    addon.server = None;
    fs::remove_file(data_path(addon, "initialized")).expect("the file exists");
    addon.serve();
    eventually("the server listens", || {
        TcpStream::connect(addon.address()).is_ok()
    });
}

/// Returns a new directory whose programs take precedence over the installed ones.
fn prepend_to_path(addon: &mut Addon) -> PathBuf {
    let programs = addon.directory.path().join("programs");
    fs::create_dir(&programs).expect("writable");
    let path = format!("{}:{}", programs.display(), addon.environment["PATH"]);
    addon.environment.insert("PATH", path);
    programs
}

fn backup_of(addon: &Addon) -> Vec<u8> {
    let dumped = addon.command("dump").env("ADDON_PURPOSE", "backup").output();
    succeeded(dumped.expect("the hook runs"))
}

/// Checks that an export and a backup of `source` both give `target` the same contents.
fn check_copies(source: &Addon, target: &Addon, contents: impl Fn(&Addon) -> String) {
    let expected = contents(source);
    let backup = backup_of(source);
    succeeded(source.feed("verify", &backup));
    for dump in [source.ok("dump", &[]), backup] {
        target.write("replaced");
        succeeded(target.restore(&dump));
        let actual = contents(target);
        let difference = actual.lines().zip(expected.lines()).find(|(is, was)| is != was);
        assert_eq!(difference, None);
        assert_eq!(actual.len(), expected.len());
    }
}

#[test]
fn every_database_names_the_program_that_busybox_cannot_replace() {
    for service in [&POSTGRES, &MARIADB, &REDIS] {
        for program in ["flock", "setpriv"] {
            let mut addon = Addon::new(service, "alpine", None);
            let stand_in = prepend_to_path(&mut addon).join(program);
            // `true` accepts every option, but its help lists none of util-linux's.
            symlink("/bin/true", stand_in).expect("writable");
            for verb in ["check", "serve"] {
                let refused = addon.run(verb, &[]);
                let error = text(&refused.stderr);
                assert!(!refused.status.success());
                assert!(
                    error.starts_with(&format!("{program} from util-linux")) && error.contains("Debian"),
                    "{} {verb}: {error}",
                    service.hook
                );
            }
        }
    }
}

// Redis

/// The programs of the cache's Valkey, without its aliases for those of Redis.
fn install_valkey(programs: &Path) {
    let cache = Addon::new(&VALKEY, "cache", None);
    let (directory, _) = cache.environment["PATH"].split_once(':').expect("a search path");
    for program in ["valkey-server", "valkey-cli", "valkey-check-rdb"] {
        symlink(Path::new(directory).join(program), programs.join(program)).expect("writable");
    }
}

fn runs_valkey(addon: &Addon) -> bool {
    text(&succeeded(addon.query("INFO server"))).contains("valkey_version")
}

/// An RDB file without keys or a checksum, in the format of Redis 7.4 to 8.2.
const NEWER_REDIS_FILE: &[u8] = b"REDIS0012\xfa\x09redis-ver\x058.0.2\xff\0\0\0\0\0\0\0\0";

fn create_redis_objects(addon: &Addon, database: &str) {
    let commands = File::open(fixture("redis-objects.txt")).expect("readable");
    let mut client = addon.command("shell");
    let output = client.args(["-n", database, "--csv"]).stdin(commands).output();
    let responses = text(&succeeded(output.expect("the hook runs")));
    assert!(!responses.contains("ERROR"), "{responses}");
    // Redis 7.0 does not know this command.
    let expire_field = format!("-n {database} HPEXPIREAT hash 4102444800000 FIELDS 1 field");
    addon.query(&expire_field);
}

fn redis_contents(addon: &Addon, database: &str) -> String {
    let script = fs::read_to_string(fixture("redis-contents.lua")).expect("readable");
    let contents = text(&addon.ok("shell", &["-n", database, "--no-raw", "EVAL", &script, "0"]));
    assert!(contents.contains("workers"), "{contents}");
    contents
}

fn check_every_redis_object(service: &'static Service) -> Addon {
    let source = Addon::managed(service, "source");
    create_redis_objects(&source, "0");
    create_redis_objects(&source, "15");
    let library = "#!lua name=library\nredis.register_function('answer', function() return 42 end)";
    assert_eq!(
        text(&source.ok("shell", &["FUNCTION", "LOAD", library])),
        "library"
    );
    let contents = |addon: &Addon| {
        let functions = text(&succeeded(addon.query("FUNCTION LIST WITHCODE")));
        [redis_contents(addon, "0"), redis_contents(addon, "15"), functions].join("\n")
    };
    let mut target = Addon::managed(service, "target");
    check_copies(&source, &target, contents);
    restart(&mut target);
    assert!(
        contents(&target) == contents(&source),
        "a restart changed the data"
    );
    source
}

#[test]
fn redis_refuses_to_start_without_its_files() {
    let mut addon = Addon::managed(&REDIS, "shop");
    addon.write("kept");
    check_requires(&mut addon, &[MANIFEST, "redis/appendonlydir", "redis"]);
    restart_as_upgraded(&mut addon);
    check_requires(&mut addon, &[MANIFEST]);
}

#[test]
fn every_redis_object_survives_a_backup_and_an_export() {
    check_every_redis_object(&REDIS);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn every_valkey_object_survives_a_backup_and_an_export() {
    let managed = check_every_redis_object(&VALKEY);

    let (_site, url) = site_redis(&VALKEY);
    let source = Addon::external(&VALKEY, "source", &url);
    let target = Addon::external(&VALKEY, "target", &url);
    create_redis_objects(&source, &source.variables["REDIS_DB"]);
    check_copies(&source, &target, |addon| {
        redis_contents(addon, &addon.variables["REDIS_DB"])
    });

    let refused = target.restore(&managed.ok("dump", &[]));
    assert_eq!(refused.status.code(), Some(65));
    assert!(text(&refused.stderr).contains("has functions"), "{refused:?}");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn valkey_refuses_the_data_of_a_newer_redis() {
    let remedy = "cannot read data that Redis 8.0.2 wrote; run the add-on with `--image redis:8.0`";
    let mut addon = Addon::managed(&VALKEY, "shop");
    addon.write("kept");
    let refused = addon.restore(NEWER_REDIS_FILE);
    assert_eq!(refused.status.code(), Some(65));
    assert!(text(&refused.stderr).contains(remedy), "{refused:?}");
    assert!(addon.has("kept"));

    addon.server = None;
    let base = data_path(&addon, "redis/appendonlydir/appendonly.aof.1.base.rdb");
    fs::write(base, NEWER_REDIS_FILE).expect("writable");
    let error = refusal(&mut addon);
    assert!(error.contains(remedy), "{error}");
}

#[test]
fn a_failed_redis_import_keeps_the_data() {
    let mut addon = Addon::managed(&REDIS, "shop");
    addon.write("kept");
    // With this checker, the server itself is the first to refuse the file.
    let checker = prepend_to_path(&mut addon).join("redis-check-rdb");
    symlink("/bin/true", checker).expect("writable");
    let failed = addon.restore(b"REDIS9999\xff\0\0\0\0\0\0\0\0");
    assert!(!failed.status.success());
    assert!(addon.has("kept"));
    restart(&mut addon);
    assert!(addon.has("kept"));
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn the_data_chooses_between_redis_and_valkey() {
    let mut addon = Addon::managed(&REDIS, "shop");
    addon.write("kept");
    let only_redis = addon.environment["PATH"].clone();
    install_valkey(&prepend_to_path(&mut addon));
    restart(&mut addon);
    assert!(!runs_valkey(&addon));

    // Earlier releases preferred Valkey, which then logged its own commands after the snapshot of Redis.
    addon.server = None;
    let log = data_path(&addon, "redis/appendonlydir/appendonly.aof.1.incr.aof");
    let mut log = File::options().append(true).open(log).expect("the log exists");
    log.write_all(b"*3\r\n$7\r\nDELIFEQ\r\n$1\r\na\r\n$1\r\nb\r\n")
        .expect("writable");
    restart(&mut addon);
    assert!(runs_valkey(&addon));
    assert!(addon.has("kept"));

    // A restore writes a new snapshot.
    succeeded(addon.restore(&addon.ok("dump", &[])));
    addon.environment.insert("PATH", only_redis);
    let error = refusal(&mut addon);
    assert!(error.contains("`--image valkey/valkey:9."), "{error}");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_backup_chooses_between_redis_and_valkey() {
    let source = Addon::managed(&REDIS, "source");
    let mut restored = Addon::new(&REDIS, "restored", None);
    install_valkey(&prepend_to_path(&mut restored));
    fs::create_dir(data_path(&restored, "backup")).expect("writable");
    fs::write(data_path(&restored, "backup/dump"), backup_of(&source)).expect("writable");
    restart(&mut restored);
    assert!(!runs_valkey(&restored));
}

// MongoDB

fn administrator_url(server: &Addon) -> String {
    format!(
        "mongodb://__system:{}@{}/?authSource=local&directConnection=true",
        server.admin_password("mongodb"),
        server.address()
    )
}

/// Runs JavaScript with `admin` as the administrator's connection to the add-on's database.
fn administer(server: &Addon, script: &str) {
    let url = administrator_url(server);
    succeeded(server.query(&format!(
        "const admin = connect('{url}').getSiblingDB(db.getName()); {script}"
    )));
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn mongodb_refuses_to_start_without_its_files() {
    let mut addon = Addon::managed(&MONGODB, "shop");
    addon.write("kept");
    check_requires(
        &mut addon,
        &["mongodb/data/_mdb_catalog.wt", "mongodb/data", "mongodb"],
    );
    restart_as_upgraded(&mut addon);
    check_requires(&mut addon, &["mongodb/data/WiredTiger.wt"]);

    // After a crash, the last writes are only in the journal.
    let server = addon.server.as_ref().expect("a running server");
    killpg(server.pid(), Signal::SIGKILL).expect("the server exists");
    check_requires(&mut addon, &["mongodb/data/journal"]);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn every_mongodb_object_survives_a_backup_and_an_export() {
    let contents = |addon: &Addon| {
        let contents = text(&addon.ok("shell", &["--file", &fixture("mongodb-contents.js")]));
        assert!(contents.contains("weather timeseries 200"), "{contents}");
        contents
    };
    let managed = Addon::managed(&MONGODB, "shop");
    managed.ok("shell", &["--file", &fixture("mongodb-objects.js")]);
    // Earlier releases did not create this role.
    administer(&managed, "admin.getSiblingDB('admin').dropRole('shop-tools')");

    let external = Addon::external(&MONGODB, "external", &administrator_url(&managed));
    check_copies(&managed, &external, contents);
    check_copies(&external, &managed, contents);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_mongodb_backup_has_all_of_a_transaction_or_nothing() {
    let addon = Addon::managed(&MONGODB, "bank");
    let each = "for (let n = 0; n < 12; n++)";
    succeeded(addon.query(&format!(
        "{each} db['c' + n].insertOne({{version: 1, text: 'x'.repeat(4 << 20)}})"
    )));
    // This stands for a dump that takes longer than the server keeps its snapshots.
    administer(
        &addon,
        "admin.adminCommand({setParameter: 1, minSnapshotHistoryWindowInSeconds: 0})",
    );

    // The dump has read its first collection, and cannot reach the last until the pipe is emptied.
    let mut dump = Process::spawn(addon.command("dump").stdout(Stdio::piped()));
    let mut pipe = dump.0.stdout.take().expect("a pipe");
    let mut backup = vec![0; 1 << 20];
    pipe.read_exact(&mut backup).expect("the dump begins");
    succeeded(addon.query(&format!(
        "const session = db.getMongo().startSession(); \
         session.withTransaction(() => {{ \
             {each} session.getDatabase('bank')['c' + n].updateOne({{}}, {{$set: {{version: 2}}}}); \
         }})"
    )));
    pipe.read_to_end(&mut backup).expect("the dump continues");
    assert!(dump.0.wait().expect("the hook exits").success());

    succeeded(addon.restore(&backup));
    let versions = addon.query(&format!(
        "let all = ''; {each} all += db['c' + n].findOne().version; print(all)"
    ));
    assert_eq!(text(&succeeded(versions)), "1".repeat(12));
}
