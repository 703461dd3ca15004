//! Compose projects on a real container engine.

mod differential;
mod lifecycle;
mod stacks;
mod volumes;

use crate::running::json;
use crate::support::command::{run, said, words};
use crate::support::engine::Engine;
use crate::support::{Cluster, ONWARD, eventually};
use std::fs;
use std::process::{Command, Output};

/// A directory in which commands run.
struct Project<'a> {
    cluster: &'a Cluster,
    directory: tempfile::TempDir,
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

impl<'a> Project<'a> {
    fn new(cluster: &'a Cluster, files: &[(&str, &str)]) -> Self {
        let project = Project {
            cluster,
            directory: tempfile::tempdir().expect("a directory"),
        };
        for (name, content) in files {
            project.write(name, content);
        }
        project
    }

    fn write(&self, name: &str, content: &str) {
        let path = self.directory.path().join(name);
        fs::create_dir_all(path.parent().expect("a directory")).expect("writable");
        fs::write(path, content).expect("writable");
    }

    fn command(&self, program: &str, line: &str) -> Output {
        run(
            Command::new(program)
                .args(words(line))
                .current_dir(&self.directory)
                .env("ONWARD_SERVER", self.cluster.servers()),
            "",
        )
    }

    fn ok(&self, line: &str) -> String {
        let output = self.command(ONWARD, line);
        assert!(output.status.success(), "onward {line}: {}", text(&output));
        text(&output)
    }

    fn refused(&self, line: &str, reason: &str) {
        let output = self.command(ONWARD, line);
        assert!(
            !output.status.success() && text(&output).contains(reason),
            "onward {line}: {}",
            text(&output)
        );
    }

    fn push(&self, app: &str) -> Output {
        for line in [
            "init -q -b main",
            "add .",
            "-c user.name=test -c user.email=test@localhost commit -q --allow-empty -m change",
        ] {
            said(&self.command("git", line));
        }
        self.command(
            "git",
            &format!("push {}/git/{app} main", self.cluster.nodes[0].http),
        )
    }
}

fn page(cluster: &Cluster, app: &str, path: &str) -> String {
    let request = cluster
        .http
        .get(format!("http://{}/{path}", cluster.nodes[0].ingress));
    let response = request
        .header("Host", format!("{app}.apps.onward.internal"))
        .send();
    response
        .and_then(|it| it.text())
        .unwrap_or_default()
        .trim()
        .to_owned()
}

fn instance(cluster: &Cluster, app: &str) -> u64 {
    json(cluster, &format!("app get {app}"))["serving"]["active"]["instance"]
        .as_u64()
        .expect("a replica")
}

const SHOP: &str = r#"
name: shop
x-server: &server
  image: base
  stop_signal: SIGKILL
services:
  store:
    <<: *server
    user: "1234"
    working_dir: /data
    read_only: true
    tmpfs: /tmp
    command: sh -c 'echo "$$0 $$(cat /run/secrets/key) $$(id -u)" >login; exec httpd -f -p 5432' "${DB_PASSWORD}"
    healthcheck: {test: [CMD, busybox, wget, -qO/tmp/login, "http://127.0.0.1:5432/login"]}
    ports: ["5432:5432"]
    secrets: [key]
    volumes: ["files:/data"]
  setup:
    image: base
    command: busybox wget -O /files/fetched http://store:5432/login
    volumes: ["files:/files"]
    depends_on: {store: {condition: service_healthy}}
  web:
    build: {context: web, target: served}
    stop_signal: SIGKILL
    ports: ["8080:80"]
    volumes: ["files:/www/files:ro", "./title:/www/title:ro", "./uploads:/www/uploads"]
    depends_on: {setup: {condition: service_completed_successfully}}
volumes: {files: {}}
secrets: {key: {file: key}}
"#;

const FILES: [(&str, &str); 6] = [
    ("compose.yaml", SHOP),
    (".env", "DB_PASSWORD=hunter2\r\n"),
    ("key", "opensesame"),
    ("title", "one"),
    ("uploads/logo", "logo"),
    (
        "web/Dockerfile",
        "FROM base AS served\nCMD httpd -f -h /www\nFROM served\nCMD exit 1\n",
    ),
];

#[test]
fn a_project_is_deployed_changed_rolled_back_and_restored() {
    let engine = Engine::start();
    engine.make_base("base");
    let cluster = Cluster::start_with_keys_and(1, &[("DOCKER_HOST", &engine.host())]);
    let project = Project::new(&cluster, &FILES);
    let web = |path| page(&cluster, "shop-web", path);

    let manifests = said(&project.command(ONWARD, "compose convert"));
    project.write("apps.yaml", &manifests);
    let shown = [
        manifests,
        project.ok("plan -f apps.yaml"),
        project.ok("compose up"),
        project.ok("export"),
    ]
    .concat();
    assert!(
        !shown.contains("hunter2") && !shown.contains("opensesame"),
        "{shown}"
    );
    assert!(
        shown.contains("compose.yaml line 15: port 5432 stays private"),
        "{shown}"
    );
    assert_eq!(
        ["files/fetched", "title", "uploads/logo"].map(web),
        ["hunter2 opensesame 1234", "one", "logo"]
    );
    project.refused("exec shop-web -- busybox touch /www/files/new", "Read-only");
    project.ok("exec shop-web -- busybox cp /www/title /www/uploads/mine");
    assert!(project.ok("compose up").contains("up to date"));

    fs::remove_file(project.directory.path().join("title")).expect("the file");
    project.refused("compose up", "./title no longer exists");

    let store = instance(&cluster, "shop-store");
    project.write("title", "two");
    project.write(
        "compose.override.yaml",
        "services: {setup: !reset null, web: {depends_on: !override [store]}}",
    );
    project.ok("compose up");
    assert_eq!(["title", "uploads/mine"].map(web), ["two", "one"]);
    assert_eq!(json(&cluster, "app get shop-setup")["running"], false);
    project.ok("rollback shop");
    assert_eq!(web("title"), "one");
    assert_eq!(json(&cluster, "app get shop-setup")["running"], true);
    assert_eq!(
        json(&cluster, "app get shop-web")["spec"]["service"]["depends_on"][0],
        "setup"
    );

    // No service is replaced until all are built.
    project.write("web/Dockerfile", "FROM base AS served\nRUN exit 7");
    project.write(
        "compose.override.yaml",
        "services: {store: {environment: [a.b=c]}}",
    );
    project.refused("compose up", "app `shop-web` failed");
    assert_eq!(instance(&cluster, "shop-store"), store);

    project.refused("app backup shop-store", "run this command on app `shop`");
    project.ok("app backup shop");
    project.ok("exec shop-web -- busybox rm /www/uploads/mine");
    project.ok("app restore shop --yes");
    assert_eq!(web("uploads/mine"), "one");
}

#[test]
#[ignore = "deploys a project many times"]
fn a_pushed_project_is_rolled_back_if_it_fails_and_keeps_its_data_while_down() {
    let engine = Engine::start();
    engine.make_base("base");
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    let project = Project::new(&cluster, &FILES);
    let web = |path| page(&cluster, "site-web", path);
    said(&project.push("site"));
    project.ok("exec site-web -- busybox cp /www/title /www/uploads/mine");

    project.write(".env", "DB_PASSWORD=changed");
    project.write(
        "compose.override.yaml",
        "services: {setup: {command: busybox false}}",
    );
    let pushed = project.push("site");
    assert!(
        !pushed.status.success() && text(&pushed).contains("the one-off service failed"),
        "{}",
        text(&pushed)
    );
    eventually("the store is rolled back", || {
        web("files/login").starts_with("hunter2")
    });

    project.ok("compose down -p site --yes");
    assert_eq!(engine.docker(&["ps", "--quiet"]), "");
    project.ok("app start site");
    project.write("compose.override.yaml", "");
    said(&project.push("site"));
    assert_eq!(
        ["files/fetched", "uploads/mine"].map(web),
        ["changed opensesame 1234", "one"]
    );

    project.ok("app stop site --yes");
    eventually("the services stop", || {
        project
            .command(ONWARD, "app start site --without-data --yes")
            .status
            .success()
    });
    eventually("the services start on a new directory", || {
        web("files/fetched").starts_with("changed") && web("uploads/mine").contains("404")
    });
}

#[test]
#[ignore = "deploys a project many times"]
fn apply_deploys_a_changed_password_and_a_mistyped_health_command_is_named() {
    let engine = Engine::start();
    engine.make_base("base");
    let cluster = Cluster::start_with_keys_and(1, &[("DOCKER_HOST", &engine.host())]);
    let project = Project::new(&cluster, &FILES);
    project.write("apps.yaml", &said(&project.command(ONWARD, "compose convert")));
    project.ok("apply -f apps.yaml --deploy");
    project.write(".env", "DB_PASSWORD=changed");
    project.ok("apply -f apps.yaml --deploy");
    assert_eq!(
        page(&cluster, "shop-web", "files/login"),
        "changed opensesame 1234"
    );

    project.write(
        "compose.override.yaml",
        "services: {store: {healthcheck: {test: wgett, interval: 1s}}}",
    );
    project.refused(
        "compose up -p typo",
        "after 3 s: it exited with status 127: /bin/sh: wgett: not found",
    );
}

#[test]
fn an_app_outside_a_group_mounts_a_file_and_keeps_its_files_in_an_added_volume() {
    let engine = Engine::start();
    engine.make_base("base");
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    let manifest = "kind: app\nname: site\nspec:\n  container: {mounts: {/www/title: {source: title}}}\n";
    let project = Project::new(
        &cluster,
        &[
            ("onward.yaml", manifest),
            (
                "Dockerfile",
                "FROM base\nVOLUME /www/state\nSTOPSIGNAL SIGKILL\nCMD httpd -f -p $PORT -h /www\n",
            ),
            ("title", "one"),
        ],
    );
    said(&project.push("site"));
    assert_eq!(page(&cluster, "site", "title"), "one");

    cluster.ok(&[
        "exec",
        "site",
        "--",
        "sh",
        "-c",
        "busybox mkdir /www/uploads && echo mine >/www/uploads/file && echo rows >/www/state/file",
    ]);
    project.ok("app set site --volume uploads=/www/uploads --volume state=/www/state --no-deploy");
    project.ok("deploy site");
    assert_eq!(page(&cluster, "site", "state/file"), "rows");
    assert_eq!(page(&cluster, "site", "uploads/file"), "mine");
    assert_eq!(
        project.ok("exec site -- busybox cat /data/uploads/file"),
        "mine\n"
    );
    project.ok("rollback site");
    assert_eq!(page(&cluster, "site", "uploads/file"), "mine");
}

#[test]
#[ignore = "deploys a project twice"]
fn data_and_routes_follow_a_named_volume_a_new_proxy_and_a_rollback() {
    let engine = Engine::start();
    engine.make_base("base");
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    let route = "x-onward: {port: 80, routes: [{host: www.apps.onward.internal}]}";
    let dockerfile = "FROM base\nVOLUME /www\nSTOPSIGNAL SIGKILL\nCMD httpd -f -h /www\n";
    let first = format!("name: shop\nservices:\n  web: {{build: ., {route}}}\n");
    let project = Project::new(&cluster, &[("compose.yaml", &first), ("Dockerfile", dockerfile)]);
    project.ok("compose up");
    cluster.ok(&["exec", "shop-web", "--", "sh", "-c", "echo rows >/www/file"]);

    let second = format!(
        "name: shop
services:
  web: {{build: ., volumes: ['pages:/www'], x-onward: {{port: 80}}}}
  proxy: {{image: base, command: httpd -f -p 81 -h /, stop_signal: SIGKILL, depends_on: [web], {}}}
volumes: {{pages: {{}}}}",
        route.replace("80", "81")
    );
    project.write("compose.yaml", &second);
    project.ok("compose up");
    assert_eq!(project.ok("exec shop-web -- busybox cat /www/file"), "rows\n");

    project.ok("rollback shop");
    assert_eq!(page(&cluster, "www", "file"), "rows");
}

#[test]
#[ignore = "deploys a project three times"]
fn a_rollback_and_a_renamed_service_expose_nothing() {
    let engine = Engine::start();
    engine.make_base("base");
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    let file = |service: &str, fields: &str| {
        format!(
            "name: shop\nservices:\n  {service}: {{image: base, command: httpd -f, stop_signal: SIGKILL, x-onward: {{protocol: http, \
             port: 80, {fields}}}}}\n"
        )
    };
    let spec = || json(&cluster, "app get shop-web")["spec"].clone();
    let project = Project::new(
        &cluster,
        &[("compose.yaml", &file("web", "auth: {/: {mode: off}}"))],
    );
    project.ok("compose up");

    let [port] = crate::support::free_ports().map(|address| address.port());
    project.write(
        "compose.yaml",
        &file(
            "web",
            &format!("env: {{VERSION: two}}, ports: [{{listen: {port}}}]"),
        ),
    );
    assert!(project.ok("compose up").contains("keeps its sign-in rules"));
    assert!(spec()["ports"].to_string().contains(&port.to_string()));
    project.ok("rollback shop");
    project.write("compose.yaml", &file("web", ""));
    project.ok("compose up");
    assert!(
        !spec()["ports"].to_string().contains(&port.to_string()),
        "{}",
        spec()
    );

    project.write("compose.yaml", &file("app", ""));
    project.refused("compose up", "may replace `shop-web`");
}

#[test]
#[ignore = "deploys a project twice"]
fn what_services_wrote_outside_of_volumes_is_merged_or_reported_with_the_group() {
    let engine = Engine::start();
    engine.make_base("base");
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    let project = Project::new(&cluster, &FILES);
    project.ok("compose up");
    cluster.ok(&[
        "exec",
        "shop-web",
        "--",
        "sh",
        "-c",
        "busybox mkdir /new && echo mine >/new/file && echo rows >/stray.db",
    ]);
    project.write(
        "compose.override.yaml",
        "services: {store: {volumes: ['new:/new']}, web: {volumes: ['new:/new']}}\nvolumes: {new: {}}",
    );
    project.ok("compose up");
    assert_eq!(project.ok("exec shop-store -- busybox cat /new/file"), "mine\n");
    eventually("an alarm names the database", || {
        crate::running::alarms(&cluster).contains("stray.db")
    });
}
