//! Single-instance and ordinary apps run on agents, while clients restart them.
//!
//! The evidence does not depend on what Onward reports: every process of an app appends heartbeats to a shared file for
//! as long as it is alive.

use super::deploy::git;
use super::{Demand, Evidence, Script, Seat, Workload, asked};
use crate::checker::agents::{self, App, Heartbeat, Instance, Observation, Process};
use crate::client::{Answer, Client, Level};
use crate::verdict::Verdict;
use anyhow::{Context, bail, ensure};
use futures::future::BoxFuture;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use uuid::Uuid;

const AGENTS: u64 = 3;
const SINGLE_APPS: [&str; 3] = ["single-0", "single-1", "single-2"];
const ORDINARY_APPS: [&str; 2] = ["web-0", "web-1"];
/// How long the cluster may take to reach the desired state.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// A process counts as alive if it writes a heartbeat within this time.
const ALIVE_WINDOW: Duration = Duration::from_secs(1);

/// The files in the run's directory with the apps' heartbeats and with the last observation.
const HEARTBEATS: &str = "heartbeats";
const OBSERVATION: &str = "observation.json";

/// Writes a heartbeat at least every 100 ms. It ignores SIGTERM, so that it runs for as long as Onward allows.
const SOURCE: &str = r#"import os, select, signal, socket, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
heartbeats = os.open(os.environ['HEARTBEATS'], os.O_WRONLY | os.O_APPEND)
server = socket.create_server((os.environ['HOST'], int(os.environ['PORT'])))
while True:
    now_ms = time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000000
    os.write(heartbeats, f"{os.environ['ONWARD_INSTANCE']} {os.getpid()} {now_ms}\n".encode())
    if select.select([server], [], [], 0.1)[0]:
        server.accept()[0].close()
"#;

pub(super) struct Agents {
    dir: PathBuf,
}

fn apps() -> impl Iterator<Item = &'static str> {
    SINGLE_APPS.into_iter().chain(ORDINARY_APPS)
}

impl Agents {
    pub(super) fn new(dir: &Path) -> Self {
        Agents { dir: dir.to_owned() }
    }

    /// Creates the apps' repository and the heartbeat file, unless an earlier attempt did.
    fn create_files(&self, repository: &Path) -> anyhow::Result<()> {
        let heartbeats = self.dir.join(HEARTBEATS);
        if heartbeats.exists() {
            return Ok(());
        }
        fs::create_dir_all(repository)?;
        fs::write(repository.join("app.py"), SOURCE)?;
        git(repository, &["init", "--quiet", "--initial-branch=main"])?;
        git(repository, &["add", "."])?;
        git(repository, &["commit", "--quiet", "-m", "Add the app"])?;
        // Apps may run as another user.
        Ok(File::create(heartbeats)?.set_permissions(Permissions::from_mode(0o666))?)
    }

    fn heartbeats(&self) -> anyhow::Result<Vec<Heartbeat>> {
        let text = fs::read_to_string(self.dir.join(HEARTBEATS)).context("cannot read the heartbeats")?;
        // The last line may still be incomplete.
        let lines = text
            .split_inclusive('\n')
            .filter_map(|line| line.strip_suffix('\n'));
        lines
            .map(|line| parse_heartbeat(line).with_context(|| format!("invalid heartbeat `{line}`")))
            .collect()
    }

    async fn observe(&self, client: &Client) -> anyhow::Result<Observation> {
        let mut observation = Observation::default();
        let earlier = self.heartbeats()?.len();
        tokio::time::sleep(ALIVE_WINDOW).await;
        let recent = self.heartbeats()?.into_iter().skip(earlier);
        observation.alive = recent.map(|heartbeat| heartbeat.process).collect();
        let nodes = read(client, "/v1/nodes").await?;
        for node in nodes["nodes"].as_array().into_iter().flatten() {
            if let Some((id, state)) = node["node"].as_u64().zip(node["agent"]["state"].as_str()) {
                observation.agents.insert(id, state.to_owned());
            }
        }
        for name in apps() {
            let app = read(client, &format!("/v1/apps/{name}")).await?;
            let serving = &app["serving"];
            let active = &serving["active"];
            let active = active["instance"].as_u64().zip(active["node"].as_u64());
            let app = App {
                rollout: serving["rollout"].as_u64(),
                active: active.map(|(number, node)| Instance {
                    app: name.to_owned(),
                    number,
                    node,
                }),
                live: serving["live"].as_u64().unwrap_or_default(),
            };
            observation.apps.insert(name.to_owned(), app);
        }
        Ok(observation)
    }

    /// Returns the first observation of the desired state, or the last observation before the timeout.
    async fn wait_for_convergence(&self, client: &mut Client) -> anyhow::Result<Observation> {
        let deadline = Instant::now() + CONVERGENCE_TIMEOUT;
        loop {
            let observed = self.observe(client).await;
            let has_converged = |observation| agents::convergence(observation, AGENTS).violations.is_empty();
            if observed.as_ref().is_ok_and(has_converged) || Instant::now() > deadline {
                return observed;
            }
            client.move_on();
        }
    }
}

async fn read(client: &Client, path: &str) -> anyhow::Result<Value> {
    let answer = client.get(path, Level::Linearizable).send().await;
    match answer.error {
        None => Ok(answer.body),
        Some(error) => bail!("cannot read `{path}`: {error}"),
    }
}

/// Parses `CLUSTER/NODE/APP/RELEASE/INSTANCE@REVISION PID TIME`.
fn parse_heartbeat(line: &str) -> Option<Heartbeat> {
    let fields: Vec<&str> = line.split(['/', '@', ' ']).collect();
    let [_, node, app, _, number, _, pid, at_ms] = fields[..] else {
        return None;
    };
    let instance = Instance {
        app: app.to_owned(),
        number: number.parse().ok()?,
        node: node.parse().ok()?,
    };
    Some(Heartbeat {
        process: Process {
            instance,
            pid: pid.parse().ok()?,
        },
        at_ms: at_ms.parse().ok()?,
    })
}

/// The revisions of the assignments in an agent's log, in order.
fn accepted_revisions(log: &str) -> anyhow::Result<Vec<u64>> {
    let records = log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    records
        .filter(|record| record["fields"]["message"] == "assignment accepted")
        .map(|record| {
            let revision = record["fields"]["revision"]
                .as_str()
                .and_then(|text| text.parse().ok());
            revision.with_context(|| format!("invalid revision in {record}"))
        })
        .collect()
}

impl Workload for Agents {
    fn name(&self) -> &'static str {
        "agents"
    }

    fn kinds(&self) -> &'static [&'static str] {
        &["restart", "read"]
    }

    fn operations_per_second(&self) -> f64 {
        5.0
    }

    fn agents(&self) -> u64 {
        AGENTS
    }

    fn final_reads(&self) -> &'static [&'static str] {
        &["/v1/apps", "/v1/instances"]
    }

    fn setup<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let repository = self.dir.join("app.git");
            self.create_files(&repository)?;
            for name in apps() {
                let spec = json!({
                    "source": {"repository": repository, "ref": "main"},
                    "run": "exec python3 app.py",
                    "protocol": "tcp",
                    "single": SINGLE_APPS.contains(&name),
                    "env": {"HEARTBEATS": self.dir.join(HEARTBEATS)},
                    "health": {"interval_ms": 100},
                    "stop_grace_ms": 500,
                    "drain_ms": 200,
                });
                let path = format!("/v1/apps/{name}");
                let deploy = format!("{path}/deploy");
                for (method, path, body) in [(Method::PUT, path, spec), (Method::POST, deploy, json!({}))] {
                    let answer = client
                        .write(method, &path, Uuid::now_v7())
                        .json(&body)
                        .send()
                        .await;
                    ensure!(answer.is_ok(), "`{path}`: {}", answer.error.unwrap_or_default());
                }
            }
            let observation = self.wait_for_convergence(client).await?;
            match agents::convergence(&observation, AGENTS).violations.first() {
                Some(violation) => bail!("the apps did not start: {}", violation.summary),
                None => Ok(()),
            }
        })
    }

    fn finish<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let observation = self.wait_for_convergence(client).await?;
            Ok(fs::write(
                self.dir.join(OBSERVATION),
                serde_json::to_vec_pretty(&observation)?,
            )?)
        })
    }

    fn script(&self, seat: Seat) -> Box<dyn Script> {
        Box::new(Restarts { rng: seat.rng() })
    }

    fn judge(&self, evidence: &Evidence<'_>) -> anyhow::Result<Vec<Verdict>> {
        let mut heartbeats = self.heartbeats()?;
        heartbeats.retain(|heartbeat| SINGLE_APPS.contains(&heartbeat.process.instance.app.as_str()));
        let servers = evidence.finals.nodes.len() as u64;
        let mut accepted = BTreeMap::new();
        for id in servers + 1..=servers + AGENTS {
            let path = self.dir.join(format!("nodes/{id}/onward.log"));
            let log = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
            accepted.insert(id, accepted_revisions(&String::from_utf8_lossy(&log))?);
        }
        let observation = fs::read(self.dir.join(OBSERVATION)).context(OBSERVATION)?;
        let observation = serde_json::from_slice(&observation).context(OBSERVATION)?;
        Ok(vec![
            agents::single(&heartbeats).verdict("single"),
            agents::assignments(&accepted).verdict("assignments"),
            agents::convergence(&observation, AGENTS).verdict("convergence"),
        ])
    }
}

#[derive(Deserialize)]
struct Arguments {
    /// The app's name.
    key: String,
}

struct Restarts {
    rng: ChaCha8Rng,
}

impl Script for Restarts {
    fn next(&mut self) -> Demand {
        let single = json!({"key": SINGLE_APPS.choose(&mut self.rng)});
        let ordinary = json!({"key": ORDINARY_APPS.choose(&mut self.rng)});
        // Single-instance apps restart rarely, so that faults find them running. The other restarts keep the assignments
        // changing.
        match self.rng.random_range(0..100) {
            0..5 => Demand::write("restart", single),
            5..25 => Demand::write("restart", ordinary),
            25..70 => Demand::read("read", single),
            _ => Demand::read("read", ordinary),
        }
    }

    fn invoke<'a>(
        &'a self,
        client: &'a mut Client,
        demand: &'a Demand,
        command: Uuid,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let Arguments { key } = asked(demand);
            let path = format!("/v1/apps/{key}");
            if demand.f == "read" {
                let answer = client.get(&path, Level::Linearizable).send().await;
                return answer.map(|app| app["serving"]["active"]["instance"].clone());
            }
            let request = client.write(Method::POST, &format!("{path}/restart"), command);
            let answer = request.json(&json!({"reason": "test"})).send().await;
            answer.map(|body| body["rollout"].clone())
        })
    }

    fn learn(&mut self, _demand: &Demand, _answer: &Answer) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_and_logs_are_parsed() {
        let Heartbeat { process, at_ms } =
            parse_heartbeat("c/101/single-0/2/5@40 77 9000").expect("it is valid");
        assert_eq!(process.instance.to_string(), "instance 5 of single-0 on node 101");
        assert_eq!((process.pid, at_ms), (77, 9000));
        assert_eq!(parse_heartbeat("c/101/single-0/2/5@40 77"), None);

        let log = r#"{"fields":{"message":"connected","revision":"3"}}
not JSON
{"fields":{"message":"assignment accepted","revision":"12"}}"#;
        assert_eq!(accepted_revisions(log).expect("it is valid"), [12]);
        assert!(accepted_revisions(r#"{"fields":{"message":"assignment accepted"}}"#).is_err());
    }
}
