use super::types::*;
use super::{BackupEvent, DirectoryEvent, backups, directory_event};
use crate::core::{Context, Fault, NodeId, Txn};
use crate::deployments::apps::Name;
use crate::operations::{self, Subject};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Events of app data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The app's data are on this node.
    Found {
        app: Name,
        /// The id stored beside the data.
        store: Uuid,
        node: NodeId,
        path: String,
    },
    /// The app no longer has data.
    Gone { app: Name },
    /// The app waits for its data, or no longer does.
    Awaited {
        app: Name,
        /// Whether it waits.
        waits: bool,
    },
    /// The app runs without its data.
    GivenUp { app: Name },
    /// Something happened to the app's backups.
    Backups { app: Name, event: BackupEvent },
    /// Something happened to the app's directories.
    Directories { app: Name, event: DirectoryEvent },
    /// An operation on the app's data began or ended.
    Operation { app: Name, event: operations::Event },
}

impl Event {
    /// The app that the event is about.
    pub fn app(&self) -> &Name {
        match self {
            Event::Found { app, .. }
            | Event::Gone { app }
            | Event::Awaited { app, .. }
            | Event::Backups { app, .. }
            | Event::Directories { app, .. }
            | Event::Operation { app, .. }
            | Event::GivenUp { app } => app,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    crate::deployments::touch(txn, ctx);
    match event {
        Event::Found {
            app,
            store,
            node,
            path,
        } => {
            let data = Data {
                store: *store,
                node: *node,
                path: path.clone(),
                waiting_since: None,
                modified: ctx.revision,
            };
            DATA.put(txn, app, &data);
        }
        Event::Backups { app, event } => backups::evolve(txn, ctx, app, event)?,
        Event::Directories { app, event } => directory_event::evolve(txn, ctx, app, event)?,
        Event::Operation { app, event } => operations::evolve(txn, ctx, &Subject::App(app.clone()), event)?,
        Event::Gone { app } | Event::GivenUp { app } => DATA.delete(txn, app),
        Event::Awaited { app, waits } => {
            let mut data = DATA.expect(txn, app)?;
            data.waiting_since = waits.then_some(ctx.now);
            data.modified = ctx.revision;
            DATA.put(txn, app, &data);
        }
    }
    Ok(())
}
