//! Apps in containers, on a real engine: from an image and from a Dockerfile, through crashes of the node and of the engine.

use crate::running::{json, told};
use crate::support::command::{run, said};
use crate::support::engine::Engine;
use crate::support::{Cluster, ONWARD, Process, eventually, free_ports};
use onward_access::Keys;
use std::fs;
use std::process::{Command, Stdio};

/// An app's response through the ingress of a node.
fn get(cluster: &Cluster, place: usize, app: &str) -> Option<String> {
    let url = format!("http://{}/", cluster.nodes[place].ingress);
    let answer = cluster.http.get(url).header("Host", format!("{app}.test")).send();
    answer.ok()?.error_for_status().ok()?.text().ok()
}

fn is_served(cluster: &Cluster, app: &str, text: &str) {
    for place in 0..cluster.nodes.len() {
        eventually(&format!("{app} says {text:?} through node {place}"), || {
            get(cluster, place, app).as_deref() == Some(text)
        });
    }
}

/// The containers of an app that run, and those that do not.
fn containers(engine: &Engine, app: &str) -> (Vec<String>, usize) {
    let names = |arguments: &[&str]| -> Vec<String> {
        let filter = format!("name=-{app}-");
        let arguments = [arguments, &["--quiet", "--no-trunc", "--filter", &filter]].concat();
        engine.docker(&arguments).lines().map(str::to_owned).collect()
    };
    let running = names(&["ps"]);
    let all = names(&["ps", "--all"]);
    let ended = all.iter().filter(|id| !running.contains(id)).count();
    (running, ended)
}

#[test]
fn apps_run_in_containers() {
    let mut engine = Engine::start();
    engine.make_image("shop:1", "one");
    engine.make_image("shop:2", "two");
    engine.docker(&["run", "--detach", "--network=none", "--name=somebody-s", "shop:1"]);
    let host = engine.host();
    let cluster = Cluster::start_with(3, &[("DOCKER_HOST", &host)]);

    cluster.ok(&["app", "set", "shop", "--image", "shop:1", "--route", "shop.test"]);
    cluster.ok(&["deploy", "shop"]);
    is_served(&cluster, "shop", "one");
    cluster.ok(&["deploy", "shop", "--ref", "2"]);
    is_served(&cluster, "shop", "two");
    eventually("the first container is gone", || {
        containers(&engine, "shop").0.len() == 1
    });
    cluster.ok(&["rollback", "shop"]);
    is_served(&cluster, "shop", "one");
    let refused = cluster.cli(&["deploy", "shop", "--ref", "3"]);
    let told = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(told.contains("image shop:3"), "{told}");
    is_served(&cluster, "shop", "one");

    let source = tempfile::tempdir().expect("a temporary directory");
    let path = source.path().to_str().expect("UTF-8");
    let commit = |text: &str, dockerfile: &str| {
        Engine::write_source(source.path(), text);
        let file = source.path().join("Dockerfile");
        let whole = fs::read_to_string(&file).expect("readable") + dockerfile;
        fs::write(file, whole).expect("writable");
        for arguments in [
            &["init", "--quiet", "--initial-branch=main"][..],
            &["add", "."],
            &["commit", "--quiet", "-m", text],
        ] {
            let git = Command::new("git")
                .args([
                    "-C",
                    path,
                    "-c",
                    "user.name=test",
                    "-c",
                    "user.email=test@localhost",
                ])
                .args(arguments)
                .status();
            assert!(git.expect("git is installed").success());
        }
    };
    commit("made here", "");
    let run = "echo \"$GREETING\" >/www/index.html; cat /data/* >>/www/index.html; echo data >/data/file; exec busybox httpd -f \
               -p $PORT -h /www";
    let run = run.replace("cat ", "busybox cat ");
    cluster.ok(&[
        "app",
        "set",
        "site",
        "--repository",
        path,
        "--dockerfile",
        "Dockerfile",
        "--run",
        &run,
        "--env",
        "GREETING=hello",
        "--route",
        "site.test",
    ]);
    cluster.ok(&["deploy", "site"]);
    is_served(&cluster, "site", "hello\n");
    cluster.ok(&["app", "restart", "site"]);
    is_served(&cluster, "site", "hello\ndata\n");
    // A source without a Dockerfile is built and run on a base image.
    engine.make_base("base:1");
    let base = [
        "--repository",
        path,
        "--base-image",
        "base:1",
        "--build",
        "echo 'made in \"there\"' >index.html; pwd >>index.html",
    ];
    let run = [
        "--run",
        "exec /bin/busybox httpd -f -p $PORT -h .",
        "--route",
        "made.test",
    ];
    cluster.ok(&[&["app", "set", "made"][..], &base, &run].concat());
    cluster.ok(&["deploy", "made"]);
    is_served(&cluster, "made", "made in \"there\"\n/app\n");
    // A volume starts with the image's content, and keeps what the app wrote.
    let [port] = free_ports();
    cluster.ok(&[
        "app",
        "set",
        "kept",
        "--image",
        "shop:1",
        "--volume",
        "pages=/www",
        "--route",
        "kept.test",
        "--publish",
        &format!("{}:8000", port.port()),
    ]);
    cluster.ok(&["deploy", "kept"]);
    is_served(&cluster, "kept", "one");
    eventually("its port is published", || {
        let answer = cluster.http.get(format!("http://{port}/")).send();
        answer.is_ok_and(|answer| answer.text().is_ok_and(|text| text == "one"))
    });
    cluster.ok(&["exec", "kept", "--", "sh", "-c", "echo written >/www/index.html"]);
    cluster.ok(&["deploy", "kept", "--ref", "2"]);
    is_served(&cluster, "kept", "written\n");
    // Only the files of this image are used.
    let page = [
        "--repository",
        path,
        "--dockerfile",
        "Dockerfile",
        "--static",
        "/www",
        "--route",
        "page.test",
    ];
    cluster.ok(&[&["app", "set", "page"][..], &page].concat());
    cluster.ok(&["deploy", "page"]);
    is_served(&cluster, "page", "made here");
    assert_eq!(containers(&engine, "page"), (Vec::new(), 0));
    let said = |arguments: &[&str]| cluster.ok(arguments).trim().to_owned();
    let asked = "echo $GREETING $ONWARD_APP; /bin/busybox cat /data/file";
    for how in ["exec", "run"] {
        assert_eq!(said(&[how, "site", "--", "sh", "-c", asked]), "hello site\ndata");
        let failed = cluster.cli(&[how, "site", "--", "sh", "-c", "echo no >&2; exit 9"]);
        assert_eq!(failed.status.code(), Some(9));
        assert_eq!(failed.stderr, b"no\n");
    }
    let seconds = format!("{}", 300_000 + std::process::id());
    let sleeps = || {
        let found = Command::new("pgrep")
            .args(["-f", &format!("sleep {seconds}$")])
            .output();
        let found = String::from_utf8(found.expect("pgrep runs").stdout).expect("digits");
        // The watcher's command line matches too.
        found.lines().count()
    };
    let mut watcher = Command::new(ONWARD)
        .args([
            "exec",
            "site",
            "--server",
            &cluster.servers(),
            "--",
            "/bin/busybox",
            "sleep",
            &seconds,
        ])
        .stdin(Stdio::piped())
        .spawn()
        .expect("starts");
    eventually("the command runs beside its watcher", || sleeps() == 2);
    watcher.kill().expect("it runs");
    watcher.wait().expect("it ran");
    eventually("the command is gone with its watcher", || sleeps() == 0);
    let refused = cluster.cli(&["exec", "site", "--", "nothing-such"]);
    assert_ne!(refused.status.code(), Some(0));
    commit("broken", "RUN echo not this way; exit 7\n");
    let refused = cluster.cli(&["deploy", "site"]);
    let told = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(
        told.contains("for Dockerfile failed") && told.contains("not this way"),
        "{told}"
    );
    is_served(&cluster, "site", "hello\ndata\n");

    // A container that cannot even start, for lack of a shell, is not left behind.
    let archive = source.path().join("bare.tar");
    let packed = Command::new("tar")
        .args(["-C", path, "-cf"])
        .arg(&archive)
        .arg("busybox")
        .status();
    assert!(packed.expect("tar runs").success());
    engine.docker(&["import", archive.to_str().expect("UTF-8"), "bare:1"]);
    cluster.ok(&["app", "set", "bare", "--image", "bare:1", "--run", "true"]);
    let refused = cluster.cli(&["deploy", "bare"]);
    let told = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(told.contains("/bin/sh"), "{told}");
    eventually("nothing is left of what never ran", || {
        containers(&engine, "bare") == (Vec::new(), 0)
    });

    eventually("the containers that were made to read images are gone", || {
        let opened = ["ps", "--all", "--quiet", "--filter", "label=onward.opened"];
        engine.docker(&opened).is_empty()
    });

    // The container outlives its node, which finds it again; and is replaced once when the engine dies.
    let before = containers(&engine, "shop").0;
    let status = cluster.cli(&["app", "get", "shop", "-o", "json"]);
    let status: serde_json::Value = serde_json::from_slice(&status.stdout).expect("JSON");
    let node = status["serving"]["active"]["node"].as_u64().expect("it serves");
    cluster.kill(node);
    let _node = cluster.revive_with(node, &[("DOCKER_HOST", &host)]);
    is_served(&cluster, "shop", "one");
    assert_eq!(containers(&engine, "shop"), (before.clone(), 0));
    engine.crash();
    eventually(
        "one new container runs, and nothing is left of the old one",
        || {
            let (running, ended) = containers(&engine, "shop");
            running.len() == 1 && running != before && ended == 0
        },
    );
    is_served(&cluster, "shop", "one");

    for app in ["shop", "site", "page", "kept", "made"] {
        cluster.ok(&["app", "delete", app, "--yes"]);
    }
    eventually("nothing is left", || {
        let [shop, site] = ["shop", "site"].map(|app| containers(&engine, app));
        let networks = engine.docker(&["network", "ls", "--quiet", "--filter", "driver=bridge"]);
        (shop, site) == ((Vec::new(), 0), (Vec::new(), 0)) && networks.is_empty()
    });
    // One that was made to read an image, just when the node or the engine died, goes after an hour.
    engine.docker(&["container", "prune", "--force", "--filter", "label=onward.opened"]);
    let others = engine.docker(&["ps", "--all", "--format", "{{.Names}}"]);
    assert_eq!(others, "somebody-s");
}

/// A registry that lets `me` in with `to@ken`, or everybody.
pub fn registry(folder: &std::path::Path, is_open: bool) -> (Process, String) {
    let [address] = free_ports();
    let file = |name: &str, text: &str| {
        let path = folder.join(name);
        fs::write(&path, text).expect("writable");
        path
    };
    let logins = file(
        "logins",
        "me:$2b$05$7GQlnJLMqPYGatXW0conCuzWRJXmfpW8ICVCssPkX.9uLaFeTYuSS\n",
    );
    let config = format!(
        "version: 0.1\nstorage: {{filesystem: {{rootdirectory: {}}}}}\nhttp: {{addr: {address}}}\nauth: {{htpasswd: {{realm: test, \
         path: {}}}}}\n",
        folder.join("registry").display(),
        logins.display()
    );
    let config = config
        .lines()
        .filter(|line| !(is_open && line.starts_with("auth")))
        .collect::<Vec<_>>()
        .join("\n");
    let child = Command::new("docker-registry")
        .arg("serve")
        .arg(file("registry.yml", &config))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("docker-registry is installed: scripts/install-deps");
    let registry = Process::of(child);
    eventually("the registry answers", || {
        std::net::TcpStream::connect(address).is_ok()
    });
    (registry, format!("localhost:{}", address.port()))
}

#[test]
fn a_private_image_is_fetched_with_the_login_in_a_secret() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let engine = Engine::start();
    let (_registry, address) = registry(folder.path(), false);
    let image = format!("{address}/team/shop");
    engine.make_image(&image, "private");
    engine.push(&image, "me", "to@ken");
    let of_team = format!("{address}/team/lab");
    engine.make_image(&of_team, "lab");
    engine.push(&of_team, "me", "to@ken");

    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    let keys = Keys::create(folder.path()).expect("is new");
    keys.save(&cluster.nodes[0].dir.join("data")).expect("has none");
    let cluster = cluster.restart_with(str::to_owned);
    cluster.ok(&[
        "app",
        "set",
        "blog",
        "--archive",
        "blog.tar.gz",
        "--dockerfile",
        "Dockerfile",
        "--route",
        "blog.test",
    ]);
    let source = tempfile::tempdir().expect("a directory");
    let mount = "RUN --mount=type=secret,id=DOOR busybox head -c 5 /run/secrets/DOOR >/www/index.html";
    fs::write(
        source.path().join("Dockerfile"),
        format!("FROM {image}\n{mount}\n"),
    )
    .expect("writable");
    let deploy = ["deploy", "blog", "--from", source.path().to_str().expect("UTF-8")];
    let refusal = cluster.refusal(&deploy);
    assert!(refusal.contains("apps.registries_secret"), "{refusal}");
    cluster.ok(&["settings", "set", "apps.registries_secret=registries"]);
    cluster.ok(&["secret", "rotate-key"]);
    let mut put = Command::new(ONWARD);
    put.args(["secret", "put", "registries", "--server", &cluster.servers()]);
    said(&run(&mut put, &format!("https://me:to%40ken@{address}\n")));
    cluster.ok(&["app", "set", "blog", "--build-secret", "DOOR=registries"]);
    cluster.ok(&deploy);
    is_served(&cluster, "blog", "https");
    cluster.ok(&[
        "app",
        "set",
        "shop",
        "--image",
        &image,
        "--route",
        "shop.test",
        "--memory",
        "64",
    ]);
    cluster.ok(&["deploy", "shop"]);
    is_served(&cluster, "shop", "private");

    cluster.ok(&["team", "create", "green"]);
    cluster.ok(&["team", "assign", "green", "app/lab", "secret/own"]);
    cluster.ok(&["settings", "set", r#"apps.credential_teams=["red"]"#]);
    cluster.ok(&["app", "set", "lab", "--image", &of_team, "--route", "lab.test"]);
    let refusal = cluster.refusal(&["deploy", "lab"]);
    assert!(refusal.contains("--login-secret"), "{refusal}");
    let mut put = Command::new(ONWARD);
    put.args([
        "secret",
        "put",
        "own",
        "--team",
        "green",
        "--server",
        &cluster.servers(),
    ]);
    said(&run(&mut put, &format!("https://me:to%40ken@{address}\n")));
    cluster.ok(&["app", "set", "lab", "--login-secret", "own"]);
    cluster.ok(&["deploy", "lab"]);
    is_served(&cluster, "lab", "lab");

    let id = &containers(&engine, "shop").0[0];
    assert_eq!(
        engine.docker(&["inspect", "--format", "{{.HostConfig.Memory}}", id]),
        (64 << 20).to_string()
    );
}

#[test]
fn an_image_is_built_once_and_taken_by_other_engines() {
    let engines = [Engine::start(), Engine::start()];
    let source = tempfile::tempdir().expect("a temporary directory");
    Engine::write_source(source.path(), "built");
    let dockerfile = fs::read_to_string(source.path().join("Dockerfile")).expect("readable");
    let random = "RUN /bin/busybox head -c 16 /dev/urandom | /bin/busybox md5sum >/www/id\n";
    fs::write(source.path().join("Dockerfile"), dockerfile + random).expect("writable");

    let cluster = Cluster::start(3);
    let ids: Vec<u64> = cluster.nodes.iter().map(|node| node.id).collect();
    let place = std::sync::atomic::AtomicUsize::new(0);
    let cluster = cluster.restart_with(|text| {
        let place = place.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        // The third node has no engine.
        let host = engines
            .get(place)
            .map_or("unix:///nowhere".to_owned(), Engine::host);
        text.replace("[apps]", &format!("[apps]\ndocker_host = \"{host}\""))
    });
    for id in &ids[..2] {
        cluster.ok(&["node", "label", &id.to_string(), "docker=yes"]);
    }
    let app = [
        "--archive",
        "page.tar.gz",
        "--dockerfile",
        "Dockerfile",
        "--on",
        "docker=yes",
        "--replicas",
        "2",
    ];
    cluster.ok(&[&["app", "set", "page"][..], &app].concat());
    let path = source.path().to_str().expect("UTF-8");
    cluster.ok(&["deploy", "page", "--from", path]);
    let said = |instance: &str| {
        cluster.ok(&[
            "exec",
            "page",
            "--instance",
            instance,
            "--",
            "/bin/busybox",
            "cat",
            "/www/id",
        ])
    };
    assert_eq!(said("1"), said("2"));
    for engine in &engines {
        assert_eq!(containers(engine, "page").0.len(), 1);
    }
    cluster.ok(&["app", "delete", "page", "--yes"]);
    eventually("nothing is left", || {
        engines
            .iter()
            .all(|engine| containers(engine, "page") == (Vec::new(), 0))
    });
}

#[test]
fn an_agent_copies_the_image_that_a_builder_built() {
    let engines = [Engine::start(), Engine::start()];
    let source = tempfile::tempdir().expect("a temporary directory");
    Engine::write_source(source.path(), "built");
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "settings set apps.run_on_servers=false");
    let add = |name: &str, engine: &Engine, arguments: &[&str]| {
        let dir = cluster.agent_dir(name);
        let config = fs::read_to_string(dir.join("onward.toml")).expect("readable");
        let config = format!("{config}[apps]\ndocker_host = \"{}\"\n", engine.host());
        fs::write(dir.join("onward.toml"), config).expect("writable");
        cluster.add_agent(&dir, &cluster.join_token(arguments))
    };
    let (builder, _builder) = add("builder", &engines[0], &["--builder"]);
    let _worker = add("worker", &engines[1], &["--label", "role=worker"]);
    told(
        &cluster,
        "app set page --archive page.tar.gz --dockerfile Dockerfile --on role=worker --route page.test",
    );
    cluster.ok(&["deploy", "page", "--from", source.path().to_str().expect("UTF-8")]);
    assert_eq!(json(&cluster, "build list page")["items"][0]["node"], builder);
    assert_eq!(
        engines
            .each_ref()
            .map(|engine| containers(engine, "page").0.len()),
        [0, 1]
    );
    eventually("the container serves", || {
        get(&cluster, 0, "page").is_some_and(|page| page.contains("built"))
    });
}

/// Waits until the newest rollout of the app has reached a step, and returns its number.
fn comes_to(cluster: &Cluster, step: &str) -> u64 {
    let mut number = 0;
    eventually(&format!("the rollout comes to {step}"), || {
        let rollout = cluster.cli(&["rollout", "get", "shop", "-o", "json"]);
        let Ok(rollout) = serde_json::from_slice::<serde_json::Value>(&rollout.stdout) else {
            return false;
        };
        number = rollout["rollout"].as_u64().expect("a number");
        let mut trail = rollout["trail"].as_array().expect("a list").iter();
        trail.any(|passage| passage["step"] == step)
    });
    number
}

/// Each crash takes seconds.
#[test]
#[ignore = "takes minutes: `make nightly`"]
fn rollouts_complete_once_whatever_is_killed_at_which_step() {
    let mut engine = Engine::start();
    engine.make_image("shop:1", "one");
    engine.make_image("shop:2", "two");
    let host = engine.host();
    let cluster = Cluster::start_with(3, &[("DOCKER_HOST", &host)]);
    cluster.ok(&["app", "set", "shop", "--image", "shop:1", "--route", "shop.test"]);
    cluster.ok(&["deploy", "shop"]);
    let mut revived = Vec::new();
    let steps = [
        "queued",
        "fetching",
        "building",
        "starting",
        "checking",
        "switching",
        "draining",
    ];
    for (round, step) in steps.iter().flat_map(|step| [step; 3]).enumerate() {
        let (reference, text) = if round % 2 == 0 {
            ("2", "two")
        } else {
            ("1", "one")
        };
        cluster.ok(&["deploy", "shop", "--ref", reference, "--no-wait"]);
        let number = comes_to(&cluster, step);
        match round % 3 {
            0 => engine.crash(),
            // The leader, and the node that works on it.
            victim => {
                let rollout = cluster.ok(&["rollout", "get", "shop", "-o", "json"]);
                let rollout: serde_json::Value = serde_json::from_str(&rollout).expect("JSON");
                let works = rollout["node"].as_u64().filter(|_| victim == 2);
                let node = works.unwrap_or_else(|| cluster.leader());
                revived.retain(|(id, _)| *id != node);
                cluster.kill(node);
                revived.push((node, cluster.revive_with(node, &[("DOCKER_HOST", &host)])));
            }
        }
        comes_to(&cluster, "done");
        is_served(&cluster, "shop", text);
        eventually("one container is left", || {
            let (running, ended) = containers(&engine, "shop");
            (running.len(), ended) == (1, 0)
        });
        let restarts = comes_to(&cluster, "done") - number;
        assert!(restarts <= 1, "{step}: what crashed was started {restarts} times");
    }
}
