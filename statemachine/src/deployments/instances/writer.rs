//! Edits the rows of one app's rollouts and instances.

use super::served;
use super::types::*;
use crate::core::{Context, Fault, Key, Table, Txn};
use crate::deployments::apps::{Name, Route};
use crate::deployments::{has_indexes, releases};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

pub(super) struct Writer<'a, 't> {
    pub(super) txn: &'a mut Txn<'t>,
    pub(super) ctx: &'a Context,
    pub(super) app: &'a Name,
    /// The summary lists all replicas, so it is decoded at most once and written only by [`Writer::finish`].
    serving: Option<Serving>,
    /// The routes that the index has for the app, once the summary is read.
    indexed: Option<BTreeSet<Route>>,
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
            indexed: None,
            inactive: BTreeSet::new(),
            ended: BTreeSet::new(),
            launching: None,
        }
    }

    pub(super) fn finish(mut self) {
        if let Some(serving) = &mut self.serving {
            serving
                .active
                .retain(|active| !self.inactive.contains(&active.ordinal));
            serving.live.retain(|key| !self.ended.contains(key));
            SERVING.put(self.txn, self.app, serving);
        }
        if let Some(before) = &self.indexed {
            served::update_index(self.txn, self.app, before, &served::routes(self.serving.as_ref()));
        }
    }

    fn load(&mut self, serving: Option<Serving>) -> Result<(), Fault> {
        if self.indexed.is_none() && has_indexes(self.txn)? {
            self.indexed = Some(served::routes(serving.as_ref()));
        }
        self.serving = serving;
        Ok(())
    }

    pub(super) fn serving(&mut self) -> Result<&mut Serving, Fault> {
        if self.serving.is_none() {
            self.load(Some(SERVING.expect(self.txn, self.app)?))?;
        }
        self.serving_or_new()
    }

    pub(super) fn serving_or_new(&mut self) -> Result<&mut Serving, Fault> {
        if self.serving.is_none() {
            self.load(SERVING.get(self.txn, self.app)?)?;
        }
        Ok(self.serving.get_or_insert_default())
    }

    pub(super) fn delete_serving(&mut self) -> Result<(), Fault> {
        self.serving_or_new()?;
        self.serving = None;
        SERVING.delete(self.txn, self.app);
        Ok(())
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
