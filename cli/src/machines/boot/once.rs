//! `onward boot once`.

use crate::documents;
use crate::machines::chosen;
use crate::shell::{Result, Session};
use clap::Args;
use std::path::PathBuf;

/// Arguments of `boot once`.
#[derive(Debug, Args)]
pub struct Once {
    /// The serial or the name of the machine
    serial: String,
    /// The document: ipxe, ignition, user-data, meta-data or network-config
    document: String,
    /// The text of the template that makes it; `-` reads standard input
    #[arg(short, long, value_name = "FILE", required_unless_present = "cancel")]
    file: Option<PathBuf>,
    /// Have the machine get what it always gets, after all
    #[arg(long, conflicts_with = "file")]
    cancel: bool,
}

pub(super) async fn once(session: &mut Session<'_>, arguments: Once) -> Result {
    let Once { serial, document, .. } = arguments;
    let serial = chosen::serial(session, serial).await?;
    let body = match &arguments.file {
        Some(file) => Some(documents::read_text(session.output, file)?),
        None => None,
    };
    let is_set = body.is_some();
    let done = session.client.boot_once(&serial, &document, body).await?;
    session.output.done(&done, |done| match is_set {
        true => format!(
            "{serial} gets this {document} once, from revision {} on",
            done.revision
        ),
        false => format!("{serial} gets its own {document} at revision {}", done.revision),
    })
}
