//! One server with many apps and machines: the cost of `onward status`, and of doing nothing.

use crate::cluster::Cluster;
use crate::{Row, until};
use anyhow::{Context, Result, ensure};
use onward_bench::machine;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, Instant};

const APPS: usize = 2_000;
const MACHINES: usize = 30_000;
const IDLE: Duration = Duration::from_secs(60);
const ROUNDS: u32 = 50;

fn post(cluster: &Cluster, path: &str, body: &Value) -> Result<()> {
    let address = cluster.servers[0]
        .http
        .strip_prefix("http://")
        .context("not an HTTP URL")?;
    let (mut stream, body) = (TcpStream::connect(address)?, body.to_string());
    let head = format!(
        "POST {path} HTTP/1.0\r\nHost: {address}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all((head + &body).as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    ensure!(
        response.split(' ').nth(1) == Some("200"),
        "POST {path} failed: {response}"
    );
    Ok(())
}

fn fill(cluster: &Cluster, apps: usize, machines: usize) -> Result<()> {
    let machine = |number| json!({"serial": format!("S{number}"), "rack": number / 20, "role": "worker"});
    for part in Vec::from_iter((0..machines).map(machine)).chunks(1000) {
        post(cluster, "/v1/machines", &json!({"machines": part}))?;
    }
    cluster.write_source()?;
    let spec = |name: &str| json!({"archive": "site.tar.gz", "static": ".", "routes": [{"host": format!("{name}.test")}]});
    cluster.declare([("site-0".to_owned(), spec("site-0"))])?;
    cluster.run("deploy site-0 --from source")?;
    for part in Vec::from_iter((1..apps).map(|number| format!("site-{number}"))).chunks(100) {
        let commands = part.iter().flat_map(|name| {
            [
                json!({"app_set": {"name": name, "spec": spec(name)}}),
                json!({"app_deploy": {"app": name}}),
            ]
        });
        post(
            cluster,
            "/v1/batch",
            &json!({"commands": Vec::from_iter(commands)}),
        )?;
        until("the apps serve", || {
            std::thread::sleep(Duration::from_millis(200));
            Ok(cluster.run(&format!("app get {}", part[part.len() - 1]))?["serving"]["release"].is_u64())
        })?;
    }
    Ok(())
}

pub fn measure(program: &Path, divisor: usize) -> Result<[Row; 2]> {
    eprintln!("filling a large site");
    let (apps, machines, span) = (APPS / divisor, MACHINES / divisor, IDLE / divisor as u32);
    let cluster = Cluster::start(program, 1, 0)?;
    fill(&cluster, apps, machines)?;
    std::thread::sleep(span / 4);
    let cpu_time = || machine::cpu_time(&cluster.pids());
    let before = cpu_time()?;
    std::thread::sleep(span);
    let idle = cpu_time()?.saturating_sub(before).div_duration_f64(span);

    let (start, before) = (Instant::now(), cpu_time()?);
    for round in 0..ROUNDS {
        // Each status has a change to catch up with.
        cluster.run(&format!("machine label S0 round={round}"))?;
        cluster.run("status")?;
    }
    let used = cpu_time()?.saturating_sub(before + start.elapsed().mul_f64(idle));
    let (status_ms, percent) = ((used / ROUNDS).as_secs_f64() * 1000.0, idle * 100.0);
    Ok([
        Row {
            test: format!("One change and `onward status`, with {apps} apps and {machines} machines"),
            result: format!("{status_ms:.1} ms of server CPU"),
            target: "20 ms",
            is_met: status_ms < 20.0,
        },
        Row {
            test: format!("Idle cost of that server over {} s", span.as_secs()),
            result: format!("{percent:.1}% of a core"),
            target: "2%",
            is_met: percent < 2.0,
        },
    ])
}
