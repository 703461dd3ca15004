use super::*;
use serde_json::json;
use std::fs;

fn try_files(files: &[(&str, &str)]) -> Result<Project, Errors> {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    convert(&Options {
        directory: directory.path().to_owned(),
        is_confined: true,
        name: Some("p".to_owned()),
        ..Options::default()
    })
}

/// A project whose one service has these keys in its line 4.
fn try_service(keys: &str) -> Result<Project, Errors> {
    let text = format!("services:\n  web:\n    image: web\n    {keys}");
    try_files(&[
        ("compose.yaml", &text),
        (
            ".env",
            "\u{feff}SET=yes\r\nEMPTY=\r\nexport DB_PASSWORD='a$b'\r\nBOTH=\"$SET\\$\" # note",
        ),
    ])
}

fn spec(keys: &str) -> Value {
    try_service(keys).unwrap().apps[1]["spec"].take()
}

#[test]
fn variables_are_interpolated() {
    for (text, expected) in [
        ("$SET ${SET} $$SET $1 $", "yes yes $SET $1 $"),
        ("${EMPTY:-a}|${EMPTY-a}|${UNSET-a}|$UNSET", "a||a|"),
        ("${EMPTY:+a}|${EMPTY+a}|${UNSET+a}|${EMPTY?}", "|a||"),
        ("${UNSET:-${OTHER:-$BOTH}} ${UNSET:-{a}}", "yes$ {a}"),
    ] {
        assert_eq!(spec(&format!("environment: ['A={text}']"))["env"]["A"], expected);
    }
}

#[test]
fn passwords_become_secrets() {
    let project = try_service("environment: [DB_PASSWORD, 'URL=db://u:${DB_PASSWORD}@db', 'DSN=db://u:literal@db', A=$SERVICE_PASSWORD_64_A]").unwrap();
    let spec = &project.apps[1]["spec"];
    assert_eq!(spec["env"], json!({"URL": "db://u:{{secret:DB_PASSWORD}}@db"}));
    assert_eq!(
        spec["container"]["placeholders"],
        json!({"DB_PASSWORD": "p.DB_PASSWORD"})
    );
    assert_eq!(
        spec["secrets"],
        json!({"A": "p.SERVICE_PASSWORD_64_A", "DB_PASSWORD": "p.web.DB_PASSWORD", "DSN": "p.web.DSN"})
    );
    assert_eq!(project.secrets[0]["value_base64"], "YSRi");
    assert_eq!(project.secrets[1]["generate"]["length"], 64);
}

#[test]
fn files_are_merged() {
    let project = try_files(&[
        (
            "compose.yaml",
            "include: [parts/db.yaml]\nservices:\n  web: {extends: {file: parts/base.yaml, service: base}, environment: {B: 2}, volumes: ['a:/a:ro']}\n  debug: {image: x, profiles: [debug]}",
        ),
        (
            "compose.override.yaml",
            "services: {web: {command: b 'c d', user: !reset null, volumes: [{source: b, target: /a/}], ports: !override [81]}}",
        ),
        (
            "parts/base.yaml",
            "services: {base: {image: web, user: me, command: [a], env_file: web.env, environment: [A=1, B=1], ports: [80]}}",
        ),
        ("parts/web.env", "A=0\nC=3"),
        ("parts/db.yaml", "services: {db: {image: 'db:$TAG'}}"),
        ("parts/.env", "TAG=1.10"),
    ]);
    let [group, db, web] = &project.unwrap().apps[..] else {
        panic!("three apps")
    };
    assert_eq!(group["spec"]["services"], json!(["db", "web"]));
    assert_eq!(db["spec"]["image"], "db:1.10");
    assert_eq!(web["spec"]["env"], json!({"A": "1", "B": "2", "C": "3"}));
    assert_eq!(
        web["spec"]["container"],
        json!({"command": ["b", "c d"], "mounts": {"/a": {"volume": "b"}}})
    );
    assert_eq!(web["spec"]["port"], 81);
}

#[test]
fn only_ports_that_are_meant_to_be_public_are() {
    for private in [
        "'15432:5432'",
        "'127.0.0.1:8080:80'",
        "'[::1]:80:80'",
        "{target: 6379, published: 6379}",
    ] {
        let spec = spec(&format!("ports: [{private}]"));
        assert_eq!(
            (&spec["protocol"], &spec["ports"]),
            (&json!("tcp"), &Value::Null),
            "{private}"
        );
    }
    let spec = spec("ports: ['2222:22', '8080:3000', '5353:53/udp']");
    assert_eq!((&spec["protocol"], &spec["port"]), (&json!("http"), &json!(3000)));
    assert_eq!(spec["ports"], json!([{"listen": 2222, "port": 22}]));
    assert_eq!(
        spec["container"]["udp_ports"],
        json!([{"listen": 5353, "port": 53}])
    );
}

#[test]
fn an_archive_depends_only_on_its_own_files() {
    let source = |comment: &str, ignored, code| {
        let compose = format!("services: {{web: {{build: .}}}} # {comment}");
        let files = [
            ("compose.yaml", &*compose),
            ("Dockerfile", "FROM a"),
            (".dockerignore", "logs/"),
            ("logs/a", ignored),
            ("src/logs", code),
        ];
        try_files(&files).unwrap().apps[1]["spec"]["source"].take()
    };
    assert_eq!(source("a", "a", "a"), source("b", "b", "a"));
    assert_ne!(source("a", "a", "a"), source("a", "a", "b"));
}

#[test]
fn what_is_not_honored_is_reported_with_its_line() {
    let bomb = String::from_iter((1..30).map(|level| format!("&a{level} [*a{0}, *a{0}], ", level - 1)));
    for (keys, expected) in [
        ("volume: [a]", "unknown key `volume`"),
        ("privileged: true", "`privileged` is refused"),
        ("network_mode: host", "`network_mode` is refused"),
        (
            "volumes: ['/run/docker.sock:/a']",
            "the host path /run/docker.sock is refused",
        ),
        ("volumes: ['../a:/a']", "the path leads outside"),
        ("env_file: /etc/passwd", "the path leads outside"),
        ("volumes: ['a:/a']\n    scale: 2", "several replicas would write"),
        ("user: ${EMPTY:?}", "variable EMPTY is required"),
        ("depends_on: [db]", "service `db` is not defined"),
        ("image: again", "duplicate key"),
        ("x-onward: {rutes: []}", "x-onward: "),
        ("extends: web", "nested too deeply"),
        (
            &format!("x-a: {}{}", "[".repeat(40), "]".repeat(40)),
            "nested too deeply",
        ),
        (
            &format!("x-a: [&a0 a, {bomb}]"),
            "the project expands to too much data",
        ),
        ("logging: {driver: none}", "`logging` is ignored"),
    ] {
        let report = try_service(keys).map_or_else(
            |errors| errors.to_string(),
            |project| project.warnings[0].to_string(),
        );
        assert!(
            report.starts_with(&format!("compose.yaml line 4: {expected}")),
            "{report}"
        );
    }
}

#[test]
fn a_port_that_bypasses_sign_in_must_be_asked_for() {
    let ports = |extension: &str| {
        spec(&format!(
            "ports: ['80:80', '8443:443']\n    x-onward: {extension}"
        ))["ports"]
            .take()
    };
    let published = json!([{"listen": 8443, "port": 443}]);
    assert_eq!(ports("{auth: {/: {mode: hard}}}"), Value::Null);
    assert_eq!(ports("{auth: {}}"), published);
}

#[test]
fn costly_projects_are_refused_before_the_work() {
    let mounts = Vec::from_iter((0..5000).map(|number| format!("/m{number}"))).join(", ");
    let refused = try_service(&format!("volumes: [{mounts}]")).unwrap_err();
    assert!(
        refused.to_string().contains("too many `volumes`: 5000"),
        "{refused}"
    );

    let variables = String::from_iter((0..20_000).map(|number| format!("V{number}=1\n")));
    let includes = format!("include: [{}]", "other/compose.yaml, ".repeat(20_000));
    let files = [
        ("compose.yaml", &*includes),
        (".env", &variables),
        ("other/compose.yaml", ""),
    ];
    let refused = try_files(&files).unwrap_err();
    assert!(refused.to_string().contains("too much data"), "{refused}");
}

fn convert_text(text: &str, options: Options) -> Result<Project, Errors> {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("compose.yaml"), text).unwrap();
    convert(&Options {
        directory: directory.path().to_owned(),
        is_confined: true,
        name: Some("p".to_owned()),
        ..options
    })
}

#[test]
fn a_deployed_project_keeps_its_life_cycle_until_it_opts_in() {
    let services = "services:
  a: {image: a, ports: [80], init: true}
  b: {image: b, restart: always}
  c: {image: c, depends_on: {a: {condition: service_started}, b: {condition: service_healthy}}}";
    let last = |top: &str, has_former_lifecycle| {
        let mut options = Options::default();
        options.deployed.has_former_lifecycle = has_former_lifecycle;
        let mut apps = convert_text(&format!("{top}\n{services}"), options).unwrap().apps;
        assert_eq!(apps[1]["spec"]["service"]["optional_port"], true);
        assert!(apps[1]["spec"]["service"]["restart"] != "on_failure" && apps[1]["spec"]["ignore"].is_null());
        (
            apps[3]["spec"]["service"].take(),
            apps[3]["spec"]["ignore"].take(),
        )
    };
    let current = (
        json!({"group": "p", "name": "c", "depends_on": ["b"], "starts_after": ["a"], "restart": "on_failure"}),
        json!(["init"]),
    );
    assert_eq!(last("", false), current);
    assert_eq!(last("x-onward: {lifecycle: compose}", true), current);
    let former = json!({"group": "p", "name": "c", "depends_on": ["a", "b"]});
    assert_eq!(last("", true), (former, Value::Null));
}

#[test]
fn a_volume_with_a_name_keeps_its_first_key() {
    let project = |volumes: &str| {
        let mut options = Options::default();
        options.deployed.volume_names = [("orders".to_owned(), "data".to_owned())].into();
        let text = format!("services: {{db: {{image: db, volumes: ['new:/a']}}}}\nvolumes: {volumes}");
        convert_text(&text, options)
    };
    let apps = project("{new: {name: orders}}").unwrap().apps;
    assert_eq!(apps[1]["spec"]["container"]["mounts"]["/a"]["volume"], "data");
    let apps = project("{new: {name: other}}").unwrap().apps;
    assert_eq!(
        apps[0]["spec"]["volume_names"],
        json!({"orders": "data", "other": "new"})
    );
    let refused = project("{new: {name: orders}, data: {}}").unwrap_err();
    assert!(refused.to_string().contains("same files"), "{refused}");
}

#[test]
fn host_paths_and_missing_env_files_have_substitutes() {
    let text = "x-onward: {host_paths: {/srv/shop: files}}
services: {web: {image: web, env_file: .env, volumes: ['/srv/shop:/a', '/srv/shop/db:/b']}}";
    let refused = convert_text(text, Options::default()).unwrap_err();
    assert!(
        refused.to_string().contains("onward app set p --env-file .env"),
        "{refused}"
    );
    let options = Options {
        variables: [("TITLE".to_owned(), "shop".to_owned())].into(),
        secret_variables: [("KEY".to_owned(), "shop-key".to_owned())].into(),
        ..Options::default()
    };
    let spec = convert_text(text, options).unwrap().apps[1]["spec"].take();
    assert_eq!(
        (&spec["env"], &spec["secrets"]),
        (&json!({"TITLE": "shop"}), &json!({"KEY": "shop-key"}))
    );
    let volume = |path: &str| spec["container"]["mounts"][path]["volume"].as_str().unwrap();
    assert!(volume("/a") == "files" && volume("/b").starts_with("files-db-"));
}
