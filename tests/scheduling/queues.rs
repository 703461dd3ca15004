//! Work queues.

use crate::running::{RUN, Source, declare, json, told};
use crate::support::{Cluster, eventually, signal};
use nix::sys::signal::Signal::SIGKILL;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const TASKS: u64 = 1000;
const CONCURRENCY: usize = 20;

fn queue(cluster: &Cluster, app: &str) -> Value {
    json(cluster, &format!("job list {app}"))["jobs"][0]["queue"].clone()
}

/// The most attempts that ran at a time, from lines of `start|end TASK ATTEMPT`. An attempt that was killed has no end.
fn peak(lines: &str) -> usize {
    let ended = BTreeSet::from_iter(lines.lines().filter_map(|line| line.strip_prefix("end ")));
    let (mut running, mut peak) = (0, 0);
    for line in lines.lines() {
        match line.strip_prefix("start ") {
            Some(attempt) => running += usize::from(ended.contains(attempt)),
            None => running -= 1,
        }
        peak = peak.max(running);
    }
    peak
}

#[test]
#[ignore = "takes more than a minute"]
fn a_thousand_tasks_survive_a_leader_change_and_a_lost_agent() {
    let cluster = Cluster::start_with_agents(3, 3);
    let [web, victim, survivor] = [0, 1, 2].map(|index| &cluster.agents[index]);
    told(&cluster, "settings set apps.lost_after_s=5");
    for (agent, role) in [(web, "web"), (victim, "work"), (survivor, "work")] {
        told(&cluster, &format!("node label {} role={role}", agent.id));
    }
    let (log, gate) = (cluster.file("attempts", ""), cluster.file("gate", ""));
    let source = Source::new();
    let script = format!(
        "echo start $1 $ONWARD_ATTEMPT >>{log}\nwhile [ -e {gate} ]; do sleep 0.2; done\necho end $1 $ONWARD_ATTEMPT >>{log}\n"
    );
    source.write("work.sh", &script);
    let options =
        format!("job_options: {{work: {{concurrency: {CONCURRENCY}, backoff_s: 1, selector: role=work}}}}");
    declare(
        &cluster,
        "app",
        &[
            RUN,
            "placement: {selector: role=web}",
            "jobs: {work: {run: sh work.sh}}",
            &options,
        ],
    );
    source.deploy(&cluster, "app");

    let leader = cluster.leader();
    let url = &format!("{}/v1/apps/app/jobs/work/tasks", cluster.node(leader).http);
    std::thread::scope(|scope| {
        for first in 0..10 {
            let http = &cluster.http;
            scope.spawn(move || {
                for task in (first..TASKS).step_by(10) {
                    let response = http
                        .post(url)
                        .json(&json!({"args": [task.to_string()]}))
                        .send()
                        .expect("a response");
                    assert!(response.status().is_success(), "{:?}", response.text());
                }
            });
        }
    });
    let attempts = || std::fs::read_to_string(&log).expect("readable");
    eventually("the job is at its limit", || {
        attempts().lines().count() == CONCURRENCY
    });
    assert_eq!(queue(&cluster, "app")["waiting"], TASKS - CONCURRENCY as u64);
    let runs = json(&cluster, "job runs app")["items"]
        .as_array()
        .cloned()
        .expect("a list");
    let nodes = BTreeSet::from_iter(runs.iter().filter_map(|run| run["node"].as_u64()));
    assert_eq!(nodes, BTreeSet::from([victim.id, survivor.id]));

    signal(victim.pid, SIGKILL);
    std::fs::remove_file(&gate).expect("the gate");
    let succeeded = || queue(&cluster, "app")["succeeded"].as_u64();
    for count in (100..=TASKS).step_by(100) {
        eventually(&format!("{count} tasks have succeeded"), || {
            succeeded() >= Some(count)
        });
        if count == 200 {
            cluster.kill(leader);
        }
    }
    assert_eq!(
        queue(&cluster, "app"),
        json!({"waiting": 0, "running": 0, "failed": 0, "succeeded": TASKS})
    );

    let attempts = attempts();
    assert_eq!(peak(&attempts), CONCURRENCY);
    let mut ends: BTreeMap<&str, usize> = BTreeMap::new();
    for (task, _) in attempts
        .lines()
        .filter_map(|line| line.strip_prefix("end ")?.split_once(' '))
    {
        *ends.entry(task).or_default() += 1;
    }
    assert_eq!(ends.len() as u64, TASKS);
    // Only the tasks that the lost agent had are repeated.
    assert!(
        ends.values().filter(|count| **count > 1).count() <= CONCURRENCY,
        "{ends:?}"
    );
}

#[test]
fn a_task_gets_its_arguments_as_text_and_is_retried_until_it_fails() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    let seen = cluster.file("seen", "");
    source.write(
        "work.sh",
        &format!("printf '%s|' \"$@\" >>{seen}\ntest -e {seen}.ok || {{ echo no input; exit 3; }}\n"),
    );
    let options = "job_options: {work: {retries: 1, backoff_s: 1}}";
    declare(
        &cluster,
        "app",
        &[RUN, "jobs: {work: {run: sh work.sh}}", options],
    );
    source.deploy(&cluster, "app");

    let refusal = cluster.refusal(&[
        "job",
        "enqueue",
        "app",
        "work",
        "--wait",
        "--",
        "a b",
        "$(id); 'x",
        "--flag",
    ]);
    assert!(
        refusal.contains("failed after 2 attempts") && refusal.contains("no input"),
        "{refusal}"
    );
    assert_eq!(
        std::fs::read_to_string(&seen).expect("readable"),
        "a b|$(id); 'x|--flag|".repeat(2)
    );
    assert_eq!(queue(&cluster, "app")["failed"], 1);

    cluster.file("seen.ok", "");
    told(&cluster, "job retry app work");
    eventually("the task has succeeded", || {
        queue(&cluster, "app")["succeeded"] == 1
    });
    assert_eq!(queue(&cluster, "app")["failed"], 0);
}

#[test]
fn tasks_do_not_displace_the_failed_run_of_a_schedule() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    let jobs = |schedule| {
        format!("jobs: {{work: {{run: 'true'}}, report: {{run: 'false', schedule: '{schedule}'}}}}")
    };
    let options = "job_options: {work: {concurrency: 8}}";
    declare(&cluster, "app", &[RUN, &jobs("* * * * * *"), options]);
    source.deploy(&cluster, "app");
    let has_alarm = || {
        json(&cluster, "cluster status")["alarms"]
            .to_string()
            .contains("job `report`")
    };
    eventually("the scheduled job has failed", has_alarm);
    declare(&cluster, "app", &[RUN, &jobs("0 0 29 2 *"), options]);
    source.deploy(&cluster, "app");

    // An app retains 50 runs.
    for _ in 0..55 {
        told(&cluster, "job enqueue app work");
    }
    eventually("the tasks have succeeded", || {
        json(&cluster, "job list app")["jobs"][1]["queue"]["succeeded"] == 55
    });
    assert!(has_alarm());
}
