//! The copies of a managed PostgreSQL database on all nodes, and restores from them.

use super::addon_members;
use super::data::plan;
use crate::convert::time;
use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::problem::{BODY_INVALID, NOT_FOUND, Problem};
use crate::server::request::{Call, Fresh, Json, Params, Path};
use crate::wire::addons::{DatabaseCopies, DatabaseCopy, RestoreCopy};
use crate::wire::operations::Receipt;
use futures::future::join_all;
use onward_access::AuthorizedView;
use onward_node::WalEnd;
use onward_statemachine::deployments::addons::{self, replication};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, Directory, DirectoryCommand};
use onward_statemachine::{Fault, NodeId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

endpoints! {
    tag "deployments";
    /// List all copies of the database that an add-on's service app runs
    DATABASE_COPIES => list, Named(Read, App), query<Read>, answer<DatabaseCopies>;
    /// Replace an add-on's data with a copy of a database (stops and restarts its server)
    DATABASE_RESTORE_COPY => restore, Named(Write, App), writes, body<RestoreCopy>, answer<Receipt>;
}

struct Entry {
    holder: Name,
    role: &'static str,
    directory: Directory,
}

/// The copies that the caller may know of.
fn entries(view: &AuthorizedView<'_>, service: &Name) -> Result<Vec<Entry>, Fault> {
    let mut entries = Vec::new();
    for (holder, row) in data::copy_holders(view, service)? {
        if !view.may_read(Kind::App, holder.0.as_bytes()) {
            continue;
        }
        let group = replication::group_of(view, &holder)?;
        let is_known = addons::served_by(view, &holder)?.is_some();
        for directory in row.copies.iter().filter(|it| it.is_usable()) {
            let role = match &group {
                _ if !is_known => "forgotten",
                _ if !row.is_current(directory.id()) => "superseded",
                Some((_, group)) => addon_members::role(view, group, &holder)?,
                None if holder == *service => "current",
                None => "retired",
            };
            entries.push(Entry {
                holder: holder.clone(),
                role,
                directory: directory.clone(),
            });
        }
    }
    Ok(entries)
}

async fn wal_ends(app: &App, entries: &[Entry]) -> BTreeMap<Uuid, WalEnd> {
    let Some(nodes) = &app.dependencies.apps else {
        return BTreeMap::new();
    };
    let places: BTreeSet<(NodeId, &Name)> =
        entries.iter().map(|it| (it.directory.node, &it.holder)).collect();
    let requests = Vec::from_iter(
        places
            .into_iter()
            .map(|(node, holder)| nodes.wal_ends(node, holder.clone())),
    );
    join_all(requests).await.into_iter().flatten().collect()
}

async fn list(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let name = Name(name);
    let mut found = app.read(read.fresh, |view| entries(view, &name)).await?;
    let ends = wal_ends(&app, &found.value).await;
    let end_of = |entry: &Entry| ends.get(&entry.directory.id());
    found
        .value
        .sort_by_key(|entry| Reverse(end_of(entry).map(|it| (it.last_commit, it.timeline, it.position))));
    let describe = |entry: Entry| {
        let end = end_of(&entry);
        DatabaseCopy {
            copy: entry.directory.id().to_string(),
            member: entry.holder.0,
            role: entry.role.to_owned(),
            node: entry.directory.node.0,
            timeline: end.map(|it| it.timeline),
            position: end.map(|it| format!("{:X}/{:X}", it.position >> 32, it.position as u32)),
            last_commit_at: end.filter(|it| it.is_exact).map(|it| time(it.last_commit)),
            last_commit_before: end.filter(|it| !it.is_exact).map(|it| time(it.last_commit)),
        }
    };
    let listed = found.map(|entries| DatabaseCopies {
        copies: entries.into_iter().map(describe).collect(),
    });
    listed.answer()
}

async fn find(app: &App, source: &Name, copy: &str) -> Result<(Name, Uuid), Problem> {
    let id = Uuid::parse_str(copy)
        .map_err(|_| BODY_INVALID.because("`copy` must be the complete ID of a copy"))?;
    let all = app.read(Fresh::default(), |view| entries(view, source)).await?;
    let found = all.value.into_iter().find(|it| it.directory.id() == id);
    let found =
        found.ok_or_else(|| NOT_FOUND.because(format!("copy {id} not found; see `onward addon copies`")))?;
    Ok((found.holder, id))
}

async fn restore(app: App, Path(name): Path<String>, call: Call, Json(request): Json<RestoreCopy>) -> Answer {
    let name = Name(name);
    let source = request
        .from
        .map_or(name.clone(), |from| app.stored_app_or_addon(&from));
    let (holder, id) = find(&app, &source, &request.copy).await?;
    let command = DirectoryCommand::RestoreCopy { source, holder, id };
    plan::begin(&app, call, &name, command.on(&name)).await
}
