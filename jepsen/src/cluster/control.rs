//! Operations on a node.

use super::clock::{self, Skew};
use super::config::{self, Membership};
use super::process::{Order, Process};
use super::{Build, Cluster, POLL, Slot, agents, leftovers};
use crate::disk::{Faults, FaultyDisk};
use anyhow::{Context, bail, ensure};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::process::Command;

/// How long the applications of a node that is wiped may take to be gone.
const WIPE_TIMEOUT: Duration = Duration::from_secs(5);

impl Cluster {
    /// Starts the process of a node that has none. That it starts does not mean that it serves.
    ///
    /// # Errors
    /// Where it runs already, or cannot be started.
    pub async fn start_node(&self, id: u64) -> anyhow::Result<()> {
        let is_agent = self.is_agent(id);
        if !is_agent {
            self.name_predecessor(id).await;
        }
        let mut slot = self.slot(id).await;
        if let Some(process) = &mut slot.process {
            ensure!(process.ended()?.is_some(), "node {id} runs already");
        }
        let log = self.node(id).dir.join("onward.log");
        let config = self.write_config(id, &slot.membership)?;
        let mut environment = match (&slot.clock, &self.faketime) {
            (Some(clock), Some(library)) => clock.environment(library),
            _ => Vec::new(),
        };
        if is_agent {
            environment.extend(agents::LOGGING.map(|(name, value)| (name, value.to_owned())));
        }
        let order = Order {
            binary: self.binary(slot.build)?,
            subcommand: if is_agent { "agent" } else { "serve" },
            config: &config,
            log: &log,
            environment,
        };
        let process = Process::start(self.network.place(id), order).await?;
        self.network.set_process(id, Some(process.id()));
        slot.process = Some(process);
        Ok(())
    }

    /// Writes the configuration of a node; returns where it is.
    pub(super) fn write_config(&self, id: u64, membership: &Membership) -> anyhow::Result<PathBuf> {
        let dir = &self.node(id).dir;
        let config = dir.join("onward.toml");
        let data = dir.join("data");
        let text = if self.is_agent(id) {
            config::agent_text(self.network.addresses(id), &data)
        } else {
            let (nodes, fittings) = (self.options.nodes, self.options.fittings);
            config::text(&self.network, nodes, id, &data, membership, fittings)
        };
        std::fs::write(&config, text).with_context(|| format!("cannot write {}", config.display()))?;
        Ok(config)
    }

    /// Makes a node that has yet to join replace the current voter in its place, which may be a member that was not
    /// seen to settle.
    async fn name_predecessor(&self, id: u64) {
        if self.node(id).dir.join("data").join("identity").exists() {
            return;
        }
        let Some(voter) = self.voter_in(id).await else {
            return;
        };
        if let Membership::Joins { replaces, .. } = &mut self.slot(id).await.membership {
            *replaces = Some(voter);
        }
    }

    fn binary(&self, build: Build) -> anyhow::Result<&Path> {
        match build {
            Build::Tested => Ok(&self.options.binary),
            Build::Other => self
                .options
                .other_binary
                .as_deref()
                .context("there is no other binary"),
        }
    }

    /// Kills a node with SIGKILL, and waits until it is gone.
    ///
    /// # Errors
    /// Where it does not run, or stays.
    pub async fn kill(&self, id: u64) -> anyhow::Result<()> {
        let mut slot = self.slot(id).await;
        let mut process = self.take(id, &mut slot)?;
        process.kill().await?;
        clock::forget(process.id());
        Ok(())
    }

    /// Sees to it that a node does not run: one whose disk is full may have ended by itself a moment ago.
    ///
    /// # Errors
    /// Where it was not started, or stays.
    pub async fn put_down(&self, id: u64) -> anyhow::Result<()> {
        let mut slot = self.slot(id).await;
        let mut process = self.take(id, &mut slot)?;
        if process.ended()?.is_none() {
            process.kill().await?;
        }
        clock::forget(process.id());
        Ok(())
    }

    /// Kills all of `ids` at once, and waits until they are gone.
    ///
    /// # Errors
    /// Where one does not run, or stays.
    pub async fn kill_at_once(&self, ids: &[u64]) -> anyhow::Result<()> {
        for &id in ids {
            if let Some(process) = &mut self.slot(id).await.process {
                process.strike()?;
            }
        }
        for &id in ids {
            let mut slot = self.slot(id).await;
            let mut process = self.take(id, &mut slot)?;
            process.gone().await?;
            clock::forget(process.id());
        }
        Ok(())
    }

    /// Asks a node to stop, as a service manager would, and waits until it has. A leader hands over first.
    ///
    /// # Errors
    /// Where it does not run, or stays.
    pub async fn stop_node(&self, id: u64) -> anyhow::Result<()> {
        let mut slot = self.slot(id).await;
        let mut process = self.take(id, &mut slot)?;
        process.stop().await
    }

    fn take(&self, id: u64, slot: &mut Slot) -> anyhow::Result<Process> {
        let process = slot
            .process
            .take()
            .with_context(|| format!("node {id} does not run"))?;
        self.network.set_process(id, None);
        Ok(process)
    }

    /// Pauses a node (SIGSTOP), and checks that it has stopped.
    ///
    /// # Errors
    /// Where it does not run.
    pub async fn pause(&self, id: u64) -> anyhow::Result<()> {
        let mut slot = self.slot(id).await;
        let process = slot
            .process
            .as_mut()
            .with_context(|| format!("node {id} does not run"))?;
        process.pause().await
    }

    /// Lets a node go on (SIGCONT).
    ///
    /// # Errors
    /// Where it does not run.
    pub async fn resume(&self, id: u64) -> anyhow::Result<()> {
        let mut slot = self.slot(id).await;
        let process = slot
            .process
            .as_mut()
            .with_context(|| format!("node {id} does not run"))?;
        process.resume().await
    }

    /// Whether a node has a process, paused or not.
    ///
    /// # Errors
    /// Where that cannot be told.
    pub async fn is_up(&self, id: u64) -> anyhow::Result<bool> {
        match &mut self.slot(id).await.process {
            Some(process) => Ok(process.ended()?.is_none()),
            None => Ok(false),
        }
    }

    /// Whether a node has a process that is not paused.
    ///
    /// # Errors
    /// Where that cannot be told.
    pub async fn is_running(&self, id: u64) -> anyhow::Result<bool> {
        match &mut self.slot(id).await.process {
            Some(process) => Ok(process.ended()?.is_none() && !process.paused()),
            None => Ok(false),
        }
    }

    /// The nodes whose processes exited unexpectedly.
    ///
    /// # Errors
    /// Where that cannot be told.
    pub async fn fallen(&self) -> anyhow::Result<Vec<u64>> {
        let mut fallen = Vec::new();
        for id in self.all_ids() {
            if let Some(process) = &mut self.slot(id).await.process
                && process.ended()?.is_some()
            {
                fallen.push(id);
            }
        }
        Ok(fallen)
    }

    /// Which binary a node runs from its next start on.
    pub async fn set_build(&self, id: u64, build: Build) {
        self.slot(id).await.build = build;
    }

    /// Sets the clock of a node. Its process, if it has one, sees it at once.
    ///
    /// # Errors
    /// Where nodes are not fitted with clocks, or the clock does not show it.
    pub async fn set_clock(&self, id: u64, skew: Skew) -> anyhow::Result<()> {
        let slot = self.slot(id).await;
        let clock = slot
            .clock
            .as_ref()
            .context("clocks cannot be set: nodes are not fitted for it")?;
        clock.set(skew)
    }

    /// How far a program that follows the same clock as a node finds itself ahead of the real time, in ms.
    ///
    /// # Errors
    /// Where nodes are not fitted with clocks, or the node does not follow its own.
    pub async fn clock_ahead_ms(&self, id: u64) -> anyhow::Result<i64> {
        let slot = self.slot(id).await;
        let (Some(clock), Some(library)) = (&slot.clock, &self.faketime) else {
            bail!("clocks cannot be set: nodes are not fitted for it");
        };
        if let Some(process) = &slot.process {
            clock::follows(process.id()).await?;
        }
        clock.ahead_ms(library)
    }

    /// The disk of a node.
    ///
    /// # Errors
    /// Where nodes are not fitted with disks.
    pub async fn disk(&self, id: u64) -> anyhow::Result<Arc<FaultyDisk>> {
        let disk = self.slot(id).await.disk.clone();
        disk.context("disks do not fail: nodes are not fitted for it")
    }

    /// Copies the directory of a node that does not run, so that it can be put back.
    ///
    /// # Errors
    /// Where it runs, or the copy cannot be made.
    pub async fn copy_data(&self, id: u64) -> anyhow::Result<()> {
        ensure!(
            !self.is_up(id).await?,
            "node {id} runs: a copy would be no state of it"
        );
        let (data, copy) = self.data_and_copy(id);
        if copy.exists() {
            std::fs::remove_dir_all(&copy)?;
        }
        copy_all(&data, &copy).await
    }

    /// Puts the directory of a node that does not run back to the copy that was made of it.
    ///
    /// # Errors
    /// Where it runs, or there is no copy.
    pub async fn put_data_back(&self, id: u64) -> anyhow::Result<()> {
        ensure!(
            !self.is_up(id).await?,
            "node {id} runs: its disk is not changed under it"
        );
        let (data, copy) = self.data_and_copy(id);
        wipe(&data)?;
        copy_all(&copy, &data).await?;
        std::fs::remove_dir_all(&copy)?;
        Ok(())
    }

    fn data_and_copy(&self, id: u64) -> (PathBuf, PathBuf) {
        let dir = &self.node(id).dir;
        (dir.join("data"), dir.join("copy"))
    }

    /// Wipes a stopped node and starts it as a new member, which replaces its former member if that still votes.
    ///
    /// # Errors
    /// Where it runs, no other node does, or it cannot be started.
    pub async fn replace(&self, id: u64) -> anyhow::Result<()> {
        ensure!(
            !self.is_up(id).await?,
            "node {id} runs: its disk is not wiped under it"
        );
        let last = self.slot(id).await.member;
        self.begin_anew(id, Some(last)).await
    }

    /// Wipes a stopped node and starts it as a new member, which replaces the member `replaces` if given.
    pub(super) async fn begin_anew(&self, id: u64, replaces: Option<u64>) -> anyhow::Result<()> {
        let through = self.through(id).await?;
        self.wipe(id).await?;
        self.give_keys(&self.node(id).dir.join("data"))?;
        self.slot(id).await.membership = Membership::Joins { through, replaces };
        self.start_node(id).await
    }

    /// Wipes a node that does not run, and has it come back in its own place: by the line that an administrator gets, with the
    /// configuration that it has.
    ///
    /// # Errors
    /// Where it is not invited, or cannot be started.
    pub async fn invite(&self, id: u64) -> anyhow::Result<()> {
        self.wipe(id).await?;
        let secret = onward_access::new_secret();
        let url = self.make_invitation(&secret).await?;
        let replaces = self.slot(id).await.member;
        let config = self.write_config(id, &self.slot(id).await.membership)?;
        let address = self.network.addresses(id).http.ip().to_string();
        let arguments = [
            "join",
            &url,
            "--authority",
            &crate::access::authority()?,
            "--replaces",
            &replaces.to_string(),
            "--address",
            &address,
            "--config",
            config.to_str().context("a path that is not UTF-8")?,
        ];
        let binary = self.options.binary.to_str().context("a path that is not UTF-8")?;
        self.network
            .place(id)
            .command(binary, &arguments, &secret)
            .await?;
        self.start_node(id).await
    }

    /// Wipes the disk of a node that does not run.
    ///
    /// # Errors
    /// Where something still writes to it.
    pub async fn wipe(&self, id: u64) -> anyhow::Result<()> {
        let data = self.node(id).dir.join("data");
        leftovers::end(&data);
        if let Ok(disk) = self.disk(id).await {
            disk.set(Faults::default());
        }
        let deadline = Instant::now() + WIPE_TIMEOUT;
        // Processes that worked in the directory may still be writing.
        while let Err(error) = wipe(&data) {
            if Instant::now() > deadline {
                return Err(error).with_context(|| format!("cannot wipe {}", data.display()));
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// The peer address of the leader, or of any other node that runs.
    async fn through(&self, id: u64) -> anyhow::Result<String> {
        let leader = self.leader().await.filter(|leader| *leader != id);
        let through = match leader {
            Some(leader) => leader,
            None => {
                let mut others = Vec::new();
                for other in self.ids() {
                    if other != id && self.is_running(other).await? {
                        others.push(other);
                    }
                }
                *others
                    .first()
                    .context("nobody runs whom a new member could join")?
            }
        };
        Ok(self.network.addresses(through).front.to_string())
    }
}

/// Copies what is in a directory into another one, which is created if it is not there.
async fn copy_all(from: &Path, to: &Path) -> anyhow::Result<()> {
    let mut copy = Command::new("cp");
    copy.args(["-a", "--no-target-directory"]).args([from, to]);
    let status = copy.status().await.context("cp cannot be started")?;
    ensure!(status.success(), "cp of {} failed", from.display());
    Ok(())
}

/// Removes what is in a directory, which may be a mount.
fn wipe(folder: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            std::fs::remove_dir_all(entry.path())?;
        } else {
            std::fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
