//! What the driver reads from a pod.

use super::POD_DELETED;
use super::objects::{NOTES_ANNOTATION, TEAM_LABEL};
use crate::{Handle, HealthCheck, InstanceId};
use onward_statemachine::deployments::instances::Process;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The reasons for which a container waits that do not pass without a change.
const STUCK: [&str; 5] = [
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
    "CreateContainerConfigError",
    "CreateContainerError",
];

/// What the driver stores in a pod, so that another server can adopt it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Notes {
    /// `None` for the pod of a command.
    pub(super) instance: Option<InstanceId>,
    pub(super) port: u16,
    pub(super) node_port: Option<u16>,
    pub(super) is_single: bool,
    pub(super) check: Option<HealthCheck>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Phase {
    /// With the reason, if Kubernetes reports one.
    Pending(String),
    /// Its container cannot be created.
    Stuck(String),
    Running {
        address: String,
        port: u16,
    },
    Ended(String),
}

#[derive(Debug, Clone)]
pub(super) struct Pod {
    pub(super) name: String,
    pub(super) team: String,
    pub(super) notes: Notes,
    pub(super) phase: Phase,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn phase(pod: &Value, notes: &Notes) -> Phase {
    let status = &pod["status"];
    let state = &status["containerStatuses"][0]["state"];
    let conditions = || status["conditions"].as_array().into_iter().flatten();
    let is_disrupted = conditions().any(|it| it["type"] == "DisruptionTarget" && it["status"] == "True");
    if pod["metadata"]["deletionTimestamp"].is_string() || (is_disrupted && status["phase"] == "Failed") {
        return Phase::Ended(POD_DELETED.to_owned());
    }
    let end = &state["terminated"];
    if let Some(code) = end["exitCode"].as_i64() {
        return Phase::Ended(match end["reason"].as_str() {
            Some("OOMKilled") => {
                "it was ended by the OOM killer because it exceeded its memory limit".to_owned()
            }
            Some("StartError") => format!("its container could not start: {}", text(&end["message"])),
            _ => crate::exit(i32::try_from(code).unwrap_or(-1)),
        });
    }
    if status["phase"] == "Failed" {
        return Phase::Ended(format!("its pod failed: {}", text(&status["message"])));
    }
    let address = &status[if notes.node_port.is_some() {
        "hostIP"
    } else {
        "podIP"
    }];
    if state["running"].is_object() && address.is_string() {
        return Phase::Running {
            address: text(address),
            port: notes.node_port.unwrap_or(notes.port),
        };
    }
    let waiting = &state["waiting"];
    match waiting["reason"].as_str() {
        Some(reason) if STUCK.contains(&reason) => {
            Phase::Stuck(format!("{reason}: {}", text(&waiting["message"])))
        }
        Some(reason) => Phase::Pending(reason.to_owned()),
        None => Phase::Pending(conditions().map(|it| text(&it["message"])).collect()),
    }
}

impl Pod {
    pub(super) fn read(pod: &Value) -> Self {
        let metadata = &pod["metadata"];
        let notes =
            serde_json::from_str(&text(&metadata["annotations"][NOTES_ANNOTATION])).unwrap_or_default();
        Pod {
            name: text(&metadata["name"]),
            team: text(&metadata["labels"][TEAM_LABEL]),
            phase: phase(pod, &notes),
            notes,
        }
    }
}

pub(super) fn handle(id: &InstanceId, address: &str, port: u16) -> Handle {
    let process = Process {
        address: address.to_owned(),
        port,
        pid: 0,
        start_ticks: 0,
    };
    Handle::from_stored(id.clone(), process)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn evictions_are_not_crashes_and_other_endings_name_their_cause() {
        let of_state = |state| json!({"phase": "Failed", "containerStatuses": [{"state": state}]});
        let mut preempted = of_state(json!({"terminated": {"exitCode": 137}}));
        preempted["conditions"] = json!([{"type": "DisruptionTarget", "status": "True"}]);
        for (status, reason) in [
            (preempted, POD_DELETED),
            (
                of_state(json!({"terminated": {"exitCode": 3}})),
                "exited with status 3",
            ),
            (
                of_state(json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}})),
                "memory limit",
            ),
            (
                json!({"phase": "Failed", "message": "Pod was rejected"}),
                "Pod was rejected",
            ),
        ] {
            let phase = Pod::read(&json!({"status": status})).phase;
            assert!(
                matches!(&phase, Phase::Ended(text) if text.ends_with(reason)),
                "{phase:?}"
            );
        }
    }
}
