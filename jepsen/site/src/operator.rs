//! Runs commands as an operator does, and waits for their effects.

use crate::checks::{Check, violation};
use crate::host::{Host, Kind};
use crate::site::{App, Member, Site};
use crate::timeline::Topic;
use anyhow::{Context, ensure};
use onward_jepsen::net::Namespace;
use reqwest::Method;
use serde_json::Value;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// How long anything may take. Faults last a few seconds, so this only tells a hang from a slow machine.
pub const PATIENCE: Duration = Duration::from_secs(150);

/// How a command ended. It has no code if it was killed or timed out.
pub struct Outcome {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Outcome {
    pub fn is_ok(&self) -> bool {
        self.code == Some(0)
    }

    /// Whether the command has told the operator that it had no effect: by its exit code, or in its message.
    pub fn claims_no_change(&self) -> bool {
        self.code == Some(3) || (!self.is_ok() && self.stderr.contains("nothing was changed"))
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_default()
    }
}

pub fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub async fn pause(milliseconds: u64) {
    tokio::time::sleep(Duration::from_millis(milliseconds)).await;
}

/// Runs a program in a network namespace.
pub async fn execute(place: &Namespace, mut command: Command, input: &str, timeout: Duration) -> Outcome {
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let input = input.to_owned();
    let run = async move {
        let mut child = command.kill_on_drop(true).spawn()?;
        // A program need not read its input.
        let _ = child
            .stdin
            .take()
            .expect("piped")
            .write_all(input.as_bytes())
            .await;
        tokio::time::timeout(timeout, child.wait_with_output()).await?
    };
    let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match place.runtime().spawn(run).await.expect("the task does not panic") {
        Ok(output) => Outcome {
            code: output.status.code(),
            stdout: lossy(&output.stdout),
            stderr: lossy(&output.stderr),
        },
        Err(error) => Outcome {
            code: None,
            stdout: String::new(),
            stderr: error.to_string(),
        },
    }
}

impl<'a> Site<'a> {
    /// Runs `onward` on a host without a note in the timeline. Spaces separate the arguments.
    pub async fn quietly(&self, host: &Host<'_>, line: &str, input: &str, timeout: Duration) -> Outcome {
        let mut command = Command::new(&*host.binary.borrow());
        command
            .args(line.split(' '))
            .env(
                "ONWARD_SERVER",
                format!("unix:{}/onward.sock", host.data_dir().display()),
            )
            .env("XDG_CONFIG_HOME", &self.home)
            .env_remove("ONWARD_TOKEN")
            .current_dir(&self.home);
        execute(host.place, command, input, timeout).await
    }

    pub async fn run_on(&self, host: &Host<'_>, line: &str, input: &str) -> Outcome {
        self.timeline
            .note(Topic::Command, format!("host {}: onward {line}", host.number));
        let outcome = self.quietly(host, line, input, PATIENCE).await;
        // JSON is long, and may contain secrets.
        let shown = if line.contains("-o json") {
            ""
        } else {
            &outcome.stdout
        };
        let code = outcome.code.map_or("none".to_owned(), |code| code.to_string());
        self.timeline.note(
            Topic::Command,
            format!("exit code {code}\n{}{shown}", outcome.stderr),
        );
        outcome
    }

    pub async fn run(&self, line: &str) -> Outcome {
        self.run_on(self.any_server(), line, "").await
    }

    /// Runs a command once. It may fail only because of a fault.
    pub async fn attempt(&self, line: &str) -> anyhow::Result<Outcome> {
        self.unless_faultless(line, self.run(line).await)
    }

    pub fn unless_faultless(&self, line: &str, outcome: Outcome) -> anyhow::Result<Outcome> {
        let failure = format!("`{line}` failed without a fault: {}", outcome.stderr.trim());
        ensure!(
            outcome.is_ok() || self.has_fault.get(),
            violation(Check::Effects, failure)
        );
        Ok(outcome)
    }

    /// Repeats a command until it succeeds.
    pub async fn insist(&self, line: &str) -> anyhow::Result<Outcome> {
        let succeeded = async || Some(self.run(line).await).filter(Outcome::is_ok);
        self.wait_for(&format!("`{line}` succeeds"), succeeded).await
    }

    /// Polls until there is a result.
    pub async fn wait_for<T>(
        &self,
        what: &str,
        mut poll: impl AsyncFnMut() -> Option<T>,
    ) -> anyhow::Result<T> {
        let started = Instant::now();
        loop {
            if let Some(found) = poll().await {
                return Ok(found);
            }
            let failure = format!("waited {} s in vain until {what}", PATIENCE.as_secs());
            ensure!(started.elapsed() < PATIENCE, violation(Check::Effects, failure));
            tokio::time::sleep(
                (started.elapsed() / 4).clamp(Duration::from_millis(200), Duration::from_secs(5)),
            )
            .await;
        }
    }

    pub async fn expect(&self, what: &str, mut holds: impl AsyncFnMut() -> bool) -> anyhow::Result<()> {
        self.wait_for(what, async || holds().await.then_some(())).await
    }

    /// Sends a request to a server's socket. Polling with the CLI would take most of the CPU.
    pub async fn request(&self, host: &Host<'_>, method: Method, path: &str) -> anyhow::Result<Value> {
        let request = host.api.request(method, format!("http://localhost/v1/{path}"));
        Ok(request.send().await?.error_for_status()?.json().await?)
    }

    pub async fn try_query(&self, host: &Host<'_>, path: &str) -> Option<Value> {
        self.request(host, Method::GET, path).await.ok()
    }

    pub async fn query(&self, path: &str) -> anyhow::Result<Value> {
        let response = async || self.try_query(self.any_server(), path).await;
        self.wait_for(&format!("/v1/{path} responds"), response).await
    }

    /// The member or the agent that runs on a host, as the cluster lists it.
    pub async fn listed(&self, host: &Host<'_>) -> anyhow::Result<Option<Value>> {
        Ok(if host.kind == Kind::Server {
            let status = self.query("cluster").await?;
            let is_there =
                |member: &&Value| text(&member["peer_address"]).starts_with(&format!("{}:", host.ip));
            items(&status["members"]).iter().rfind(is_there).cloned()
        } else {
            let list = self.query("nodes").await?;
            let is_there = |node: &&Value| node["agent"]["name"] == format!("agent{}", host.number);
            items(&list["nodes"]).iter().rfind(is_there).cloned()
        })
    }

    pub async fn node_id(&self, host: &Host<'_>) -> anyhow::Result<Option<u64>> {
        let listed = self.listed(host).await?;
        Ok(listed.and_then(|it| it["id"].as_u64().or(it["node"].as_u64())))
    }

    pub async fn id_of(&self, host: &Host<'_>) -> anyhow::Result<u64> {
        let id = self.node_id(host).await?;
        id.with_context(|| format!("host {} is not in the cluster", host.number))
    }

    /// The members of an app's database whose role begins with `role`.
    pub async fn members(&self, app: &App, role: &str) -> anyhow::Result<Vec<Member>> {
        let listed = self.query(&format!("addons?app={}", app.name)).await?;
        let mut found = Vec::new();
        for member in items(&listed["addons"][0]["members"]) {
            if text(&member["role"]).starts_with(role) {
                let name = text(&member["name"]);
                let host = self.host_of(&name).await.map(|host| host.number);
                found.push(Member { name, host });
            }
        }
        Ok(found)
    }

    pub async fn host_of(&self, app: &str) -> Option<&Host<'a>> {
        let found = self.try_query(self.any_server(), &format!("apps/{app}")).await?;
        let path = text(&found["data"]["path"]);
        self.nodes()
            .into_iter()
            .find(|host| std::path::Path::new(&path).starts_with(&host.disk))
    }

    /// The host that has an app's current data.
    pub async fn home_of(&self, app: &App) -> anyhow::Result<&Host<'a>> {
        let find = async || self.host_of(&app.holder()).await;
        self.wait_for(&format!("app `{}` has data", app.holder()), find)
            .await
    }
}
