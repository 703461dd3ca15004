//! `/v1/recovery`: restore drills, and the work that a restore has paused.

use crate::convert::{ConvertFrom, time};
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::problem::{Coded, FIELD_INVALID, Problem, codes};
use crate::server::request::{Call, Fresh, Json, Params};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::recovery::{PausedWork, Recovery, Selection, Status};
use crate::wire::system::SystemEvent;
use onward_node::alarms::ServerAlarm;
use onward_statemachine::recovery::{self, Cause, Command, Event, Work, advances};
use onward_statemachine::{
    Actor, Command as AnyCommand, Fault, Reply, Revision, View, apply, objects, system,
};
use std::collections::BTreeSet;

codes!(recovery::Refusal {
    /// The cluster is not a restore drill.
    NoDrill => 409 "recovery_no_drill",
    /// No work with this ID is paused.
    NotPaused => 404 "recovery_not_paused",
    /// The cluster is a restore drill, which does not act on the site.
    Drill => 409 "recovery_drill",
    /// The cluster is a restore drill, which withholds the credentials of external add-ons.
    Withheld => 409 "recovery_credentials_withheld",
});

endpoints! {
    tag "cluster";

    /// Get the last restore or forced activation, and the work that is paused
    RECOVERY_GET => get,
        Only(Read, Cluster), query<Read>, answer<Status>;

    /// End a restore drill, so that the cluster acts on the site
    RECOVERY_END_DRILL => end_drill,
        Only(Write, Cluster), writes, done;

    /// Resume work that a restore has paused
    RECOVERY_RESUME => resume,
        Only(Write, Cluster), writes, body<Selection>, done;

    /// Cancel work that a restore has paused
    RECOVERY_CANCEL => cancel,
        Only(Write, Cluster), writes, body<Selection>, done;
}

async fn get(app: App, Params(Read { fresh }): Params<Read>) -> Answer {
    let status = app.read(fresh, |view| {
        Ok(Status {
            last: recovery::last(view)?.map(Recovery::convert_from),
            drill: recovery::is_drill(view)?,
            paused: Vec::from_iter(recovery::paused(view)?.into_iter().map(PausedWork::convert_from)),
        })
    });
    status.await?.answer()
}

async fn end_drill(app: App, call: Call) -> Answer {
    advance_numbers(&app, &call.actor).await?;
    app.propose(call, AnyCommand::Recovery(Command::EndDrill))
        .await?
        .answer()
}

/// Another copy may have been restored and used since the drill began. This overtakes its numbers, and can be repeated.
async fn advance_numbers(app: &App, actor: &Actor) -> Result<(), Problem> {
    let found = app.read(Fresh::default(), |view| {
        let Some(drill) = recovery::last(view)?.filter(|last| last.drill.is_some()) else {
            return Ok((Vec::new(), Vec::new()));
        };
        let now = system::clock(view)?.now.max(app.dependencies.proposer.now());
        let lag = drill.serial_lag(now);
        let mut commands = advances::serials(view, Revision(u64::MAX), |serial| serial.wrapping_add(lag))?;
        commands.extend(advances::etcd_revision(view, now)?);
        Ok((commands, objects::storages(view, None, usize::MAX)?.items))
    });
    let (commands, storages) = found.await?.value;
    let propose = |command| {
        let call = Call {
            command_id: None,
            actor: actor.clone(),
        };
        app.propose(call, command)
    };
    for batch in commands.chunks(apply::BATCH_COMMANDS_MAX) {
        propose(AnyCommand::Batch(batch.to_vec())).await?;
    }
    let node = app.dependencies.cluster.status().node;
    for (storage, _) in storages {
        let vote = advances::empty_transaction(storage, node, "the restore drill ended");
        let reply = match propose(vote).await {
            // Such a storage has no clients yet.
            Err(problem) if problem.0.code == objects::Refusal::Importing.code().code => continue,
            voted => voted?.reply,
        };
        if let Reply::Objects(objects::Reply::Voted { transaction, .. }) = reply {
            let finish = objects::Command::Finish { storage, transaction };
            propose(AnyCommand::Objects(finish)).await?;
        }
    }
    Ok(())
}

async fn resume(app: App, call: Call, Json(selection): Json<Selection>) -> Answer {
    let resume = |id| Command::Resume { id };
    decide(app, call, selection, resume, |_, work| Ok(work.resumption())).await
}

async fn cancel(app: App, call: Call, Json(selection): Json<Selection>) -> Answer {
    let cancel = |id| Command::Cancel { id };
    decide(app, call, selection, cancel, |view, work| work.cancellation(view)).await
}

/// Proposes a decision for each selected work, followed by the command that the work's own area needs for it.
async fn decide(
    app: App,
    call: Call,
    Selection { ids }: Selection,
    decision: fn(String) -> Command,
    consequence: fn(&dyn View, &Work) -> Result<Option<AnyCommand>, Fault>,
) -> Answer {
    let ids = BTreeSet::from_iter(ids);
    if !(1..=Selection::IDS_MAX).contains(&ids.len()) {
        return Err(FIELD_INVALID.because(format!(
            "`ids` must have 1 to {} items (got {})",
            Selection::IDS_MAX,
            ids.len()
        )));
    }
    let commands = app.read(Fresh::default(), |view| {
        let mut commands = Vec::from_iter(ids.iter().map(|id| AnyCommand::Recovery(decision(id.clone()))));
        for work in recovery::paused(view)? {
            if ids.contains(&work.id()) {
                commands.extend(consequence(view, &work)?);
            }
        }
        Ok(commands)
    });
    let batch = AnyCommand::Batch(commands.await?.value);
    app.propose_made(call, batch, |_| true).await?.answer()
}

/// The alarms about a drill and about paused work.
pub(crate) fn alarms(view: &dyn View) -> Result<Vec<ServerAlarm>, Fault> {
    let drill = recovery::is_drill(view)?.then_some(ServerAlarm::Drill {});
    let count = recovery::paused(view)?.len();
    Ok(drill
        .into_iter()
        .chain((count > 0).then_some(ServerAlarm::WorkPaused { count }))
        .collect())
}

impl AffectedObjects for Event {
    fn affected_objects(&self, _found: &mut BTreeSet<Subject>) {}
}

impl ConvertFrom<recovery::Recovery> for Recovery {
    fn convert_from(recovery: recovery::Recovery) -> Self {
        let cause = match recovery.cause {
            Cause::Restore => "restore",
            Cause::ForcedActivation => "forced_activation",
        };
        Recovery {
            cause: cause.to_owned(),
            at: time(recovery.at),
            from_revision: recovery.shared.0,
            continued_at_revision: recovery.revision.0,
        }
    }
}

impl ConvertFrom<Work> for PausedWork {
    fn convert_from(work: Work) -> Self {
        PausedWork {
            id: work.id(),
            description: work.to_string(),
        }
    }
}

impl ConvertFrom<Event> for SystemEvent {
    fn convert_from(event: Event) -> Self {
        match event {
            Event::Began { recovery } => SystemEvent::Recovered {
                cause: Recovery::convert_from(recovery).cause,
                after: recovery.shared.0,
                drill: recovery.drill.is_some(),
            },
            Event::DrillEnded => SystemEvent::DrillEnded,
            Event::Paused { work } => SystemEvent::WorkPaused { id: work.id() },
            Event::Resumed { work } => SystemEvent::WorkResumed { id: work.id() },
            Event::Cancelled { work } => SystemEvent::WorkCancelled { id: work.id() },
        }
    }
}
