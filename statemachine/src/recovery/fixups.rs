//! The commands that end what only the former cluster ran, after a restore or a forced activation.

use crate::Command;
use crate::core::{Fault, View, every};
use crate::deployments::instances::{self, Ending, State};
use crate::deployments::{agents, apps};

/// The rows that are read at a time.
const PAGE: usize = 1000;

/// No node of the new cluster runs the instances of the former one.
pub fn end_instances(view: &dyn View, reason: &str) -> Result<Vec<Command>, Fault> {
    let mut commands = Vec::new();
    for row in every(|after| instances::serving_page(view, after, PAGE)) {
        let (app, serving) = row?;
        for (release, ordinal) in serving.live {
            let Some(instance) = instances::instance(view, &app, release, ordinal)? else {
                continue;
            };
            commands.push(Command::Instances(instances::Command::ReportEnded {
                app: app.clone(),
                release,
                ordinal,
                node: instance.node,
                // A serving instance cannot be reported as lost before it is replaced, and `Exited` would count as a crash.
                ending: if instance.state == State::Active {
                    Ending::Stopped
                } else {
                    Ending::Lost
                },
                reason: reason.to_owned(),
            }));
        }
    }
    Ok(commands)
}

/// Agents must join the new cluster. Until then they would look like an outage, during which no app is replaced.
pub fn lose_agents(view: &dyn View) -> Result<Vec<Command>, Fault> {
    let ready = agents::list(view)?
        .into_iter()
        .filter(|(_, agent)| agent.is_ready());
    let lose = |(node, _)| Command::Agents(agents::Command::SetLost { node, is_lost: true });
    Ok(ready.map(lose).collect())
}

/// A drill begins with all apps stopped.
pub fn stop_apps(view: &dyn View) -> Result<Vec<Command>, Fault> {
    let mut commands = Vec::new();
    for row in every(|after| apps::list(view, after, PAGE)) {
        let (name, app) = row?;
        if app.running && !app.deleting {
            commands.push(Command::Apps(apps::Command::Stop { name, expect: None }));
        }
    }
    Ok(commands)
}
