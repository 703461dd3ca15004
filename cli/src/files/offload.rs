//! `onward offload`.

use crate::shell::{Cell, Details, Failure, Result, Session, Table, Tone, commands, count, examples, size};
use onward_api_client::wire::offload::{Amount, Offload};

commands! {
    /// Commands on offloaded data.
    Command by run {
        /// Show how much data is in the bucket, and whether the bucket works
        #[command(after_help = examples!["offload status", "offload status -o json"])]
        Status(()) => status,
    }
}

async fn status(session: &mut Session<'_>, (): ()) -> Result {
    let offload = session.client.offload().await?;
    let color = session.output.color();
    session.output.show(&offload, |offload| {
        let offload = &offload.value;
        let mut text = details(offload).render(color);
        if !offload.storages.is_empty() {
            text += "\n";
            text += &storages(offload).render(false, color);
        }
        text
    })?;
    for hint in hints(&offload.value) {
        session.output.message(&hint);
    }
    offload.value.error.map_or(Ok(()), |_| Err(Failure::Alarmed))
}

/// Adds the state of the bucket to the failure of a download, which the server cannot explain once it has begun.
pub(crate) async fn explain(session: &Session<'_>, failure: Failure) -> Failure {
    match session.client.offload().await.map(|offload| offload.value.error) {
        Ok(Some(error)) => failure.and(&format!("; {error}")),
        _ => failure,
    }
}

fn amount(Amount { count: files, bytes }: Amount) -> String {
    format!("{} in {}", size(bytes), count(files, "file"))
}

fn details(offload: &Offload) -> Details {
    let state = match (&offload.error, &offload.location) {
        (Some(error), _) => Cell::toned(error, Tone::Bad),
        (None, None) => Cell::from("off"),
        (None, Some(_)) if offload.recall && offload.in_bucket.count > 0 => Cell::from("recalling"),
        (None, Some(_)) if offload.recall => Cell::from("recalled"),
        (None, Some(_)) => Cell::toned("ok", Tone::Good),
    };
    let cache = format!(
        "{} of {} on node {}",
        size(offload.cache_bytes),
        size(offload.cache_bytes_max),
        offload.node
    );
    Details::default()
        .field("location", Cell::maybe(offload.location.as_ref()))
        .field("state", state)
        .field("minimum age", format!("{} s (offload.after_s)", offload.after_s))
        .field("in the bucket", amount(offload.in_bucket))
        .field("awaiting deletion", amount(offload.released))
        .field("on the servers", amount(offload.on_servers))
        .field("cache", cache)
}

fn storages(offload: &Offload) -> Table {
    let mut table = Table::new(&["STORAGE", "RECORDS", "IN SEGMENTS", "SEGMENTS", "UNUSED"], &[]);
    for storage in &offload.storages {
        table.push(vec![
            Cell::from(&storage.name),
            Cell::from(size(storage.bytes)),
            Cell::from(size(storage.offloaded_bytes)),
            Cell::from(storage.segments),
            Cell::from(size(storage.unused_bytes)),
        ]);
    }
    table
}

fn hints(offload: &Offload) -> Vec<String> {
    let mut hints = Vec::new();
    if offload.location.is_none() && offload.error.is_none() {
        hints.push("no bucket is configured; see `onward settings explain offload`".to_owned());
    }
    if offload.recall && offload.in_bucket.count > 0 {
        hints.push("if the recall makes no progress, `onward status` shows why".to_owned());
    } else if offload.recall && offload.released.count > 0 {
        hints.push(
            "the files that await deletion are not recalled; only reads of past revisions (`--at`) need them"
                .to_owned(),
        );
    }
    if offload.inherited.count > 0 {
        hints.push(format!(
            "still to be copied from the directory of the previous cluster: {}; do not delete that directory yet",
            amount(offload.inherited)
        ));
    }
    if offload.event_log_bytes > 0 {
        hints.push(format!(
            "the event log still uses up to {} for the offloaded records; that disk space is freed when their events \
             expire (`onward event retention --age`) or are compacted (`onward event compact`)",
            size(offload.event_log_bytes)
        ));
    }
    hints
}
