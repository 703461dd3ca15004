//! The checks that apply after every operation. They know nothing about particular bugs.

pub mod alarms;
pub mod backups;
mod orphans;

use crate::clients::Store;
use crate::operator::{pause, text};
use crate::setup::RESTRICTED_PATH;
use crate::site::Site;
use anyhow::ensure;
use futures::future::try_join_all;
use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

/// How long a secondary or a cache may take to show a record.
const CONVERGENCE: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy)]
pub enum Check {
    /// Every acknowledged record is present, unless the operator confirmed its loss or an alarm stated it.
    Records,
    /// A read returns every record that was acknowledged before it began.
    Reads,
    /// A command had the effect that it reported.
    Effects,
    /// Every listed backup restores.
    Backups,
    /// An alarm lasts while something is broken, and its fix works.
    Alarms,
    /// A drill changes nothing in production.
    Drill,
    /// No data has two writers, and no process, directory or database is unaccounted for.
    Orphans,
    /// No revision or notification ID is used twice.
    Numbers,
    /// A restricted path stays closed.
    Access,
}

/// Onward has broken a promise. Any other error is the test's own.
#[derive(Debug)]
pub struct Violation(Check, String);

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "check `{}` failed: {}",
            format!("{:?}", self.0).to_lowercase(),
            self.1
        )
    }
}

impl std::error::Error for Violation {}

pub fn violation(check: Check, text: impl Into<String>) -> Violation {
    Violation(check, text.into())
}

pub async fn after_step(site: &Site<'_>) -> anyhow::Result<()> {
    alarms::repair(site).await?;
    if try_join_all(site.stores().map(|store| records(site, store, Duration::ZERO)))
        .await
        .is_err()
    {
        // A failover may have begun just before the fault ended.
        pause(2000).await;
        alarms::repair(site).await?;
        try_join_all(site.stores().map(|store| records(site, store, CONVERGENCE))).await?;
    }
    notifications(site)?;
    access(site).await?;
    orphans::check(site).await
}

pub async fn records(site: &Site<'_>, store: &Store, patience: Duration) -> anyhow::Result<()> {
    let required = store.ledger.borrow().required();
    // The secondary shows the latest record a moment after it was acknowledged.
    let deadline = Instant::now() + patience + Duration::from_secs(3);
    loop {
        let checked = match store.read(site).await {
            Ok(present) => store.ledger.borrow_mut().check(&required, &present),
            Err(error) => Err(format!("cannot be read: {error:#}")),
        };
        let Err(problem) = checked else {
            return Ok(());
        };
        ensure!(
            Instant::now() < deadline,
            violation(Check::Records, format!("{} {problem}", store.name))
        );
        pause(300).await;
    }
}

/// Reads a store again and again during `work`, which must not replace its data. A read may fail, but not be stale.
pub async fn reading<T>(
    site: &Site<'_>,
    store: &Store,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let read_forever = async {
        loop {
            let required = store.ledger.borrow().required();
            if let Ok(present) = store.read(site).await
                && let Some(missing) = required.difference(&present).next()
            {
                return violation(
                    Check::Reads,
                    format!("a read of {} lacks record {missing}", store.name),
                );
            }
            pause(300).await;
        }
    };
    tokio::select! {
        result = work => result,
        stale = read_forever => Err(stale.into()),
    }
}

async fn access(site: &Site<'_>) -> anyhow::Result<()> {
    if !site.has_ingress_rules {
        return Ok(());
    }
    for app in &site.apps {
        let response = app
            .store
            .request(site, reqwest::Method::GET, RESTRICTED_PATH)
            .await;
        let status = response
            .err()
            .and_then(|error| error.downcast_ref::<reqwest::Error>()?.status());
        let failure = format!("/{RESTRICTED_PATH} of {} got {status:?} instead of 403", app.name);
        ensure!(
            status == Some(reqwest::StatusCode::FORBIDDEN),
            violation(Check::Access, failure)
        );
    }
    Ok(())
}

/// Receivers discard a notification whose ID they have seen.
fn notifications(site: &Site<'_>) -> anyhow::Result<()> {
    let mut by_id = BTreeMap::new();
    for (_, notification) in site.receiver.received() {
        let id = text(&notification["id"]);
        let event = ["type", "alarm", "at"].map(|field| text(&notification[field]));
        let first = by_id.entry(id.clone()).or_insert(event.clone());
        let failure = format!("notification ID {id} was used for {first:?} and for {event:?}");
        ensure!(*first == event, violation(Check::Numbers, failure));
    }
    Ok(())
}
