//! `/v1/offload`.

use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::request::Params;
use crate::wire::offload::{Amount, Offload, Storage};
use onward_statemachine::files::bucket::{self, State};
use onward_statemachine::objects::{self, segments};
use onward_statemachine::{Fault, Order, View, every, files, history, retention};
use uuid::Uuid;

/// How many rows are read at a time.
const PAGE: usize = 1000;

endpoints! {
    tag "files";

    /// Get the amount of data that is offloaded to S3
    OFFLOAD_GET => get,
        Only(Read, Settings), query<Read>, answer<Offload>;
}

async fn get(app: App, Params(read): Params<Read>) -> Answer {
    let cluster = app.dependencies.cluster.status();
    let own = super::store(&app)?.offload_status();
    let counted = app
        .read(read.fresh, |view| count(view, cluster.cluster_id))
        .await?;
    let offload = counted.map(|counted| Offload {
        node: cluster.node.0,
        location: own.location,
        error: own.error,
        recall: own.recall,
        after_s: own.after_s,
        cache_bytes: own.cache_bytes,
        cache_bytes_max: own.cache_bytes_max,
        ..counted
    });
    offload.answer()
}

fn count(view: &dyn View, cluster: Uuid) -> Result<Offload, Fault> {
    let mut offload = Offload::default();
    for row in every(|after| bucket::list(view, after, PAGE)) {
        let (_, object) = row?;
        let add = |amount: &mut Amount| {
            amount.count += 1;
            amount.bytes += object.size;
        };
        match object.state {
            State::Stored | State::Recalling => {
                add(&mut offload.in_bucket);
                if object.cluster != cluster {
                    add(&mut offload.inherited);
                }
            }
            State::Released | State::Deleting => add(&mut offload.released),
            State::Uploading | State::Deleted => {}
        }
    }
    let total = files::total(view)?;
    offload.on_servers = Amount {
        count: total.count - offload.in_bucket.count,
        bytes: total.bytes.saturating_sub(offload.in_bucket.bytes),
    };
    let moved = segments::bytes_moved(view)?.saturating_sub(segments::bytes_moved(&history::Base(view))?);
    offload.event_log_bytes = moved.min(retention::size(view)?.unwrap_or_default().kept());
    for row in every(|after| objects::storages(view, after, PAGE)) {
        let (storage, about) = row?;
        let listed = segments::list(view, storage)?;
        let through = segments::progress(view, storage)?.through;
        let newer = objects::transactions(view, storage, Some(through), Order::Ascending, 1)?;
        offload.storages.push(Storage {
            name: about.name,
            bytes: about.bytes,
            offloaded_bytes: listed.iter().map(|(_, segment)| segment.live_bytes).sum(),
            segments: listed.len() as u64,
            unused_bytes: listed
                .iter()
                .map(|(_, segment)| segment.data_bytes - segment.live_bytes)
                .sum(),
            complete: newer.items.is_empty(),
        });
    }
    Ok(offload)
}

/// Whether the bucket has the only copy of any content.
pub(crate) fn is_bucket_needed(view: &dyn View) -> Result<bool, Fault> {
    for row in every(|after| bucket::list(view, after, PAGE)) {
        if matches!(row?.1.state, State::Stored | State::Recalling) {
            return Ok(true);
        }
    }
    Ok(false)
}
