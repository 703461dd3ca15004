//! `onward release image`.

use crate::shell::{Failure, Result, Session};
use clap::Args;
use onward_api_client::client::Paging;
use serde::Serialize;
use std::time::Duration;

/// The server exports, compresses and replicates the whole image before it responds.
const DEADLINE: Duration = Duration::from_secs(1800);

/// Arguments of `release image`.
#[derive(Debug, Args)]
pub struct Image {
    /// The name of the app
    app: String,
    /// The number of the release [default: the newest]
    release: Option<u64>,
}

#[derive(Serialize)]
struct Published {
    image: String,
    digest: String,
    release: u64,
}

pub(super) async fn run(session: &mut Session<'_>, Image { app, release }: Image) -> Result {
    let page = session
        .client
        .release_list(
            &app,
            Paging {
                limit: Some(1),
                cursor: None,
            },
        )
        .await?;
    let release = release.or(page.value.items.first().map(|newest| newest.release));
    let release = release.ok_or_else(|| {
        Failure::Refused(format!(
            "app `{app}` has no release yet; run `onward deploy {app}`"
        ))
    })?;
    // A client with several servers would move on to the next one after a few seconds.
    let client = session
        .client
        .of(session.client.last_server().clone())?
        .with_deadline(session.timeout.unwrap_or(DEADLINE));
    let image = client.release_publish(&app, release).await?.value;
    let published = Published {
        image: format!(
            "{}/{}@{}",
            client.last_server().authority(),
            image.repository,
            image.digest
        ),
        digest: image.digest,
        release,
    };
    session
        .output
        .show(&published, |published| format!("{}\n", published.image))
}
