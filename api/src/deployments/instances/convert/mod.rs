//! Conversions to and from [`wire::rollouts`](crate::wire::rollouts).

mod events;
mod requests;

use crate::convert::{Convert, ConvertFrom, time};
use crate::wire::latest::apps::Route;
use crate::wire::rollouts::{Active, Failure, Instance, Kind, Passage, Rollout, Serving};
use onward_statemachine::deployments::{apps, instances};
use onward_statemachine::wording::reword_reason;

impl ConvertFrom<instances::Serving> for Serving {
    fn convert_from(mut serving: instances::Serving) -> Self {
        serving.active.sort_by_key(|active| !active.process_name.is_web());
        let mut copies = serving.active.into_iter().map(Active::convert_from);
        Serving {
            rollout: serving.rollout.map(|number| number.0),
            active: copies.next(),
            others: copies.collect(),
            release: serving.release.map(|number| number.0),
            live: serving.live.len() as u64,
            crashes: serving.crashes,
        }
    }
}

/// The name of a process, unless that is `web`.
pub(crate) fn worker(name: apps::ProcessName) -> Option<String> {
    (!name.is_web()).then_some(name.0)
}

impl ConvertFrom<instances::Active> for Active {
    fn convert_from(active: instances::Active) -> Self {
        Active {
            release: active.release.0,
            instance: active.ordinal.0,
            node: active.node.0,
            address: active.address,
            port: active.port,
            protocol: active.protocol.convert(),
            routes: active.routes.into_iter().map(Route::convert_from).collect(),
            since: active.since.0,
            process: worker(active.process_name),
        }
    }
}

impl ConvertFrom<instances::Kind> for Kind {
    fn convert_from(kind: instances::Kind) -> Self {
        match kind {
            instances::Kind::Deploy { reference, .. } => Kind::Deploy { reference },
            instances::Kind::Rollback => Kind::Rollback {},
            instances::Kind::Restart { reason }
            | instances::Kind::Fill { reason, .. }
            | instances::Kind::Add { reason, .. }
            | instances::Kind::Replace { reason, .. } => Kind::Restart {
                reason: reword_reason(&reason),
            },
        }
    }
}

pub(crate) fn wire_rollout(
    app: &apps::Name,
    number: instances::RolloutNumber,
    row: instances::Rollout,
) -> Rollout {
    let passage = |passage: instances::Passage| Passage {
        step: passage.step.to_string(),
        attempt: passage.attempt,
        node: passage.node.map(|node| node.0),
        at: time(passage.at),
    };
    Rollout {
        app: app.0.clone(),
        rollout: number.0,
        what: row.kind.convert(),
        step: row.step.to_string(),
        ended: row.step.is_end(),
        generation: row.generation.0,
        commit: row.commit.map(|commit| commit.to_string()),
        build: row.build.map(|number| number.0),
        release: row.release.map(|number| number.0),
        instance: row.instance.map(|ordinal| ordinal.0),
        attempt: row.attempt,
        failures: row.failures,
        node: row.node.map(|node| node.0),
        next_attempt_at: (row.next_attempt_at.0 > 0 && !row.step.is_end()).then(|| time(row.next_attempt_at)),
        trail: row.trail.into_iter().map(passage).collect(),
        reason: row.reason.as_deref().map(reword_reason),
        requested_by: row.requested_by.to_string(),
        requested_at: time(row.requested_at),
        created: row.created.0,
        modified: row.modified.0,
    }
}

impl ConvertFrom<(instances::InstanceCursor, instances::Instance)> for Instance {
    fn convert_from(
        ((app, release, ordinal), row): (instances::InstanceCursor, instances::Instance),
    ) -> Self {
        let (address, port, pid) = match row.process {
            Some(process) => (Some(process.address), Some(process.port), Some(process.pid)),
            None => (None, None, None),
        };
        Instance {
            app: app.0,
            release: release.0,
            instance: ordinal.0,
            rollout: row.rollout.0,
            node: row.node.0,
            state: row.state.to_string(),
            address,
            port,
            pid,
            process: worker(row.process_name),
            placed_at: time(row.placed_at),
            active_from: row.active_from.map(time),
            draining_from: row.draining_from.map(time),
            ended_at: row.ended_at.map(time),
            reason: row.reason.as_deref().map(reword_reason),
            created: row.created.0,
            modified: row.modified.0,
        }
    }
}

pub(crate) fn wire_failure(app: &apps::Name, number: u64, row: &instances::Failure) -> Failure {
    Failure {
        app: app.0.clone(),
        failure: number,
        rollout: row.rollout.0,
        step: row.step.map(|step| step.to_string()),
        attempt: row.attempt,
        node: row.node.map(|node| node.0),
        reason: reword_reason(&row.reason),
        at: time(row.at),
        next_attempt_at: row.next_attempt_at.map(time),
    }
}
