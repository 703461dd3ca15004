//! The end of a run: the faults stop, and the operator does what the alarms advise until the site is in order.

use super::{Call, Done, Operator, apps, data, nodes};
use crate::checks::Check;
use crate::checks::settled::owner_of;
use crate::plan::Target;
use crate::site::{LOST_AFTER, State};
use crate::workloads::{self, TEAM, Workload};
use onward_node::alarms::AppAlarm;
use onward_statemachine::deployments::apps::{self as declarations, Name};
use onward_statemachine::deployments::data::{self as app_data, Problem};
use onward_statemachine::deployments::{addons, agents, instances};
use onward_statemachine::{Command, recovery, teams};
use serde_json::json;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ROUND: Duration = Duration::from_secs(3);
/// Enough for a database member to be given up and cloned again, several times over.
const ROUNDS_MAX: usize = 200;
/// How long a failover gets, including one retry.
const FAILOVER_TIME: Duration = Duration::from_secs(100);
/// How often an operation may fail while no fault strikes and nobody asks for it.
const FAILURES_MAX: u32 = 3;

pub async fn settle(operator: &Rc<Operator>) {
    let call = operator.call(Target::Site, 0);
    {
        let mut state = call.site.lock();
        state.note(|| "the faults stop".to_owned());
        state.hosts.iter_mut().for_each(|host| host.troubles.clear());
        state.ledgers.values_mut().for_each(|ledger| ledger.failures = 0);
        state
            .trashed
            .values_mut()
            .for_each(|(_, ledger)| ledger.failures = 0);
        state.reconnect();
    }
    await_failovers(&call).await;
    for round in 0..=ROUNDS_MAX {
        let since = Instant::now();
        let call = operator.call(Target::Site, round);
        repair_site(&call).await;
        sleep(ROUND).await;
        if is_over(&mut call.site.lock(), since, round == ROUNDS_MAX) {
            return;
        }
        let alarms = call.site.lock().alarms();
        // An operator does not react to an alarm within seconds.
        if round % 3 == 2 {
            for (app, alarm) in alarms {
                call.site.lock().note(|| format!("the operator reads: {alarm}"));
                follow(&operator.call(Target::Site, round / 3), &app, alarm).await;
            }
        }
    }
}

/// Whether the site is in order, or a check has failed. In the last round, anything unfinished is a failure.
fn is_over(state: &mut State, since: Instant, is_last_round: bool) -> bool {
    let mut unfinished = state.unfinished(since);
    unfinished.retain(|(app, _)| !state.is_excused(Check::Progress, app.as_ref()));
    if is_last_round && !unfinished.is_empty() {
        let text = Vec::from_iter(unfinished.iter().map(|(_, text)| text.as_str())).join("; ");
        let check = if text.starts_with("orphan") {
            Check::Orphans
        } else {
            Check::Progress
        };
        state.violate(check, None, text);
    }
    unfinished.is_empty() || state.violation.is_some()
}

/// Gives the apps that have lost their machines the time to recover without an operator.
async fn await_failovers(call: &Call) {
    let deadline = Instant::now() + FAILOVER_TIME;
    while Instant::now() < deadline {
        sleep(LOST_AFTER / 2).await;
        let mut state = call.site.lock();
        state.check_status();
        let retried = state
            .ledgers
            .iter()
            .find(|(_, it)| it.failures > FAILURES_MAX)
            .map(|(app, _)| app.clone());
        if let Some(app) = retried {
            return state.violate(
                Check::Progress,
                Some(&app),
                format!("an operation on the data of `{app}` fails again and again"),
            );
        }
        let is_awaited = |(app, data): &(Name, app_data::Data)| {
            let is_lost = state
                .host_of(data.node)
                .is_some_and(|host| state.hosts[host].is_lost);
            let fails_over = state
                .read(|view| declarations::get(view, app))
                .is_some_and(|it| it.running && it.spec.backup.failover);
            fails_over && (is_lost || state.ledgers.get(app).is_some_and(|it| it.failures > 0))
        };
        if !state.read(app_data::list).iter().any(is_awaited) {
            return;
        }
    }
}

/// Brings all nodes back into service, and lets everything run.
async fn repair_site(call: &Call) -> Done {
    nodes::upgrade_agents(call).await;
    call.site.lock().join_all();
    let lost = Vec::from_iter({
        let state = call.site.lock();
        let servers = state.cluster.voters.union(&state.cluster.observers).copied();
        let all = Vec::from_iter(servers.chain(state.read(agents::list).into_keys()));
        Vec::from_iter(
            all.into_iter()
                .filter(|node| state.host_of(*node).is_none_or(|host| state.hosts[host].is_lost)),
        )
    });
    for node in lost {
        nodes::remove(call, node, true).await?;
    }
    call.site
        .lock()
        .hosts
        .iter_mut()
        .for_each(|host| host.is_lost = false);
    nodes::resume(call).await;
    if call.site.read(recovery::is_drill) {
        call.api.post("recovery/end-drill").await;
    }
    for work in call.site.read(recovery::paused) {
        call.api
            .send("recovery/resume", json!({"ids": [work.id()]}))
            .await;
    }
    if call
        .site
        .read(|view| Ok(teams::suspension(view, TEAM)?.is_some() && !teams::is_deleting(view, TEAM)?))
    {
        super::teams::resume_team(call).await;
    }
    if call.choice > 20 && call.site.read(|view| teams::is_deleting(view, TEAM)) {
        abandon_copies(call).await;
    }
    for (app, row) in call
        .site
        .read(|view| declarations::list(view, None, usize::MAX))
        .items
    {
        let serving = call
            .site
            .read(|view| instances::serving(view, &app))
            .unwrap_or_default();
        if !row.running && !row.deleting {
            call.api.post(&format!("apps/{app}/start")).await;
        } else if serving.release.is_none() && serving.rollout.is_none() && !row.deleting {
            deploy(call, &app).await;
        }
    }
    Some(())
}

async fn deploy(call: &Call, app: &Name) -> Done {
    if call.site.read(|view| addons::served_by(view, app)).is_some() {
        return repair_addon(call).await;
    }
    let owner = call.site.read(|view| declarations::data_owner(view, app));
    let workload = Workload::ALL.into_iter().find(|it| it.app() == owner)?;
    if workload == Workload::Preview {
        apps::deploy(&call.operator.call(Target::Workload(Workload::Wiki), 0)).await;
    }
    apps::deploy(&call.operator.call(Target::Workload(workload), 0)).await
}

async fn repair_addon(call: &Call) -> Done {
    if call
        .site
        .read(|view| declarations::get(view, &Workload::Shop.app()))
        .is_none()
    {
        apps::deploy(&call.operator.call(Target::Workload(Workload::Shop), 0)).await;
    }
    call.api
        .propose(Command::Addons(addons::Command::Add {
            id: workloads::database(),
        }))
        .await
}

/// Tries the default, then each backup, and in the end gives the data up.
async fn restore(call: &Call, app: &Name) -> Done {
    let listed = data::backups(call, app).await?;
    let path = format!("apps/{app}/data/restore");
    match call.pick(0..listed.backups.len() + 2)? {
        _ if listed.restoring.is_some() => None,
        0 if !listed.backups.is_empty() => call.api.post(&path).await,
        number @ 1.. if number <= listed.backups.len() => {
            call.api
                .send(&path, json!({"backup": listed.backups[number - 1].backup}))
                .await
        }
        _ => call.api.delete(&format!("apps/{app}/data")).await,
    }
}

/// Whether `onward app failures` tells the operator to restore the data, or to start without it.
fn advises_restore(call: &Call, app: &Name) -> bool {
    let reason = call.site.read(|view| {
        let last = instances::serving(view, app)?.unwrap_or_default().last_rollout;
        Ok(instances::rollout(view, app, last)?.and_then(|it| it.reason))
    });
    let advice = [
        "restore the backup again",
        "--without-data",
        "the archived log has a gap",
    ];
    call.choice > 8 && reason.is_some_and(|it| advice.iter().any(|words| it.contains(words)))
}

/// A stalled deletion of a team asks the operator to give up the data that no node is going to delete.
async fn abandon_copies(call: &Call) -> Done {
    let mut rows = BTreeMap::from_iter(call.site.read(app_data::all_directories));
    for (app, _) in call.site.read(app_data::list) {
        rows.entry(app).or_default();
    }
    for (app, row) in rows {
        let is_lost = |copy: &&app_data::Directory| call.site.lock().host_of(copy.node).is_none();
        for copy in row.copies.iter().filter(is_lost) {
            call.api
                .delete(&format!("apps/{app}/data/copies/{}", copy.id()))
                .await;
        }
        // An agent of 0.2.0 has never reported the directory that its reinstalled machine lacks.
        let home = call
            .site
            .read(|view| app_data::get(view, &app))
            .filter(|_| row.current.is_none());
        if let Some(home) = home {
            nodes::remove(call, home.node, true).await;
        }
    }
    Some(())
}

async fn follow(call: &Call, app: &Name, alarm: AppAlarm) -> Done {
    let owner = call.site.read(|view| owner_of(view, app));
    let acknowledge = async || call.api.post(&format!("apps/{app}/data/acknowledge")).await;
    let back_up = async || call.api.post(&format!("apps/{app}/backups")).await;
    match alarm {
        AppAlarm::DirectoryUnusable {
            problem: Problem::Superseded,
            ..
        } if call.choice % 4 != 3 => {
            let copy = call.pick(data::spare_copies(call, app).await?)?;
            call.api.post(&format!("apps/{app}/data/copies/{copy}/use")).await
        }
        AppAlarm::DataUnavailable { .. } | AppAlarm::DirectoryUnusable { .. } => restore(call, app).await,
        AppAlarm::MemberUnavailable { .. }
        | AppAlarm::ReplicasMissing {
            accepts_writes: false,
            ..
        } => {
            // The members get a minute to elect a primary.
            (call.choice > 6).then_some(())?;
            match data::promote(call).await {
                None => restore(call, &owner?).await,
                done => done,
            }
        }
        AppAlarm::RetiredMember { member, .. } => {
            let listed: onward_api::wire::app_data::Copies =
                call.api.get(&format!("apps/{member}/data/copies")).await?;
            call.api
                .delete(&format!(
                    "apps/{member}/data/copies/{}",
                    listed.copies.first()?.copy
                ))
                .await
        }
        AppAlarm::StartedWithoutData { .. }
        | AppAlarm::DirectoryEmptied { .. }
        | AppAlarm::DataLost { .. }
        | AppAlarm::ArchiveGap { .. }
        | AppAlarm::UnexpectedCopy { .. }
        | AppAlarm::UnknownMember { .. } => acknowledge().await,
        AppAlarm::BackupFailed { .. } if call.choice.is_multiple_of(2) => acknowledge().await,
        AppAlarm::BackupFailed { .. }
        | AppAlarm::NotRecoverable { .. }
        | AppAlarm::ArchiveInterrupted { .. } => back_up().await,
        AppAlarm::BehindArchive { .. } if call.choice % 4 == 3 => {
            let current = call.site.read(|view| app_data::directories(view, app)).current?;
            call.api
                .post(&format!("apps/{app}/data/copies/{}/use", current.id))
                .await
        }
        AppAlarm::BehindArchive { .. } => {
            call.api
                .send(&format!("apps/{app}/data/recover"), json!({}))
                .await
        }
        AppAlarm::ArchiveShortened { .. } => data::set_budget(call, app, u64::MAX).await,
        AppAlarm::BackupUnrestorable { .. } if call.choice.is_multiple_of(2) => back_up().await,
        AppAlarm::BackupUnrestorable { .. } => {
            data::verify(&call.operator.call(Target::Workload(Workload::Shop), 0)).await
        }
        AppAlarm::DataOnObserver { .. } => {
            let node = call.pick(Vec::from_iter(call.site.read(agents::list).into_keys()))?;
            call.api
                .send(&format!("apps/{app}/data/move"), json!({"node": node.0}))
                .await
        }
        AppAlarm::NeverServed { .. } | AppAlarm::Down { .. } if advises_restore(call, app) => {
            restore(call, &owner?).await
        }
        AppAlarm::Pending { reason, .. } if reason.contains("run `onward deploy") => deploy(call, app).await,
        AppAlarm::AddonFailed { .. } => repair_addon(call).await,
        AppAlarm::DeployFailed { .. }
            if call.choice > 8 && call.site.read(|view| addons::served_by(view, app)).is_some() =>
        {
            call.api
                .propose(Command::Instances(instances::Command::Deploy {
                    app: app.clone(),
                    reference: None,
                }))
                .await
        }
        AppAlarm::DeployFailed { .. } | AppAlarm::NeverServed { .. } | AppAlarm::Down { .. }
            if call.choice.is_multiple_of(3) =>
        {
            deploy(call, app).await
        }
        _ => None,
    }
}
