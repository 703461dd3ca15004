//! How services and containers start and end, and what becomes of their files.

use super::{Project, instance, page, text};
use crate::running::{alarms, json};
use crate::support::command::said;
use crate::support::engine::Engine;
use crate::support::{Cluster, eventually};

pub(super) fn start() -> (Engine, Cluster) {
    let engine = Engine::start();
    engine.make_debian_base("base", &[], &["WORKDIR /app"]);
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    (engine, cluster)
}

/// The worker fails until `web` has started, and `web` starts after the worker.
const SHOP: &str = r#"
name: shop
x-service: &service {image: base, stop_signal: SIGKILL, volumes: ["files:/files"]}
services:
  worker:
    <<: *service
    restart: always
    command: sh -c 'cat /files/tables && exec sleep 3600'
  web:
    <<: *service
    command: sh -c 'echo created >/files/tables; exec httpd -f -p 80 -h /files'
    ports: ["80:80"]
    depends_on: [worker]
  import:
    <<: *service
    command: sh -c 'echo row >>/files/rows'
volumes: {files: {}}
"#;

#[test]
fn a_job_runs_once_and_a_rollback_undoes_one_change_of_a_service() {
    let (_engine, cluster) = start();
    let project = Project::new(&cluster, &[("compose.yaml", SHOP)]);
    project.ok("compose up");
    eventually("the job is complete", || {
        json(&cluster, "app get shop-import")["completed"] == true
    });
    assert!(project.ok("compose ps").contains("completed"));
    assert!(project.ok("compose logs").contains("created"));

    let worker = instance(&cluster, "shop-worker");
    project.ok("env set shop-web COLOR=red");
    eventually("the group has a release with the change", || {
        json(&cluster, "app get shop")["serving"]["release"] == 2
    });
    project.ok("rollback shop");
    assert!(json(&cluster, "app get shop-web")["spec"]["env"]["COLOR"].is_null());
    assert_eq!(instance(&cluster, "shop-worker"), worker);
    project.write("compose.yaml", &SHOP.replace("echo created", "echo changed"));
    project.ok("compose up");
    assert_eq!(json(&cluster, "app get shop-import")["serving"]["release"], 1);
    assert_eq!(page(&cluster, "shop-web", "rows"), "row");
    assert!(!alarms(&cluster).contains("shop-import"), "{}", alarms(&cluster));
}

#[test]
#[ignore = "waits for the deadlines of starts"]
fn a_slow_start_a_closed_port_and_a_second_user_do_no_harm() {
    let (_engine, cluster) = start();
    let file = r#"
name: shop
x-service: &service {image: base, stop_signal: SIGKILL, volumes: ["files:/files"]}
volumes: {files: {}}
services:
  slow:
    <<: *service
    command: sh -c 'touch /files/own; for n in $$(seq 24); do echo migration $$n; sleep 1; done; exec httpd -f -p 80 -h /www'
    x-onward: {protocol: http, port: 80, health: {deadline_ms: 8000}}
  wizard: {image: base, stop_signal: SIGKILL, command: httpd -f -p 81, ports: ["3000:3000"]}
"#;
    let project = Project::new(&cluster, &[("compose.yaml", file)]);
    let output = project.ok("compose up");
    assert!(output.contains("nothing listens on port 3000"), "{output}");
    assert_eq!(instance(&cluster, "shop-slow"), 1);

    project.write(
        "compose.yaml",
        &format!("{file}  other: {{<<: *service, user: app, command: sleep 3600}}\n"),
    );
    project.ok("compose up");
    assert_eq!(
        project.ok("exec shop-other -- stat -c %u /files /files/own"),
        "0\n0\n"
    );
}

#[test]
#[ignore = "deploys a project three times"]
fn the_variables_of_a_pushed_project_reach_its_services() {
    let (_engine, cluster) = start();
    let file = "services: {web: {image: base, command: sleep 3600, stop_signal: SIGKILL, env_file: .env, environment: {TITLE: '${NAME}'}}}";
    let project = Project::new(&cluster, &[("compose.yaml", file)]);
    assert!(text(&project.push("shop")).contains("onward app set shop --env-file .env"));
    project.ok("env set shop NAME=one --no-deploy");
    said(&project.push("shop"));
    let variables = || cluster.ok(&["exec", "shop-web", "--", "sh", "-c", "echo $NAME $TITLE"]);
    assert_eq!(variables(), "one one\n");
    project.ok("app set shop NAME=two");
    assert_eq!(variables(), "two two\n");
    project.ok("env set shop NAME=three --no-deploy");
    project.ok("deploy shop");
    assert_eq!(variables(), "three three\n");
}

#[test]
#[ignore = "deploys a project three times"]
fn a_rollback_of_a_pushed_project_restores_its_password() {
    let engine = Engine::start();
    engine.make_debian_base("base", &[], &[]);
    let cluster = Cluster::start_with_keys_and(1, &[("DOCKER_HOST", &engine.host())]);
    let file = "services: {web: {image: base, command: sleep 3600, stop_signal: SIGKILL, environment: {DB_PASSWORD: '${DB_PASSWORD}'}}}";
    let project = Project::new(&cluster, &[("compose.yaml", file), (".env", "DB_PASSWORD=first")]);
    let password = || project.ok("exec shop-web -- env");
    said(&project.push("shop"));
    project.ok("env set shop DB_PASSWORD=second");
    assert!(password().contains("DB_PASSWORD=second\n"));
    project.ok("rollback shop");
    assert!(password().contains("DB_PASSWORD=first\n"));
}

const MANIFEST: &str = r"
kind: app
name: site
spec:
  run: cd /app && sh worker simple
  before: echo generated >schema
  volumes: {plugins: plugins}
  files: {conf/title: {text: mounted}}
  processes: {piped: {run: sh worker piped | cat}}
";
const WORKER: &str = r#"trap 'sleep 1; echo $1 >>/data/stopped; exit' TERM
[ $1 = piped ] || httpd -p $PORT -h /app
sleep 3600 & wait
"#;

#[test]
#[ignore = "builds three images"]
fn commands_get_the_stop_signal_and_no_file_vanishes_unnoticed() {
    let (_engine, cluster) = start();
    let files = [
        ("onward.yaml", MANIFEST),
        ("Dockerfile", "FROM base\nCOPY . ."),
        ("worker", WORKER),
        ("plugins/login", "one"),
    ];
    let project = Project::new(&cluster, &files);
    let push = || {
        let output = project.push("site");
        said(&output);
        text(&output)
    };
    let output = push();
    assert!(output.contains("the release command wrote to schema"), "{output}");
    assert_eq!(page(&cluster, "site", "conf/title"), "mounted");

    cluster.ok(&[
        "exec",
        "site",
        "--",
        "sh",
        "-c",
        "mkdir storage && echo mine >storage/drawing",
    ]);
    project.write("plugins/login", "two");
    let output = push();
    assert_eq!(page(&cluster, "site", "plugins/login"), "two");
    assert_eq!(project.ok("exec site -- sort /data/stopped"), "piped\nsimple\n");
    assert!(output.contains(" --volume storage=storage"), "{output}");
    let kept = output
        .lines()
        .find(|line| line.contains("storage/"))
        .and_then(|line| line.split(' ').find(|word| word.contains(".temporary")));
    let drawing = std::fs::read_to_string(format!("{}/storage/drawing", kept.expect("a directory")));
    assert_eq!(drawing.expect("the file is kept"), "mine\n");
    project.ok("app set site --volume storage=storage");
    assert_eq!(page(&cluster, "site", "storage/drawing"), "mine");

    project.ok("exec site -- cp worker plugins/upload");
    project.write("plugins/login", "three");
    let output = push();
    assert!(output.contains("./login keeps its former content"), "{output}");
    assert_eq!(page(&cluster, "site", "plugins/login"), "two");
}
