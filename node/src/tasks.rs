//! The servers and loops of a node: each reports its state, which an operator can query.

use crate::alarms::Alarm;
use crate::{Address, Live};
use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

/// The longest description of an error that is kept, in characters.
const ERROR_CHARS_MAX: usize = 500;
/// The maximum number of a task's alarms that are kept.
const ALARMS_MAX: usize = 500;
const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// All servers and loops of a node.
#[derive(Debug)]
pub struct Tasks {
    clock: fn() -> Instant,
    pub(crate) created: Instant,
    all: Mutex<Vec<Weak<Shared>>>,
}

/// A server or loop, which leaves the list once this is dropped.
#[derive(Debug)]
pub struct Task(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    name: &'static str,
    listens: Vec<Address>,
    clock: fn() -> Instant,
    now: Mutex<Now>,
}

#[derive(Debug)]
struct Now {
    state: String,
    since: Instant,
    error: Option<(String, Instant)>,
    /// When an error last counted as new.
    news_at: Option<Instant>,
    alarms: Vec<Alarm>,
}

/// The status of a server or loop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskStatus {
    pub name: &'static str,
    pub listens: Vec<SocketAddr>,
    /// Its current activity, or what it waits for.
    pub state: String,
    /// The time in this state, in ms.
    pub state_ms: u64,
    pub error: Option<TaskError>,
}

/// The last error of a server or loop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskError {
    pub text: String,
    pub age_ms: u64,
}

impl Tasks {
    /// An empty list. `clock` is `Instant::now` outside tests.
    pub fn new(clock: fn() -> Instant) -> Arc<Self> {
        Arc::new(Tasks {
            clock,
            created: clock(),
            all: Mutex::default(),
        })
    }

    /// Adds a task that is about to begin.
    pub fn add(&self, name: &'static str, listens: Vec<SocketAddr>) -> Task {
        self.add_server(name, listens.into_iter().map(Some).map(Live::new).collect())
    }

    /// The same for a server whose addresses may change. It takes the place of an earlier task of this name.
    pub fn add_server(&self, name: &'static str, listens: Vec<Address>) -> Task {
        let now = Now {
            state: "starts".to_owned(),
            since: (self.clock)(),
            error: None,
            news_at: None,
            alarms: Vec::new(),
        };
        let task = Arc::new(Shared {
            name,
            listens,
            clock: self.clock,
            now: Mutex::new(now),
        });
        let mut all = self.all();
        all.retain(|other| other.upgrade().is_some_and(|other| other.name != name));
        all.push(Arc::downgrade(&task));
        Task(task)
    }

    /// The status of each task, in the order in which they were added.
    pub fn status(&self) -> Vec<TaskStatus> {
        self.all()
            .iter()
            .filter_map(|task| Some(task.upgrade()?.status()))
            .collect()
    }

    pub fn alarms(&self) -> Vec<Alarm> {
        let tasks = Vec::from_iter(self.all().iter().filter_map(Weak::upgrade));
        tasks.iter().flat_map(|task| task.now().alarms.clone()).collect()
    }

    fn all(&self) -> MutexGuard<'_, Vec<Weak<Shared>>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Task {
    /// Sets the task's state: its activity, or what it waits for.
    pub fn set(&self, state: impl AsRef<str>) {
        self.0.set(state.as_ref());
    }

    /// Replaces the task's alarms. One more alarm counts those beyond the limit.
    pub fn set_alarms(&self, alarms: impl IntoIterator<Item: Into<Alarm>>) {
        let mut alarms = Vec::from_iter(alarms.into_iter().map(Into::<Alarm>::into));
        if let Some(first_dropped) = alarms.get(ALARMS_MAX) {
            let more = Alarm::More {
                topic: first_dropped.describe().topic,
                count: alarms.len() - ALARMS_MAX,
            };
            alarms.truncate(ALARMS_MAX);
            alarms.push(more);
        }
        self.0.now().alarms = alarms;
    }

    /// Records an error. The task's state stays.
    pub fn failed(&self, error: impl Display) {
        self.failed_anew(error);
    }

    /// Records an error; returns whether it differs from the last one, or has not counted as new for a minute.
    pub fn failed_anew(&self, error: impl Display) -> bool {
        let text: String = error.to_string().chars().take(ERROR_CHARS_MAX).collect();
        let (mut now, at) = (self.0.now(), (self.0.clock)());
        let is_repeated = now.error.as_ref().is_some_and(|(last, _)| *last == text)
            && now.news_at.is_some_and(|news_at| at - news_at < REPEAT_AFTER);
        now.error = Some((text, at));
        if !is_repeated {
            now.news_at = Some(at);
        }
        !is_repeated
    }
}

impl Drop for Task {
    /// A task that panicked stays in the list, for operators to see.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.set("crashed");
            std::mem::forget(Arc::clone(&self.0));
        }
    }
}

impl Shared {
    fn now(&self) -> MutexGuard<'_, Now> {
        self.now.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, state: &str) {
        let mut now = self.now();
        if now.state != state {
            now.state = state.to_owned();
            now.since = (self.clock)();
        }
    }

    fn status(&self) -> TaskStatus {
        let now = self.now();
        let at = (self.clock)();
        let age_ms = |since: Instant| at.saturating_duration_since(since).as_millis() as u64;
        let listens: Vec<_> = self.listens.iter().filter_map(|address| *address.get()).collect();
        let is_closed = listens.is_empty() && !self.listens.is_empty();
        TaskStatus {
            name: self.name,
            listens,
            state: if is_closed { "not listening" } else { &now.state }.to_owned(),
            state_ms: age_ms(now.since),
            error: now.error.as_ref().map(|(text, since)| TaskError {
                text: text.clone(),
                age_ms: age_ms(*since),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A clock that advances by a second with each reading.
    fn clock() -> Instant {
        static NEXT: Mutex<Option<Instant>> = Mutex::new(None);
        let mut next = NEXT.lock().expect("nobody panics with it");
        let now = next.unwrap_or_else(Instant::now);
        *next = Some(now + Duration::from_secs(1));
        now
    }

    #[test]
    fn a_state_lasts_until_it_changes_and_an_error_stays() {
        let tasks = Tasks::new(clock);
        let task = tasks.add("loop", Vec::new());
        task.set("waits");
        task.failed("no\u{e9}");
        task.set("waits");
        let status = &tasks.status()[0];
        assert_eq!((status.state.as_str(), status.state_ms), ("waits", 2000));
        let error = status.error.as_ref().expect("it failed");
        assert_eq!((error.text.as_str(), error.age_ms), ("no\u{e9}", 1000));
        drop(task);
        assert_eq!(tasks.status(), []);
    }

    #[test]
    fn a_task_that_panicked_stays_in_the_list() {
        let tasks = Tasks::new(Instant::now);
        let task = tasks.add("loop", Vec::new());
        let ended = std::thread::spawn(move || panic!("{task:?}")).join();
        assert!(ended.is_err());
        assert_eq!(tasks.status()[0].state, "crashed");
    }
}
