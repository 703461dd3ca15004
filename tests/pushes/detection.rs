//! Pushes of ordinary repositories, which declare neither a build nor a start command.

use super::{Clone, page};
use crate::running::{json, told};
use crate::support::engine::Engine;
use crate::support::{Cluster, ONWARD};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

const HOST: &str = "shop.apps.onward.internal";

/// Writes the wheel of a package whose `TEXT` is "installed".
const MAKE_WHEEL: &str = r#"
import zipfile
with zipfile.ZipFile("greeting-1.0-py3-none-any.whl", "w") as wheel:
    wheel.writestr("greeting.py", "TEXT = 'installed'")
    wheel.writestr("greeting-1.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: greeting\nVersion: 1.0\n")
    wheel.writestr("greeting-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
    wheel.writestr("greeting-1.0.dist-info/RECORD", "")
"#;

const PYTHON_SERVER: &str = r#"
import os, greeting
from wsgiref.simple_server import make_server

def app(request, respond):
    respond("200 OK", [])
    return [f"{open('version').read()} {greeting.TEXT} {os.environ['WEB_CONCURRENCY']}".encode()]

make_server(os.environ["HOST"], int(os.environ["PORT"]), app).serve_forever()
"#;

/// A clone without a Procfile, whose remote `onward` is the app `shop`.
fn ordinary(cluster: &Cluster, files: &[(&str, &str)]) -> Clone {
    let clone = Clone::new();
    clone.git("rm -q Procfile app.py");
    for (name, text) in files {
        clone.write(name, text);
    }
    clone.commit("two");
    clone.git(&format!("remote add onward {}/git/shop", cluster.nodes[0].http));
    clone
}

#[test]
fn python_dependencies_are_installed_once() {
    let wheels = tempfile::tempdir().unwrap();
    // Builds run as another user.
    std::fs::set_permissions(wheels.path(), PermissionsExt::from_mode(0o755)).unwrap();
    let made = Command::new("python3")
        .args(["-c", MAKE_WHEEL])
        .current_dir(wheels.path())
        .status();
    assert!(made.expect("Python is installed").success());
    let cluster = Cluster::start(1);
    let links = wheels.path().display();
    told(
        &cluster,
        &format!(r#"settings set apps.build_env={{PIP_NO_INDEX="1",PIP_FIND_LINKS="{links}"}}"#),
    );
    let clone = ordinary(
        &cluster,
        &[
            ("main.py", PYTHON_SERVER),
            ("requirements.txt", "\u{feff}greeting==1.0\r\n"),
        ],
    );
    let output = clone.git("push onward main");
    assert!(
        output.contains("detected Python 3.") && output.contains("main.py"),
        "{output}"
    );
    assert_eq!(page(&cluster, HOST), "two installed 2");

    // Only the cache still has the package.
    drop(wheels);
    clone.commit("three");
    clone.git("push onward main");
    assert_eq!(page(&cluster, HOST), "three installed 2");

    clone.write(".python-version", "3.2\n");
    clone.commit("four");
    let (_, output) = clone.try_git("push onward main");
    assert!(
        output.contains("Python 3.2") && output.contains("apps.install_runtimes"),
        "{output}"
    );
    assert_eq!(page(&cluster, HOST), "three installed 2");
    assert_eq!(json(&cluster, "app get shop")["serving"]["release"], 2);
}

#[test]
fn a_site_in_a_subdirectory_is_built_and_then_served() {
    let cluster = Cluster::start(1);
    let clone = ordinary(
        &cluster,
        &[
            (
                "onward.yaml",
                "kind: app\nname: shop\nspec:\n  directory: web\n  build_env: {TITLE: built}\n",
            ),
            ("web/index.html", "unbuilt"),
            (
                "web/package.json",
                r#"{"scripts": {"build": "mkdir dist && printf $TITLE >dist/index.html"}}"#,
            ),
        ],
    );
    let output = clone.git("push onward main");
    assert!(
        output.contains("detected Node.js") && output.contains("`dist`"),
        "{output}"
    );
    assert_eq!(page(&cluster, HOST), "built");
}

#[test]
fn a_workspace_is_installed_at_its_root_and_its_build_reaches_other_apps() {
    let cluster = Cluster::start(1);
    Clone::new().git(&format!("push {}/git/api main", cluster.nodes[0].http));
    let server = "require('http').createServer((_, out) => out.end(require('words') + process.env.mark)).listen(process.env.PORT, process.env.HOST)";
    let words = r#"{"name": "words", "version": "1.0.0", "scripts": {"build": "sh build.sh"}}"#;
    let clone = ordinary(
        &cluster,
        &[
            (".npmrc", "offline=true\n"),
            ("compose.yaml", "services: {}\n"),
            ("package.json", r#"{"workspaces": ["store", "words"]}"#),
            (
                "store/package.json",
                r#"{"scripts": {"start": "node a.js"}, "dependencies": {"words": "*"}}"#,
            ),
            ("store/a.js", server),
            ("words/package.json", words),
            (
                "words/build.sh",
                r#"echo "module.exports = '$(curl -s "http://$API_HOST:$API_PORT/")'" >index.js"#,
            ),
        ],
    );
    told(
        &cluster,
        "app set shop --repository onward:shop --detect --directory store --refuse-failed --uses api --route https://Bücher.test/ mark=!",
    );
    clone.refused("push onward main", "needs the package `words` of its workspace");
    told(&cluster, "app set shop --unset directory --no-deploy");
    clone.commit("three");
    let output = clone.git("push onward main");
    assert!(output.contains("compose.yaml is not used"), "{output}");
    assert_eq!(page(&cluster, "xn--bcher-kva.test"), "one -!");
}

#[test]
fn app_init_in_a_subdirectory_prepares_the_first_push() {
    let cluster = Cluster::start(1);
    let clone = ordinary(&cluster, &[("web/index.html", "home")]);
    let init = || {
        let output = Command::new(ONWARD)
            .env("ONWARD_SERVER", cluster.servers())
            .args(["app", "init", "shop"])
            .current_dir(clone.path().join("web"))
            .output();
        output.unwrap().status.success()
    };
    assert!(init());
    let written = std::fs::read_to_string(clone.path().join("web/onward.yaml")).unwrap();
    clone.write(
        "web/onward.yaml",
        &format!("{written}  routes: [{{host: shop.test}}]\n"),
    );
    assert!(!init(), "the edited file was overwritten");
    clone.commit("three");
    clone.git("push onward main");
    assert_eq!(page(&cluster, "shop.test"), "home");
}

#[test]
fn an_app_that_was_declared_by_hand_is_not_detected_until_it_opts_in() {
    let cluster = Cluster::start(1);
    told(
        &cluster,
        "app set shop --repository onward:shop --route shop.test",
    );
    let clone = Clone::new();
    clone.write(
        "onward.yaml",
        "kind: app\nname: shop\nspec:\n  env: {GREETING: file}\n",
    );
    clone.commit("two");
    let push = format!("push {}/git/shop main", cluster.nodes[0].http);
    assert!(!clone.git(&push).contains("detected"));
    assert_eq!(page(&cluster, "shop.test"), "two -");

    told(&cluster, "app set shop --detect");
    clone.commit("three");
    assert!(clone.git(&push).contains("detected"));
    assert_eq!(page(&cluster, "shop.test"), "three file");
}

#[test]
fn a_push_keeps_what_app_set_has_changed() {
    let cluster = Cluster::start(1);
    let clone = Clone::new();
    clone.git(&format!("remote add onward {}/git/shop", cluster.nodes[0].http));
    let commit = |version: &str, spec: &str| {
        clone.write(
            "onward.yaml",
            &format!("kind: app\r\nname: shop\r\nspec: {spec}\r\n"),
        );
        clone.commit(version);
    };
    commit("two", "{routes: [{host: shop.test}], env: {GREETING: file}}");
    clone.git("push onward main");
    assert_eq!(page(&cluster, "shop.test"), "two file");

    let variables = cluster.file(".env", "# local\r\nexport GREETING=\"by hand\"\r\n");
    let output = told(
        &cluster,
        &format!("app set shop --route other.test --env-file {variables}"),
    );
    assert!(output.contains("onward.yaml"), "{output}");
    clone.commit("three");
    let output = clone.git("push onward main");
    assert!(
        output.contains("keeps the routes that were changed outside"),
        "{output}"
    );
    assert_eq!(
        ["shop.test", "other.test"].map(|host| page(&cluster, host)),
        ["three by hand"; 2]
    );

    commit("four", "{replica: 2}");
    clone.refused("push onward main", "replica");
    assert_eq!(page(&cluster, "shop.test"), "three by hand");
}

#[test]
fn a_push_lists_the_fields_that_it_changes_and_a_missing_onward_yaml_changes_none() {
    let cluster = Cluster::start(1);
    let manifest = |spec: &str| format!("kind: app\nname: shop\nspec: {spec}\n");
    let first = manifest("{static: ., routes: [{host: shop.test}], env: {TITLE: hidden}, drain_ms: 0}");
    let clone = ordinary(&cluster, &[("index.html", "home"), ("onward.yaml", &first)]);
    let push = |version: &str, expected: &[&str]| {
        clone.commit(version);
        let output = clone.git("push onward main");
        for text in expected {
            assert!(output.contains(text), "`{text}` is not in: {output}");
        }
        assert!(!output.contains("hidden"), "a variable is shown: {output}");
        json(&cluster, "app get shop")["spec"].clone()
    };
    let declared = push(
        "three",
        &["set env.TITLE", "set routes: [", "changed drain_ms: 30000 -> 0"],
    );

    clone.git("mv onward.yaml onward.yml");
    assert_eq!(
        push("four", &["onward.yml is ignored", "the file is missing"]),
        declared
    );
    assert_eq!(page(&cluster, "shop.test"), "home");
    clone.write("onward.yaml", &first.replace("name: shop", "name: shpo"));
    assert_eq!(
        push("five", &["the file is ignored", "keeps its configuration"]),
        declared
    );

    clone.write("onward.yaml", &manifest("{}"));
    let reset = push(
        "six",
        &["removed env.TITLE", "removed routes (was [", "shop.test"],
    );
    assert!(reset["routes"].is_null() && !declared["routes"].is_null());
}

/// Stand-ins for a language's official image and for a buildpacks builder, which have the same commands.
const IMAGES: [(&str, &str); 2] = [
    (
        "stand-in/node:20",
        r#"FROM base:1
RUN printf '#!/bin/sh\ncase $1 in start) exec httpd -f -p $PORT -h /app;; *) echo "$*" >>/tmp/npm;; esac\n' >/bin/npm \
 && printf '#!/bin/sh\necho "$*" >>/tmp/apk\n' >/bin/apk && busybox chmod +x /bin/npm /bin/apk
"#,
    ),
    (
        "stand-in/builder:1",
        r#"FROM base:1
ENV CNB_USER_ID=1000 CNB_GROUP_ID=1000
WORKDIR /cnb/lifecycle
RUN printf '#!/bin/sh\ntest -e package.json\n' >detector \
 && printf '#!/bin/sh\nprintf "buildpacks $(id -u)" >index.html\n' >builder \
 && printf '#!/bin/sh\ncase $0 in */web) exec httpd -f -p $PORT -h /workspace;; esac; shift; exec "$@"\n' >launcher \
 && busybox chmod +x *
"#,
    ),
];

#[test]
fn with_a_container_runtime_the_site_names_the_base_image_or_the_builder() {
    let engine = Engine::start();
    engine.make_base("base:1");
    for (name, dockerfile) in IMAGES {
        let context = tempfile::tempdir().unwrap();
        let setup = "RUN busybox --install -s /bin && mkdir -p /tmp /etc && chmod 1777 /tmp \
                     && echo root:x:0:0::/:/bin/sh >/etc/passwd && echo root:x:0: >/etc/group";
        std::fs::write(
            context.path().join("Dockerfile"),
            format!("{dockerfile}{setup}\n"),
        )
        .unwrap();
        engine.build(name, context.path());
    }
    let cluster = Cluster::start_with(1, &[("DOCKER_HOST", &engine.host())]);
    told(
        &cluster,
        r#"settings set apps.base_images={node="stand-in/node:{version}"}"#,
    );
    let package =
        r#"{"engines": {"node": "20.x"}, "scripts": {"start": "node ."}, "dependencies": {"express": "4"}}"#;
    let clone = ordinary(
        &cluster,
        &[
            ("package.json", package),
            ("index.html", "in a container"),
            ("Procfile", "web: npm start\n"),
            (
                "onward.yaml",
                "kind: app\nname: shop\nspec:\n  system_packages: [ffmpeg]\n",
            ),
        ],
    );
    let output = clone.git("push onward main");
    assert!(output.contains("Node.js 20 (image stand-in/node:20)"), "{output}");
    assert_eq!(page(&cluster, HOST), "in a container");
    let calls = told(&cluster, "exec shop -- cat /tmp/apk /tmp/npm");
    assert!(calls.contains("ffmpeg") && calls.contains("install"), "{calls}");

    told(
        &cluster,
        "settings set apps.buildpacks_builder=stand-in/builder:1",
    );
    clone.git("rm -q Procfile index.html");
    clone.write("onward.yaml", "kind: app\nname: shop\nspec: {}\n");
    clone.commit("three");
    clone.git("push onward main");
    assert_eq!(page(&cluster, HOST), "buildpacks 1000");
}
