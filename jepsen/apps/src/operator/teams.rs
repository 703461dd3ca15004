//! Creates, suspends and deletes the team, and lets it claim the names of deleted apps.

use super::{Call, Done, apps};
use crate::cluster::log::Author;
use crate::workloads::{TEAM, Workload};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data;
use onward_statemachine::teams::{self, Object, Owned};
use onward_statemachine::{Actor, Command, Outcome};
use std::collections::BTreeSet;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A team waits for 20 seconds until a name is free.
const POLLS: u32 = 40;

fn creation() -> Command {
    Command::Teams(teams::Command::Set {
        name: TEAM.to_owned(),
        quota: teams::Quota::default(),
        expect: None,
    })
}

fn assignment(objects: BTreeSet<Object>) -> Command {
    Command::Teams(teams::Command::Assign {
        team: TEAM.to_owned(),
        objects,
    })
}

pub async fn create_team(call: &Call) -> Done {
    call.api.propose(creation()).await?;
    let objects = [Workload::Notes, Workload::Shop].map(|it| Object::new(Owned::App, it.name()));
    call.api.propose(assignment(objects.into())).await
}

pub async fn suspend_team(call: &Call) -> Done {
    call.api
        .propose(Command::Teams(teams::Command::Suspend {
            name: TEAM.to_owned(),
        }))
        .await
}

pub async fn resume_team(call: &Call) -> Done {
    call.api.delete(&format!("teams/{TEAM}/suspension")).await
}

pub async fn purge_team(call: &Call) -> Done {
    call.api.post(&format!("teams/{TEAM}/purge")).await
}

/// The owner of an app deletes it with its data, and the team deploys an app of its own under that name. If the team was the
/// owner, a new team of the same name does.
pub async fn reuse_name(call: &Call) -> Done {
    let workload = call.workload().filter(|it| *it != Workload::Preview)?;
    let app = workload.app();
    if call.site.read(|view| teams::team_of(view, &app)) == TEAM {
        purge_team(call).await;
    } else {
        apps::delete_last_copy(call).await;
    }
    for _ in 0..POLLS {
        if claim(call, workload) {
            return apps::deploy(call).await;
        }
        delete_data(call, &app).await;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    None
}

async fn delete_data(call: &Call, app: &Name) {
    let (exists, row) = call.site.read(|view| {
        let exists = teams::object_exists(view, &Object::new(Owned::App, &app.0))?;
        Ok((exists, data::directories(view, app)?))
    });
    let is_due = |copy: &&data::Directory| !exists && copy.order != Some(data::Order::Delete);
    for copy in row.copies.iter().filter(is_due) {
        call.api
            .delete(&format!("apps/{app}/data/copies/{}", copy.id()))
            .await;
    }
}

/// Takes the names if they are free, in one revision, as the first request of a member does.
fn claim(call: &Call, workload: Workload) -> bool {
    let names = workload.declarations().into_iter();
    let objects = BTreeSet::from_iter(names.map(|(name, _)| Object::new(Owned::App, &name.0)));
    let mut state = call.site.lock();
    // The directories of an agent of 0.2.0 have no markers.
    let is_possible = state.cluster.leader.is_some()
        && state.hosts.iter().all(|host| !host.is_outdated)
        && state.read(|view| teams::suspension(view, TEAM)).is_none()
        && objects
            .iter()
            .all(|it| state.read(|view| teams::is_free(view, it)));
    if !is_possible {
        return false;
    }
    let batch = Command::Batch(vec![creation(), assignment(objects)]);
    let outcome = state.apply(Author::Operator, Actor::new("operator"), batch);
    matches!(outcome, Outcome::Accepted { .. })
}
