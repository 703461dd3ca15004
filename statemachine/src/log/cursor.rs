//! Lets a component that keeps something in memory learn what has changed, so that it need not read everything again.

use super::{journal, system};
use crate::Event;
use crate::core::{Fault, Revision, View};
use std::ops::ControlFlow;

/// Beyond this many revisions, reading everything again is faster than reading the event log.
const REVISIONS_MAX: u64 = 20_000;

/// A position in the event log. The default has seen nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Cursor {
    pub applied: Revision,
    pub feature_level: u32,
}

impl Cursor {
    /// Moves to the revision of `view`, and visits the events on the way. Events after `last_change` are skipped: a domain that
    /// records its last change costs nothing while others are busy.
    ///
    /// Returns `false` if the events are not available, or the feature level has changed. The caller must then read everything.
    pub fn advance(
        &mut self,
        view: &dyn View,
        last_change: Option<Revision>,
        mut visit: impl FnMut(&Event),
    ) -> Result<bool, Fault> {
        let gate = system::gate(view)?;
        let now = Cursor {
            applied: system::clock(view)?.revision,
            feature_level: gate.feature_level,
        };
        let before = std::mem::replace(self, now);
        if before.feature_level != now.feature_level || before.applied > now.applied {
            return Ok(false);
        }
        let last = last_change.unwrap_or(now.applied);
        if last <= before.applied {
            return Ok(true);
        }
        if before.applied.0 + 1 < gate.journal_floor.0 || last.0 - before.applied.0 > REVISIONS_MAX {
            return Ok(false);
        }
        journal::visit(view, before.applied, last, |_, record, _| {
            record.events.iter().for_each(&mut visit);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(true)
    }
}
