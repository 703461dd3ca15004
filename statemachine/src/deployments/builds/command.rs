use super::types::*;
use super::{Event, query};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, NodeId, Properties, Stop, View};
use crate::deployments::apps::{self, Name, SourceId};
use crate::deployments::instances;
use crate::log::system::FEATURE_LEVEL_OLDEST;
use serde::{Deserialize, Serialize};

/// Commands for builds, including the reports of the applier that makes them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Queue a build of these inputs. Answers with the number of an existing build of them, unless that failed.
    Queue { app: Name, inputs: Inputs },
    /// A node begins to work on a build (again).
    Start { app: Name, number: Number, node: NodeId },
    /// A node has finished an attempt at a build.
    Finish {
        app: Name,
        number: Number,
        node: NodeId,
        /// The attempt; a report of an earlier attempt is stale.
        attempt: u32,
        /// Why it failed, if it did; cut at [`REASON_BYTES_MAX`].
        failure: Option<String>,
    },
    /// Forget all builds of an app that is being deleted.
    Forget { app: Name },
    /// A node has read a commit that an app deploys. Only the first description counts.
    DescribeCommit {
        app: Name,
        commit: SourceId,
        author: String,
        subject: String,
    },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Queue { .. } | Command::DescribeCommit { .. } => DiskEffect::Grows,
            Command::Start { .. } | Command::Finish { .. } => DiskEffect::Keeps,
            Command::Forget { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Queue { .. }
            | Command::Start { .. }
            | Command::Finish { .. }
            | Command::Forget { .. } => FEATURE_LEVEL_OLDEST,
            Command::DescribeCommit { .. } => COMMITS_FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        // Only members propose these commands.
        need(Verb::Write, Kind::Cluster, Objects::ONLY);
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// No such app.
    #[error("app `{app}` not found")]
    AppNotFound { app: Name },
    /// No such build.
    #[error("app `{app}` has no build {number}")]
    NotFound { app: Name, number: Number },
    /// Not a commit.
    #[error("`{commit}` is not a full commit hash")]
    Commit { commit: String },
    /// The build has already succeeded.
    #[error("build {number} of app `{app}` has already succeeded")]
    Succeeded { app: Name, number: Number },
    /// Another node works on the build, or none does.
    #[error(
        "the progress report for build {number} of app `{app}` is outdated: attempt {attempt} is not \
         running on node {node}"
    )]
    Stale {
        app: Name,
        number: Number,
        node: NodeId,
        attempt: u32,
    },
    /// The app is needed, or used.
    #[error("cannot remove the builds of app `{app}`: the app has not been fully deleted")]
    Kept { app: Name },
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, _ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    match command {
        Command::Queue { app, inputs } => decide_queue(view, app, inputs),
        Command::Start { app, number, node } => {
            let build = existing(view, app, *number)?;
            match build.state {
                State::Succeeded { .. } => refuse(Refusal::Succeeded {
                    app: app.clone(),
                    number: *number,
                }),
                _ => Ok(Accepted::event(Event::Started {
                    app: app.clone(),
                    number: *number,
                    node: *node,
                })),
            }
        }
        Command::Finish {
            app,
            number,
            node,
            attempt,
            failure,
        } => {
            let build = existing(view, app, *number)?;
            if build.state != (State::Running { node: *node }) || build.attempt != *attempt {
                return refuse(Refusal::Stale {
                    app: app.clone(),
                    number: *number,
                    node: *node,
                    attempt: *attempt,
                });
            }
            let (app, number, node) = (app.clone(), *number, *node);
            Ok(Accepted::event(match failure {
                None => Event::Succeeded { app, number, node },
                Some(reason) => Event::Failed {
                    app,
                    number,
                    node,
                    reason: instances::bounded(reason, REASON_BYTES_MAX),
                },
            }))
        }
        Command::Forget { app } => match apps::get(view, app)? {
            Some(row) if row.deleting && instances::serving(view, app)?.is_none() => {
                Ok(Accepted::event(Event::Forgotten { app: app.clone() }))
            }
            _ => refuse(Refusal::Kept { app: app.clone() }),
        },
        Command::DescribeCommit {
            app,
            commit,
            author,
            subject,
        } => {
            check_source(view, app, commit)?;
            if query::commit(view, app, commit)?.is_some() {
                return Ok(Accepted::unchanged());
            }
            Ok(Accepted::event(Event::CommitDescribed {
                app: app.clone(),
                commit: commit.clone(),
                author: instances::bounded(author, COMMIT_TEXT_BYTES_MAX),
                subject: instances::bounded(subject, COMMIT_TEXT_BYTES_MAX),
            }))
        }
    }
}

fn check_source(view: &dyn View, app: &Name, commit: &SourceId) -> Result<(), Stop<Refusal>> {
    if apps::get(view, app)?.is_none() {
        return refuse(Refusal::AppNotFound { app: app.clone() });
    }
    if !commit.is_valid() {
        let commit = commit.to_string();
        return refuse(Refusal::Commit { commit });
    }
    Ok(())
}

fn decide_queue(view: &dyn View, app: &Name, inputs: &Inputs) -> Decision<Event, Refusal, Reply> {
    check_source(view, app, &inputs.commit)?;
    let found = query::of_inputs(view, app, inputs)?;
    let number = match found {
        Some(number) => number,
        None => query::newest(view, app)?
            .map_or(Number(0), |(number, _)| number)
            .next(),
    };
    let queued = Event::Queued {
        app: app.clone(),
        number,
        inputs: inputs.clone(),
    };
    Ok(Accepted {
        events: if found.is_some() { Vec::new() } else { vec![queued] },
        reply: Some(Reply::Number(number)),
    })
}

fn existing(view: &dyn View, app: &Name, number: Number) -> Result<Build, Stop<Refusal>> {
    match query::get(view, app, number)? {
        Some(build) => Ok(build),
        None => refuse(Refusal::NotFound {
            app: app.clone(),
            number,
        }),
    }
}
