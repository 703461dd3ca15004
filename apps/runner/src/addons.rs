//! Holds a deploy back until the app's add-ons are ready, and the services that it depends on.

use crate::failure::Failure;
use crate::{Link, StepId};
use onward_statemachine::deployments::instances::groups::Obstacle;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Long enough to pull a database's image and initialize its data directory.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The combined state of the add-ons that a deploy requires.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AddonReadiness {
    /// With the kinds of all add-ons of the app.
    Ready(Vec<String>),
    /// With the kind of one add-on that is not ready.
    Waiting(String),
    Failed(String),
    Group(Obstacle),
}

/// Returns the kinds of the app's add-ons once all of them are ready.
pub async fn wait(link: &dyn Link, id: &StepId) -> Result<Vec<String>, Failure> {
    let mut deadline = tokio::time::Instant::now() + TIMEOUT;
    loop {
        let assignment = link.assignment();
        let step = assignment.apps.get(&id.app).and_then(|app| app.step.as_ref());
        let kind = match step.map(|step| step.addons.clone()) {
            Some(AddonReadiness::Ready(kinds)) => return Ok(kinds),
            Some(AddonReadiness::Waiting(kind)) => kind,
            // The rollouts of the other apps have their own deadlines.
            Some(AddonReadiness::Group(obstacle)) => {
                if let Some(reason) = obstacle.failure() {
                    return Err(Failure::permanent(reason));
                }
                link.changed(assignment.revision).await;
                deadline = tokio::time::Instant::now() + TIMEOUT;
                continue;
            }
            // The add-on is retried too, and may succeed before the rollout's next attempt.
            Some(AddonReadiness::Failed(reason)) => return Err(Failure::transient(reason)),
            None => {
                return Err(Failure::transient(
                    "the rollout is no longer assigned to this node",
                ));
            }
        };
        if tokio::time::timeout_at(deadline, link.changed(assignment.revision))
            .await
            .is_err()
        {
            return Err(Failure::permanent(format!(
                "add-on `{kind}` is not ready after {} minutes; see `onward addon list {}`",
                TIMEOUT.as_secs() / 60,
                id.app
            )));
        }
    }
}
