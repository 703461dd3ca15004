//! Converts the events of rollouts and instances.

use crate::convert::{Convert, ConvertFrom, time};
use crate::wire::rollouts::RolloutEvent;
use onward_statemachine::deployments::instances;
use onward_statemachine::wording::reword_reason;

impl ConvertFrom<instances::Event> for RolloutEvent {
    fn convert_from(event: instances::Event) -> Self {
        use instances::Event as Logged;
        let app = event.app().0.clone();
        match event {
            Logged::Queued {
                rollout,
                kind,
                release,
                ..
            } => RolloutEvent::Queued {
                app,
                rollout: rollout.0,
                what: kind.convert(),
                release: release.map(|number| number.0),
            },
            Logged::Assigned { rollout, node, .. } => RolloutEvent::Assigned {
                app,
                rollout: rollout.0,
                node: node.0,
            },
            Logged::Fetched {
                rollout,
                commit,
                build,
                ..
            } => RolloutEvent::Fetched {
                app,
                rollout: rollout.0,
                commit: commit.to_string(),
                build: build.0,
            },
            Logged::Placed {
                rollout,
                release,
                ordinal,
                node,
                ..
            }
            | Logged::WorkerPlaced {
                rollout,
                release,
                ordinal,
                node,
                ..
            }
            | Logged::Launched {
                rollout,
                release,
                ordinal,
                node,
                ..
            } => RolloutEvent::Placed {
                app,
                rollout: rollout.0,
                release: release.0,
                instance: ordinal.0,
                node: node.0,
            },
            Logged::Started { rollout, process, .. } => RolloutEvent::Started {
                app,
                rollout: rollout.0,
                address: process.address,
                port: process.port,
                pid: process.pid,
            },
            Logged::Checked { rollout, .. } => RolloutEvent::Checked {
                app,
                rollout: rollout.0,
            },
            Logged::Switched { rollout, .. }
            | Logged::CopySwitched { rollout, .. }
            | Logged::Completed { rollout, .. } => RolloutEvent::Switched {
                app,
                rollout: rollout.0,
            },
            Logged::Finished { rollout, .. } => RolloutEvent::Finished {
                app,
                rollout: rollout.0,
            },
            Logged::Failed {
                rollout,
                reason,
                next_attempt_at,
                ..
            } => RolloutEvent::Failed {
                app,
                rollout: rollout.0,
                reason,
                next_attempt_at: next_attempt_at.map(time),
            },
            Logged::Superseded { rollout, reason, .. } => RolloutEvent::Superseded {
                app,
                rollout: rollout.0,
                reason,
            },
            Logged::Unwell {
                release,
                ordinal,
                reason,
                ..
            } => RolloutEvent::Unwell {
                app,
                release: release.0,
                instance: ordinal.0,
                reason: reword_reason(&reason),
            },
            Logged::Detected {
                rollout, detection, ..
            } => RolloutEvent::Detected {
                app,
                rollout: rollout.0,
                summary: detection.summary,
            },
            Logged::HookRan { rollout, failure, .. } => RolloutEvent::PostDeployHookRan {
                app,
                rollout: rollout.0,
                reason: failure,
            },
            Logged::Delegated { rollout, builder, .. } => RolloutEvent::BuildDelegated {
                app,
                rollout: rollout.0,
                node: builder.0,
            },
            Logged::HandedBack { rollout, .. } => RolloutEvent::BuildHandedBack {
                app,
                rollout: rollout.0,
            },
            Logged::Draining { release, ordinal, .. } => RolloutEvent::Draining {
                app,
                release: release.0,
                instance: ordinal.0,
            },
            Logged::Ended {
                release,
                ordinal,
                ending,
                reason,
                restart_at,
                ..
            } => RolloutEvent::Ended {
                app,
                release: release.0,
                instance: ordinal.0,
                ending: match ending {
                    instances::Ending::Stopped => "stopped",
                    instances::Ending::Exited => "exited",
                    instances::Ending::Lost => "lost",
                    instances::Ending::Completed => "completed",
                }
                .to_owned(),
                reason: reword_reason(&reason),
                restart_at: restart_at.map(time),
            },
            Logged::Activated {
                rollout,
                release,
                ordinal,
                process,
                ..
            } => RolloutEvent::Ready {
                app,
                rollout: rollout.0,
                release: release.0,
                instance: ordinal.0,
                address: process.address,
                port: process.port,
            },
            Logged::Reserved {
                ordinal,
                node,
                reservation,
                ..
            } => RolloutEvent::Reserved {
                app,
                instance: ordinal.0,
                node: node.0,
                memory_mib: reservation.memory_mib,
                cpu_milli: reservation.cpu_milli,
                gpus: reservation.gpus,
            },
            Logged::Requeued { rollout, .. } => RolloutEvent::Requeued {
                app,
                rollout: rollout.0,
            },
            Logged::Scaled { replicas, reason, .. } => RolloutEvent::Scaled {
                app,
                replicas,
                reason,
            },
            Logged::PendingChanged { reason, .. } => RolloutEvent::Pending { app, reason },
            Logged::Preferred { rollout, process, .. } => RolloutEvent::Reordered {
                app,
                rollout: rollout.0,
                process: process.0,
            },
            Logged::Forgotten { .. } => RolloutEvent::Forgotten { app },
        }
    }
}
