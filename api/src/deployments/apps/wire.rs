//! Apps and their declarations.

pub use super::delivery::{Environment, Forge, Previews, Push};
pub use super::parts::{Backup, Instruction, Process, RouteOptions};
pub use super::spec::*;
pub use super::state::{AppSeverity, AppState};
use crate::deployments::data::Data;
use crate::deployments::instances::wire::Serving;
use crate::deployments::nodes::Offer;
use crate::wire::{Invalid, Time, known, time};
use onward_statemachine::deployments::{apps, data, instances, pushes};
use onward_statemachine::{Fault, Revision, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// An app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct App {
    /// The app's name: a DNS label, at most 63 characters.
    pub name: String,
    /// The app's latest declaration.
    #[serde(deserialize_with = "known::fields")]
    pub spec: Spec,
    /// Whether the app is to run; false after `stop`.
    pub running: bool,
    /// Whether the app is marked for deletion; it is removed once nothing of it runs.
    pub deleting: bool,
    /// The count of changes of the desired state, from 1.
    pub generation: u64,
    /// The revision at which it was first declared.
    pub created: u64,
    /// The revision at which it last changed: what `If-Match` compares with.
    pub modified: u64,
    /// When the app last changed, by the clock of the cluster.
    pub modified_at: Time,
    /// The app's current rollout and serving instances.
    pub serving: Serving,
    /// The app's data folder, if it has written there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Data>,
    /// The app's problem: `down` (no instance serves, though one did), `crashing` (it serves, and crashes repeatedly),
    /// `never_served` (its last rollout failed, and none succeeded before), `incomplete` (one of its processes has no copy),
    /// `unwell` (a copy hung or outgrew its memory lately) or `deploy_failed` (it serves, and its last deploy or rollback failed).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// The app's state for display; present only if the request has `state=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<AppState>,
    /// Whether the declaration differs from the running release, so that a deploy is needed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_deploy: bool,
    /// The commits or digests that were rolled back: a deploy takes them only where it names a ref.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rolled_back: Vec<String>,
    /// What is worth knowing of the release that serves, such as a folder of its image that does not last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Of an environment or a preview: the app whose declaration makes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// The app's environments and previews.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub children: Vec<String>,
    /// Of a preview: when it is removed, unless its branch is pushed to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Time>,
}

impl App {
    /// An app with its condition.
    pub(crate) fn read(view: &dyn View, name: apps::Name, row: apps::App) -> Result<Self, Fault> {
        let serving = instances::serving(view, &name)?;
        let data = data::get(view, &name)?;
        let trouble = match &serving {
            Some(serving) => instances::trouble(view, &name, &row, serving)?,
            None => None,
        };
        let needs_deploy = instances::needs_deploy(view, &name, &row.spec)?;
        let release = serving.as_ref().and_then(|serving| serving.release);
        let release = release
            .map(|number| onward_statemachine::deployments::releases::get(view, &name, number))
            .transpose()?;
        let mut notes = release
            .flatten()
            .map(|it| it.spec.lineage.findings.notes)
            .unwrap_or_default();
        notes.extend(preview_warning(view, &name, &row.spec)?.map(|text| format!("warning: {text}")));
        let children = apps::children(view, &name)?;
        for (child, row) in &children {
            let serves = instances::serving(view, child)?.and_then(|serving| serving.release);
            if row.spec.web_only && serves.is_some() && !instances::running_as(view, child, serves)?.web_only
            {
                notes.push(format!(
                    "warning: preview `{child}` keeps the variables and workers of `{name}` until you run `onward deploy {child}`"
                ));
            }
        }
        Ok(App {
            notes,
            data: data.map(Data::from),
            trouble: trouble.map(|trouble| trouble.as_str().to_owned()),
            needs_deploy,
            children: children.into_iter().map(|(child, _)| child.0).collect(),
            expires: pushes::end_of(view, &row.spec)?.map(time),
            rolled_back: instances::rolled_back(view, &name)?
                .iter()
                .map(ToString::to_string)
                .collect(),
            ..App::from((name, row, serving))
        })
    }
}

impl From<(apps::Name, apps::App, Option<instances::Serving>)> for App {
    fn from((name, app, serving): (apps::Name, apps::App, Option<instances::Serving>)) -> Self {
        App {
            name: name.0,
            parent: app
                .spec
                .delivery
                .parent
                .as_ref()
                .map(|parent| parent.app.0.clone()),
            children: Vec::new(),
            expires: None,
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
            state: None,
            needs_deploy: false,
            rolled_back: Vec::new(),
            notes: Vec::new(),
        }
    }
}

/// The warning for an app whose previews are not isolated.
pub(super) fn preview_warning(
    view: &dyn View,
    name: &apps::Name,
    spec: &apps::Spec,
) -> Result<Option<String>, Fault> {
    if spec.delivery.previews.is_none() || spec.isolates_previews(name) && apps::enforces_isolation(view)? {
        return Ok(None);
    }
    Ok(Some(Previews::inheritance_warning(&name.0)))
}

/// Creates an app, or replaces its declaration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetApp)]
pub struct Set {
    /// The app's name: a DNS label, at most 63 characters.
    pub name: String,
    /// The whole declaration of the app.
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

/// An event of an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = AppEvent)]
pub enum Event {
    /// The app was declared.
    Set {
        /// The app's name.
        app: String,
        /// The app's whole declaration from now on.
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
    /// The app was removed for good.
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
    /// Something happened to the backups of the app's data.
    Backups {
        /// The app's name.
        app: String,
        /// `asked`, `made`, `restoring`, `loaded`, `resumed`, `failed` or `forgotten`.
        step: String,
        /// The number of the backup that was made, or is restored.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        backup: Option<u64>,
        /// The id of the node that made it, or restores it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<u64>,
        /// Why it failed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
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
    /// A node reported its capabilities for apps.
    NodeOfferReported {
        /// The id of the node.
        node: u64,
        /// The node's capabilities.
        offer: Offer,
    },
    /// A node runs a job of the app.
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
        /// When the run was due; missing for a manual run.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        due_at: Option<Time>,
    },
    /// A job of the app was skipped: it was due while it still ran.
    JobSkipped {
        /// The app's name.
        app: String,
        /// The job.
        job: String,
        /// When the run was due.
        due_at: Time,
    },
    /// A job of the app ended.
    JobEnded {
        /// The app's name.
        app: String,
        /// The number of the run.
        run: u64,
        /// Why it failed, if it did.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// The runs of the app's jobs were deleted.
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
