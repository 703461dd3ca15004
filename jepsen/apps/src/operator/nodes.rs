//! Takes nodes in and out of service, and recovers the cluster.

use super::{Call, ClusterBackup, Done};
use crate::checks::ledger::Ledger;
use crate::cluster::membership::HOSTS;
use crate::host::Host;
use crate::site::{State, TICK};
use crate::writes::Writes;
use onward_api::wire::app_data::NodeData;
use onward_statemachine::deployments::{agents, data, nodes};
use onward_statemachine::{Command, NodeId};
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

/// Replacements add hosts.
const HOSTS_MAX: usize = HOSTS + 2;
const HANDOVER_PAUSE: Duration = Duration::from_secs(60);

fn node(call: &Call) -> Option<NodeId> {
    let host = call.host()?;
    call.site.lock().hosts[host].node
}

pub async fn drain(call: &Call) -> Done {
    call.api
        .propose(Command::Nodes(nodes::Command::Drain { node: node(call)? }))
        .await
}

/// One in four also removes an agent, and one in three is canceled. The client does not wait.
pub async fn evacuate(call: &Call) -> Done {
    let node = node(call)?;
    let is_agent = call.site.read(|view| agents::get(view, node)).is_some();
    let removes = is_agent && call.choice % 4 == 3;
    let path = format!("nodes/{node}/evacuate?remove={removes}");
    let id = call.api.begin(&path, None).await?.operation?;
    if call.choice % 3 == 2 {
        call.site.sleep(0..=6000).await;
        call.api.post(&format!("operations/{id}/cancel")).await?;
    }
    Some(())
}

/// Resumes all drained nodes.
pub async fn resume(call: &Call) -> Done {
    for node in call.site.read(nodes::drained).into_keys() {
        call.api.delete(&format!("nodes/{node}/drain")).await?;
    }
    Some(())
}

pub(super) async fn remove(call: &Call, node: NodeId, leaves_data: bool) -> Done {
    let is_agent = call.site.read(|view| agents::get(view, node)).is_some();
    let path = if is_agent { "nodes" } else { "cluster/members" };
    let cluster = call.site.lock().cluster.id;
    // Data that arrives during the request is not noticed; see the known issues.
    let has_data = !call.site.lock().apps_at_home_on(node).is_empty();
    let removed = call
        .api
        .delete(&format!("{path}/{node}?leave_data={leaves_data}"))
        .await;
    let mut state = call.site.lock();
    // The response may have been lost.
    if is_agent && state.cluster.id == cluster && state.read(|view| agents::get(view, node)).is_none() {
        state.leave(node);
    }
    if removed.is_some() && !leaves_data && has_data {
        state.check_departure(node);
    }
    removed
}

/// One in four leaves the node's data behind.
pub async fn remove_node(call: &Call) -> Done {
    remove(call, node(call)?, call.choice.is_multiple_of(4)).await
}

/// An agent is reinstalled with an empty disk. A server is replaced by a new machine, some time after the invitation.
pub async fn replace_node(call: &Call) -> Done {
    let (host, old) = (call.host()?, node(call)?);
    let cluster = call.site.lock().cluster.id;
    if call.site.lock().hosts[host].is_agent {
        let mut state = call.site.lock();
        state.cluster.leader?;
        state.destroy(host);
        state.hosts[host].is_lost = false;
        state.join(host, Some(old));
        return Some(());
    }
    let listed: NodeData = call.api.get(&format!("nodes/{old}/data")).await?;
    listed.apps.is_empty().then_some(())?;
    call.site.sleep(0..=8000).await;
    {
        let mut state = call.site.lock();
        let is_possible = state.cluster.id == cluster
            && state.cluster.voters.contains(&old)
            && state.hosts.len() < HOSTS_MAX;
        state.cluster.leader.filter(|_| is_possible)?;
        state.hosts.push(Host::new(false));
        let new = state.hosts.len() - 1;
        state.join_as_voter(new);
    }
    let mut handover_at = Instant::now();
    loop {
        tokio::time::sleep(TICK).await;
        let mut state = call.site.lock();
        (state.cluster.id == cluster && state.cluster.voters.contains(&old)).then_some(())?;
        let responds = state.is_connected(host);
        if let Some(commands) = state.read(|view| data::handover(view, old)).filter(|_| responds) {
            if !commands.is_empty() && Instant::now() >= handover_at {
                handover_at = Instant::now() + HANDOVER_PAUSE;
                state.land_all(commands);
            }
            continue;
        }
        if state.remove_server(old).is_ok() {
            return responds.then(|| state.check_departure(old));
        }
    }
}

impl State {
    /// Lets the intact machines outside of the cluster join it, with their disks.
    pub(super) fn join_all(&mut self) {
        for host in 0..self.hosts.len() {
            if self.hosts[host].node.is_none() && !self.hosts[host].is_lost && self.cluster.leader.is_some() {
                self.join_again(host);
            }
        }
    }

    fn join_again(&mut self, host: usize) {
        let former = self.hosts[host].former_agent.take();
        let replaces = former.filter(|node| {
            self.host_of(*node).is_none() && self.read(|view| agents::get(view, *node)).is_some()
        });
        self.join(host, replaces);
    }

    /// The operator accepts that the apps return to their state in the backup, and that newer data has to be chosen again.
    fn rewind_ledgers(&mut self, backup: &ClusterBackup) {
        for (app, ledger) in &mut self.ledgers {
            // An import has replaced the content of the directory that the backup names.
            let is_imported = |(at, writes): &(_, Writes)| *at >= backup.taken_at && writes.is_empty();
            let earlier = match backup.writes.get(app) {
                Some(writes) if !ledger.history.iter().any(is_imported) => writes.clone(),
                _ => Writes::default(),
            };
            ledger.current = ledger.clone_if_stable().unwrap_or_default().among(&earlier);
            ledger.replacements.clear();
            ledger.jobs.clear();
        }
    }
}

pub async fn join(call: &Call) -> Done {
    call.site.lock().join_all();
    Some(())
}

/// Installs 0.2.0 on an agent that has never run an app.
pub async fn downgrade_agent(call: &Call) -> Done {
    let (host, mut state) = (call.host()?, call.site.lock());
    (state.hosts[host].is_agent && state.hosts[host].volume.id.is_none()).then_some(())?;
    state.hosts[host].is_outdated = true;
    state.kill_daemon(host);
    Some(())
}

pub async fn upgrade_agents(call: &Call) -> Done {
    let mut state = call.site.lock();
    for host in 0..state.hosts.len() {
        if std::mem::take(&mut state.hosts[host].is_outdated) {
            state.kill_daemon(host);
        }
    }
    Some(())
}

pub async fn back_up_cluster(call: &Call) -> Done {
    let state = call.site.lock();
    // The operator may yet confirm the loss of what a fault has destroyed, and a restore does not take that back.
    let present = state.in_directories();
    let stable =
        |(app, ledger): (&_, &Ledger)| Some((Clone::clone(app), ledger.clone_if_stable()?.among(&present)));
    let backup = ClusterBackup {
        log: state.cluster.log.clone(),
        taken_at: state.now(),
        writes: state.ledgers.iter().filter_map(stable).collect(),
    };
    call.cluster_backup.replace(Some(backup));
    Some(())
}

async fn restore(call: &Call, is_drill: bool) -> Done {
    {
        let (backup, mut state) = (call.cluster_backup.borrow(), call.site.lock());
        let backup = backup.as_ref()?;
        let servers =
            (0..state.hosts.len()).filter(|it| !state.hosts[*it].is_agent && !state.hosts[*it].is_lost);
        let host = call.pick(servers)?;
        state.rewind_ledgers(backup);
        state.restore_cluster(backup.log.clone(), backup.taken_at, host, is_drill);
    }
    join_in_turn(call).await
}

async fn join_in_turn(call: &Call) -> Done {
    let count = call.site.lock().hosts.len();
    for host in (0..count).map(|it| (it + call.choice) % count) {
        call.site.sleep(0..=2500).await;
        let mut state = call.site.lock();
        if state.hosts[host].node.is_none() && !state.hosts[host].is_lost && state.cluster.leader.is_some() {
            state.join_again(host);
        }
    }
    Some(())
}

pub async fn restore_cluster(call: &Call) -> Done {
    restore(call, false).await
}

/// Restores the cluster as a drill, and then puts it into service.
pub async fn drill(call: &Call) -> Done {
    restore(call, true).await?;
    call.api.post("recovery/end-drill").await
}

pub async fn switch_site(call: &Call) -> Done {
    let nodes = Vec::from_iter(call.site.lock().cluster.observers.iter().map(|it| it.0));
    call.api
        .send("standby/activate", json!({"mode": "planned", "nodes": nodes}))
        .await
}

pub async fn force_switch(call: &Call) -> Done {
    call.site.lock().force_switch();
    call.site.sleep(0..=20_000).await;
    join_in_turn(call).await
}
