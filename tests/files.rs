//! Files on real processes: kept by every member, resumed, limited, backed up.

use crate::support::alone::{json, onward, serve, text};
use crate::support::command::{run, said};
use crate::support::{Cluster, Node, ONWARD, eventually};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::fs::{self, FileTimes};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

/// Bytes that are like no others, and many enough for several pieces.
fn noise(bytes: usize, seed: u64) -> Vec<u8> {
    let mut state = seed;
    let words = (0..bytes.div_ceil(8)).flat_map(|_| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state ^ (state >> 29)).to_le_bytes()
    });
    words.take(bytes).collect()
}

fn digest(content: &[u8]) -> String {
    let hash = Sha256::digest(content);
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Where a node keeps content.
fn place(node: &Node, content: &[u8]) -> PathBuf {
    node.dir.join("data/files").join(digest(content))
}

fn local(dir: &Path, name: &str, content: &[u8]) -> String {
    let path = dir.join(name);
    fs::write(&path, content).expect("writable");
    text(&path).to_owned()
}

impl Cluster {
    fn read(&self, id: u64, name: &str) -> Vec<u8> {
        let url = format!("{}/v1/files/{name}", self.node(id).http);
        let answer = self.http.get(url).send().expect("the node answers");
        assert!(answer.status().is_success(), "{}", answer.status());
        answer.bytes().expect("a body").to_vec()
    }

    fn begin(&self, id: u64, name: &str, content: &[u8]) -> Value {
        let upload = json!({"digest": digest(content), "size": content.len()});
        let url = format!("{}/v1/files/{name}", self.node(id).http);
        let answer = self
            .http
            .post(url)
            .json(&upload)
            .send()
            .expect("the node answers");
        answer.json().expect("JSON")
    }
}

#[test]
fn a_file_is_on_every_member_and_each_serves_it() {
    let cluster = Cluster::start(3);
    let dir = tempfile::tempdir().expect("a directory");
    let (first, second) = (noise(5_000_000, 1), noise(1_000, 2));
    cluster.ok(&["file", "put", "boot/vmlinuz", &local(dir.path(), "a", &first)]);
    for node in &cluster.nodes {
        assert!(cluster.read(node.id, "boot/vmlinuz") == first);
        eventually("every member has it", || place(node, &first).exists());
    }

    // A node that lost the content still serves it, and fetches it again.
    fs::remove_file(place(cluster.node(2), &first)).expect("it was there");
    assert!(cluster.read(2, "boot/vmlinuz") == first);

    // A node that was down fetches what it missed.
    cluster.kill(3);
    let other = local(dir.path(), "b", &second);
    cluster.ok(&["file", "put", "boot/vmlinuz", &other]);
    cluster.ok(&["file", "put", "boot/empty", &local(dir.path(), "c", b"")]);
    let mut put = Command::new(ONWARD);
    put.env("ONWARD_SERVER", cluster.servers())
        .args(["file", "put", "site/motd", "-"]);
    said(&run(&mut put, "welcome\n"));
    assert_eq!(cluster.read(1, "site/motd"), b"welcome\n");
    let _revived = cluster.revive(3);
    eventually("it has what it missed", || {
        place(cluster.node(3), &second).exists()
    });
    assert!(cluster.read(3, "boot/vmlinuz") == second);
    assert_eq!(cluster.read(3, "boot/empty"), b"");

    let listed: Value =
        serde_json::from_str(&cluster.ok(&["file", "list", "boot/", "-o", "json"])).expect("JSON");
    let names: Vec<_> = listed["items"]
        .as_array()
        .expect("items")
        .iter()
        .map(|file| &file["name"])
        .collect();
    assert_eq!(names, ["boot/empty", "boot/vmlinuz"]);
    assert_eq!(listed["items"][1]["digest"], digest(&second));
    let read = dir.path().join("read");
    cluster.ok(&["file", "get", "boot/vmlinuz", text(&read)]);
    assert!(fs::read(&read).expect("written") == second);
}

#[test]
fn what_nothing_refers_to_is_removed_once_it_is_old() {
    let cluster = Cluster::start(1);
    let dir = tempfile::tempdir().expect("a directory");
    let contents = [noise(1_000, 1), noise(1_000, 2), noise(1_000, 3)];
    for (name, content) in ["kept", "removed", "young"].iter().zip(&contents) {
        cluster.ok(&["file", "put", name, &local(dir.path(), name, content)]);
    }
    cluster.ok(&["file", "remove", "removed", "--yes"]);
    cluster.ok(&["file", "remove", "young", "--yes"]);
    let then = SystemTime::now() - Duration::from_secs(2 * 3600);
    for content in &contents[..2] {
        let file = fs::File::open(place(cluster.node(1), content)).expect("there");
        file.set_times(FileTimes::new().set_modified(then)).expect("ours");
    }
    let cluster = cluster.restart();
    let node = cluster.node(1);
    eventually("the old one is gone", || !place(node, &contents[1]).exists());
    assert!(place(node, &contents[0]).exists() && place(node, &contents[2]).exists());
}

#[test]
fn an_upload_goes_on_where_it_broke_off() {
    let cluster = Cluster::start(1);
    let dir = tempfile::tempdir().expect("a directory");
    let content = noise(8_000_000, 1);
    let address = cluster.node(1).http.trim_start_matches("http://").to_owned();
    let mut stream = TcpStream::connect(&address).expect("connects");
    let head = format!(
        "PUT /v1/files/large?digest={} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n",
        digest(&content),
        content.len()
    );
    stream.write_all(head.as_bytes()).expect("is sent");
    stream.write_all(&content[..5_000_000]).expect("is sent");
    drop(stream);
    let received = || {
        cluster.begin(1, "large", &content)["received"]
            .as_u64()
            .expect("a number")
    };
    eventually("what came is there", || received() > 0);
    let received = received();
    assert!(received <= 5_000_000, "{received}");

    // Nobody takes up in the middle what is there, or elsewhere.
    let url = format!(
        "{}/v1/files/large?digest={}&from=7999999",
        address,
        digest(&content)
    );
    let refused = cluster
        .http
        .put(format!("http://{url}"))
        .body(vec![0])
        .send()
        .expect("answers");
    let refused: Value = refused.json().expect("a problem");
    assert_eq!(refused["code"], "upload_offset", "{refused}");
    let put = cluster.ok(&[
        "file",
        "put",
        "large",
        &local(dir.path(), "a", &content),
        "-o",
        "json",
    ]);
    let put: Value = serde_json::from_str(&put).expect("JSON");
    assert_eq!(
        (&put["size"], &put["digest"]),
        (&json!(8_000_000), &json!(digest(&content)))
    );
    assert!(cluster.read(1, "large") == content);

    // Wrong bytes after a correct beginning are refused, and none of them are kept.
    let url = format!("http://{address}/v1/files/other?digest={}", "1".repeat(64));
    let refused = cluster.http.put(url).body("other").send().expect("answers");
    let refused: Value = refused.json().expect("a problem");
    assert_eq!(refused["code"], "upload_digest", "{refused}");
    let left = fs::read_dir(cluster.node(1).dir.join("data/files/incoming")).expect("there");
    assert_eq!(left.count(), 0);
}

#[test]
fn a_quota_refuses_before_anything_is_sent() {
    let cluster = Cluster::start(1).restart_with(|config| format!("{config}\n[files]\nquota_mib = 1\n"));
    let dir = tempfile::tempdir().expect("a directory");
    let fits = local(dir.path(), "a", &noise(1 << 19, 1));
    cluster.ok(&["file", "put", "fits", &fits]);
    let too_much = local(dir.path(), "b", &noise(1 << 20, 2));
    let refused = cluster.cli(&["file", "put", "more", &too_much]);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1), "{said}");
    assert!(
        said.contains("of 1048576 bytes are used") && said.contains("files.quota_mib"),
        "{said}"
    );

    // A client that sends `Expect: 100-continue` gets the refusal instead.
    let address = cluster.node(1).http.trim_start_matches("http://").to_owned();
    let mut stream = TcpStream::connect(address).expect("connects");
    let head = "PUT /v1/files/more HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 1048576\r\n\r\n";
    stream.write_all(head.as_bytes()).expect("is sent");
    let mut answer = [0; 12];
    stream.read_exact(&mut answer).expect("answers");
    assert_eq!(&answer, b"HTTP/1.1 413");
    // A client that sends the body anyway also sees the answer.
    let url = format!("{}/v1/files/more", cluster.node(1).http);
    let refused = cluster
        .http
        .put(url)
        .body(vec![0; 64 << 20])
        .send()
        .expect("answers");
    assert_eq!(refused.status().as_u16(), 413);
    // The same content again takes no space.
    cluster.ok(&["file", "put", "again", &fits]);
}

#[test]
fn a_backup_has_its_files_beside_it() {
    let cluster = Cluster::start(1);
    let dir = tempfile::tempdir().expect("a directory");
    let content = noise(2_000_000, 1);
    cluster.ok(&["file", "put", "boot/vmlinuz", &local(dir.path(), "a", &content)]);
    let backup = dir.path().join("site.backup");
    let said = cluster.ok(&["cluster", "backup", text(&backup), "-o", "json"]);
    let said: Value = serde_json::from_str(&said).expect("JSON");
    assert_eq!(said["files"], 1);
    let folder = format!("onward-{}.files", said["cluster_id"].as_str().expect("an id"));
    let beside = dir.path().join(folder).join(digest(&content));
    assert!(fs::read(&beside).expect("is there") == content);
    let list = fs::read_to_string(beside.with_file_name("site.backup.list")).expect("is there");
    assert_eq!(list, format!("{} {}\n", digest(&content), content.len()));

    let data = dir.path().join("data");
    let restore = |arguments: &[&str]| {
        let restore = ["restore", text(&backup), "--dir", text(&data)];
        [&restore, arguments]
            .concat()
            .iter()
            .map(|word| (*word).to_owned())
            .collect::<Vec<_>>()
    };
    let run = |arguments: &[&str]| {
        let words = restore(arguments);
        onward(&words.iter().map(String::as_str).collect::<Vec<_>>())
    };
    // Damaged or missing content is reported, and not restored.
    let (verified, well) = json(&["verify", text(&backup)]);
    assert!(
        well && verified["looked"].to_string().contains("digests"),
        "{verified}"
    );
    let directory = beside.parent().expect("a directory");
    let elsewhere = directory.with_extension("elsewhere");
    fs::rename(directory, &elsewhere).expect("ours");
    let (verified, well) = json(&["verify", text(&backup)]);
    assert!(
        !well && verified["findings"][0]["place"] == text(directory),
        "{verified}"
    );
    fs::rename(&elsewhere, directory).expect("ours");
    fs::write(&beside, "damaged").expect("writable");
    let (verified, well) = json(&["verify", text(&backup)]);
    assert!(
        !well && verified["findings"][0]["place"] == text(&beside),
        "{verified}"
    );
    let damaged = run(&[]);
    assert!(!damaged.status.success() && !data.exists(), "{damaged:?}");
    assert!(
        String::from_utf8_lossy(&damaged.stderr).contains("corrupt"),
        "{damaged:?}"
    );
    fs::remove_file(&beside).expect("ours");
    let missing = run(&[]);
    assert!(
        String::from_utf8_lossy(&missing.stderr).contains("--without-files"),
        "{missing:?}"
    );

    fs::write(&beside, &content).expect("writable");
    let words = restore(&[]);
    let (said, well) = json(&words.iter().map(String::as_str).collect::<Vec<_>>());
    assert!(well && said["files"] == 1, "{said}");
    let (_node, [http, ..]) = serve(&data, &dir.path().join("log"), &["--cluster", "dev"]);
    let read = cluster.http.get(format!("{http}/v1/files/boot/vmlinuz")).send();
    assert!(read.expect("answers").bytes().expect("a body") == content);
}

#[test]
fn scheduled_backups_have_each_content_once_and_let_go_of_it_with_the_last() {
    let destination = tempfile::tempdir().expect("a directory");
    let section = format!(
        "\n[backup]\ninterval_s = 1\nkeep = 2\ndirectory = '{}'\n",
        destination.path().display()
    );
    let cluster = crate::schedule::start(1, &section);
    let dir = tempfile::tempdir().expect("a directory");
    let content = noise(100_000, 1);
    cluster.ok(&["file", "put", "a", &local(dir.path(), "a", &content)]);
    let stored = || {
        let folders = fs::read_dir(destination.path()).expect("there").flatten();
        let folder = folders
            .map(|entry| entry.path())
            .find(|path| path.extension().is_some_and(|it| it == "files"));
        folder.map(|folder| folder.join(digest(&content)))
    };
    eventually("a backup has it", || stored().is_some_and(|file| file.exists()));
    let file = stored().expect("there");
    assert!(fs::read(&file).expect("readable") == content);
    cluster.ok(&["file", "remove", "a", "--yes"]);
    eventually("no backup has it any more", || !file.exists());
}
