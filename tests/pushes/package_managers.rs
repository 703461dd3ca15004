//! Pushes an app twice with the current release of each package manager. The second push restores the cached dependencies.

use super::{Clone, page};
use crate::support::Cluster;
use crate::support::command::{run, said};
use std::process::Command;

const NODE_SERVER: &str = "const text = `${require('fs').readFileSync('version')} ${require('is-number')(1)}`;
require('http').createServer((_, response) => response.end(text)).listen(process.env.PORT, process.env.HOST);";

const PYTHON_SERVER: &str = "import os, six
from wsgiref.simple_server import make_server

def app(request, respond):
    respond('200 OK', [])
    return [f\"{open('version').read()} {str(six.PY3).lower()}\".encode()]

make_server(os.environ['HOST'], int(os.environ['PORT']), app).serve_forever()
";

/// `script` creates the dependency files with the tool, which it installs into `$TOOLS`.
fn push_twice(cluster: &Cluster, app: &str, (server, text): (&str, &str), script: &str) {
    let (clone, tools) = (Clone::new(), tempfile::tempdir().expect("a directory"));
    clone.git("rm -q Procfile app.py");
    clone.write(server, text);
    clone.write(".gitignore", "node_modules\n.venv\n.yarn\n.pnp.*\n");
    let mut shell = Command::new("sh");
    shell
        .args(["-ec", script])
        .current_dir(clone.path())
        .env("TOOLS", tools.path());
    // In CI, these tools refuse to write a lock file.
    said(&run(shell.env_remove("CI").env("HOME", tools.path()), ""));
    for version in ["first", "second"] {
        clone.commit(version);
        clone.git(&format!("push {}/git/{app} main", cluster.nodes[0].http));
        let host = format!("{app}.apps.onward.internal");
        assert_eq!(page(cluster, &host), format!("{version} true"), "{app}");
    }
}

#[test]
#[ignore = "downloads packages"]
fn of_node() {
    let cluster = Cluster::start(1);
    for (app, program, package) in [
        ("npm", "npm", "npm"),
        ("pnpm", "pnpm", "pnpm"),
        ("yarn-classic", "yarn", "yarn"),
        ("yarn", "yarn", "@yarnpkg/cli-dist"),
    ] {
        let script = format!(
            r#"npm install --global --prefix "$TOOLS" {package}@latest
            PATH=$TOOLS/bin:$PATH
            echo '{{"name": "app", "packageManager": "{program}@'"$({program} --version)"'",
                "scripts": {{"build": "node --check server.js", "start": "node server.js"}}}}' >new.json
            mv new.json package.json
            {program} add is-number"#
        );
        push_twice(&cluster, app, ("server.js", NODE_SERVER), &script);
    }
}

#[test]
#[ignore = "downloads packages"]
fn of_python() {
    let cluster = Cluster::start(1);
    for (tool, commands) in [
        ("pip", "echo six >requirements.txt"),
        ("uv", "uv init --bare --name app && uv add --no-sync six"),
        (
            "poetry",
            "poetry init --no-interaction --name app && poetry add --lock six",
        ),
        ("pipenv", "pipenv install six"),
    ] {
        let script = format!(
            r#"python3 -m venv "$TOOLS" && "$TOOLS/bin/pip" install --quiet {tool}
            mkdir "$TOOLS/only" && ln -s "$TOOLS/bin/{tool}" "$TOOLS/only"
            PATH=$TOOLS/only:$PATH
            {commands}"#
        );
        push_twice(&cluster, tool, ("main.py", PYTHON_SERVER), &script);
    }
}

#[test]
#[ignore = "downloads packages"]
fn of_rust() {
    let server = r#"use std::io::{Read, Write};
fn main() {
    let [host, port] = ["HOST", "PORT"].map(|name| std::env::var(name).unwrap());
    for mut client in std::net::TcpListener::bind(format!("{host}:{port}")).unwrap().incoming().flatten() {
        let text = format!("{} {}", include_str!("../version"), itoa::Buffer::new().format(1) == "1");
        let _ = client.read(&mut [0; 4096]);
        let _ = write!(client, "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{text}", text.len());
    }
}"#;
    let script = "cargo init --name app && cargo add itoa";
    push_twice(&Cluster::start(1), "cargo", ("src/main.rs", server), script);
}
