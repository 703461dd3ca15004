//! Users, roles and client certificates on a secured cluster.

use super::{Background, Etcdctl};
use crate::support::command::{run, said, words};
use crate::support::eventually;
use crate::support::secure::Secure;
use chrono::Utc;

#[test]
fn users_and_roles_limit_what_clients_can_do() {
    let site = Secure::start(1);
    let anonymous = Etcdctl::at(&format!("https://{}", site.text("/nodes/0/etcd")))
        .with(&format!("--cacert {}", site.text("/ca_file")));
    anonymous.fails("get a", "user name is empty");
    site.ok(&words("token create root --role admin"), "");
    let certificate = |name: &str| {
        let path = site.dir.path().join(format!("{name}.pem"));
        let data_dir = format!("{}/data", site.text("/nodes/0/dir"));
        std::fs::write(
            &path,
            site.ok(&["certificate", name, "--data-dir", &data_dir], ""),
        )
        .expect("writable");
        anonymous.with(&format!("--cert {0} --key {0}", path.display()))
    };
    let root = certificate("root");
    for line in [
        "auth enable",
        "user add shop:first",
        "role add shop",
        "role grant-permission shop readwrite /shop/ --prefix",
        "role grant-permission shop read /motd",
        "user grant-role shop shop",
    ] {
        root.ok(line);
    }
    assert!(root.ok("auth status").contains("true"));
    assert!(root.ok("user get root").contains("Roles: root"));
    assert!(root.ok("role get shop").contains("(prefix /shop/)"));
    assert!(
        site.ok(&words("role get shop"), "")
            .contains("read,write kv//shop/*")
    );
    root.fails("user add shop:other", "user name already exists");
    root.fails("role grant-permission shop read a z", "one key or one prefix");

    let shop = anonymous.with("--user shop:first");
    shop.ok("put /shop/a 1");
    shop.ok("get /motd");
    assert_eq!(certificate("shop").ok("get /shop/ --prefix"), "/shop/a\n1\n");
    let lease = root.grant(600);
    root.ok(&format!("put /other 1 --lease {lease}"));
    for line in [
        "put /motd x",
        "get / --prefix",
        "user add eve:x",
        "user grant-role shop root",
        "compact 1",
        &format!("lease revoke {lease}"),
    ] {
        shop.fails(line, "permission denied");
    }
    anonymous
        .with("--user shop:wrong")
        .fails("get /shop/a", "authentication failed");
    root.ok("user revoke-role shop shop");
    shop.fails("get /shop/a", "permission denied");
    root.ok("role delete shop");
    root.ok("user delete shop");
    shop.fails("get /shop/a", "authentication failed");
}

#[test]
fn nothing_from_a_stolen_laptop_works_after_the_documented_response() {
    let site = Secure::start(1);
    let anonymous = Etcdctl::at(&format!("https://{}", site.text("/nodes/0/etcd")))
        .with(&format!("--cacert {}", site.text("/ca_file")));
    let certificate = |name: &str, file: &str| {
        let path = site.dir.path().join(file);
        let data_dir = format!("{}/data", site.text("/nodes/0/dir"));
        let issued = site.ok(&["certificate", name, "--data-dir", &data_dir], "");
        std::fs::write(&path, issued).expect("writable");
        anonymous.with(&format!("--cert {0} --key {0}", path.display()))
    };
    site.ok(&words("token create ann --role admin"), "");
    site.ok(&words("token create shop --role reader"), "");
    let stolen = certificate("ann", "stolen.pem");
    let issued = Utc::now().timestamp();
    stolen.ok("user add helper:x");
    said(&run(
        &mut stolen.command("user passwd shop --interactive=false"),
        "thief\n",
    ));
    let thief = anonymous.with("--user shop:thief");
    thief.ok("get a");
    let mut watch = Background::start(thief.command("watch a"));
    eventually("the watch has begun", || {
        site.ok(&words("kv put a b"), "");
        watch.lines.try_recv().is_ok()
    });

    eventually("the certificate is a second old", || {
        Utc::now().timestamp() > issued
    });
    let revoked = run(&mut site.cli(&words("token revoke ann --descendants --yes")), "");
    let message = String::from_utf8_lossy(&revoked.stderr);
    assert!(
        message.contains("helper, the etcd password of shop"),
        "{revoked:?}"
    );
    thief.fails("get a", "authentication failed");
    assert!(!watch.process.ended().success());
    site.ok(&words("token create ann --role admin"), "");
    stolen.fails("get a", "invalid auth token");
    let replacement = certificate("ann", "new.pem");
    replacement.ok("get a");

    // Someone with a backup and its recovery key could have issued that certificate too.
    site.ok(&words("cluster rotate-keys --yes"), "");
    replacement.fails("get a", "user name is empty");
    site.ok(&words("kv put a b"), "");
}
