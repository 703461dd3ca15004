//! The clients, which write numbered records to every kind of store for the whole run.

use crate::checks::{Check, violation};
use crate::host::Host;
use crate::ledger::{Ledger, Records};
use crate::operator::{PATIENCE, items, pause, text};
use crate::outside::ZONE;
use crate::site::Site;
use crate::timeline::Topic;
use anyhow::{Context, bail, ensure};
use serde_json::Value;
use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::sync::Mutex;

const TIMEOUT: Duration = Duration::from_secs(5);

pub struct Store {
    pub name: &'static str,
    kind: Kind,
    pub ledger: RefCell<Ledger>,
    /// Why the last write failed.
    pub error: RefCell<Option<String>>,
    /// How many writes have failed.
    pub failures: Cell<u64>,
}

enum Kind {
    /// An app, through the ingress.
    App(reqwest::Client),
    /// The key-value store, with the last revision that a write returned.
    Keys(Cell<u64>),
    /// Written to Onward, and read from the secondary.
    Zone,
    Zodb(Box<Mutex<(ChildStdin, BufReader<ChildStdout>)>>),
}

impl Store {
    fn new(name: &'static str, kind: Kind) -> Store {
        Store {
            name,
            kind,
            ledger: RefCell::default(),
            error: RefCell::default(),
            failures: Cell::new(0),
        }
    }

    pub fn app(name: &'static str) -> Store {
        let client = onward_jepsen::client::http()
            .timeout(TIMEOUT)
            .pool_max_idle_per_host(0);
        Store::new(name, Kind::App(client.build().expect("the settings are valid")))
    }

    pub fn keys() -> Store {
        Store::new("kv", Kind::Keys(Cell::new(0)))
    }

    pub fn zone() -> Store {
        Store::new("zone", Kind::Zone)
    }

    pub fn zodb(python: &Path, servers: &[IpAddr], log: &Path) -> anyhow::Result<Store> {
        let mut child = Command::new(python)
            .args(["-c", include_str!("../programs/zodb_client.py")])
            .args(servers.iter().map(IpAddr::to_string))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(std::fs::File::create(log)?)
            .spawn()
            .with_context(|| format!("cannot run {}", python.display()))?;
        let pipes = (
            child.stdin.take().expect("piped"),
            BufReader::new(child.stdout.take().expect("piped")),
        );
        Ok(Store::new("zodb", Kind::Zodb(Box::new(Mutex::new(pipes)))))
    }

    /// Returns only with a violation.
    pub async fn write_forever(&self, site: &Site<'_>) -> anyhow::Result<()> {
        loop {
            let write = self.ledger.borrow_mut().begin();
            let error = match self.write(site, write.number).await {
                Ok(()) => None,
                Err(error) if error.is::<crate::checks::Violation>() => return Err(error),
                Err(error) => Some(format!("{error:#}")),
            };
            if error.is_none() {
                self.ledger.borrow_mut().acknowledge(&write);
            } else {
                self.failures.update(|count| count + 1);
            }
            if self.error.replace(error.clone()).is_some() != error.is_some() {
                let result = error.unwrap_or("acknowledged".to_owned());
                site.timeline.note(
                    Topic::Client,
                    format!("{} record {}: {result}", self.name, write.number),
                );
            }
            // The CLI and signing cost more than a request.
            pause(if matches!(self.kind, Kind::Zone) {
                2000
            } else {
                600
            })
            .await;
        }
    }

    async fn write(&self, site: &Site<'_>, number: u64) -> anyhow::Result<()> {
        match &self.kind {
            Kind::App(_) => self
                .request(site, reqwest::Method::POST, &number.to_string())
                .await
                .map(drop),
            Kind::Zone => {
                let line = format!("dns record set {ZONE} r{number} A 192.0.2.1");
                let outcome = site.quietly(site.any_server(), &line, "", TIMEOUT).await;
                ensure!(outcome.is_ok(), "{}", outcome.stderr.trim());
                Ok(())
            }
            Kind::Zodb(_) => self.ask_zodb(&number.to_string()).await.map(drop),
            Kind::Keys(last) => {
                let response = site
                    .request(
                        site.any_server(),
                        reqwest::Method::PUT,
                        &format!("kv/records/{number}"),
                    )
                    .await?;
                let revision = response["revision"].as_u64().context("no revision")?;
                let before = last.replace(revision);
                let failure = format!("a write got revision {revision} after an earlier write got {before}");
                ensure!(revision > before, violation(Check::Numbers, failure));
                Ok(())
            }
        }
    }

    pub async fn read(&self, site: &Site<'_>) -> anyhow::Result<Records> {
        let numbers = |text: String| text.split_whitespace().map(|word| Ok(word.parse()?)).collect();
        match &self.kind {
            Kind::App(_) => numbers(self.request(site, reqwest::Method::GET, "records").await?),
            Kind::Zodb(_) => numbers(self.ask_zodb("list").await?),
            Kind::Keys(_) => read_keys(site, site.any_server()).await,
            Kind::Zone => {
                let zone = site.transfer_zone().await?;
                let number = |line: &str| line.strip_prefix('r')?.split('.').next()?.parse().ok();
                Ok(zone.lines().filter_map(number).collect())
            }
        }
    }

    /// Restarts the client, if it is one that keeps a connection.
    pub async fn restart(&self) -> anyhow::Result<()> {
        match self.kind {
            Kind::Zodb(_) => self.ask_zodb("restart").await.map(drop),
            Kind::App(_) | Kind::Keys(_) | Kind::Zone => Ok(()),
        }
    }

    /// The version of an app's code that serves requests.
    pub async fn version(&self, site: &Site<'_>) -> Option<String> {
        self.request(site, reqwest::Method::GET, "").await.ok()
    }

    pub async fn request(
        &self,
        site: &Site<'_>,
        method: reqwest::Method,
        path: &str,
    ) -> anyhow::Result<String> {
        let Kind::App(client) = &self.kind else {
            bail!("{} is not an app", self.name);
        };
        let request = client.request(method, format!("http://{}:7480/{path}", site.any_server().ip));
        let request = request.header("Host", format!("{}.apps.onward.internal", self.name));
        let response = request.header("Content-Length", "0").send().await?;
        Ok(response.error_for_status()?.text().await?)
    }

    async fn ask_zodb(&self, request: &str) -> anyhow::Result<String> {
        let Kind::Zodb(pipes) = &self.kind else {
            bail!("{} is not a ZODB storage", self.name);
        };
        let (input, output) = &mut *pipes.lock().await;
        input.write_all(format!("{request}\n").as_bytes()).await?;
        let mut response = String::new();
        output.read_line(&mut response).await?;
        let result = response.strip_prefix("ok").map(str::to_owned);
        result.with_context(|| response.trim().to_owned())
    }
}

/// The records in a server's key-value store.
pub async fn read_keys(site: &Site<'_>, server: &Host<'_>) -> anyhow::Result<Records> {
    let listed = site
        .quietly(server, "kv list records/ -o json", "", PATIENCE)
        .await;
    ensure!(listed.is_ok(), "{}", listed.stderr.trim());
    let number = |item: &Value| text(&item["key"]).strip_prefix("records/")?.parse().ok();
    Ok(items(&listed.json()["items"]).iter().filter_map(number).collect())
}
