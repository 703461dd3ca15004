//! Conversions to and from [`wire::rollouts`](crate::wire::rollouts).

use crate::convert::{ConvertFrom, time};
use crate::wire::rollouts::{Build, BuildEvent};
use onward_statemachine::deployments::{apps, builds};

pub(crate) fn wire_build(app: &apps::Name, number: builds::Number, build: builds::Build) -> Build {
    let (state, node, reason) = match build.state {
        builds::State::Queued => ("queued", None, None),
        builds::State::Running { node } => ("running", Some(node.0), None),
        builds::State::Succeeded { node } => ("succeeded", Some(node.0), None),
        builds::State::Failed { node, reason } => ("failed", Some(node.0), Some(reason)),
    };
    Build {
        app: app.0.clone(),
        build: number.0,
        commit: build.inputs.commit.to_string(),
        command: match build.inputs.recipe {
            builds::Recipe::Tree => None,
            recipe => Some(recipe.to_string()),
        },
        env: build
            .inputs
            .env
            .into_iter()
            .filter(|(name, _)| name != apps::BUILD_OWNER)
            .map(|(name, value)| (name, value.into()))
            .collect(),
        state: state.to_owned(),
        node,
        reason,
        attempt: build.attempt,
        queued_at: time(build.queued_at),
        started_at: build.started_at.map(time),
        finished_at: build.finished_at.map(time),
        created: build.created.0,
        modified: build.modified.0,
    }
}

impl ConvertFrom<builds::Event> for BuildEvent {
    fn convert_from(event: builds::Event) -> Self {
        match event {
            builds::Event::Queued { app, number, inputs } => BuildEvent::Queued {
                app: app.0,
                build: number.0,
                commit: inputs.commit.to_string(),
            },
            builds::Event::Started { app, number, node } => BuildEvent::Started {
                app: app.0,
                build: number.0,
                node: node.0,
            },
            builds::Event::Succeeded { app, number, node } => BuildEvent::Succeeded {
                app: app.0,
                build: number.0,
                node: node.0,
            },
            builds::Event::Failed {
                app,
                number,
                node,
                reason,
            } => BuildEvent::Failed {
                app: app.0,
                build: number.0,
                node: node.0,
                reason,
            },
            builds::Event::Forgotten { app } => BuildEvent::Forgotten { app: app.0 },
            builds::Event::CommitDescribed {
                app,
                commit,
                author,
                subject,
            } => BuildEvent::CommitDescribed {
                app: app.0,
                commit: commit.to_string(),
                author,
                subject,
            },
        }
    }
}
