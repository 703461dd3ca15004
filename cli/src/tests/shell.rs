//! Behaviour common to all commands: exit codes, an unreachable cluster, completions.

use super::server::{Answer, Server, absent};
use super::{Ran, Setting, against, problem};
use serde_json::json;

fn refused(status: u16, code: &'static str, arguments: &[&str]) -> Ran {
    let server = Server::start(move |_| Some(problem(status, code, "the object and the rule")));
    Setting::of(&server).run(arguments)
}

#[test]
fn exit_codes_tell_apart_what_happened() {
    let (done, _) = against(200, json!({"revision": 7}), &["kv", "put", "k", "v"]);
    assert_eq!(
        (done.code, done.output.as_str(), done.error.as_str()),
        (0, "", "put k at revision 7\n")
    );
    let not_found = refused(404, "not_found", &["kv", "get", "k"]);
    assert_eq!(
        (not_found.code, not_found.error.as_str()),
        (1, "error: the object and the rule\n")
    );
    assert_eq!(
        refused(
            412,
            "kv_revision_mismatch",
            &["kv", "put", "k", "v", "--expect", "3"]
        )
        .code,
        1
    );
    assert_eq!(
        refused(400, "field_invalid", &["machine", "state", "S1", "bogus"]).code,
        2
    );
    assert_eq!(
        Setting::default()
            .run(&["--server", "ftp://x", "kv", "get", "k"])
            .code,
        2
    );
}

#[test]
fn nobody_there_is_unreachable_and_a_lost_answer_is_unknown() {
    let (_taken, server) = absent();
    let nobody = Setting {
        server,
        ..Setting::default()
    };
    assert_eq!(nobody.run(&["--timeout", "300ms", "kv", "put", "k", "v"]).code, 3);

    let no_majority = Server::start(|_| Some(problem(503, "no_leader", "no leader is known")));
    let setting = Setting::of(&no_majority);
    let ran = setting.run(&["--timeout", "300ms", "kv", "put", "k", "v"]);
    assert_eq!(ran.code, 3, "{ran:?}");
    let expected = format!(
        "error: no quorum: {} cannot reach a majority of the servers; see `onward cluster status`\n",
        no_majority.url()
    );
    assert_eq!(ran.error, expected);

    let silent = Server::start(|_| None);
    let setting = Setting::of(&silent);
    let ran = setting.run(&["--timeout", "300ms", "kv", "put", "k", "v"]);
    assert_eq!(ran.code, 4, "{ran:?}");
    let ids: Vec<_> = silent
        .seen()
        .iter()
        .map(|seen| seen.header("idempotency-key").map(str::to_owned))
        .collect();
    assert!(
        ids[0].is_some() && ids.iter().all(|id| *id == ids[0]),
        "one id over all tries: {ids:?}"
    );
    assert!(
        ran.error.contains(ids[0].as_deref().unwrap()),
        "the message names the command id: {ran:?}"
    );
}

#[test]
fn losing_the_cluster_after_an_accepted_request_is_an_unknown_outcome() {
    let server = Server::start(|request| {
        Some(if request.method == "GET" {
            problem(503, "no_leader", "no leader is known")
        } else {
            Answer::json(200, &json!({"revision": 7}))
        })
    });
    let ran = Setting::of(&server).run(&["--timeout", "300ms", "app", "move", "shop", "2"]);
    assert_eq!(ran.code, 4, "{ran:?}");
}

#[test]
fn a_person_is_told_whom_a_command_waits_for() {
    let (_taken, nobody) = absent();
    // Nobody listens, so each ends long before a server would have had its time.
    let run = |animated: bool, arguments: &[&str]| {
        let setting = Setting {
            server: nobody.clone(),
            animated,
            ..Setting::default()
        };
        let ran = setting.run(arguments);
        assert_eq!(ran.code, 3, "{ran:?}");
        ran.error
    };
    let [told, quiet, unread] = std::thread::scope(|scope| {
        let told = scope.spawn(|| run(true, &["kv", "get", "k"]));
        let quiet = scope.spawn(|| run(true, &["kv", "get", "k", "--quiet"]));
        let unread = scope.spawn(|| run(false, &["kv", "get", "k"]));
        [told, quiet, unread].map(|thread| thread.join().expect("it ran"))
    });
    let said = format!("no server is available yet, retrying for up to 2 s: {nobody}: ");
    assert!(told.contains(&said), "{told}");
    for error in [quiet, unread] {
        assert!(
            error.contains("no server available") && !error.contains("retrying"),
            "{error}"
        );
    }
}

#[test]
fn completions_are_of_the_whole_program() {
    for shell in ["bash", "zsh", "fish"] {
        let ran = Setting::default().run(&["completion", shell]);
        assert!(
            ran.code == 0 && ran.output.contains("rollback") && ran.output.contains("onward"),
            "{shell}"
        );
    }
}
