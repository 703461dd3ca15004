//! `onward kv retention`.

use crate::shell::{Cell, Failure, Result, Session, Table, commands, examples, printable};
use clap::Args;

commands! {
    /// Commands on the retention of key prefixes.
    Command by run {
        /// List the prefixes with a short retention
        #[command(visible_alias = "ls", after_help = examples!["kv retention list"])]
        List(()) => list,
        /// Stop recording the changes of a prefix in the event log
        ///
        /// Earlier versions of these keys can be read only for the time in the setting `etcd.retention_s`, or until an etcd
        /// client compacts them. `why` shows no new changes, and `diff`, `revert` and `export` skip these keys. Backups include them.
        #[command(after_help = examples!["kv retention short /registry/"])]
        Short(Prefix) => shorten,
        /// Record the changes of a prefix in the event log again
        #[command(after_help = examples!["kv retention full /registry/"])]
        Full(Prefix) => restore,
    }
}

/// Arguments of `kv retention short` and `kv retention full`.
#[derive(Debug, Args)]
pub struct Prefix {
    /// The key prefix
    prefix: String,
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let retention = session.client.kv_retention().await?;
    session
        .output
        .show_list(&retention, &retention.value.short, |retention| {
            let mut table = Table::new(&["PREFIX", "OLDEST REVISION"], &[]);
            for prefix in &retention.value.short {
                table.push(vec![
                    Cell::from(prefix.clone()),
                    Cell::maybe(retention.value.oldest),
                ]);
            }
            table
        })
}

async fn shorten(session: &mut Session<'_>, Prefix { prefix }: Prefix) -> Result {
    if prefix.ends_with('*') {
        return Err(Failure::usage("a prefix has no wildcard; omit the `*`"));
    }
    let done = session.client.kv_retention_shorten(&prefix).await?;
    session.output.done(&done, |_| {
        format!(
            "changes of keys under `{}` are not recorded in the event log",
            printable(&prefix)
        )
    })
}

async fn restore(session: &mut Session<'_>, Prefix { prefix }: Prefix) -> Result {
    let done = session.client.kv_retention_restore(&prefix).await?;
    session.output.done(&done, |_| {
        format!(
            "changes of keys under `{}` are recorded in the event log",
            printable(&prefix)
        )
    })
}
