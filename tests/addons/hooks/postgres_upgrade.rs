//! The hook's steps of a major upgrade. They work the same if the version stays.

use super::*;

fn state(addon: &Addon) -> PathBuf {
    PathBuf::from(&addon.environment["DATA_DIR"]).join("postgres")
}

fn backup(addon: &Addon) -> Vec<u8> {
    let dumped = addon.command("dump").env("ADDON_PURPOSE", "backup").output();
    succeeded(dumped.expect("the hook runs"))
}

/// A new directory with this backup, whose server has not started yet.
fn unpacked(backup: &[u8], start: &str) -> Addon {
    let mut addon = Addon::new(&POSTGRES, "shop", None);
    addon.environment.insert("ADDON_START", start.to_owned());
    let directory = PathBuf::from(&addon.environment["DATA_DIR"]).join("backup");
    fs::create_dir(&directory).expect("writable");
    fs::write(directory.join("dump"), backup).expect("writable");
    addon
}

fn restart(addon: &mut Addon) {
    addon.server = None;
    addon.serve();
    addon.ensure();
}

#[test]
fn the_app_is_locked_out_from_the_dump_until_it_is_admitted_again() {
    let mut old = Addon::managed(&POSTGRES, "shop");
    old.write("kept");
    let physical = backup(&old);
    let version = text(&old.ok("version", &[]));
    old.ok("upgrade", &[&version, "convert"]);
    assert!(!old.has("kept"), "the app is locked out");
    let dump = backup(&old);
    old.ensure();
    old.write("later");
    assert!(!state(&old).join("outgoing").exists());

    let mut new = unpacked(&dump, "upgrade");
    // An interrupted attempt has left this.
    fs::create_dir_all(state(&new).join("data.new/base")).expect("writable");
    restart(&mut new);
    assert!(new.has("kept") && !new.has("later"));

    for (start, reason) in [
        ("upgrade", "not a dump of the whole server"),
        ("replay", "does not have the WAL"),
        ("open", "is missing"),
    ] {
        let refused = unpacked(&physical, start).run("serve", &[]);
        assert!(text(&refused.stderr).contains(reason), "{refused:?}");
    }
}

#[test]
fn what_an_upgrade_of_0_3_0_has_left_still_opens() {
    let mut addon = Addon::managed(&POSTGRES, "shop");
    addon.write("old");
    let version = text(&addon.ok("version", &[]));
    addon.server = None;
    let state = state(&addon);
    let rules = state.join("data/pg_hba.conf");
    let locked = format!(
        "host all postgres 127.0.0.1/32 scram-sha-256 # upgrade\nhost all all all reject # upgrade\n{}",
        fs::read_to_string(&rules).expect("readable")
    );
    fs::write(&rules, locked).expect("writable");
    let nested = state.join(format!("data-{version}"));
    let copied = Command::new("cp")
        .arg("-a")
        .args([&state.join("data"), &nested])
        .output();
    succeeded(copied.expect("cp runs"));
    restart(&mut addon);
    addon.write("new");

    addon.ok("upgrade", &[&version, "old-data"]);
    let mut former = unpacked(&backup(&addon), "initialize");
    restart(&mut former);
    assert!(former.has("old") && !former.has("new"));

    restart(&mut addon);
    assert!(addon.has("new"));
    addon.ok("delete-old-data", &[&version]);
    assert!(!nested.exists());
}
