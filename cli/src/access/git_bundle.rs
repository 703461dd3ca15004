//! Downloads a pushed repository as a bundle, without a local Git (gitformat-bundle(5), gitprotocol-v2(5)).

use crate::shell::{Failure, Result, Session, printable};
use std::io::Write;

/// The first byte of a packet with a part of the pack, and of one with an error.
const BAND_PACK: u8 = 1;
const BAND_ERROR: u8 = 3;

/// The lines `ID NAME` of the repository's refs.
pub(super) async fn refs(session: &Session<'_>, app: &str) -> Result<String> {
    let mut refs = Vec::new();
    request(session, app, "ls-refs", &[], |line| Ok(refs.write_all(line)?)).await?;
    Ok(String::from_utf8_lossy(&refs).into_owned())
}

pub(super) async fn write(session: &Session<'_>, app: &str, refs: &str, file: &mut impl Write) -> Result {
    writeln!(file, "# v2 git bundle\n{refs}")?;
    let ids = refs.lines().filter_map(|line| line.split(' ').next());
    let mut arguments = Vec::from_iter(ids.map(|id| format!("want {id}")));
    arguments.extend(["ofs-delta", "no-progress", "done"].map(str::to_owned));
    request(session, app, "fetch", &arguments, |packet| match packet {
        [BAND_PACK, bytes @ ..] => Ok(file.write_all(bytes)?),
        _ => Ok(()),
    })
    .await
}

/// Passes each packet of the response to `take`. Fails unless the response is complete.
async fn request(
    session: &Session<'_>,
    app: &str,
    command: &str,
    arguments: &[String],
    mut take: impl FnMut(&[u8]) -> Result,
) -> Result {
    let failed = |reason: &str| {
        Failure::Refused(format!(
            "cannot fetch the repository of app `{app}`: {}",
            printable(reason)
        ))
    };
    let packet = |line: &String| format!("{:04x}{line}\n", line.len() + 5);
    let arguments = String::from_iter(arguments.iter().map(packet));
    let body = format!("{}0001{arguments}0000", packet(&format!("command={command}")));
    let mut response = session.client.git(app, false, Some(body.into_bytes())).await?;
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
