//! The commands that change volumes, or only some services of a project.

use super::lifecycle::start;
use super::{Project, instance, page};
use crate::running::json;
use crate::support::eventually;

const SHOP: &str = r#"
name: shop
x-service: &service {image: base, stop_signal: SIGKILL}
services:
  web: {<<: *service, command: httpd -f -p 80 -h /www, ports: ["80:80"], volumes: ["pages:/www"], depends_on: [db]}
  db: {<<: *service, command: sleep 3600, volumes: ["rows:/rows"]}
  mail: {<<: *service, command: sleep 3600, environment: {VERSION: one}}
volumes: {pages: {}, rows: {}}
"#;

#[test]
#[ignore = "restores a project's data several times"]
fn a_volume_is_filled_and_emptied_and_the_others_stay() {
    let (engine, cluster) = start();
    let project = Project::new(&cluster, &[("compose.yaml", SHOP), ("local/index.html", "local")]);
    let shows = |text: &str| eventually(text, || page(&cluster, "shop-web", "index.html") == text);
    let rows = || project.ok("exec shop-db -- ls /rows");
    project.ok("compose up");
    project.ok("exec shop-db -- touch /rows/first");
    assert!(project.ok("app volume list shop").contains("/rows"));
    project.refused("app volume empty shop page --yes", "it has pages, rows");
    project.refused(
        "app volume fill shop pages --from compose.yaml --yes",
        "tar archive",
    );

    project.ok("app volume fill shop pages --from local --yes");
    shows("local");
    let script = "echo docker >/pages/index.html && chown -R 1000:1000 /pages";
    engine.docker(&[
        "run",
        "--rm",
        "--volume",
        "old:/pages",
        "base",
        "sh",
        "-c",
        script,
    ]);
    let fill = |volume: &str| {
        let mut command = std::process::Command::new(crate::support::ONWARD);
        command.args([
            "app",
            "volume",
            "fill",
            "shop-web",
            "pages",
            "--yes",
            "--docker-volume",
            volume,
        ]);
        command
            .env("ONWARD_SERVER", cluster.servers())
            .env("DOCKER_HOST", engine.host());
        crate::support::command::run(&mut command, "")
    };
    assert!(super::text(&fill("odl")).contains("Docker has no volume `odl`"));
    crate::support::command::said(&fill("old"));
    shows("docker");
    assert_eq!(
        project.ok("exec shop-web -- stat -c %u /www /www/index.html"),
        "1000\n1000\n"
    );

    project.ok("app volume empty shop pages --yes");
    shows("it serves");
    assert_eq!(rows(), "first\n");
    project.ok("app restore shop --undo --yes");
    shows("docker");

    project.ok("compose down --volumes --yes");
    project.ok("compose up");
    shows("it serves");
    assert_eq!(rows(), "");
    project.ok("app restore shop --undo --yes");
    shows("docker");
    assert_eq!(rows(), "first\n");
}

#[test]
#[ignore = "deploys a project several times"]
fn up_and_pull_change_only_the_named_services() {
    let (engine, cluster) = start();
    let project = Project::new(&cluster, &[("compose.yaml", SHOP)]);
    project.refused("compose up wbe", "has no service `wbe`");
    project.ok("compose up web");
    assert_eq!(
        json(&cluster, "app get shop")["children"],
        serde_json::json!(["shop-db", "shop-web"])
    );
    project.ok("compose up");

    let changed = SHOP
        .replace("VERSION: one", "VERSION: two")
        .replace("-h /www", "-h /www/");
    project.write("compose.yaml", &changed);
    let instances = || ["shop-web", "shop-db", "shop-mail"].map(|app| instance(&cluster, app));
    project.ok("compose up web");
    assert_eq!(instances(), [2, 1, 1]);

    engine.make_debian_base("base", &[("newer", "")], &[]);
    project.ok("compose pull db mail --yes");
    assert_eq!(instances(), [2, 2, 2]);
    project.ok("exec shop-mail -- test -e /newer");
    eventually("the project has recorded the pull", || {
        json(&cluster, "app get shop")["serving"]["rollout"].is_null()
    });
    project.ok("rollback shop");
    for app in ["shop-db", "shop-mail"] {
        project.ok(&format!("exec {app} -- test ! -e /newer"));
    }
}
