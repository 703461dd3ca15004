//! Images and Dockerfiles, as `docker` runs and builds them.

use super::{Source, answers, ask, both, copies, told};
use crate::support::command::words;
use crate::support::engine::Engine;
use crate::support::{Cluster, eventually};

/// A cluster of one with an engine that has `base:1`, and the source of the app `web`.
fn start(engine: &Engine) -> (Cluster, Source) {
    engine.make_image("base:1", "plain");
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    told(
        &cluster,
        "app set web --archive web.tar.gz --dockerfile Dockerfile --route web.test",
    );
    (cluster, Source::new())
}

const DECLARING: &str = r#"FROM base:1
COPY entry version /data/
RUN --mount=type=cache,target=/cache printf x >>/cache/count; busybox cp /cache/count /www/builds
ARG TARGETOS
RUN printf $TARGETOS >/www/system
VOLUME /var/lib/rows
HEALTHCHECK --interval=1s --retries=1 CMD ["/bin/busybox", "test", "-e", "/www/warm"]
ENTRYPOINT ["/bin/sh", "/data/entry"]
"#;

#[test]
fn what_an_image_declares_holds() {
    let engine = Engine::start();
    let (cluster, source) = start(&engine);
    source.write("Dockerfile", DECLARING);
    source.write(
        "entry",
        r#"export READY=yes; (busybox sleep 1; printf warm >/www/warm) & exec "$@""#,
    );
    cluster.ok(&["app", "set", "web", "--run", "httpd -f -p 8000 -h /www"]);
    let said = source.deploy(&cluster, "web");
    assert!(
        said.contains("--volume NAME=/var/lib/rows") && said.contains("/onward-data"),
        "{said}"
    );
    assert_eq!(
        ["web/warm", "web/system"].map(|place| ask(&cluster, place)),
        ["warm", "linux"]
    );
    let seen = cluster.ok(&[
        "run",
        "web",
        "--",
        "sh",
        "-c",
        "echo $READY $DATA_DIR; busybox cat /proc/1/comm",
    ]);
    assert_eq!(seen, "yes /onward-data\ndocker-init\n");
    assert!(super::json(&cluster, "app get web")["data"].is_null());

    cluster.ok(&["exec", "web", "--", "sh", "-c", "printf rows >/www/notes.db"]);
    told(&cluster, "exec web -- busybox rm /www/warm");
    eventually("the copy is replaced", || {
        told(&cluster, "app failures web").contains("HEALTHCHECK") && ask(&cluster, "web/warm") == "warm"
    });

    eventually("its database is kept", || {
        super::alarms(&cluster).contains("notes.db")
    });

    source.write("version", "two");
    source.write(".dockerignore", "*.md\n[a");
    let refusal = cluster.refusal(&["deploy", "web", "--from", source.path()]);
    assert!(refusal.contains(".dockerignore, line 2"), "{refusal}");
    source.write(".dockerignore", "*.md");
    source.deploy(&cluster, "web");
    answers(&cluster, "web/builds", "xx");

    // Another app gets neither the layers nor the cache mounts of the first.
    told(
        &cluster,
        "app set twin --archive twin.tar.gz --dockerfile Dockerfile --route twin.test",
    );
    cluster.ok(&["app", "set", "twin", "--run", "httpd -f -p 8000 -h /www"]);
    source.deploy(&cluster, "twin");
    answers(&cluster, "twin/builds", "x");
    let container = engine.docker(&words("ps --quiet --filter name=-twin-"));
    let format = "--format={{.HostConfig.PidsLimit}} {{.HostConfig.OomScoreAdj}} {{.Config.Env}}";
    let limits = engine.docker(&["inspect", format, &container]);
    assert!(
        limits.starts_with("4096 500 ") && limits.contains("PYTHONUNBUFFERED=1"),
        "{limits}"
    );

    // What it says while its node is down.
    let last_words =
        "trap 'echo last words; exit 3' USR1; httpd -p 8000 -h /www; while :; do busybox sleep 0.1; done";
    engine.docker(&["tag", "base:1", "second:1"]);
    cluster.ok(&["app", "set", "bot", "--image", "second:1", "--run", last_words]);
    told(&cluster, "deploy bot");
    cluster.kill(cluster.nodes[0].id);
    let container = engine.docker(&words("ps --quiet --filter name=-bot-"));
    engine.docker(&["kill", "--signal=USR1", &container]);
    engine.docker(&["wait", &container]);
    let _node = cluster.revive_with(cluster.nodes[0].id, &[("DOCKER_HOST", &engine.host())]);
    eventually("they are in its log", || {
        both(&cluster.cli(&words("logs bot --previous"))).contains("last words")
    });
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn an_entrypoint_with_crlf_line_endings_is_named() {
    let engine = Engine::start();
    let (cluster, source) = start(&engine);
    source.write("start.sh", "#!/bin/sh\r\nexec httpd -f -p 8000 -h /www\r\n");
    source.write(
        "Dockerfile",
        "FROM base:1\nCOPY start.sh /\nRUN busybox chmod +x /start.sh\nENTRYPOINT [\"/start.sh\"]\n",
    );
    let refusal = cluster.refusal(&["deploy", "web", "--from", source.path()]);
    assert!(
        refusal.contains("`/start.sh` has Windows line endings"),
        "{refusal}"
    );
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn dockerignore_leaves_out_what_docker_does() {
    let engine = Engine::start();
    let (cluster, source) = start(&engine);
    let names = ["a", "b.c", ".d"];
    for folder in names
        .iter()
        .flat_map(|first| names.map(|second| format!("{first}/{second}")))
    {
        std::fs::create_dir_all(source.0.path().join(&folder)).expect("writable");
        names
            .iter()
            .for_each(|name| source.write(&format!("{folder}/{name}"), ""));
    }
    source.write("Dockerfile", "FROM base:1\nCOPY . /s\nRUN busybox find /s/a /s/b.c /s/.d -type f 2>&- | busybox sort >/www/index.html\n");
    let (parts, mut seed) = (
        ["a", "b.c", ".d", "*", "**", "*.c", "?", "[ab]*", "[^a]*", ".*"],
        7_u64,
    );
    let mut next = |count: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % count
    };
    for _ in 0..20 {
        let mut rules = String::new();
        for _ in 0..=next(4) {
            let (mark, depth) = (["", "/", "!"][next(3)], next(3));
            // Docker's two builders differ in exceptions whose folders are patterns, which the classic one here never enters.
            let among = if mark == "!" { names.len() } else { parts.len() };
            let folders = String::from_iter((0..depth).map(|_| format!("{}/", parts[next(among)])));
            let last = parts[next(parts.len())];
            rules += &format!(
                "{mark}{folders}{}
",
                if mark == "!" {
                    last.replace("**", "*")
                } else {
                    last.to_owned()
                }
            );
        }
        source.write(".dockerignore", &rules);
        engine.docker(&["build", "--quiet", "--tag=expected", source.path()]);
        let expected = engine.docker(&words(
            "run --rm --network=none expected busybox cat /www/index.html",
        ));
        source.deploy(&cluster, "web");
        assert_eq!(ask(&cluster, "web").trim(), expected, "{rules}");
    }
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn a_node_has_room_for_forty_apps_in_containers() {
    let engine = Engine::start();
    let (cluster, _) = start(&engine);
    for number in 0..40 {
        told(
            &cluster,
            &format!("app set a{number} --image base:1 --route a{number}.test"),
        );
        told(&cluster, &format!("deploy a{number}"));
    }
    assert!((0..40).all(|number| ask(&cluster, &format!("a{number}")) == "plain"));
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn podman_builds_runs_logs_and_cleans_up() {
    let engine = Engine::start_podman();
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    let source = Source::new();
    Engine::write_source(source.0.path(), "built");
    let run = "for n in 1 2 3; do echo line $n; done; exec httpd -f -p 8000 -h /www";
    let declaration = words(
        "app set web --archive web.tar.gz --dockerfile Dockerfile --route web.test --before true --run",
    );
    cluster.ok(&[&declaration[..], &[run]].concat());
    source.deploy(&cluster, "web");
    answers(&cluster, "web", "built");
    eventually("all lines are there", || {
        told(&cluster, "logs web").matches("line ").count() == 3
    });
    assert_eq!(
        cluster
            .cli(&["run", "web", "--", "sh", "-c", "exit 7"])
            .status
            .code(),
        Some(7)
    );

    let (_registry, address) = crate::containers::registry(source.0.path(), true);
    let (built, name) = (
        engine.docker(&words("images --quiet --filter reference=onward/*")),
        format!("{address}/shop:1"),
    );
    engine.docker(&["tag", &built, &name]);
    engine.docker(&["push", "--quiet", &name]);
    told(&cluster, "app delete web --yes");
    eventually("its container is gone", || {
        engine.docker(&words("ps --all --quiet")).is_empty()
    });
    engine.docker(&["rmi", "--force", &built]);
    told(
        &cluster,
        &format!("app set shop --image {name} --route shop.test"),
    );
    told(&cluster, "deploy shop");
    answers(&cluster, "shop", "built");
    assert_eq!(copies(&cluster, "shop", "web").len(), 1);
}
