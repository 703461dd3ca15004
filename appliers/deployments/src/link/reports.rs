//! Turns the reports of a node into commands.

use super::queries::files_quota;
use crate::stand_in;
use onward_runner::{Report, StepId};
use onward_statemachine::deployments::addons::replication;
use onward_statemachine::deployments::apps::{self, Findings, Name};
use onward_statemachine::deployments::data::{self, ArchiveCommand, BackupCommand, DirectoryCommand};
use onward_statemachine::deployments::instances::{self, Fence};
use onward_statemachine::deployments::{builds, jobs, nodes, releases};
use onward_statemachine::{Command, Fault, NodeId, View, files, system};

/// The commands to propose, in order.
pub(super) fn commands(view: &dyn View, node: NodeId, mut report: Report) -> Result<Vec<Command>, Fault> {
    let fence = |id: StepId| Fence {
        app: id.app,
        rollout: id.rollout,
        step: id.step,
        attempt: id.attempt,
        node,
    };
    let backups = |app, command| Command::AppData(data::Command::Backups { app, command });
    if let Report::BackupTaken { app, requested, .. }
    | Report::BackupStored { app, requested, .. }
    | Report::DataTaskFailed { app, requested, .. } = &mut report
    {
        *app = stand_in::requester(view, app, *requested)?;
    }
    let command = match report {
        Report::Offer(offer, None) => Command::Nodes(nodes::Command::ReportOffer { node, offer }),
        Report::Offer(offer, Some(capacity)) => Command::Batch(vec![
            Command::Nodes(nodes::Command::ReportOffer { node, offer }),
            Command::Nodes(nodes::Command::ReportCapacity { node, capacity }),
        ]),
        Report::Disk { is_full } if nodes::full(view)?.contains(&node) == is_full => return Ok(Vec::new()),
        Report::Disk { is_full } => Command::Nodes(nodes::Command::ReportDisk { node, is_full }),
        Report::StepDone { step, progress } => Command::Instances(instances::Command::Advance {
            fence: fence(step),
            progress,
        }),
        Report::StepFailed {
            step,
            reason,
            permanent,
        } => Command::Instances(instances::Command::Fail {
            fence: fence(step),
            reason,
            permanent,
        }),
        Report::ArchiveUsed { app, digest, size } => Command::Files(files::Command::Hold {
            holder: apps::archive_holder(&app, digest),
            digest,
            size,
            quota: None,
        }),
        Report::SourceDetected { step, detection } => Command::Instances(instances::Command::Detect {
            fence: fence(step),
            detection,
        }),
        Report::SourceFetched { app, inputs } => Command::Builds(builds::Command::Queue { app, inputs }),
        Report::CommitRead {
            app,
            commit,
            author,
            subject,
        } => {
            if system::gate(view)?.feature_level < builds::COMMITS_FEATURE_LEVEL
                || builds::commit(view, &app, &commit)?.is_some()
            {
                return Ok(Vec::new());
            }
            Command::Builds(builds::Command::DescribeCommit {
                app,
                commit,
                author,
                subject,
            })
        }
        Report::BuildStarted { app, build: number } => {
            Command::Builds(builds::Command::Start { app, number, node })
        }
        Report::BuildFinished {
            app,
            build: number,
            attempt,
            failure,
        } => Command::Builds(builds::Command::Finish {
            app,
            number,
            node,
            attempt,
            failure,
        }),
        // Earlier feature levels have only `Create`.
        Report::ReleasePrepared {
            app,
            rollout,
            findings,
        } => Command::Releases(if findings == Findings::default() {
            releases::Command::Create { app, rollout }
        } else {
            releases::Command::CreateWith {
                app,
                rollout,
                findings,
            }
        }),
        // These are batched with the reports of other nodes.
        Report::Instances(_) => return Ok(Vec::new()),
        Report::InstanceUnhealthy { id, reason } => Command::Instances(instances::Command::ReportUnwell {
            app: id.app,
            ordinal: id.ordinal,
            reason,
        }),
        Report::InstanceRestarted { id } => Command::Instances(instances::Command::Fill {
            reason: format!(
                "instance {} was restarted while node {node} could not reach any server",
                id.ordinal
            ),
            replaces: Some(id.ordinal),
            app: id.app,
        }),
        Report::BuildHandedBack { step } => {
            Command::Instances(instances::Command::HandBack { fence: fence(step) })
        }
        Report::Note { id, text } => Command::Releases(releases::Command::Note {
            app: id.app,
            number: id.release,
            text,
        }),
        Report::DrainLingers { app, rollout } => {
            Command::Instances(instances::Command::Finish { app, rollout })
        }
        Report::JobFinished {
            app,
            run: number,
            failure,
        } => Command::Jobs(jobs::Command::Finish { app, number, failure }),
        Report::DataFound { app, store, path } => Command::AppData(data::Command::Found {
            app,
            store,
            node,
            path,
        }),
        Report::DataGone { app, store } => Command::AppData(data::Command::Gone { app, store }),
        Report::DataDirectories {
            app,
            store,
            directories,
        } => DirectoryCommand::Report {
            store,
            node,
            directories,
        }
        .on(&app),
        Report::BackupUnpacked {
            app,
            requested: since,
            id,
        } => DirectoryCommand::Unpacked { since, node, id }.on(&app),
        // The periodic cleanup is too slow for frequent backups.
        Report::BackupStarted { app } => return data::release_expired(view, &app),
        Report::PackStored { app, digest, size } => hold(view, &app, digest, size)?,
        Report::BackupTaken {
            app,
            requested: asked,
            is_dump: false,
            ..
        }
        | Report::BackupStored {
            app,
            requested: asked,
            layout: data::Layout::Incremental { .. },
            ..
        } if replication::working_group(view, &app)?.is_some() && !data::backups(view, &app)?.holds_app() => {
            let reason = "backup failed: this member of a replicated database is not running, and its files may be outdated or partly rewound; retry once it runs".to_owned();
            backups(app, BackupCommand::Fail { asked, reason })
        }
        Report::BackupStored {
            app,
            requested: asked,
            digest,
            size,
            archive_size,
            layout,
        } => {
            let is_dump = layout.is_base();
            let command = BackupCommand::Made {
                asked,
                digest,
                size: archive_size,
                is_dump,
            };
            Command::Batch(vec![
                hold(view, &app, digest, size)?,
                DirectoryCommand::AddBackup { command, layout }.on(&app),
            ])
        }
        Report::WalArchived {
            app,
            directory,
            batch,
            size,
        } => archive(
            view,
            app,
            (batch.digest, size),
            DirectoryCommand::ArchiveWal { directory, batch },
        )?,
        Report::SegmentsArchived {
            app,
            directory,
            batch,
            segments,
            size,
        } => {
            let extend = ArchiveCommand::Extend {
                directory,
                batch,
                segments,
            };
            archive(view, app, (batch.digest, size), DirectoryCommand::Archive(extend))?
        }
        Report::BehindArchive { app } => match replication::group_of(view, &app)? {
            Some((id, _)) => replication::Command::ReportBehind { member: app }.on(&id),
            None => ArchiveCommand::ReportBehind.on(&app),
        },
        Report::Replayed { app, notes } => ArchiveCommand::ReportRecovery { notes }.on(&app),
        Report::BackupTaken {
            app,
            requested: asked,
            digest,
            size,
            is_dump,
        } => {
            let made = BackupCommand::Made {
                asked,
                digest,
                size,
                is_dump,
            };
            Command::Batch(vec![hold(view, &app, digest, size)?, backups(app, made)])
        }
        Report::BackupRestored {
            app,
            requested: since,
            store,
            path,
        } => backups(
            app,
            BackupCommand::Loaded {
                since,
                store,
                node,
                path,
            },
        ),
        Report::DataTaskFailed {
            app,
            requested: asked,
            reason,
        } => backups(app, BackupCommand::Fail { asked, reason }),
    };
    Ok(vec![command])
}

/// The service app holds the archive of all members.
fn archive(
    view: &dyn View,
    member: Name,
    (digest, size): (files::Digest, u64),
    command: DirectoryCommand,
) -> Result<Command, Fault> {
    let app = replication::group_of(view, &member)?.map_or(member, |(_, group)| group.service().clone());
    Ok(Command::Batch(vec![
        hold(view, &app, digest, size)?,
        command.on(&app),
    ]))
}

fn hold(view: &dyn View, app: &Name, digest: files::Digest, size: u64) -> Result<Command, Fault> {
    Ok(Command::Files(files::Command::Hold {
        holder: data::holder(app, digest),
        digest,
        size,
        quota: files_quota(view)?,
    }))
}
