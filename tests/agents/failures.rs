//! Agents and servers that crash or stop responding.

use super::{get, nodes_of};
use crate::running::{RUN, Source, ask_through, declare, json, told};
use crate::support::agents::run;
use crate::support::{Cluster, eventually, has_ended, signal};
use nix::sys::signal::Signal::{SIGCONT, SIGKILL, SIGSTOP};
use std::sync::atomic::{AtomicBool, Ordering};

fn state(cluster: &Cluster, id: u64) -> String {
    cluster.listed(id)["agent"]["state"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}

fn agent_events(cluster: &Cluster, step: &str) -> usize {
    let events = cluster.ok(&["event", "list", "--area", "apps", "-o", "json"]);
    events.matches(&format!("\"step\": \"{step}\"")).count()
}

#[test]
fn a_killed_agent_is_replaced_without_a_failed_request_and_a_new_leader_loses_none() {
    let cluster = Cluster::start_with_agents(3, 3);
    told(&cluster, "settings set apps.lost_after_s=8");
    declare(&cluster, "web", &[RUN, "replicas: 2"]);
    Source::new().deploy(&cluster, "web");
    let victim = cluster.agent(nodes_of(&cluster, "web")[0]);
    let leader = cluster.leader();
    let server = cluster.others(leader)[0];

    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let client = scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                assert_eq!(ask_through(&cluster, server, "web"), "one -");
            }
        });
        let replaced = scope.spawn(|| {
            signal(victim.pid, SIGKILL);
            cluster.kill(leader);
            eventually("the replica is replaced", || {
                let nodes = nodes_of(&cluster, "web");
                nodes.len() == 2 && !nodes.contains(&victim.id)
            });
        });
        let replaced = replaced.join();
        is_done.store(true, Ordering::Relaxed);
        assert!(replaced.is_ok() && client.join().is_ok());
    });
    assert_eq!(agent_events(&cluster, "lost"), 1);
    let status = String::from_utf8_lossy(&cluster.cli(&["status"]).stdout).into_owned();
    assert!(status.contains(&format!("agent {} (", victim.id)), "{status}");

    let _agent = run(&victim.dir);
    eventually("the agent has returned", || state(&cluster, victim.id) == "ready");
    assert_eq!(agent_events(&cluster, "returned"), 1);
}

#[test]
fn an_agent_without_servers_serves_restarts_and_stops_single_instances() {
    let cluster = Cluster::start_with_agents(1, 2);
    told(&cluster, "settings set apps.lost_after_s=6");
    let source = Source::new();
    declare(&cluster, "web", &[RUN]);
    declare(&cluster, "only", &[RUN, "single: true"]);
    source.deploy(&cluster, "web");
    source.deploy(&cluster, "only");
    let host = cluster.agent(nodes_of(&cluster, "web")[0]);
    let edge = cluster
        .agents
        .iter()
        .find(|agent| agent.id != host.id)
        .expect("two agents");
    let pid = |app: &str| get(&cluster, edge, &format!("{app}/pid"));
    eventually("both apps are routed", || {
        pid("web").is_some() && pid("only").is_some()
    });
    let (web, only) = (pid("web").expect("it serves"), pid("only").expect("it serves"));

    signal(cluster.nodes[0].pid, SIGSTOP);
    eventually("the single instance is stopped", || has_ended(&only));
    assert_eq!(pid("web").as_ref(), Some(&web));
    signal(web.parse().expect("a number"), SIGKILL);
    eventually("the crashed app is restarted", || {
        pid("web").is_some_and(|now| now != web)
    });
    let restarted = pid("web");

    // Its saved routes are enough for an agent that starts meanwhile.
    signal(edge.pid, SIGKILL);
    eventually("the agent is gone", || has_ended(edge.pid));
    let _edge = run(&edge.dir);
    eventually("the ingress serves again", || pid("web") == restarted);

    signal(cluster.nodes[0].pid, SIGCONT);
    eventually("the single instance runs again", || pid("only").is_some());
    eventually("the restarted instance is replaced", || {
        pid("web").is_some_and(|now| Some(now) != restarted)
    });
}

#[test]
fn an_outage_of_many_agents_replaces_nothing() {
    let cluster = Cluster::start_with_agents(1, 4);
    told(&cluster, "settings set apps.lost_after_s=4");
    declare(&cluster, "web", &[RUN, "replicas: 4"]);
    Source::new().deploy(&cluster, "web");
    let before = nodes_of(&cluster, "web");
    let applied = || {
        json(&cluster, "cluster status")["applied"]
            .as_u64()
            .expect("a revision")
    };
    let status = || String::from_utf8_lossy(&cluster.cli(&["status"]).stdout).into_owned();

    for agent in &cluster.agents[1..] {
        signal(agent.pid, SIGSTOP);
    }
    eventually("the alarm is raised", || {
        status().contains("of 4 agents became unreachable together")
    });
    assert_eq!(json(&cluster, "alarm list")["critical"], 1);
    for agent in &cluster.agents[1..] {
        eventually("the agent is listed as unreachable", || {
            state(&cluster, agent.id) == "unreachable"
        });
    }
    let revision = applied();
    // Longer than the timeout: neither the outage nor the remaining agent's heartbeats may reach the log.
    std::thread::sleep(std::time::Duration::from_secs(5));
    assert_eq!((applied(), nodes_of(&cluster, "web")), (revision, before));

    told(&cluster, "settings set apps.lost_agents_max_percent=100");
    eventually("the replicas are replaced", || {
        nodes_of(&cluster, "web") == [cluster.agents[0].id; 4]
    });
    for agent in &cluster.agents[1..] {
        signal(agent.pid, SIGCONT);
        eventually("the agent has returned", || state(&cluster, agent.id) == "ready");
    }
}
