//! `onward kv lease`.

use super::name;
use crate::shell::{Cell, Details, Failure, Result, Session, Table, commands, duration, examples};
use clap::Args;
use onward_api_client::client::Client;
use onward_api_client::wire::Time;
use onward_api_client::wire::kv_leases::{Granted, Lease};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

const RETRY_PAUSE: Duration = Duration::from_millis(200);

commands! {
    /// Commands on leases.
    Command by run {
        /// Create a lease and print its ID
        #[command(after_help = examples!["kv lease grant 30s"])]
        Grant(Grant) => grant,
        /// List leases
        #[command(visible_alias = "ls", after_help = examples!["kv lease list"])]
        List(()) => list,
        /// Show a lease and its keys
        #[command(after_help = examples!["kv lease get 694d8a5b1c00002a"])]
        Get(Id) => get,
        /// Restart the TTL of a lease
        #[command(after_help = examples!["kv lease renew 694d8a5b1c00002a", "kv lease renew 694d8a5b1c00002a --keep-alive"])]
        Renew(Renew) => renew,
        /// End a lease and delete its keys
        #[command(after_help = examples!["kv lease revoke 694d8a5b1c00002a"])]
        Revoke(Id) => revoke,
    }
}

/// Arguments of `kv lease grant`.
#[derive(Debug, Args)]
pub struct Grant {
    /// How long the lease lasts without a renewal, such as 30s or 1h
    #[arg(value_parser = ttl_seconds)]
    ttl: u64,
}

/// The argument of the commands on one lease.
#[derive(Debug, Args)]
pub struct Id {
    /// The lease's ID
    id: String,
}

/// Arguments of `kv lease renew`.
#[derive(Debug, Args)]
pub struct Renew {
    /// The lease's ID
    id: String,
    /// Keep renewing until interrupted
    #[arg(long)]
    keep_alive: bool,
}

pub(super) fn ttl_seconds(text: &str) -> std::result::Result<u64, String> {
    let ttl = duration(text)?;
    if ttl.is_zero() || ttl.subsec_nanos() > 0 {
        return Err("a TTL must be a whole number of seconds, such as 30s".to_owned());
    }
    Ok(ttl.as_secs())
}

async fn grant(session: &mut Session<'_>, Grant { ttl }: Grant) -> Result {
    let granted = session.client.kv_lease_grant(ttl).await?;
    session
        .output
        .show(&granted, |granted| format!("{}\n", granted.value.id))
}

fn remaining(lease: &Lease, now: Time) -> String {
    format!("{}s", (lease.deadline.0 - now.0).num_seconds().max(0))
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let leases = session
        .list(None, async |client, page| client.kv_lease_list(page).await)
        .await?;
    let now = session.now;
    session.output.show(&leases, |leases| {
        let mut table = Table::new(&["ID", "TTL", "REMAINING", "KEYS"], &[]);
        for lease in &leases.items {
            table.push(vec![
                Cell::from(lease.id.clone()),
                Cell::from(format!("{}s", lease.ttl_s)),
                Cell::from(remaining(lease, now)),
                Cell::from(lease.key_count),
            ]);
        }
        table
    })
}

async fn get(session: &mut Session<'_>, Id { id }: Id) -> Result {
    let lease = session.client.kv_lease_get(&id).await?;
    let now = session.now;
    session.output.show(&lease, |lease| {
        let lease = &lease.value;
        let details = Details::default()
            .field("id", lease.id.clone())
            .field("ttl", format!("{}s", lease.ttl_s))
            .field("remaining", remaining(lease, now));
        lease.keys.iter().fold(details, |details, key| {
            details.field("key", name(key.key.as_deref(), key.key_base64.as_deref()))
        })
    })
}

async fn renew(session: &mut Session<'_>, Renew { id, keep_alive }: Renew) -> Result {
    let renewed = session.client.kv_lease_renew(&id).await?;
    session.output.done(&renewed, |renewed| {
        format!("renewed lease {} for {}s", renewed.value.id, renewed.value.ttl_s)
    })?;
    if !keep_alive {
        return Ok(());
    }
    // Unlike a lock's holder, this outlasts an outage, because the lease may too.
    loop {
        if let lost @ Failure::Refused(_) =
            keep_renewing(&session.client, &renewed.value, Instant::now()).await
        {
            return Err(lost);
        }
    }
}

async fn revoke(session: &mut Session<'_>, Id { id }: Id) -> Result {
    let done = session.client.kv_lease_revoke(&id).await?;
    session.output.done(&done, |done| {
        format!("revoked lease {id} at revision {}", done.revision)
    })
}

/// Renews a lease until it has ended or may have expired. `renewed` is when the last successful request was sent.
pub(super) async fn keep_renewing(client: &Client, lease: &Granted, mut renewed: Instant) -> Failure {
    let ttl = Duration::from_secs(lease.ttl_s);
    let client = client.clone().with_teller(|_| {}).with_deadline(ttl / 3);
    loop {
        tokio::time::sleep_until(renewed + ttl / 3).await;
        let sent = Instant::now();
        match timeout_at(renewed + ttl, client.kv_lease_renew(&lease.id)).await {
            Ok(Ok(_)) => renewed = sent,
            Ok(Err(error))
                if error
                    .problem()
                    .is_some_and(|problem| (401..=404).contains(&problem.status)) =>
            {
                return error.into();
            }
            Ok(Err(_)) if Instant::now() + RETRY_PAUSE < renewed + ttl => sleep(RETRY_PAUSE).await,
            _ => {
                return Failure::Unreachable(format!(
                    "cannot renew lease {} within its TTL of {}s",
                    lease.id, lease.ttl_s
                ));
            }
        }
    }
}
