//! Loads of object data, which may have to be fetched from a segment while other calls continue.

use super::{Answer, Done, Session};
use crate::bytes::{bytes, tid as tid_value};
use crate::exception::PythonException;
use crate::storages::OpenStorage;
use onward_statemachine::files::Digest;
use onward_statemachine::objects::{self, Load, Oid, RecordData, RevisionOf, Tid};
use onward_zodb::Value;
use std::sync::Arc;

/// Data that was read from a segment.
pub struct Fetched {
    digest: Digest,
    bytes: Vec<u8>,
}

impl Session {
    /// Answers `loadBefore`. After a fetch, the lookup runs again with the `fetched` data: the client may have been
    /// notified of a newer revision meanwhile, and would cache the old one as current.
    pub fn load_before(
        &mut self,
        id: Value,
        storage: &OpenStorage,
        (oid, before): RevisionOf,
        fetched: Option<Fetched>,
    ) -> Answer {
        let reader = &self.server.context.reader;
        let (serial, next, data) =
            match reader.read(|view| objects::load_before(view, storage.feed.storage, oid, before)) {
                Load::Found { serial, next, data } => (serial, next, data),
                Load::NotYet => return Ok(Some(Value::None)),
                Load::Unknown | Load::Deleted { .. } => return Err(PythonException::no_object(oid)),
            };
        let data = match (data, fetched) {
            (RecordData::Inline(data), _) => data,
            (RecordData::InSegment(range), Some(fetched)) if fetched.digest == range.digest => fetched.bytes,
            (RecordData::InSegment(range), _) => {
                let files = Arc::clone(&self.server.files);
                self.apart.push(Box::pin(async move {
                    let digest = range.digest;
                    match files.read_record(range).await {
                        Ok(bytes) => Done::Fetched(id, (oid, before), Fetched { digest, bytes }),
                        Err(error) => Done::Answered(id, Err(error.into())),
                    }
                }));
                return Ok(None);
            }
        };
        let next = next.map_or(Value::None, tid_value);
        Ok(Some(Value::Tuple(vec![bytes(data), tid_value(serial), next])))
    }

    pub(super) fn fetched(&mut self, id: Value, wanted: RevisionOf, fetched: Fetched) {
        if let Some(storage) = self.storage.clone()
            && let Some(answer) = self
                .load_before(id.clone(), &storage, wanted, Some(fetched))
                .transpose()
        {
            self.reply(id, answer);
        }
    }

    pub fn load_serial(&mut self, id: Value, storage: &OpenStorage, oid: Oid, serial: Tid) -> Answer {
        let reader = &self.server.context.reader;
        match reader.read(|view| objects::load_serial(view, storage.feed.storage, oid, serial)) {
            None => Err(PythonException::no_object(oid)),
            data => self.with_data(id, data, |data| data),
        }
    }

    /// Answers with the value that `build` makes from the data of one particular revision.
    pub fn with_data(
        &mut self,
        id: Value,
        data: Option<RecordData>,
        build: impl FnOnce(Value) -> Value + Send + 'static,
    ) -> Answer {
        match data {
            None => Ok(Some(build(Value::None))),
            Some(RecordData::Inline(data)) => Ok(Some(build(bytes(data)))),
            Some(RecordData::InSegment(range)) => {
                let files = Arc::clone(&self.server.files);
                self.later(
                    id,
                    async move { Ok(build(bytes(files.read_record(range).await?))) },
                );
                Ok(None)
            }
        }
    }
}
