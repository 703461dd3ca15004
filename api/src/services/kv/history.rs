//! `/v1/kv-retention`, and earlier versions of keys. Keys with a short retention are not in the event log, so they are read
//! from the recent versions or not at all.

use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{Now, query};
use crate::server::problem::{Problem, QUERY_INVALID, REVISION_COMPACTED};
use crate::server::request::{Call, Fresh, Params};
use crate::subjects::Subject;
use crate::wire::kv_leases::Retention;
use onward_access::AuthorizedView;
use onward_statemachine::services::kv::ranges::KeyRange;
use onward_statemachine::services::kv::{self, Key, retention, versions};
use onward_statemachine::{Command, Fault, Revision, View, system};
use std::collections::BTreeSet;

endpoints! {
    tag "kv";

    /// List the key prefixes with a short retention
    KV_RETENTION => list,
        Some(Read, Kv), query<Now>, answer<Retention>;

    /// Keep the changes of a key prefix out of the event log
    KV_RETENTION_SHORTEN => shorten,
        Only(Write, Settings), query<Prefix>, writes, done;

    /// Record the changes of a key prefix in the event log again
    KV_RETENTION_RESTORE => restore,
        Only(Write, Settings), query<Prefix>, writes, done;
}

query! {
    Prefix {
        /// The key prefix.
        prefix: Option<Vec<u8>>,
    }
}

impl Prefix {
    fn key(self) -> Result<Key, Problem> {
        let prefix = self.prefix.filter(|prefix| !prefix.is_empty());
        prefix
            .map(Key)
            .ok_or_else(|| QUERY_INVALID.because("the prefix must not be empty"))
    }
}

async fn list(app: App, Params(now): Params<Now>) -> Answer {
    let retention = app.read(now.fresh.0, |view| {
        Ok(Retention {
            short: retention::short_prefixes(view)?
                .iter()
                .map(Key::to_string)
                .collect(),
            oldest: versions::timeline(view)?
                .oldest_readable()
                .map(|revision| revision.0),
        })
    });
    retention.await?.answer()
}

async fn shorten(app: App, call: Call, Params(query): Params<Prefix>) -> Answer {
    let command = kv::Command::ShortenRetention { prefix: query.key()? };
    app.propose(call, Command::Kv(command)).await?.answer()
}

async fn restore(app: App, call: Call, Params(query): Params<Prefix>) -> Answer {
    let command = kv::Command::RestoreRetention { prefix: query.key()? };
    app.propose(call, Command::Kv(command)).await?.answer()
}

/// Calls `read` with a view, and with the revision to look up in its recent versions, if any.
pub(super) async fn read<T: Send>(
    app: &App,
    fresh: Fresh,
    keys: &KeyRange,
    read: impl Fn(&AuthorizedView<'_>, Option<Revision>) -> Result<T, Fault> + Sync,
) -> Result<ReadResult<T>, Problem> {
    let Some(at) = fresh.at else {
        return app.read(fresh, |view| read(view, None)).await;
    };
    let recent = app.read(Fresh { at: None, ..fresh }, |view| {
        let oldest = versions::timeline(view)?.oldest_readable();
        let is_recent = oldest.is_some_and(|oldest| oldest <= at) && at <= system::clock(view)?.revision;
        (is_recent && retention::overlapping(view, keys)?.is_some())
            .then(|| read(view, Some(at)))
            .transpose()
    });
    if let Some(value) = recent.await?.value {
        return Ok(ReadResult {
            value,
            revision: at,
            age_ms: None,
        });
    }
    let logged = app.read(fresh, |view| match retention::overlapping(view, keys)? {
        Some(prefix) => Ok(Err(prefix)),
        None => read(view, None).map(Ok),
    });
    let value = logged.await?.value.map_err(|prefix| {
        REVISION_COMPACTED.because(format!(
            "the keys under `{prefix}` have a short retention, and their versions at revision {at} have been compacted; \
             other keys can still be read at that revision"
        ))
    })?;
    Ok(ReadResult {
        value,
        revision: at,
        age_ms: None,
    })
}

/// Removes the keys whose history the event log lacks in this state.
pub(crate) fn drop_short(view: &dyn View, subjects: &mut BTreeSet<Subject>) -> Result<(), Fault> {
    let prefixes = retention::short_prefixes(view)?;
    subjects.retain(|subject| !matches!(subject, Subject::Kv(key) if retention::covers(&prefixes, key)));
    Ok(())
}

/// The keys that have a lease or a short retention in this state. They belong to a running client.
pub(crate) fn transient(view: &dyn View, subjects: &BTreeSet<Subject>) -> Result<BTreeSet<Subject>, Fault> {
    let prefixes = retention::short_prefixes(view)?;
    let mut found = BTreeSet::new();
    for subject in subjects {
        if let Subject::Kv(key) = subject
            && (retention::covers(&prefixes, key)
                || kv::get(view, key)?.is_some_and(|pair| pair.lease.is_some()))
        {
            found.insert(subject.clone());
        }
    }
    Ok(found)
}
