//! Repeats a sequence of operations from the app simulator on a new app, and expects the simulated outcomes.

use super::Random;
use crate::checks::{Check, violation};
use crate::operator::{items, pause, text};
use crate::site::Site;
use anyhow::{Context, ensure};
use rand::RngExt;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::process::Command;

const APP: &str = "model";
/// How long an automatic backup may follow an operation.
const SETTLING_TIME: Duration = Duration::from_secs(60);

struct Replay<'a> {
    site: &'a Site<'a>,
    is_database: bool,
    /// The app that owns the data.
    holder: String,
}

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    // A simulated sequence has no faults.
    if site.has_fault.get() {
        return super::back_up::run(site, random).await;
    }
    let seed = random.random::<u16>().to_string();
    let mut simulator = Command::new(std::env::current_exe()?.with_file_name("onward-simulate"));
    let output = simulator
        .args(["--outcomes", "--seed", &seed])
        .output()
        .await
        .context("cannot run onward-simulate")?;
    let simulated: Value = serde_json::from_slice(&output.stdout).context("onward-simulate has failed")?;
    let replay = Replay::create(site, simulated["is_database"] == true).await?;
    for (mark, step) in items(&simulated["steps"]).iter().enumerate() {
        replay.write(mark).await?;
        let succeeds = site.run(&replay.command(step).await?).await.is_ok();
        let started = Instant::now();
        loop {
            let (found, expected) = (replay.outcome(succeeds).await?, &step["outcome"]);
            if found == *expected {
                break;
            }
            let failure =
                format!("step {mark} of simulated seed {seed} should end with {expected}, but has {found}");
            ensure!(
                started.elapsed() < SETTLING_TIME,
                violation(Check::Effects, failure)
            );
            pause(300).await;
        }
    }
    replay.pass_through_trash().await?;
    replay.delete().await
}

impl<'a> Replay<'a> {
    async fn create(site: &'a Site<'a>, is_database: bool) -> anyhow::Result<Self> {
        std::fs::create_dir_all(site.home.join(APP))?;
        let script = "touch $DATA_DIR/started\nexec python3 -m http.server -b $HOST $PORT\n";
        std::fs::write(site.home.join(APP).join("run.sh"), script)?;
        let spec = format!("{{archive: {APP}.tar.gz, run: exec sh run.sh, drain_ms: 0}}");
        std::fs::write(
            site.home.join("model.yaml"),
            format!("{{kind: app, name: {APP}, spec: {spec}}}"),
        )?;
        site.insist("apply -f model.yaml").await?;
        if !is_database {
            site.insist(&format!("deploy {APP} --from {APP}")).await?;
            return Ok(Replay {
                site,
                is_database,
                holder: APP.to_owned(),
            });
        }
        // New add-ons of this site otherwise use its external server.
        site.insist("settings reset apps.addon_servers").await?;
        site.insist(&format!("addon add {APP} postgres")).await?;
        site.insist(crate::setup::USE_EXTERNAL_SERVER).await?;
        let holder = text(&site.query(&format!("addons?app={APP}")).await?["addons"][0]["service_app"]);
        let path = format!("apps/{holder}/backups");
        let has_backup = async || {
            site.query(&path)
                .await
                .is_ok_and(|it| !items(&it["backups"]).is_empty())
        };
        site.expect("the database has its first backup", has_backup)
            .await?;
        Ok(Replay {
            site,
            is_database,
            holder,
        })
    }

    /// Runs a statement, or a shell command in the data directory.
    async fn execute(&self, sql: &str, shell: &str) -> Option<String> {
        let (line, input) = if self.is_database {
            let create = "CREATE TABLE IF NOT EXISTS marks (mark int PRIMARY KEY)";
            (
                format!("addon shell {APP} postgres -- -XAtq -v ON_ERROR_STOP=1"),
                format!("{create}; {sql};"),
            )
        } else {
            (format!("exec {APP} -- sh -e"), format!("cd $DATA_DIR; {shell}"))
        };
        let outcome = self.site.run_on(self.site.any_server(), &line, &input).await;
        outcome.is_ok().then_some(outcome.stdout)
    }

    async fn write(&self, mark: usize) -> anyhow::Result<()> {
        let sql = format!("INSERT INTO marks VALUES ({mark}) ON CONFLICT DO NOTHING");
        let write = async || self.execute(&sql, &format!("touch {mark}")).await;
        self.site.wait_for("the mark is written", write).await.map(drop)
    }

    async fn command(&self, step: &Value) -> anyhow::Result<String> {
        let (site, holder) = (self.site, &self.holder);
        Ok(match text(&step["operation"]).as_str() {
            "back_up" => format!("app backup {holder}"),
            "restore" => format!("app restore {holder} {} --yes", step["backup"]),
            "undo" => format!("app restore {holder} --undo --yes"),
            _ => {
                let home = site.host_of(holder).await.context("the app has no data")?;
                let target = site
                    .workers()
                    .into_iter()
                    .find(|it| it.number != home.number)
                    .context("no other node")?;
                format!("app move {holder} {}", site.id_of(target).await?)
            }
        })
    }

    async fn outcome(&self, succeeds: bool) -> anyhow::Result<Value> {
        let listed = self.site.query(&format!("apps/{}/backups", self.holder)).await?;
        let copies = self
            .site
            .query(&format!("apps/{}/data/copies", self.holder))
            .await?;
        let marks = self
            .execute("SELECT mark FROM marks ORDER BY mark", "ls")
            .await
            .unwrap_or_default();
        Ok(json!({
            "succeeds": succeeds,
            "marks": Vec::from_iter(marks.lines().filter_map(|line| line.parse::<u32>().ok())),
            "backups": Vec::from_iter(items(&listed["backups"]).iter().map(|it| &it["backup"])),
            "can_undo": listed["can_undo"] == true,
            "copies": items(&copies["copies"]).len(),
        }))
    }

    /// The app or its add-on must return from the trash with all of its writes and its newest backup.
    async fn pass_through_trash(&self) -> anyhow::Result<()> {
        let before = self.outcome(true).await?;
        let (deletion, entry) = if self.is_database {
            ("addon remove", format!("{APP} postgres"))
        } else {
            ("app delete", APP.to_owned())
        };
        self.site.insist(&format!("{deletion} {entry} --yes")).await?;
        self.site.insist(&format!("trash restore {entry}")).await?;
        let is_whole = async || {
            self.outcome(true).await.is_ok_and(|after| {
                let newest = items(&before["backups"]).first();
                after["marks"] == before["marks"]
                    && newest.is_none_or(|it| items(&after["backups"]).contains(it))
            })
        };
        self.site
            .expect("the data has returned from the trash", is_whole)
            .await
    }

    async fn delete(self) -> anyhow::Result<()> {
        let site = self.site;
        if self.is_database {
            site.insist(&format!("addon remove {APP} postgres --permanent --yes"))
                .await?;
        }
        site.insist(&format!("app delete {APP} --permanent --yes"))
            .await?;
        let is_gone = async || {
            let listed = site
                .try_query(site.any_server(), &format!("apps/{APP}/data/copies"))
                .await
                .unwrap_or_default();
            for copy in items(&listed["copies"]) {
                site.run(&format!("app data delete {APP} {} --yes", text(&copy["copy"])))
                    .await;
            }
            items(&listed["copies"]).is_empty()
        };
        site.expect("the app's data is deleted", is_gone).await
    }
}
