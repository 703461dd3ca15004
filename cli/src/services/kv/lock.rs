//! `onward kv lock`: runs a command while holding a lock.

use super::lease::{keep_renewing, ttl_seconds};
use crate::shell::platform::{Job, Signals};
use crate::shell::{Failure, Result, Session, printable};
use clap::Args;
use onward_api_client::client::{Client, Error};
use onward_api_client::wire::kv_leases::{self as wire, LockRequest};
use std::pin::pin;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

/// How long a waiter relies on its watch before it reads the lock again.
const RECHECK_AFTER: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const RELEASE_DEADLINE: Duration = Duration::from_secs(3);

/// Arguments of `kv lock`.
#[derive(Debug, Args)]
pub struct Lock {
    /// The lock's name; its keys are stored under NAME/
    name: String,
    /// How long the lock stays held if this process dies
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = ttl_seconds)]
    ttl: u64,
    /// Fail if the lock is held
    #[arg(long)]
    no_wait: bool,
    /// The command and its arguments
    #[arg(last = true)]
    command: Vec<String>,
}

pub(super) async fn run(session: &mut Session<'_>, lock: Lock) -> Result {
    let mut signals = Signals::listen().map_err(|error| Failure::usage(error.to_string()))?;
    let client = session.client.clone();
    let sent = Instant::now();
    let lease = client.kv_lease_grant(lock.ttl).await?.value;
    let result = hold(
        session,
        &lock,
        &lease.id,
        keep_renewing(&client, &lease, sent),
        &mut signals,
    )
    .await;
    match client
        .with_deadline(RELEASE_DEADLINE)
        .kv_lease_revoke(&lease.id)
        .await
    {
        Err(error) if !error.is_not_found() => {
            session.output.message(&format!(
                "warning: cannot release the lock; it expires in {}s: {error}",
                lock.ttl
            ));
        }
        _ => {}
    }
    result
}

async fn hold(
    session: &mut Session<'_>,
    lock: &Lock,
    lease: &str,
    lost: impl Future<Output = Failure>,
    signals: &mut Signals,
) -> Result {
    let name = printable(&lock.name);
    let mut lost = pin!(lost);
    let limit = session.timeout.unwrap_or(Duration::MAX);
    let holder = tokio::select! {
        holder = timeout(limit, acquire(session, lock, lease)) => {
            holder.map_err(|_| Failure::Refused(format!("timed out after {limit:?} waiting for lock `{name}`")))??
        }
        failure = &mut lost => return Err(failure),
        signal = signals.next() => return Err(Failure::Exited(128 + signal)),
    };
    let mut lost = pin!(async { lost.await.and(&format!("; lost lock `{name}`")) });
    let Some((program, arguments)) = lock.command.split_first() else {
        session
            .output
            .item(&holder, |holder| format!("{}\n", holder.key))?;
        return tokio::select! {
            failure = lost => Err(failure),
            _ = signals.next() => Ok(()),
        };
    };
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env("ONWARD_LOCK_KEY", &holder.key)
        .env("ONWARD_LOCK_TOKEN", holder.token.to_string());
    let mut job = Job::start(command)
        .map_err(|error| Failure::usage(format!("cannot run `{}`: {error}", printable(program))))?;
    loop {
        tokio::select! {
            code = job.wait() => return match code? {
                0 => Ok(()),
                code => Err(Failure::Exited(code)),
            },
            signal = signals.next() => job.signal(signal),
            failure = &mut lost => {
                job.stop().await;
                return Err(failure.and(" and stopped the command"));
            }
        }
    }
}

async fn acquire(session: &mut Session<'_>, lock: &Lock, lease: &str) -> Result<wire::Lock> {
    let request = LockRequest {
        lease: lease.to_owned(),
        value: format!("{} pid {}", crate::shell::actor(), std::process::id()),
    };
    let client = &session.client;
    let mut holder = client.kv_lock(&lock.name, &request).await?;
    let is_own = |holder: &wire::Lock| holder.lease.as_deref() == Some(lease);
    if !is_own(&holder.value) {
        let wire::Lock {
            key, value, lease, ..
        } = &holder.value;
        let described = match lease {
            None => format!("the key `{key}`, which has no lease; use a name without other keys under it"),
            Some(_) if value.is_empty() => key.clone(),
            Some(_) => format!("{value} ({key})"),
        };
        let state = format!(
            "lock `{}` is held by {}",
            printable(&lock.name),
            printable(&described)
        );
        if lock.no_wait {
            return Err(Failure::Refused(state));
        }
        session.output.message(&format!("{state}; waiting"));
    }
    while !is_own(&holder.value) {
        if let Ok(Err(_)) = timeout(RECHECK_AFTER, changed(client, &lock.name, holder.revision)).await {
            sleep(RETRY_PAUSE).await;
        }
        match client.kv_lock_get(&lock.name).await {
            Ok(current) => holder = current,
            // Someone has deleted the keys of the queue.
            Err(error) if error.is_not_found() => holder = client.kv_lock(&lock.name, &request).await?,
            Err(Error::Unreachable(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(holder.value)
}

async fn changed(client: &Client, name: &str, after: u64) -> std::result::Result<(), Error> {
    client
        .kv_watch(&format!("{name}/"), Some(after))
        .await?
        .next()
        .await
        .map(drop)
}
