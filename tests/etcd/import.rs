//! Imports from etcd, and the revisions after an import or a restore.

use super::{Etcd, Etcdctl};
use crate::support::command::{run, words};
use crate::support::{Cluster, ONWARD};
use std::process::Command;

#[test]
fn a_snapshot_and_a_running_etcd_are_imported_with_leases_and_higher_revisions() {
    let (etcd, cluster) = (Etcd::start(), Cluster::start(1));
    let (source, target) = (Etcdctl::at(&etcd.url), Etcdctl::of(&cluster));
    let lease = source.grant(600);
    let snapshot = cluster.file("etcd.db", "");
    for line in [
        "put /a old",
        "put /a 1",
        "put /gone 1",
        "del /gone",
        &format!("put /leased 2 --lease {lease}"),
        &format!("snapshot save {snapshot}"),
    ] {
        source.ok(line);
    }
    cluster.ok(&["kv", "import", &snapshot, "--dry-run"]);
    assert_eq!(target.ok("get / --prefix"), "");
    let before = target.revision();
    cluster.ok(&["kv", "import", &snapshot]);
    assert_eq!(target.ok("get / --prefix"), source.ok("get / --prefix"));
    assert!(
        target
            .ok(&format!("lease timetolive {lease} --keys"))
            .contains("[/leased]")
    );
    assert!(target.json("get /a")["kvs"][0]["mod_revision"].as_u64() > Some(source.revision() + 1_000_000));
    target.fails(&format!("watch /a --rev {before}"), "compacted");

    let mixed_up = format!("kv watch --after {}", target.revision());
    assert!(
        cluster
            .refusal(&words(&mixed_up))
            .contains("etcd clients see higher revisions")
    );

    source.ok("put /a 3");
    source.ok("put /b 4");
    assert!(
        cluster
            .refusal(&["kv", "import", &etcd.url])
            .contains("such as `/a`; pass --overwrite")
    );
    let import = || cluster.ok(&["kv", "import", &etcd.url, "--overwrite", "-o", "json"]);
    let report: serde_json::Value = serde_json::from_str(&import()).expect("JSON");
    assert_eq!(
        [&report["created"], &report["replaced"], &report["unchanged"]],
        [1, 1, 1]
    );
    assert_eq!(target.ok("get / --prefix"), source.ok("get / --prefix"));
    let revision = target.revision();
    import();
    assert_eq!(target.revision(), revision);

    let bytes = std::fs::read(&snapshot).expect("readable");
    std::fs::write(&snapshot, &bytes[..bytes.len() - 100]).expect("writable");
    assert!(
        cluster
            .refusal(&["kv", "import", &snapshot])
            .contains("truncated or damaged")
    );
    assert!(
        cluster
            .refusal(&words("kv import Cargo.toml"))
            .contains("not an etcd v3 snapshot")
    );
}

#[test]
fn an_etcd_with_tls_and_users_is_imported() {
    let cluster = Cluster::start(1);
    let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let certificate = cluster.file("etcd.crt", &issued.cert.pem());
    let key = cluster.file("etcd.key", &issued.signing_key.serialize_pem());
    let trust = format!("--cacert {certificate}");
    let etcd = Etcd::start_with(
        "https",
        &format!("--cert-file {certificate} --key-file {key}"),
        &trust,
    );
    let source = Etcdctl::at(&etcd.url).with(&trust);
    for line in [
        "put a 1",
        "user add root:secret",
        "user grant-role root root",
        "auth enable",
    ] {
        source.ok(line);
    }
    let with_user = format!("--etcd-ca {certificate} --etcd-user root");
    for (options, password, message) in [
        ("", "", "--etcd-ca"),
        (&format!("--etcd-ca {certificate}"), "", "pass --etcd-user"),
        (&with_user, "wrong\n", "authentication failed"),
        (&with_user, "secret\n", "(users: root)"),
    ] {
        let mut import = Command::new(ONWARD);
        import
            .args(["--server", &cluster.servers(), "kv", "import", &etcd.url])
            .args(words(options));
        let output = run(&mut import, password);
        assert!(
            String::from_utf8_lossy(&output.stderr).contains(message),
            "{output:?}"
        );
        assert_eq!(output.status.success(), password == "secret\n");
    }
    assert_eq!(cluster.ok(&words("kv get a")), "1");
}

#[test]
fn revisions_continue_above_the_lost_ones_after_a_restore() {
    let cluster = Cluster::start(1);
    let etcdctl = Etcdctl::of(&cluster);
    etcdctl.ok("put a saved");
    let backup = cluster.file("site.backup", "");
    cluster.ok(&["cluster", "backup", &backup, "--force"]);
    etcdctl.ok("put a lost");
    let lost = etcdctl.revision();

    let connect = |http: &str| {
        let [address] = crate::support::free_ports();
        let port = format!("etcd.port={}", address.port());
        cluster.ok(&["--server", http, "settings", "set", &port]);
        Etcdctl::at(&address.to_string())
    };
    let (_, drill) = crate::backup::restore(backup.as_ref(), &["--drill"]);
    let (_, restored) = crate::backup::restore(backup.as_ref(), &[]);
    let etcdctl = connect(&restored.http);
    assert_eq!(etcdctl.ok("get a"), "a\nsaved\n");
    assert!(etcdctl.revision() > lost);
    etcdctl.fails(&format!("watch a --rev {}", lost + 1), "compacted");

    // The older drill replaces the restored cluster.
    let served = etcdctl.revision();
    let etcdctl = connect(&drill.http);
    assert!(etcdctl.revision() < served);
    cluster.ok(&["--server", &drill.http, "recovery", "end-drill", "--yes"]);
    assert!(etcdctl.revision() > served);
}
