//! Everything that exists in one simulation, behind one lock. No task holds the lock across an await.

use crate::checks::known::KnownFault;
use crate::checks::ledger::Ledger;
use crate::checks::{Check, Violation};
use crate::cluster::Cluster;
use crate::host::Host;
use crate::host::copier::Archive;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::trash;
use onward_statemachine::files::Digest;
use onward_statemachine::{Fault, Millis, Revision, View};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use uuid::Uuid;

/// `apps.lost_after_s`.
pub const LOST_AFTER: Duration = Duration::from_secs(6);
/// How often the models act: elections, the ends of faults, clients and databases.
pub const TICK: Duration = Duration::from_millis(250);
const START: Millis = Millis(1_800_000_000_000);

#[derive(Clone)]
pub struct Site {
    state: Arc<Mutex<State>>,
    /// Signals new entries in the log, and changes of the network.
    pub changed: Arc<Notify>,
}

pub struct State {
    pub random: ChaCha8Rng,
    started: Instant,
    /// How far the wall clock has jumped ahead.
    pub skipped_ms: u64,
    pub cluster: Cluster,
    pub hosts: Vec<Host>,
    /// The content of the cluster's files. It counts only while the log holds it.
    pub files: BTreeMap<Digest, Archive>,
    /// By the app that owns the data.
    pub ledgers: BTreeMap<Name, Ledger>,
    /// The ledgers of the previews and databases in the trash, as of their deletion.
    pub trashed: BTreeMap<trash::Id, (Name, Ledger)>,
    pub last_write: u32,
    /// `last_write` at each revision that has assigned a name to a team.
    pub last_write_at: BTreeMap<Revision, u32>,
    pub excluded: BTreeSet<KnownFault>,
    /// The first one.
    pub violation: Option<Violation>,
    pub trace: Option<Vec<String>>,
    pub changed: Arc<Notify>,
}

impl Site {
    pub fn new(seed: u64, excluded: BTreeSet<KnownFault>, is_traced: bool) -> Self {
        let changed = Arc::new(Notify::new());
        let state = State {
            random: ChaCha8Rng::seed_from_u64(seed),
            started: Instant::now(),
            skipped_ms: 0,
            cluster: Cluster::default(),
            hosts: Vec::new(),
            files: BTreeMap::new(),
            ledgers: BTreeMap::new(),
            trashed: BTreeMap::new(),
            last_write: 0,
            last_write_at: BTreeMap::new(),
            excluded,
            violation: None,
            trace: is_traced.then(Vec::new),
            changed: Arc::clone(&changed),
        };
        Site {
            state: Arc::new(Mutex::new(state)),
            changed,
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the latest state of the log.
    pub fn read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> T {
        self.lock().read(read)
    }

    /// Sleeps for a random number of milliseconds.
    pub async fn sleep(&self, range: RangeInclusive<u64>) {
        let milliseconds = self.lock().random.random_range(range);
        tokio::time::sleep(Duration::from_millis(milliseconds)).await;
    }

    /// Runs the models that have no task of their own.
    pub async fn run(self) {
        loop {
            tokio::time::sleep(TICK).await;
            crate::host::supervise(&self);
            let mut state = self.lock();
            state.elect();
            state.run_processes();
        }
    }
}

impl State {
    pub fn now(&self) -> Millis {
        START.plus(self.started.elapsed().as_millis() as u64 + self.skipped_ms)
    }

    pub fn read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> T {
        read(&*self.cluster.log.store).expect("the state is sound")
    }

    pub fn new_id(&mut self) -> Uuid {
        Uuid::from_u128(self.random.random())
    }

    pub fn note(&mut self, text: impl FnOnce() -> String) {
        if let Some(trace) = &mut self.trace {
            trace.push(format!("{:8.3} {}", self.started.elapsed().as_secs_f64(), text()));
        }
    }

    /// Whether a known fault that has struck this app explains a failure of this check.
    pub fn is_excused(&self, check: Check, app: Option<&Name>) -> bool {
        let ledger = app.and_then(|app| self.ledgers.get(app));
        ledger.is_some_and(|it| it.excuses.iter().any(|known| known.explains(check)))
    }

    pub fn violate(&mut self, check: Check, app: Option<&Name>, text: String) {
        if self.violation.is_none() && !self.is_excused(check, app) {
            self.note(|| format!("VIOLATION {text}"));
            self.violation = Some(Violation { check, text });
        }
    }
}
