//! `onward kv`: key-value pairs.

mod etcd;
mod import;
mod lease;
mod lock;
mod retention;

use crate::documents;
use crate::shell::{Cell, Failure, Result, Session, Table, commands, count, examples, printable, unreadable};
use clap::Args;
use onward_api_client::client::KeyRange;
use onward_api_client::wire::kv::{self as wire, Change, Event, OpResult, Pair};
use std::path::PathBuf;

commands! {
    /// Commands on key-value pairs.
    Command by run {
        /// Print the raw value of a key
        #[command(after_help = examples!["kv get site/name", "kv get site/name -o json", "kv get site/ --prefix"])]
        Get(Get) => get,
        /// Set the value of a key
        #[command(aliases = ["create", "add"], after_help = examples![
            "kv put site/name tokyo-1",
            "kv put site/motd - < motd.txt",
            "kv put lock mine --expect 0   only if the key does not exist",
            "kv put workers/a idle --lease 694d8a5b1c00002a",
        ])]
        Put(Put) => put,
        /// Delete a key, or all keys with a prefix or in a range
        #[command(visible_alias = "rm", after_help = examples![
            "kv delete site/name",
            "kv delete site/name --expect 42",
            "kv delete site/ --prefix --yes",
            "kv delete logs/2025 --to logs/2026",
        ])]
        Delete(Delete) => delete,
        /// List keys
        #[command(visible_alias = "ls", after_help = examples!["kv list", "kv list site/ -o json", "kv list --from a --to m"])]
        List(List) => list,
        /// Run a conditional transaction (if/then/else)
        #[command(after_help = examples!["kv txn -f swap.yaml", "kv txn -f - < swap.json"])]
        Txn(Txn) => txn,
        /// Watch keys and print changes as they happen
        #[command(after_help = examples!["kv watch site/", "kv watch site/ --after 100 -o json"])]
        Watch(Watch) => watch,
        /// Manage leases, whose keys are deleted unless a client keeps renewing them
        #[command(subcommand, visible_alias = "leases", after_help = examples!["kv lease grant 30s", "kv lease list"])]
        Lease(lease::Command) => lease::run,
        /// Run a command while holding a lock
        ///
        /// Waits for the lock, runs the command, and releases the lock. Without a command, holds the lock until interrupted.
        /// If the lock is lost or this process dies, the command is terminated.
        /// `etcdctl lock` uses the same locks. The command gets a fencing
        /// token in ONWARD_LOCK_TOKEN. Use --timeout to limit the wait.
        #[command(after_help = examples!["kv lock locks/backup -- ./backup.sh", "kv lock locks/backup --no-wait -- ./backup.sh"])]
        Lock(lock::Lock) => lock::run,
        /// Keep frequently written keys out of the event log
        #[command(subcommand, after_help = examples!["kv retention short /registry/", "kv retention list"])]
        Retention(retention::Command) => retention::run,
        /// Import the keys of a running etcd or of an etcd snapshot
        ///
        /// Stop etcd's clients first. Keys keep their leases, and the revisions that etcd clients see continue above etcd's.
        /// An interrupted import continues when you run it again.
        #[command(after_help = examples![
            "kv import snapshot.db --dry-run",
            "kv import http://10.0.0.5:2379 --prefix /service/",
            "kv import https://10.0.0.5:2379 --etcd-ca ca.crt --etcd-cert client.crt --etcd-key client.key",
        ])]
        Import(import::Import) => import::run,
    }
}

/// Arguments of `kv get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The key
    key: String,
    /// Print all entries whose keys start with KEY
    #[arg(long)]
    prefix: bool,
}

/// Arguments of `kv put`.
#[derive(Debug, Args)]
pub struct Put {
    /// The key
    key: String,
    /// The value; `-` reads standard input
    #[arg(allow_hyphen_values = true)]
    value: String,
    /// Fail unless the key was last modified at this revision; 0 means it must not exist
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
    /// Delete the key when this lease ends
    #[arg(long, value_name = "ID")]
    lease: Option<String>,
}

/// Arguments of `kv delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The key
    key: String,
    /// Delete all keys that start with KEY
    #[arg(long, conflicts_with = "expect")]
    prefix: bool,
    /// Delete the keys from KEY up to, but excluding, this key
    #[arg(long, value_name = "KEY", conflicts_with_all = ["expect", "prefix"])]
    to: Option<String>,
    /// Fail unless the key was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `kv list`.
#[derive(Debug, Args)]
pub struct List {
    /// Include only keys that start with this prefix
    #[arg(default_value = "")]
    prefix: String,
    /// Include only this key and the keys after it, in byte order
    #[arg(long, value_name = "KEY")]
    from: Option<String>,
    /// Include only the keys before this key, in byte order
    #[arg(long, value_name = "KEY")]
    to: Option<String>,
    /// Maximum number of items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Arguments of `kv txn`.
#[derive(Debug, Args)]
pub struct Txn {
    /// The transaction, in YAML or JSON; `-` reads standard input
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
}

/// Arguments of `kv watch`.
#[derive(Debug, Args)]
pub struct Watch {
    /// Include only keys that start with this prefix
    #[arg(default_value = "")]
    prefix: String,
    /// Start after this revision [default: the current revision]
    #[arg(long, value_name = "REVISION")]
    after: Option<u64>,
}

async fn get(session: &mut Session<'_>, Get { key, prefix }: Get) -> Result {
    if prefix {
        let every = List {
            prefix: key,
            from: None,
            to: None,
            limit: None,
        };
        return list(session, every).await;
    }
    let pair = session.client.kv_get(&key).await?;
    if session.output.structured() {
        return session.output.show(&pair, |_| String::new());
    }
    let value = pair.value.value_bytes().map_err(|invalid| unreadable(&invalid))?;
    session.output.value(&value)
}

async fn put(session: &mut Session<'_>, mut arguments: Put) -> Result {
    arguments.expect = session.expected(arguments.expect);
    let value = match arguments.value.as_str() {
        "-" => session.output.read_input()?,
        value => value.as_bytes().to_vec(),
    };
    let done = match &arguments.lease {
        None => {
            session
                .client
                .kv_put(&arguments.key, value, arguments.expect)
                .await?
        }
        Some(lease) => {
            session
                .client
                .kv_put_leased(&arguments.key, value, lease, arguments.expect)
                .await?
        }
    };
    let key = printable(&arguments.key);
    session
        .output
        .done(&done, |done| format!("put {key} at revision {}", done.revision))
}

async fn delete(session: &mut Session<'_>, arguments: Delete) -> Result {
    let Delete {
        key,
        prefix,
        to,
        expect,
        yes,
    } = arguments;
    let done = if let Some(to) = &to {
        check_order(&key, to)?;
        session.output.confirm(
            &format!(
                "delete all keys from `{}` up to `{}`",
                printable(&key),
                printable(to)
            ),
            yes,
        )?;
        session
            .client
            .kv_delete_range(KeyRange {
                prefix: "",
                from: Some(&key),
                to: Some(to),
            })
            .await?
    } else if prefix {
        session.output.confirm(
            &format!("delete all keys that begin with `{}`", printable(&key)),
            yes,
        )?;
        session.client.kv_delete_prefix(&key).await?
    } else {
        session.client.kv_delete(&key, expect).await?
    };
    if done.value.deleted == 0 && !prefix && to.is_none() {
        session.output.done(&done, |_| {
            format!("key `{}` does not exist; nothing was deleted", printable(&key))
        })
    } else {
        session.output.done(&done, |done| {
            format!(
                "deleted {} at revision {}",
                count(done.value.deleted, "key"),
                done.revision
            )
        })
    }
}

async fn list(session: &mut Session<'_>, arguments: List) -> Result {
    if let Some((from, to)) = arguments.from.as_ref().zip(arguments.to.as_ref()) {
        check_order(from, to)?;
    }
    let keys = KeyRange {
        prefix: &arguments.prefix,
        from: arguments.from.as_deref(),
        to: arguments.to.as_deref(),
    };
    let pairs = session
        .list(arguments.limit, async |client, page| {
            client.kv_list_range(keys, page).await
        })
        .await?;
    session.output.show(&pairs, |pairs| table(&pairs.items))
}

fn check_order(from: &str, to: &str) -> Result {
    if from >= to {
        return Err(Failure::usage(format!(
            "the range is empty: --to must come after `{}` in byte order",
            printable(from)
        )));
    }
    Ok(())
}

fn table(pairs: &[Pair]) -> Table {
    let mut table = Table::new(&["KEY", "VALUE", "MODIFIED"], &["CREATED", "VERSION", "BYTES"]);
    for pair in pairs {
        table.push(vec![
            Cell::from(name(pair.key.as_deref(), pair.key_base64.as_deref())),
            Cell::from(preview(&name(
                pair.value.as_deref(),
                pair.value_base64.as_deref(),
            ))),
            Cell::from(pair.modified),
            Cell::from(pair.created),
            Cell::from(pair.version),
            Cell::maybe(pair.value_bytes().ok().map(|value| value.len())),
        ]);
    }
    table
}

/// Bytes as they are shown: text as text, anything else as base64.
fn name(text: Option<&str>, base64: Option<&str>) -> String {
    match (text, base64) {
        (Some(text), _) => text.to_owned(),
        (None, Some(base64)) => format!("base64:{base64}"),
        (None, None) => String::new(),
    }
}

/// The most characters of a value that a row shows.
const PREVIEW_CHARS: usize = 60;

fn preview(value: &str) -> String {
    match value.char_indices().nth(PREVIEW_CHARS) {
        Some((end, _)) => format!("{}...", &value[..end]),
        None => value.to_owned(),
    }
}

async fn txn(session: &mut Session<'_>, arguments: Txn) -> Result {
    let txn: wire::Txn = documents::read_one(session.output, &arguments.file)?;
    let done = session.client.kv_txn(&txn).await?;
    session.output.show(&done, |done| {
        let mut text = String::from(if done.value.succeeded {
            "all comparisons succeeded; ran the `then` branch\n"
        } else {
            "a comparison failed; ran the `else` branch\n"
        });
        for result in &done.value.results {
            text.push_str(&match result {
                OpResult::Got(None) => "key not found\n".to_owned(),
                OpResult::Got(Some(got)) => {
                    let value = name(got.value.as_deref(), got.value_base64.as_deref());
                    format!("got {}\n", printable(&preview(&value)))
                }
                OpResult::Put => "put\n".to_owned(),
                OpResult::Deleted(keys) => format!("deleted {}\n", count(*keys, "key")),
            });
        }
        text + &format!("revision {}\n", done.revision)
    })
}

async fn watch(session: &mut Session<'_>, arguments: Watch) -> Result {
    let Watch { prefix, after } = arguments;
    let changes = session.client.kv_watch(&prefix, after).await?;
    session.follow(changes, lines).await
}

/// `REVISION put KEY VALUE`, a line for each event.
fn lines(change: &Change) -> String {
    let mut text = String::new();
    for event in &change.events {
        let line = match event {
            Event::Put {
                key,
                key_base64,
                value,
                value_base64,
            } => {
                let key = name(key.as_deref(), key_base64.as_deref());
                let value = name(value.as_deref(), value_base64.as_deref());
                format!("put {} {}", printable(&key), printable(&value))
            }
            Event::Deleted { key, key_base64 } => {
                format!(
                    "deleted {}",
                    printable(&name(key.as_deref(), key_base64.as_deref()))
                )
            }
        };
        text.push_str(&format!("{} {line}\n", change.revision));
    }
    text
}
