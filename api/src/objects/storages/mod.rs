//! `/v1/objects/storages`: storages for ZODB's programs.

mod blobs;
mod convert;
mod export;
mod import;

use crate::convert::{Convert, ConvertFrom, time};
use crate::server::access::Kind;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Read, query};
use crate::server::problem::{COMPACTED, Coded, Problem, REVISION};
use crate::server::request::{Call, Fresh, Json, OptionalParams, Params, Path, sent_as_it_is};
use crate::wire::storages::{Imported, Pack, Program, Programs, Settings, Storage};
use axum::body::Body;
use axum::response::Response;
use http::{HeaderMap, HeaderValue, header};
use import::Upload;
use onward_statemachine::access::Action;
use onward_statemachine::objects::{self, Command, Refusal, Reply as ObjectsReply, Tid};
use onward_statemachine::{Command as AnyCommand, Millis, Reply};
use std::net::SocketAddr;

const STORAGES: Cursors = Cursors("storages");

query! {
    Import {
        /// `true`: the storage stays read-only, for example while blobs follow. Importing an empty file then ends the import
        unfinished: Option<bool>,
    }
}

endpoints! {
    tag "objects", and blobs::routes;

    /// List object storages
    STORAGE_LIST => list,
        Some(Read, Storage), query<List>, list<Storage>;

    /// List the ZODB clients connected to this node
    STORAGE_PROGRAMS => programs,
        All(Read, Storage), answer<Programs>;

    /// Get a storage
    STORAGE_GET => get,
        Named(Read, Storage), query<Read>, answer<Storage>;

    /// Create a storage or update its settings
    STORAGE_PUT => put,
        Named(Write, Storage), writes, body<Settings>, done;

    /// Delete a storage and all its objects
    STORAGE_DROP => drop_storage,
        Named(Write, Storage), writes, done;

    /// Start packing a storage to remove old revisions and unreferenced objects
    STORAGE_PACK => pack,
        Named(Write, Storage), writes, body<Pack>, done;

    /// Import transactions from a `Data.fs` file
    STORAGE_IMPORT => import,
        Named(Write, Storage), writes, query<Import>, body_bytes, answer<Imported>;

    /// Import the transactions that follow the transaction `after`, as `onward object import --follow` sends them
    STORAGE_INCREMENT => increment,
        Named(Write, Storage), writes, body_bytes, answer<Imported>;

    /// Export a storage as a `Data.fs` file
    STORAGE_EXPORT => export,
        Named(Read, Storage), audited(Action::StorageExport), query<Read>, answer_bytes;
}

async fn programs(app: App) -> Answer {
    let program = |program: onward_node::Program| Program {
        storage: program.storage,
        address: SocketAddr::new(program.address, program.port).to_string(),
        label: program.label,
        read_only: program.read_only,
        since: time(program.since),
    };
    let all = app
        .dependencies
        .programs
        .iter()
        .flat_map(|programs| programs.list());
    let programs = all.map(program).collect();
    let now = Fresh {
        local: true,
        ..Fresh::default()
    };
    app.read(now, |_| Ok(Programs { programs })).await?.answer()
}

fn missing() -> Problem {
    let refusal = Refusal::NoStorage;
    refusal.code().because(refusal.to_string())
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = STORAGES.text(which.cursor.as_deref())?;
    let listing = app
        .read(fresh, |view| {
            let read = |after: Option<&String>| objects::storages(view, after, which.limit);
            let listing = visible(view, Kind::Storage, after, read, |(_, about)| about.name.clone())?;
            let mut items = Vec::with_capacity(listing.items.len());
            for (storage, about) in listing.items {
                items.push((about, objects::head(view, storage)?));
            }
            Ok((items, listing.next))
        })
        .await?;
    listing
        .map(|(items, next)| {
            let next = next.map(|name| STORAGES.cursor(name.as_bytes()));
            page(items, next, Storage::convert_from)
        })
        .answer()
}

async fn get(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let found = app
        .read(read.fresh, |view| {
            let Some(storage) = objects::storage(view, &name)? else {
                return Ok(None);
            };
            let about = objects::about(view, storage)?;
            Ok(about.zip(Some(objects::head(view, storage)?)))
        })
        .await?;
    found.or_else(missing)?.map(Storage::convert_from).answer()
}

/// The storage of this name.
async fn named(app: &App, name: &str) -> Result<objects::Storage, Problem> {
    let found = app
        .read(Fresh::default(), |view| objects::storage(view, name))
        .await?;
    Ok(found.or_else(missing)?.value)
}

/// The storage of this name, created if it does not exist.
async fn open(app: &App, call: &Call, name: String) -> Result<objects::Storage, Problem> {
    let again = Call {
        command_id: None,
        actor: call.actor.clone(),
    };
    let open = AnyCommand::Objects(Command::OpenStorage { name });
    match app.propose(again, open).await?.reply {
        Reply::Objects(ObjectsReply::Opened { storage }) => Ok(storage),
        _ => Err(missing()),
    }
}

async fn put(app: App, Path(name): Path<String>, call: Call, Json(settings): Json<Settings>) -> Answer {
    let storage = open(&app, &call, name).await?;
    let settings = settings.convert();
    let set = AnyCommand::Objects(Command::SetStorage { storage, settings });
    app.propose(call, set).await?.answer()
}

async fn drop_storage(app: App, Path(name): Path<String>, call: Call) -> Answer {
    let storage = named(&app, &name).await?;
    let drop = AnyCommand::Objects(Command::DropStorage { storage });
    app.propose(call, drop).await?.answer()
}

async fn pack(app: App, Path(name): Path<String>, call: Call, Json(pack): Json<Pack>) -> Answer {
    let storage = named(&app, &name).await?;
    let now = app.dependencies.proposer.now();
    let until = Tid::at(Millis(
        now.0.saturating_sub(pack.older_than_s.saturating_mul(1000)),
    ));
    let pack = AnyCommand::Objects(Command::Pack { storage, until });
    app.propose(call, pack).await?.answer()
}

async fn import(
    app: App,
    Path(name): Path<String>,
    OptionalParams(query): OptionalParams<Import>,
    call: Call,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    sent_as_it_is(&headers)?;
    let storage = open(&app, &call, name).await?;
    let unfinished = query.unfinished == Some(true);
    import::import(app, call, storage, Upload::File { unfinished }, body).await
}

async fn increment(
    app: App,
    Path((name, after)): Path<(String, String)>,
    call: Call,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    sent_as_it_is(&headers)?;
    let after = super::convert::tid("after", &after)?;
    let storage = if after == Tid(0) {
        open(&app, &call, name).await?
    } else {
        named(&app, &name).await?
    };
    import::import(app, call, storage, Upload::Increment(after), body).await
}

async fn export(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let found = app
        .read(read.fresh, |view| export::Extent::of(view, &name))
        .await?
        .or_else(missing)?;
    let reader = app.dependencies.reader.clone();
    if !reader.read(|view| found.value.is_intact(view)) {
        return Err(COMPACTED.because(format!(
            "cannot export storage `{name}` as of revision {}, because it has been packed or deleted since; restore a backup instead",
            found.revision
        )));
    }
    let files = crate::files::store(&app)?;
    let mut response = Response::new(export::body(reader, files, found.value).await?);
    let headers = response.headers_mut();
    headers.insert(REVISION, found.revision.0.into());
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    Ok(response)
}
