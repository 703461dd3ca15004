//! Add-ons on an external server, which the original cluster and its copy can both reach.

use super::{Server, Site};
use crate::addons::hooks::site_postgres;
use crate::support::command::said;
use crate::support::eventually;
use crate::support::machine::refused;

fn addon(server: &Server, app: &str) -> serde_json::Value {
    server.json(&format!("addon list {app}"))["addons"][0].clone()
}

#[test]
fn the_trash_changes_the_password_of_an_external_addon_and_removes_it_when_emptied() {
    let (site, server) = Site::start();
    site.install(
        "hooks/addons/mail",
        "echo \"$1 $ADDON_PASSWORD\" >>SITE/calls; echo URL=x",
    );
    said(&server.run("secret put admin", "smtp://admin"));
    server.ok(r#"settings set apps.addon_servers={mail="admin"}"#);
    let last_ensure = || {
        site.recorded("calls")
            .lines()
            .rfind(|it| it.starts_with("ensure"))
            .map(str::to_owned)
    };
    let mut passwords = std::collections::BTreeSet::new();
    for line in [
        "addon add shop mail",
        "addon remove shop mail --yes",
        "trash restore shop mail",
    ] {
        server.ok(line);
        assert!(passwords.insert(last_ensure()), "`{line}` keeps the password");
    }
    server.ok("addon remove shop mail --yes");
    assert!(!site.recorded("calls").contains("remove"));
    server.ok("trash empty --all --yes");
    eventually("the add-on is removed from its server", || {
        site.recorded("calls").contains("remove")
    });
}

#[test]
fn a_drill_withholds_credentials_and_its_removals_stay_paused_when_it_ends() {
    let (site, original) = Site::start();
    // A mail relay needs no service app.
    site.install(
        "hooks/addons/mail",
        "echo \"$1 $ADDON_SERVER\" >>SITE/calls; echo URL=x",
    );
    said(&original.run("secret put admin", "smtp://admin"));
    original.ok(r#"settings set apps.addon_servers={mail="admin"}"#);
    for app in ["shop", "wiki"] {
        original.ok(&format!("addon add {app} mail"));
    }
    site.back_up(&original);
    drop(original);
    let calls = site.recorded("calls");

    let drill = site.restore("drill", "--stop-apps");
    assert_eq!(drill.created["ca_kept"], true);
    refused(&drill.run("app start shop", ""), "are withheld");
    for app in ["shop", "wiki"] {
        drill.ok(&format!("addon remove {app} mail --permanent --yes --no-wait"));
        eventually("the removal has failed", || {
            addon(&drill, app).to_string().contains("withheld")
        });
    }
    drill.ok("recovery end-drill --yes");
    assert_eq!(drill.paused(), ["addon/shop/mail", "addon/wiki/mail"]);
    assert_eq!(site.recorded("calls"), calls);

    drill.ok("recovery cancel addon/shop/mail");
    eventually("the add-on is kept", || addon(&drill, "shop")["state"] == "ready");
    assert!(!site.recorded("calls").contains("remove"));
    drill.ok("recovery resume addon/wiki/mail --yes");
    eventually("the other is removed", || {
        site.recorded("calls").contains("remove smtp://admin")
    });
}

#[test]
#[ignore = "starts PostgreSQL and two service apps: `make nightly`"]
fn a_database_that_was_created_after_the_backup_is_an_alarm() {
    let (_postgres, url) = site_postgres();
    let (site, original) = Site::start();
    said(&original.run("secret put admin", &url));
    original.ok(r#"settings set apps.addon_servers={postgres="admin"}"#);
    original.ok("addon add shop postgres");
    site.back_up(&original);
    original.ok("addon add wiki postgres");

    let restored = site.restore("restored", "--stop-apps");
    restored.wait_until_held("unknown databases");
    restored.ok("recovery end-drill --yes");
    eventually("the later database is reported", || {
        restored.has_alarm("database `wiki_")
    });
    assert!(!restored.has_alarm("database `shop_"));
    let service_app = |app| {
        addon(&original, app)["service_app"]
            .as_str()
            .expect("a name")
            .to_owned()
    };
    for app in ["shop", "wiki"].map(service_app) {
        original.ok(&format!("app stop {app} --yes"));
    }
}
