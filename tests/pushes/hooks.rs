//! Repositories on git servers: hooks, polls, and the state of commits.
//!
//! The hooks have the headers and the fields that each server's manual lists for its events.

use super::{Clone, is_gone, page, shows};
use crate::https::self_signed;
use crate::running::{json, told};
use crate::support::command::{run, said};
use crate::support::{Cluster, Process, eventually};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

const SENDERS: [&str; 4] = ["github", "gitea", "forgejo", "gitlab"];

/// Sends a hook, and returns the status and the body of the answer.
fn send(
    cluster: &Cluster,
    secret: &str,
    (sender, id): (&str, &str),
    event: &str,
    body: &Value,
) -> (u16, Value) {
    let mut request = cluster
        .http
        .post(format!("{}/v1/apps/shop/hook", cluster.nodes[0].http));
    // GitHub's default is a form.
    request = match sender {
        "github" => {
            let field = String::from_iter(body.to_string().bytes().map(|byte| {
                if byte == b' ' {
                    "+".to_owned()
                } else {
                    format!("%{byte:02X}")
                }
            }));
            request
                .header("Content-Type", "application/x-www-form-urlencoded")
                .body(format!("payload={field}"))
        }
        _ => request.json(body),
    };
    let sent = request
        .try_clone()
        .expect("no stream")
        .build()
        .expect("a request");
    let sent = String::from_utf8_lossy(sent.body().and_then(|body| body.as_bytes()).expect("a body"));
    let signed = said(&run(
        Command::new("openssl").args(["dgst", "-sha256", "-r", "-hmac", secret]),
        &sent,
    ));
    let digits = &signed[..64];
    request = match sender {
        "github" => request
            .header("X-GitHub-Event", event)
            .header("X-GitHub-Delivery", id)
            .header("X-Hub-Signature-256", format!("sha256={digits}")),
        "gitlab" => request
            .header("X-Gitlab-Event", event)
            .header("Idempotency-Key", id)
            .header("X-Gitlab-Token", secret),
        _ => request
            .header(format!("x-{sender}-event"), event)
            .header(format!("x-{sender}-delivery"), id)
            .header(format!("x-{sender}-signature"), digits),
    };
    let answer = request.send().expect("an answer");
    (answer.status().as_u16(), answer.json().expect("JSON"))
}

fn pull_request(sender: &str, number: u64, branch: &str, is_open: bool, from: u64) -> (&'static str, Value) {
    let (action, state) = if is_open {
        ("opened", "open")
    } else {
        ("closed", "closed")
    };
    match sender {
        "gitlab" => (
            "Merge Request Hook",
            json!({"object_kind": "merge_request", "project": {"id": 1}, "object_attributes": {
            "iid": number, "title": "a + b", "state": if is_open { "opened" } else { "merged" }, "source_branch": branch, "target_branch": "main",
            "source_project_id": from, "target_project_id": 1}}),
        ),
        _ => (
            "pull_request",
            json!({"action": action, "number": number, "repository": {"id": 1}, "pull_request": {
            "title": "a + b", "state": state, "head": {"ref": branch, "repo": {"id": from}}, "base": {"ref": "main", "repo": {"id": 1}}}}),
        ),
    }
}

#[test]
fn the_hooks_of_all_servers_deploy_once_and_bring_previews_of_pull_requests() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let spec = format!(
        "source: {{repository: {}, ref: main}}\nroutes: [{{host: shop.test}}]\npush: {{deploy: true, poll_s: 0}}\n\
         previews: {{host: '{{branch}}.shop.test', pull_requests: true}}\n",
        clone.path().display()
    );
    told(
        &cluster,
        &format!("app set shop -f {}", cluster.file("shop.yaml", &spec)),
    );
    shows(&cluster, "shop.test", "one -");
    let secret = json(&cluster, "app hook shop")["secret"]
        .as_str()
        .expect("a secret")
        .to_owned();
    clone.git("branch of-a-fork");
    for sender in SENDERS {
        let commit = clone.commit(sender);
        let (event, push) = (
            if sender == "gitlab" { "Push Hook" } else { "push" },
            json!({"ref": "refs/heads/main", "after": commit}),
        );
        assert_eq!(
            send(&cluster, "wrong", (sender, sender), event, &push).1["code"],
            "hook_signature"
        );
        for repeated in [false, true] {
            let (status, answer) = send(&cluster, &secret, (sender, sender), event, &push);
            assert_eq!((status, &answer["repeated"]), (200, &json!(repeated)), "{answer}");
        }
        shows(&cluster, "shop.test", &format!("{sender} -"));

        clone.git(&format!("branch {sender}"));
        let tell = |number, branch: &str, is_open, from| {
            let (event, body) = pull_request(sender, number, branch, is_open, from);
            assert_eq!(
                send(
                    &cluster,
                    &secret,
                    (sender, &format!("{sender} {number} {is_open}")),
                    event,
                    &body
                )
                .0,
                200
            );
        };
        tell(1, "of-a-fork", true, 2);
        tell(2, sender, true, 1);
        tell(3, sender, true, 1);
        // The branch still has an open pull request.
        tell(2, sender, false, 1);
        shows(&cluster, &format!("{sender}.shop.test"), &format!("{sender} -"));
        assert_eq!(
            json(&cluster, "app get shop")["children"],
            json!([format!("shop-{sender}")])
        );
        tell(3, sender, false, 1);
        is_gone(&cluster, &format!("shop-{sender}"));
    }
    let rollouts = json(&cluster, "rollout list shop");
    assert_eq!(
        rollouts["items"].as_array().expect("a list").len(),
        1 + SENDERS.len()
    );
}

#[test]
fn a_repository_is_polled_and_told_how_its_commits_fare() {
    let (clone, server) = (Clone::new(), tempfile::tempdir().expect("a directory"));
    let certificate = self_signed(server.path(), "server", "IP:127.0.0.1");
    let both = [certificate.clone(), certificate.with_extension("key")]
        .map(|file| std::fs::read(file).expect("readable"));
    std::fs::write(server.path().join("both.pem"), both.concat()).expect("writable");
    std::os::unix::fs::symlink(clone.path(), server.path().join("shop")).expect("a link");
    let mut python = Command::new("python3");
    python
        .args(["-c", include_str!("../../apps/runner/git/src/tests/server.py")])
        .arg(server.path())
        .arg("both.pem");
    let mut python = python
        .current_dir(server.path())
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let port = BufReader::new(python.stdout.take().expect("piped"))
        .lines()
        .next()
        .expect("a port")
        .expect("text");
    let python = Process::of(python);
    let logins = server.path().join("logins");
    std::fs::write(&logins, format!("https://me:to%40ken@127.0.0.1:{port}\n")).expect("writable");
    std::fs::set_permissions(&logins, std::fs::Permissions::from_mode(0o600)).expect("ours");
    let cluster = Cluster::start_with(
        1,
        &[
            ("SSL_CERT_FILE", &certificate.to_string_lossy()),
            ("GIT_SSL_CAINFO", &certificate.to_string_lossy()),
            ("no_proxy", "127.0.0.1"),
        ],
    );
    let cluster =
        cluster.restart_with(|text| text.replace("[git]", &format!("[git]\ncredentials_file = {logins:?}")));

    let spec = format!(
        "source: {{repository: 'https://127.0.0.1:{port}/private/shop', ref: main}}\nbuild: '! grep -q broken version'\n\
         routes: [{{host: shop.test}}]\npush: {{deploy: true, poll_s: 1, report: forgejo}}\n"
    );
    told(
        &cluster,
        &format!("app set shop -f {}", cluster.file("shop.yaml", &spec)),
    );
    for (version, state) in [("two", "success"), ("broken", "failure")] {
        let line = format!(
            "/api/v1/repos/private/shop/statuses/{} {state}",
            clone.commit(version)
        );
        eventually(&line, || {
            std::fs::read_to_string(server.path().join("statuses")).is_ok_and(|all| all.contains(&line))
        });
        assert_eq!(page(&cluster, "shop.test"), "two -");
    }
    python.kill();
    eventually("an alarm says so", || {
        json(&cluster, "status")
            .to_string()
            .contains("/private/shop for new commits to deploy")
    });
}
