//! The process driver: an instance is a supervised process in a process group of its own, which outlives this node's
//! process and is found again by it.
//!
//! It runs in a [copy of its own](super::folder) of the built tree, which is removed when the instance is stopped. The copy of a
//! crashed instance stays until the app is started twice more, so that the cause can be looked for. Lasting files belong
//! into the app's data folder, `$DATA_DIR`, which outlives releases, deletion and the node's own directory.
//!
//! Each instance has a folder with what is kept of it: a handle (port, process id, start time, boot), the exit status
//! that its supervisor leaves, and its log. The handle is written with the port *before* the process is started; every
//! process carries the mark `ONWARD_INSTANCE=CLUSTER/NODE/APP/RELEASE/ORDINAL@REVISION` in its environment. So what a
//! crash between start and note left behind is found by its mark, and nothing is ever started twice. Programs may wipe
//! their environment, or write over it to change how they are called; so there is a second mark, which children
//! inherit whatever they do: the soft limit of the time that a real-time process may run without a pause, set to a
//! number of the instance's own, above 146,000 years.
//!
//! The supervisor is a few lines of shell: it waits for the run command and writes down how that ended.
//!
//! Limits: [`LOG_BYTES_MAX`] and one older file of that size for each instance.

use super::prepare::clear;
use super::procfs::{self, Pid};
use super::{Driver, DriverError, Exec, InstanceId, Order, Program, Status};
use crate::commands::Running;
use crate::data::Store;
use crate::launch::Launch;
use crate::limits::OOM_SCORE_ADJ;
use crate::logs::{rotate, with_output};
use nix::sys::signal::{Signal, killpg};
use onward_node::BoxFuture;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::instances::Process;
use onward_statemachine::mutant::{self, Mutant};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::net::{IpAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The size at which a log is rotated, in bytes.
pub const LOG_BYTES_MAX: u64 = 8 << 20;

/// How long to wait for a killed process to disappear.
const KILL_TIME: Duration = Duration::from_secs(10);
pub(super) const POLL: Duration = Duration::from_millis(20);

/// Waits for the run command and leaves its exit status. `$1` is the command, `$2` the file. A stop signal goes to the
/// whole group; the supervisor itself only keeps waiting.
/// `$3` is the mark that its children inherit; without prlimit(1) there is none. `$4` is the command's OOM score adjustment. The
/// rest are the words before the command that make it another user's. The command has the usual umask; what the supervisor writes is the node's.
const SUPERVISOR: &str = r#"
trap : TERM INT HUP
prlimit --pid $$ --rttime="$3:" >/dev/null 2>&1
(umask 022; echo "$4" 2>/dev/null >/proc/self/oom_score_adj; run=$1; shift 4; exec "$@" /bin/sh -c "$run") &
child=$!
exec >/dev/null 2>&1
wait "$child"; status=$?
while kill -0 "$child" 2>/dev/null; do wait "$child"; status=$?; done
printf '%s\n' "$status" >"$2.new" && mv "$2.new" "$2"
"#;

/// The variable that marks the processes of an instance.
pub(super) const MARK: &str = "ONWARD_INSTANCE";

/// Runs instances as processes of this machine.
#[derive(Debug)]
pub struct ProcessDriver {
    pub(super) folder: PathBuf,
    /// The apps' persistent folders.
    pub(super) data: Store,
    address: IpAddr,
    /// `CLUSTER/NODE/`: the prefix of this node's marks.
    pub(super) scope: String,
    boot: String,
    /// Held while an instance is given its port.
    ports: Mutex<()>,
}

/// The stored record of an instance.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Handle {
    /// [`ProcessDriver::scope`], by which [`stop_all`] finds the processes.
    scope: String,
    /// Where it listens, if not at the address of the driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
    port: u16,
    boot: String,
    /// Its supervisor, once that is known to have been started.
    pub(super) pid: Option<u32>,
    start_ticks: Option<u64>,
}

impl ProcessDriver {
    /// A driver that keeps its handles below `folder` and the data of apps in `data`, and has instances listen on
    /// `address`.
    pub(crate) fn new(
        folder: PathBuf,
        data: Store,
        address: IpAddr,
        cluster: uuid::Uuid,
        node: NodeId,
    ) -> Self {
        ProcessDriver {
            folder,
            data,
            address,
            scope: format!("{cluster}/{node}/"),
            boot: procfs::boot_id(),
            ports: Mutex::default(),
        }
    }

    pub(super) fn home(&self, id: &InstanceId) -> PathBuf {
        id.home(&self.folder)
    }

    pub(super) fn handle(&self, id: &InstanceId) -> Option<Handle> {
        let text = fs::read(self.home(id).join("handle.json")).ok()?;
        serde_json::from_slice(&text).ok()
    }

    fn write_handle(&self, id: &InstanceId, handle: &Handle) -> Result<(), DriverError> {
        let home = self.home(id);
        let text = serde_json::to_vec(handle).expect("a handle has nothing that JSON refuses");
        write_durably(&home.join("handle.json"), &text)
            .map_err(DriverError::io(format!("writing the handle of instance {id}")))
    }

    /// Every living process of an instance, its supervisor or not.
    fn processes(&self, id: &InstanceId) -> Vec<procfs::MarkedProcess> {
        let mark = format!("{}{id}", self.scope);
        procfs::of_instance(&format!("{MARK}={mark}"), inherited_mark(&mark))
    }

    /// The copy of the built tree that an instance runs in.
    pub(super) fn work_folder(&self, id: &InstanceId) -> PathBuf {
        self.home(id).join("app")
    }

    fn described(&self, handle: &Handle, supervisor: Pid) -> Status {
        Status::Running(Process {
            address: handle.address.unwrap_or(self.address).to_string(),
            port: handle.port,
            pid: supervisor.pid,
            start_ticks: supervisor.start_ticks,
        })
    }

    fn exit(&self, id: &InstanceId) -> Option<String> {
        let text = fs::read_to_string(self.home(id).join("exit")).ok()?;
        let code: i32 = text.trim().parse().ok()?;
        Some(with_output(&super::exit(code), &self.log_file(id)))
    }

    /// The supervisor that a handle names, if it lives.
    fn supervisor(&self, handle: &Handle) -> Option<Pid> {
        let process = Pid {
            pid: handle.pid?,
            start_ticks: handle.start_ticks?,
        };
        (handle.boot == self.boot && procfs::lives(process)).then_some(process)
    }

    fn start_now(&self, order: &Order, run: &str, address: Option<IpAddr>) -> Result<Status, DriverError> {
        let id = &order.id;
        let handle = match self.handle(id) {
            Some(handle) if mutant::on(Mutant::RolloutStepRepeated) => handle,
            Some(handle) if handle.pid.is_some() || handle.boot != self.boot => return Ok(self.status(id)),
            Some(handle) => {
                // The node crashed after this handle was written. A marked process or an exit status tells whether the
                // instance had been started by then.
                if let Some(supervisor) = self.processes(id).into_iter().find(procfs::MarkedProcess::leads) {
                    return self.note(id, handle, supervisor.process);
                }
                if self.exit(id).is_some() {
                    return Ok(self.status(id));
                }
                handle
            }
            None => {
                let home = self.home(id);
                for folder in [home.join("home"), home.join("tmp")] {
                    fs::create_dir_all(&folder)
                        .map_err(DriverError::io(format!("making {}", folder.display())))?;
                }
                let _alone = self.ports.lock().unwrap_or_else(PoisonError::into_inner);
                let others = kept(&self.folder).into_iter().filter_map(|id| self.handle(&id));
                let given = others.filter(|other| other.boot == self.boot);
                let given = given.map(|other| other.port).collect();
                let handle = Handle {
                    scope: self.scope.clone(),
                    address,
                    port: free_port(address.unwrap_or(self.address), &given)
                        .map_err(DriverError::io("finding a free port"))?,
                    boot: self.boot.clone(),
                    pid: None,
                    start_ticks: None,
                };
                self.write_handle(id, &handle)?;
                handle
            }
        };
        let pid = self.spawn(order, run, &handle)?;
        match procfs::identify(pid) {
            Some(supervisor) => self.note(id, handle, supervisor),
            // It has ended already.
            None => {
                let gone = Pid { pid, start_ticks: 0 };
                self.note(id, handle, gone)?;
                Ok(self.status(id))
            }
        }
    }

    fn note(&self, id: &InstanceId, mut handle: Handle, supervisor: Pid) -> Result<Status, DriverError> {
        handle.pid = Some(supervisor.pid);
        handle.start_ticks = Some(supervisor.start_ticks);
        self.write_handle(id, &handle)?;
        Ok(self.described(&handle, supervisor))
    }

    fn spawn(&self, order: &Order, run: &str, handle: &Handle) -> Result<u32, DriverError> {
        let id = &order.id;
        let home = self.home(id);
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_file(id))
            .map_err(DriverError::io(format!("opening the log of instance {id}")))?;
        let errors = log
            .try_clone()
            .map_err(DriverError::io(format!("opening the log of instance {id}")))?;
        let own = ["home", "tmp"].map(|name| order.user.give(&home.join(name)));
        let given = own.into_iter().collect::<std::io::Result<()>>();
        given
            .and_then(|()| order.user.give_file(&log))
            .map_err(DriverError::io(format!(
                "giving instance {id} to the user that it runs as"
            )))?;
        let launch = Launch::new(&order.user, &order.env);
        let mut command = tokio::process::Command::new("/bin/sh");
        command
            .args(["-c", SUPERVISOR, "onward-instance", run])
            .arg(home.join("exit"))
            .arg(inherited_mark(&format!("{}{id}", self.scope)).to_string())
            .arg(OOM_SCORE_ADJ.to_string())
            .args(launch.words)
            .current_dir(self.work_folder(id))
            .env_clear()
            .env("LANG", "C.UTF-8")
            .env("HOME", home.join("home"))
            .env("TMPDIR", home.join("tmp"))
            .env("DATA_DIR", self.data_folder(&id.app, &order.user))
            .envs(launch.env)
            .env("HOST", handle.address.unwrap_or(self.address).to_string())
            .env("PORT", handle.port.to_string())
            .env("ONWARD_APP", &id.app.0)
            .env("ONWARD_RELEASE", id.release.to_string())
            .env(MARK, format!("{}{id}", self.scope))
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors)
            .process_group(0);
        let mut child = command.spawn().map_err(DriverError::io(format!(
            "starting instance {id} in {}",
            self.work_folder(id).display()
        )))?;
        let pid = child.id().expect("a child that was not waited for has an id");
        // A child that is not waited for stays a zombie.
        tokio::spawn(async move {
            let _ = child.wait().await;
        });
        Ok(pid)
    }

    async fn stop_now(&self, id: &InstanceId, grace: Duration) -> Result<(), DriverError> {
        let by_itself = self.exit(id).is_some();
        self.end(id, grace).await?;
        if !by_itself {
            let home = self.home(id);
            // A large tree takes seconds to remove, and no caller needs to wait for that.
            tokio::task::spawn_blocking(move || clear(&home));
        }
        Ok(())
    }

    async fn end(&self, id: &InstanceId, grace: Duration) -> Result<(), DriverError> {
        let mut found = self.processes(id);
        signal(&found, Signal::SIGTERM);
        let give_up = Instant::now() + grace;
        while !found.is_empty() && Instant::now() < give_up {
            tokio::time::sleep(POLL).await;
            found.retain(|process| procfs::lives(process.process));
            if found.is_empty() {
                found = self.processes(id);
            }
        }
        let give_up = Instant::now() + KILL_TIME;
        loop {
            let left = self.processes(id);
            if left.is_empty() {
                return Ok(());
            }
            signal(&left, Signal::SIGKILL);
            if Instant::now() >= give_up {
                return Err(DriverError::KillFailed { id: id.clone() });
            }
            tokio::time::sleep(POLL).await;
        }
    }
}

impl Driver for ProcessDriver {
    fn start(&self, order: Order) -> BoxFuture<'_, Result<Status, DriverError>> {
        Box::pin(async move {
            let Program::Tree { run, tree, address } = &order.program else {
                return Ok(Status::Absent);
            };
            self.prepare(&order, tree).await?;
            self.start_now(&order, run, *address)
        })
    }

    fn status(&self, id: &InstanceId) -> Status {
        let Some(handle) = self.handle(id) else {
            return Status::Absent;
        };
        if let Some(supervisor) = self.supervisor(&handle) {
            return self.described(&handle, supervisor);
        }
        if let Some(reason) = self.exit(id) {
            return Status::Exited { reason };
        }
        let unnoted = |handle: &Handle| handle.pid.is_none() && handle.boot == self.boot;
        if unnoted(&handle) {
            return match self.processes(id).into_iter().find(procfs::MarkedProcess::leads) {
                Some(supervisor) => self.described(&handle, supervisor.process),
                None => Status::Absent,
            };
        }
        let reason = match handle.boot == self.boot {
            true => "it is gone, and so is its supervisor: killed from outside",
            false => "the machine was started anew since",
        };
        Status::Exited {
            reason: reason.to_owned(),
        }
    }

    fn activity(&self, id: &InstanceId) -> procfs::Activity {
        procfs::activity(&self.processes(id))
    }

    fn stop(&self, id: &InstanceId, grace: Duration) -> BoxFuture<'_, Result<(), DriverError>> {
        let id = id.clone();
        Box::pin(async move { self.stop_now(&id, grace).await })
    }

    fn forget(&self, id: &InstanceId) {
        let home = self.home(id);
        if let Err(error) = fs::remove_dir_all(&home)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(%error, folder = %home.display(), "an ended instance's folder cannot be removed");
        }
        // This removes the app's folder with its last instance, and fails while it has others.
        let _ = fs::remove_dir(self.folder.join(&id.app.0));
    }

    fn known(&self) -> Vec<InstanceId> {
        let mut ids: Vec<InstanceId> = kept(&self.folder);
        let prefix = format!("{MARK}={}", self.scope);
        ids.extend(
            procfs::marked(&prefix)
                .iter()
                .filter_map(|found| InstanceId::parse(&found.value)),
        );
        ids.sort();
        ids.dedup();
        ids
    }

    fn log_file(&self, id: &InstanceId) -> PathBuf {
        self.home(id).join("log")
    }

    fn exec(&self, exec: Exec) -> BoxFuture<'_, Result<Running, DriverError>> {
        Box::pin(self.attach(exec))
    }

    fn end_unwatched(&self) {
        self.end_marked();
    }

    fn maintain(&self) {
        for id in kept(&self.folder) {
            if let Err(error) = rotate(&self.log_file(&id), LOG_BYTES_MAX) {
                tracing::warn!(%error, instance = %id, "an instance's log cannot be put aside");
            }
        }
    }
}

/// The file in the folder of an instance which says that it was stopped with its cluster.
pub(super) const HALTED: &str = "halted";

/// Ends every instance that has a handle below `folder`, whichever cluster and node it is of.
pub(crate) async fn stop_all(folder: &Path, grace: Duration) -> Result<(), DriverError> {
    let ids = kept(folder);
    for home in ids
        .iter()
        .map(|id| id.home(folder))
        .filter(|home| !home.join("exit").exists())
    {
        // Without the mark, its end counts as a crash.
        let _ = fs::write(home.join(HALTED), "");
    }
    stop_kept(folder, ids, grace).await
}

/// Ends those of these instances that have a handle below `folder`.
pub(crate) async fn stop_kept(
    folder: &Path,
    ids: Vec<InstanceId>,
    grace: Duration,
) -> Result<(), DriverError> {
    let drivers = ids.iter().cloned().filter_map(|id| {
        let localhost = IpAddr::from([127, 0, 0, 1]);
        let mut driver = ProcessDriver::new(
            folder.to_owned(),
            Store::new(PathBuf::new()),
            localhost,
            uuid::Uuid::nil(),
            NodeId(0),
        );
        driver.scope = driver.handle(&id)?.scope;
        Some((driver, id))
    });
    let stops = drivers.map(|(driver, id)| async move { driver.stop_now(&id, grace).await });
    futures::future::try_join_all(stops).await?;
    super::container::stop_kept(folder, ids, grace).await
}

/// The limit that marks the processes of an instance: see the head of this module.
fn inherited_mark(mark: &str) -> u64 {
    let digest = Sha256::digest(mark.as_bytes());
    let number = digest[..8]
        .iter()
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte));
    1 << 62 | number >> 2
}

/// The instances that have a folder.
pub(crate) fn kept(folder: &Path) -> Vec<InstanceId> {
    let names = |folder: &Path| -> Vec<String> {
        let entries = fs::read_dir(folder).into_iter().flatten();
        entries
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .collect()
    };
    let mut ids = Vec::new();
    for app in names(folder) {
        for name in names(&folder.join(&app)) {
            let text = format!("{app}/{}", name.replacen('-', "/", 1));
            ids.extend(InstanceId::parse(&text));
        }
    }
    ids
}

/// A free port that was not `given` to another instance, which may not listen yet.
fn free_port(address: IpAddr, given: &BTreeSet<u16>) -> std::io::Result<u16> {
    // Held until one is found, so that the system finds another each time.
    let mut held = Vec::new();
    loop {
        let listener = TcpListener::bind((address, 0))?;
        let port = listener.local_addr()?.port();
        if !given.contains(&port) {
            return Ok(port);
        }
        held.push(listener);
    }
}

/// Writes a file so that after a crash it is there whole or not at all.
pub(crate) fn write_durably(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let new = path.with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&new, path)?;
    match path.parent() {
        Some(folder) => File::open(folder)?.sync_all(),
        None => Ok(()),
    }
}

/// Sends a signal to every process group that one of these is in. A group is as old as its processes, and none but an
/// instance's own processes can be in it.
pub(super) fn signal(processes: &[procfs::MarkedProcess], signal: Signal) {
    let groups: BTreeSet<u32> = processes.iter().map(|process| process.group).collect();
    for group in groups {
        // It may have ended meanwhile.
        let _ = killpg(nix::unistd::Pid::from_raw(group.cast_signed()), signal);
    }
}

#[cfg(test)]
#[path = "process_tests.rs"]
mod tests;
