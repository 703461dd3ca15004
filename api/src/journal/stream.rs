//! Streams of the journal as server-sent events.
//!
//! One message a revision, so that what happened at once arrives at once; its id is the revision, which is what a
//! client sends back as `Last-Event-ID` (or `after`) to go on. Nothing is queued for a slow client: a stream holds a
//! position in the journal and reads on when the client has taken what it was sent. A stream that is overtaken by
//! compaction ends with a `compacted` message; one that begins behind it is answered 410. An idle stream says how far
//! it has come with `progress` messages, whose ids count as positions too. They are its sign of life: a node that does not
//! hear from a leader sends none, so that its clients go on at another one.

use crate::areas::{shows, visible};
use crate::server::app::App;
use crate::server::problem::{self, COMPACTED, HEADER_INVALID, Problem};
use crate::server::streams::StreamPermit;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::stream;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use onward_node::PastError;
use onward_statemachine::journal::{self, Compacted, Page, Record};
use onward_statemachine::mutant::{self, Mutant};
use onward_statemachine::recovery;
use onward_statemachine::{Event, Fault, Revision, View};
use serde::Serialize;
use std::convert::Infallible;
use std::fmt::Write;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The revisions that are read, and looked at, before a chunk is sent.
const CHUNK_RECORDS: usize = 64;
const CHUNK_SCAN: usize = 4096;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// The filter of a stream, and the form of its messages.
pub(crate) trait Lens: Send + 'static {
    /// The name of its messages.
    const NAME: &'static str;
    type Message: Serialize;
    fn wants(&self, event: &Event) -> bool;
    /// The next records that may have a wanted event.
    fn read(
        &self,
        view: &dyn View,
        after: Revision,
        wanted: &dyn Fn(&Record) -> bool,
    ) -> Result<Result<Page, Compacted>, Fault> {
        read_chunk(view, after, wanted)
    }
    /// The message of a revision that holds at least one wanted event.
    fn message(&self, revision: Revision, record: Record) -> Self::Message;
}

pub(crate) fn read_chunk(
    view: &dyn View,
    after: Revision,
    wanted: &dyn Fn(&Record) -> bool,
) -> Result<Result<Page, Compacted>, Fault> {
    journal::read(view, after, CHUNK_RECORDS, CHUNK_SCAN, wanted)
}

/// A stream under way.
struct Following<L> {
    app: App,
    lens: L,
    position: Revision,
    /// This node's applied revision before the last read. It runs ahead of the position where entries carry no command.
    applied: Revision,
    /// Whether the end of the journal was reached, so that the next step waits.
    caught_up: bool,
    ended: bool,
    _permit: StreamPermit,
}

/// Answers with the journal after the position that the request names, or from now on.
pub(crate) fn follow<L: Lens>(
    app: &App,
    headers: &HeaderMap,
    after: Option<Revision>,
    lens: L,
) -> Result<Response, Problem> {
    let position = last_event_id(headers)?.or(after);
    check_position(app, position)?;
    let position = position.unwrap_or_else(|| app.dependencies.reader.stamp().applied);
    let first = app
        .dependencies
        .reader
        .read(|view| lens.read(view, position, &|_| true));
    first.map_err(compacted)?;
    let following = Following {
        app: app.clone(),
        lens,
        position,
        applied: Revision(0),
        caught_up: false,
        ended: false,
        _permit: app.stream_permit()?,
    };
    app.metrics.streams.fetch_add(1, Relaxed);
    let mut response = Response::new(Body::from_stream(stream::unfold(
        following,
        |mut following| async {
            let chunk = following.next().await?;
            Some((Ok::<_, Infallible>(chunk), following))
        },
    )));
    let headers = response.headers_mut();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("text/event-stream"),
    );
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(problem::REVISION, HeaderValue::from(position.0));
    Ok(response)
}

/// A reader must not continue from a revision of another history.
pub(crate) fn check_position(app: &App, after: Option<Revision>) -> Result<(), Problem> {
    let Some(after) = after else {
        return Ok(());
    };
    let checked = app
        .dependencies
        .reader
        .read(|view| recovery::check_revision(view, after));
    Ok(checked.map_err(PastError::Lost)?)
}

pub(crate) fn compacted(Compacted { floor, after }: Compacted) -> Problem {
    let first = Revision(floor.0.saturating_sub(1));
    COMPACTED
        .because(format!(
            "cannot read events after revision {after}: the event log was compacted and now starts at \
             revision {floor}. Reload the current state and watch from its revision, or continue with \
             `after={first}`"
        ))
        .floor(floor)
}

fn last_event_id(headers: &HeaderMap) -> Result<Option<Revision>, Problem> {
    let Some(value) = headers.get(LAST_EVENT_ID) else {
        return Ok(None);
    };
    let parsed = value.to_str().ok().and_then(|value| value.parse().ok());
    parsed.map(|revision| Some(Revision(revision))).ok_or_else(|| {
        HEADER_INVALID.because(
            "invalid `Last-Event-ID` header: expected a revision; send the ID of the last message unchanged",
        )
    })
}

impl<L> Drop for Following<L> {
    fn drop(&mut self) {
        self.app.metrics.streams.fetch_sub(1, Relaxed);
    }
}

impl<L: Lens> Following<L> {
    /// The next bytes to send; `None` ends the stream.
    async fn next(&mut self) -> Option<Bytes> {
        let progress = Duration::from_millis(self.app.dependencies.limits.progress_ms);
        let mut told = tokio::time::Instant::now();
        loop {
            if self.ended {
                return None;
            }
            if self.caught_up {
                let reader = &self.app.dependencies.reader;
                // In this order, so that a simulation repeats.
                tokio::select! {
                    biased;
                    () = self.app.dependencies.shutdown.cancelled() => return None,
                    _ = reader.changed(self.position.max(self.applied)) => {}
                    () = tokio::time::sleep_until(told + progress) => {
                        if reader.stamp().age_ms <= self.app.dependencies.limits.ready_age_ms {
                            return Some(self.progress());
                        }
                        told = tokio::time::Instant::now();
                    }
                }
            }
            let chunk = self.read();
            if !chunk.is_empty() {
                return Some(chunk);
            }
            // All records were filtered out. Report progress from time to time, so that a reconnecting client need not
            // read them again.
            if told.elapsed() >= progress {
                return Some(self.progress());
            }
            tokio::task::yield_now().await;
        }
    }

    fn progress(&self) -> Bytes {
        let revision = self.position;
        Bytes::from(format!(
            "event: progress\nid: {revision}\ndata: {{\"revision\":{revision}}}\n\n"
        ))
    }

    /// The messages of the next records; empty where the filter let none through.
    fn read(&mut self) -> Bytes {
        self.applied = self.app.dependencies.reader.stamp().applied;
        let Following {
            app, lens, position, ..
        } = &*self;
        let page = app.session.look(|view| {
            let shown = |event: &Event| lens.wants(event) && shows(view, event);
            let wanted = |record: &Record| record.events.iter().any(shown);
            let mut page = lens.read(view, *position, &wanted)?;
            if let Ok(page) = &mut page {
                visible(view, &mut page.records);
            }
            Ok(page)
        });
        let Ok(page) = page else {
            // The client learns why when it comes back.
            self.ended = true;
            return Bytes::new();
        };
        let Page {
            records,
            scanned,
            complete,
        } = match page {
            Ok(page) => page,
            Err(behind) => {
                self.ended = true;
                let problem = compacted(behind).0;
                let data = serde_json::to_string(&*problem).expect("a problem is a map with text keys");
                return Bytes::from(format!("event: compacted\ndata: {data}\n\n"));
            }
        };
        let mut out = String::new();
        let sent_max = if self.caught_up && mutant::on(Mutant::LostWatch) {
            1
        } else {
            usize::MAX
        };
        for (revision, record) in records.into_iter().take(sent_max) {
            let message = lens.message(revision, record);
            let data = serde_json::to_string(&message).expect("wire types are maps with text keys");
            write!(out, "event: {}\nid: {revision}\ndata: {data}\n\n", L::NAME)
                .expect("writing into a String cannot fail");
        }
        self.position = scanned;
        self.caught_up = complete;
        Bytes::from(out)
    }
}
