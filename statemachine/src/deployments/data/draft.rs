//! The rows of one app's data, and the events that a command adds to them.

use super::command::{Refusal, Reply, refuse};
use super::{
    Activity, BackupEvent, Backups, Data, Directories, Directory, DirectoryEvent, Event, Failure, Operation,
    Work, backups, directories, get,
};
use crate::core::{Accepted, Context, Decision, Fault, Stop, View};
use crate::deployments::apps::{self, App, Name};
use crate::deployments::instances::{self, Serving};
use crate::log::system;
use crate::operations::{self, Kind};
use uuid::Uuid;

pub(super) type Verdict<T = ()> = Result<T, Stop<Refusal>>;

/// The rows are as they were before the command.
pub(super) struct Draft<'a> {
    pub(super) view: &'a dyn View,
    pub(super) ctx: &'a Context,
    pub(super) app: Name,
    pub(super) data: Option<Data>,
    pub(super) row: Directories,
    pub(super) backups: Backups,
    pub(super) events: Vec<Event>,
}

impl<'a> Draft<'a> {
    pub(super) fn decide(
        view: &'a dyn View,
        ctx: &'a Context,
        app: &Name,
        request: Option<Kind>,
        decide: impl FnOnce(&mut Self) -> Verdict,
    ) -> Decision<Event, Refusal, Reply> {
        let group = apps::data_owner(view, app)?;
        if group != *app {
            return refuse(Refusal::InGroup {
                app: app.clone(),
                group,
            });
        }
        let mut draft = Draft {
            view,
            ctx,
            app: app.clone(),
            data: get(view, app)?,
            row: directories(view, app)?,
            backups: backups(view, app)?,
            events: Vec::new(),
        };
        decide(&mut draft)?;
        let operation = if draft.has_level(operations::FEATURE_LEVEL)? {
            draft.record_operations(request)?
        } else {
            None
        };
        Ok(Accepted {
            events: draft.events,
            reply: operation.map(Reply::Operation),
        })
    }

    pub(super) fn record(&mut self, event: DirectoryEvent) {
        let app = self.app.clone();
        self.events.push(Event::Directories { app, event });
    }

    pub(super) fn record_backups(&mut self, event: BackupEvent) {
        let app = self.app.clone();
        self.events.push(Event::Backups { app, event });
    }

    pub(super) fn advance(&mut self, operation: Operation) {
        let operation = Box::new(operation);
        self.record(DirectoryEvent::Advanced { operation });
    }

    /// Also releases the app.
    pub(super) fn record_failure(&mut self, failure: Failure) {
        self.record(DirectoryEvent::Failed(failure));
    }

    /// Ends an operation that has not changed the data.
    pub(super) fn abandon(&mut self, failure: Failure) {
        self.record_failure(failure);
        self.record(DirectoryEvent::Abandoned);
    }

    pub(super) fn refuse<T>(&self, refusal: impl FnOnce(Name) -> Refusal) -> Verdict<T> {
        refuse(refusal(self.app.clone()))
    }

    pub(super) fn has_level(&self, level: u32) -> Result<bool, Fault> {
        Ok(system::gate(self.view)?.feature_level >= level)
    }

    pub(super) fn declared(&self) -> Verdict<App> {
        match apps::get(self.view, &self.app)? {
            Some(app) => Ok(app),
            None => self.refuse(|app| Refusal::AppNotFound { app }),
        }
    }

    /// For a group, this includes the replicas and rollouts of its services.
    pub(super) fn serving(&self) -> Result<Serving, Fault> {
        let mut serving = instances::serving(self.view, &self.app)?.unwrap_or_default();
        for member in instances::groups::Member::all(self.view, &self.app)? {
            serving.live.extend(member.serving.live);
            serving.active.extend(member.serving.active);
            serving.rollout = serving.rollout.or(member.serving.rollout);
        }
        Ok(serving)
    }

    pub(super) fn copy(&self, id: Uuid) -> Verdict<Directory> {
        match self.row.copy(id) {
            Some(copy) => Ok(copy.clone()),
            None => self.refuse(|app| Refusal::CopyNotFound { app }),
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        !Activity::of(&self.row, &self.backups).admits(Work::Request)
    }
}
