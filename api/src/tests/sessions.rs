//! Sessions stand in for tokens, and tickets for sessions.

use super::access::{SECRET, give_keys};
use super::{Answered, Site};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use onward_node::Proposer;
use serde_json::{Value, json};
use std::time::Duration;

async fn site() -> Site {
    let mut site = Site::closed().await;
    give_keys(&mut site);
    site.token("ann", "onward_ann", "reader").await;
    site
}

async fn ask(site: &Site, secret: &str, method: &str, path: &str) -> Answered {
    site.send(
        method,
        path,
        &[("authorization", &format!("Bearer {secret}"))],
        "",
    )
    .await
}

fn secret(session: &Value) -> &str {
    session["secret"].as_str().expect("a secret")
}

#[tokio::test(start_paused = true)]
async fn a_session_has_the_rights_of_its_token_and_ends() {
    let site = site().await;
    let session = ask(&site, "onward_ann", "POST", "/v1/sessions").await.ok();
    let session = secret(&session);
    assert_eq!(
        ask(&site, session, "GET", "/v1/whoami").await.ok()["token"]["name"],
        "ann"
    );
    ask(&site, session, "DELETE", "/v1/kv/a")
        .await
        .problem(403, "forbidden", &["`ann`"]);
    for path in ["/v1/sessions", "/v1/tickets"] {
        ask(&site, session, "POST", path)
            .await
            .problem(409, "session_needs_token", &[]);
    }
    let offered = format!("onward, bearer.{}", URL_SAFE_NO_PAD.encode(session));
    site.send("GET", "/v1/whoami", &[("sec-websocket-protocol", &offered)], "")
        .await
        .ok();
    for altered in [
        session.replace(".ann.", ".root."),
        format!("{session}0"),
        "onward_session.".to_owned(),
    ] {
        ask(&site, &altered, "GET", "/v1/whoami")
            .await
            .problem(401, "session_ended", &[]);
    }

    // A later token of the same name is another one.
    ask(&site, SECRET, "DELETE", "/v1/tokens/ann").await.ok();
    site.token("ann", "onward_other", "admin").await;
    ask(&site, session, "GET", "/v1/whoami")
        .await
        .problem(401, "session_ended", &["sign in again"]);

    let session = ask(&site, "onward_other", "POST", "/v1/sessions").await.ok();
    site.node.set_now(site.node.now().plus(12 * 3_600_000));
    ask(&site, secret(&session), "GET", "/v1/whoami")
        .await
        .problem(401, "session_ended", &[]);
}

#[tokio::test]
async fn a_token_ends_on_time_though_nothing_is_written() {
    let site = site().await;
    let ends = site.node.now().plus(60_000);
    let token = json!({"name": "brief", "hash": crate::client::hash("onward_brief").to_vec(), "roles": ["reader"], "expires": ends});
    site.propose(json!({"Access": {"CreateToken": token}})).await;
    ask(&site, "onward_brief", "GET", "/v1/kv").await.ok();
    site.node.set_now(ends);
    ask(&site, "onward_brief", "GET", "/v1/kv")
        .await
        .problem(401, "token_expired", &[]);
}

#[tokio::test(start_paused = true)]
async fn a_ticket_is_good_once_and_for_a_minute() {
    let site = site().await;
    let issue =
        async || json!({"ticket": ask(&site, "onward_ann", "POST", "/v1/tickets").await.ok()["ticket"]});
    let (first, second) = (issue().await, issue().await);
    let redeem = async |ticket| site.json("POST", "/v1/tickets/redeem", ticket).await;
    let session = redeem(&first).await.ok();
    assert_eq!(
        ask(&site, secret(&session), "GET", "/v1/whoami").await.ok()["token"]["name"],
        "ann"
    );
    redeem(&first)
        .await
        .problem(401, "session_ended", &["`onward console`"]);
    tokio::time::advance(Duration::from_secs(60)).await;
    redeem(&second).await.problem(401, "session_ended", &[]);
}
