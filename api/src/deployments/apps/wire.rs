//! Apps: what is declared of them.

pub use super::spec::*;
use crate::deployments::data::Data;
use crate::deployments::instances::wire::Serving;
use crate::deployments::nodes::Offer;
use crate::wire::{Invalid, Time, known, time};
use onward_statemachine::deployments::{apps, data, instances};
use onward_statemachine::{Fault, Revision, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// An app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct App {
    /// The app's name: a DNS label, at most 63 characters.
    pub name: String,
    /// What was last declared of the app.
    #[serde(deserialize_with = "known::fields")]
    pub spec: Spec,
    /// Whether the app is to run; false after `stop`.
    pub running: bool,
    /// Whether the app was deleted, and goes once nothing of it runs.
    pub deleting: bool,
    /// How often what is desired changed, from 1.
    pub generation: u64,
    /// The revision at which it was first declared.
    pub created: u64,
    /// The revision at which it last changed: what `If-Match` compares with.
    pub modified: u64,
    /// When the app last changed, by the clock of the cluster.
    pub modified_at: Time,
    /// What of it is under way and what serves.
    pub serving: Serving,
    /// What the app keeps in its data folder, if it has written there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Data>,
    /// What is wrong with it: `down` (no instance serves, though one did), `crashing` (it serves, and crashes again and
    /// again) or `never_served` (its last rollout failed, and none did better).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// Whether what is declared differs from what runs, so that it takes a deploy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_deploy: bool,
}

impl App {
    /// An app with how it is.
    pub(crate) fn read(view: &dyn View, name: apps::Name, row: apps::App) -> Result<Self, Fault> {
        let serving = instances::serving(view, &name)?;
        let data = data::get(view, &name)?;
        let trouble = match &serving {
            Some(serving) => instances::trouble(view, &name, &row, serving)?,
            None => None,
        };
        let needs_deploy = instances::needs_deploy(view, &name, &row.spec)?;
        Ok(App {
            data: data.map(Data::from),
            trouble: trouble.map(|trouble| trouble.as_str().to_owned()),
            needs_deploy,
            ..App::from((name, row, serving))
        })
    }
}

impl From<(apps::Name, apps::App, Option<instances::Serving>)> for App {
    fn from((name, app, serving): (apps::Name, apps::App, Option<instances::Serving>)) -> Self {
        App {
            name: name.0,
            spec: app.spec.into(),
            running: app.running,
            deleting: app.deleting,
            generation: app.generation.0,
            created: app.created.0,
            modified: app.modified.0,
            modified_at: time(app.modified_at),
            serving: serving.unwrap_or_default().into(),
            data: None,
            trouble: None,
            needs_deploy: false,
        }
    }
}

/// Creates an app, or replaces its declaration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetApp)]
pub struct Set {
    /// The app's name: a DNS label, at most 63 characters.
    pub name: String,
    /// All that is declared of the app.
    pub spec: Spec,
    /// Only if the app's `modified` is this; 0 for "does not exist".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

impl TryFrom<Set> for apps::Command {
    type Error = Invalid;
    fn try_from(set: Set) -> Result<Self, Invalid> {
        Ok(apps::Command::Set {
            name: apps::Name(set.name),
            spec: Box::new(set.spec.try_into()?),
            expect: set.expect_revision.map(Revision),
        })
    }
}

/// Names an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppName {
    /// The app's name.
    pub name: String,
    /// Only if the app's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

impl AppName {
    pub(crate) fn parts(self) -> (apps::Name, Option<Revision>) {
        (apps::Name(self.name), self.expect_revision.map(Revision))
    }
}

/// What happened to an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = AppEvent)]
pub enum Event {
    /// The app was declared.
    Set {
        /// The app's name.
        app: String,
        /// All that is declared of the app from now on.
        #[serde(deserialize_with = "known::fields")]
        spec: Box<Spec>,
    },
    /// The app was marked for deletion.
    Deleted {
        /// The app's name.
        app: String,
    },
    /// The app was started.
    Started {
        /// The app's name.
        app: String,
    },
    /// The app was stopped.
    Stopped {
        /// The app's name.
        app: String,
    },
    /// Nothing of it is kept.
    Removed {
        /// The app's name.
        app: String,
    },
    /// The app's data are on this node.
    DataFound {
        /// The app's name.
        app: String,
        /// The id of the node that has the data.
        node: u64,
        /// The folder, on that node.
        path: String,
    },
    /// The app has no data any more.
    DataGone {
        /// The app's name.
        app: String,
    },
    /// The app waits for the node that has its data, or no longer does.
    DataAwaited {
        /// The app's name.
        app: String,
        /// Whether the app waits from now on.
        waits: bool,
    },
    /// The app runs without the data that it had.
    DataGivenUp {
        /// The app's name.
        app: String,
    },
    /// A node runs no apps from here on.
    NodeDrained {
        /// The id of the node.
        node: u64,
    },
    /// A node takes apps again.
    NodeResumed {
        /// The id of the node.
        node: u64,
    },
    /// A node has these labels from here on.
    NodeRelabelled {
        /// The id of the node.
        node: u64,
        /// All of its labels.
        labels: BTreeMap<String, String>,
    },
    /// A node offers this to apps.
    NodeOfferReported {
        /// The id of the node.
        node: u64,
        /// What the node offers.
        offer: Offer,
    },
    /// A node runs a job of it.
    JobStarted {
        /// The app's name.
        app: String,
        /// The number of the run.
        run: u64,
        /// The job.
        job: String,
        /// The release that it runs in.
        release: u64,
        /// The id of the node.
        node: u64,
        /// When the run was due; missing where somebody asked for it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        due_at: Option<Time>,
    },
    /// A job of it was due while it still ran.
    JobSkipped {
        /// The app's name.
        app: String,
        /// The job.
        job: String,
        /// When the run was due.
        due_at: Time,
    },
    /// A job of it ended.
    JobEnded {
        /// The app's name.
        app: String,
        /// The number of the run.
        run: u64,
        /// Why it failed, if it did.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// The runs of its jobs are not kept any more.
    JobsForgotten {
        /// The app's name.
        app: String,
    },
}

impl From<apps::Event> for Event {
    fn from(event: apps::Event) -> Self {
        match event {
            apps::Event::Set { name, spec } => Event::Set {
                app: name.0,
                spec: Box::new((*spec).into()),
            },
            apps::Event::Deleted { name } => Event::Deleted { app: name.0 },
            apps::Event::Started { name } => Event::Started { app: name.0 },
            apps::Event::Stopped { name } => Event::Stopped { app: name.0 },
            apps::Event::Removed { name } => Event::Removed { app: name.0 },
        }
    }
}
