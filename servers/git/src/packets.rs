//! The lines of git's protocols, each behind its length (gitprotocol-common(5), gitprotocol-pack(5)).

use onward_statemachine::deployments::apps::SourceId;
use onward_statemachine::deployments::pushes::{REFS_MAX, Refs};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Ends a list of packets.
pub(crate) const FLUSH: &[u8] = b"0000";
/// The most that a packet has behind its length and its band.
const DATA_BYTES_MAX: usize = 65_515;
const NO_COMMIT: &str = "0000000000000000000000000000000000000000";

/// What a push asks for one ref.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Update {
    pub(crate) reference: String,
    pub(crate) from: Option<SourceId>,
    pub(crate) to: Option<SourceId>,
}

/// What a client sends before the pack of a push.
#[derive(Debug, Default)]
pub struct Request {
    pub(crate) updates: Vec<Update>,
    /// Whether the client accepts progress messages.
    pub(crate) has_sideband: bool,
    /// Whether its clone lacks older history.
    pub(crate) is_shallow: bool,
}

/// The channels of `side-band-64k`.
#[derive(Clone, Copy)]
pub(crate) enum Band {
    Report = 1,
    Progress = 2,
}

pub(crate) fn packet(data: impl AsRef<[u8]>) -> Vec<u8> {
    [
        format!("{:04x}", data.as_ref().len() + 4).as_bytes(),
        data.as_ref(),
    ]
    .concat()
}

pub(crate) fn on(band: Band, data: &[u8]) -> Vec<u8> {
    data.chunks(DATA_BYTES_MAX)
        .flat_map(|piece| packet([&[band as u8], piece].concat()))
        .collect()
}

/// What a server says first to a client that will push.
pub(crate) fn advertisement(refs: &Refs) -> Vec<u8> {
    let mut lines = Vec::from_iter(refs.iter().map(|(name, commit)| format!("{commit} {name}")));
    if lines.is_empty() {
        lines.push(format!("{NO_COMMIT} capabilities^{{}}"));
    }
    lines[0].push_str("\0report-status delete-refs side-band-64k ofs-delta object-format=sha1 agent=onward");
    lines
        .iter()
        .flat_map(|line| packet(format!("{line}\n")))
        .chain(FLUSH.to_vec())
        .collect()
}

/// Reads what stands before the pack of a push.
pub async fn request(body: &mut (impl AsyncRead + Unpin)) -> io::Result<Request> {
    let invalid = || io::Error::other("invalid git push request");
    let mut request = Request::default();
    for _ in 0..=2 * REFS_MAX {
        let mut length = [0; 4];
        body.read_exact(&mut length).await?;
        if length == FLUSH {
            return Ok(request);
        }
        let length = str::from_utf8(&length)
            .ok()
            .and_then(|digits| usize::from_str_radix(digits, 16).ok()?.checked_sub(4));
        let mut line = vec![0; length.filter(|length| *length <= 4096).ok_or_else(invalid)?];
        body.read_exact(&mut line).await?;
        let line = String::from_utf8(line).map_err(|_| io::Error::other("ref name is not valid UTF-8"))?;
        let (command, capabilities) = line.split_once('\0').unwrap_or((&line, ""));
        request.has_sideband |= capabilities.split_whitespace().any(|it| it == "side-band-64k");
        let commit = |id: &str| {
            (id != NO_COMMIT)
                .then(|| SourceId::parse(id).filter(|_| id.len() == 40).ok_or_else(invalid))
                .transpose()
        };
        match Vec::from_iter(command.trim_end().split(' '))[..] {
            // Where the history of a shallow clone ends; what is missing behind it is found later.
            ["shallow", _] => request.is_shallow = true,
            [from, to, reference] => request.updates.push(Update {
                reference: reference.to_owned(),
                from: commit(from)?,
                to: commit(to)?,
            }),
            _ => return Err(invalid()),
        }
    }
    Err(io::Error::other(format!(
        "too many branches and tags (maximum {REFS_MAX} per repository)"
    )))
}

/// The end of a push: for each ref, why it was refused, if it was.
pub(crate) fn report(outcomes: &[(&Update, Result<(), String>)]) -> Vec<u8> {
    let line = |(Update { reference, .. }, outcome): &(&Update, Result<(), String>)| match outcome {
        Ok(()) => packet(format!("ok {reference}\n")),
        Err(why) => packet(format!(
            "ng {reference} {}\n",
            why.lines().next().unwrap_or("refused")
        )),
    };
    [
        packet("unpack ok\n"),
        outcomes.iter().flat_map(line).collect(),
        FLUSH.to_vec(),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn updates_end_where_the_pack_begins_and_rubbish_is_refused() {
        let line = format!(
            "{NO_COMMIT} {} refs/heads/main\0 report-status side-band-64k",
            "a".repeat(40)
        );
        let bytes = [&packet(&line)[..], FLUSH, b"PACK"].concat();
        let mut body = &bytes[..];
        let found = request(&mut body).await.unwrap();
        assert_eq!(
            (
                found.updates.len(),
                &found.updates[0].from,
                found.has_sideband,
                body
            ),
            (1, &None, true, &b"PACK"[..])
        );
        for rubbish in [
            &b""[..],
            b"0001",
            b"ffff",
            b"GET / HTTP/1.1",
            &bytes[..50],
            &packet("a b c"),
        ] {
            assert!(request(&mut &*rubbish).await.is_err(), "{rubbish:?}");
        }
    }
}
