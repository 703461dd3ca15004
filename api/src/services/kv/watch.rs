//! `/v1/kv/watch`: the changes of the keys with a prefix, from the event log or from the recent versions.

use crate::convert::Convert;
use crate::journal::stream::{Lens, follow, read_chunk};
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::params::query;
use crate::server::problem::REVISION_FUTURE;
use crate::server::request::Params;
use crate::wire::kv as wire;
use http::HeaderMap;
use onward_statemachine::journal::{Compacted, Page, Record};
use onward_statemachine::services::kv::ranges::KeyRange;
use onward_statemachine::services::kv::{self, retention, versions};
use onward_statemachine::{Actor, CommandId, Event, Fault, Millis, Revision, View, system};

query! {
    Watch {
        /// Only include keys that start with this prefix.
        prefix: Option<Vec<u8>>,
        /// Start after this revision. By default, only new changes are sent.
        after: Option<Revision>,
    }
}

pub(super) async fn watch(app: App, Params(watch): Params<Watch>, headers: HeaderMap) -> Answer {
    // A position may be a little ahead of this server. Much more would make the stream skip all changes.
    let applied = app.dependencies.reader.stamp().applied;
    if let Some(after) = watch
        .after
        .filter(|after| after.0 > applied.0 + versions::REVISION_MARGIN / 2)
    {
        return Err(REVISION_FUTURE.because(format!(
            "revision {after} does not exist yet; the latest revision is {applied}. After an import or a \
             restore, etcd clients see higher revisions than this API"
        )));
    }
    let prefix = watch.prefix.unwrap_or_default();
    follow(&app, &headers, watch.after, Prefixed { prefix })
}

/// A filter for the events of keys with a prefix.
struct Prefixed {
    prefix: Vec<u8>,
}

impl Prefixed {
    /// Whether the event log lacks some changes of the watched keys before or after this record.
    fn borders_gap(&self, record: &Record) -> bool {
        record.events.iter().any(|event| match event {
            Event::Kv(
                kv::Event::RetentionShortened { prefix } | kv::Event::RetentionRestored { prefix, .. },
            ) => prefix.0.starts_with(&self.prefix) || self.prefix.starts_with(&prefix.0),
            _ => false,
        })
    }

    /// The next recent versions, as if they were in the event log.
    fn read_versions(&self, view: &dyn View, after: Revision) -> Result<Result<Page, Compacted>, Fault> {
        let timeline = versions::timeline(view)?;
        let oldest = timeline.oldest().unwrap_or(timeline.head);
        let page = versions::changes(view, &timeline, after, |key| key.0.starts_with(&self.prefix))?;
        let Some(page) = page.filter(|_| after >= oldest) else {
            return Ok(Err(Compacted {
                floor: Revision(oldest.0 + 1),
                after,
            }));
        };
        let mut records: Vec<(Revision, Record)> = Vec::new();
        for (revision, key, change) in page.changes {
            let event = Event::Kv(match change.current {
                Some(pair) => kv::Event::Put {
                    key,
                    value: pair.value,
                },
                None => kv::Event::Deleted { key },
            });
            match records.last_mut() {
                Some((last, record)) if *last == revision => record.events.push(event),
                // A message has only the events.
                _ => records.push((
                    revision,
                    Record {
                        at: Millis(0),
                        actor: Actor::new(""),
                        command_id: CommandId(uuid::Uuid::nil()),
                        events: vec![event],
                    },
                )),
            }
        }
        let complete = page.reached >= timeline.head;
        let scanned = if complete {
            system::clock(view)?.revision.max(after)
        } else {
            page.reached
        };
        Ok(Ok(Page {
            records,
            scanned,
            complete,
        }))
    }
}

impl Lens for Prefixed {
    const NAME: &'static str = "change";
    type Message = wire::Change;

    fn wants(&self, event: &Event) -> bool {
        matches!(event, Event::Kv(event) if event.key().is_some_and(|key| key.0.starts_with(&self.prefix)))
    }

    fn read(
        &self,
        view: &dyn View,
        after: Revision,
        wanted: &dyn Fn(&Record) -> bool,
    ) -> Result<Result<Page, Compacted>, Fault> {
        if retention::overlapping(view, &KeyRange::prefix(&self.prefix))?.is_none() {
            let page = read_chunk(view, after, &|record| wanted(record) || self.borders_gap(record))?;
            if !page
                .iter()
                .flat_map(|page| &page.records)
                .any(|(_, record)| self.borders_gap(record))
            {
                return Ok(page);
            }
        }
        self.read_versions(view, after)
    }

    fn message(&self, revision: Revision, record: Record) -> wire::Change {
        let events = record.events.into_iter().filter(|event| self.wants(event));
        let events = events.filter_map(|event| match event {
            Event::Kv(event) => Some(event.convert()),
            _ => None,
        });
        wire::Change {
            revision: revision.0,
            events: events.collect(),
        }
    }
}
