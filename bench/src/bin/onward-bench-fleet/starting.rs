//! Onward and Nomad, each with one server and three real nodes, start the same processes.

use crate::cluster::Cluster;
use crate::nomad::Nomad;
use crate::processes::{descendants, proportional_mib};
use crate::{Row, median, until};
use anyhow::Result;
use serde_json::json;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

const NODES: usize = 3;
const PROCESSES: usize = 200;
const ROUNDS: usize = 3;
/// The pause before memory is measured.
const SETTLE: Duration = Duration::from_secs(5);
/// Listing all processes takes CPU time from the system under test.
const POLL_PAUSE: Duration = Duration::from_millis(80);

struct Sample {
    seconds: f64,
    idle_mib: f64,
    busy_mib: f64,
}

/// The memory of a node's agent and its helper processes, without the tasks.
fn node_mib(servers: &[u32]) -> Result<f64> {
    sleep(SETTLE);
    let own = descendants()?
        .into_iter()
        .filter(|(pid, name)| !servers.contains(pid) && name != "sleep");
    // A short-lived process may have exited meanwhile.
    Ok(own.filter_map(|(pid, _)| proportional_mib(pid).ok()).sum::<f64>() / NODES as f64)
}

fn sample(servers: &[u32], count: usize, submit: impl FnOnce() -> Result<()>) -> Result<Sample> {
    let idle_mib = node_mib(servers)?;
    let start = Instant::now();
    submit()?;
    until("all processes run", || {
        sleep(POLL_PAUSE);
        Ok(descendants()?.values().filter(|name| *name == "sleep").count() >= count)
    })?;
    Ok(Sample {
        seconds: start.elapsed().as_secs_f64(),
        idle_mib,
        busy_mib: node_mib(servers)?,
    })
}

fn of_onward(program: &Path, count: usize) -> Result<Sample> {
    let cluster = Cluster::start(program, 1, NODES)?;
    cluster.write_source()?;
    sample(&[cluster.supervisor, cluster.servers[0].pid], count, || {
        let spec = json!({"archive": "sleep.tar.gz", "processes": {"sleep": {"run": "exec sleep 100000", "replicas": count}}});
        cluster.declare([("sleep".to_owned(), spec)])?;
        cluster.run("deploy sleep --from source --no-wait").map(drop)
    })
}

pub fn measure(onward: &Path, nomad: &Path, divisor: usize) -> Result<[Row; 3]> {
    let count = PROCESSES / divisor;
    let mut rounds = Vec::new();
    let mut peer = String::new();
    for round in 1..=ROUNDS.div_ceil(divisor) {
        eprintln!("starting {count} processes beside Nomad, round {round}");
        let ours = of_onward(onward, count)?;
        let nomad = Nomad::start(nomad, NODES)?;
        peer = nomad.version()?;
        rounds.push((ours, sample(&[nomad.server], count, || nomad.submit(count))?));
    }
    let row = |test: String, of: fn(&Sample) -> f64, unit: &str, (target, ratio): (&'static str, f64)| {
        let ours = median(rounds.iter().map(|(ours, _)| of(ours)).collect());
        let theirs = median(rounds.iter().map(|(_, theirs)| of(theirs)).collect());
        Row {
            test,
            result: format!("{ours:.1} {unit}; {peer}: {theirs:.1} {unit}"),
            target,
            is_met: ours <= theirs * ratio,
        }
    };
    let third = ("A third of Nomad's", 1.0 / 3.0);
    Ok([
        row(
            format!("Start {count} processes on {NODES} real agents"),
            |it| it.seconds,
            "s",
            ("Half of Nomad's", 0.5),
        ),
        row(
            "Memory per agent with those processes".to_owned(),
            |it| it.busy_mib,
            "MiB",
            third,
        ),
        row(
            "Memory per agent without processes".to_owned(),
            |it| it.idle_mib,
            "MiB",
            third,
        ),
    ])
}
