//! A team from its members' first tokens to its deletion. These tests must run as root.

use super::isolation::{get, site_with};
use crate::pushes::Clone;
use crate::support::command::{run, said, words};
use crate::support::eventually;
use crate::support::machine::refused;
use crate::support::secure::Secure;
use std::process::{Command, Output};

pub(super) fn as_token(site: &Secure, token: &str, line: &str) -> Output {
    run(site.cli(&words(line)).env("ONWARD_TOKEN", token.trim()), "")
}

/// The files of the node that belong to the users of teams.
fn team_files(site: &Secure) -> String {
    let mut find = Command::new("find");
    find.arg(site.text("/nodes/0/dir"))
        .args(words("-path */data-apps/* -uid +69999"));
    said(&run(&mut find, ""))
}

#[test]
fn a_team_manages_its_tokens_and_is_suspended_and_deleted() {
    let site = site_with(&["red"]);
    let ann = site.ok(&words("token create ann --team red"), "");
    said(&as_token(&site, &ann, "app set other --image nginx --no-deploy"));
    let ci = said(&as_token(
        &site,
        &ann,
        "token create ci --team red --app red-app --expires 1d",
    ));
    let ci = ci.lines().next().expect("a secret");
    let source = Clone::new();
    source.commit("two");
    said(&as_token(
        &site,
        ci,
        &format!("deploy red-app --from {}", source.path().display()),
    ));
    said(&as_token(
        &site,
        &ann,
        "app set pushed --repository onward:pushed --static . --previews {branch}.pushed.test --no-deploy",
    ));
    let url = site.text("/nodes/0/http");
    let pusher = said(&as_token(
        &site,
        &ann,
        "token create pusher --team red --app pushed --expires 1d",
    ));
    let pusher = pusher.lines().next().expect("a secret");
    let mut push = Command::new("git");
    push.current_dir(source.path())
        .env("GIT_SSL_CAINFO", site.text("/ca_file"))
        .env("HEADER", format!("Authorization: Bearer {pusher}"))
        .args(words(&format!(
            "--config-env=http.extraHeader=HEADER push {url}/git/pushed main main:draft"
        )));
    said(&run(&mut push, ""));
    refused(&as_token(&site, ci, "app get other"), "read app/other");
    refused(
        &as_token(&site, ci, "token create more --team red --expires 1h"),
        "permission denied",
    );
    let listed = said(&as_token(&site, &ann, "token list"));
    assert!(
        listed.contains("team:red/red-app") && !listed.contains("admin"),
        "{listed}"
    );

    site.ok(&words("team set red --ends 2020-01-01"), "");
    eventually("the app stops at the end date", || {
        get(&site, "red-app", "/").is_err()
    });
    refused(&as_token(&site, &ann, "app list"), "team `red` is suspended");
    refused(&run(&mut site.cli(&words("team resume red")), ""), "--unset ends");
    site.ok(&words("team set red --unset ends"), "");
    site.ok(&words("team resume red"), "");
    eventually("the app serves again", || get(&site, "red-app", "/").is_ok());

    let plan = site.ok(&words("team delete red --purge --plan"), "");
    assert!(
        ["app/red-app", "secret/red-app", "token/ci"]
            .iter()
            .all(|it| plan.contains(it)),
        "{plan}"
    );
    assert!(team_files(&site).contains("key"));
    let export = site.dir.path().join("export");
    let delete = format!("team delete red --purge --yes --export {}", export.display());
    refused(&run(&mut site.cli(&words(&delete)), ""), "--without-secrets");
    assert!(get(&site, "red-app", "/").is_ok());
    site.ok(&["role", "set", "revealer", "--allow", "reveal secret"], "");
    let admin = site.ok(&words("token create exporter --role admin --role revealer"), "");
    said(&as_token(&site, &admin, &delete));
    let secret = std::fs::read_to_string(export.join("secrets/red-app"));
    assert_eq!(secret.expect("exported"), "red-secret");
    let mut tar = Command::new("tar");
    tar.arg("-xzOf").arg(export.join("data/red-app.tar.gz"));
    assert!(said(&run(&mut tar, "")).contains("red-secret"));
    assert!(export.join("apps/other.yaml").exists() && export.join("files/red-app").exists());
    let mut clone = Command::new("git");
    said(&run(
        clone
            .current_dir(&export)
            .args(words("clone repositories/pushed.bundle")),
        "",
    ));
    assert!(export.join("pushed/app.py").exists());
    assert_eq!(team_files(&site), "");
    for kind in ["app", "secret", "file", "token", "team"] {
        let listed = site.ok(&[kind, "list"], "");
        assert!(!listed.contains("red"), "{listed}");
    }
    site.ok(&words("team create blue"), "");
    let bo = site.ok(&words("token create bo --team blue"), "");
    said(&as_token(&site, &bo, "app set red-app --image nginx --no-deploy"));

    let import = format!("team import red {}", export.display());
    refused(
        &run(&mut site.cli(&words(&import)), ""),
        "in use outside of it: app/red-app;",
    );
    said(&as_token(&site, &admin, "team delete blue --purge --yes"));
    site.ok(&words(&import), "");
    assert!(get(&site, "red-app", "/").is_ok() && team_files(&site).contains("key"));
    let team = site.ok(&words("team get red"), "");
    for object in ["app/other", "app/pushed-draft", "secret/red-app", "file/red-app"] {
        assert!(team.contains(object), "{team}");
    }
    refused(&run(&mut site.cli(&words(&import)), ""), "--yes");
    let again = site.ok(&words(&format!("{import} --yes -o json")), "");
    assert!(again.contains("already deployed, and keeps its data"), "{again}");
}
