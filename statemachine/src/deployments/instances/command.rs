use super::types::*;
use super::{
    Code, EndReport, Event, Launch, LaunchReport, batch, delegation, endings, hooks, report, request,
    scaling, switch,
};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Context, Decision, DiskEffect, NodeId, Properties, Stop, View};
use crate::deployments::apps::{self, Detection, Name, ProcessName, SourceId};
use crate::deployments::{self, builds, releases};
use crate::log::system::FEATURE_LEVEL_OLDEST;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// [`Deploy`](Command::Deploy), [`Rollback`](Command::Rollback), [`Cancel`](Command::Cancel) and
/// [`Restart`](Command::Restart) are for users (and the leader's applier, which restarts what crashed); the others are the
/// reports of appliers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Deploy the current commit of a ref, superseding an unfinished rollout.
    Deploy {
        app: Name,
        /// The ref; the app's own where `None`.
        reference: Option<String>,
    },
    /// Bring an earlier release back into service, superseding a rollout that is not finished.
    Rollback {
        app: Name,
        /// The release; by default the one that served before the last deploy: the serving release if that deploy never
        /// served, else the last release that served before the present one was made.
        release: Option<releases::Number>,
    },
    /// Run the present release anew.
    Restart {
        app: Name,
        /// The active instance that it replaces, or `None` when there is none: a fence against restarting twice.
        replaces: Option<Ordinal>,
        reason: String,
    },
    /// Assign a rollout to a node, or reassign it from a node that is out of contact.
    Assign {
        app: Name,
        rollout: RolloutNumber,
        node: NodeId,
        /// The node that has it now.
        instead_of: Option<NodeId>,
    },
    /// A step is done.
    Advance {
        /// Which step of which rollout.
        fence: Fence,
        progress: Progress,
    },
    /// A step failed.
    Fail {
        /// Which step of which rollout.
        fence: Fence,
        /// Why, for people; cut at [`REASON_BYTES_MAX`].
        reason: String,
        /// Whether a retry is pointless.
        permanent: bool,
    },
    /// An instance has ended.
    ReportEnded {
        app: Name,
        release: releases::Number,
        ordinal: Ordinal,
        node: NodeId,
        ending: Ending,
        /// The cause as readable text; cut at [`REASON_BYTES_MAX`].
        reason: String,
    },
    /// Stop all instances of an app that was stopped or deleted.
    Halt { app: Name },
    /// Forget rollouts, failures and instances of a deleted app, of which nothing runs any more.
    Forget { app: Name },
    /// End the rollout that is under way before it switches; what serves goes on serving. From feature level 4 on.
    Cancel { app: Name },
    /// Run copies of an app that are missing. From feature level 5 on, as [`Command::Trim`].
    Fill {
        app: Name,
        /// A copy whose node is out of contact.
        replaces: Option<Ordinal>,
        reason: String,
    },
    /// Stop surplus copies of an app.
    Trim { app: Name },
    /// Deploy the declaration with other code than the newest. From feature level 9 on, as those below.
    Release { app: Name, code: Code },
    /// Run one more copy of a process that every node is to have.
    Add {
        app: Name,
        process: ProcessName,
        reason: String,
    },
    /// Stop an active copy, and start none in its place.
    Retire { app: Name, ordinal: Ordinal },
    /// An active copy runs, and has to be replaced.
    ReportUnwell {
        app: Name,
        ordinal: Ordinal,
        reason: String,
    },
    /// End a rollout that has switched, though earlier instances still have connections.
    Finish { app: Name, rollout: RolloutNumber },
    /// A node has detected how to build and run the source of a deploy. From feature level 11 on, as the next.
    Detect { fence: Fence, detection: Box<Detection> },
    /// The site's post-deploy hook has run for a finished rollout.
    ReportHook {
        app: Name,
        rollout: RolloutNumber,
        failure: Option<String>,
    },
    /// Assign a rollout to a node that only fetches and builds. From feature level 11 on, as the next.
    Delegate {
        app: Name,
        rollout: RolloutNumber,
        builder: NodeId,
        /// The node that has it now.
        instead_of: Option<NodeId>,
    },
    /// A delegated build is done, and the rollout waits for the node that will run it.
    HandBack { fence: Fence },
    /// Replace these active replicas, and start the missing ones. From feature level 11 on, as those below.
    Replace {
        app: Name,
        replaces: BTreeSet<Ordinal>,
        reason: String,
    },
    /// Start several replicas of a rollout together.
    Launch { app: Name, launch: Launch },
    /// Launched replicas are healthy, or have failed.
    ReportLaunches { app: Name, reports: Vec<LaunchReport> },
    /// Instances have ended.
    ReportEndings { app: Name, reports: Vec<EndReport> },
    /// End a rollout that cannot or need not start more replicas.
    Settle { app: Name, rollout: RolloutNumber },
    /// Set the number of `web` replicas of an autoscaled app, if it still is `from`. `None` forgets the number.
    Scale {
        app: Name,
        from: Option<u32>,
        to: Option<u32>,
        reason: String,
    },
    /// Start an app that sleeps.
    Wake { app: Name, cause: String },
    /// Record why replicas fit on no node, or that none are pending.
    SetPending { app: Name, reason: Option<String> },
    /// Let a rollout continue with this process, because the one that would be next fits on no node.
    Prefer {
        app: Name,
        rollout: RolloutNumber,
        process: ProcessName,
    },
    /// Fail a rollout whose replicas are pending, so that the previous release can be repaired.
    Abandon {
        app: Name,
        rollout: RolloutNumber,
        reason: String,
    },
    /// Make a release of a group from those that its services have once their deploys are done. From feature level 13 on.
    RecordServices { app: Name },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Deploy { .. }
            | Command::Rollback { .. }
            | Command::Release { .. }
            | Command::RecordServices { .. } => DiskEffect::Grows,
            Command::Restart { .. }
            | Command::Fill { .. }
            | Command::Assign { .. }
            | Command::Add { .. }
            | Command::Detect { .. }
            | Command::Delegate { .. }
            | Command::HandBack { .. }
            | Command::ReportHook { .. }
            | Command::Replace { .. }
            | Command::Launch { .. }
            | Command::Scale { .. }
            | Command::Wake { .. }
            | Command::Prefer { .. }
            | Command::Abandon { .. }
            | Command::SetPending { .. }
            | Command::ReportUnwell { .. } => DiskEffect::Keeps,
            // Deleting an app waits until its instances have ended and are forgotten.
            Command::Advance { .. }
            | Command::Fail { .. }
            | Command::ReportEnded { .. }
            | Command::Halt { .. }
            | Command::Cancel { .. }
            | Command::Trim { .. }
            | Command::Retire { .. }
            | Command::Finish { .. }
            | Command::ReportLaunches { .. }
            | Command::ReportEndings { .. }
            | Command::Settle { .. }
            | Command::Forget { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::RecordServices { .. }
            | Command::ReportEnded {
                ending: Ending::Completed,
                ..
            } => deployments::data::SAFEGUARDS_FEATURE_LEVEL,
            Command::ReportEndings { reports, .. }
                if reports.iter().any(|it| it.ending == Ending::Completed) =>
            {
                deployments::data::SAFEGUARDS_FEATURE_LEVEL
            }
            Command::Fill { .. } | Command::Trim { .. } => deployments::FEATURE_LEVEL,
            Command::Cancel { .. } => FEATURE_LEVEL,
            Command::Replace { .. }
            | Command::Launch { .. }
            | Command::ReportLaunches { .. }
            | Command::ReportEndings { .. }
            | Command::Settle { .. }
            | Command::Scale { .. }
            | Command::Wake { .. }
            | Command::Prefer { .. }
            | Command::Abandon { .. }
            | Command::SetPending { .. } => apps::SCALING_FEATURE_LEVEL,
            Command::Detect { .. } | Command::ReportHook { .. } => deployments::DETECTION_FEATURE_LEVEL,
            Command::Delegate { .. } | Command::HandBack { .. } => deployments::agents::FEATURE_LEVEL,
            Command::Release { .. }
            | Command::Add { .. }
            | Command::Retire { .. }
            | Command::ReportUnwell { .. }
            | Command::Finish { .. } => deployments::PROCESSES_FEATURE_LEVEL,
            Command::Deploy { .. }
            | Command::Rollback { .. }
            | Command::Restart { .. }
            | Command::Assign { .. }
            | Command::Advance { .. }
            | Command::Fail { .. }
            | Command::ReportEnded { .. }
            | Command::Halt { .. }
            | Command::Forget { .. } => FEATURE_LEVEL_OLDEST,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Deploy { app, .. }
            | Command::Rollback { app, .. }
            | Command::Restart { app, .. }
            | Command::Wake { app, .. }
            | Command::Cancel { app } => need(Verb::Write, Kind::App, Objects::named(&app.0)),
            Command::Release { app, code } => {
                need(Verb::Write, Kind::App, Objects::named(&app.0));
                // A build may hold what only those see who run commands in its app.
                if let Code::Of { app, .. } = code {
                    need(Verb::Write, Kind::App, Objects::named(&app.0));
                }
            }
            // Only members propose these commands.
            Command::Assign { .. }
            | Command::RecordServices { .. }
            | Command::Add { .. }
            | Command::Retire { .. }
            | Command::ReportUnwell { .. }
            | Command::Finish { .. }
            | Command::Advance { .. }
            | Command::Fail { .. }
            | Command::ReportEnded { .. }
            | Command::Halt { .. }
            | Command::Fill { .. }
            | Command::Trim { .. }
            | Command::Detect { .. }
            | Command::ReportHook { .. }
            | Command::Delegate { .. }
            | Command::HandBack { .. }
            | Command::Replace { .. }
            | Command::Launch { .. }
            | Command::ReportLaunches { .. }
            | Command::ReportEndings { .. }
            | Command::Settle { .. }
            | Command::Scale { .. }
            | Command::Prefer { .. }
            | Command::Abandon { .. }
            | Command::SetPending { .. }
            | Command::Forget { .. } => need(Verb::Write, Kind::Cluster, Objects::ONLY),
        }
    }
}

/// The rollout step that a report refers to; the report is refused if the rollout has moved on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    pub app: Name,
    pub rollout: RolloutNumber,
    /// The step that was worked on.
    pub step: Step,
    pub attempt: u32,
    pub node: NodeId,
}

/// The result of a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Progress {
    /// Fetching is done: the ref meant this commit, and this is its build.
    Fetched {
        /// The commit.
        commit: SourceId,
        /// The build of it ([`builds::Command::Queue`]).
        build: builds::Number,
    },
    /// Building is done (or, for a release that was there already, fetching found its files): an instance is placed.
    Built {
        /// The release ([`releases::Command::Create`]).
        release: releases::Number,
    },
    /// Starting is done.
    Started { process: Process },
    /// Checking is done: the instance is healthy.
    Checked,
    /// Switch the routes to the instance.
    Switched,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// No such app.
    #[error("app `{app}` not found; see `onward app list`, or create it with `onward app create {app}`")]
    AppNotFound { app: Name },
    /// The app is stopped.
    #[error("app `{app}` is stopped or being deleted; start it first")]
    AppStopped { app: Name },
    /// The app is meant to run.
    #[error("app `{app}` has not been stopped or deleted")]
    AppRunning { app: Name },
    /// The ref is invalid.
    #[error(transparent)]
    Reference(apps::Refusal),
    /// No such release.
    #[error("app `{app}` has no release {release}; see `onward app deploys {app}`")]
    ReleaseNotFound { app: Name, release: releases::Number },
    /// No earlier release served.
    #[error("app `{app}` has no earlier successful release to roll back to")]
    NoEarlierRelease { app: Name },
    /// No release ever served.
    #[error("app `{app}` has no release to run; deploy it first")]
    NoRelease { app: Name },
    /// A route of the release went to another app.
    #[error("release {release} of app `{app}` uses route `{route}`, which now belongs to app `{owner}`")]
    RouteTaken {
        app: Name,
        release: releases::Number,
        route: apps::Route,
        owner: Name,
    },
    /// A rollout is under way already.
    #[error(
        "rollout {rollout} of app `{app}` is still in progress; if it does not finish, see `onward app failures {app}`"
    )]
    Busy { app: Name, rollout: RolloutNumber },
    /// The instance to replace is not the active one.
    #[error("cannot replace the instance of app `{app}`: it is not currently active")]
    NotActive { app: Name },
    /// No such rollout.
    #[error("app `{app}` has no rollout {rollout}")]
    NotFound { app: Name, rollout: RolloutNumber },
    /// A stale report.
    #[error(
        "the node's progress report is outdated: rollout {rollout} of app `{app}` is now at step {step}, \
         attempt {attempt}"
    )]
    Stale {
        app: Name,
        rollout: RolloutNumber,
        step: Step,
        attempt: u32,
    },
    /// A report that does not follow from the step.
    #[error(
        "a node reported a result that does not apply to the current step ({step}) of rollout {rollout} of \
         app `{app}`"
    )]
    OutOfPlace {
        app: Name,
        rollout: RolloutNumber,
        step: Step,
    },
    /// No such instance there.
    #[error("app `{app}` has no instance {ordinal} of release {release} on node {node}")]
    InstanceNotFound {
        app: Name,
        release: releases::Number,
        ordinal: Ordinal,
        node: NodeId,
    },
    /// The active instance is replaced before it is given up.
    #[error(
        "cannot mark instance {ordinal} of app `{app}` as lost: it is still active and must be replaced \
         first"
    )]
    StillActive { app: Name, ordinal: Ordinal },
    /// Something of the app is left.
    #[error("cannot remove the rollouts of app `{app}`: the app has not been deleted or still has instances")]
    Kept { app: Name },
    /// There is nothing to cancel.
    #[error("nothing to cancel: app `{app}` has no deploy, rollback or restart in progress")]
    NothingUnderWay { app: Name },
    /// It is too late to cancel.
    #[error(
        "rollout {rollout} of app `{app}` is already live; run `onward rollback {app}` to return to the \
         previous release"
    )]
    ServesAlready { app: Name, rollout: RolloutNumber },
    /// A cancelled restart of an app that should run would be requested again at once.
    #[error(
        "cannot cancel rollout {rollout}: app `{app}` is down, and its restart is retried until it \
         succeeds; run `onward app stop {app}` to stop retrying"
    )]
    Restarts { app: Name, rollout: RolloutNumber },
    /// No node can run the app.
    #[error("cannot schedule app `{app}`: {}", crate::wording::reword(.reason))]
    NoPlace { app: Name, reason: String },
    /// The build of one app cannot run as the other.
    #[error("app `{app}` cannot use a build of app `{from}`: one is a container app and the other is not")]
    Unlike { app: Name, from: Name },
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    match command {
        Command::Deploy { app, reference } => request::deploy(view, app, reference.as_deref()),
        Command::Rollback { app, release } => request::rollback(view, app, *release),
        Command::Restart {
            app,
            replaces,
            reason,
        } => request::restart(view, app, *replaces, reason),
        Command::Halt { app } => request::halt(view, app),
        Command::Forget { app } => request::forget(view, app),
        Command::Cancel { app } => request::cancel(view, ctx, app),
        Command::Fill {
            app,
            replaces,
            reason,
        } => switch::fill(view, app, *replaces, reason),
        Command::RecordServices { app } => request::record_services(view, ctx, app),
        Command::Trim { app } => switch::trim(view, app),
        Command::Release { app, code } => request::release(view, ctx, app, code),
        Command::Add { app, process, reason } => switch::add(view, app, process, reason),
        Command::Retire { app, ordinal } => switch::retire(view, app, *ordinal),
        Command::ReportUnwell { app, ordinal, reason } => switch::unwell(view, app, *ordinal, reason),
        Command::Finish { app, rollout } => report::finish(view, app, *rollout),
        Command::Assign {
            app,
            rollout,
            node,
            instead_of,
        } => report::assign(view, app, *rollout, *node, *instead_of),
        Command::Delegate {
            app,
            rollout,
            builder,
            instead_of,
        } => delegation::delegate(view, app, *rollout, *builder, *instead_of),
        Command::HandBack { fence } => delegation::hand_back(view, fence),
        Command::Detect { fence, detection } => report::detected(view, fence, detection),
        Command::ReportHook {
            app,
            rollout,
            failure,
        } => hooks::report(view, app, *rollout, failure.as_deref()),
        Command::Advance { fence, progress } => report::advance(view, fence, progress),
        Command::Fail {
            fence,
            reason,
            permanent,
        } => report::fail(view, ctx, fence, reason, *permanent),
        Command::ReportEnded {
            app,
            release,
            ordinal,
            node,
            ending,
            reason,
        } => {
            let report = EndReport {
                release: *release,
                ordinal: *ordinal,
                node: *node,
                ending: ending.clone(),
                reason: reason.clone(),
            };
            endings::report_one(view, ctx, app, &report)
        }
        Command::ReportEndings { app, reports } => endings::report_all(view, ctx, app, reports),
        Command::Replace {
            app,
            replaces,
            reason,
        } => batch::replace(view, app, replaces, reason),
        Command::Launch { app, launch } => batch::launch(view, app, launch),
        Command::ReportLaunches { app, reports } => batch::report(view, ctx, app, reports),
        Command::Settle { app, rollout } => batch::settle(view, app, *rollout),
        Command::Scale {
            app,
            from,
            to,
            reason,
        } => scaling::scale(view, app, *from, *to, reason),
        Command::Wake { app, cause } => scaling::wake(view, app, cause),
        Command::Prefer {
            app,
            rollout,
            process,
        } => batch::prefer(view, app, *rollout, process),
        Command::Abandon { app, rollout, reason } => batch::abandon(view, app, *rollout, reason),
        Command::SetPending { app, reason } => scaling::set_pending(view, app, reason.as_deref()),
    }
}
