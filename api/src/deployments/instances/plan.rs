//! `/v1/apps/{app}/rollout-plan`: what a deploy or a rollback would change, compared with the current release.
//!
//! After a rollback or a failed deploy, the declaration differs from what runs. The plan of a manifest does not show that
//! difference, but the next deploy applies it.

use crate::convert::{ConvertFrom, shown};
use crate::deployments::missing;
use crate::manifest::{compare, tried};
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::{self, Problem, QUERY_INVALID};
use crate::server::request::{Fresh, Params, Path};
use crate::wire::latest::apps::Spec;
use crate::wire::manifest::Difference;
use crate::wire::rollouts::RolloutPlan;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::{instances, releases};
use onward_statemachine::{Command, Fault, Outcome, View};
use serde_json::{Value, json};

endpoints! {
    tag "deployments";

    /// Preview the changes that a deploy or rollback would make
    APP_ROLLOUT_PLAN => plan,
        Named(Read, App), query<Which>, answer<RolloutPlan>;
}

query! {
    Which {
        /// Plan a rollback instead of a deploy.
        rollback: Option<bool>,
        /// Release to roll back to. Defaults to the release that a rollback would select.
        release: Option<u64>,
        fresh: Fresh,
    }
}

async fn plan(app: App, Path(name): Path<String>, Params(which): Params<Which>) -> Answer {
    let name = Name(name);
    let is_rollback = which.rollback == Some(true);
    if which.release.is_some() && !is_rollback {
        return Err(QUERY_INVALID.because("query parameter `release` requires `rollback=true`"));
    }
    let read = app.read(which.fresh, |view| {
        if apps::get(view, &name)?.is_none() {
            return Ok(Err(missing(&name)));
        }
        if !is_rollback {
            return compare_with(view, &name, None).map(Ok);
        }
        match rollback_target(view, &name, which.release.map(releases::Number))? {
            Ok((target, restores_configuration)) => Ok(Ok(RolloutPlan {
                restores_configuration,
                ..compare_with(view, &name, target)?
            })),
            Err(refusal) => Ok(Err(refusal)),
        }
    });
    let read = read.await?;
    let revision = read.revision;
    ReadResult {
        value: read.value.map_err(|problem: Problem| problem.at(revision))?,
        revision,
        age_ms: read.age_ms,
    }
    .answer()
}

/// The release that a rollback would run and whether it would change the declaration, found by trying the command on throw-away state.
fn rollback_target(
    view: &dyn View,
    name: &Name,
    release: Option<releases::Number>,
) -> Result<Result<(Option<releases::Number>, bool), Problem>, Fault> {
    let app = name.clone();
    let command = Command::Instances(instances::Command::Rollback { app, release });
    let (after, outcome) = tried(view, command)?;
    if let Outcome::Refused { revision, refusal } = outcome {
        return Ok(Err(problem::refused(revision, &refusal)));
    }
    let queued = instances::rollouts(&after, name, None, 1)?.items.pop();
    let is_restored = apps::get(&after, name)? != apps::get(view, name)?;
    Ok(Ok((queued.and_then(|(_, rollout)| rollout.release), is_restored)))
}

/// Compares the current release with `target`, or with the declaration if there is no target.
fn compare_with(
    view: &dyn View,
    name: &Name,
    target: Option<releases::Number>,
) -> Result<RolloutPlan, Fault> {
    let current = instances::serving(view, name)?.and_then(|serving| serving.release);
    let mut fields = Vec::new();
    if current.is_some() {
        let mut before = configuration(view, name, current)?;
        let mut after = configuration(view, name, target)?;
        if target.is_some() {
            before["commit"] = commit(view, name, current)?;
            after["commit"] = commit(view, name, target)?;
        }
        compare(String::new(), Some(&before), Some(&after), &mut fields);
    }
    Ok(RolloutPlan {
        from: current.map(|release| release.0),
        to: target.map(|release| release.0),
        fields,
        restores_configuration: false,
    })
}

/// The names of the fields in which two releases differ. `None` if they have different commits, or one is not retained.
pub(crate) fn reconfigured(
    view: &dyn View,
    name: &Name,
    from: releases::Number,
    to: releases::Number,
) -> Result<Option<Vec<String>>, Fault> {
    let before = commit(view, name, Some(from))?;
    if before.is_null() || before != commit(view, name, Some(to))? {
        return Ok(None);
    }
    let before = configuration(view, name, Some(from))?;
    let after = configuration(view, name, Some(to))?;
    let mut fields = Vec::new();
    compare(String::new(), before.get("spec"), after.get("spec"), &mut fields);
    let mut names = Vec::new();
    for Difference { field, from, to, .. } in fields {
        // The first variable of an app also adds `env` itself.
        match from.as_object().or(to.as_object()) {
            Some(object) if !object.is_empty() => {
                names.extend(object.keys().map(|key| format!("{field}.{key}")));
            }
            _ => names.push(field),
        }
    }
    Ok(Some(names))
}

/// The configuration that a release runs with; without a release, the declared one.
fn configuration(view: &dyn View, name: &Name, release: Option<releases::Number>) -> Result<Value, Fault> {
    let mut spec = instances::running_as(view, name, release)?;
    // A release has an empty entry for each process of its Procfile.
    spec.workers
        .retain(|_, worker| *worker != apps::Process::default());
    let mut spec = Spec::convert_from(spec);
    // `source` has the same information.
    spec.image = None;
    spec.archive = None;
    Ok(json!({"spec": shown(&spec)}))
}

fn commit(view: &dyn View, name: &Name, release: Option<releases::Number>) -> Result<Value, Fault> {
    let Some(number) = release else {
        return Ok(Value::Null);
    };
    let release = releases::get(view, name, number)?;
    Ok(json!(release.map(|release| release.commit.to_string())))
}
