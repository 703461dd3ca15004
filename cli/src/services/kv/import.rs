//! `onward kv import`: compares etcd's keys with the cluster's, and writes the missing ones.

use super::etcd::{Etcd, Options};
use crate::shell::{Failure, Result, Session, count, printable, unreadable};
use base64::prelude::{BASE64_STANDARD, Engine};
use clap::Args;
use onward_api_client::client::Paging;
use onward_api_client::wire::kv::Put;
use onward_api_client::wire::kv_leases::{self as wire, Granted, ImportedEntry};
use onward_servers_etcd_protocol::kv::KeyValue;
use onward_servers_etcd_protocol::snapshot::{self, Contents};
use serde::Serialize;
use std::collections::BTreeMap;

const PART_ENTRIES: usize = 400;
/// A request ends with the entry that makes it this large.
const PART_BYTES: usize = 1 << 20;
const KEY_BYTES_MAX: usize = 2048;
const VALUE_BYTES_MAX: usize = 3 << 19;
const PAGE_ENTRIES: usize = 5000;
const KUBERNETES_PREFIX: &str = "/registry/";

/// Arguments of `kv import`.
#[derive(Debug, Args)]
pub struct Import {
    /// etcd's client URL, or a file from `etcdctl snapshot save`
    #[arg(value_name = "URL|FILE")]
    source: String,
    /// Import only the keys that start with this prefix
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: String,
    /// Replace keys that already exist with a different value
    #[arg(long)]
    overwrite: bool,
    /// Show what would be imported without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    etcd: Options,
}

#[derive(Debug, Default, Serialize)]
struct Report {
    source_revision: u64,
    created: u64,
    replaced: u64,
    unchanged: u64,
    /// The keys with the prefix that only the cluster has.
    other: u64,
    dry_run: bool,
}

/// The entries to write by their keys, each with the revision of the entry that it replaces, or 0.
type Plan<'a> = BTreeMap<&'a [u8], (&'a KeyValue, u64)>;

fn shown(key: &[u8]) -> String {
    let start: String = String::from_utf8_lossy(key).chars().take(100).collect();
    printable(&start)
}

pub(super) async fn run(session: &mut Session<'_>, import: Import) -> Result {
    // An empty request only checks the permission, so that a dry run fails where the import would.
    session
        .client
        .kv_import(&wire::Import {
            source_revision: 0,
            entries: Vec::new(),
        })
        .await?;
    let prefix = import.prefix.as_bytes();
    let is_url = import.source.starts_with("http://") || import.source.starts_with("https://");
    let etcd = if is_url {
        Some(Etcd::connect(&import.source, &import.etcd, session.output).await?)
    } else {
        None
    };
    let contents = match &etcd {
        Some(etcd) => etcd.read(prefix).await?,
        None => read_snapshot(&import.source, prefix)?,
    };
    let (plan, report) = compare(session, &import, &contents).await?;
    warn(session, &import, &contents, &report).await?;
    if !import.dry_run {
        write(session, &contents, plan)
            .await
            .map_err(|failure| failure.and("; run the import again to continue"))?;
    }
    session.output.done(&report, |report| {
        format!(
            "{} {} from etcd revision {}: {} created, {} replaced, {} unchanged",
            if report.dry_run {
                "would import"
            } else {
                "imported"
            },
            count(report.created + report.replaced + report.unchanged, "key"),
            report.source_revision,
            report.created,
            report.replaced,
            report.unchanged
        )
    })?;
    match etcd {
        Some(etcd) if !import.dry_run && etcd.has_changed(prefix, &contents).await? => Err(Failure::Refused(
            "etcd's keys changed during the import; stop its clients, and import again with --overwrite"
                .to_owned(),
        )),
        _ => Ok(()),
    }
}

fn read_snapshot(path: &str, prefix: &[u8]) -> Result<Contents> {
    let bytes = std::fs::read(path).map_err(|error| {
        let hint = if path.contains(':') {
            "; the URL of a running etcd starts with http:// or https://"
        } else {
            ""
        };
        Failure::usage(format!("cannot read {path}: {error}{hint}"))
    })?;
    let mut contents = snapshot::read(&bytes).map_err(|error| Failure::usage(format!("{path}: {error}")))?;
    contents.entries.retain(|entry| entry.key.starts_with(prefix));
    Ok(contents)
}

/// Refuses the whole import before anything is written.
async fn compare<'a>(
    session: &Session<'_>,
    import: &Import,
    contents: &'a Contents,
) -> Result<(Plan<'a>, Report)> {
    if let Some(entry) = contents
        .entries
        .iter()
        .find(|entry| entry.key.len() > KEY_BYTES_MAX || entry.value.len() > VALUE_BYTES_MAX)
    {
        return Err(Failure::Refused(format!(
            "cannot import key `{}`: keys are limited to {KEY_BYTES_MAX} bytes and values to {VALUE_BYTES_MAX} bytes",
            shown(&entry.key)
        )));
    }
    // A key whose lease has just expired is about to be deleted.
    let live = contents
        .entries
        .iter()
        .filter(|entry| entry.lease == 0 || contents.leases.contains_key(&entry.lease));
    let mut plan: Plan<'_> = live.map(|entry| (&entry.key[..], (entry, 0))).collect();
    let mut report = Report {
        source_revision: contents.revision.cast_unsigned(),
        dry_run: import.dry_run,
        ..Report::default()
    };
    let mut paging = Paging {
        limit: Some(PAGE_ENTRIES),
        cursor: None,
    };
    loop {
        let page = session
            .client
            .kv_list(&import.prefix, paging.clone())
            .await?
            .value;
        for pair in page.items {
            let key = pair.key_bytes().map_err(|invalid| unreadable(&invalid))?;
            let value = pair.value_bytes().map_err(|invalid| unreadable(&invalid))?;
            match plan.remove(&key[..]) {
                None => report.other += 1,
                Some((entry, _)) if entry.value == value => report.unchanged += 1,
                Some((entry, _)) => {
                    plan.insert(&entry.key, (entry, pair.modified));
                    report.replaced += 1;
                }
            }
        }
        paging.cursor = page.next;
        if paging.cursor.is_none() {
            break;
        }
    }
    report.created = plan.len() as u64 - report.replaced;
    match plan.iter().find(|(_, (_, replaced))| *replaced > 0) {
        Some((key, _)) if !import.overwrite => Err(Failure::Refused(format!(
            "found {} with a different value in this cluster, such as `{}`; pass --overwrite to use etcd's values",
            count(report.replaced, "key"),
            shown(key)
        ))),
        _ => Ok((plan, report)),
    }
}

async fn warn(session: &mut Session<'_>, import: &Import, contents: &Contents, report: &Report) -> Result {
    let mut warnings = Vec::new();
    if contents.entries.is_empty() && !import.prefix.is_empty() {
        warnings.push(format!(
            "no key in etcd starts with `{}`; many keys start with a slash",
            printable(&import.prefix)
        ));
    }
    if contents
        .entries
        .iter()
        .any(|entry| entry.key.starts_with(KUBERNETES_PREFIX.as_bytes()))
    {
        let short = session.client.kv_retention().await?.value.short;
        if !short.iter().any(|prefix| KUBERNETES_PREFIX.starts_with(prefix)) {
            warnings.push(format!(
                "Kubernetes writes often; keep its changes out of the event log with `onward kv retention short {KUBERNETES_PREFIX}`"
            ));
        }
    }
    if !contents.users.is_empty() {
        let users = printable(&contents.users.join(", ")).to_string();
        warnings.push(format!(
            "etcd's users and roles are not imported; create them again with `etcdctl` (users: {users})"
        ));
    }
    if report.other > 0 && (import.overwrite || !import.prefix.is_empty()) {
        warnings.push(format!(
            "keeping {} that etcd does not have",
            count(report.other, "key")
        ));
    }
    for warning in warnings {
        session.output.message(&format!("warning: {warning}"));
    }
    Ok(())
}

async fn write(session: &mut Session<'_>, contents: &Contents, plan: Plan<'_>) -> Result {
    let total = plan.len();
    let mut rest = plan.into_values();
    // Even without entries, one request advances the revision.
    loop {
        let mut part = wire::Import {
            source_revision: contents.revision.cast_unsigned(),
            entries: Vec::new(),
        };
        let mut bytes = 0;
        while part.entries.len() < PART_ENTRIES
            && bytes < PART_BYTES
            && let Some((entry, replaced)) = rest.next()
        {
            bytes += entry.key.len() + entry.value.len();
            part.entries.push(imported(contents, entry, replaced));
        }
        let written = session.client.kv_import(&part).await;
        let is_last = written.is_err() || rest.len() == 0;
        if session.output.animated() {
            session.output.redraw(&if is_last {
                String::new()
            } else {
                format!("  {} of {total} keys", total - rest.len())
            });
        }
        if is_last {
            return Ok(written.map(drop)?);
        }
    }
}

/// Uses base64 even for text, which JSON's escapes could make six times as large.
fn imported(contents: &Contents, entry: &KeyValue, replaced: u64) -> ImportedEntry {
    ImportedEntry {
        put: Put {
            key_base64: Some(BASE64_STANDARD.encode(&entry.key)),
            value_base64: Some(BASE64_STANDARD.encode(&entry.value)),
            expect_revision: Some(replaced),
            ..Put::default()
        },
        lease: contents.leases.get(&entry.lease).map(|ttl| Granted {
            id: format!("{:x}", entry.lease),
            ttl_s: ttl.cast_unsigned(),
        }),
    }
}
