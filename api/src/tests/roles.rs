//! No caller exceeds their role through the permissions of others.

use super::Site;
use super::access::{SECRET, give_keys};
use onward_statemachine::apply::rehearse;
use onward_statemachine::deployments::apps::{Name, SourceId};
use onward_statemachine::deployments::pushes;
use onward_statemachine::{Actor, Command, Millis, Stop};
use serde_json::{Value, json};

/// A site whose servers have secrets, and a developer.
async fn site() -> Site {
    let mut site = Site::closed().await;
    site.raise_feature_level().await;
    give_keys(&mut site);
    site.as_token(SECRET, "POST", "/v1/sealing-key", &Value::Null)
        .await
        .ok();
    for name in ["bmc", "db", "tsig"] {
        let path = format!("/v1/secrets/{name}");
        site.as_token(SECRET, "PUT", &path, &json!({"value": "c2VjcmV0"}))
            .await
            .ok();
    }
    site.propose(json!({"Secrets": {"Name": {"node": 1, "names": ["bmc"]}}}))
        .await;
    site.token("dev", "onward_dev", "developer").await;
    site
}

/// An app whose variable `X` has the value of a secret.
fn app(secrets: &str, secret: &str) -> Value {
    json!({
        "source": {"repository": "/srv/git/app", "ref": "main"}, "run": "./serve",
        secrets: {"X": secret},
    })
}

#[tokio::test]
async fn a_developer_has_no_secret_of_the_servers() {
    let site = site().await;
    let dev =
        async |method: &str, path: &str, body: Value| site.as_token("onward_dev", method, path, &body).await;
    let own = app("secrets", "db");
    dev("PUT", "/v1/apps/web", own.clone()).await.ok();
    let forbidden = [
        ("PUT", "/v1/apps/web", app("secrets", "bmc")),
        ("PUT", "/v1/apps/web", app("build_secrets", "bmc")),
        ("PUT", "/v1/secrets/bmc", json!({"value": "x"})),
        ("DELETE", "/v1/secrets/bmc", Value::Null),
        ("GET", "/v1/why?object=secret/bmc", Value::Null),
        (
            "POST",
            "/v1/batch",
            json!({"commands": [{"secret_remove": {"name": "bmc"}}]}),
        ),
        ("POST", "/v1/sealing-key", Value::Null),
        (
            "PUT",
            "/v1/boot-templates/x",
            json!({"name": "x", "makes": "ipxe", "body": "{{ secret('bmc') }}"}),
        ),
        ("PUT", "/v1/files/boot/vmlinuz", json!({})),
        ("DELETE", "/v1/assets/os/versions/1", Value::Null),
    ];
    for (method, path, body) in forbidden {
        dev(method, path, body).await.problem(403, "forbidden", &["dev"]);
    }
    let taken = json!({"kind": "app", "name": "web", "spec": app("secrets", "bmc")});
    dev("POST", "/v1/apply", json!({"objects": [taken]}))
        .await
        .problem(403, "forbidden", &["read secret/bmc"]);
    let listed = dev("GET", "/v1/secrets", Value::Null).await.ok();
    let names: Vec<_> = listed["items"]
        .as_array()
        .expect("items")
        .iter()
        .map(|item| &item["name"])
        .collect();
    assert_eq!(names, ["db", "tsig"]);
    dev("PUT", "/v1/files/dumps/db.sql", json!({})).await.ok();
}

#[tokio::test]
async fn an_app_with_a_secret_of_the_servers_is_closed_to_developers() {
    let site = site().await;
    let given = app("secrets", "bmc");
    site.as_token(SECRET, "PUT", "/v1/apps/keeper", &given).await.ok();
    let dev = async |method: &str, path: &str| {
        let path = format!("/v1/apps/keeper{path}");
        site.as_token("onward_dev", method, &path, &json!({})).await
    };
    dev("GET", "").await.ok();
    for (method, path) in [
        ("GET", "/exec"),
        ("POST", "/deploy"),
        ("POST", "/rollback"),
        ("DELETE", ""),
    ] {
        dev(method, path)
            .await
            .problem(403, "forbidden", &["read secret/bmc"]);
    }
    // Where one has to, a role names it.
    site.role("power", &["read secret/bmc"]).await;
    let roles = json!({"name": "ci", "hash": crate::client::hash("onward_ci").to_vec(), "roles": ["developer", "power"], "expires": null});
    site.propose(json!({"Access": {"CreateToken": roles}})).await;
    site.as_token("onward_ci", "PUT", "/v1/apps/keeper", &given)
        .await
        .ok();
}

#[tokio::test]
async fn nobody_else_has_what_servers_keep_for_themselves() {
    let site = site().await;
    let admin =
        async |method: &str, path: &str, body: Value| site.as_token(SECRET, method, path, &body).await;
    let key = json!({"algorithm": "hmac-sha256", "grants": []});
    admin("PUT", "/v1/secrets/onward.dns", json!({"value": "mine"}))
        .await
        .problem(409, "secret_kept", &["onward."]);
    admin("PUT", "/v1/dns-keys/kea", key).await.ok();
    let made = admin("GET", "/v1/dns-keys/kea/secret", Value::Null).await.ok();
    assert_eq!(made["secret"].as_str().expect("text").len(), 44);
    admin("PUT", "/v1/secrets/onward.dns", json!({"value": "mine"}))
        .await
        .problem(409, "secret_kept", &["onward."]);
    admin("DELETE", "/v1/secrets/onward.dns", Value::Null)
        .await
        .problem(409, "secret_kept", &["onward."]);
    let seed = app("secrets", "onward.dns");
    admin("PUT", "/v1/apps/thief", seed)
        .await
        .problem(409, "app_secret_kept", &["`X`", "onward.dns"]);
}

/// The secret of a TSIG key can be read, so a key may name only a secret that its author may read.
#[tokio::test]
async fn a_key_of_dns_tells_no_secret_that_its_author_may_not_read() {
    let site = site().await;
    site.role("names", &["read,write zone"]).await;
    site.token("dns", "onward_names", "names").await;
    let key = json!({"algorithm": "hmac-sha256", "secret": "tsig", "grants": []});
    let put = async |secret: &str| site.as_token(secret, "PUT", "/v1/dns-keys/kea", &key).await;
    put("onward_names")
        .await
        .problem(403, "forbidden", &["read secret/tsig"]);
    put(SECRET).await.ok();
    // From then on, servers work with it.
    let taken = app("secrets", "tsig");
    let refused = site.as_token("onward_dev", "PUT", "/v1/apps/web", &taken).await;
    refused.problem(403, "forbidden", &["read secret/tsig"]);
}

#[tokio::test]
async fn a_setting_takes_the_permission_for_what_it_opens() {
    let site = site().await;
    site.role("names", &["read,write settings", "write zone", "write app"])
        .await;
    site.token("names", "onward_names", "names").await;
    site.token("ops", "onward_ops", "operator").await;
    let set = async |token: &str, set: &Value| {
        site.as_token(token, "POST", "/v1/settings", &json!({"set": set}))
            .await
    };
    set("onward_dev", &json!({"dns.port": 53}))
        .await
        .problem(403, "forbidden", &["write settings"]);
    for (change, missing) in [
        (json!({"backup.keep": 1}), "read backup"),
        (json!({"zeo.networks": ["0.0.0.0/0"]}), "write storage/*"),
        (json!({"acme.directory": "letsencrypt"}), "write cluster"),
        (json!({"git.credentials_secret": "bmc"}), "write secret/*"),
    ] {
        set("onward_names", &change)
            .await
            .problem(403, "forbidden", &[missing]);
        set("onward_ops", &change).await.ok();
    }
    // A manifest has all settings, and takes the permissions for those that it changes.
    let mut manifest = site
        .as_token("onward_names", "GET", "/v1/export?kind=settings", &Value::Null)
        .await
        .ok();
    manifest["objects"][0]["dns"] = json!({"port": 53});
    let manifest = json!({"objects": manifest["objects"]});
    assert_eq!(
        site.as_token("onward_names", "POST", "/v1/apply", &manifest)
            .await
            .ok()["update"],
        1
    );
}

#[tokio::test]
async fn a_push_requires_the_right_to_deploy_every_app_that_follows_its_ref() {
    let site = site().await;
    let shop = json!({
        "source": {"repository": "onward:shop", "ref": "main"}, "run": "./serve",
        "environments": {"stage": {"ref": "next", "secrets": {"X": "bmc"}}},
        "previews": {"branches": "fix*", "secrets": {"X": "bmc"}},
    });
    site.as_token(SECRET, "PUT", "/v1/apps/shop", &shop).await.ok();
    site.role("narrow", &["read,write app/shop"]).await;
    site.token("narrow", "onward_narrow", "narrow").await;
    // The log's own decision, which does not rely on the server that took the push.
    let refusal = |token: &str, branch: &str| {
        let command = Command::Pushes(pushes::Command::Move {
            app: Name("shop".to_owned()),
            reference: format!("refs/heads/{branch}"),
            from: None,
            to: SourceId::parse(&"a".repeat(40)),
        });
        let actor = Actor::signed_in(token, None);
        site.dependencies.reader.read(|view| {
            Ok(match rehearse(view, Millis(0), &actor, &command) {
                Err(Stop::Refuse(refusal)) => refusal.to_string(),
                _ => String::new(),
            })
        })
    };
    for (token, branch) in [
        ("dev", "main"),
        ("dev", "other"),
        ("narrow", "main"),
        ("root", "next"),
    ] {
        assert_eq!(refusal(token, branch), "");
    }
    for (token, branch, missing) in [
        ("dev", "next", "read secret/bmc"),
        ("dev", "fix", "read secret/bmc"),
        ("narrow", "next", "write app/shop-stage"),
        ("narrow", "fix", "write app/shop-fix"),
    ] {
        assert!(refusal(token, branch).contains(missing), "{token} {branch}");
    }

    // A reader of the repository cannot add a follower, which would block its owner's pushes.
    site.role("bob", &["read app/shop", "read,write app/bob"]).await;
    site.token("bob", "onward_bob", "bob").await;
    let mut copy = json!({"source": {"repository": "onward:shop", "ref": "main"}, "run": "./serve"});
    let refused = site.as_token("onward_bob", "PUT", "/v1/apps/bob", &copy).await;
    refused.problem(403, "forbidden", &["write app/shop"]);
    copy["push"] = json!({"deploy": false});
    site.as_token("onward_bob", "PUT", "/v1/apps/bob", &copy)
        .await
        .ok();
    assert_eq!(refusal("narrow", "main"), "");
}
