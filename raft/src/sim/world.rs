//! The state shared by all machines of a simulation: random numbers, time, the network, and the trace.

use super::hardware::MachineState;
use super::logs::Logs;
use super::net::Network;
use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// The time at which every simulation begins, in ms since 1970.
const EPOCH_MS: u64 = 1_800_000_000_000;

/// A simulated site. Clones share it.
#[derive(Clone)]
pub struct World(Arc<Shared>);

struct Shared {
    random: Mutex<ChaCha8Rng>,
    began: Instant,
    trace: Mutex<Option<Vec<String>>>,
    complaints: Mutex<Vec<String>>,
    pulse: Mutex<Pulse>,
    network: Network,
    machines: Mutex<Vec<Weak<MachineState>>>,
}

/// Whether simulated time advances.
#[derive(Default)]
struct Pulse {
    polls: u64,
    at: Duration,
}

/// This many polls of tasks without an advance of time are an endless loop.
const POLLS_MAX: u64 = 200_000;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl World {
    /// A reference that can be upgraded only while something still holds the world.
    pub fn downgrade(&self) -> std::sync::Weak<impl Sized + use<>> {
        Arc::downgrade(&self.0)
    }

    /// Runs `body` in a new world, in simulated time. If `traced`, all notes are kept.
    ///
    /// # Panics
    /// If it is called within another runtime.
    pub fn run<T>(seed: u64, traced: bool, body: impl AsyncFnOnce(World) -> T) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .expect("a runtime of one thread takes nothing that can be lacking");
        // With one subscriber in the process, `tracing` asks that of the thread which meets a message first, and a world on another
        // thread may have none: the message would be lost here, too.
        let another = traced.then(|| tracing::Dispatch::new(Logs));
        let logs = traced.then(|| tracing::subscriber::set_default(Logs));
        let result = runtime.block_on(async {
            let world = World(Arc::new(Shared {
                random: Mutex::new(ChaCha8Rng::seed_from_u64(seed)),
                began: Instant::now(),
                trace: Mutex::new(traced.then(Vec::new)),
                complaints: Mutex::default(),
                pulse: Mutex::default(),
                network: Network::default(),
                machines: Mutex::default(),
            }));
            let result = body(world.clone()).await;
            world.end();
            result
        });
        drop(runtime);
        drop((logs, another));
        result
    }

    /// Notes a machine of this world.
    pub(super) fn keep(&self, machine: &Arc<MachineState>) {
        lock(&self.0.machines).push(Arc::downgrade(machine));
    }

    /// Machines and their processes refer to each other: without this, no world would ever be freed.
    fn end(&self) {
        for machine in lock(&self.0.machines).drain(..) {
            if let Some(machine) = machine.upgrade() {
                machine.forget_process();
            }
        }
    }

    /// The simulated time since the beginning.
    pub fn elapsed(&self) -> Duration {
        self.0.began.elapsed()
    }

    /// The time of a correct clock, in ms since 1970.
    pub fn now_ms(&self) -> u64 {
        EPOCH_MS + self.elapsed().as_millis() as u64
    }

    /// Adds a note to the trace, if there is one.
    pub fn note(&self, what: impl FnOnce() -> String) {
        if let Some(trace) = lock(&self.0.trace).as_mut() {
            let now = self.elapsed();
            trace.push(format!("{:>12.6} {}", now.as_secs_f64(), what()));
        }
    }

    /// Takes the trace.
    pub fn take_trace(&self) -> Vec<String> {
        lock(&self.0.trace).take().unwrap_or_default()
    }

    /// Notes a failure, such as the panic of a task.
    pub(crate) fn complain(&self, what: String) {
        self.note(|| what.clone());
        lock(&self.0.complaints).push(what);
    }

    /// The failures so far.
    pub fn complaints(&self) -> Vec<String> {
        lock(&self.0.complaints).clone()
    }

    /// Counts a poll of a task; returns whether tasks are polled endlessly without an advance of time.
    pub(crate) fn spins(&self) -> bool {
        let mut pulse = lock(&self.0.pulse);
        pulse.polls += 1;
        if pulse.polls.is_multiple_of(1024) {
            let now = self.elapsed();
            if now != pulse.at {
                *pulse = Pulse { polls: 0, at: now };
            }
        }
        pulse.polls > POLLS_MAX
    }

    pub(crate) fn random<T>(&self, draw: impl FnOnce(&mut ChaCha8Rng) -> T) -> T {
        draw(&mut lock(&self.0.random))
    }

    pub(crate) fn network(&self) -> &Network {
        &self.0.network
    }
}
