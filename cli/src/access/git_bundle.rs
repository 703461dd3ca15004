//! Downloads a repository as a bundle and pushes a bundle, without a local Git (gitformat-bundle(5), gitprotocol-v2(5),
//! gitprotocol-pack(5)).

use crate::shell::{Failure, Result, Session, printable};
use onward_api_client::client::Client;
use std::io::Write;

const SIGNATURE: &str = "# v2 git bundle";
/// The first byte of a packet with a part of the pack or of a push's report, with progress, and with an error.
const BAND_PACK: u8 = 1;
const BAND_MESSAGE: u8 = 2;
const BAND_ERROR: u8 = 3;

/// The lines `ID NAME` of the repository's refs.
pub(super) async fn refs(session: &Session<'_>, app: &str) -> Result<String> {
    let mut refs = Vec::new();
    request(session, app, "ls-refs", &[], |line| Ok(refs.write_all(line)?)).await?;
    Ok(String::from_utf8_lossy(&refs).into_owned())
}

pub(super) async fn write(session: &Session<'_>, app: &str, refs: &str, file: &mut impl Write) -> Result {
    writeln!(file, "{SIGNATURE}\n{refs}")?;
    let ids = refs.lines().filter_map(|line| line.split(' ').next());
    let mut arguments = Vec::from_iter(ids.map(|id| format!("want {id}")));
    arguments.extend(["ofs-delta", "no-progress", "done"].map(str::to_owned));
    request(session, app, "fetch", &arguments, |packet| match packet {
        [BAND_PACK, bytes @ ..] => Ok(file.write_all(bytes)?),
        _ => Ok(()),
    })
    .await
}

/// Pushes the refs that the repository lacks, which deploys them. Returns whether there were any.
pub(super) async fn push(session: &mut Session<'_>, app: &str, bundle: &[u8]) -> Result<bool> {
    let invalid = || {
        Failure::Refused(format!(
            "the repository of app `{app}` is not a Git bundle that Onward saved"
        ))
    };
    let end = bundle
        .windows(2)
        .position(|it| it == b"\n\n")
        .ok_or_else(invalid)?;
    let header = str::from_utf8(&bundle[..end])
        .ok()
        .and_then(|it| it.strip_prefix(SIGNATURE));
    let present = refs(session, app).await?;
    let mut body = String::new();
    for (id, name) in header
        .ok_or_else(invalid)?
        .lines()
        .filter_map(|line| line.split_once(' '))
    {
        if name.starts_with("refs/") && !present.lines().any(|line| line.split(' ').nth(1) == Some(name)) {
            let capabilities = if body.is_empty() {
                "\0report-status side-band-64k"
            } else {
                ""
            };
            body += &packet(&format!("{} {id} {name}{capabilities}", "0".repeat(id.len())));
        }
    }
    if body.is_empty() {
        return Ok(false);
    }
    let body = [body.as_bytes(), b"0000", &bundle[end + 2..]].concat();
    let mut report = String::new();
    exchange(&session.client, app, true, body, |packet| {
        match packet {
            [BAND_PACK, bytes @ ..] => report += &String::from_utf8_lossy(bytes),
            [BAND_MESSAGE, text @ ..] => {
                for line in String::from_utf8_lossy(text).lines() {
                    session.output.message(&printable(line));
                }
            }
            _ => {}
        }
        Ok(())
    })
    .await?;
    // Each line of the report begins with its length.
    let mut lines = report.lines().filter_map(|line| line.get(4..));
    match lines.find(|line| !line.starts_with("ok ") && *line != "unpack ok" && !line.is_empty()) {
        None if !report.is_empty() => Ok(true),
        line => Err(failed(
            app,
            true,
            line.map_or("the response is incomplete", |it| it.trim_start_matches("ng ")),
        )),
    }
}

fn packet(line: &str) -> String {
    format!("{:04x}{line}\n", line.len() + 5)
}

fn failed(app: &str, is_push: bool, reason: &str) -> Failure {
    let verb = if is_push { "push" } else { "fetch" };
    Failure::Refused(format!(
        "cannot {verb} the repository of app `{app}`: {}",
        printable(reason)
    ))
}

async fn request(
    session: &Session<'_>,
    app: &str,
    command: &str,
    arguments: &[String],
    take: impl FnMut(&[u8]) -> Result,
) -> Result {
    let arguments = String::from_iter(arguments.iter().map(|line| packet(line)));
    let body = format!("{}0001{arguments}0000", packet(&format!("command={command}")));
    exchange(&session.client, app, false, body.into_bytes(), take).await
}

/// Passes each packet of the response to `take`. Fails unless the response is complete.
async fn exchange(
    client: &Client,
    app: &str,
    is_push: bool,
    body: Vec<u8>,
    mut take: impl FnMut(&[u8]) -> Result,
) -> Result {
    let failed = |reason: &str| failed(app, is_push, reason);
    let mut response = client.git(app, is_push, Some(body)).await?;
    let mut pending = Vec::new();
    while let Some(bytes) = response.next().await? {
        pending.extend_from_slice(&bytes);
        while let Some(digits) = pending.get(..4) {
            let end = match usize::from_str_radix(&String::from_utf8_lossy(digits), 16) {
                Ok(0) => return Ok(()),
                Ok(end) => end.max(4),
                Err(_) => return Err(failed("the response is invalid")),
            };
            match pending.get(4..end) {
                None => break,
                Some([BAND_ERROR, reason @ ..] | [b'E', b'R', b'R', b' ', reason @ ..]) => {
                    return Err(failed(&String::from_utf8_lossy(reason)));
                }
                Some(packet) => take(packet)?,
            }
            pending.drain(..end);
        }
    }
    Err(failed("the response is incomplete"))
}
