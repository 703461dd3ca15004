//! `onward file`: files of any size.

pub(crate) mod get;
pub(crate) mod offload;
pub(crate) mod put;

use crate::shell::{Cell, Result, Session, Table, commands, examples, size};
use clap::Args;

commands! {
    /// Commands on files.
    Command by run {
        /// Upload a file; interrupted uploads are resumed
        #[command(aliases = ["create", "add"], after_help = examples!["file put boot/vmlinuz ./vmlinuz", "file put boot/vmlinuz ./vmlinuz --expect 0", "file put dumps/shop.sql -   upload from standard input"])]
        Put(put::Put) => put::run,
        /// Download a file to standard output or a local file
        #[command(after_help = examples![
            "file get boot/vmlinuz ./vmlinuz",
            "file get site/motd",
            "file get boot/vmlinuz --at 42 ./vmlinuz   download the file as of revision 42",
        ])]
        Get(get::Get) => get::run,
        /// List files
        #[command(visible_alias = "ls", after_help = examples!["file list", "file list boot/ -o json"])]
        List(List) => list,
        /// Remove a file
        #[command(visible_alias = "rm", alias = "delete", after_help = examples!["file remove boot/vmlinuz"])]
        Remove(Remove) => remove,
    }
}

/// Arguments of `file list`.
#[derive(Debug, Args)]
pub struct List {
    /// List only files whose names start with this prefix
    #[arg(default_value = "")]
    prefix: String,
    /// Maximum number of items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Arguments of `file remove`.
#[derive(Debug, Args)]
pub struct Remove {
    /// The name of the file
    name: String,
    /// Fail unless the file was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

async fn list(session: &mut Session<'_>, List { prefix, limit }: List) -> Result {
    let files = session
        .list(limit, async |client, page| client.file_list(&prefix, page).await)
        .await?;
    session.output.show(&files, |files| {
        let mut table = Table::new(&["NAME", "SIZE", "MODIFIED"], &["CREATED", "DIGEST"]);
        for file in &files.items {
            table.push(vec![
                Cell::from(&file.name),
                Cell::from(size(file.size)),
                Cell::from(file.modified),
                Cell::from(file.created),
                Cell::from(&file.digest),
            ]);
        }
        table
    })
}

async fn remove(session: &mut Session<'_>, Remove { name, expect, yes }: Remove) -> Result {
    session.output.confirm(&format!("remove file `{name}`"), yes)?;
    let done = session.client.file_remove(&name, expect).await?;
    session.output.done(&done, |done| {
        format!("file `{name}` removed at revision {}", done.revision)
    })
}
