//! `onward console`: opens the console in a browser, signed in.

use crate::shell::{Result, Session};
use clap::Args;
use serde_json::json;
use std::ffi::OsStr;
use std::io::{self, Write};
use std::process::{Command, Stdio};

/// Arguments of `console`.
#[derive(Debug, Args)]
pub struct Console {
    /// Print the link instead of opening it with $BROWSER or the default browser
    #[arg(long)]
    no_open: bool,
}

pub(crate) async fn run(session: &mut Session<'_>, Console { no_open }: Console) -> Result {
    let client = &session.client;
    let ticket = match client.whoami().await?.value.token {
        Some(_) => Some(client.ticket_issue().await?.value.ticket),
        None => None,
    };
    let mut server = client.last_server().to_string();
    if server.starts_with("unix:") {
        let status = client.cluster().await?.value;
        let own = status.members.into_iter().find(|member| member.id == status.node);
        server = own.map_or(server, |member| member.http_url);
    }
    let page = format!("{}/ui/", server.trim_end_matches('/'));
    let url = ticket
        .as_ref()
        .map_or(page.clone(), |ticket| format!("{page}#ticket={ticket}"));
    let opened = match (no_open, &ticket) {
        (true, _) => Ok(()),
        (false, None) => open(url.as_ref()),
        (false, Some(_)) => open_privately(&url),
    };
    if let Err(error) = opened {
        session.output.message(&format!(
            "cannot start a browser ({error}); open the link manually"
        ));
    }
    if ticket.is_some() {
        session
            .output
            .message("this sign-in link works once and expires in one minute");
    }
    session
        .output
        .show(&json!({ "url": url }), |_| format!("{url}\n"))
}

pub(crate) fn open(place: &OsStr) -> io::Result<()> {
    let browser = std::env::var_os("BROWSER").filter(|browser| !browser.is_empty());
    let mut command = Command::new(browser.unwrap_or_else(|| crate::shell::platform::OPENER.into()));
    command.arg(place).env_remove("ONWARD_TOKEN");
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command.spawn().map(drop)
}

/// Other users can read the arguments of a program, so the browser gets a private file that leads to the link.
fn open_privately(url: &str) -> io::Result<()> {
    let mut file = tempfile::Builder::new()
        .prefix("onward-console-")
        .suffix(".html")
        .tempfile()?;
    let url = url.replace('&', "&amp;").replace('"', "&quot;");
    writeln!(
        file,
        "<!doctype html><meta http-equiv=\"refresh\" content=\"0; url={url}\">"
    )?;
    open(file.path().as_os_str())?;
    // The browser reads it after this command has ended.
    file.disable_cleanup(true);
    Ok(())
}
