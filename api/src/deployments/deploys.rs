//! `/v1/apps/{app}/deploys`: the rollouts that people asked for, with their commits.

use super::instances::plan::reconfigured;
use super::list_of;
use crate::convert::time;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::List;
use crate::server::request::{Params, Path};
use crate::wire::app_history::Deploy;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::builds;
use onward_statemachine::deployments::instances::{self, Kind, Rollout, RolloutNumber, Step};
use onward_statemachine::deployments::releases;
use onward_statemachine::wording::reword_reason;
use onward_statemachine::{Fault, View};

endpoints! {
    tag "deployments";

    /// List an app's deploys and rollbacks with their commits, newest first
    APP_DEPLOYS => list,
        Named(Read, App), query<List>, list<Deploy>;
}

async fn list(app: App, Path(name): Path<String>, Params(which): Params<List>) -> Answer {
    let name = Name(name);
    list_of(&app, Cursors("deploys"), &name, which, |view, before, limit| {
        let mut rows = instances::rollouts(view, &name, before.map(RolloutNumber), usize::MAX)?.items;
        rows.retain(|(_, rollout)| !rollout.kind.runs_again());
        let next = (rows.len() > limit).then(|| rows[limit - 1].0.0);
        let mut deploys = Vec::new();
        for (index, (number, rollout)) in rows.iter().enumerate().take(limit) {
            let served = rows[index + 1..]
                .iter()
                .find(|(_, older)| older.step == Step::Done);
            let previous = served.and_then(|(_, older)| older.release);
            deploys.push(describe(view, &name, *number, rollout.clone(), previous)?);
        }
        Ok((deploys, next))
    })
    .await
}

/// `previous` is the release that served before.
fn describe(
    view: &dyn View,
    app: &Name,
    number: RolloutNumber,
    rollout: Rollout,
    previous: Option<releases::Number>,
) -> Result<Deploy, Fault> {
    let changed = match previous.zip(rollout.release) {
        Some((from, to)) => reconfigured(view, app, from, to)?,
        None => None,
    };
    let release = rollout
        .release
        .map(|number| releases::get(view, app, number))
        .transpose()?
        .flatten();
    let build = rollout.build.or(release.as_ref().map(|release| release.build));
    let commit = rollout.commit.or(release.map(|release| release.commit));
    let described = commit
        .as_ref()
        .map(|commit| builds::commit(view, app, commit))
        .transpose()?
        .flatten();
    let (subject, author) = described.map(|it| (it.subject, it.author)).unzip();
    let end = rollout.trail.last().filter(|_| rollout.step.is_end());
    Ok(Deploy {
        rollout: number.0,
        kind: if rollout.kind == Kind::Rollback {
            "rollback"
        } else {
            "deploy"
        }
        .to_owned(),
        step: rollout.step.to_string(),
        ended: rollout.step.is_end(),
        reason: rollout.reason.as_deref().map(reword_reason),
        commit: commit.map(|commit| commit.to_string()),
        changed,
        subject,
        author,
        requested_by: rollout.requested_by.to_string(),
        requested_at: time(rollout.requested_at),
        duration_ms: end.map(|end| end.at.since(rollout.requested_at)),
        build: build.map(|build| build.0),
        release: rollout.release.map(|release| release.0),
    })
}
