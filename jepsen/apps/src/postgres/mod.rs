//! A model of PostgreSQL: its data is a set of writes, and its WAL a chain of segments with those writes.

pub mod hook;
pub mod patroni;

use crate::checks::Check;
use crate::host::Trouble;
use crate::host::volume::{Dump, Files};
use crate::site::State;
use crate::writes::Writes;
use onward_runner_drivers::InstanceId;
use onward_statemachine::Millis;
use onward_statemachine::deployments::addons::replication;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, Position};
use patroni::{Member, Role};
use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// Stands in the WAL for a transaction that deletes everything. No write has this number.
const TRUNCATION: u32 = 0;
/// `archive_timeout`.
const SEGMENT_MS: u64 = 8_000;
/// How many complete segments a server keeps.
const KEPT_SEGMENTS: usize = 12;

/// The files in a spool or in a recovery by name, each with the time up to which it completes the archive.
pub type Spool = BTreeMap<SegmentName, (Arc<Segment>, Millis)>;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentName {
    timeline: u32,
    number: u32,
}

pub struct Segment {
    pub name: SegmentName,
    previous: Option<Arc<Segment>>,
    pub commits: Vec<(u32, Millis)>,
    pub described: data::Segment,
}

/// A data directory of PostgreSQL.
#[derive(Clone)]
pub struct Cluster {
    pub writes: Writes,
    version: String,
    /// The system identifier.
    system: u64,
    /// The segment that is being written, and its commits.
    open: SegmentName,
    commits: Vec<(u32, Millis)>,
    last: Option<Arc<Segment>>,
    /// The number of the oldest segment that this directory has had.
    first_number: u32,
    /// The complete segments that have yet to be spooled.
    ready: VecDeque<(Arc<Segment>, Millis)>,
    is_standby: bool,
}

/// The WAL that a restore has put beside its backup.
#[derive(Clone)]
pub struct Recovery {
    pub target: Option<Millis>,
    pub wal: Spool,
}

/// A running server.
pub struct Server {
    archives: bool,
    /// What an upgrade has saved. The app is locked out meanwhile.
    outgoing: Option<Dump>,
    pub member: Option<Member>,
    /// It accepts no connections until it is restarted. Patroni's own connection keeps working.
    pub is_hung: bool,
}

impl Server {
    pub fn is_listening(&self) -> bool {
        self.member.as_ref().is_none_or(|it| it.role != Role::Stopped)
    }

    pub fn is_primary(&self) -> bool {
        self.member.as_ref().is_none_or(|it| it.role == Role::Primary)
    }
}

impl Cluster {
    fn new(version: &str, system: u64, writes: Writes) -> Self {
        Cluster {
            system,
            writes,
            version: version.to_owned(),
            open: SegmentName {
                timeline: 1,
                number: 1,
            },
            commits: Vec::new(),
            last: None,
            first_number: 0,
            ready: VecDeque::new(),
            is_standby: false,
        }
    }

    fn position(&self) -> (u32, usize) {
        (self.open.number, self.commits.len())
    }

    /// The segment that is being written, if it ended at this time.
    fn describe_open(&self, now: Millis) -> data::Segment {
        let previous = self.last.as_ref().map(|it| it.described);
        let mut content = DefaultHasher::new();
        (previous.map(|it| it.checksum), &self.commits, now).hash(&mut content);
        data::Segment {
            position: Position {
                system: self.system,
                timeline: self.open.timeline,
                number: self.open.number.into(),
            },
            previous_timeline: previous.map_or(self.open.timeline, |it| it.position.timeline),
            checksum: content.finish() as u32,
        }
    }

    /// The newest segment that has any content.
    pub fn newest(&self) -> Option<data::Segment> {
        let is_open_empty = self.commits.is_empty()
            && self
                .last
                .as_ref()
                .is_some_and(|it| it.name.timeline == self.open.timeline);
        let complete = self.last.as_ref().filter(|_| is_open_empty);
        Some(complete.map_or_else(|| self.describe_open(Millis(0)), |it| it.described))
    }

    /// The last complete segment.
    pub fn end(&self) -> Option<Position> {
        self.last.as_ref().map(|it| it.described.position)
    }

    /// The segments in its directory that continue `end` and precede `next`.
    pub fn missed(&self, end: &data::Segment, next: Position) -> Vec<Arc<Segment>> {
        let history = std::iter::successors(self.last.clone(), |it| it.previous.clone());
        let kept = history
            .take(KEPT_SEGMENTS)
            .take_while(|it| it.name.number >= self.first_number);
        let between = end.position.number + 1..next.number;
        let mut missed = Vec::from_iter(kept.filter(|it| between.contains(&it.described.position.number)));
        missed.reverse();
        if missed.first().is_some_and(|it| !it.described.follows(end)) {
            missed.clear();
        }
        missed
    }

    /// A checkpoint removes all complete segments.
    pub fn recycle(&mut self) {
        self.first_number = self.open.number;
    }

    /// `pg_switch_wal`.
    fn switch(&mut self, now: Millis, archives: bool) {
        let described = self.describe_open(now);
        let commits = std::mem::take(&mut self.commits);
        let segment = Arc::new(Segment {
            name: self.open,
            previous: self.last.take(),
            commits,
            described,
        });
        self.ready.extend(archives.then(|| (Arc::clone(&segment), now)));
        self.last = Some(segment);
        self.open.number += 1;
    }

    /// What a restore makes of a copy of the server's files.
    pub fn recovered(&self) -> Cluster {
        let mut cluster = self.base();
        cluster.open.timeline += u32::from(std::mem::take(&mut cluster.is_standby));
        cluster
    }

    /// What `pg_basebackup` copies.
    fn base(&self) -> Cluster {
        Cluster {
            ready: VecDeque::new(),
            first_number: self.open.number,
            ..self.clone()
        }
    }

    /// Follows the newest timeline that continues this data, as far as the target.
    pub fn replay(&mut self, Recovery { target, wal }: &Recovery) -> Result<(), String> {
        let first = self.open;
        let mut replayed = None;
        loop {
            let previous = self.last.as_ref().map(Arc::as_ptr);
            let continues = |it: &&Arc<Segment>| {
                it.name.number == self.open.number && it.previous.as_ref().map(Arc::as_ptr) == previous
            };
            let Some(segment) = wal.values().map(|(it, _)| it).rfind(continues).cloned() else {
                break;
            };
            self.open.timeline = segment.name.timeline;
            for &(write, at) in &segment.commits {
                if target.is_some_and(|target| at > target) {
                    return Ok(());
                }
                if write == TRUNCATION {
                    self.writes = Writes::default();
                } else {
                    self.writes.insert(write);
                }
            }
            replayed = Some(segment.name);
            self.last = Some(segment);
            self.open.number += 1;
        }
        match wal.keys().next_back() {
            Some(&last) if last > first && Some(last) != replayed => {
                Err("the archived log has a gap".to_owned())
            }
            _ => Ok(()),
        }
    }
}

impl Files {
    /// Moves complete segments into the spool.
    pub fn archive(&mut self, count: usize) {
        if let Some(cluster) = self.postgres.as_mut().filter(|it| !it.is_standby) {
            let ready = cluster.ready.drain(..count.min(cluster.ready.len()));
            self.spool.extend(ready.map(|file| (file.0.name, file)));
        }
    }
}

impl State {
    pub fn server(&mut self, host: usize, id: &InstanceId) -> Option<&mut Server> {
        self.hosts[host]
            .processes
            .get_mut(id)
            .filter(|it| it.is_running())?
            .postgres
            .as_mut()
    }

    fn cluster_of(&mut self, host: usize, id: &InstanceId) -> Option<&mut Cluster> {
        self.files_of(host, id).ok()?.postgres.as_mut()
    }

    /// Completes the primary's segment.
    pub fn switch_segment(&mut self, host: usize, id: &InstanceId) {
        let now = self.now();
        let Some(archives) = self
            .server(host, id)
            .filter(|it| it.is_primary())
            .map(|it| it.archives)
        else {
            return;
        };
        if let Some(cluster) = self.cluster_of(host, id) {
            cluster.switch(now, archives);
            self.stream(host, id);
        }
    }

    /// One tick of a server's background processes.
    pub fn run_database(&mut self, host: usize, id: &InstanceId) {
        let now = self.now();
        if self.hosts[host].has(Trouble::DiskFull) {
            return;
        }
        let oldest = self
            .cluster_of(host, id)
            .and_then(|it| it.commits.first().copied());
        if oldest.is_some_and(|(_, at)| now.since(at) > SEGMENT_MS) {
            self.switch_segment(host, id);
        }
        if let Ok(files) = self.files_of(host, id) {
            files.archive(1);
        }
    }

    /// A client reads from a primary, which must have every write that another member has acknowledged.
    fn check_read(&mut self, host: usize, id: &InstanceId, owner: &Name) -> Option<()> {
        let own = self.cluster_of(host, id)?;
        let (timeline, content) = (own.open.timeline, own.writes.clone());
        let missing = self.ledger(owner).clone_if_stable()?.without(&content);
        let group = self.files_of(host, id).ok()?.group?;
        let directories = self.hosts.iter().flat_map(|it| it.volume.directories.values());
        let mut members = directories.filter(|it| it.files.group == Some(group));
        let is_deposed = members.any(|it| {
            it.files
                .postgres
                .as_ref()
                .is_some_and(|it| it.open.timeline > timeline)
        });
        if is_deposed && !missing.is_empty() {
            let text = format!(
                "a client reads from the former primary {id} on host-{host}, which lacks writes {missing}"
            );
            self.violate(Check::Reads, Some(owner), text);
        }
        Some(())
    }

    /// A client's transaction. It is acknowledged once the synchronous standbys have it.
    pub fn commit(&mut self, host: usize, id: &InstanceId, owner: &Name) {
        let Some(server) = self.server(host, id).filter(|it| it.is_primary() && !it.is_hung) else {
            return;
        };
        let is_locked = server.outgoing.is_some();
        let formed = server.member.as_ref().map(|it| it.formed);
        let group = self
            .read(|view| replication::working_group(view, owner))
            .map(|(_, group)| group);
        // Once a group has ended, no route leads to its members.
        let is_current = formed.is_none_or(|formed| group.is_some_and(|it| it.formed == formed));
        let relay = self.hosts[host].running.as_ref();
        let is_admitted = formed.is_none() || relay.is_some_and(|it| it.leases.admits(&id.app));
        if !is_current || !is_admitted || is_locked {
            return;
        }
        self.check_read(host, id, owner);
        if self.hosts[host].has(Trouble::DiskFull) {
            return;
        }
        let (write, now) = (self.new_write(), self.now());
        let Some(cluster) = self.cluster_of(host, id) else {
            return;
        };
        cluster.writes.insert(write);
        cluster.commits.push((write, now));
        let content = cluster.writes.clone();
        if self.stream(host, id) {
            self.acknowledge(owner, host, write, &content);
        }
    }
}
