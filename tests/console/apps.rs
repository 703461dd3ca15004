//! A site that requires access: signing in, and the day of a developer.

use super::browser::{Browser, ENTER};
use crate::support::peers;
use crate::support::secure::Secure;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

const SERVE: &str =
    "echo \"greeting <b>$GREETING</b>\" && exec python3 -m http.server --bind 127.0.0.1 $PORT";

#[test]
fn a_developer_signs_in_deploys_and_looks_into_an_app() {
    let site = Secure::start(2);
    peers::write(site.dir.path(), "note.txt", "from the folder\n");
    let packed = Command::new("tar")
        .args(["-czf", "hello.tar.gz", "note.txt"])
        .current_dir(site.dir.path())
        .status();
    assert!(packed.expect("tar runs").success());
    site.ok(
        &[
            "file",
            "put",
            "hello.tar.gz",
            peers::path(&site.dir.path().join("hello.tar.gz")),
        ],
        "",
    );
    site.ok(
        &[
            "app",
            "set",
            "hello",
            "--archive",
            "hello.tar.gz",
            "--run",
            SERVE,
            "GREETING=one",
        ],
        "",
    );
    let token = site.ok(&["token", "create", "builder", "--role", "developer"], "");

    let browser = Browser::start();
    browser.open(&site.text("/nodes/0/http").replace("https:", "http:"));
    browser.shows("Sign in");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    browser.assert_clean();
    browser.fill("Token", &format!("onward_wrong{ENTER}"));
    browser.shows("invalid token: it may have been revoked or mistyped");
    browser.errors();
    browser.fill("Token", &format!(" {}{ENTER}", token.trim()));
    browser.shows("Live at rev.");
    let stored = browser.run(
        "return JSON.stringify([sessionStorage, localStorage, document.cookie, location.href])",
        &[],
    );
    assert!(
        !stored.to_string().contains(token.trim()),
        "the token itself is kept"
    );

    browser.keys("/hel");
    browser.shows("hello");
    browser.until(
        "it is found",
        "return document.querySelector('[role=option]')?.innerText.includes('hello')",
    );
    browser.keys(ENTER);
    browser.shows("never deployed");
    browser.press("Deploy");
    browser.confirm("Deploy");
    browser.shows("succeeded");
    browser.shows("greeting <b>one</b>");

    browser.press("Variables");
    browser.press("Edit GREETING");
    browser.fill("Value", "two");
    browser.press("Review");
    browser.shows("one → two");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    browser.confirm("Apply and roll out");
    browser.press("Logs");
    browser.shows("greeting <b>two</b>");

    browser.press("Scale");
    browser.fill("Replicas", "2");
    browser.press("Review");
    browser.confirm("Scale");
    browser.shows("serving, 2 of 2");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    browser.press("Shell");
    browser.fill(
        "Shell command",
        &format!("cat note.txt; read line; echo \"got $line\"; exit 3{ENTER}"),
    );
    browser.shows("from the folder");
    browser.fill("Standard input", &format!("this{ENTER}"));
    browser.shows("got this\n(exit status 3)");
    browser.press("Deploys");
    browser.press("Roll back to release 1");
    browser.confirm("Roll back");
    browser.shows("1 (active)");
    browser.assert_clean();

    // Another tab is signed in too, and a developer has no buttons for machines.
    browser.new_tab();
    browser.open(&format!("{}/ui/#/machines", site.text("/nodes/0/http")));
    browser.shows("No machines yet");
    assert_eq!(
        browser.run("return document.querySelector('main button')", &[]),
        serde_json::Value::Null
    );
    site.ok(&["token", "revoke", "builder", "--yes"], "");
    browser.shows("sign in again");
}

#[test]
fn the_command_opens_the_console_signed_in() {
    let site = Secure::start(1);
    let opened = site.dir.path().join("opened");
    let script = format!(
        "#!/bin/sh\nprintf %s \"$1\" > {0}.new && mv {0}.new {0}\n",
        opened.display()
    );
    let opener = peers::write(site.dir.path(), "opener", &script);
    std::fs::set_permissions(&opener, std::fs::Permissions::from_mode(0o755)).expect("writable");
    let browser = Browser::start();
    let mut command = site.cli(&["console"]);
    let link = command
        .env("BROWSER", &opener)
        .env("TMPDIR", site.dir.path())
        .output()
        .expect("it runs")
        .stdout;
    let link = String::from_utf8(link).expect("UTF-8");
    crate::support::eventually("a browser is started", || opened.exists());
    let file = std::fs::read_to_string(opened).expect("readable");
    let mode = std::fs::metadata(&file)
        .expect("a file, and no link")
        .permissions()
        .mode();
    assert_eq!(mode & 0o077, 0);

    browser.open(&format!("file://{file}"));
    browser.shows("This site is empty");
    assert_eq!(browser.run("return location.hash", &[]), "#/");
    browser.press("Access");
    browser.press("New token");
    browser.fill("Name", "ci");
    browser.press("Create");
    browser.shows("It will not be shown again");
    let secret = browser.run("return document.querySelector('.secret').textContent", &[]);
    let whoami = site
        .cli(&["whoami"])
        .env("ONWARD_TOKEN", secret.as_str().expect("text"))
        .output();
    assert!(String::from_utf8_lossy(&whoami.expect("it runs").stdout).contains("reader"));
    browser.confirm("Close");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    browser.assert_clean();

    browser.press("Sign out");
    browser.open(link.trim());
    browser.shows("the sign-in ticket was already used");
}
