//! `onward dev --secure` of somebody who is not root.

use super::{Source, both};
use crate::support::command::{run, said, words};
use crate::support::{ONWARD, Process, signal};
use nix::sys::signal::Signal;
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

#[test]
fn an_ordinary_user_has_secrets_and_apps_and_finds_them_well_after_a_break() {
    let (home, source) = (tempfile::tempdir().expect("a directory"), Source::new());
    fs::set_permissions(home.path(), Permissions::from_mode(0o777)).expect("it is ours");
    let (binary, site) = (home.path().join("onward"), home.path().join("site"));
    let placed = fs::hard_link(ONWARD, &binary).or_else(|_| fs::copy(ONWARD, &binary).map(|_| ()));
    placed.expect("the binary is where everybody finds it");
    let start = |flags: &str| {
        let mut dev = Command::new("setpriv");
        if nix::unistd::Uid::effective().is_root() {
            dev.args(words("--reuid=nobody --regid=nogroup --clear-groups"));
        }
        dev.arg(&binary)
            .args(words(&format!("dev --json {flags} --dir")))
            .arg(&site);
        let mut dev = dev
            .current_dir(home.path())
            .stdout(Stdio::piped())
            .spawn()
            .expect("it starts");
        let announced = BufReader::new(dev.stdout.take().expect("piped")).lines().next();
        assert!(announced.is_some(), "onward dev has ended");
        Process::of(dev)
    };
    let stop = |mut dev: Process| {
        signal(dev.id(), Signal::SIGTERM);
        dev.ended();
    };
    let onward = |arguments: &[&str], input: &str| {
        let socket = format!("unix:{}/node1/data/onward.sock", site.display());
        run(
            Command::new(ONWARD).env("ONWARD_SERVER", socket).args(arguments),
            input,
        )
    };

    let dev = start("--nodes 1 --base-port 0 --secure");
    said(&onward(&words("secret put door"), "sesame"));
    let declaration = words("app set web --archive web.tar.gz --secret DOOR=door --run");
    said(&onward(
        &[&declaration[..], &["exec python3 app.py"]].concat(),
        "",
    ));
    said(&onward(&["deploy", "web", "--from", source.path()], ""));
    let door = || both(&onward(&words("exec web -- printenv DOOR"), ""));
    assert_eq!(door(), "sesame\n");
    stop(dev);

    let dev = start("");
    crate::support::eventually("the app is back", || door() == "sesame\n");
    let failures = said(&onward(&words("app failures web -o json"), ""));
    stop(dev);
    assert!(!failures.contains("reason"), "{failures}");
}
