//! The status of storages, under the names that ZEO's monitoring uses (`ZEO.nagios`).

use crate::server::{Server, text};
use crate::storages::OpenStorage;
use onward_statemachine::objects::{self, Phase, Storage};
use onward_statemachine::{Fault, Millis, View, every};
use onward_zodb::Value;
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

impl Server {
    /// A storage's status: the activity of this node's clients since it started, and the current activity in the
    /// cluster.
    pub fn status(&self, storage: &OpenStorage) -> Value {
        let counts = &storage.counts;
        let numbers = [
            ("aborts", &counts.aborts),
            ("commits", &counts.commits),
            ("conflicts", &counts.conflicts),
            ("conflicts_resolved", &counts.resolved),
            ("connections", &counts.connections),
            ("loads", &counts.loads),
            ("stores", &counts.stores),
        ];
        let number = |(name, count): (&str, &AtomicU64)| (text(name), Value::Int(count.load(Relaxed) as i64));
        let mut fields: Vec<_> = numbers.into_iter().map(number).collect();
        let rows = self
            .context
            .reader
            .read(|view| objects::all_pending(view, storage.feed.storage));
        let waiting = rows
            .iter()
            .filter(|(_, row)| matches!(row.phase, Phase::Waiting(_)));
        let voted = rows
            .iter()
            .filter(|(_, row)| row.holds())
            .map(|(_, row)| row.begun)
            .min();
        let seconds = |at: Millis| Value::Float(at.0 as f64 / 1000.0);
        let patience = match self.transaction_patience() {
            Some(_) => Value::Bool(true),
            None => text("stub"),
        };
        fields.extend([
            (text("active_txns"), Value::Int(rows.len() as i64)),
            (text("waiting"), Value::Int(waiting.count() as i64)),
            (text("lock_time"), voted.map_or(Value::None, seconds)),
            (text("start"), text(&self.started)),
            (text("timeout-thread-is-alive"), patience),
            (text("last-transaction"), text(&storage.last().to_string())),
        ]);
        Value::Dict(fields)
    }

    /// The status of all storages, as JSON.
    pub fn health(&self) -> Json {
        let all = |view: &dyn View| -> Result<BTreeMap<String, Storage>, Fault> {
            let opened = every(|after| objects::storages(view, after, 100));
            let mut all = BTreeMap::from([(objects::FIRST_NAME.to_owned(), Storage::FIRST)]);
            for storage in opened {
                let (storage, about) = storage?;
                all.insert(about.name, storage);
            }
            Ok(all)
        };
        let storages = self.context.reader.read(all).into_iter();
        let served = storages.map(|(name, storage)| self.storages.served(&self.context, storage, &name));
        served
            .map(|storage| (storage.name.clone(), self.told(&storage)))
            .collect()
    }

    fn told(&self, storage: &Arc<OpenStorage>) -> Json {
        let Value::Dict(fields) = self.status(storage) else {
            return Json::Null;
        };
        let field = |(name, value)| match (name, value) {
            (Value::Text(name), Value::Int(number)) => Some((name, Json::from(number))),
            (Value::Text(name), Value::Float(number)) => Some((name, Json::from(number))),
            (Value::Text(name), Value::Bool(flag)) => Some((name, Json::from(flag))),
            (Value::Text(name), Value::Text(text)) => Some((name, Json::from(text))),
            (Value::Text(name), Value::None) => Some((name, Json::Null)),
            _ => None,
        };
        fields.into_iter().filter_map(field).collect()
    }
}
