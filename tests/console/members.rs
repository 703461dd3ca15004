//! A member of a team who uses nothing but the console.

use super::browser::{Browser, ENTER};
use crate::pushes::Clone;
use crate::support::command::words;
use crate::support::eventually;
use crate::support::secure::Secure;
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::process::Command;

/// Serves a repository until the test process exits, and returns its URL.
fn serve(repository: &Clone) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let directory = repository.path().to_owned();
    let url = format!(
        "git://{}{}/.git",
        listener.local_addr().expect("bound"),
        directory.display()
    );
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let output = OwnedFd::from(stream.try_clone().expect("a descriptor"));
            let mut daemon = Command::new("git");
            daemon
                .args(words("daemon --inetd --export-all"))
                .arg(directory.join(".git"));
            daemon
                .stdin(OwnedFd::from(stream))
                .stdout(output)
                .status()
                .expect("git runs");
        }
    });
    url
}

#[test]
fn a_member_creates_an_app_from_a_repository_and_operates_it() {
    let (site, repository) = (Secure::start(1), Clone::new());
    repository.write("Procfile", "web: echo greeting $GREETING; exec python3 app.py\n");
    repository.commit("two");
    site.ok(&words("team create red --disk 500 --apps 3"), "");
    let token = site.ok(&words("token create ann --team red"), "");
    let browser = Browser::start();
    browser.open(&site.text("/nodes/0/http").replace("https:", "http:"));
    browser.fill("Token", &format!("{}{ENTER}", token.trim()));
    browser.shows("Live at rev.");

    browser.go("apps");
    browser.press("New app");
    browser.fill("Name", "wiki");
    browser.fill("Repository or image", &serve(&repository));
    browser.press("Review");
    browser.confirm("Create and deploy");
    let described = || site.ok(&words("app get wiki -o json"), "");
    eventually("the detected app serves", || {
        described().contains("\"active\": {")
    });

    browser.go("app/wiki?tab=settings");
    browser.press("Edit health check and limits");
    browser.fill("Memory limit (MiB)", "200");
    browser.fill("Health check path", "/pid");
    browser.press("Review");
    browser.confirm("Apply");
    browser.shows("/pid");
    assert!(described().contains("\"memory_mib\": 200"));
    assert_eq!(browser.barriers(), Vec::<String>::new());
    picture(&browser, "settings");

    let serves = |release: u32| {
        eventually(&format!("release {release} serves"), || {
            let app: serde_json::Value = serde_json::from_str(&described()).expect("JSON");
            app["serving"]["active"]["release"] == release && app["serving"]["rollout"].is_null()
        });
    };
    serves(2);
    browser.press("Add-ons and backups");
    browser.press("Add add-on");
    browser.press("Review");
    browser.confirm("Add");
    serves(3);
    assert!(
        site.ok(&words("exec wiki -- printenv DATABASE_URL"), "")
            .starts_with("postgres")
    );
    picture(&browser, "add-ons");

    browser.press("Variables");
    browser.press("Add variable");
    browser.fill("Name", "GREETING");
    browser.fill("Value", "hello");
    browser.press("Review");
    browser.confirm("Apply and roll out");
    serves(4);
    browser.press("Logs");
    browser.shows("greeting hello");
    browser.press("Deploys");
    browser.press("Roll back to release 3");
    browser.confirm("Roll back");
    serves(3);
    assert!(!site.ok(&words("exec wiki -- printenv"), "").contains("GREETING"));

    browser.go("team/red");
    browser.shows("of 500 MiB");
    picture(&browser, "team");
    browser.assert_clean();
}

fn picture(browser: &Browser, name: &str) {
    let path = format!("{}/member-{name}.png", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(path, browser.picture()).expect("writable");
}
