//! The commands of `onward addon` for a bucket.

mod import;

pub(super) use import::import;

use super::{POLL_INTERVAL, Target, lifecycle};
use crate::deployments::create;
use crate::shell::{Failure, Result, Session, exact, printable};
use onward_api_client::client::Consistency;
use onward_api_client::wire::addons::Addon;
use onward_api_client::wire::buckets::RestoreBucket;
use onward_api_client::wire::{Stamped, Time};
use std::fs::File;
use std::io::Write;

pub(super) const KIND: &str = "s3";

impl Target {
    pub(super) async fn is_bucket(&self, session: &Session<'_>) -> Result<bool> {
        Ok(self.kind == KIND && self.get(&session.client).await?.bucket.is_some())
    }
}

/// For the commands that need a database's server or its backups.
pub(super) fn refuse(addon: &Addon) -> Result {
    if addon.bucket.is_none() {
        return Ok(());
    }
    let app = printable(&addon.app);
    Err(Failure::Refused(format!(
        "a bucket has no server or backups of its own; return it to any time with `onward addon restore {app} s3 --to 15m`, \
         save it with `onward addon export {app} s3 bucket.tar`, or use an S3 client with `onward addon keys {app} s3`"
    )))
}

pub(super) async fn keys(session: &mut Session<'_>, target: Target) -> Result {
    if !target.is_bucket(session).await? {
        return Err(Failure::Refused(format!(
            "only a bucket has keys; see the variables of {target} with `onward run {} -- printenv`",
            target.app
        )));
    }
    let key = session.client.bucket_key(&target.app).await?;
    let endpoint = key.value.variables.get("AWS_ENDPOINT_URL");
    if let Some(url) = endpoint.and_then(|it| url::Url::parse(it).ok())
        && let Some(host) = url.host_str()
        && tokio::net::lookup_host((host, 0)).await.is_err()
    {
        session.output.message(&format!(
            "warning: {host} does not resolve on this machine; point it to the ingress in DNS or in /etc/hosts"
        ));
    }
    session.output.show_secret(&key, |key| {
        let lines = key.value.variables.iter();
        Vec::from_iter(lines.map(|(name, value)| printable(&format!("{name}={value}")))).join("\n")
    })
}

/// Writes the objects to a file or to standard output, and returns the size of the archive.
pub(super) async fn export(
    session: &mut Session<'_>,
    target: &Target,
    mut file: Option<&mut File>,
) -> Result<u64> {
    session.output.message(&format!("exporting {target}"));
    let mut export = session.client.bucket_export(&target.app).await?;
    let mut bytes = 0;
    while let Some(piece) = export.next().await? {
        bytes += piece.len() as u64;
        match &mut file {
            Some(file) => file
                .write_all(&piece)
                .map_err(|error| Failure::Refused(format!("cannot save the archive: {error}")))?,
            None => session.output.bytes(&piece)?,
        }
    }
    Ok(bytes)
}

/// Refuses a time before anything is created or changed.
pub(super) async fn check_time(session: &Session<'_>, source: &Target, to: Time) -> Result {
    match source.get(&session.client).await?.recoverable {
        Some(period) if !(period.from.0..=period.until.0).contains(&to.0) => Err(Failure::Refused(format!(
            "cannot restore {source} to {}; specify a time from {} until now",
            exact(to),
            exact(period.from)
        ))),
        _ => Ok(()),
    }
}

/// Creates a bucket like `source` for an app, unless it has one. Returns whether it did.
pub(super) async fn create_like(
    session: &mut Session<'_>,
    source: &Target,
    destination: &Target,
) -> Result<bool> {
    if destination.find(&session.client).await?.is_some() {
        return Ok(false);
    }
    let mut options = source.get(&session.client).await?.options;
    // Objects that were deleted since must not become public again.
    options.settings.remove("public");
    if create::find(session, &destination.app).await?.is_none() {
        create::create(session, &destination.app, None).await?;
    }
    session.output.message(&format!("creating {destination}"));
    lifecycle::create_quietly(session, destination, Some(&options)).await?;
    Ok(true)
}

/// Gives `destination` the objects that `source` had at a time, by default now.
pub(super) async fn restore(
    session: &mut Session<'_>,
    source: &Target,
    destination: &Target,
    to: Option<Time>,
    yes: bool,
) -> Result {
    if let Some(to) = to {
        check_time(session, source, to).await?;
    }
    if !create_like(session, source, destination).await? {
        let time = to.map_or("now".to_owned(), exact);
        let what = format!(
            "replace all objects in {destination} with those that app {} has as of {time}",
            source.app
        );
        session.output.confirm(&what, yes)?;
    }
    let mut request = RestoreBucket::default();
    (request.to, request.from) = (to, Some(source.app.clone()));
    let requested = session.client.bucket_restore(&destination.app, &request).await?;
    finish(session, destination, requested.revision).await
}

pub(super) async fn undo(session: &mut Session<'_>, target: &Target, yes: bool) -> Result {
    let what =
        format!("return {target} to its objects from before the last restore, without the changes since");
    session.output.confirm(&what, yes)?;
    let mut request = RestoreBucket::default();
    (request.undo, request.from) = (true, None);
    let requested = session.client.bucket_restore(&target.app, &request).await?;
    finish(session, target, requested.revision).await
}

async fn finish(session: &mut Session<'_>, target: &Target, requested: u64) -> Result {
    let (addon, message) = wait(session, target, requested).await?;
    session.output.done(&addon, |_| message)
}

/// Waits for the restore that was requested at a revision, and describes its result. It continues without this process.
pub(super) async fn wait(
    session: &mut Session<'_>,
    target: &Target,
    requested: u64,
) -> Result<(Stamped<Addon>, String)> {
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(requested));
    session.output.message(&format!("restoring {target}"));
    loop {
        let addon = target.find(&client).await?;
        let Some((bucket, addon)) = addon.and_then(|it| Some((it.value.bucket.clone()?, it))) else {
            return Err(Failure::Refused(format!("{target} was removed meanwhile")));
        };
        let Some(restore) = bucket.restore.filter(|it| it.requested == requested) else {
            return Err(Failure::Unknown(format!(
                "another restore of {target} has followed this one"
            )));
        };
        match restore.state.as_str() {
            "running" => tokio::time::sleep(POLL_INTERVAL).await,
            "done" => {
                let message = format!(
                    "{target} is as of {} (objects: {}); to return to its previous state, run `onward addon restore {} s3 --undo`",
                    exact(restore.to),
                    bucket.objects,
                    target.app
                );
                return Ok((addon, message));
            }
            _ => {
                return Err(Failure::Refused(format!(
                    "{target} is unchanged, because the database was not recovered"
                )));
            }
        }
    }
}
