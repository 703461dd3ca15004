//! The process driver: an instance is a supervised process in a process group of its own, which outlives this node's
//! process and is found again by it.
//!
//! It runs in a [copy of its own](onward_runner_host::files) of the built tree, which is removed when the instance is stopped. The copy of a
//! crashed instance stays until the app is started twice more, so that the cause can be looked for. Lasting files belong
//! into the app's data folder, `$DATA_DIR`, which outlives releases, deletion and the node's own directory.
//!
//! Each instance has a folder with what is kept of it: a record (port, process id, start time, boot), the exit status
//! that its supervisor leaves, and its log. The record is written with the port *before* the process is started; every
//! process carries the mark `ONWARD_INSTANCE=CLUSTER/NODE/APP/RELEASE/ORDINAL@REVISION` in its environment. So what a
//! crash between start and note left behind is found by its mark, and nothing is ever started twice. Programs may wipe
//! their environment, or write over it to change how they are called; so there is a second mark, which children
//! inherit whatever they do: the soft limit of the time that a real-time process may run without a pause, set to a
//! number of the instance's own, above 146,000 years.
//!
//! The supervisor is a few lines of shell: it waits for the run command and writes down how that ended.
//!
//! Limits: [`LOG_BYTES_MAX`](onward_runner_host::logs::LOG_BYTES_MAX) and one older file of that size for each instance.

mod driver;
mod exec;
mod prepare;

use crate::tracker::Tracker;
use crate::{DriverError, Handle, InstanceId, Order, Status, local};
use nix::sys::signal::{Signal, killpg};
use onward_ports::Reservation;
use onward_runner_host::data::{Store, UnsavedFiles, move_replaced_files};
use onward_runner_host::environment::{expand_data_dir, prepend_path};
use onward_runner_host::files::write_durably;
use onward_runner_host::instance::instances_in;
use onward_runner_host::launch::Launch;
use onward_runner_host::limits::OOM_SCORE_ADJ;
use onward_runner_host::logs::with_output;
use onward_runner_host::marks::{INSTANCE as MARK, Mark, Scan};
use onward_runner_host::processes::{self, Pid};
use onward_statemachine::deployments::instances::Process;
use onward_statemachine::mutant::{self, Mutant};
use prepare::clear;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// How often adopted instances are checked for an exit.
const ADOPTED_POLL: Duration = Duration::from_millis(500);
/// How long to wait for a killed process to disappear.
const KILL_TIME: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

/// Waits for the run command and leaves its exit status. `$1` is the command, `$2` the file. A stop signal goes to the
/// whole group. The supervisor ignores it, because a handler would make `wait` return the signal instead of the status. It uses a
/// handler only until the command has started, which would inherit an ignored signal.
/// `$3` is the mark that its children inherit; without prlimit(1) there is none. `$4` is the command's OOM score adjustment. The
/// rest are the words before the command that make it another user's. The command has the usual umask; what the supervisor writes is the node's.
const SUPERVISOR: &str = r#"
trap : TERM INT HUP
prlimit --pid $$ --rttime="$3:" >/dev/null 2>&1
(umask 022; echo "$4" 2>/dev/null >/proc/self/oom_score_adj; run=$1; shift 4; exec "$@" /bin/sh -c "$run") &
child=$!
trap '' TERM INT HUP
exec >/dev/null 2>&1
wait "$child"
printf '%s\n' "$?" >"$2.new" && mv "$2.new" "$2"
"#;

/// With this variable, only the command's own process group gets the stop signal at first, as in a container.
pub const STOPS_CHILDREN: &str = "ONWARD_STOPS_CHILDREN";
/// The file in an instance's directory that records this.
const STOPS_CHILDREN_FILE: &str = "stops-children";

/// Runs instances as processes of this machine.
#[derive(Debug)]
pub struct ProcessDriver {
    folder: PathBuf,
    /// The apps' persistent folders.
    data: Store,
    address: IpAddr,
    /// `CLUSTER/NODE/`: the prefix of this node's marks.
    scope: String,
    boot: String,
    /// The ports of the instances that this process started, which may not listen yet. Locked while one is chosen.
    ports: Mutex<Vec<Reservation>>,
    is_available: bool,
    tracker: Tracker,
    /// The running instances that the node's previous process started.
    adopted: OnceLock<Vec<Handle>>,
}

/// The stored record of an instance.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    /// [`ProcessDriver::scope`], by which [`stop_kept`] finds the processes.
    scope: String,
    /// Where it listens, if not at the address of the driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
    port: u16,
    boot: String,
    /// Its supervisor, once that is known to have been started.
    pid: Option<u32>,
    start_ticks: Option<u64>,
}

/// An environment whose `PATH` begins with `path`, whose relative directories are in `tree`.
fn with_path(mut env: BTreeMap<String, String>, path: &[PathBuf], tree: &Path) -> BTreeMap<String, String> {
    if !path.is_empty() {
        let joined = prepend_path(path, tree, env.get("PATH").map(AsRef::as_ref));
        env.insert("PATH".to_owned(), joined.to_string_lossy().into_owned());
    }
    // uWSGI finds the packages only this way.
    if path.iter().any(|it| it == Path::new(".venv/bin")) {
        env.entry("VIRTUAL_ENV".to_owned())
            .or_insert_with(|| tree.join(".venv").display().to_string());
    }
    env
}

/// Reserves a port that no instance in `given` has. A fixed port must be free, or the app's routes would lead to another server.
fn reserve(address: IpAddr, fixed: Option<u16>, given: &BTreeSet<u16>) -> Result<Reservation, DriverError> {
    let Some(port) = fixed else {
        return Reservation::ephemeral(address, |port| given.contains(&port))
            .map_err(DriverError::io("cannot find a free port"));
    };
    let reserved = Reservation::if_free((address, port).into())
        .map_err(DriverError::io(format!("cannot reserve port {port}")))?;
    reserved
        .filter(|_| !given.contains(&port))
        .ok_or(DriverError::PortInUse(port))
}

impl ProcessDriver {
    /// A driver that keeps its records below `folder` and the data of apps in `data`, and has instances listen on
    /// `address`. `scope` is `CLUSTER/NODE/`.
    pub fn new(folder: PathBuf, data: Store, address: IpAddr, scope: String) -> Self {
        ProcessDriver {
            folder,
            data,
            address,
            scope,
            boot: processes::boot_id(),
            ports: Mutex::default(),
            is_available: true,
            tracker: Tracker::new(),
            adopted: OnceLock::new(),
        }
    }

    /// Sets whether new instances may be placed on this driver.
    pub fn available(self, is_available: bool) -> Self {
        ProcessDriver { is_available, ..self }
    }

    fn home(&self, id: &InstanceId) -> PathBuf {
        id.home(&self.folder)
    }

    fn record(&self, id: &InstanceId) -> Option<Record> {
        let text = fs::read(self.home(id).join("handle.json")).ok()?;
        serde_json::from_slice(&text).ok()
    }

    fn write_record(&self, id: &InstanceId, record: &Record) -> Result<(), DriverError> {
        let home = self.home(id);
        let text = serde_json::to_vec(record).expect("a record has nothing that JSON refuses");
        write_durably(&home.join("handle.json"), &text).map_err(DriverError::io(format!(
            "cannot write the state file for instance {id}"
        )))
    }

    /// Every living process of an instance, its supervisor or not.
    fn processes(&self, id: &InstanceId) -> Vec<processes::MarkedProcess> {
        processes_of(&format!("{}{id}", self.scope))
    }

    /// The same without blocking.
    async fn search(&self, id: &InstanceId) -> Result<Vec<processes::MarkedProcess>, DriverError> {
        let scan = Scan::shared()
            .await
            .map_err(|_| DriverError::KillFailed { id: id.clone() })?;
        Ok(scan.with(&marks(&format!("{}{id}", self.scope))))
    }

    /// The copy of the built tree that an instance runs in.
    fn work_folder(&self, id: &InstanceId) -> PathBuf {
        self.home(id).join("app")
    }

    fn described(&self, id: &InstanceId, record: &Record, supervisor: Pid) -> Status {
        Status::Running(Handle::from_stored(
            id.clone(),
            Process {
                address: record.address.unwrap_or(self.address).to_string(),
                port: record.port,
                pid: supervisor.pid,
                start_ticks: supervisor.start_ticks,
            },
        ))
    }

    fn exit(&self, id: &InstanceId) -> Option<String> {
        let text = fs::read_to_string(self.home(id).join("exit")).ok()?;
        let code: i32 = text.trim().parse().ok()?;
        Some(with_output(&crate::exit(code), &self.log_file(id)))
    }

    /// The supervisor that a record names, if it lives.
    fn supervisor(&self, record: &Record) -> Option<Pid> {
        let process = Pid {
            pid: record.pid?,
            start_ticks: record.start_ticks?,
        };
        (record.boot == self.boot && processes::lives(process)).then_some(process)
    }

    fn start_now(
        &self,
        order: &Order,
        run: &str,
        path: &[PathBuf],
        (address, fixed_port): (Option<IpAddr>, Option<u16>),
    ) -> Result<Status, DriverError> {
        let id = &order.id;
        let record = match self.record(id) {
            Some(record) if mutant::on(Mutant::RolloutStepRepeated) => record,
            Some(record) if record.pid.is_some() || record.boot != self.boot => {
                return Ok(self.current_status(id));
            }
            Some(record) => {
                // The node crashed after this record was written. A marked process or an exit status tells whether the
                // instance had been started by then.
                if let Some(supervisor) = self
                    .processes(id)
                    .into_iter()
                    .find(processes::MarkedProcess::leads)
                {
                    return self.note(id, record, supervisor.process);
                }
                if self.exit(id).is_some() {
                    return Ok(self.current_status(id));
                }
                record
            }
            None => {
                let mut ports = self.ports.lock().unwrap_or_else(PoisonError::into_inner);
                let others = instances_in(&self.folder)
                    .into_iter()
                    .filter(|other| {
                        fixed_port.is_none() || !matches!(self.current_status(other), Status::Exited { .. })
                    })
                    .filter_map(|id| self.record(&id));
                let given = others.filter(|other| other.boot == self.boot);
                let given = BTreeSet::from_iter(given.map(|other| other.port));
                ports.retain(|reserved| given.contains(&reserved.port()));
                let reserved = reserve(address.unwrap_or(self.address), fixed_port, &given)?;
                let record = Record {
                    scope: self.scope.clone(),
                    address,
                    port: reserved.port(),
                    boot: self.boot.clone(),
                    pid: None,
                    start_ticks: None,
                };
                self.write_record(id, &record)?;
                ports.push(reserved);
                record
            }
        };
        let pid = self.spawn(order, run, path, &record)?;
        match processes::identify(pid) {
            Some(supervisor) => self.note(id, record, supervisor),
            // It has ended already.
            None => {
                let gone = Pid { pid, start_ticks: 0 };
                self.note(id, record, gone)?;
                Ok(self.current_status(id))
            }
        }
    }

    fn note(&self, id: &InstanceId, mut record: Record, supervisor: Pid) -> Result<Status, DriverError> {
        record.pid = Some(supervisor.pid);
        record.start_ticks = Some(supervisor.start_ticks);
        self.write_record(id, &record)?;
        Ok(self.described(id, &record, supervisor))
    }

    fn spawn(&self, order: &Order, run: &str, path: &[PathBuf], record: &Record) -> Result<u32, DriverError> {
        let id = &order.id;
        let home = self.home(id);
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_file(id))
            .map_err(DriverError::io(format!("cannot open the log of instance {id}")))?;
        let errors = log
            .try_clone()
            .map_err(DriverError::io(format!("cannot open the log of instance {id}")))?;
        order.user.give_file(&log).map_err(DriverError::io(format!(
            "cannot change the owner of instance {id}'s files to the app user"
        )))?;
        if order.env.contains_key(STOPS_CHILDREN) {
            fs::write(home.join(STOPS_CHILDREN_FILE), "").map_err(DriverError::io(format!(
                "cannot write the state file for instance {id}"
            )))?;
        }
        onward_runner_host::data::AddedVolumes::note_start(&home);
        let data = self.data_folder(&id.app, &order.user);
        let mut env = with_path(order.env.clone(), path, &self.work_folder(id));
        expand_data_dir(&mut env, &data.to_string_lossy());
        let launch = Launch::new(&order.user, env);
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
            .env("DATA_DIR", data)
            .envs(launch.env)
            .env("HOST", record.address.unwrap_or(self.address).to_string())
            .env("PORT", record.port.to_string())
            .env("ONWARD_APP", &id.app.0)
            .env("ONWARD_RELEASE", id.release.to_string())
            .env(MARK, format!("{}{id}", self.scope))
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors)
            .process_group(0);
        let mut child = command.spawn().map_err(DriverError::io(format!(
            "cannot start instance {id} in {}",
            self.work_folder(id).display()
        )))?;
        let pid = child.id().expect("a child that was not waited for has an id");
        let id = id.clone();
        let tracker = self.tracker.clone();
        tracker.started(&id);
        // A child that is not waited for stays a zombie.
        tokio::spawn(async move {
            let _ = child.wait().await;
            tracker.exited(&id);
        });
        Ok(pid)
    }

    async fn stop_now(&self, id: &InstanceId, grace: Duration) -> Result<(), DriverError> {
        let by_itself = self.exit(id).is_some();
        self.end(id, grace).await?;
        if self.data.exists() {
            let (store, home, id) = (self.data.clone(), self.home(id), id.clone());
            let instances = self.folder.clone();
            let kept = tokio::task::spawn_blocking(move || {
                move_replaced_files(&home)?;
                store.keep_added_of_process(&id, &home)?;
                if let Some(mut files) = UnsavedFiles::requested(&home) {
                    files.add_of_processes(&home);
                    files.finish();
                    // The runner names them as soon as the replica has stopped. After an error, `clear` tries again.
                    let _ = local::save_databases(&store, &instances, &id, &id.app);
                }
                Ok(())
            });
            kept.await
                .unwrap_or_else(|error| Err(error.into()))
                .map_err(DriverError::io(
                    "cannot move the replica's files to its volumes".to_owned(),
                ))?;
        }
        // `stop_kept` has no store for the instance's databases, so the node clears the directory when it forgets the instance.
        if !by_itself && self.data.exists() {
            // A large tree takes seconds to remove, and no caller needs to wait for that.
            drop(self.clear(id));
        }
        Ok(())
    }

    fn clear(&self, id: &InstanceId) -> tokio::task::JoinHandle<bool> {
        let (store, instances, id) = (self.data.clone(), self.folder.clone(), id.clone());
        tokio::task::spawn_blocking(move || clear(&store, &instances, &id))
    }

    async fn end(&self, id: &InstanceId, grace: Duration) -> Result<(), DriverError> {
        let give_up = Instant::now() + grace;
        if self.home(id).join(STOPS_CHILDREN_FILE).exists()
            && let Some(supervisor) = self.record(id).and_then(|record| self.supervisor(&record))
        {
            let _ = killpg(
                nix::unistd::Pid::from_raw(supervisor.pid.cast_signed()),
                Signal::SIGTERM,
            );
            while processes::lives(supervisor) && Instant::now() < give_up {
                tokio::time::sleep(POLL).await;
            }
        }
        let mut found = self.search(id).await?;
        if !grace.is_zero() {
            signal(&found, Signal::SIGTERM);
        }
        while !found.is_empty() && Instant::now() < give_up {
            tokio::time::sleep(POLL).await;
            found.retain(|process| processes::lives(process.process));
            if found.is_empty() {
                found = self.search(id).await?;
            }
        }
        let give_up = Instant::now() + KILL_TIME;
        loop {
            let left = self.search(id).await?;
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

    fn current_status(&self, id: &InstanceId) -> Status {
        let Some(record) = self.record(id) else {
            return Status::Absent;
        };
        if let Some(supervisor) = self.supervisor(&record) {
            return self.described(id, &record, supervisor);
        }
        if let Some(reason) = self.exit(id) {
            return Status::Exited { reason };
        }
        let unnoted = |record: &Record| record.pid.is_none() && record.boot == self.boot;
        if unnoted(&record) {
            return match self
                .processes(id)
                .into_iter()
                .find(processes::MarkedProcess::leads)
            {
                Some(supervisor) => self.described(id, &record, supervisor.process),
                None => Status::Absent,
            };
        }
        let reason = match record.boot == self.boot {
            true => "the process and its supervisor were killed",
            false => "the host was rebooted",
        };
        Status::Exited {
            reason: reason.to_owned(),
        }
    }

    fn adopt(&self) {
        let mut adopted = Vec::new();
        for id in on_disk(&self.folder) {
            if let Status::Running(handle) = self.current_status(&id) {
                self.tracker.started(&id);
                adopted.push(handle);
            }
        }
        self.adopted.get_or_init(|| adopted);
    }

    /// Polls adopted instances until all have exited. They are not children of this process, so it cannot wait for them.
    async fn watch_adopted(&self) {
        let mut running = self.adopted.get().cloned().unwrap_or_default();
        while !running.is_empty() {
            tokio::time::sleep(ADOPTED_POLL).await;
            for handle in running.extract_if(.., |handle| !processes::lives(handle.pid())) {
                self.tracker.exited(handle.id());
            }
        }
    }

    async fn known(&self) -> Vec<InstanceId> {
        let prefix = format!("{MARK}={}", self.scope);
        let folder = self.folder.clone();
        let (marked, mut ids) = local::blocking(move || (processes::marked(&prefix), on_disk(&folder))).await;
        ids.extend(marked.iter().filter_map(|found| InstanceId::parse(&found.value)));
        ids.sort();
        ids.dedup();
        ids
    }

    fn log_file(&self, id: &InstanceId) -> PathBuf {
        local::log_file(&self.folder, id)
    }
}

/// The instances whose directory has files of this driver. The tree is copied before the record is written.
fn on_disk(folder: &Path) -> Vec<InstanceId> {
    let mut ids = instances_in(folder);
    ids.retain(|id| {
        ["handle.json", "app", "app.new"]
            .iter()
            .any(|name| id.home(folder).join(name).exists())
    });
    ids
}

/// Every living process of the instance with this mark.
fn processes_of(mark: &str) -> Vec<processes::MarkedProcess> {
    Scan::now().with(&marks(mark))
}

fn marks(mark: &str) -> [Mark; 2] {
    [Mark::Instance(mark.to_owned()), Mark::Limit(inherited_mark(mark))]
}

/// Ends those of these instances that have a record below `folder`.
pub(crate) async fn stop_kept(
    folder: &Path,
    ids: Vec<InstanceId>,
    grace: Duration,
) -> Result<(), DriverError> {
    let drivers = ids.into_iter().filter_map(|id| {
        let localhost = IpAddr::from([127, 0, 0, 1]);
        let mut driver = ProcessDriver::new(
            folder.to_owned(),
            Store::new(PathBuf::new()),
            localhost,
            String::new(),
        );
        driver.scope = driver.record(&id)?.scope;
        Some((driver, id))
    });
    let stops = drivers.map(|(driver, id)| async move { driver.stop_now(&id, grace).await });
    futures::future::try_join_all(stops).await?;
    Ok(())
}

/// The limit that marks the processes of an instance: see the head of this module.
fn inherited_mark(mark: &str) -> u64 {
    let digest = Sha256::digest(mark.as_bytes());
    let number = digest[..8]
        .iter()
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte));
    1 << 62 | number >> 2
}

/// Sends a signal to every process group that one of these is in. A group is as old as its processes, and none but an
/// instance's own processes can be in it.
fn signal(processes: &[processes::MarkedProcess], signal: Signal) {
    let groups: BTreeSet<u32> = processes.iter().map(|process| process.group).collect();
    for group in groups {
        // It may have ended meanwhile.
        let _ = killpg(nix::unistd::Pid::from_raw(group.cast_signed()), signal);
    }
}

#[cfg(test)]
mod tests;
