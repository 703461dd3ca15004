//! Offloading to S3: with moto in `make test-integration`, and with a Garage cluster in `make nightly`.

mod garage;
mod large;

use crate::objects;
use crate::support::alone::{self, text};
use crate::support::moto::Moto;
use crate::support::{Cluster, ONWARD, Process, command, eventually, free_ports};
use onward_api::wire::offload::Offload;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

const BUCKET: &str = "data";

/// Offloads everything immediately, and deletes objects as soon as no revision refers to them.
fn configure(cluster: &Cluster, credentials: &Path, endpoint: &str, cache_mib: u64) {
    let keys = format!(
        "access_key_id = '{}'\nsecret_access_key = '{}'\n",
        garage::KEY_ID,
        garage::SECRET
    );
    std::fs::write(credentials, keys).expect("a writable file");
    std::fs::set_permissions(credentials, std::fs::Permissions::from_mode(0o600)).expect("a writable file");
    cluster.ok(&[
        "settings",
        "set",
        &format!("offload.s3.endpoint={endpoint}"),
        &format!("offload.s3.bucket={BUCKET}"),
        &format!("offload.s3.credentials_file={}", credentials.display()),
        &format!("offload.cache_mib={cache_mib}"),
        "offload.s3.region=garage",
        "offload.after_s=0",
        "offload.delete_after_s=0",
        "zeo.create=true",
    ]);
}

fn python(arguments: &[&str]) -> String {
    objects::run("offloaded.py", "", arguments)
}

fn status(server: &str) -> Option<Offload> {
    let (status, is_ok) = alone::json(&["offload", "status", "--server", server]);
    is_ok.then(|| serde_json::from_value(status).expect("a status"))
}

fn has_alarm(cluster: &Cluster, text: &str) -> bool {
    String::from_utf8_lossy(&cluster.cli(&["status"]).stdout).contains(text)
}

/// Waits for as long as the cluster's status keeps changing.
fn wait_for(server: &str, what: &str, condition: impl Fn(&Offload) -> bool) -> Offload {
    let (mut last, mut changed) = (None, Instant::now());
    loop {
        let now = status(server);
        if let Some(status) = now.as_ref().filter(|status| condition(status)) {
            return status.clone();
        }
        if now != last {
            (last, changed) = (now, Instant::now());
        }
        assert!(changed.elapsed() < Duration::from_secs(120), "{what}: {last:#?}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn wait_until_offloaded(server: &str) -> Offload {
    wait_for(server, "everything is offloaded", |status| {
        status.on_servers.count == 0
            && status.inherited.count == 0
            && status.storages.iter().all(|storage| storage.complete)
    })
}

fn import(cluster: &Cluster, dir: &Path) {
    let (file, blobs) = (dir.join("Data.fs"), dir.join("blobs"));
    cluster.ok(&[
        "object",
        "import",
        text(&file),
        "--storage",
        "main",
        "--blobs",
        text(&blobs),
    ]);
}

/// The size of the files below a directory. Hard links count once.
fn disk_use(dir: &Path) -> u64 {
    let output = std::process::Command::new("du")
        .arg("-sk")
        .arg(dir)
        .output()
        .expect("the program runs");
    let output = String::from_utf8(output.stdout).expect("UTF-8");
    output
        .split_whitespace()
        .next()
        .expect("a size")
        .parse::<u64>()
        .expect("a number")
        << 10
}

fn local_files(cluster: &Cluster) -> usize {
    let count = |node: &crate::support::Node| {
        let entries = std::fs::read_dir(node.dir.join("data/files")).expect("a directory");
        entries
            .filter(|entry| entry.as_ref().expect("an entry").path().is_file())
            .count()
    };
    cluster.nodes.iter().map(count).sum()
}

/// Restores a backup and starts the server. Returns its process, and its HTTP and ZEO addresses.
fn restore(backup: &Path, data_dir: &Path, flags: &[&str]) -> (Process, String, String) {
    let arguments = [&["restore", text(backup), "--dir", text(data_dir)], flags].concat();
    let restored = alone::onward(&arguments);
    assert!(restored.status.success(), "{restored:?}");
    let [zeo] = free_ports();
    let config = data_dir.with_extension("toml");
    std::fs::write(&config, format!("[zeo]\nlisten = '{zeo}'\n")).expect("a writable file");
    let (server, [http, ..]) = alone::serve(
        data_dir,
        &data_dir.with_extension("log"),
        &["--cluster", "dev", "--config", text(&config)],
    );
    (server, http, zeo.to_string())
}

fn object_names(moto: &Moto) -> Vec<String> {
    let listing = moto
        .http
        .get(format!("{}/{BUCKET}?list-type=2", moto.endpoint))
        .send();
    let listing = listing.expect("a response").text().expect("a listing");
    let names = listing.split("<Key>").skip(1);
    names
        .map(|rest| rest.split_once('<').expect("a separator").0.to_owned())
        .collect()
}

fn start_moto(dir: &Path) -> Moto {
    let moto = Moto::spawn(dir, "http", &[]);
    eventually("the bucket exists", || {
        let created = moto.http.put(format!("{}/{BUCKET}", moto.endpoint)).send();
        created.is_ok_and(|created| created.status().is_success())
    });
    moto
}

#[test]
fn a_database_is_offloaded_packed_restored_and_recalled() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let moto = start_moto(dir.path());
    let cluster = Cluster::start(3);
    let (servers, zeo) = (cluster.servers(), &cluster.nodes[0].zeo);
    python(&["make", text(dir.path()), "6"]);
    configure(&cluster, &path("keys.toml"), &moto.endpoint, 2);
    import(&cluster, dir.path());
    wait_until_offloaded(&servers);
    eventually("the local copies are removed", || local_files(&cluster) == 0);
    python(&["check", zeo]);
    assert!(disk_use(&cluster.nodes[0].dir.join("data/cache")) < 3 << 20);
    cluster.ok(&[
        "object",
        "export",
        text(&path("copy.fs")),
        "--storage",
        "main",
        "--without-blobs",
    ]);
    assert!(std::fs::read(path("copy.fs")).unwrap() == std::fs::read(path("Data.fs")).unwrap());

    // A backup stays complete although the bucket's objects are deleted later.
    cluster.ok(&["cluster", "backup", text(&path("site.backup"))]);
    let objects = object_names(&moto);
    cluster.ok(&["object", "storage", "pack", "main"]);
    python(&["check", zeo]);
    cluster.ok(&["cluster", "backup", text(&path("packed.backup"))]);
    let (inheriting, http, inheriting_zeo) =
        restore(&path("packed.backup"), &path("inheriting"), &["--from-bucket"]);
    python(&["check", &inheriting_zeo]);
    wait_until_offloaded(&http);
    drop(inheriting);

    cluster.ok(&["file", "put", "report", text(&path("keys.toml"))]);
    wait_until_offloaded(&servers);
    cluster.ok(&["object", "storage", "drop", "main", "--yes"]);
    wait_for(&servers, "the segments are released", |status| {
        status.in_bucket.count == 1
    });
    assert!(
        objects.iter().all(|name| object_names(&moto).contains(name)),
        "past revisions refer to them"
    );
    cluster.ok(&["event", "retention", "--age", "1s"]);
    wait_for(&servers, "the objects are deleted", |status| {
        status.released.count == 0
    });
    assert!(!object_names(&moto).iter().any(|name| objects.contains(name)));

    cluster.ok(&["settings", "set", "offload.recall=true"]);
    wait_for(&servers, "the file is recalled", |status| {
        status.in_bucket.count == 0
    });
    drop(moto);
    assert!(cluster.ok(&["file", "get", "report"]).contains(garage::KEY_ID));
    let (_restored, _, restored_zeo) = restore(&path("site.backup"), &path("restored"), &[]);
    python(&["check", &restored_zeo]);
}

#[test]
fn a_wrong_bucket_or_a_corrupt_object_is_reported_and_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let moto = start_moto(dir.path());
    let cluster = Cluster::start(1);
    let server = &cluster.nodes[0].http;
    let get = |name: &str| {
        let response = cluster.http.get(format!("{server}/v1/{name}")).send().unwrap();
        (response.status().as_u16(), response.text().unwrap())
    };
    let fails = |name: &str, expected: &str| {
        let (status, problem) = get(name);
        assert!(status == 502 && problem.contains(expected), "{status} {problem}");
    };
    configure(&cluster, &dir.path().join("keys.toml"), &moto.endpoint, 0);
    cluster.ok(&["file", "put", "first", &cluster.file("first", "first content")]);
    cluster.ok(&["object", "storage", "set", "1"]);
    cluster.ok(&["object", "put", "1", "a record"]);
    wait_until_offloaded(server);
    eventually("the local copy is removed", || local_files(&cluster) == 0);

    cluster.ok(&["settings", "set", "offload.s3.prefix=elsewhere"]);
    cluster.ok(&["file", "put", "second", &cluster.file("second", "second content")]);
    fails("files/first", "does not exist");
    fails("objects/1", "does not exist");
    eventually("an alarm is raised", || {
        has_alarm(&cluster, "cannot use the offload bucket")
    });
    assert_eq!((object_names(&moto).len(), local_files(&cluster)), (2, 1));

    assert!(
        cluster
            .refusal(&["settings", "reset", "offload"])
            .contains("offload.recall=true")
    );
    cluster.ok(&["settings", "reset", "offload.s3.prefix"]);
    wait_until_offloaded(server);
    assert_eq!(get("files/first"), (200, "first content".to_owned()));

    eventually("the local copy is removed", || local_files(&cluster) == 0);
    for name in object_names(&moto) {
        let overwritten = moto.http.put(format!("{}/{BUCKET}/{name}", moto.endpoint));
        let overwritten = overwritten
            .header("Authorization", "AWS4-HMAC-SHA256 Credential=x/20260101/us-east-1/s3/aws4_request, SignedHeaders=host, Signature=0")
.header("Content-Type", "application/octet-stream")
            .body("x".repeat(1000));
        assert!(overwritten.send().unwrap().status().is_success());
    }
    fails("files/second", "does not match its checksum");
    fails("objects/1", "does not match its checksum");
    fails("objects/storages/1/export", "does not match its checksum");
    eventually("an alarm is raised", || {
        has_alarm(&cluster, "offloaded objects are damaged (2 found)")
    });

    cluster.ok(&["file", "put", "second", &cluster.file("second", "second content")]);
    eventually("the object is repaired", || local_files(&cluster) == 0);
    assert_eq!(get("files/second"), (200, "second content".to_owned()));
}

#[test]
fn a_changed_secret_takes_effect_and_is_read_only_once() {
    let dir = tempfile::tempdir().unwrap();
    let moto = start_moto(dir.path());
    let cluster = Cluster::start_with_keys(1);
    let put_secret = |text: &str| {
        let mut command = std::process::Command::new(ONWARD);
        let output = command::run(
            command.args(["secret", "put", "s3", "--server", &cluster.servers()]),
            text,
        );
        assert!(output.status.success(), "{output:?}");
    };
    put_secret("[default]\naws_access_key_id = id\n");
    let endpoint = format!("offload.s3.endpoint={}", moto.endpoint);
    cluster.ok(&[
        "settings",
        "set",
        &endpoint,
        "offload.s3.bucket=data",
        "offload.s3.credentials_secret=s3",
    ]);
    eventually("an alarm is raised", || {
        has_alarm(&cluster, "expected the lines `aws_access_key_id")
    });
    put_secret("access_key_id = 'id'\nsecret_access_key = 'key'\n");
    wait_for(&cluster.servers(), "the bucket works", |status| {
        status.error.is_none()
    });
    let events = cluster.ok(&["event", "list", "--limit", "1000"]);
    assert_eq!(events.matches("reader=offload.s3").count(), 2, "{events}");
}
