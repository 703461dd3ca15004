//! Programs of ZODB, with the client that ZEO brings.

use crate::support::{Cluster, ONWARD, eventually};
use onward_zodb::filestorage::{Data, Record, Transaction, Writer};
use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The Python that has ZODB and ZEO.
fn python() -> String {
    let python = Command::new("scripts/install-test-zodb").output();
    let python = python.expect("scripts/install-test-zodb runs");
    assert!(
        python.status.success(),
        "ZODB of `scripts/install-deps integration` is missing: {}",
        String::from_utf8_lossy(&python.stderr)
    );
    String::from_utf8(python.stdout).expect("UTF-8").trim().to_owned()
}

/// Runs a program of `tests/zeo`, which fails on whatever it finds, and returns its output.
pub fn run(program: &str, server: &str, arguments: &[&str]) -> String {
    let run = Command::new(python())
        .arg(Path::new("tests/zeo").join(program))
        .args(arguments)
        .env("ONWARD", ONWARD)
        .env("ONWARD_SERVER", server)
        .env("ONWARD_ZEO_COMMAND", format!("{ONWARD} serve --config"))
        .output()
        .expect("Python runs");
    let told = String::from_utf8_lossy(&run.stdout);
    let errors = String::from_utf8_lossy(&run.stderr);
    assert!(run.status.success(), "{program}: {told}\n{errors}");
    told.into_owned()
}

/// The tests that ZODB and ZEO bring, but for those that `expected.toml` names.
#[test]
#[ignore = "takes minutes: `make nightly`"]
fn the_tests_of_zodb_pass_on_one_node() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    run("suites.py", &node.http, &["--address", &node.zeo, "--quick"]);
    run(
        "histories.py",
        &node.http,
        &["--address", &node.zeo, "--histories", "15"],
    );
}

#[test]
#[ignore = "takes more than a minute"]
fn the_tests_of_zodb_pass_through_a_follower() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let follower = cluster.nodes.iter().find(|node| node.id != leader);
    let follower = follower.expect("there are three nodes");
    let groups = ["--group", "core", "--group", "recovery", "--quick"];
    let address = ["--address", &follower.zeo];
    run("suites.py", &follower.http, &[&address[..], &groups].concat());
}

#[test]
fn no_money_is_lost_while_nodes_are_killed_and_paused() {
    run("bank.py", "", &[]);
}

#[test]
fn storages_keep_to_their_settings_and_undo_what_can_be_merged() {
    run("storages.py", "", &[]);
}

#[test]
fn a_site_serves_its_pages_while_the_leader_is_killed() {
    run("application.py", "", &[]);
}

/// The content of every file below a folder, by its path.
fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut left = vec![folder.to_owned()];
    while let Some(next) = left.pop() {
        for entry in fs::read_dir(&next).expect("a folder") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                left.push(path);
            } else if path.extension().is_some_and(|extension| extension == "blob") {
                let below = path.strip_prefix(folder).expect("it is below");
                found.insert(below.to_owned(), fs::read(&path).expect("readable"));
            }
        }
    }
    found
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn a_data_fs_comes_whole_though_the_leader_is_killed_and_leaves_as_it_was() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).to_str().expect("UTF-8").to_owned();
    run("data_fs.py", "", &[&path("")]);
    let cluster = Cluster::start(3);
    let [file, blobs, copy, copied] = ["Data.fs", "blobs", "copy.fs", "copied"].map(path);
    let classes = cluster.ok(&["object", "classes", &file]);
    assert!(classes.contains("BTrees.OOBTree.OOBucket"), "{classes}");
    let import = ["object", "import", &file, "--storage", "main", "--blobs", &blobs];
    let leader = cluster.leader();
    let killed = std::thread::scope(|scope| {
        let importing = scope.spawn(|| cluster.cli(&import));
        eventually("the import is under way", || {
            let list = cluster.cli(&["object", "storage", "list", "-o", "json"]);
            String::from_utf8_lossy(&list.stdout).contains("main")
        });
        cluster.kill(leader);
        importing.join().expect("the import ends")
    });
    let _revived = cluster.revive(leader);
    if !killed.status.success() {
        // Running the import again imports the rest.
        cluster.ok(&import);
    }
    cluster.ok(&["object", "export", &copy, "--storage", "main", "--blobs", &copied]);
    let read = |file: &str| fs::read(file).expect("readable");
    assert!(read(&file) == read(&copy), "the copy differs");
    assert!(
        contents(Path::new(&blobs)) == contents(Path::new(&copied)),
        "blobs differ"
    );

    // Nobody is left to believe that blobs have come along.
    let [bare, none] = ["bare.fs", "none"].map(path);
    fs::create_dir(&none).expect("a folder");
    let forgotten = cluster.refusal(&["object", "export", &bare, "--storage", "main"]);
    let mistaken = cluster.refusal(&["object", "import", &file, "--storage", "bare", "--blobs", &none]);
    assert!(
        [&forgotten, &mistaken]
            .iter()
            .all(|said| said.contains("to ignore missing blobs")),
        "{forgotten}{mistaken}"
    );
    cluster.ok(&["object", "import", &file, "--storage", "bare", "--blobs", &blobs]);

    // The sound part of a damaged file is imported, and the message says where it ends.
    let whole = read(&file);
    fs::write(&copy, &whole[..whole.len() / 4]).expect("writable");
    let cut = cluster.cli(&["object", "import", &copy, "--storage", "cut"]);
    let said = String::from_utf8_lossy(&cut.stderr).into_owned();
    assert!(
        !cut.status.success() && said.contains("the last valid transaction is"),
        "{said}"
    );
    let is_importing = || {
        let list = cluster.ok(&["object", "storage", "list", "-o", "json"]);
        let list: serde_json::Value = serde_json::from_str(&list).expect("JSON");
        let mut storages = list["items"].as_array().expect("a list").iter();
        storages.any(|it| it["name"] == "cut" && it["importing"] == true)
    };
    assert!(is_importing());
    cluster.ok(&["object", "import", "/dev/null", "--storage", "cut"]);
    assert!(!is_importing());
}

/// A file whose transactions each take a log entry of their own.
fn data_fs(tids: RangeInclusive<u64>) -> Vec<u8> {
    const RECORD_HEADER_BYTES: u64 = 42;
    const DATA_BYTES: usize = 1_500_000;
    let mut writer = Writer::new(Vec::new()).expect("a header");
    for tid in tids {
        let transaction = Transaction {
            tid,
            status: b' ',
            user: Vec::new(),
            description: Vec::new(),
            extension: Vec::new(),
        };
        let data = Data::Bytes(vec![tid as u8; DATA_BYTES].into());
        writer
            .begin(&transaction, RECORD_HEADER_BYTES + DATA_BYTES as u64)
            .expect("begins");
        writer.record(&Record { oid: 0, data }).expect("a record");
        writer.finish().expect("finishes");
    }
    writer.into_inner()
}

#[test]
fn an_interrupted_import_blocks_writes_until_another_upload_completes_it() {
    let cluster = Cluster::start(1);
    let file = data_fs(1..=4);
    let upload = |bytes: &[u8]| {
        let address = cluster.nodes[0].http.trim_start_matches("http://");
        let mut stream = TcpStream::connect(address).expect("connects");
        let head = format!(
            "POST /v1/objects/storages/main/import HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
            file.len()
        );
        stream
            .write_all(&[head.as_bytes(), bytes].concat())
            .expect("sends");
        stream
    };
    let response = |mut stream: TcpStream| {
        let mut text = String::new();
        stream.read_to_string(&mut text).expect("a response");
        text
    };
    let storages = || -> serde_json::Value {
        serde_json::from_str(&cluster.ok(&["object", "storage", "list", "-o", "json"])).expect("JSON")
    };

    // This upload begins with an empty storage, and is overtaken by the next.
    let mut slow = upload(&file[..4]);
    eventually("the storage exists", || storages()["items"][0]["name"] == "main");
    let interrupted = upload(&file[..file.len() - 100]);
    interrupted.shutdown(Shutdown::Write).expect("closes");
    let refused = response(interrupted);
    assert!(refused.starts_with("HTTP/1.1 400"), "{refused}");
    let partial = storages();
    let imported = partial["items"][0]["revisions"].as_u64().expect("a count");
    assert!((1..4).contains(&imported), "{partial}");
    assert_eq!(partial["items"][0]["importing"], true);

    slow.write_all(&file[4..]).expect("sends");
    let done = response(slow);
    assert!(
        done.starts_with("HTTP/1.1 200") && done.contains(&format!(r#""skipped":{imported}"#)),
        "{done}"
    );
    assert_eq!(storages()["items"][0]["importing"], false);

    let copy = cluster.file("copy.fs", "");
    let export = ["object", "export", &copy, "--storage", "main", "--force"];
    cluster.ok(&export);
    assert!(fs::read(&copy).expect("readable") == file);
    let revision = partial["revision"].to_string();
    let earlier = [&export[..], &["--at", &revision]].concat();
    cluster.ok(&earlier);
    assert!(fs::read(&copy).expect("readable") == data_fs(1..=imported));
    cluster.ok(&["object", "storage", "pack", "main"]);
    let refusal = cluster.refusal(&earlier);
    assert!(refusal.contains("packed or deleted since"), "{refusal}");
}

#[test]
fn an_earlier_revision_is_exported_with_the_blobs_that_a_pack_has_left() {
    let cluster = Cluster::start(1);
    let path = |name: &str| cluster.dir.path().join(name).to_str().expect("UTF-8").to_owned();
    let [file, blobs, copy, copied] = ["Data.fs", "blobs", "copy.fs", "copied"].map(path);
    let rewrite_blob = "
import sys, ZODB, ZODB.blob, ZODB.FileStorage
database = ZODB.DB(ZODB.FileStorage.FileStorage(sys.argv[1], blob_dir=sys.argv[2]))
for text in (b'old', b'new'):
    with database.transaction() as connection, connection.root().setdefault('blob', ZODB.blob.Blob()).open('w') as blob:
        blob.write(text)
database.close()";
    let created = Command::new(python())
        .args(["-c", rewrite_blob, &file, &blobs])
        .status();
    assert!(created.expect("runs").success());
    cluster.ok(&["object", "import", &file, "--blobs", &blobs]);
    let storages = || -> serde_json::Value {
        serde_json::from_str(&cluster.ok(&["object", "storage", "list", "-o", "json"])).expect("JSON")
    };
    let revision = storages()["revision"].to_string();
    cluster.ok(&["object", "storage", "pack", "1"]);
    eventually("the pack ends", || storages()["items"][0]["packing"] == false);

    let said = cluster.ok(&[
        "object", "export", &copy, "--blobs", &copied, "--at", &revision, "-o", "json",
    ]);
    let exported: serde_json::Value = serde_json::from_str(&said).expect("JSON");
    assert_eq!(exported["blobs"], 1);
}

#[test]
fn only_the_same_database_with_its_blobs_finishes_an_import() {
    let cluster = Cluster::start(1);
    let path = cluster.file("Data.fs", "");
    let import = |tids, options: &[&str]| {
        fs::write(&path, data_fs(tids)).expect("writable");
        let output = cluster.cli(&[&["object", "import", &path, "--storage", "main"], options].concat());
        (
            output.status.success(),
            String::from_utf8_lossy(&output.stderr).into_owned(),
        )
    };
    let storages = || -> serde_json::Value {
        serde_json::from_str(&cluster.ok(&["object", "storage", "list", "-o", "json"])).expect("JSON")
    };
    let blobs = cluster.dir.path().join("blobs");
    let with_blobs = ["--blobs", blobs.to_str().expect("UTF-8")];

    assert!(!import(1..=2, &with_blobs).0, "the directory is missing");
    for (tids, cause) in [(1..=1, "use the complete file"), (3..=3, "another database")] {
        let (is_ok, message) = import(tids, &[]);
        assert!(!is_ok && message.contains(cause), "{message}");
    }
    assert_eq!(storages()["items"][0]["importing"], true);
    fs::create_dir(&blobs).expect("a directory");
    assert!(import(1..=3, &with_blobs).0);
    let done = storages();
    assert_eq!(done["items"][0]["importing"], false);
    assert_eq!(done["items"][0]["revisions"], 3);

    // A pack without later commits keeps the objects of that revision, but a deletion does not.
    let revision = done["revision"].to_string();
    let export = [
        "object",
        "export",
        &path,
        "--storage",
        "main",
        "--force",
        "--at",
        &revision,
    ];
    cluster.ok(&["object", "storage", "pack", "main"]);
    eventually("the pack ends", || storages()["items"][0]["packing"] == false);
    cluster.ok(&export);
    cluster.ok(&["object", "storage", "drop", "main", "--yes"]);
    let refusal = cluster.refusal(&export);
    assert!(refusal.contains("packed or deleted since"), "{refusal}");
}

/// The tests that start, stop and restart servers, too, all histories, and races while nodes are killed.
#[test]
#[ignore = "takes minutes: `make nightly`"]
fn the_long_tests_of_zodb_pass() {
    run("suites.py", "", &["--group", "managed"]);
    run("disturbed.py", "", &[]);
    let cluster = Cluster::start(3);
    let node = &cluster.nodes[0];
    run("suites.py", &node.http, &["--address", &node.zeo]);
    run(
        "histories.py",
        &node.http,
        &["--address", &node.zeo, "--histories", "200"],
    );
}

#[test]
fn a_database_is_moved_while_it_is_written() {
    let cluster = Cluster::start(3);
    let dir = cluster.dir.path().to_str().expect("UTF-8");
    run("live.py", &cluster.servers(), &[dir, &cluster.nodes[0].zeo]);
}

/// A ZEO client refuses a server whose last transaction is older than its cache.
#[test]
fn a_client_of_a_restored_cluster_continues_with_an_older_drill_that_has_ended() {
    let cluster = Cluster::start(1);
    let cache = cluster.dir.path().to_str().expect("UTF-8");
    let client = |address: &str, action, value| run("standby.py", "", &[address, cache, action, value]);
    let listen = |http: &str| {
        let [address] = crate::support::free_ports();
        let port = format!("zeo.port={}", address.port());
        cluster.ok(&["--server", http, "settings", "set", &port]);
        address.to_string()
    };
    client(&cluster.nodes[0].zeo, "write", "saved");
    let backup = cluster.file("site.backup", "");
    cluster.ok(&["cluster", "backup", &backup, "--force"]);
    let (_, drill) = crate::backup::restore(backup.as_ref(), &["--drill"]);
    let (_, restored) = crate::backup::restore(backup.as_ref(), &[]);
    client(&listen(&restored.http), "write", "lost");

    cluster.ok(&["--server", &drill.http, "recovery", "end-drill", "--yes"]);
    client(&listen(&drill.http), "read", "saved");
}
