//! `onward addon upgrade`.

use super::Target;
use super::lifecycle::{Waiting, settle};
use crate::deployments::reason::with_quoted;
use crate::deployments::{backups, data, replica};
use crate::shell::{Failure, Result, Session, printable};
use clap::Args;
use onward_api_client::wire::addons::UpgradeAddon;
use serde_json::json;

/// Arguments of `addon upgrade`.
#[derive(Debug, Args)]
pub struct Upgrade {
    #[command(flatten)]
    target: Target,
    /// The major version, such as 18
    #[arg(value_name = "VERSION")]
    major: u32,
    /// The container image of that version [default: the official image, if the add-on has no image of its own]
    #[arg(long)]
    image: Option<String>,
    /// Return to the data that an upgrade has kept of that version, without the writes since
    #[arg(long)]
    use_old_data: bool,
    /// Only delete the data that an upgrade has kept of that version
    #[arg(long, conflicts_with_all = ["use_old_data", "image"])]
    delete_old_data: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    waiting: Waiting,
}

pub(super) async fn upgrade(session: &mut Session<'_>, arguments: Upgrade) -> Result {
    let Upgrade {
        target,
        major,
        image,
        use_old_data,
        delete_old_data,
        yes,
        waiting,
    } = arguments;
    let Target { app, kind } = &target;
    let version = major.to_string();
    let service = target.running_service_app(session).await?;
    let present = match replica::run(session, &service, &["./hook", "version"], None).await {
        Err(Failure::Refused(_)) => {
            return Err(Failure::Refused(format!(
                "cannot upgrade {target}: only a managed PostgreSQL server can be upgraded; if it is one, first update its \
                 hook with `onward addon add {app} {kind}`"
            )));
        }
        ran => printable(ran?.0.trim()).to_string(),
    };
    let copies = session.client.app_data_copies(&service).await?.value.copies;
    let kept = copies
        .iter()
        .find(|it| it.kept_by_upgrade && it.version.as_ref() == Some(&version));
    let place = kept.map_or(String::new(), |it| {
        format!(" in {} on node {}", printable(&it.path), it.node)
    });
    if delete_old_data {
        session.output.confirm(
            &format!("permanently delete the kept data of version {version} of {target}{place}"),
            yes,
        )?;
        if let Some(kept) = kept {
            data::delete_copy(session, &service, &kept.copy, kept.node).await?;
        } else {
            // Onward 0.3.0 has kept it inside the current directory.
            replica::run(session, &service, &["./hook", "delete-old-data", &version], None).await?;
        }
        return session.output.done(&json!({"deleted": version}), |_| {
            format!("{target}: deleted the data of version {version}{place}")
        });
    }
    if use_old_data && kept.is_some() && present == version {
        return Err(Failure::Refused(format!(
            "{target} already runs version {version}; to switch to the old data{place}, see `onward app data list {}`",
            printable(&service)
        )));
    }
    let what = if use_old_data {
        format!(
            "return {target} to its old data of version {version}{place}, which lacks all writes since it was replaced"
        )
    } else {
        format!("upgrade {target} from version {present} to {version}; the app cannot connect meanwhile")
    };
    session.output.confirm(&what, yes)?;
    let mut request = UpgradeAddon::default();
    (request.version, request.image, request.use_old_data) = (version.clone(), image, use_old_data);
    let requested = session.client.addon_upgrade(app, kind, &request).await?;
    if waiting.no_wait {
        return session.output.done(&requested, |it| {
            format!("{target}: upgrade requested at revision {}", it.revision)
        });
    }
    let Some(addon) = settle(session, &target, requested.revision, waiting.wait).await? else {
        return Err(Failure::Refused(format!("{target} was removed meanwhile")));
    };
    if let Some(reason) = addon
        .value
        .options_error
        .as_ref()
        .or(addon.value.failure.as_ref())
    {
        return Err(Failure::Refused(format!(
            "cannot upgrade {target}: {}",
            with_quoted(reason)
        )));
    }
    // Until this backup exists, new writes are not recoverable.
    if let Some(failure) = backups::wait(session, &service, addon.revision)
        .await?
        .value
        .failure
    {
        return Err(Failure::Unknown(format!(
            "{target} runs version {version}, but has no backup of it: {}\nrun `onward addon backup {app} {kind}`",
            with_quoted(&failure)
        )));
    }
    session.output.done(&addon, |_| {
        if present == version {
            return format!("{target} already runs version {version}, and keeps its current data");
        }
        format!(
            "{target} runs version {version}\nthe data of version {present} is kept; return to it with `onward addon restore {app} \
             {kind} --undo`, or delete it with `onward addon upgrade {app} {kind} {present} --delete-old-data`"
        )
    })
}
