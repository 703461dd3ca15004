//! Suspends teams at their end dates, and deletes teams with everything that they own.

use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{self, Absence, DirectoryCommand, Order};
use onward_statemachine::deployments::{addons, agents};
use onward_statemachine::teams::{self, Object, Owned, Owners};
use onward_statemachine::{
    Command, Fault, Millis, NodeId, Outcome, View, access, alarms, files, log_drains, secrets,
};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a deletion may take before it raises an alarm.
const DELETION_MS: u64 = 30_000;

pub(crate) struct TeamLifeCycle;

/// The next commands of a deletion, and what else it waits for.
#[derive(Default)]
struct Steps {
    commands: Vec<(Option<Object>, Command)>,
    obstacles: Vec<String>,
}

impl Applier for TeamLifeCycle {
    const NAME: &'static str = "team life cycle";
    const ACTOR: &'static str = crate::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);
    const PROPOSE_DEADLINE: Duration = crate::PROPOSE_DEADLINE;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let now = pass.now();
        for name in pass.read(|view| ended(view, now)) {
            pass.propose(Command::Teams(teams::Command::Suspend { name }))
                .await?;
        }
        let servers = BTreeSet::from_iter(pass.status.servers().map(|member| member.id));
        let deletions = pass.read(teams::deletions);
        let mut alarms = Vec::new();
        for (team, _) in &deletions {
            let Steps {
                commands,
                mut obstacles,
            } = pass.read(|view| next_steps(view, team, &servers));
            for (object, command) in commands {
                // An operator may resume the team, or move an object out of it, at any moment.
                let name = team.clone();
                let batch = Command::Batch(vec![
                    Command::Teams(teams::Command::ExpectDeletion { name, object }),
                    command,
                ]);
                // A refusal would be logged again in every pass.
                let refusal = match pass.read(|view| rehearse(view, now, &batch)) {
                    None => match pass.propose(batch).await? {
                        Outcome::Refused { refusal, .. } => Some(refusal),
                        Outcome::Accepted { .. } => None,
                    },
                    refusal => refusal,
                };
                obstacles.extend(refusal.map(|refusal| match refusal {
                    onward_statemachine::Refusal::Batch { refusal, .. } => refusal.to_string(),
                    other => other.to_string(),
                }));
            }
            let since = pass
                .read(|view| teams::suspension(view, team))
                .map(|it| it.changed_at);
            if since.is_some_and(|since| pass.now().since(since) > DELETION_MS) {
                let (team, reason) = (team.clone(), obstacles.into_iter().next());
                alarms.extend(reason.map(|reason| SiteAlarm::TeamDeletionStalled { team, reason }));
            }
        }
        pass.set_alarms(alarms);
        Ok(Next::new(if deletions.is_empty() {
            "waiting"
        } else {
            "deleting teams"
        }))
    }
}

fn rehearse(
    view: &dyn View,
    now: Millis,
    command: &Command,
) -> Result<Option<onward_statemachine::Refusal>, Fault> {
    let actor = onward_statemachine::Actor::new(crate::ACTOR);
    match onward_statemachine::apply::rehearse(view, now, &actor, command) {
        Ok(_) => Ok(None),
        Err(onward_statemachine::Stop::Refuse(refusal)) => Ok(Some(refusal)),
        Err(onward_statemachine::Stop::Fault(fault)) => Err(fault),
    }
}

/// The teams that are active after their end date.
fn ended(view: &dyn View, now: Millis) -> Result<Vec<String>, Fault> {
    let mut ended = Vec::new();
    for (team, terms) in teams::all_terms(view)? {
        if terms.ends_at.is_some_and(|end| end <= now) && teams::suspension(view, &team)?.is_none() {
            ended.push(team);
        }
    }
    Ok(ended)
}

/// Apps go first, because they refer to secrets and files. Tokens go last, so that a canceled deletion leaves the members in place.
fn next_steps(view: &dyn View, team: &str, servers: &BTreeSet<NodeId>) -> Result<Steps, Fault> {
    let mut steps = Steps::default();
    if !teams::is_deleting(view, team)? {
        return Ok(steps);
    }
    let objects = Owners::read(view)?.of_team(team);
    let apps = || objects.iter().filter(|it| it.kind == Owned::App);
    // After a restore, a server that has not joined again looks removed, but its machine still has the data.
    for app in apps().map(|it| Name(it.name.clone())) {
        let row = data::directories(view, &app)?;
        for copy in row
            .copies
            .iter()
            .filter(|_| row.absence == Some(Absence::NotRejoined))
        {
            if has_left(view, servers, copy.node)? {
                steps.obstacles.push(format!(
                    "node {} has data of app `{app}`, and has not joined since the cluster was restored; let it join. If its machine \
                     is lost, delete the app or its add-on, and then the data with `onward app data delete`",
                    copy.node
                ));
            }
        }
    }
    if !steps.obstacles.is_empty() {
        return Ok(steps);
    }
    for object in apps() {
        delete_app(view, object, servers, &mut steps)?;
    }
    if !steps.commands.is_empty() || !steps.obstacles.is_empty() {
        return Ok(steps);
    }
    for object in objects {
        let name = object.name.clone();
        let command = match object.kind {
            Owned::App => continue,
            Owned::Secret => Command::Secrets(secrets::Command::Remove { name }),
            Owned::File => Command::Files(files::Command::Remove { name, expect: None }),
        };
        if teams::object_exists(view, &object)? {
            steps.commands.push((Some(object), command));
        }
    }
    if steps.commands.is_empty() {
        steps.commands.extend(
            delete_team(view, team)?
                .into_iter()
                .map(|command| (None, command)),
        );
    }
    Ok(steps)
}

fn has_left(view: &dyn View, servers: &BTreeSet<NodeId>, node: NodeId) -> Result<bool, Fault> {
    Ok(!servers.contains(&node) && agents::get(view, node)?.is_none())
}

fn delete_app(
    view: &dyn View,
    object: &Object,
    servers: &BTreeSet<NodeId>,
    steps: &mut Steps,
) -> Result<(), Fault> {
    let app = Name(object.name.clone());
    let mut commands = Vec::new();
    for (id, _) in addons::of_app(view, &app)?
        .into_iter()
        .filter(|(_, row)| !row.is_removing())
    {
        commands.push(Command::Addons(addons::Command::Remove { id, abandon: false }));
    }
    if teams::object_exists(view, object)? {
        // Environments and the services of add-ons are deleted with their owners.
        let is_derived = addons::served_by(view, &app)?.is_some();
        if let Some(row) = apps::get(view, &app)?.filter(|row| !row.deleting && !is_derived)
            && row
                .spec
                .delivery
                .parent
                .is_none_or(|parent| parent.branch.is_some())
        {
            commands.push(Command::Apps(apps::Command::DeleteLastCopy {
                name: app.clone(),
                expect: None,
            }));
        }
        steps
            .obstacles
            .push(format!("app `{app}` or one of its add-ons still exists"));
    } else {
        let mut is_waiting = false;
        let directories = data::directories(view, &app)?;
        for copy in &directories.copies {
            // A copy on a removed node stays on record. That blocks the name, and deletes the copy if the machine joins again.
            if copy.order != Some(Order::Delete) {
                let id = copy.id();
                commands.push(DirectoryCommand::Delete { id, has_left: false }.on(&app));
            } else if has_left(view, servers, copy.node)? {
                continue;
            }
            is_waiting = true;
            steps.obstacles.push(format!(
                "node {} has yet to delete data of app `{app}`; if that node is down, start it or remove it",
                copy.node
            ));
        }
        // Onward does not delete volume claims. Their record blocks the name, so that no other team mounts them.
        if !is_waiting
            && let Some(data) = data::get(view, &app)?
            && agents::kubernetes::get(view, data.node)?.is_none()
        {
            // Until the node has reported the directory, it cannot be told to delete it.
            if directories.current.is_none() && !has_left(view, servers, data.node)? {
                steps.obstacles.push(format!(
                    "node {} has yet to report the data of app `{app}`; start, upgrade or remove that node",
                    data.node
                ));
            } else {
                commands.push(Command::AppData(data::Command::GiveUp { app: app.clone() }));
            }
        }
        let holders = teams::holders_of(view, &app)?.into_iter();
        commands.extend(holders.map(|holder| Command::Files(files::Command::Release { holder })));
    }
    steps.commands.extend(
        commands
            .into_iter()
            .map(|command| (Some(object.clone()), command)),
    );
    Ok(())
}

fn delete_team(view: &dyn View, team: &str) -> Result<Vec<Command>, Fault> {
    let mut commands = Vec::new();
    for spec in alarms::channels(view)?.into_iter().map(|channel| channel.spec) {
        if spec.team.as_deref() == Some(team) {
            commands.push(Command::Alarms(alarms::Command::DeleteChannel {
                name: spec.name,
            }));
        }
    }
    for spec in log_drains::list(view)?.into_iter().map(|drain| drain.spec) {
        if spec.team.as_deref() == Some(team) {
            commands.push(Command::LogDrains(log_drains::Command::Delete {
                name: spec.name,
            }));
        }
    }
    let is_own = |role: &String| access::team_of_role(role).is_some_and(|(own, _)| own == team);
    for (name, roles) in access::session_roles(view)? {
        if !roles.is_empty() && roles.iter().all(is_own) {
            commands.push(Command::Access(access::Command::RevokeToken { name }));
        }
    }
    for (name, token) in access::tokens_of_team(view, team)? {
        if token.roles.iter().all(is_own) {
            commands.push(Command::Access(access::Command::RevokeToken { name }));
            continue;
        }
        for role in token.roles.into_iter().filter(is_own) {
            commands.push(Command::Access(access::Command::RevokeRole {
                name: name.clone(),
                role,
            }));
        }
    }
    commands.push(Command::Teams(teams::Command::Delete {
        name: team.to_owned(),
    }));
    Ok(commands)
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::testing::SingleNode;

    #[tokio::test]
    async fn data_on_a_removed_node_does_not_pass_to_the_next_owner_of_the_name() {
        let node = SingleNode::newest();
        node.accept_json(r#"{"Teams": {"Set": {"name": "red", "quota": {}}}}"#);
        node.accept_json(
            r#"{"Teams": {"Assign": {"team": "red", "objects": [{"kind": "App", "name": "notes"}]}}}"#,
        );
        let app = Name("notes".to_owned());
        let observed = data::Observation {
            identity: data::Identity {
                id: uuid::Uuid::max(),
                generation: 1,
            },
            path: "/srv/notes".to_owned(),
            kind: data::Kind::InPlace,
            is_empty: false,
            usage: None,
        };
        let report = |id| DirectoryCommand::Report {
            store: uuid::Uuid::max(),
            node: NodeId(id),
            directories: vec![observed.clone()],
        };
        node.accept(report(1001).on(&app));
        node.accept_json(r#"{"Teams": {"Purge": {"name": "red"}}}"#);
        for _ in 0..3 {
            node.run_once(&mut TeamLifeCycle).await.expect("a pass");
        }
        assert!(!node.read(|view| teams::exists(view, "red")));
        let object = Object {
            kind: Owned::App,
            name: app.0.clone(),
        };
        assert!(!node.read(|view| teams::is_free(view, &object)));

        node.accept(report(1002).on(&app));
        let copies = node.read(|view| data::directories(view, &app)).copies;
        assert_eq!(
            Vec::from_iter(copies.iter().map(|copy| copy.order)),
            [Some(Order::Delete)]
        );
    }
}
