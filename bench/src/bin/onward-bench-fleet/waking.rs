//! The first request to an app that is scaled to zero, compared with starting the app by hand.

use crate::cluster::Cluster;
use crate::{Row, median, until};
use anyhow::{Result, ensure};
use serde_json::json;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

const RUN: &str = "exec python3 -m http.server --bind 127.0.0.1 $PORT";
const ROUNDS: usize = 21;

fn get(mut stream: TcpStream) -> Result<()> {
    stream.write_all(b"GET / HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    ensure!(response.ends_with("hello\n"), "unexpected response: {response}");
    Ok(())
}

/// The milliseconds from running the app's command until its first response.
fn own_start(source: &Path) -> Result<f64> {
    let reserved = onward_ports::Reservation::loopback()?;
    let address = reserved.address();
    let start = Instant::now();
    let mut app = Command::new("sh");
    app.args(["-c", RUN])
        .env("PORT", address.port().to_string())
        .current_dir(source);
    let mut app = app.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    let stream = loop {
        ensure!(app.try_wait()?.is_none(), "`{RUN}` has exited");
        match TcpStream::connect(address) {
            Ok(stream) => break stream,
            Err(_) => sleep(Duration::from_millis(1)),
        }
    };
    get(stream)?;
    let time = start.elapsed();
    app.kill()?;
    app.wait()?;
    Ok(time.as_secs_f64() * 1000.0)
}

pub fn measure(program: &Path, divisor: usize) -> Result<Row> {
    eprintln!("waking an app");
    let cluster = Cluster::start(program, 3, 1)?;
    cluster.write_source()?;
    let spec = json!({"archive": "web.tar.gz", "run": RUN, "routes": [{"host": "web.test"}], "scale": {"min": 0, "idle_s": 1}});
    cluster.declare([("web".to_owned(), spec)])?;
    cluster.run("deploy web --from source")?;
    let (mut own, mut woken) = (Vec::new(), Vec::new());
    for server in cluster.servers.iter().cycle().take(ROUNDS.div_ceil(divisor)) {
        until("the app sleeps", || {
            sleep(Duration::from_millis(500));
            let instances = cluster.run("app instances web")?;
            Ok(instances["items"]
                .as_array()
                .is_some_and(|all| all.iter().all(|it| it["state"] == "stopped")))
        })?;
        own.push(own_start(&cluster.dir.path().join("source"))?);
        let start = Instant::now();
        get(TcpStream::connect(&server.ingress)?)?;
        woken.push(start.elapsed().as_secs_f64() * 1000.0);
    }
    let slowest = woken.iter().copied().fold(0.0, f64::max);
    let (own, woken) = (median(own), median(woken));
    Ok(Row {
        test: "Wake an app on a real agent, until its first response".to_owned(),
        result: format!("{woken:.0} ms (slowest: {slowest:.0} ms); its own start: {own:.0} ms"),
        target: "Its own start plus 100 ms",
        is_met: woken <= own + 100.0,
    })
}
