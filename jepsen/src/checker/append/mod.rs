//! Transactions that append to lists and read them: strict serializability, after Elle (Kingsbury and Alvaro,
//! "Elle: Inferring Isolation Anomalies from Experimental Observations", 2020).
//!
//! A list that is read tells the order of all that was appended to it so far, and every element tells who appended it.
//! So the longest read of a list is the order of its versions (`orders`), from which follows who overwrote (ww), read
//! (wr) and was overwritten after being read (rw) by whom; with who was done before whom began (`graph`), that is a
//! graph in which a cycle is an anomaly (`cycles`), named after Adya's phenomena:
//!
//! | kind | what |
//! |---|---|
//! | `G0` | a cycle of writes |
//! | `G1a`, `G1b`, `G1c` | what failed was read; what was not the last write was read; a cycle of writes and reads |
//! | `G-single`, `G2-item` | a cycle with one anti-dependency, with several |
//! | `...-process`, `...-realtime` | a cycle only with the order of a process, only with real time |
//! | `lost-update` | several transactions read the same version of a list, and all appended to it |
//! | `internal` | a transaction contradicts itself |
//! | `incompatible-order`, `duplicate-element`, `phantom-element` | reads that no list can answer |
//!
//! A transaction whose appends were read took place, whatever its client was told; only unread ones stay of unknown
//! outcome.
//!
//! Limits: at most [`UNSEEN_MAX`] unread appends per list are checked against the reads that miss them. In one tangle
//! of transactions the worst cycle is named, not all of them.

mod cycles;
mod explain;
mod graph;
mod orders;
#[cfg(test)]
mod tests;

use super::{Findings, Violation};
use crate::history::{Outcome, TimeNs};
use graph::Graph;
use orders::Orders;

/// How many appends that no read shows are held against each read of the last version of their list.
pub const UNSEEN_MAX: usize = 32;

/// A transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Txn {
    /// Which call it is, by [`crate::history::Call::id`].
    pub call: u64,
    pub process: u64,
    /// When it was asked for.
    pub invoked_ns: TimeNs,
    /// When it was answered; whatever the outcome, only the time of one that took place counts.
    pub completed_ns: Option<TimeNs>,
    /// The outcome, as the client knows it.
    pub outcome: Outcome,
    /// Its operations, in order; only as requested if it did not, or may not have, taken place.
    pub ops: Vec<Mop>,
}

/// One operation of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mop {
    /// An element was added to the end of a list. No element is added to a list twice.
    Append { key: String, value: u64 },
    /// A list was read.
    Read {
        key: String,
        /// The elements read; a list that does not exist is empty. `None` where no answer came.
        values: Option<Vec<u64>>,
    },
}

impl Txn {
    /// When it ended, if it took place.
    fn ended_ns(&self) -> Option<TimeNs> {
        self.completed_ns.filter(|_| self.outcome == Outcome::Ok)
    }

    /// The lists that it read, where an answer came.
    fn reads(&self) -> impl Iterator<Item = (&str, &[u64])> {
        let told = self.outcome == Outcome::Ok;
        self.ops.iter().filter_map(move |op| match op {
            Mop::Read {
                key,
                values: Some(values),
            } if told => Some((key.as_str(), values.as_slice())),
            _ => None,
        })
    }

    fn appends(&self) -> impl Iterator<Item = (&str, u64)> {
        self.ops.iter().filter_map(|op| match op {
            Mop::Append { key, value } => Some((key.as_str(), *value)),
            Mop::Read { .. } => None,
        })
    }
}

/// Whether `txns` are strictly serializable, as far as they show.
pub fn check(txns: &[Txn]) -> Findings {
    let ok = txns.iter().filter(|txn| txn.outcome == Outcome::Ok).count();
    let reads: usize = txns.iter().map(|txn| txn.reads().count()).sum();
    let orders = Orders::new(txns);
    let looked_at = format!("{ok} transactions with {reads} reads of {} lists", orders.len());
    let mut findings = Findings::new(looked_at, reads);
    orders.anomalies(&mut findings);
    let graph = Graph::new(txns, &orders);
    let cycles = cycles::find(&graph);
    findings
        .violations
        .extend(cycles.iter().map(|cycle| explain::cycle(txns, &orders, cycle)));
    findings
        .violations
        .sort_by_key(|violation| severity(violation.kind));
    findings
}

/// The order in which anomalies are reported: self-contradictions first, then by severity.
fn severity(kind: &str) -> usize {
    const ORDER: [&str; 9] = [
        "phantom-element",
        "duplicate-element",
        "incompatible-order",
        "internal",
        "G1a",
        "G1b",
        "lost-update",
        "G0",
        "G1c",
    ];
    let place = ORDER.iter().position(|name| kind == *name);
    place.unwrap_or(ORDER.len())
}

/// A violation that involves these transactions.
fn violation(kind: &'static str, summary: String, txns: &[&Txn]) -> Violation {
    Violation {
        lines: txns.iter().map(|txn| explain::txn(txn)).collect(),
        calls: txns.iter().map(|txn| txn.call).collect(),
        ..Violation::new(kind, summary, [])
    }
}
