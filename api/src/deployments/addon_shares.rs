//! The other apps that use an add-on.

use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::request::{Call, Json, Path};
use crate::wire::addons::{AddonAccess, ShareAddon};
use onward_statemachine::deployments::addons::{self, Access, Id};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::{Command, Fault, View};
use std::collections::BTreeMap;

endpoints! {
    tag "deployments";
    /// Give another app of the team the variables of an add-on, and deploy it; less access than before also changes the password
    ADDON_SHARE => share, Named(Write, App), writes, body<ShareAddon>, done;
}

async fn share(
    app: App,
    Path((name, kind)): Path<(String, String)>,
    call: Call,
    Json(request): Json<ShareAddon>,
) -> Answer {
    let command = addons::Command::Share {
        id: Id {
            app: Name(name),
            kind,
        },
        app: Name(app.stored_app(&request.app)),
        access: request.access.map(|access| match access {
            AddonAccess::ReadWrite => Access::ReadWrite,
            AddonAccess::ReadOnly => Access::ReadOnly,
        }),
    };
    app.propose(call, Command::Addons(command)).await?.answer()
}

pub(super) fn list(view: &dyn View, id: &Id) -> Result<BTreeMap<String, AddonAccess>, Fault> {
    let convert = |(app, access): (Name, Access)| match access {
        Access::ReadWrite => (app.0, AddonAccess::ReadWrite),
        Access::ReadOnly => (app.0, AddonAccess::ReadOnly),
    };
    Ok(addons::shares_of(view, id)?.into_iter().map(convert).collect())
}

/// The step and the details of an event.
pub(super) fn describe(app: Name, access: Option<Access>) -> (&'static str, Option<String>) {
    let step = match access {
        Some(Access::ReadWrite) => "shared",
        Some(Access::ReadOnly) => "shared_read_only",
        None => "share_revoked",
    };
    (step, Some(app.0))
}
