//! The faults. The choice of a step selects how long a temporary one lasts.

use super::{Call, Done};
use crate::checks::known::KnownFault;
use crate::host::Trouble;
use crate::host::volume::{Files, Volume};
use crate::site::State;
use crate::workloads;
use crate::writes::Writes;
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{addons, data};
use std::time::Duration;
use tokio::time::Instant;

const DURATIONS_MS: [u64; 8] = [100, 500, 1500, 3000, 5000, 9000, 16_000, 30_000];
const OUTAGE_MS: u64 = 90_000;
const HOUR_MS: u64 = 3_600_000;
/// More than a new primary archives again.
const BULK_SEGMENTS: usize = 30;

impl State {
    fn trouble(&mut self, host: usize, trouble: Trouble, milliseconds: u64) {
        self.note(|| format!("host-{host}: {trouble:?} for {milliseconds} ms"));
        self.hosts[host]
            .troubles
            .insert(trouble, Instant::now() + Duration::from_millis(milliseconds));
        self.reconnect();
    }

    /// A fault destroys these files of a host.
    fn damage<'a>(&mut self, host: usize, files: impl IntoIterator<Item = &'a Files>) {
        let mut writes = Writes::default();
        files.into_iter().for_each(|it| it.add_to(&mut writes));
        self.hosts[host].damages += 1;
        let is_outdated = self.hosts[host].is_outdated;
        let revision = self.cluster.log.revision;
        for ledger in self
            .ledgers
            .values_mut()
            .filter(|it| !it.acknowledged.among(&writes).is_empty())
        {
            ledger.damaged_at = Some(Instant::now());
            ledger.damaged_after = Some(revision);
            // Directories have no identity there, so an app starts again on an empty one.
            if is_outdated {
                ledger.current = Writes::default();
            }
        }
    }

    pub(super) fn destroy(&mut self, host: usize) {
        self.note(|| format!("host-{host} is destroyed"));
        self.power_off(host);
        self.hosts[host].is_lost = true;
        self.hosts[host].snapshot = None;
        let volume: Volume = std::mem::take(&mut self.hosts[host].volume);
        self.damage(host, volume.directories.values().map(|it| &it.files));
    }

    fn running_instances(&self, host: usize, app: &Name) -> Vec<InstanceId> {
        let running = self.hosts[host]
            .processes
            .iter()
            .filter(|(_, it)| it.is_running());
        let own = running
            .filter(|(id, it)| id.app == *app || it.data.as_ref().is_some_and(|(owner, _)| owner == app));
        own.map(|(id, _)| id.clone()).collect()
    }

    fn kill(&mut self, host: usize, app: &Name) {
        for id in self.running_instances(host, app) {
            self.process(host, &id).exit("it was killed");
        }
    }
}

fn strike(call: &Call, trouble: Trouble) -> Option<usize> {
    let host = call.host()?;
    call.site.lock().trouble(host, trouble, call.pick(DURATIONS_MS)?);
    Some(host)
}

/// Kills Onward, whose apps keep running.
pub async fn crash(call: &Call) -> Done {
    strike(call, Trouble::Down).map(|host| call.site.lock().kill_daemon(host))
}

pub async fn power_off(call: &Call) -> Done {
    strike(call, Trouble::Down).map(|host| call.site.lock().power_off(host))
}

/// Keeps the machine of one member of the database down for so long that the next steps run without it.
pub async fn power_off_member(call: &Call) -> Done {
    let group = call
        .site
        .read(|view| addons::replication::get(view, &workloads::database()))?
        .group?;
    let member = call.pick(group.members)?;
    let node = call.site.read(|view| data::get(view, &member))?.node;
    let mut state = call.site.lock();
    let host = state.host_of(node)?;
    state.trouble(host, Trouble::Down, OUTAGE_MS);
    state.power_off(host);
    Some(())
}

pub async fn pause(call: &Call) -> Done {
    strike(call, Trouble::Paused).map(drop)
}

pub async fn partition(call: &Call) -> Done {
    strike(call, Trouble::Partitioned).map(drop)
}

pub async fn delay_reports(call: &Call) -> Done {
    strike(call, Trouble::SlowLink).map(drop)
}

pub async fn fill_disk(call: &Call) -> Done {
    strike(call, Trouble::DiskFull).map(drop)
}

pub async fn fail_disk(call: &Call) -> Done {
    strike(call, Trouble::DiskFailing).map(drop)
}

pub async fn crash_loop(call: &Call) -> Done {
    strike(call, Trouble::CrashLoop).map(drop)
}

/// Kills Onward on all servers.
pub async fn stop_servers(call: &Call) -> Done {
    let mut state = call.site.lock();
    for host in 0..state.hosts.len() {
        if !state.hosts[host].is_agent {
            state.trouble(host, Trouble::Down, call.pick(DURATIONS_MS)?);
            state.kill_daemon(host);
        }
    }
    Some(())
}

pub async fn kill_replicas(call: &Call) -> Done {
    let (host, app) = (call.host()?, call.writer()?);
    call.site.lock().kill(host, &app);
    Some(())
}

/// The database accepts no more connections, until Onward restarts it.
pub async fn hang_database(call: &Call) -> Done {
    let (host, app) = (call.host()?, call.writer()?);
    let mut state = call.site.lock();
    let id = state.running_instances(host, &app).pop()?;
    state.server(host, &id).filter(|it| it.is_primary())?.is_hung = true;
    state.note(|| format!("{id} hangs"));
    Some(())
}

pub async fn lose_directory(call: &Call) -> Done {
    let (host, app) = (call.host()?, call.writer()?);
    let mut state = call.site.lock();
    let directory = state.hosts[host].volume.directories.remove(&app.0)?;
    state.kill(host, &app);
    state.damage(host, [&directory.files]);
    Some(())
}

/// Deletes everything except the marker.
pub async fn empty_directory(call: &Call) -> Done {
    let (host, app) = (call.host()?, call.writer()?);
    let mut state = call.site.lock();
    let files = std::mem::take(&mut state.hosts[host].volume.in_place(&app)?.files);
    state.kill(host, &app);
    state.damage(host, [&files]);
    Some(())
}

/// Destroys a machine, unless the cluster could never have a leader again.
pub async fn lose_machine(call: &Call) -> Done {
    let (host, mut state) = (call.host()?, call.site.lock());
    let was_lost = std::mem::replace(&mut state.hosts[host].is_lost, true);
    let is_dispensable = state.could_lead(&state.cluster.voters);
    state.hosts[host].is_lost = was_lost;
    is_dispensable.then(|| state.destroy(host))
}

/// Of the target, or of all agents at once, as by their hypervisor.
pub async fn take_snapshot(call: &Call) -> Done {
    let (target, mut state) = (call.host()?, call.site.lock());
    let mut taken = None;
    for (index, host) in state.hosts.iter_mut().enumerate() {
        // A server that returns from a snapshot refuses to start.
        if host.is_agent && (index == target || strikes_all(call)) {
            host.snapshot = Some(host.volume.clone());
            taken = Some(());
        }
    }
    taken
}

fn strikes_all(call: &Call) -> bool {
    call.choice.is_multiple_of(3)
}

/// Reverts the target if it has a snapshot, and otherwise any host that has one, or all of them.
pub async fn revert_to_snapshot(call: &Call) -> Done {
    let (target, mut state) = (call.host()?, call.site.lock());
    let mut hosts = [target].into_iter().chain(0..state.hosts.len());
    hosts.find_map(|host| revert(&mut state, host))?;
    if strikes_all(call) {
        while hosts.find_map(|host| revert(&mut state, host)).is_some() {}
    }
    Some(())
}

fn revert(state: &mut State, host: usize) -> Done {
    let snapshot = state.hosts[host].snapshot.take()?;
    state.power_off(host);
    let volume = std::mem::replace(&mut state.hosts[host].volume, snapshot);
    state.damage(host, volume.directories.values().map(|it| &it.files));
    // The database continues without the commits that had not been archived, and so does any recovery.
    let mut destroyed = Writes::default();
    volume
        .directories
        .values()
        .for_each(|it| it.files.add_to(&mut destroyed));
    let destroyed = destroyed
        .without(&state.in_directories())
        .without(&state.in_backups());
    for (_, content) in state.ledgers.values_mut().flat_map(|it| &mut it.history) {
        *content = content.without(&destroyed);
    }
    let mut writes = Writes::default();
    let both = volume
        .directories
        .values()
        .chain(state.hosts[host].volume.directories.values());
    both.for_each(|it| it.files.add_to(&mut writes));
    let affected = state
        .ledgers
        .iter()
        .filter(|(_, it)| !it.acknowledged.among(&writes).is_empty());
    for app in Vec::from_iter(affected.map(|(app, _)| app.clone())) {
        state.excuse(&app, KnownFault::RevertedNode);
    }
    Some(())
}

/// Someone deletes a WAL file before it is archived.
pub async fn drop_wal(call: &Call) -> Done {
    let (host, app) = (call.host()?, call.writer()?);
    let mut state = call.site.lock();
    let id = state.running_instances(host, &app).pop()?;
    state.switch_segment(host, &id);
    let files = state.files_of(host, &id).ok()?;
    files.archive(usize::MAX);
    files.spool.pop_last()?;
    // The server may have recycled the file too.
    if call.choice.is_multiple_of(2) {
        files.postgres.as_mut()?.recycle();
    }
    Some(())
}

/// Writes WAL faster than it is archived.
pub async fn bulk_load(call: &Call) -> Done {
    let (host, app) = (call.host()?, call.writer()?);
    let mut state = call.site.lock();
    let id = state.running_instances(host, &app).pop()?;
    (0..BULK_SEGMENTS).for_each(|_| state.switch_segment(host, &id));
    Some(())
}

/// Lets hours or days pass on the wall clock, so that schedules and retention act.
pub async fn skip_time(call: &Call) -> Done {
    call.site.lock().skipped_ms += call.pick([2, 30, 200])? * HOUR_MS;
    Some(())
}
