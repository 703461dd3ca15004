//! `onward object`: object transactions.

mod blobs;
mod data_fs;
mod live;
mod storages;

use crate::documents;
use crate::shell::{
    Cell, Details, Failure, Result, Session, Table, Tone, commands, count, exact, examples, unreadable,
};
use clap::Args;
use onward_api_client::wire::objects::{Commit, Entry, Head, History, Transaction, TransactionDetail, Write};
use std::path::PathBuf;
use storages::{StorageCommand, run_storage};

commands! {
    /// Commands on objects.
    Command by run {
        /// Print the raw bytes of an object
        #[command(after_help = examples![
            "object get 1",
            "object get 1 --tid 03f2a91c00000011 > old.bin",
            "object get 1 -o json   include the serial, for a conditional update",
        ])]
        Get(Get) => get,
        /// Write one object, in its own transaction
        #[command(after_help = examples![
            "object put 1 hello",
            "object put 2 - --read 0 < picture.jpg        only if object 2 does not exist",
            "object put 1 hallo --read 03f2a91c00000011   only if the object still has this serial",
        ])]
        Put(Put) => put,
        /// Delete one object, in its own transaction
        #[command(visible_alias = "rm", after_help = examples!["object delete 1 --yes"])]
        Delete(Delete) => delete,
        /// Commit a transaction that writes any number of objects
        #[command(after_help = examples!["object commit -f transfer.yaml", "object commit -f - < transfer.json"])]
        Commit(CommitFile) => commit_file,
        /// List the revisions of an object, newest first
        #[command(after_help = examples!["object history 1", "object history 1 --limit 10 -o json"])]
        History(HistoryOf) => history,
        /// List objects
        #[command(visible_alias = "ls", after_help = examples!["object list", "object list --limit 100 -o json"])]
        List(Limit) => list,
        /// List transactions, newest first
        #[command(after_help = examples!["object log", "object log --limit 10 -o wide"])]
        Log(Limit) => log,
        /// Show a transaction and the objects it wrote
        #[command(after_help = examples!["object transaction 03f2a91c00000011"])]
        Transaction(TransactionOf) => show_transaction,
        /// Allocate unused object IDs
        #[command(after_help = examples!["object allocate", "object allocate --count 100"])]
        Allocate(Allocate) => allocate,
        /// Show the last transaction and the number of objects
        #[command(after_help = examples!["object status"])]
        Status(()) => status,
        /// Manage ZODB storages
        #[command(subcommand, visible_alias = "storages", after_help = examples![
            "object storage list",
            "object storage set main --history 30d",
            "object storage pack main",
        ])]
        Storage(StorageCommand) => run_storage,
        /// Import objects and their history from a Data.fs file
        Import(data_fs::Import) => data_fs::import,
        /// Export a storage as a Data.fs file that standard ZODB tools can open
        Export(data_fs::Export) => data_fs::export,
        /// Check a local Data.fs file for corruption
        Verify(data_fs::Verify) => data_fs::verify,
        /// Show the space used by each class in a Data.fs file
        Classes(data_fs::Classes) => data_fs::classes,
    }
}

/// Arguments of `object get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The object ID, in hexadecimal
    oid: String,
    /// Read the object as of this transaction
    #[arg(long, value_name = "TID")]
    tid: Option<String>,
}

/// Arguments of `object put`.
#[derive(Debug, Args)]
pub struct Put {
    /// The object ID, in hexadecimal
    oid: String,
    /// The object data; `-` reads standard input
    #[arg(allow_hyphen_values = true)]
    value: String,
    #[command(flatten)]
    about: About,
}

/// Arguments of `object delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The object ID, in hexadecimal
    oid: String,
    #[command(flatten)]
    about: About,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// What a transaction of one object read, and what it says about itself.
#[derive(Debug, Args)]
pub struct About {
    /// Fail unless the object still has this serial; 0 means it must not exist [default: the current serial]
    #[arg(long, value_name = "SERIAL")]
    read: Option<String>,
    /// The user name to record in the transaction
    #[arg(long, value_name = "TEXT", default_value = "")]
    user: String,
    /// The description to record in the transaction
    #[arg(short, long, value_name = "TEXT", default_value = "")]
    message: String,
}

/// Arguments of `object commit`.
#[derive(Debug, Args)]
pub struct CommitFile {
    /// The transaction, in YAML or JSON; `-` reads standard input
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
}

/// Arguments of `object history`.
#[derive(Debug, Args)]
pub struct HistoryOf {
    /// The object ID, in hexadecimal
    oid: String,
    #[command(flatten)]
    limit: Limit,
}

/// How much of a list.
#[derive(Debug, Args)]
pub struct Limit {
    /// Maximum number of items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Arguments of `object transaction`.
#[derive(Debug, Args)]
pub struct TransactionOf {
    /// The transaction ID
    tid: String,
}

/// Arguments of `object allocate`.
#[derive(Debug, Args)]
pub struct Allocate {
    /// The number of IDs to allocate
    #[arg(long, default_value_t = 1)]
    count: u32,
}

async fn get(session: &mut Session<'_>, Get { oid, tid }: Get) -> Result {
    let object = session.client.object_get(&oid, tid.as_deref()).await?;
    if session.output.structured() {
        return session.output.show(&object, |_| String::new());
    }
    let bytes = object.value.bytes().map_err(|invalid| unreadable(&invalid))?;
    session.output.value(&bytes)
}

async fn put(session: &mut Session<'_>, Put { oid, value, about }: Put) -> Result {
    let bytes = match value.as_str() {
        "-" => session.output.read_input()?,
        value => value.as_bytes().to_vec(),
    };
    commit_one(session, Write::new(oid, bytes), about).await
}

async fn delete(session: &mut Session<'_>, Delete { oid, about, yes }: Delete) -> Result {
    session.output.confirm(&format!("delete object {oid}"), yes)?;
    let write = Write {
        oid,
        delete: true,
        ..Write::default()
    };
    commit_one(session, write, about).await
}

async fn commit_file(session: &mut Session<'_>, CommitFile { file }: CommitFile) -> Result {
    let commit = documents::read_one(session.output, &file)?;
    self::commit(session, &commit).await
}

async fn history(session: &mut Session<'_>, HistoryOf { oid, limit }: HistoryOf) -> Result {
    let history = session
        .list(limit.limit, async |client, page| {
            client.object_history(&oid, page).await
        })
        .await?;
    session.output.show(&history, |history| revisions(&history.items))
}

async fn list(session: &mut Session<'_>, Limit { limit }: Limit) -> Result {
    let objects = session
        .list(limit, async |client, page| client.object_list(page).await)
        .await?;
    session.output.show(&objects, |objects| entries(&objects.items))
}

async fn log(session: &mut Session<'_>, Limit { limit }: Limit) -> Result {
    let log = session
        .list(limit, async |client, page| client.object_transactions(page).await)
        .await?;
    session.output.show(&log, |log| transactions(&log.items))
}

async fn show_transaction(session: &mut Session<'_>, TransactionOf { tid }: TransactionOf) -> Result {
    let detail = session.client.object_transaction(&tid).await?;
    session.output.show(&detail, |detail| transaction(&detail.value))
}

async fn allocate(session: &mut Session<'_>, Allocate { count }: Allocate) -> Result {
    let given = session.client.object_allocate(count).await?;
    session
        .output
        .show(&given, |given| format!("{}\n", given.value.first))
}

async fn status(session: &mut Session<'_>, (): ()) -> Result {
    let head = session.client.object_head().await?;
    session.output.show(&head, |head| self::head(&head.value))
}

/// Commits a transaction that writes one object, based on its current serial or on the serial that the user gives.
async fn commit_one(session: &mut Session<'_>, mut write: Write, about: About) -> Result {
    write.read = match about.read {
        Some(serial) => Some(serial).filter(|serial| serial != "0"),
        None => match session.client.object_get(&write.oid, None).await {
            Ok(object) => Some(object.value.serial),
            Err(error) if error.is_not_found() => None,
            Err(error) => return Err(Failure::from(error)),
        },
    };
    let commit = Commit {
        user: about.user,
        description: about.message,
        writes: vec![write],
        ..Commit::default()
    };
    self::commit(session, &commit).await
}

async fn commit(session: &mut Session<'_>, commit: &Commit) -> Result {
    let done = session.client.object_commit(commit).await?;
    let written = count(commit.writes.len() as u64, "object");
    session.output.done(&done, |done| {
        format!(
            "committed {written} as transaction {} at revision {}",
            done.value.tid, done.revision
        )
    })
}

fn size(bytes: Option<u64>) -> Cell {
    bytes.map_or_else(|| Cell::toned("deleted", Tone::Dim), Cell::from)
}

fn revisions(history: &[History]) -> Table {
    let mut table = Table::new(
        &["SERIAL", "BYTES", "AT", "USER", "DESCRIPTION"],
        &["REVISION", "OBJECTS WRITTEN"],
    );
    for revision in history {
        let transaction = &revision.transaction;
        table.push(vec![
            Cell::from(&transaction.tid),
            size(revision.size),
            Cell::from(exact(transaction.at)),
            Cell::from(&transaction.user),
            Cell::from(&transaction.description),
            Cell::from(transaction.created),
            Cell::from(transaction.writes),
        ]);
    }
    table
}

fn transactions(log: &[Transaction]) -> Table {
    let mut table = Table::new(&["TID", "OBJECTS", "AT", "USER", "DESCRIPTION"], &["REVISION"]);
    for transaction in log {
        table.push(vec![
            Cell::from(&transaction.tid),
            Cell::from(transaction.writes),
            Cell::from(exact(transaction.at)),
            Cell::from(&transaction.user),
            Cell::from(&transaction.description),
            Cell::from(transaction.created),
        ]);
    }
    table
}

fn entries(objects: &[Entry]) -> Table {
    let mut table = Table::new(&["OID", "SERIAL", "BYTES"], &["MODIFIED"]);
    for object in objects {
        table.push(vec![
            Cell::from(&object.oid),
            Cell::from(&object.serial),
            size(object.size),
            Cell::from(object.modified),
        ]);
    }
    table
}

fn transaction(detail: &TransactionDetail) -> String {
    let head = transactions(std::slice::from_ref(&detail.transaction)).render(true, false);
    format!("{head}\n{}", entries(&detail.objects).render(false, false))
}

fn head(head: &Head) -> Details {
    Details::default()
        .field("last transaction", &head.tid)
        .field("largest object id", &head.oid)
        .field("objects", head.objects)
}
