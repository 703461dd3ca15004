//! `cluster status --wait`.

use super::server::{Answer, Server, absent};
use super::{Setting, problem};
use onward_api_client::wire::members::UnderWay;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicUsize, Ordering};

/// A member with its self-report, if it answers.
fn member(id: u64, said: &Value) -> Value {
    let mut member =
        json!({"id": id, "peer_address": "", "http_url": "http://x", "voter": true, "matched": 90, "lag": 0});
    let fields = member.as_object_mut().expect("an object");
    fields.extend(said.as_object().expect("an object").clone());
    member
}

/// The leader's view of a cluster whose third member reports `third`.
fn led(committed: u64, third: &Value) -> Value {
    let well = json!({"healthy": true, "applied": 95});
    json!({
        "cluster_id": "00000000-0000-0000-0000-000000000001", "node": 2, "role": "leader", "leader": 2, "term": 3,
        "healthy": true, "last_log": committed, "committed": committed, "applied": committed, "snapshot": 0, "first_log": 1,
        "log_time": "2026-01-01T00:00:00Z", "revision": committed, "alarms": ["scheduled backups fail"],
        "members": [member(1, &well), member(2, &well), member(3, third)],
    })
}

/// Gives the answers in order, then repeats the last.
fn answers(all: Vec<Option<Answer>>) -> impl Fn(&super::Request) -> Option<Answer> + Send + 'static {
    let next = AtomicUsize::new(0);
    move |request| {
        if request.target == "/readyz" {
            return Some(Answer::json(200, &json!({})));
        }
        assert!(request.target.contains("view=leader") && request.target.contains("tasks=all"));
        let next = next.fetch_add(1, Ordering::SeqCst).min(all.len() - 1);
        let answer = all[next].as_ref()?;
        Some(Answer {
            body: answer.body.clone(),
            ..*answer
        })
    }
}

#[test]
fn every_member_is_waited_for_whoever_leads_and_whoever_answers() {
    let well = json!({"healthy": true, "applied": 92});
    let mut follower = led(90, &json!({}));
    follower["role"] = json!("follower");
    follower["node"] = json!(1);
    let mut joining = led(90, &json!({"healthy": true, "applied": 90, "voter": false}));
    joining["under_way"] = serde_json::to_value(UnderWay::CatchingUp { node: 3, lag: None }).expect("JSON");
    let seen = |status: &Value| Some(Answer::json(200, status));
    let server = Server::start(answers(vec![
        seen(&led(90, &json!({}))),
        // The server that is asked goes down and comes back; then another one leads.
        None,
        Some(problem(503, "no_leader", "no leader is known")),
        seen(&follower),
        seen(&led(90, &json!({"healthy": false, "applied": 20}))),
        seen(&led(90, &json!({"healthy": true, "applied": 20}))),
        seen(&joining),
        seen(&led(93, &well)),
    ]));
    let (_taken, nobody) = absent();
    let setting = Setting {
        server: format!("{nobody},{}", server.url()),
        animated: true,
        ..Setting::default()
    };
    let ran = setting.run(&["cluster", "status", "--wait"]);
    assert_eq!(ran.code, 0, "{ran:?}");
    for seen in [
        "node 3 is not responding",
        "the leader, node 2, is not responding to node 1",
        "node 3 has lost contact with the leader",
        "node 3 is 70 revisions behind",
        "node 3 is not a voter yet",
        "3 members reachable and up to date",
    ] {
        assert!(ran.error.contains(seen), "{seen}: {ran:?}");
    }
}

#[test]
fn what_a_member_lacks_is_said_in_the_end() {
    let place = json!({"http_url": ""});
    let missing = [
        (json!({}), "node 3 is not responding"),
        (place, "`onward cluster remove 3`"),
        // A leader of an earlier release passes on less.
        (
            json!({"tasks": [{"name": "http", "listens": [], "state": "", "state_ms": 0}], "matched": 80}),
            "10 revisions behind",
        ),
    ];
    for (third, said) in missing {
        let server = Server::start(answers(vec![Some(Answer::json(200, &led(90, &third)))]));
        let ran =
            Setting::of(&server).run(&["cluster", "status", "--wait", "--timeout", "400ms", "-o", "json"]);
        assert_eq!(ran.code, 1, "{ran:?}");
        assert!(ran.error.contains(said), "{said}: {ran:?}");
        let shown: Value = serde_json::from_str(&ran.output).expect("JSON");
        assert_eq!(shown["members"][2]["id"], 3);
    }
    let (_taken, server) = absent();
    let nobody = Setting {
        server,
        ..Setting::default()
    };
    let ran = nobody.run(&["cluster", "status", "--wait", "--timeout", "400ms"]);
    assert_eq!((ran.code, ran.output.as_str()), (3, ""), "{ran:?}");
}
