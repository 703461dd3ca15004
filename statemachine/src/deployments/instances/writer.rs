//! Edits the rows of one app's rollouts and instances.

use super::types::*;
use crate::core::{Context, Fault, Key, Table, Txn};
use crate::deployments::apps::Name;
use crate::deployments::releases;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

pub(super) struct Writer<'a, 't> {
    pub(super) txn: &'a mut Txn<'t>,
    pub(super) ctx: &'a Context,
    pub(super) app: &'a Name,
    /// The summary lists all replicas, so it is decoded at most once and written only by [`Writer::finish`].
    serving: Option<Serving>,
    /// The replicas that `finish` removes from the summary's lists, each in one pass.
    pub(super) inactive: BTreeSet<Ordinal>,
    pub(super) ended: BTreeSet<(releases::Number, Ordinal)>,
    /// The rollout whose launch is already recorded in its row.
    pub(super) launching: Option<RolloutNumber>,
}

impl<'a, 't> Writer<'a, 't> {
    pub(super) fn new(txn: &'a mut Txn<'t>, ctx: &'a Context, app: &'a Name) -> Self {
        Writer {
            txn,
            ctx,
            app,
            serving: None,
            inactive: BTreeSet::new(),
            ended: BTreeSet::new(),
            launching: None,
        }
    }

    pub(super) fn finish(self) {
        if let Some(mut serving) = self.serving {
            serving
                .active
                .retain(|active| !self.inactive.contains(&active.ordinal));
            serving.live.retain(|key| !self.ended.contains(key));
            SERVING.put(self.txn, self.app, &serving);
        }
    }

    pub(super) fn serving(&mut self) -> Result<&mut Serving, Fault> {
        if self.serving.is_none() {
            self.serving = Some(SERVING.expect(self.txn, self.app)?);
        }
        self.serving_or_new()
    }

    pub(super) fn serving_or_new(&mut self) -> Result<&mut Serving, Fault> {
        if self.serving.is_none() {
            self.serving = SERVING.get(self.txn, self.app)?;
        }
        Ok(self.serving.get_or_insert_default())
    }

    pub(super) fn delete_serving(&mut self) {
        self.serving = None;
        SERVING.delete(self.txn, self.app);
    }

    pub(super) fn delete_existing<K: Key, V: Serialize + DeserializeOwned>(
        &mut self,
        table: &Table<K, V>,
        key: &K,
    ) -> Result<(), Fault> {
        if table.contains(self.txn, key)? {
            table.delete(self.txn, key);
        }
        Ok(())
    }

    pub(super) fn change(
        &mut self,
        number: RolloutNumber,
        with: impl FnOnce(&mut Rollout),
    ) -> Result<(), Fault> {
        let key = (self.app.clone(), number);
        let mut row = ROLLOUTS.expect(self.txn, &key)?;
        with(&mut row);
        row.modified = self.ctx.revision;
        ROLLOUTS.put(self.txn, &key, &row);
        Ok(())
    }

    /// The instance that a rollout is starting.
    pub(super) fn current(&self, number: RolloutNumber) -> Result<(releases::Number, Ordinal), Fault> {
        let rollout = ROLLOUTS.expect(self.txn, &(self.app.clone(), number))?;
        rollout.release.zip(rollout.instance).ok_or_else(|| {
            Fault::invariant(format!(
                "a rollout reached step {}, but no app instance is recorded for it",
                rollout.step
            ))
        })
    }

    /// Returns the changed row.
    pub(super) fn change_instance(
        &mut self,
        (release, ordinal): (releases::Number, Ordinal),
        with: impl FnOnce(&mut Instance),
    ) -> Result<Instance, Fault> {
        let key = (self.app.clone(), release, ordinal);
        let mut row = INSTANCES.expect(self.txn, &key)?;
        with(&mut row);
        row.modified = self.ctx.revision;
        INSTANCES.put(self.txn, &key, &row);
        Ok(row)
    }
}

/// Moves a rollout to a step, and records the step.
pub(super) fn enter(row: &mut Rollout, ctx: &Context, step: Step) {
    row.step = step;
    if row.trail.len() == TRAIL_MAX {
        row.trail.remove(0);
    }
    row.trail.push(Passage {
        step,
        attempt: row.attempt,
        node: row.node,
        at: ctx.now,
    });
}
