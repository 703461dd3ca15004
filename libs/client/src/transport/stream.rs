//! Streams that come back after a broken or silent connection where they left off.

use super::Client;
use super::error::Error;
use super::live::Live;
use super::send::Call;
use crate::decode::Decode;
use crate::wire::Problem;
use std::time::Duration;

/// A server reports its position every few seconds (in the first release: every 5 s); a server that is silent for this
/// long is given up. If that was too early, nothing is lost: another server resumes at the same position.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(8);

/// Messages of the journal, from a position on.
#[derive(Debug)]
pub struct Stream<T> {
    live: Live,
    path: &'static str,
    query: Vec<(&'static str, String)>,
    position: Option<u64>,
    decode: fn(&Live, &[u8]) -> Result<T, Error>,
}

/// One server-sent event.
#[derive(Debug, Default, PartialEq, Eq)]
struct Message {
    name: String,
    id: Option<u64>,
    data: String,
}

impl<T> Stream<T> {
    pub(crate) async fn open(
        client: &Client,
        path: &'static str,
        query: Vec<(&'static str, String)>,
        after: Option<u64>,
    ) -> Result<Self, Error>
    where
        T: Decode,
    {
        let mut stream = Stream {
            live: Live::new(client, client.silence_max)?,
            path,
            query,
            position: after,
            decode: Live::decode,
        };
        stream.connect().await?;
        Ok(stream)
    }

    /// The revision up to which everything was seen: the `after` of a stream that goes on.
    pub fn position(&self) -> Option<u64> {
        self.position
    }

    /// The next message. Waits for as long as it takes; ends with an error when no server can be reached within the
    /// client's deadline, or when the journal no longer reaches back to the position. `None` is for streams that end,
    /// which none does yet.
    pub async fn next(&mut self) -> Result<Option<T>, Error> {
        loop {
            while let Some(message) = take_message(&mut self.live.buffer) {
                let id = message.id;
                let found = self.read(&message)?;
                self.position = id.or(self.position);
                if let Some(value) = found {
                    return Ok(Some(value));
                }
            }
            if self.live.is_connected() {
                self.live.receive().await;
            } else {
                self.connect().await?;
            }
        }
    }

    /// The value of a message; `None` for a progress message.
    fn read(&self, message: &Message) -> Result<Option<T>, Error> {
        let data = message.data.as_bytes();
        match message.name.as_str() {
            "progress" => Ok(None),
            "compacted" => {
                let problem: Problem = self.live.decode(data)?;
                Err(Error::Refused(Box::new(problem)))
            }
            _ => (self.decode)(&self.live, data).map(Some),
        }
    }

    async fn connect(&mut self) -> Result<(), Error> {
        let mut call = Call::get(self.path)
            .accept("text/event-stream")
            .maybe("after", self.position);
        for (name, value) in &self.query {
            call = call.query(name, value.clone());
        }
        let revision = self.live.connect(&call).await?;
        self.position = self.position.or(revision);
        Ok(())
    }
}

/// Takes the first whole message off the front of `buffer` (the HTML standard, 9.2.6, as far as our servers use it).
fn take_message(buffer: &mut Vec<u8>) -> Option<Message> {
    let end = buffer.windows(2).position(|pair| pair == b"\n\n")?;
    let text = String::from_utf8_lossy(&buffer[..end]).into_owned();
    buffer.drain(..end + 2);
    let mut message = Message::default();
    for line in text.lines() {
        match line.split_once(':') {
            Some(("event", value)) => message.name = value.trim_start().to_owned(),
            Some(("id", value)) => message.id = value.trim().parse().ok(),
            Some(("data", value)) => message.data.push_str(value.trim_start()),
            _ => {}
        }
    }
    Some(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_taken_whole() {
        let mut buffer = b"event: change\nid: 7\ndata: {\"a\":1}\n\nevent: progress\nid: 9\nda".to_vec();
        let message = take_message(&mut buffer).expect("one is whole");
        assert_eq!(
            (message.name.as_str(), message.id, message.data.as_str()),
            ("change", Some(7), "{\"a\":1}")
        );
        assert_eq!(take_message(&mut buffer), None);
        buffer.extend_from_slice(b"ta: {}\n\n");
        assert_eq!(take_message(&mut buffer).map(|message| message.id), Some(Some(9)));
    }
}
