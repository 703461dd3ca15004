//! Plans the backups of an app's data, and their way back.

use super::placement::Placer;
use crate::state::App;
use onward_statemachine::deployments::data::BackupCommand;

/// How long a failover that has failed waits for its next try, in ms.
const AGAIN_MS: u64 = 60_000;

/// The leader's next decision.
pub(super) fn next(placer: &Placer<'_>, app: &App) -> Option<BackupCommand> {
    let observed = placer.observed;
    let home = app
        .data
        .as_ref()
        .map(|data| data.node)
        .filter(|node| observed.in_contact(*node));
    if let Some(asked) = app.backups.asked {
        let reason =
            "backup failed: the node that stores the app's data is unreachable, or the data no longer \
             exists"
                .to_owned();
        return home.is_none().then_some(BackupCommand::Fail { asked, reason });
    }
    let restore = |backup| {
        let node = Some(home.or_else(|| placer.one(app, &app.process(&app.next), None).nodes.pop())?);
        Some(BackupCommand::Restore { backup, node })
    };
    let failed = app.backups.failure.as_ref().map(|(at, _)| *at);
    match &app.backups.restoring {
        Some(restoring) if !restoring.node.is_some_and(|node| observed.in_contact(node)) => {
            restore(restoring.backup)
        }
        Some(restoring) => {
            let is_to_start = app.running
                && app.serving.release.is_some()
                && app.serving.active.is_empty()
                && !app.is_asleep();
            (restoring.is_loaded && !is_to_start).then_some(BackupCommand::Resumed)
        }
        None if home.is_none() => {
            let waits_ms = observed.now.since(app.data.as_ref()?.waiting_since?);
            let is_due = waits_ms >= observed.lost_after_ms
                && failed.is_none_or(|at| observed.now.since(at) >= AGAIN_MS);
            let may = app.running && app.backup.failover && !app.backups.kept.is_empty();
            restore(None).filter(|_| may && is_due)
        }
        None => {
            let every_ms = u64::from(app.backup.every_s?) * 1000;
            let last = app.backups.kept.last().map(|backup| backup.at).max(failed);
            let is_due = last.is_none_or(|at| observed.now.since(at) >= every_ms);
            // An app that sleeps gets one more backup, for what it wrote before.
            let slept_at = app
                .scaling
                .as_ref()
                .filter(|_| app.is_asleep() && app.live.is_empty())
                .map(|it| it.since);
            (is_due && (!app.serving.active.is_empty() || slept_at > last)).then_some(BackupCommand::Ask)
        }
    }
}
