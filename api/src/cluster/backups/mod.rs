//! `/v1/cluster/backup`: the whole state as a file, streamed while the node serves; `/v1/cluster/backups`: those that are
//! taken on schedule.

mod convert;

use crate::cluster::view::of_leader;
use crate::convert::ConvertFrom;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{Now, query};
use crate::server::problem::REVISION;
use crate::server::request::Params;
use crate::wire::backup as wire;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::stream;
use http::{HeaderValue, header};
use onward_node::alarms::ServerAlarm;
use onward_node::{BackupPieces, Freshness, Metric, Reading, Role, ScheduleStatus, flush_archives};
use onward_statemachine::NodeId;
use onward_statemachine::access::Action;
use onward_statemachine::recovery;
use std::io;
use tokio_util::sync::CancellationToken;

/// How long a client may take for one piece.
const TIMEOUT_MS: u64 = 60_000;

endpoints! {
    tag "cluster";

    /// Get the status of scheduled backups
    CLUSTER_BACKUPS => backups,
        Only(Read, Backup), query<Whose>, answer<wire::Backups>;

    /// Download a consistent, checksummed backup of the cluster state (a file without a trailer is truncated)
    CLUSTER_BACKUP => backup,
        Only(Read, Backup), audited(Action::ClusterBackup), query<Now>, answer_bytes;
}

query! {
    /// Selects the node that reports the status.
    Whose {
        /// Set to `leader` to get the status from the leader, which runs the backups, if it is reachable.
        view: Option<String>,
    }
}

async fn backups(app: App, Params(Whose { view }): Params<Whose>) -> Answer {
    let known_to = |node: NodeId, leads| wire::KnownTo { node: node.0, leads };
    if let Some(view) = &view {
        let seen = of_leader::<wire::Backups>(&app, view, "/v1/cluster/backups", &[]).await?;
        if let Some((leader, mut seen)) = seen {
            seen.value.known_to = Some(known_to(leader, true));
            return seen.answer();
        }
    }
    let stamp = app.dependencies.reader.stamp();
    let status = app
        .dependencies
        .schedule
        .as_ref()
        .and_then(|schedule| schedule.status());
    let cluster = app.dependencies.cluster.status();
    ReadResult {
        value: wire::Backups {
            known_to: view.map(|_| known_to(cluster.node, cluster.role == Role::Leader)),
            schedule: status.map(wire::Schedule::convert_from),
        },
        revision: stamp.applied,
        age_ms: Some(stamp.age_ms),
    }
    .answer()
}

/// The alarm for scheduled backups, as this node knows them. Only the leader, which takes them, knows whether they are
/// late: a node with a directory of its own has no backups there before it has led.
pub(crate) fn alarm(app: &App, leads: bool) -> Option<ServerAlarm> {
    let schedule = app.dependencies.schedule.as_ref()?;
    let is_drill = app.dependencies.reader.read(recovery::is_drill);
    alarm_of(&schedule.status()?, leads && !is_drill)
}

/// The warning about scheduled backups that would be lost together with this server.
pub(crate) fn local_destination(app: &App) -> Option<String> {
    let status = app.dependencies.schedule.as_ref()?.status()?;
    status.is_local.then(|| {
        format!(
            "scheduled backups go to {}, which is a local disk, so they are lost with the server that wrote them; \
             copy them elsewhere, or use a network mount or `backup.s3`",
            status.destination
        )
    })
}

fn alarm_of(status: &ScheduleStatus, leads: bool) -> Option<ServerAlarm> {
    let destination = status.destination.clone();
    let age_s = status.newest.as_ref().map(|_| status.last_success_age_ms / 1000);
    if let Some(error) = status.error.clone() {
        return Some(ServerAlarm::BackupsFailing {
            destination,
            age_s,
            error,
        });
    }
    let is_late = leads && status.last_success_age_ms > status.interval_ms.saturating_mul(2);
    is_late.then_some(ServerAlarm::BackupsOverdue {
        destination,
        age_s,
        interval_s: status.interval_ms / 1000,
    })
}

/// The metrics of scheduled backups; none without a schedule.
pub(crate) fn metrics(app: &App) -> Vec<Metric> {
    let Some(status) = app
        .dependencies
        .schedule
        .as_ref()
        .and_then(|schedule| schedule.status())
    else {
        return Vec::new();
    };
    let newest = status.newest.map_or(0, |newest| newest.revision.0);
    vec![
        Metric::new(
            "onward_backups_taken_total",
            "Scheduled backups completed by this node.",
            Reading::Counter(status.taken),
        ),
        Metric::new(
            "onward_backups_failed_total",
            "Scheduled backups that failed on this node.",
            Reading::Counter(status.failures),
        ),
        Metric::new(
            "onward_backups_kept",
            "Number of backups at the destination when this node last checked.",
            Reading::Gauge(status.kept as u64),
        ),
        Metric::new(
            "onward_backup_last_success_age_seconds",
            "Age of the newest backup at the destination, or this node's uptime if there is no backup.",
            Reading::Gauge(status.last_success_age_ms / 1000),
        ),
        Metric::new(
            "onward_backup_last_revision",
            "Revision of the newest backup at the destination, or 0 if there is no backup.",
            Reading::Gauge(newest),
        ),
    ]
}

async fn backup(app: App, Params(Now { fresh }): Params<Now>) -> Answer {
    let (dependencies, freshness) = (&app.dependencies, fresh.0.freshness());
    if freshness == Freshness::Linearizable {
        flush_archives(&*dependencies.proposer, &*dependencies.reader).await;
    }
    let backup = dependencies.backups.take(freshness, TIMEOUT_MS).await?;
    let sending = Sending {
        pieces: backup.pieces,
        shutdown: app.dependencies.shutdown.clone(),
        broken: false,
    };
    let pieces = stream::unfold(sending, |mut sending| async {
        let piece = sending.next().await?;
        Some((piece, sending))
    });
    let mut response = Response::new(Body::from_stream(pieces));
    let headers = response.headers_mut();
    let file = format!(
        "attachment; filename=\"onward-{}-{}.backup\"",
        backup.header.cluster_id, backup.header.revision
    );
    for (name, value) in [
        (
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/octet-stream"),
        ),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
        (REVISION, HeaderValue::from(backup.header.revision)),
    ] {
        headers.insert(name, value);
    }
    if let Ok(file) = HeaderValue::from_str(&file) {
        headers.insert(header::CONTENT_DISPOSITION, file);
    }
    Ok(response)
}

/// A backup that is being sent.
struct Sending {
    pieces: Box<dyn BackupPieces>,
    shutdown: CancellationToken,
    broken: bool,
}

impl Sending {
    /// The next bytes; an error breaks the connection, so that a partial backup is not mistaken for a whole one.
    async fn next(&mut self) -> Option<io::Result<Bytes>> {
        if self.broken {
            return None;
        }
        let piece = tokio::select! {
            piece = self.pieces.next() => piece?.map_err(io::Error::other),
            () = self.shutdown.cancelled() => Err(io::Error::other("this node is shutting down")),
        };
        self.broken = piece.is_err();
        Some(piece.map(Bytes::from))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::ScheduledBackup;
    use onward_statemachine::{Millis, Revision};

    #[test]
    fn schedules_that_fail_or_are_late_are_alarms() {
        let alarm_of = |status: &ScheduleStatus, leads| Some(alarm_of(status, leads)?.to_string());
        let mut status = ScheduleStatus {
            destination: "/srv/backup".to_owned(),
            interval_ms: 60_000,
            keep: 7,
            kept: 0,
            newest: None,
            is_local: false,
            running: false,
            taken: 0,
            failures: 0,
            error: None,
            last_success_age_ms: 120_000,
        };
        assert_eq!(alarm_of(&status, true), None);
        status.last_success_age_ms = 121_000;
        assert_eq!(
            alarm_of(&status, true).as_deref(),
            Some(
                "scheduled backups to /srv/backup are overdue: no backup exists yet, and the interval is 60 s"
            )
        );
        assert_eq!(alarm_of(&status, false), None, "it has none to take");
        status.error = Some("no such directory".to_owned());
        status.newest = Some(ScheduledBackup {
            name: "x".to_owned(),
            revision: Revision(9),
            taken_at: Millis(1),
            age_ms: 121_000,
        });
        for leads in [true, false] {
            assert_eq!(
                alarm_of(&status, leads).as_deref(),
                Some(
                    "scheduled backups to /srv/backup are failing (the latest backup is 121 s old): no such directory"
                )
            );
        }
    }
}
