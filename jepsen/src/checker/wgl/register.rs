//! Registers: a value that is read, written, taken away, and compared and set.
//!
//! [`Register`] models values only. [`Versioned`] also checks revisions: for a write, the one that it made; for a read,
//! that of the value found and that of the whole state that it saw.

use super::{Fate, Model, Op};
use crate::history::TimeNs;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// An operation on a register. A value of `None` means that the key does not exist.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Input<V> {
    Read,
    /// Sets the value.
    Write(Option<V>),
    /// Sets the value to `to` if it is `from`.
    CompareAndSet {
        from: Option<V>,
        /// The new value.
        to: Option<V>,
    },
    /// Sets the value to `to` if the current one was written at this revision, 0 for none. Only [`Versioned`] can check
    /// this.
    CompareRevision {
        modified: u64,
        /// The new value.
        to: Option<V>,
    },
}

/// The answer of a [`Register`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Output<V> {
    /// The current value.
    Read(Option<V>),
    Written,
    /// Whether the comparison held and the value was set.
    Compared(bool),
}

/// A register that does not exist at first.
#[derive(Debug, Clone, Copy)]
pub struct Register<V>(PhantomData<V>);

impl<V> Default for Register<V> {
    fn default() -> Self {
        Register(PhantomData)
    }
}

impl<V: Clone + Eq + Hash + Debug> Model for Register<V> {
    type State = Option<V>;
    type Input = Input<V>;
    type Output = Output<V>;

    fn initial(&self) -> Option<V> {
        None
    }

    fn step(&self, state: &Option<V>, input: &Input<V>, output: Option<&Output<V>>) -> Option<Option<V>> {
        match (input, output) {
            (Input::Read, None) => Some(state.clone()),
            (Input::Read, Some(Output::Read(value))) => (value == state).then(|| state.clone()),
            (Input::Write(value), None | Some(Output::Written)) => Some(value.clone()),
            (Input::CompareAndSet { from, to }, output) => {
                let next = if from == state { to } else { state };
                match output {
                    None => Some(next.clone()),
                    Some(Output::Compared(done)) => (*done == (from == state)).then(|| next.clone()),
                    Some(_) => None,
                }
            }
            _ => None,
        }
    }

    fn only_reads(&self, _: &Input<V>, output: &Output<V>) -> bool {
        matches!(output, Output::Read(_) | Output::Compared(false))
    }

    fn hides(&self, input: &Input<V>) -> bool {
        matches!(input, Input::Write(_))
    }
}

/// The answer of a [`Versioned`] register. `at` is the revision of the whole state.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Stamped<V> {
    /// The current value, with the revision at which it was written.
    Read {
        /// The state that was read.
        at: u64,
        found: Option<(u64, V)>,
    },
    /// Done, in this revision.
    Written { at: u64 },
    /// The value was set in this revision, or the comparison failed in it.
    Compared {
        at: u64,
        /// Whether it was done.
        done: bool,
    },
}

/// A register whose revisions only rise.
#[derive(Debug, Clone, Copy)]
pub struct Versioned<V>(PhantomData<V>);

impl<V> Default for Versioned<V> {
    fn default() -> Self {
        Versioned(PhantomData)
    }
}

/// The state of a [`Versioned`] register.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Version<V> {
    pub value: Option<V>,
    /// The revision of the last write; `None` where no answer told it yet.
    pub modified: Option<u64>,
    /// A lower bound for the revision of the last write; later answers do not raise it.
    pub since: u64,
    /// The state is at least this old: no write from now on has this revision.
    pub at_least: u64,
}

impl<V: Clone + Eq + Hash + Debug> Model for Versioned<V> {
    type State = Version<V>;
    type Input = Input<V>;
    type Output = Stamped<V>;

    fn initial(&self) -> Version<V> {
        Version {
            value: None,
            modified: Some(0),
            since: 0,
            at_least: 0,
        }
    }

    fn step(&self, state: &Version<V>, input: &Input<V>, output: Option<&Stamped<V>>) -> Option<Version<V>> {
        match (input, output) {
            (Input::Read, None) => Some(state.clone()),
            (Input::Read, Some(Stamped::Read { at, found })) => state.read(*at, found.as_ref()),
            (Input::Write(value), None) => Some(state.written(value, None)),
            (Input::Write(value), Some(Stamped::Written { at })) => state.writes(value, *at),
            (Input::CompareAndSet { from, to }, output) => state.compares(*from == state.value, to, output),
            (Input::CompareRevision { modified, to }, output) => {
                let matches = match (state.modified, &state.value) {
                    (_, None) => *modified == 0,
                    (Some(written), Some(_)) => written == *modified,
                    // The revision is not known yet: it may be any from `since` on.
                    (None, Some(_)) => match output {
                        Some(Stamped::Compared { done, .. }) if *modified >= state.since => *done,
                        Some(_) => false,
                        None => *modified >= state.since,
                    },
                };
                match state.modified {
                    None if matches => state.told(*modified).compares(matches, to, output),
                    _ => state.compares(matches, to, output),
                }
            }
            _ => None,
        }
    }

    /// The revision; within one revision, the write comes before reads.
    fn place(&self, output: &Stamped<V>) -> Option<u64> {
        Some(match output {
            Stamped::Written { at } | Stamped::Compared { at, done: true } => 2 * at,
            Stamped::Read { at, .. } | Stamped::Compared { at, done: false } => 2 * at + 1,
        })
    }

    fn hides(&self, input: &Input<V>) -> bool {
        matches!(input, Input::Write(_))
    }
}

/// An observation of a value in a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sighting<K, V> {
    pub key: K,
    pub value: V,
    /// The revision at which it was written.
    pub modified: u64,
    pub at_ns: TimeNs,
}

/// Resolves the fate of each write of unknown outcome whose value was read: it took place at the revision read with it,
/// and before that read. No value may be written twice.
pub fn settle<K: Ord, V: Clone + Ord>(
    ops: &mut [Op<K, Input<V>, Stamped<V>>],
    sightings: impl IntoIterator<Item = Sighting<K, V>>,
) {
    let mut first: BTreeMap<K, BTreeMap<V, (TimeNs, u64)>> = BTreeMap::new();
    for Sighting {
        key,
        value,
        modified,
        at_ns,
    } in sightings
    {
        let seen = first
            .entry(key)
            .or_default()
            .entry(value)
            .or_insert((at_ns, modified));
        *seen = (at_ns, modified).min(*seen);
    }
    for op in ops.iter_mut().filter(|op| matches!(op.fate, Fate::Unknown)) {
        let (Input::Write(Some(to))
        | Input::CompareAndSet { to: Some(to), .. }
        | Input::CompareRevision { to: Some(to), .. }) = &op.input
        else {
            continue;
        };
        let Some((seen_ns, at)) = first.get(&op.key).and_then(|values| values.get(to)).copied() else {
            continue;
        };
        let output = match op.input {
            Input::Write(_) => Stamped::Written { at },
            _ => Stamped::Compared { at, done: true },
        };
        op.fate = Fate::Done {
            // If the value was read before the write was invoked, the search reports that it fits nowhere.
            completed_ns: seen_ns.max(op.invoked_ns),
            output,
        };
    }
}

impl<V: Clone + Eq> Version<V> {
    /// The state after a write; a write of unknown revision took at least the next.
    fn written(&self, value: &Option<V>, at: Option<u64>) -> Self {
        let since = at.unwrap_or(self.at_least + 1);
        Version {
            value: value.clone(),
            modified: at,
            since,
            at_least: since,
        }
    }

    /// The same, where the revision of the last write turns out to be this.
    fn told(&self, modified: u64) -> Self {
        Version {
            value: self.value.clone(),
            modified: Some(modified),
            since: modified,
            at_least: modified.max(self.at_least),
        }
    }

    fn writes(&self, value: &Option<V>, at: u64) -> Option<Self> {
        (at > self.at_least).then(|| self.written(value, Some(at)))
    }

    fn read(&self, at: u64, found: Option<&(u64, V)>) -> Option<Self> {
        if at < self.at_least || found.map(|(_, value)| value) != self.value.as_ref() {
            return None;
        }
        let modified = match (found, self.modified) {
            (None, known) => known,
            (Some((told, _)), Some(known)) if *told == known => Some(known),
            (Some((told, _)), None) if (self.since..=at).contains(told) => Some(*told),
            (Some(_), _) => return None,
        };
        Some(Version {
            value: self.value.clone(),
            modified,
            since: modified.unwrap_or(self.since),
            at_least: at,
        })
    }

    fn compares(&self, matches: bool, to: &Option<V>, output: Option<&Stamped<V>>) -> Option<Self> {
        match output {
            None if matches => Some(self.written(to, None)),
            None => Some(self.clone()),
            Some(Stamped::Compared { at, done: true }) if matches => self.writes(to, *at),
            Some(Stamped::Compared { at, done: false }) if !matches && *at >= self.at_least => {
                Some(Version {
                    at_least: *at,
                    ..self.clone()
                })
            }
            Some(_) => None,
        }
    }
}
