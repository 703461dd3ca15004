//! Signing in, and using the saved login.

use super::server::{Answer, Server};
use super::{Setting, against, problem};
use crate::shell::Environment;
use onward_api_client::client::hash_digits;
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// A folder for settings, gone with the test.
struct Home(PathBuf);

impl Home {
    fn new(name: &str) -> Self {
        let home = std::env::temp_dir().join(format!("onward-cli-{}-{name}", std::process::id()));
        std::fs::create_dir(&home).expect("writable");
        Home(home)
    }

    fn environment(&self) -> Environment {
        Environment {
            token: None,
            settings: Some(self.0.clone()),
            data_dir: Some(self.0.clone()),
        }
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// A server that knows one token.
fn server() -> Server {
    Server::start(|request| match request.header("authorization") {
        Some("Bearer onward_right") if request.target.starts_with("/v1/cluster") => Some(problem(
            403,
            "forbidden",
            "`reader-of-a` may not read the cluster",
        )),
        Some("Bearer onward_right") => Some(Answer::json(200, &json!({"revision": 7}))),
        _ => Some(problem(401, "unauthenticated", "no token is given")),
    })
}

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).expect("it is there").permissions().mode() & 0o777
}

#[test]
fn a_login_is_kept_for_its_servers_until_it_is_removed() {
    let home = Home::new("kept");
    let (own, other) = (server(), server());
    let url = own.url();
    let run = |server: &str, input: &str, arguments: &[&str]| {
        let setting = Setting {
            server: server.to_owned(),
            input,
            environment: home.environment(),
            ..Setting::default()
        };
        setting.run(arguments)
    };
    let wrong = run("", "onward_wrong\n", &["login", &url]);
    assert_eq!(wrong.code, 1, "{}", wrong.error);
    assert!(
        wrong
            .error
            .contains("no token is given; set ONWARD_TOKEN to a valid token"),
        "{}",
        wrong.error
    );
    assert_eq!(run("", "", &["login", &url]).code, 2, "no token is there");

    let right = run("", "onward_right\n", &["login", &url, "-o", "json"]);
    assert_eq!(right.code, 0, "{}", right.error);
    assert!(!right.output.contains("onward_right") && !right.error.contains("onward_right"));
    let said: Value = serde_json::from_str(&right.output).expect("JSON");
    let file = PathBuf::from(said["file"].as_str().expect("a path"));
    assert_eq!(
        (mode(&file), mode(file.parent().expect("a folder"))),
        (0o600, 0o700)
    );

    let put = ["kv", "put", "k", "v"];
    assert_eq!(run("", "", &put).code, 0, "the server is that of the login");
    assert_eq!(run(&url, "", &put).code, 0, "it is one of the login's");
    assert_eq!(
        run(&other.url(), "", &put).code,
        1,
        "another cluster is not told the token"
    );
    assert!(
        other
            .seen()
            .iter()
            .all(|request| request.header("authorization").is_none())
    );
    assert_eq!(run("", "", &["logout"]).error, "signed out\n");
    assert!(!file.exists());
    assert_eq!(run(&url, "", &put).code, 1);
}

#[test]
fn the_token_of_the_environment_counts_first() {
    let server = server();
    let environment = Environment {
        token: Some("onward_right".to_owned()),
        ..Environment::default()
    };
    let setting = Setting {
        environment,
        ..Setting::of(&server)
    };
    assert_eq!(setting.run(&["kv", "put", "k", "v"]).code, 0);
    let refused = setting.run(&["cluster", "status"]);
    assert_eq!(refused.code, 1);
    assert!(refused.error.contains("`onward whoami`"), "{}", refused.error);
    let missing = setting.run(&["--ca", "/nowhere/ca.pem", "kv", "get", "k"]);
    assert_eq!(missing.code, 2);
    assert!(missing.error.contains("/nowhere/ca.pem"), "{}", missing.error);
}

#[test]
fn the_secret_of_a_token_is_printed_once_and_not_sent() {
    let create = [
        "token",
        "create",
        "ci",
        "--role",
        "developer,reader",
        "--expires",
        "90d",
    ];
    let (ran, seen) = against(200, json!({"revision": 7}), &create);
    assert_eq!(ran.code, 0, "{}", ran.error);
    let secret = ran.output.trim();
    assert!(
        secret.starts_with("onward_") && !ran.error.contains(secret),
        "{ran:?}"
    );
    // The client first asks for the cluster's time.
    let sent = seen[1].json();
    let hash = hash_digits(secret);
    assert_eq!((&sent["name"], &sent["hash"]), (&json!("ci"), &json!(hash)));
    assert_eq!(sent["roles"], json!(["developer", "reader"]));
    assert!(sent["expires"].is_string() && !seen[1].body.contains(secret));
    let (ran, _) = against(
        200,
        json!({"revision": 7}),
        &[&create[..], &["-o", "json"]].concat(),
    );
    let said: Value = serde_json::from_str(&ran.output).expect("JSON");
    assert!(
        said["token"]
            .as_str()
            .is_some_and(|token| token.starts_with("onward_")),
        "{said}"
    );
}

#[test]
fn roles_and_tokens_are_shown() {
    let role =
        json!({"name": "site", "rules": ["read kv/*", "write kv/site/*"], "built_in": false, "modified": 7});
    let (ran, _) = against(200, json!({"items": [role], "revision": 9}), &["role", "list"]);
    assert_eq!(ran.output, "NAME   ALLOWS\nsite   read kv/*; write kv/site/*\n");
    let allow = [
        "role",
        "set",
        "site",
        "--allow",
        "read kv/*",
        "--allow",
        "write kv/site/*",
    ];
    let (ran, seen) = against(200, json!({"revision": 7}), &allow);
    assert_eq!(ran.error, "saved role `site` at revision 7\n");
    assert_eq!(seen[0].json(), json!({"rules": ["read kv/*", "write kv/site/*"]}));

    let token = json!({"name": "ci", "roles": ["site"], "created": 8});
    let (ran, _) = against(200, json!({"items": [token], "revision": 9}), &["token", "list"]);
    assert_eq!(
        ran.output,
        "NAME   ROLES   EXPIRES   USED\nci     site    -         -\n"
    );
    let used = chrono::Utc::now() - chrono::TimeDelta::minutes(190);
    let ended = json!({
        "name": "ci", "roles": ["site"], "created": 8, "expires": "2026-01-31T00:00:00Z", "expired": true,
        "last_used": used.to_rfc3339(),
    });
    let (ran, _) = against(200, json!({"items": [ended], "revision": 9}), &["token", "list"]);
    assert_eq!(
        ran.output,
        "NAME   ROLES   EXPIRES   USED\nci     site    expired   3h\n"
    );
    let (ran, seen) = against(200, json!({"revision": 9}), &["token", "revoke", "ci"]);
    let methods = Vec::from_iter(seen.iter().map(|request| request.method.as_str()));
    assert_eq!((ran.code, methods), (2, vec!["GET"]), "nobody confirmed it");
    let who = json!({"token": token, "rules": ["read kv/*"], "revision": 9});
    let (ran, _) = against(200, who, &["whoami"]);
    for word in ["ci", "site", "never", "read kv/*"] {
        assert!(ran.output.contains(word), "{word}: {}", ran.output);
    }
}

#[test]
fn an_unreachable_default_server_names_the_local_socket() {
    #[derive(clap::Parser)]
    struct Options {
        #[command(flatten)]
        global: crate::Global,
    }
    let home = Home::new("socket");
    let message = |servers: &[&str]| {
        let mut global = <Options as clap::Parser>::parse_from(["onward"]).global;
        global.server = servers.iter().map(ToString::to_string).collect();
        let failure = crate::shell::Failure::Unreachable("no server answered".to_owned());
        home.environment().suggest_socket(&global, failure).to_string()
    };
    assert_eq!(message(&[]), "no server answered");
    let socket = home.0.join("onward.sock");
    std::fs::write(&socket, "").expect("writable");
    assert!(message(&[]).contains(&format!("--server unix:{}", socket.display())));
    assert_eq!(message(&["elsewhere"]), "no server answered");
}
