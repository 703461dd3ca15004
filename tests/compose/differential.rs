//! Runs generated projects on Docker Compose and on Onward, and compares what their services experience.
//!
//! The projects avoid the intended differences, which docs/reference/containers.md lists.

use super::Project;
use crate::support::command::{run, said};
use crate::support::engine::Engine;
use crate::support::{Cluster, eventually};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::process::Command;

/// Records its start, and the signal or the request to crash that ends it.
const SERVICE: &str = r#"#!/bin/sh
log() { echo "$*" >>"/log/$NAME"; }
for signal in TERM INT USR1; do trap "log $signal; exit 0" $signal; done
log "start of version $VERSION as $(id -u):$(id -g), $([ $$ = 1 ] && echo without || echo with) init"
[ -z "$EXITS" ] || exit 0
until rm "/log/$NAME.crash" 2>/dev/null; do sleep 0.2 & wait; done
log crash
exit 1
"#;
const REPORT: &str = "cd /log && grep . s* && stat -c '%n %u:%g %a' s* /www/*";
const SERVICES: usize = 3;
/// The observer's port.
const PORT: u16 = 2525;
const DOCKER_ADDRESS: &str = "127.0.0.2";

/// The first service is a worker, and the others are workers or jobs.
fn generate(random: &mut ChaCha8Rng, port: u16) -> Value {
    let (command, published) = (
        format!("httpd -f -p {PORT} -h /www"),
        format!("${{ADDRESS:-}}{port}:{PORT}"),
    );
    let observer = json!({"image": "base", "command": command, "ports": [published], "x-onward": {"protocol": "tcp"}, "stop_signal": "SIGKILL", "volumes": ["log:/log", "www:/www"]});
    let mut project = json!({"services": {"observer": observer}, "volumes": {"log": {}, "www": {}}});
    for number in 0..SERVICES {
        let name = format!("s{number}");
        let mut service = json!({"image": "base", "command": "/service", "volumes": ["log:/log"], "environment": {"NAME": name, "VERSION": "1"}});
        let is_job = number > 0 && random.random_bool(0.5);
        let mut choose = |key: &str, values: &[Value]| {
            if let Some(value) = values.get(
                random
                    .random_range(usize::from(key == "restart" && !is_job)..=values.len())
                    .wrapping_sub(1),
            ) {
                service[key] = value.clone();
            }
        };
        let policies = [json!("on-failure"), json!("always"), json!("unless-stopped")];
        choose("restart", if is_job { &policies[..1] } else { &policies });
        choose("init", &[json!(true), json!(false)]);
        choose("user", &[json!("app"), json!("2000:3000")]);
        choose("stop_signal", &[json!("SIGINT"), json!("SIGUSR1")]);
        if number > 0 {
            choose("depends_on", &[json!(["s0"])]);
        }
        if is_job {
            service["environment"]["EXITS"] = json!("yes");
        }
        project["services"][name] = service;
    }
    project
}

struct Pair<'a> {
    project: Project<'a>,
    /// Runs `docker compose` in the project's directory, and returns its output.
    compose: &'a dyn Fn(&Project<'_>, &[&str]) -> String,
    name: String,
    /// Where the observer's port is published.
    port: u16,
    /// The lines that the services have written by now.
    lines: usize,
}

impl Pair<'_> {
    fn both(&self, line: &str, of_docker: &str, of_onward: &str) {
        (self.compose)(
            &self.project,
            &Vec::from_iter(format!("{line} {of_docker}").split_whitespace()),
        );
        self.project.ok(&format!("compose {line} {of_onward}"));
    }

    fn observe(&self, script: &str) -> [String; 2] {
        let observer = format!("{}-observer", self.name);
        let script = format!("{script}; true");
        [
            (self.compose)(&self.project, &["exec", "-T", "observer", "sh", "-c", &script]),
            self.project
                .cluster
                .ok(&["exec", &observer, "--", "sh", "-c", &script]),
        ]
    }

    /// Each side publishes the port at its own loopback address.
    fn compare_ports(&self) {
        let [docker, onward] = [DOCKER_ADDRESS, "127.0.0.1"].map(|address| {
            let url = format!("http://{address}:{}/", self.port);
            let mut page = String::new();
            eventually(&format!("{url} responds"), || {
                let response = self.project.cluster.http.get(&url).send();
                page = response.and_then(|it| it.text()).unwrap_or_default();
                !page.is_empty()
            });
            page
        });
        assert_eq!(onward, docker);
        let [docker, onward] = self.observe(&format!("wget -qO- http://observer:{PORT}/"));
        assert_eq!((onward.as_str(), docker.as_str()), ("it serves", "it serves"));
    }

    fn compare(&mut self, step: &str, new_lines: usize) {
        self.lines += new_lines;
        eventually(
            &format!("{}: both have {} lines after {step}", self.name, self.lines),
            || {
                let counts = self.observe("cat /log/s? | wc -l");
                counts
                    .iter()
                    .all(|it| it.trim().parse::<usize>().is_ok_and(|count| count >= self.lines))
            },
        );
        let [docker, onward] = self.observe(REPORT);
        assert_eq!(onward, docker, "{} after {step}", self.name);
    }
}

#[test]
#[ignore = "deploys several projects many times"]
fn services_start_stop_and_own_their_files_as_with_docker_compose() {
    let installed = said(&run(
        Command::new("scripts/install-conda").arg("docker-compose=5.5.1"),
        "",
    ));
    let engine = Engine::start();
    engine.make_debian_base("base", &[("service", SERVICE)], &[]);
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    let compose = |project: &Project<'_>, arguments: &[&str]| {
        let mut command = Command::new(format!("{}/bin/docker-compose", installed.trim()));
        command
            .args(arguments)
            .current_dir(&project.directory)
            .env("ADDRESS", format!("{DOCKER_ADDRESS}:"))
            .env("DOCKER_HOST", engine.host());
        said(&run(&mut command, ""))
    };
    for seed in 1..=3 {
        let [port] = crate::support::free_ports().map(|address| address.port());
        let mut file = generate(&mut ChaCha8Rng::seed_from_u64(seed), port);
        let name = format!("seed{seed}");
        file["name"] = json!(name);
        eprintln!("{file}");
        let services = file["services"].as_object().expect("services").values();
        let jobs = services
            .filter(|it| it["environment"]["EXITS"].is_string())
            .count();
        let mut pair = Pair {
            project: Project::new(&cluster, &[("compose.yaml", &file.to_string())]),
            compose: &compose,
            name,
            port,
            lines: 0,
        };
        pair.both("up", "--detach", "");
        pair.compare("up", SERVICES);
        pair.compare_ports();

        file["services"]["s0"]["environment"]["VERSION"] = json!("2");
        pair.project.write("compose.yaml", &file.to_string());
        // Without a service's name, Compose would also repeat the jobs.
        pair.both("up", "--detach s0", "s0");
        pair.compare("a change", 2);

        pair.observe("touch /log/s0.crash");
        pair.compare("a crash", 2);

        pair.both("down", "", "--yes");
        pair.both("up", "--detach", "");
        pair.compare("down and up", 2 * SERVICES - jobs);
        pair.both("down --volumes", "", "--yes");
        pair.both("up", "--detach", "");
        pair.lines = 0;
        pair.compare("down with the volumes, and up", SERVICES);
        pair.both("down", "", "--yes");
    }
}
