use super::auth;
use super::types::*;
use crate::core::{Context, Fault, Generation, Txn};
use crate::deployments::buckets;
use crate::deployments::instances::private;
use crate::deployments::references::{self, of_declaration};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// An app was declared.
    Set {
        name: Name,
        /// The whole declaration.
        spec: Box<Spec>,
    },
    /// An app was marked for deletion.
    Deleted { name: Name },
    /// An app is to run.
    Started { name: Name },
    /// An app is not to run.
    Stopped { name: Name },
    /// The row of a deleted app was removed.
    Removed { name: Name },
}

impl Event {
    /// The app that changed.
    pub fn app(&self) -> &Name {
        match self {
            Event::Set { name, .. }
            | Event::Deleted { name }
            | Event::Started { name }
            | Event::Stopped { name }
            | Event::Removed { name } => name,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    crate::deployments::touch(txn, ctx);
    match event {
        Event::Set { name, spec } => set(txn, ctx, name, spec),
        Event::Deleted { name } => {
            release_routes(txn, name)?;
            let spec = APPS.expect(txn, name)?.spec;
            auth::retain(txn, name, &spec)?;
            super::ingress::retain(txn, name, &spec)?;
            crate::deployments::addons::lapse_shares(txn, name)?;
            change(txn, ctx, name, |app| {
                app.deleting = true;
                app.running = false;
                app.spec.routes.clear();
            })
        }
        Event::Started { name } => change(txn, ctx, name, |app| app.running = true),
        Event::Stopped { name } => change(txn, ctx, name, |app| app.running = false),
        Event::Removed { name } => {
            let before = APPS.get(txn, name)?;
            update_references(txn, before.as_ref(), None)?;
            crate::operations::forget(txn, name)?;
            if buckets::exists(txn, name)? {
                private::write(txn, name, None)?;
            }
            if super::ingress::FORMER_HOSTS.contains(txn, name)? {
                super::ingress::FORMER_HOSTS.delete(txn, name);
            }
            super::indexes::write_app(txn, name, None)
        }
    }
}

fn set(txn: &mut Txn<'_>, ctx: &Context, name: &Name, spec: &Spec) -> Result<(), Fault> {
    let before = APPS.get(txn, name)?;
    update_references(txn, before.as_ref(), Some(spec))?;
    if let Some(before) = &before {
        release_routes(txn, name)?;
        super::ingress::record(txn, name, &before.spec, spec)?;
    }
    // Other apps get their port at their first deploy.
    if before.is_none() && buckets::exists(txn, name)? {
        private::give(txn, name)?;
    }
    if auth::RETAINED.contains(txn, name)? && !auth::defers_rules(txn, spec)? {
        auth::RETAINED.delete(txn, name);
    }
    // An app that cannot take the restrictions now leaves them for when it can.
    if super::ingress::RETAINED.contains(txn, name)? && !auth::defers_rules(txn, spec)? {
        super::ingress::RETAINED.delete(txn, name);
    }
    for route in &spec.routes {
        ROUTES.put(txn, &(route.host.clone(), route.path.clone()), name);
    }
    let app = App {
        spec: Spec::clone(spec),
        running: before.as_ref().is_none_or(|app| app.running),
        deleting: false,
        generation: before.as_ref().map_or(Generation(0), |app| app.generation).next(),
        created: before.map_or(ctx.revision, |app| app.created),
        modified: ctx.revision,
        modified_at: ctx.now,
    };
    super::indexes::write_app(txn, name, Some(&app))
}

fn update_references(txn: &mut Txn<'_>, before: Option<&App>, after: Option<&Spec>) -> Result<(), Fault> {
    references::replace(
        txn,
        &of_declaration(before.map(|app| &app.spec)),
        &of_declaration(after),
    )
}

fn release_routes(txn: &mut Txn<'_>, name: &Name) -> Result<(), Fault> {
    for route in APPS.expect(txn, name)?.spec.routes {
        ROUTES.delete(txn, &(route.host, route.path));
    }
    Ok(())
}

fn change(txn: &mut Txn<'_>, ctx: &Context, name: &Name, with: impl FnOnce(&mut App)) -> Result<(), Fault> {
    let mut app = APPS.expect(txn, name)?;
    with(&mut app);
    app.generation = app.generation.next();
    app.modified = ctx.revision;
    app.modified_at = ctx.now;
    super::indexes::write_app(txn, name, Some(&app))
}
