//! A token that is revoked writes nothing from that revision on, on no node and under no leader.

use crate::support::{ONWARD, Process, TIMEOUT, eventually, http_builder, signal};
use nix::sys::signal::Signal;
use onward_api::client::{hash_digits, new_secret};
use reqwest::blocking::{Client, Response};
use reqwest::{Certificate, Method};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

/// A cluster of `onward dev --secure`.
struct Secure {
    http: Client,
    /// The URL and the process of each node.
    nodes: Vec<(String, u32)>,
    token: String,
}

impl Secure {
    fn ask(&self, node: usize, token: &str, method: Method, path: &str, body: &Value) -> Option<Response> {
        let url = format!("{}{path}", self.nodes[node % self.nodes.len()].0);
        let request = self.http.request(method, url).bearer_auth(token);
        request.json(body).send().ok()
    }

    /// Asks one node after another as the administrator until one answers.
    fn manage(&self, method: &Method, path: &str, body: &Value) -> Value {
        let began = Instant::now();
        for node in 0.. {
            assert!(began.elapsed() < TIMEOUT, "{method} {path} has no answer");
            let answer = self.ask(node, &self.token, method.clone(), path, body);
            if let Some(answer) = answer.filter(|answer| answer.status() == 200) {
                return answer.json().expect("JSON");
            }
        }
        unreachable!("a node was asked")
    }

    /// Writes through all nodes until the token is refused.
    fn write(&self, first: usize, token: &str, written: &AtomicU64) {
        let began = Instant::now();
        for turn in first.. {
            assert!(began.elapsed() < TIMEOUT, "the token still writes");
            let path = format!("/v1/kv/revoked/{first}");
            let Some(answer) = self.ask(turn, token, Method::PUT, &path, &json!({"value": "1"})) else {
                continue;
            };
            match answer.status().as_u16() {
                200 => {
                    let answer: Value = answer.json().expect("JSON");
                    written.fetch_max(answer["revision"].as_u64().expect("a revision"), Relaxed);
                }
                401 => return,
                // No leader, or the outcome is unknown.
                503 | 504 => {}
                status => panic!("{status}: {:?}", answer.text()),
            }
        }
    }
}

#[test]
fn nothing_is_written_after_a_revocation_while_the_leader_dies() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut dev = Command::new(ONWARD)
        .args([
            "dev",
            "--json",
            "--nodes",
            "3",
            "--base-port",
            "0",
            "--secure",
            "--dir",
        ])
        .arg(dir.path())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut line = String::new();
    let output = dev.stdout.take().expect("piped");
    BufReader::new(output).read_line(&mut line).expect("one line");
    let _dev = Process::of(dev);
    let announced: Value = serde_json::from_str(&line).expect("JSON");
    let file =
        |name: &str| std::fs::read_to_string(announced[name].as_str().expect("a path")).expect("readable");
    let authority = Certificate::from_pem(file("ca_file").as_bytes()).expect("a certificate");
    let nodes = announced["nodes"].as_array().expect("nodes").iter();
    let cluster = Secure {
        http: http_builder()
            .tls_certs_only([authority])
            .build()
            .expect("a client"),
        nodes: nodes
            .map(|node| {
                let url = node["http"].as_str().expect("a URL").to_owned();
                (url, node["pid"].as_u64().expect("a process") as u32)
            })
            .collect(),
        token: file("token_file").trim().to_owned(),
    };

    let secret = new_secret();
    let token = json!({"name": "writer", "hash": hash_digits(&secret), "roles": ["developer"]});
    cluster.manage(&Method::POST, "/v1/tokens", &token);
    let written = AtomicU64::new(0);
    let revoked = std::thread::scope(|threads| {
        for first in 0..6 {
            let (cluster, secret, written) = (&cluster, &secret, &written);
            threads.spawn(move || cluster.write(first, secret, written));
        }
        let begun = written.load(Relaxed);
        eventually("all write", || written.load(Relaxed) > begun + 100);
        let status = cluster.manage(&Method::GET, "/v1/cluster", &json!({}));
        let leader = status["leader"].as_u64().expect("a leader") as usize;
        signal(cluster.nodes[leader - 1].1, Signal::SIGKILL);
        let revoked = cluster.manage(&Method::DELETE, "/v1/tokens/writer", &json!({}));
        revoked["revision"].as_u64().expect("a revision")
    });
    let last = written.load(Relaxed);
    assert!(
        last < revoked,
        "a write was acknowledged at {last}, after the revocation at {revoked}"
    );
    let path = format!("/v1/journal?after={revoked}&actor=token:writer");
    let after = cluster.manage(&Method::GET, &path, &json!({}));
    assert_eq!(after["items"], json!([]));
}
