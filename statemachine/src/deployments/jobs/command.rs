use super::queue::*;
use super::types::*;
use super::{Event, dispatch};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, Fault, Millis, NodeId, Properties, Stop, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::instances::{self, bounded};
use crate::deployments::{self, agents, nodes, releases};
use crate::machines::registry::Selector;
use serde::{Deserialize, Serialize};

/// Users propose `Enqueue`, `Retry`, `Cancel` and a `Start` without a time. Appliers propose the others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Run a job of the release that serves.
    Start {
        app: Name,
        job: String,
        /// When the job was due; `None` for a manual run.
        due: Option<Millis>,
    },
    /// A run has ended.
    Finish {
        app: Name,
        number: Number,
        /// Why it failed, if it did; cut at [`REASON_BYTES_MAX`].
        failure: Option<String>,
    },
    /// Forget all runs of an app that is being deleted.
    Forget { app: Name },
    /// Add a task to a job's queue. From feature level 11 on, as those below.
    Enqueue {
        app: Name,
        job: String,
        arguments: Vec<String>,
    },
    /// Start waiting tasks, each on its node.
    Dispatch {
        app: Name,
        job: String,
        tasks: Vec<(TaskNumber, NodeId)>,
    },
    /// Queue a failed task again, or all of them.
    Retry {
        app: Name,
        job: String,
        task: Option<TaskNumber>,
    },
    /// Remove tasks, and stop them if they are running.
    Cancel {
        app: Name,
        job: String,
        which: Selection,
    },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Start { .. } | Command::Enqueue { .. } => DiskEffect::Grows,
            Command::Finish { .. } | Command::Dispatch { .. } | Command::Retry { .. } => DiskEffect::Keeps,
            Command::Forget { .. } | Command::Cancel { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Start { .. } | Command::Finish { .. } | Command::Forget { .. } => {
                deployments::FEATURE_LEVEL
            }
            _ => apps::SCALING_FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Start { app, due: None, .. }
            | Command::Enqueue { app, .. }
            | Command::Retry { app, .. }
            | Command::Cancel { app, .. } => need(Verb::Write, Kind::App, Objects::named(&app.0)),
            Command::Start { .. }
            | Command::Finish { .. }
            | Command::Dispatch { .. }
            | Command::Forget { .. } => {
                need(Verb::Write, Kind::Cluster, Objects::ONLY);
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// No such app.
    #[error("app `{app}` not found")]
    AppNotFound { app: Name },
    /// No instance of the app serves.
    #[error("app `{app}` needs a running replica to run jobs; deploy or start the app first")]
    NotServing { app: Name },
    /// The release has no such job.
    #[error(
        "job `{job}` not found in the current release ({release}) of app `{app}`; if you just added the \
         job, deploy the app first"
    )]
    NotFound {
        app: Name,
        release: releases::Number,
        job: String,
    },
    /// The job is already running.
    #[error("job `{job}` of app `{app}` is already running (run {number})")]
    Running { app: Name, job: String, number: Number },
    /// No such run, or one that has ended.
    #[error("job run {number} of app `{app}` is not in progress")]
    Stale { app: Name, number: Number },
    /// The app is needed, or used.
    #[error("cannot remove the job runs of app `{app}`: the app has not been fully deleted")]
    Kept { app: Name },
    #[error(
        "invalid arguments: got {count} with {bytes} bytes (maximum {ARGUMENTS_MAX} with {ARGUMENTS_BYTES_MAX} bytes, and no NUL characters); pass a reference to larger input"
    )]
    Arguments { count: usize, bytes: usize },
    #[error(
        "cannot queue a task of job `{job}`: the queues of app `{app}` are full (maximum {WAITING_MAX} waiting tasks, and 32 MiB of arguments in all retained tasks); retry later, or remove tasks with `onward job cancel`"
    )]
    QueueFull { app: Name, job: String },
    #[error("job `{job}` of app `{app}` has no task {task}; see `onward job tasks {app}`")]
    TaskNotFound {
        app: Name,
        job: String,
        task: TaskNumber,
    },
    #[error("no available node matches the selector `{selector}` of job `{job}`; see `onward node list`")]
    NoNode { job: String, selector: String },
}

/// The reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The run that was started.
    Number(Number),
    /// The task that was queued.
    Task(TaskNumber),
    /// How many tasks were retried or canceled.
    Count(u64),
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    match command {
        Command::Start { app, job, due } => decide_start(view, app, job, *due),
        Command::Finish { app, number, failure } => match get(view, app, *number)? {
            Some(run @ Run { end: None, .. }) => {
                let failure = failure.as_ref().map(|reason| bounded(reason, REASON_BYTES_MAX));
                let of_task = dispatch::attempt_ended(view, ctx, app, (*number, &run), failure.as_ref())?;
                let ended = Event::Ended {
                    app: app.clone(),
                    number: *number,
                    failure,
                };
                Ok(Accepted::events([ended].into_iter().chain(of_task).collect()))
            }
            _ => refuse(Refusal::Stale {
                app: app.clone(),
                number: *number,
            }),
        },
        Command::Enqueue { app, job, arguments } => dispatch::enqueue(view, app, job, arguments),
        Command::Dispatch { app, job, tasks } => dispatch::dispatch(view, ctx, app, job, tasks),
        Command::Retry { app, job, task } => dispatch::retry(view, app, job, *task),
        Command::Cancel { app, job, which } => dispatch::cancel(view, ctx, app, job, *which),
        Command::Forget { app } => match apps::get(view, app)? {
            Some(row) if row.deleting && instances::serving(view, app)?.is_none() => {
                Ok(Accepted::event(Event::Forgotten { app: app.clone() }))
            }
            _ => refuse(Refusal::Kept { app: app.clone() }),
        },
    }
}

fn decide_start(
    view: &dyn View,
    app: &Name,
    job: &str,
    due: Option<Millis>,
) -> Decision<Event, Refusal, Reply> {
    if apps::get(view, app)?.is_none() {
        return refuse(Refusal::AppNotFound { app: app.clone() });
    }
    let times = times(view, app)?;
    // Two leaders may see the same due time.
    if due.is_some() && times.due.get(job).copied() >= due {
        return Ok(Accepted::unchanged());
    }
    let active = instances::serving(view, app)?.unwrap_or_default().active;
    if active.is_empty() {
        return refuse(Refusal::NotServing { app: app.clone() });
    }
    let number = times.last.next();
    // The copies take turns.
    let place = &active[number.0 as usize % active.len()];
    let release = place.release;
    let (app, job) = (app.clone(), job.to_owned());
    let spec = releases::get(view, &app, release)?.map(|row| row.spec);
    let is_contained = spec.as_ref().is_some_and(apps::Spec::is_contained);
    let Some(declared) = spec.and_then(|mut spec| spec.jobs.remove(&job)) else {
        return refuse(Refusal::NotFound { app, release, job });
    };
    let node = match declared.queue.selector {
        None => Ok(place.node),
        Some(selector) => {
            let nodes = matching_nodes(view, &selector, is_contained)?;
            let node = nodes.get(number.0 as usize % nodes.len().max(1));
            node.copied().ok_or(Refusal::NoNode {
                job: job.clone(),
                selector,
            })
        }
    };
    let attempts = queues(view, &app)?.jobs.remove(&job).unwrap_or_default().running;
    // The run counts toward the job's concurrency limit.
    let blocking = times.running.get(&job).or(attempts
        .keys()
        .nth(declared.queue.concurrency.saturating_sub(1) as usize));
    let node = match blocking {
        Some(&number) => Err(Refusal::Running {
            app: app.clone(),
            job: job.clone(),
            number,
        }),
        None => node,
    };
    match (node, due) {
        (Err(refusal), None) => refuse(refusal),
        (Err(_), Some(due)) => Ok(Accepted::event(Event::Skipped { app, job, due })),
        (Ok(node), due) => Ok(Accepted {
            events: vec![Event::Started {
                app,
                number,
                job,
                release,
                node,
                due,
            }],
            reply: Some(Reply::Number(number)),
        }),
    }
}

/// The nodes that match a selector, can run the app, and are neither drained nor lost.
fn matching_nodes(view: &dyn View, selector: &str, is_contained: bool) -> Result<Vec<NodeId>, Fault> {
    let agents = agents::list(view)?;
    let clusters = agents::kubernetes::list(view)?;
    let spares_servers = agents::spares_servers(view)?;
    let selector = Selector::parse(selector).unwrap_or_default();
    let drained = nodes::drained(view)?;
    let observers = crate::log::standby::get(view)?.observers;
    let mut matching = Vec::new();
    for (node, profile) in nodes::places(view)? {
        if profile.offer.is_some_and(|offer| {
            if is_contained {
                offer.containers
            } else {
                offer.processes
            }
        }) && (!spares_servers || agents.contains_key(&node))
            && selector.matches_labels(&profile.labels)
            && (selector.needs_labels() || !clusters.contains_key(&node))
            && !drained.contains_key(&node)
            && !observers.contains(&node)
            && !agents::is_gone(view, node)?
        {
            matching.push(node);
        }
    }
    Ok(matching)
}
