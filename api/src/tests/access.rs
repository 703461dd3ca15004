//! While access is required, each request has a caller, and shows and does no more than that caller may.

use super::{Answered, Site};
use crate::client::hash;
use crate::router::routes;
use crate::{Peer, router};
use axum::body::Body;
use http::Request;
use http_body_util::BodyExt;
use onward_access::{KeyRing, Keys, Vault};
use onward_statemachine::Millis;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tower::ServiceExt;
use uuid::Uuid;

pub(super) const SECRET: &str = "onward_admin";

impl Site {
    /// A site that requires access and has an administrator's token.
    pub(super) async fn closed() -> Self {
        let site = Site::new();
        site.token("root", SECRET, "admin").await;
        site.propose(json!({"Access": "Require"})).await;
        site.dependencies.required.set(true);
        site
    }

    pub(super) async fn token(&self, name: &str, secret: &str, role: &str) {
        let hash = hash(secret).to_vec();
        let token = json!({"name": name, "hash": hash, "roles": [role], "expires": null});
        self.propose(json!({"Access": {"CreateToken": token}})).await;
    }

    pub(super) async fn role(&self, name: &str, rules: &[&str]) {
        let rules = json!({"rules": rules});
        self.as_token(SECRET, "PUT", &format!("/v1/roles/{name}"), &rules)
            .await
            .ok();
    }

    pub(super) async fn as_token(&self, secret: &str, method: &str, path: &str, body: &Value) -> Answered {
        let bearer = format!("Bearer {secret}");
        self.json_with(method, path, &[("authorization", &bearer)], body)
            .await
    }
}

#[tokio::test]
async fn every_route_is_closed_to_those_who_may_not() {
    let site = Site::closed().await;
    site.role("nothing", &[]).await;
    site.token("small", "onward_small", "nothing").await;
    let open = ["/healthz", "/readyz", "/v1/openapi.json", "/v1/access", "/v1/sso"];
    // These requests carry their own proof.
    let sign_in = [
        "/v1/tickets/redeem",
        "/v1/sso/start",
        "/v1/sso/finish",
        "/v1/sso/visit",
        "/v1/sso/poll",
    ];
    let document = routes().openapi();
    let mut asked = 0;
    for (path, methods) in document["paths"].as_object().expect("paths") {
        if open.contains(&path.as_str()) || sign_in.contains(&path.as_str()) {
            continue;
        }
        let at = path.replace(['{', '}'], "");
        for method in methods.as_object().expect("methods").keys() {
            let method = method.to_uppercase();
            let what = format!("{method} {path}");
            // A server that joins has the secret of an invitation instead.
            if path == "/v1/cluster/join" {
                let join = json!({"secret": "x", "id": "01890000-0000-7000-8000-000000000001"});
                let refused = site.json(&method, &at, &join).await;
                refused.problem(409, "no_keys", &["open cluster"]);
                continue;
            }
            // A hook is signed instead.
            if what == "POST /v1/apps/{app}/hook" {
                site.json(&method, &at, &json!({})).await.problem(
                    401,
                    "hook_signature",
                    &["onward app webhook"],
                );
                continue;
            }
            asked += 1;
            let refused = site.send(&method, &at, &[], "").await;
            assert_eq!(
                (refused.status.as_u16(), &refused.body["code"]),
                (401, &"not_signed_in".into()),
                "{what}"
            );
            let scheme = if path.starts_with("/git/") || path.starts_with("/v2/") {
                "Basic"
            } else {
                "Bearer"
            };
            assert!(
                refused.headers["www-authenticate"]
                    .as_bytes()
                    .starts_with(scheme.as_bytes()),
                "{what}"
            );
            let refused = site.as_token("onward_small", &method, &at, &json!({})).await;
            assert_eq!(
                (refused.status.as_u16(), &refused.body["code"]),
                (403, &"forbidden".into()),
                "{what}"
            );

            let request = Request::builder().method(method.as_str()).uri(&at);
            let peer = Peer::at([127, 0, 0, 1].into()).with_certificate(None);
            let request = request.extension(peer).body(Body::empty()).expect("a request");
            let refused = site.router.clone().oneshot(request).await.expect("an answer");
            assert_eq!(refused.status(), 401, "{what}");
            let body = refused.into_body().collect().await.expect("a body").to_bytes();
            let body: Value = serde_json::from_slice(&body).expect("a problem");
            assert_eq!(body["code"], "certificate_foreign", "{what}");
        }
    }
    assert!(asked > 80, "only {asked} routes were asked");
    site.as_token(SECRET, "DELETE", "/v1/tokens/small", &json!({}))
        .await
        .ok();
    let revoked = site.as_token("onward_small", "GET", "/v1/kv", &json!({})).await;
    revoked.problem(401, "token_secret_unknown", &["revoked"]);
    for path in open {
        site.get(path).await.ok();
    }
}

/// Gives the server the keys of a cluster; their vault.
pub(super) fn give_keys(site: &mut Site) -> Vault {
    let keys = Keys::new().expect("can be made");
    site.dependencies.keys = Some(KeyRing::fixed(keys.clone()).expect("are whole"));
    site.router = router(site.dependencies.clone());
    keys.vault()
}

#[tokio::test]
async fn the_pass_of_a_member_opens_what_it_asks_for_and_nothing_else() {
    let mut site = Site::closed().await;
    let vault = give_keys(&mut site);
    let pass = format!("Member {}", vault.pass("/v1/cluster"));
    let ask = async |method: &str, path: &str, pass: &str| {
        let answer = site.raw(method, path, &[("authorization", pass)], "").await;
        answer.status().as_u16()
    };
    assert_eq!(ask("GET", "/v1/cluster?tasks=own", &pass).await, 200);
    assert_eq!(ask("GET", "/v1/kv", &pass).await, 401);
    assert_eq!(ask("DELETE", "/v1/cluster", &pass).await, 405);
    assert_eq!(ask("GET", "/v1/cluster", "Member 00").await, 401);
    let write = format!("Member {}", vault.pass("/v1/kv/a"));
    assert_eq!(ask("DELETE", "/v1/kv/a", &write).await, 401);
}

#[tokio::test]
async fn before_access_is_required_only_the_owner_of_the_server_prepares_for_it() {
    let mut site = Site::new();
    site.raise_feature_level().await;
    give_keys(&mut site);
    let ask = async |peer: Peer, method: &str, path: &str, body: &Value| {
        let request = Request::builder().method(method).uri(path).extension(peer);
        let request = request.header("content-type", "application/json");
        let request = request.body(Body::from(body.to_string())).expect("a request");
        site.router
            .clone()
            .oneshot(request)
            .await
            .expect("an answer")
            .status()
    };
    let remote = || Peer::at([10, 0, 0, 9].into());
    let invite = json!({"hash": "00".repeat(32), "valid_ms": 60_000});
    let token = json!({"name": "ann", "hash": "01".repeat(32), "roles": ["admin"]});
    let role = json!({"rules": ["write *"]});
    for (method, path, body) in [
        ("POST", "/v1/cluster/invitations", &invite),
        ("POST", "/v1/tokens", &token),
        ("PUT", "/v1/roles/all", &role),
        (
            "POST",
            "/v1/batch",
            &json!({"commands": [{"token_create": token}]}),
        ),
        ("POST", "/v1/access/require", &Value::Null),
    ] {
        assert_eq!(ask(remote(), method, path, body).await, 403, "{path}");
    }
    let pair = json!({"value": "a"});
    assert_eq!(ask(remote(), "PUT", "/v1/kv/a", &pair).await, 200);
    assert_eq!(
        ask(Peer::local(0), "POST", "/v1/cluster/invitations", &invite).await,
        200
    );
}

#[tokio::test]
async fn a_certificate_signs_in_as_the_token_of_its_name_and_the_owner_of_the_server_needs_none() {
    let site = Site::closed().await;
    let ask = async |peer: Peer| {
        let request = Request::builder().uri("/v1/whoami").extension(peer);
        let request = request.body(Body::empty()).expect("a request");
        let answer = site.router.clone().oneshot(request).await.expect("an answer");
        let body = answer.into_body().collect().await.expect("a body").to_bytes();
        serde_json::from_slice::<Value>(&body).expect("JSON")
    };
    let remote = || Peer::at([10, 0, 0, 9].into());
    let certified = |name: &str| {
        let name = name.to_owned();
        remote().with_certificate(Some(onward_access::ClientCertificate { name, issued_s: 0 }))
    };
    let root = ask(certified("root")).await;
    assert_eq!(
        (&root["token"]["name"], &root["rules"]),
        (&"root".into(), &json!(["read,write *"]))
    );
    let nobody = ask(certified("nobody")).await;
    assert_eq!(nobody["code"], "token_unknown");
    let owner = ask(Peer::local(0)).await;
    assert_eq!(
        (&owner["token"], &owner["rules"]),
        (&Value::Null, &json!(["read,write *"]))
    );
}

/// Whatever a reader of `a/` asks for, nothing of `b/` is in the answer.
#[tokio::test]
async fn a_reader_sees_nothing_else_by_any_road() {
    let site = Site::new();
    site.put("a/1", "mine").await;
    site.put("b/1", "hidden").await;
    site.token("root", SECRET, "admin").await;
    site.propose(json!({"Access": "Require"})).await;
    site.dependencies.required.set(true);
    site.role("readers", &["read kv/a/*"]).await;
    site.token("reader", "onward_reader", "readers").await;
    let reads = async |path: &str| site.as_token("onward_reader", "GET", path, &json!({})).await;
    for path in [
        "/v1/kv?prefix=",
        "/v1/kv?prefix=b",
        "/v1/kv?at=2",
        "/v1/journal",
        "/v1/journal?newest=true",
        "/v1/diff?from=0",
        "/v1/diff?from=1&to=2",
        "/v1/export",
        "/v1/export?at=2",
    ] {
        let answer = reads(path).await.ok().to_string();
        assert!(
            !answer.contains("b/1") && !answer.contains("hidden"),
            "{path}: {answer}"
        );
    }
    for path in ["/v1/kv?prefix=", "/v1/journal", "/v1/diff?from=0", "/v1/export"] {
        let answer = reads(path).await.ok().to_string();
        assert!(answer.contains("a/1"), "{path}: {answer}");
    }
    for path in [
        "/v1/kv/b/1",
        "/v1/kv/b%2F1",
        "/v1/why?object=kv/b/1",
        "/v1/kv/b/1?at=2",
    ] {
        reads(path).await.problem(403, "forbidden", &["reader", "kv/b/1"]);
    }
    let posts = async |path: &str, body: Value| site.as_token("onward_reader", "POST", path, &body).await;
    let pair = json!({"kind": "kv", "key": "b/1", "value": "x"});
    let plan = posts("/v1/plan", json!({"objects": [pair]})).await;
    plan.problem(403, "forbidden", &["kv/b/1"]);
    let txn = json!({"then": [{"get": {"key": "b/1"}}]});
    posts("/v1/kv/txn", txn)
        .await
        .problem(403, "forbidden", &["read kv/b/1"]);
    let compare = json!({"compare": [{"key": "b/1", "value": "hidden"}]});
    posts("/v1/kv/txn", compare)
        .await
        .problem(403, "forbidden", &["read kv/b/1"]);
    for stream in ["/v1/events?after=0", "/v1/kv/watch?after=0"] {
        let bearer = [("authorization", "Bearer onward_reader")];
        let mut body = site.raw("GET", stream, &bearer, "").await.into_body();
        let first = body.frame().await.expect("a message").expect("bytes");
        let text = String::from_utf8_lossy(first.data_ref().expect("data")).into_owned();
        assert!(text.contains("a/1") && !text.contains("b/1"), "{stream}: {text}");
    }
}

#[tokio::test]
async fn the_journal_names_who_signed_in_and_a_client_adds_a_note() {
    let site = Site::closed().await;
    let bearer = format!("Bearer {SECRET}");
    let headers = [
        ("authorization", bearer.as_str()),
        ("onward-actor", "cli:alice@rack-1"),
    ];
    site.send("PUT", "/v1/kv/a", &headers, "1").await.ok();
    let journal = site
        .as_token(SECRET, "GET", "/v1/journal?newest=true&limit=1", &json!({}))
        .await
        .ok();
    assert_eq!(journal["items"][0]["actor"], "token:root (cli:alice@rack-1)");
}

#[tokio::test]
async fn the_answer_to_another_token_is_not_told() {
    let site = Site::closed().await;
    site.propose(json!({"System": {"RaiseFeatureLevel": {"level": 4}}}))
        .await;
    site.role("writers", &["read,write kv/a/*"]).await;
    site.token("writer", "onward_writer", "writers").await;
    let key = Uuid::now_v7().to_string();
    let apply = async |secret: &str, name: &str| {
        let bearer = format!("Bearer {secret}");
        let headers = [
            ("authorization", bearer.as_str()),
            ("idempotency-key", key.as_str()),
        ];
        let pair = json!({"kind": "kv", "key": name, "value": "1"});
        site.json_with("POST", "/v1/apply", &headers, &json!({"objects": [pair]}))
            .await
    };
    let first = apply(SECRET, "b/1").await.ok();
    assert_eq!(apply(SECRET, "b/2").await.ok()["revision"], first["revision"]);
    let refused = apply("onward_writer", "a/1").await;
    refused.problem(422, "idempotency_key_reused", &["a different command"]);
}

/// Even to the same command: the first answer may have what only the first token may read.
#[tokio::test]
async fn an_idempotency_key_is_that_of_one_token() {
    let site = Site::closed().await;
    site.raise_feature_level().await;
    site.role("writers", &["read,write kv/a/*"]).await;
    site.token("writer", "onward_writer", "writers").await;
    let key = Uuid::now_v7().to_string();
    let read = async |secret: &str| {
        let bearer = format!("Bearer {secret}");
        let headers = [
            ("authorization", bearer.as_str()),
            ("idempotency-key", key.as_str()),
        ];
        let txn = json!({"then": [{"get": {"key": "a/1"}}]});
        site.json_with("POST", "/v1/kv/txn", &headers, &txn).await
    };
    let first = read(SECRET).await.ok();
    assert_eq!(read(SECRET).await.ok(), first);
    read("onward_writer")
        .await
        .problem(422, "idempotency_key_reused", &["a different command"]);
}

/// A node remembers whom it admitted. The metrics are a route that nothing but the gate guards.
#[tokio::test]
async fn one_who_was_admitted_is_refused_once_the_token_allows_less() {
    let site = Site::closed().await;
    site.role("watch", &["read cluster"]).await;
    let hash = hash("onward_brief").to_vec();
    let token = json!({"name": "brief", "hash": hash, "roles": ["watch"], "expires": 1000});
    site.propose(json!({"Access": {"CreateToken": token}})).await;
    site.token("watcher", "onward_watcher", "watch").await;
    let statuses = async |name: &str, path: &str| {
        let bearer = format!("Bearer onward_{name}");
        let ask = async || {
            site.raw("GET", path, &[("authorization", &bearer)], "")
                .await
                .status()
                .as_u16()
        };
        [ask().await, ask().await]
    };
    assert_eq!(statuses("brief", "/metrics").await, [200; 2]);
    assert_eq!(statuses("brief", "/v1/cluster/backups").await, [403; 2]);
    site.node.set_now(Millis(1000));
    assert_eq!(statuses("brief", "/metrics").await, [401; 2], "it has ended");
    assert_eq!(statuses("watcher", "/metrics").await, [200; 2]);
    site.role("watch", &[]).await;
    assert_eq!(statuses("watcher", "/metrics").await, [403; 2]);
    site.propose(json!({"Access": {"RevokeToken": {"name": "watcher"}}}))
        .await;
    assert_eq!(statuses("watcher", "/metrics").await, [401; 2]);
}

/// Its own node is asked again and again: a token that another node has just made is found, and one that ends, ends streams.
#[tokio::test]
async fn a_revoked_token_ends_its_streams() {
    let site = Site::closed().await;
    site.token("watcher", "onward_watcher", "reader").await;
    let bearer = [("authorization", "Bearer onward_watcher")];
    let mut body = site.raw("GET", "/v1/kv/watch", &bearer, "").await.into_body();
    site.propose(json!({"Access": {"RevokeToken": {"name": "watcher"}}}))
        .await;
    assert!(body.frame().await.is_none(), "the stream ends");
}

#[tokio::test]
async fn a_stream_does_not_pass_to_a_new_token_of_the_same_name() {
    let site = Site::closed().await;
    site.token("watcher", "onward_stolen", "reader").await;
    let bearer = [("authorization", "Bearer onward_stolen")];
    let mut body = site.raw("GET", "/v1/kv/watch", &bearer, "").await.into_body();
    let successor = json!({"name": "watcher", "hash": hash("onward_new").to_vec(), "roles": ["reader"]});
    let commands =
        json!([{"Access": {"RevokeToken": {"name": "watcher"}}}, {"Access": {"CreateToken": successor}}]);
    site.propose(json!({"Batch": commands})).await;
    assert!(body.frame().await.is_none(), "the stream ends");
}

#[tokio::test(start_paused = true)]
async fn tokens_show_when_they_were_last_used() {
    const HOUR: u64 = 3_600_000;
    let site = Site::closed().await;
    site.raise_feature_level().await;
    site.node.set_now(Millis(5 * HOUR + 7));
    let end = json!({"name": "lost", "hash": hash("onward_lost").to_vec(), "roles": ["reader"], "expires": 6 * HOUR});
    site.propose(json!({"Access": {"CreateToken": end}})).await;
    let ask = async |secret: &str, path: &str| site.as_token(secret, "GET", path, &json!({})).await;
    let lost = async || ask(SECRET, "/v1/tokens/lost").await.ok();
    assert_eq!(
        (&lost().await["last_used"], &lost().await["expired"]),
        (&Value::Null, &Value::Null)
    );
    for _ in 0..9 {
        ask("onward_lost", "/v1/kv").await.ok();
    }
    ask("onward_lost", "/v1/tokens")
        .await
        .problem(403, "forbidden", &[]);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(lost().await["last_used"], "1970-01-01T05:00:00Z");

    site.node.set_now(Millis(7 * HOUR));
    ask("onward_lost", "/v1/kv")
        .await
        .problem(401, "token_expired", &[]);
    tokio::time::sleep(Duration::from_secs(2)).await;
    let tokens = ask(SECRET, "/v1/tokens").await.ok();
    let token = &tokens["items"][0];
    assert_eq!(
        (&token["last_used"], &token["expired"]),
        (&json!("1970-01-01T07:00:00Z"), &json!(true))
    );
    // All of that took one entry an hour.
    let journal = ask(SECRET, "/v1/journal?area=access").await.ok();
    let events = journal["items"].as_array().expect("entries").iter();
    let uses: Vec<_> = events
        .filter(|entry| entry["events"][0]["event"] == "tokens_used")
        .collect();
    assert_eq!(uses.len(), 2, "{uses:?}");
    assert_eq!(uses[0]["events"][0]["names"], json!(["lost", "root"]));
}

/// Its users will notice the expiry; callers who may not see tokens get no alarm.
#[tokio::test(start_paused = true)]
async fn a_token_that_ends_while_it_is_used_is_an_alarm() {
    const DAY: u64 = 24 * 3_600_000;
    let site = Site::closed().await;
    site.raise_feature_level().await;
    site.token("watcher", "onward_watcher", "reader").await;
    for (name, expires) in [("ci", 60), ("short", 20), ("idle", 60)] {
        let hash = hash(&format!("onward_{name}")).to_vec();
        let token = json!({"name": name, "hash": hash, "roles": ["reader"], "expires": expires * DAY});
        site.propose(json!({"Access": {"CreateToken": token}})).await;
    }
    let alarms = async |secret: &str, day: u64| {
        site.node.set_now(Millis(day * DAY));
        let status = site.as_token(secret, "GET", "/v1/cluster", &json!({})).await.ok();
        let alarms = status["alarms"].as_array().expect("a list").clone();
        alarms
            .iter()
            .map(|alarm| alarm.as_str().expect("text").to_owned())
            .collect::<Vec<_>>()
    };
    for (day, names) in [(19, ["ci", "short"]), (50, ["ci", "ci"])] {
        site.node.set_now(Millis(day * DAY));
        for name in names {
            let secret = format!("onward_{name}");
            site.as_token(&secret, "GET", "/v1/kv", &json!({})).await.ok();
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
        if day == 19 {
            assert_eq!(
                alarms(SECRET, day).await,
                Vec::<String>::new(),
                "it was made for a short time"
            );
        }
    }
    let said = "tokens in use have expired or expire soon: `ci` expires in 10 days; create new ones \
                with `onward token create`";
    assert_eq!(alarms(SECRET, 50).await, [said]);
    assert_eq!(alarms("onward_watcher", 50).await, Vec::<String>::new());
}

#[test]
fn each_closed_route_says_what_it_needs() {
    let document = routes().openapi();
    let mut needs = BTreeSet::new();
    for methods in document["paths"].as_object().expect("paths").values() {
        for operation in methods.as_object().expect("methods").values() {
            needs.insert(
                operation["x-onward-needs"]
                    .as_str()
                    .unwrap_or("nothing")
                    .to_owned(),
            );
        }
    }
    for expected in ["nothing", "read some kv", "write app/NAME", "write cluster"] {
        assert!(needs.contains(expected), "{needs:?}");
    }
}
