use super::types::*;
use super::{Event, query};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, Fault, NameError, NodeId, Properties, Revision, Stop, View,
    check_length,
};
use crate::log::system;
use serde::{Deserialize, Serialize};

/// `after` is the upgrade's `modified` revision when the leader planned the command. It rejects an outdated plan, which
/// could restart two servers at the same time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Start an upgrade. For the release of the current upgrade, this is the same as `Resume`.
    Start {
        release: Release,
        options: Options,
    },
    /// Retry whatever has failed.
    Resume,
    Confirm,
    RollBack,
    /// Order nodes to run the binary that the phase calls for.
    Order {
        nodes: Vec<NodeId>,
        after: Revision,
    },
    /// Record why the next node is not ordered yet.
    Wait {
        reason: String,
        after: Revision,
    },
    /// All nodes have followed their orders.
    Finish {
        after: Revision,
    },
    /// The result of the step that was ordered at the revision `ordered`.
    Report {
        node: NodeId,
        ordered: Revision,
        problem: Option<String>,
    },
    /// The result of applying the manifest and the boot assets of a confirmed release.
    ReportContent {
        upgrade: Revision,
        problem: Option<String>,
    },
}

impl Properties for Command {
    // An upgrade must be able to finish or roll back on a full disk.
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Start { .. } => DiskEffect::Grows,
            _ => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        need(Verb::Write, Kind::Cluster, Objects::ONLY);
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Invalid(NameError),
    #[error(
        "release {version} supports feature levels {oldest} to {newest}, but the cluster is at level {level}"
    )]
    Incompatible {
        version: String,
        oldest: u32,
        newest: u32,
        level: u32,
    },
    #[error(
        "the upgrade to {version} is not finished; check `onward cluster upgrade status`, and confirm it or \
         roll it back before you start another"
    )]
    Unfinished { version: String },
    #[error("no upgrade has been started")]
    NotFound,
    #[error("cannot {action} the upgrade to {version} because it {phase}")]
    WrongPhase {
        action: String,
        version: String,
        phase: Phase,
    },
    #[error("the upgrade has changed since revision {after}")]
    Outdated { after: Revision },
}

/// Whether an upgrade to this release can start. Returns `true` if it is the release of the current upgrade.
///
/// # Errors
/// The refusal that [`decide`] would return.
pub fn check_start(view: &dyn View, release: &Release) -> Result<bool, Stop<Refusal>> {
    for (field, text, max) in [
        ("version", &release.version, VERSION_BYTES_MAX),
        ("manifest", &release.manifest, MANIFEST_BYTES_MAX),
        ("signature", &release.signature, SIGNATURE_BYTES_MAX),
    ] {
        check_length(field, text, max).map_err(|error| Stop::Refuse(Refusal::Invalid(error)))?;
    }
    if let Some(upgrade) = query::get(view)? {
        if upgrade.phase.goal() == Goal::Release && RELEASE.expect(view, &())?.manifest == release.manifest {
            return Ok(true);
        }
        let is_applying = upgrade.phase == Phase::Confirmed && upgrade.content == Progress::Pending;
        if !upgrade.phase.is_final() || is_applying {
            let version = upgrade.version;
            return Err(Stop::Refuse(Refusal::Unfinished { version }));
        }
    }
    let level = system::gate(view)?.feature_level;
    if !(release.oldest_feature_level..=release.feature_level).contains(&level) {
        return Err(Stop::Refuse(Refusal::Incompatible {
            version: release.version.clone(),
            oldest: release.oldest_feature_level,
            newest: release.feature_level,
            level,
        }));
    }
    Ok(false)
}

pub fn decide(view: &dyn View, _ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    if let Command::Start { release, options } = command
        && !check_start(view, release)?
    {
        return Ok(Accepted::event(Event::Started {
            release: release.clone(),
            options: *options,
        }));
    }
    let upgrade = query::get(view)?.ok_or(Stop::Refuse(Refusal::NotFound))?;
    if let Command::Order { after, .. } | Command::Wait { after, .. } | Command::Finish { after } = *command
        && after != upgrade.modified
    {
        return Err(Stop::Refuse(Refusal::Outdated { after }));
    }
    let enter = |phase| vec![Event::PhaseChanged { phase }];
    let wrong_phase = |action: &str| {
        Err(Stop::Refuse(Refusal::WrongPhase {
            action: action.to_owned(),
            version: upgrade.version.clone(),
            phase: upgrade.phase,
        }))
    };
    let events = match (command, upgrade.phase) {
        (Command::Start { .. } | Command::Resume, Phase::RollingBack | Phase::RolledBack) => {
            return wrong_phase("resume");
        }
        (Command::Start { .. } | Command::Resume, _) => resume(view, &upgrade)?,
        (Command::Confirm, Phase::Upgraded) => enter(Phase::Confirmed),
        (Command::Confirm, Phase::Confirmed) => Vec::new(),
        (Command::Confirm, _) => return wrong_phase("confirm"),
        (Command::RollBack, Phase::Confirmed) => return wrong_phase("roll back"),
        (Command::RollBack, Phase::RollingBack | Phase::RolledBack) => Vec::new(),
        (Command::RollBack, _) => enter(Phase::RollingBack),
        (Command::Order { nodes, .. }, Phase::Upgrading | Phase::RollingBack | Phase::Confirmed) => {
            vec![Event::Ordered { nodes: nodes.clone() }]
        }
        (Command::Finish { .. }, Phase::Upgrading) => enter(Phase::Upgraded),
        (Command::Finish { .. }, Phase::RollingBack) => enter(Phase::RolledBack),
        (Command::Order { .. } | Command::Finish { .. }, _) => return wrong_phase("continue"),
        (Command::Wait { reason, .. }, _) => {
            let reason = truncated(reason);
            let is_new = upgrade.waiting.as_ref() != Some(&reason);
            Vec::from_iter(is_new.then_some(Event::Waiting { reason }))
        }
        (
            Command::Report {
                node,
                ordered,
                problem,
            },
            _,
        ) => report(view, &upgrade, *node, *ordered, progress(problem.as_deref()))?,
        (Command::ReportContent { upgrade: id, problem }, phase) => {
            let is_due =
                phase == Phase::Confirmed && *id == upgrade.id && upgrade.content == Progress::Pending;
            let progress = progress(problem.as_deref());
            Vec::from_iter(is_due.then_some(Event::ContentReported { progress }))
        }
    };
    Ok(Accepted { events, reply: None })
}

fn truncated(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

fn progress(problem: Option<&str>) -> Progress {
    problem.map_or(Progress::Done, |problem| Progress::Failed(truncated(problem)))
}

fn resume(view: &dyn View, upgrade: &Upgrade) -> Result<Vec<Event>, Fault> {
    let mut events = Vec::new();
    for (node, step) in query::steps(view)? {
        if matches!(step.progress, Progress::Failed(_)) {
            events.push(Event::StepReset { node });
        }
    }
    if matches!(upgrade.content, Progress::Failed(_)) {
        events.push(Event::ContentReported {
            progress: Progress::Pending,
        });
    }
    if upgrade.phase == Phase::Failed {
        events.push(Event::PhaseChanged {
            phase: Phase::Upgrading,
        });
    }
    Ok(events)
}

/// A report about an earlier attempt is ignored.
fn report(
    view: &dyn View,
    upgrade: &Upgrade,
    node: NodeId,
    ordered: Revision,
    progress: Progress,
) -> Result<Vec<Event>, Fault> {
    if !query::step(view, node)?.is_some_and(|step| step.ordered == ordered && step.progress != progress) {
        return Ok(Vec::new());
    }
    let stops = progress != Progress::Done && matches!(upgrade.phase, Phase::Upgrading | Phase::Upgraded);
    let mut events = vec![Event::Reported { node, progress }];
    if stops {
        events.push(Event::PhaseChanged { phase: Phase::Failed });
    }
    Ok(events)
}
