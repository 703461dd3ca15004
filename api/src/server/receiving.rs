//! Limits the memory held by request bodies that are still arriving.
//!
//! A body is bounded by its route, and so is the number of connections; all of them together would still exceed a
//! node's memory. Received bytes count, not announced ones: a client that announces much and sends nothing takes
//! nothing from others.

use crate::server::problem::{OVERLOADED, Problem};
use onward_node::{Metric, Reading};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

/// The bytes of all bodies that are being received.
pub(crate) struct Receiving {
    bytes: AtomicUsize,
    max: usize,
    turned_away: AtomicU64,
}

/// One body's share of these bytes, released on drop.
pub(crate) struct Reservation<'a> {
    of: &'a Receiving,
    bytes: usize,
}

impl Receiving {
    pub(crate) fn new(max: usize) -> Self {
        Receiving {
            bytes: AtomicUsize::new(0),
            max,
            turned_away: AtomicU64::new(0),
        }
    }

    /// The bodies that were turned away.
    pub(crate) fn metric(&self) -> Metric {
        Metric::new(
            "onward_http_bodies_overloaded_total",
            "Bodies turned away because too much was being received.",
            Reading::Counter(self.turned_away.load(Relaxed)),
        )
    }

    /// An empty reservation for a new body.
    pub(crate) fn none(&self) -> Reservation<'_> {
        Reservation { of: self, bytes: 0 }
    }
}

impl Reservation<'_> {
    /// Reserves more bytes, or releases the whole reservation and refuses.
    pub(crate) fn add(&mut self, bytes: usize) -> Result<(), Problem> {
        self.bytes += bytes;
        let before = self.of.bytes.fetch_add(bytes, Relaxed);
        if before.saturating_add(bytes) <= self.of.max {
            return Ok(());
        }
        self.give_back();
        self.of.turned_away.fetch_add(1, Relaxed);
        Err(OVERLOADED.because(format!(
            "this node is receiving as many bodies as it takes at a time, {} bytes in all: send this again in a moment, or \
             to another node",
            self.of.max
        )))
    }

    fn give_back(&mut self) {
        self.of.bytes.fetch_sub(std::mem::take(&mut self.bytes), Relaxed);
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.give_back();
    }
}
