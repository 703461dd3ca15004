use super::types::*;
use crate::core::{Generation, Millis, NodeId};
use crate::deployments::apps::{Detection, Name, ProcessName, SourceId};
use crate::deployments::{builds, releases};
use serde::{Deserialize, Serialize};

/// Events of rollouts and instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A rollout was asked for.
    Queued {
        app: Name,
        rollout: RolloutNumber,
        kind: Kind,
        /// The generation of the app.
        generation: Generation,
        /// The release, where that is known from the start.
        release: Option<releases::Number>,
        commit: Option<SourceId>,
        build: Option<builds::Number>,
        /// When it begins at the earliest.
        not_before: Millis,
    },
    /// A node works on a rollout.
    Assigned {
        app: Name,
        rollout: RolloutNumber,
        node: NodeId,
    },
    /// The source is there.
    Fetched {
        app: Name,
        rollout: RolloutNumber,
        commit: SourceId,
        /// The build of it.
        build: builds::Number,
    },
    /// The release is there, and an instance of it is to be started.
    Placed {
        app: Name,
        rollout: RolloutNumber,
        release: releases::Number,
        ordinal: Ordinal,
        node: NodeId,
    },
    /// The process of the instance was started.
    Started {
        app: Name,
        rollout: RolloutNumber,
        process: Process,
    },
    /// The instance answered its health check.
    Checked { app: Name, rollout: RolloutNumber },
    /// The routes lead to the instance.
    Switched { app: Name, rollout: RolloutNumber },
    /// A rollout is done.
    Finished { app: Name, rollout: RolloutNumber },
    /// The step that a rollout is at failed.
    Failed {
        app: Name,
        rollout: RolloutNumber,
        reason: String,
        /// When it is tried again; `None` when it is not, and the rollout has failed.
        next_attempt_at: Option<Millis>,
    },
    /// A rollout is no longer wanted.
    Superseded {
        app: Name,
        rollout: RolloutNumber,
        reason: String,
    },
    /// An instance is to finish its requests and stop.
    Draining {
        app: Name,
        release: releases::Number,
        ordinal: Ordinal,
    },
    /// An instance is gone.
    Ended {
        app: Name,
        release: releases::Number,
        ordinal: Ordinal,
        ending: Ending,
        /// The cause as readable text.
        reason: String,
        /// When the app may be restarted, if the instance served: then this was a crash.
        restart_at: Option<Millis>,
    },
    /// Rollouts, failures and instances of an app were forgotten.
    Forgotten { app: Name },
    /// The routes lead to one more copy, and the rollout goes on with the next.
    CopySwitched { app: Name, rollout: RolloutNumber },
    /// As [`Event::Placed`], of another process than `web`.
    WorkerPlaced {
        app: Name,
        rollout: RolloutNumber,
        release: releases::Number,
        ordinal: Ordinal,
        node: NodeId,
        process: ProcessName,
    },
    /// An active instance has to be replaced.
    Unwell {
        app: Name,
        release: releases::Number,
        ordinal: Ordinal,
        reason: String,
    },
    /// The undeclared fields of a deploy were filled in from its source.
    Detected {
        app: Name,
        rollout: RolloutNumber,
        detection: Box<Detection>,
    },
    /// The site's post-deploy hook ran.
    HookRan {
        app: Name,
        rollout: RolloutNumber,
        failure: Option<String>,
    },
    /// The node that the rollout was just assigned to only builds.
    Delegated {
        app: Name,
        rollout: RolloutNumber,
        builder: NodeId,
    },
    /// The builder is done, and the rollout has no node.
    HandedBack { app: Name, rollout: RolloutNumber },
    /// A replica of a batch is to be started.
    Launched {
        app: Name,
        rollout: RolloutNumber,
        release: releases::Number,
        ordinal: Ordinal,
        node: NodeId,
        process: ProcessName,
    },
    /// A launched replica is healthy, and serves.
    Activated {
        app: Name,
        rollout: RolloutNumber,
        release: releases::Number,
        ordinal: Ordinal,
        process: Process,
    },
    /// A rollout that launched its replicas starts no more, and its release is the app's release.
    Completed { app: Name, rollout: RolloutNumber },
    /// A replica that was just placed holds resources of its node.
    Reserved {
        app: Name,
        ordinal: Ordinal,
        node: NodeId,
        reservation: super::Reservation,
    },
    /// The release is there, but its replica no longer fits on the rollout's node.
    Requeued {
        app: Name,
        rollout: RolloutNumber,
        release: releases::Number,
    },
    /// The number of `web` replicas of an autoscaled app changed; `None` if autoscaling was turned off.
    Scaled {
        app: Name,
        replicas: Option<u32>,
        reason: String,
    },
    /// Why replicas fit on no node; `None` if none are pending any more.
    PendingChanged { app: Name, reason: Option<String> },
    /// The rollout continues with this process.
    Preferred {
        app: Name,
        rollout: RolloutNumber,
        process: ProcessName,
    },
}

impl Event {
    /// The app that the event is about.
    pub fn app(&self) -> &Name {
        match self {
            Event::Queued { app, .. }
            | Event::Assigned { app, .. }
            | Event::Fetched { app, .. }
            | Event::Placed { app, .. }
            | Event::WorkerPlaced { app, .. }
            | Event::Unwell { app, .. }
            | Event::Detected { app, .. }
            | Event::HookRan { app, .. }
            | Event::Delegated { app, .. }
            | Event::HandedBack { app, .. }
            | Event::Started { app, .. }
            | Event::Checked { app, .. }
            | Event::Switched { app, .. }
            | Event::CopySwitched { app, .. }
            | Event::Finished { app, .. }
            | Event::Failed { app, .. }
            | Event::Superseded { app, .. }
            | Event::Draining { app, .. }
            | Event::Ended { app, .. }
            | Event::Launched { app, .. }
            | Event::Activated { app, .. }
            | Event::Completed { app, .. }
            | Event::Reserved { app, .. }
            | Event::Requeued { app, .. }
            | Event::Scaled { app, .. }
            | Event::PendingChanged { app, .. }
            | Event::Preferred { app, .. }
            | Event::Forgotten { app } => app,
        }
    }
}
