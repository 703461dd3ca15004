//! The stored form of an instance. The name of a worker is stored in a variant of the state, so that an instance of `web` has
//! the bytes that earlier releases wrote.

use crate::core::{Millis, NodeId, Revision};
use crate::deployments::apps::ProcessName;
use crate::deployments::instances::{self, Process, RolloutNumber};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(crate) struct Instance {
    rollout: RolloutNumber,
    node: NodeId,
    state: State,
    process: Option<Process>,
    placed_at: Millis,
    active_from: Option<Millis>,
    draining_from: Option<Millis>,
    ended_at: Option<Millis>,
    reason: Option<String>,
    created: Revision,
    modified: Revision,
}

#[derive(Serialize, Deserialize)]
enum State {
    Starting,
    Healthy,
    Active,
    Draining,
    Stopped,
    Lost,
    Of(ProcessName, instances::State),
}

impl From<instances::Instance> for Instance {
    fn from(row: instances::Instance) -> Self {
        Instance {
            rollout: row.rollout,
            node: row.node,
            state: match row.state {
                state if !row.process_name.is_web() => State::Of(row.process_name, state),
                instances::State::Starting => State::Starting,
                instances::State::Healthy => State::Healthy,
                instances::State::Active => State::Active,
                instances::State::Draining => State::Draining,
                instances::State::Stopped => State::Stopped,
                instances::State::Lost => State::Lost,
            },
            process: row.process,
            placed_at: row.placed_at,
            active_from: row.active_from,
            draining_from: row.draining_from,
            ended_at: row.ended_at,
            reason: row.reason,
            created: row.created,
            modified: row.modified,
        }
    }
}

impl From<Instance> for instances::Instance {
    fn from(row: Instance) -> Self {
        let of_web = |state| (ProcessName::default(), state);
        let (process_name, state) = match row.state {
            State::Starting => of_web(instances::State::Starting),
            State::Healthy => of_web(instances::State::Healthy),
            State::Active => of_web(instances::State::Active),
            State::Draining => of_web(instances::State::Draining),
            State::Stopped => of_web(instances::State::Stopped),
            State::Lost => of_web(instances::State::Lost),
            State::Of(name, state) => (name, state),
        };
        instances::Instance {
            process_name,
            state,
            rollout: row.rollout,
            node: row.node,
            process: row.process,
            placed_at: row.placed_at,
            active_from: row.active_from,
            draining_from: row.draining_from,
            ended_at: row.ended_at,
            reason: row.reason,
            created: row.created,
            modified: row.modified,
        }
    }
}
