//! Leases of instances that must never run twice.
//!
//! This node renews them in a file while it is in contact with the leader. A separate process, the guard, reads that
//! file and ends instances whose leases have expired: so an instance ends before another node starts it, also when this
//! node's process was killed.
//!
//! A lease holds for half of the time after which a silent node is given up, counted from before the leader confirmed that the
//! instance is to run. From the moment on when the log has it stop, no lease of it is renewed; the leader waits for the whole of
//! that time until it counts the instance as lost.

use crate::driver::process::stop_kept;
use crate::driver::{InstanceId, Status};
use crate::instances_folder;
use crate::rollout::Worker;
use onward_node::Live;
use onward_node::{Freshness, ReadError};
use onward_statemachine::deployments::instances::{self, Instance, State};
use onward_statemachine::deployments::{self, apps, data};
use onward_statemachine::{Fault, NodeId, Revision, View, system};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The command of the program that runs [`guard`], with the folder of deployments.
pub const COMMAND: &str = "guard-apps";
const FILE: &str = "leases.json";
/// Held by the guard for as long as it runs.
const LOCK: &str = "guard.lock";
/// How often the guard checks the leases.
const LOOK: Duration = Duration::from_millis(100);
/// How long the guard stays when there is nothing to guard.
const IDLE: Duration = Duration::from_secs(10);
/// How long the guard waits after it could not end an instance.
const AGAIN: Duration = Duration::from_secs(1);

/// Why an instance that must not run twice does not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LeaseError {
    #[error("its lease cannot be confirmed: {0}")]
    Read(#[from] ReadError),
    #[error("its lease cannot be written: {0}")]
    Io(#[from] std::io::Error),
}

/// The lease file that the guard reads.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct LeaseRecord {
    /// The time that an instance may take to end, in ms.
    grace_ms: u64,
    /// When each instance ends, in ms since the machine was booted.
    until: BTreeMap<String, u64>,
}

/// The leases that this node holds.
pub(crate) struct Leases {
    folder: PathBuf,
    lost_after: Live<LostAfter>,
    /// The program that has [`COMMAND`]; without it there is no guard.
    program: Option<PathBuf>,
    /// Held while the file is written; the last change to deployments at which there was nothing to lease.
    idle: Mutex<Option<Revision>>,
}

/// How long a node may be silent until it is given up. A lease lasts half of that.
#[derive(Debug, Clone, Copy)]
struct LostAfter {
    span: Duration,
    /// The longer span before a change, and until when leases may run that were taken under it.
    longer: Option<(Duration, Instant)>,
}

/// The lease state of an instance of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Claim {
    /// It is to run.
    Runs,
    /// It is to end, by this node or by the guard.
    Ends,
    /// It needs no lease: it may run twice, or has data that keep it here.
    Free,
}

impl Leases {
    /// `lost_after`: when a silent node is given up.
    pub(crate) fn new(folder: PathBuf, lost_after: Duration, program: Option<PathBuf>) -> Self {
        Leases {
            folder,
            lost_after: Live::new(LostAfter {
                span: lost_after,
                longer: None,
            }),
            program,
            idle: Mutex::default(),
        }
    }

    /// The silence after which the leader gives a node up. A node that is cut off has not heard of a shorter one.
    pub(crate) fn lost_after(&self) -> Duration {
        let LostAfter { span, longer } = *self.lost_after.get();
        longer
            .filter(|(_, until)| Instant::now() < *until)
            .map_or(span, |(longer, _)| longer)
    }

    pub(crate) fn set_lost_after(&self, span: Duration) {
        if span != self.lost_after.get().span {
            let before = self.lost_after();
            let longer = (before > span).then(|| (before, Instant::now() + before));
            self.lost_after.set(LostAfter { span, longer });
        }
    }

    /// Renews leases for as long as it is polled.
    pub(crate) async fn keep(&self, worker: &Worker) {
        loop {
            let span = self.lost_after.get().span;
            if let Err(error) = self.renew(worker).await {
                tracing::debug!(%error, "leases were not renewed");
            }
            // Four times in the term of a lease.
            let _ = tokio::time::timeout(span / 8, self.lost_after.until(|now| now.span != span)).await;
        }
    }

    /// Renews the leases of all instances that are to run here.
    pub(crate) async fn renew(&self, worker: &Worker) -> Result<(), LeaseError> {
        let mut idle = self.idle.lock().await;
        let changed = worker.reader.read(deployments::changed);
        if *idle == Some(changed) {
            return Ok(());
        }
        let before = read(&self.folder).until;
        let leased: Vec<InstanceId> = before.keys().filter_map(|id| InstanceId::parse(id)).collect();
        let claims = |view: &dyn View| claims(view, worker.node, &leased);
        if worker.reader.read(claims).is_empty() {
            *idle = Some(changed);
            return Ok(());
        }
        let term_ms = self.lost_after.get().span.as_millis() as u64 / 2;
        let until = since_boot_ms() + term_ms;
        worker.reader.barrier(Freshness::Linearizable).await?;
        let (revision, claims) = worker
            .reader
            .read(|view| Ok((system::clock(view)?.revision, claims(view)?)));
        worker.reader.confirm_state(revision).await?;
        let mut held = LeaseRecord {
            grace_ms: term_ms / 2,
            until: BTreeMap::new(),
        };
        for (id, claim) in claims {
            let text = id.to_string();
            let until = match claim {
                Claim::Runs => Some(until),
                Claim::Ends if matches!(worker.driver.status(&id), Status::Running(_)) => {
                    before.get(&text).copied()
                }
                Claim::Ends | Claim::Free => None,
            };
            held.until.extend(until.map(|until| (text, until)));
        }
        self.write(&held)?;
        if !held.until.is_empty() {
            self.ensure_guard()?;
        }
        Ok(())
    }

    fn write(&self, held: &LeaseRecord) -> std::io::Result<()> {
        // Lost with the machine, as the instances are: it need not be on the disk.
        let (path, new) = (self.folder.join(FILE), self.folder.join("leases.new"));
        let text = serde_json::to_vec(held).expect("leases have nothing that JSON refuses");
        fs::write(&new, text)?;
        fs::rename(new, path)
    }

    /// Starts the guard, unless it runs. It outlives this process.
    fn ensure_guard(&self) -> std::io::Result<()> {
        let Some(program) = &self.program else {
            return Ok(());
        };
        if lock(&self.folder)?.is_none() {
            return Ok(());
        }
        let mut guard = tokio::process::Command::new(program)
            .args([OsStr::new(COMMAND), self.folder.as_os_str()])
            .current_dir("/")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        // A child that is not waited for stays a zombie.
        tokio::spawn(async move { guard.wait().await });
        Ok(())
    }
}

/// The lease states of a node's instances that must not run twice, and of those that have a lease.
fn claims(
    view: &dyn View,
    node: NodeId,
    leased: &[InstanceId],
) -> Result<BTreeMap<InstanceId, Claim>, Fault> {
    let mut claims = BTreeMap::new();
    for id in leased {
        claims.insert(id.clone(), claim(view, id)?);
    }
    for (name, app) in apps::list(view, None, usize::MAX)?.items {
        if !app.spec.is_single() && app.spec.workers.values().all(|worker| !worker.is_single()) {
            continue;
        }
        let serving = instances::serving(view, &name)?.unwrap_or_default();
        for (release, ordinal) in serving.live {
            let row = instances::instance(view, &name, release, ordinal)?;
            if let Some(row) = row.filter(|row| row.node == node) {
                let (app, created) = (name.clone(), row.created);
                let id = InstanceId {
                    app,
                    release,
                    ordinal,
                    created,
                };
                let claim = claim(view, &id)?;
                claims.insert(id, claim);
            }
        }
    }
    Ok(claims)
}

fn claim(view: &dyn View, id: &InstanceId) -> Result<Claim, Fault> {
    let row = instances::instance(view, &id.app, id.release, id.ordinal)?;
    let stops = |row: &Instance| row.state.is_end() || row.state == State::Draining;
    let Some(row) = row.filter(|row| row.created == id.created && !stops(row)) else {
        return Ok(Claim::Ends);
    };
    let spec = instances::running_as(view, &id.app, Some(id.release))?;
    let may_move = spec.backup.failover || data::get(view, &id.app)?.is_none();
    Ok(match spec.process(&row.process_name).is_single() && may_move {
        true => Claim::Runs,
        false => Claim::Free,
    })
}

fn read(folder: &Path) -> LeaseRecord {
    let text = fs::read(folder.join(FILE)).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}

/// The lock of the guard, if it is free.
fn lock(folder: &Path) -> std::io::Result<Option<File>> {
    let file = File::create(folder.join(LOCK))?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// The time since the machine was booted, in ms; it goes on while the machine sleeps.
fn since_boot_ms() -> u64 {
    let text = fs::read_to_string("/proc/uptime").unwrap_or_default();
    let seconds: f64 = text
        .split(' ')
        .next()
        .and_then(|text| text.parse().ok())
        .unwrap_or(0.0);
    (seconds * 1000.0) as u64
}

/// Ends instances whose leases are over, until there are none to look after. `folder` is that of deployments.
pub async fn guard(folder: &Path) -> std::io::Result<()> {
    let Some(mut held) = lock(folder)? else {
        return Ok(());
    };
    let mut ending: BTreeMap<String, JoinHandle<()>> = BTreeMap::new();
    let mut idle = Duration::ZERO;
    loop {
        let leases = read(folder);
        let (now, grace) = (since_boot_ms(), Duration::from_millis(leases.grace_ms));
        let over = leases.until.iter().filter(|(_, until)| **until <= now);
        for id in over.map(|(id, _)| id) {
            if let Some(instance) = InstanceId::parse(id).filter(|_| !ending.contains_key(id)) {
                let end = end(instances_folder(folder), instance, grace);
                ending.insert(id.clone(), tokio::spawn(end));
            }
        }
        let ended = |id: &String| ending.get(id).is_some_and(JoinHandle::is_finished);
        let busy = !leases.until.keys().all(ended);
        idle = if busy { Duration::ZERO } else { idle + LOOK };
        if idle > IDLE || !folder.join(FILE).exists() {
            // A node that writes now finds either this guard or none.
            drop(held);
            match lock(folder) {
                Ok(Some(lock)) if read(folder) != leases => held = lock,
                _ => return Ok(()),
            }
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Ends an instance, and says why in its log.
async fn end(instances: PathBuf, id: InstanceId, grace: Duration) {
    let log = File::options().append(true).open(id.home(&instances).join("log"));
    if let Ok(mut log) = log {
        let _ = writeln!(
            log,
            "onward: this node had no contact with the cluster, and this app never runs twice (`single`): it ends here"
        );
    }
    while stop_kept(&instances, vec![id.clone()], grace).await.is_err() {
        tokio::time::sleep(AGAIN).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_is_given_up_sooner_only_once_its_longer_leases_have_run_out() {
        let leases = Leases::new(PathBuf::new(), Duration::from_secs(15), None);
        for (set_s, wait_s, expected_s) in [(60, 0, 60), (30, 10, 60), (5, 59, 60), (5, 1, 5)] {
            leases.set_lost_after(Duration::from_secs(set_s));
            tokio::time::sleep(Duration::from_secs(wait_s)).await;
            assert_eq!(leases.lost_after().as_secs(), expected_s, "{set_s} s");
        }
    }
}
