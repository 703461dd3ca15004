//! A push reports what really happened, and fails if its commit does not serve.

use super::{Clone, page};
use crate::running::told;
use crate::support::{Cluster, eventually};

impl Clone {
    /// Runs git, which must succeed or fail as given, and print all of `words`.
    #[track_caller]
    fn reports(&self, line: &str, succeeds: bool, words: &[&str]) {
        let (is_done, said) = self.try_git(line);
        let has_all = words.iter().all(|word| said.contains(word));
        assert!(is_done == succeeds && has_all, "git {line}: {said}");
    }

    /// Commits a page, and returns the abbreviated commit.
    fn publish(&self, text: &str) -> String {
        self.write("index.html", text);
        self.commit(text)[..7].to_owned()
    }
}

fn site(cluster: &Cluster, app: &str) -> Clone {
    let clone = Clone::new();
    clone.git("rm -q Procfile");
    clone.git(&format!("remote add onward {}/git/{app}", cluster.nodes[0].http));
    clone
}

fn index(cluster: &Cluster, app: &str) -> String {
    page(cluster, &format!("{app}.apps.onward.internal"))
}

#[test]
fn a_push_reports_what_happened() {
    let cluster = Cluster::start(1);
    branches_and_tags(&cluster);
    failures(&cluster);
    unsupported_sources(&cluster);
    warnings(&cluster);
}

fn warnings(cluster: &Cluster) {
    let clone = site(cluster, "mail");
    clone.write("Procfile", "web: exec python3 app.py\nrelease: echo migrating\n");
    clone.commit("web");
    clone.reports(
        "push onward main",
        true,
        &["running the release command", "migrating"],
    );
    assert!(told(cluster, "app set mail --uses dbb --no-deploy").contains("`dbb`, which does not exist"));
    eventually("publishing a forbidden port fails", || {
        let output = cluster.cli(&["app", "set", "mail", "--publish", "80"]);
        !output.status.success() && String::from_utf8_lossy(&output.stderr).contains("--publish 80-")
    });
    assert!(told(cluster, "app get mail").contains("cannot be published on port 80"));
    clone.write("Procfile", "worker: exec sleep 600\n");
    clone.commit("worker");
    clone.reports("push onward main", true, &["no longer has a `web` process"]);
}

fn branches_and_tags(cluster: &Cluster) {
    let clone = site(cluster, "notes");
    let one = clone.publish("first");
    let serves = format!("release 1 is serving commit {one}");
    clone.reports(
        "push onward main:master",
        true,
        &["detected a static site", &serves],
    );
    let url = format!("{}/v1/apps/notes/hook", cluster.nodes[0].http);
    assert!(told(cluster, "app hook notes").contains(&url));

    clone.publish("second");
    let production = format!("Production tracks master (commit {one} is still serving)");
    let previews = "push onward main main:b main:c main:d main:e main:f";
    clone.reports(
        previews,
        true,
        &[
            &production,
            "--ref main",
            "no preview: the app has reached its preview limit of 5",
        ],
    );
    clone.reports(
        "push onward :b :c :d :e :f :main",
        true,
        &["notes-b: preview deleted with branch b"],
    );

    clone.git("-c user.name=test -c user.email=test@onward.test tag -a -m release v1");
    clone.reports("push onward v1", true, &["onward deploy notes --ref v1"]);
    clone.reports(
        "push --force onward v1:master",
        false,
        &["TAG^{commit}:refs/heads/master"],
    );
    clone.git("push onward v1^{commit}:refs/heads/master");
    assert_eq!(index(cluster, "notes"), "second");

    // The branch hides a tag of the same name.
    clone.reports(
        "push onward main~:refs/tags/master",
        true,
        &["onward deploy notes --ref refs/tags/master"],
    );
    assert_eq!(index(cluster, "notes"), "second");
    clone.git("push onward :refs/tags/master");

    // A commit that was rolled back is deployed when it is pushed again, also by the leader.
    told(cluster, "rollback notes");
    told(cluster, "app set notes --refuse-failed false");
    clone.git("push --force onward main~:master");
    clone.git("push onward main:master");
    assert_eq!(index(cluster, "notes"), "second");
    clone.reports(
        "push onward :master",
        true,
        &["deleted master, which this app tracks"],
    );
}

fn failures(cluster: &Cluster) {
    // Without detection, the declaration and the commit can disagree.
    told(
        cluster,
        "app set shop --repository onward:shop --ref main --static . --refuse-failed",
    );
    let clone = site(cluster, "shop");
    clone.write("package.json", r#"{"scripts": {"build": "vite build"}}"#);
    clone.publish("source");
    clone.reports(
        "push onward main",
        false,
        &["--build 'npm install && npm run build' --static dist"],
    );
    assert_eq!(index(cluster, "shop"), "");
    told(cluster, "app set shop --build false");
    clone.reports(
        "push onward main",
        false,
        &["no release is serving", "push again"],
    );
    told(cluster, "app set shop --build true");
    clone.git("push onward main");
    assert_eq!(index(cluster, "shop"), "source");

    told(cluster, "app set shop --unset build");
    clone.git("rm -q package.json");
    clone.write("Procfile", "web: exec python3 app.py\n");
    clone.publish("program");
    clone.reports("push onward main", false, &["has a Procfile", "--unset static"]);
    assert_eq!(index(cluster, "shop"), "source");

    told(cluster, "app set shop --build false --refuse-failed false");
    clone.reports(
        "push onward main",
        true,
        &["is still serving", "onward app set shop --refuse-failed"],
    );
}

fn unsupported_sources(cluster: &Cluster) {
    let clone = site(cluster, "pictures");
    let remote = format!("{}/git/pictures", cluster.nodes[0].http);
    let pointer = format!(
        "version https://git-lfs.github.com/spec/v1\noid sha256:{}\nsize 9\n",
        "7".repeat(64)
    );
    clone.write(".gitattributes", "*.png filter=lfs\n");
    clone.write("logo.png", &pointer);
    clone.publish("pictures");
    clone.git(&format!(
        "clone -q --depth 1 file://{} shallow",
        clone.path().display()
    ));
    clone.reports(
        &format!("-C shallow push {remote} main"),
        false,
        &["git fetch --unshallow"],
    );
    clone.reports("push onward main", false, &["do not support Git LFS"]);
    let batch = cluster
        .http
        .post(format!("{remote}.git/info/lfs/objects/batch"))
        .send();
    let batch: serde_json::Value = batch.and_then(|response| response.json()).expect("JSON");
    assert!(
        batch["message"]
            .as_str()
            .is_some_and(|message| message.contains("LFS is not supported"))
    );
}

#[test]
fn a_server_that_listens_but_fails_to_load_its_app_is_rejected() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let server = "import os, socket
listener = socket.create_server((os.environ['HOST'], int(os.environ['PORT'])))
while not (client := listener.accept()[0]).recv(1): pass
os._exit(3)
";
    clone.write("server", server);
    clone.write("Procfile", "web: exec python3 server\n");
    clone.commit("two");
    clone.refused(
        &format!("push {}/git/shop main", cluster.nodes[0].http),
        "exited with status 3",
    );

    let server = "import os, socket, time
listener = socket.create_server((os.environ['HOST'], int(os.environ['PORT'])))
print('Please configure a random SECRET_KEY\\n[ERROR] Worker (pid:7) exited with code 1.')
time.sleep(600)
";
    clone.write("server", server);
    clone.write(
        "onward.yaml",
        "kind: app\nname: shop\nspec: {health: {deadline_ms: 3000}}\n",
    );
    clone.commit("three");
    clone.refused(
        &format!("push {}/git/shop main", cluster.nodes[0].http),
        "its workers exit; the app seems to need the variable SECRET_KEY",
    );
}

#[test]
fn a_push_warns_about_a_rejected_host_and_a_database_in_tmp() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let reserved = tempfile::Builder::new().suffix(".db").tempfile_in("/var/tmp");
    let database = reserved.unwrap().into_temp_path();
    std::fs::remove_file(&database).unwrap();
    let server = "import os, sys, http.server as http
open(sys.argv[1], 'w').write('rows')
class Handler(http.BaseHTTPRequestHandler):
    def do_HEAD(self): self.send_error(400)
http.HTTPServer((os.environ['HOST'], int(os.environ['PORT'])), Handler).serve_forever()
";
    clone.write("server", server);
    clone.write(
        "Procfile",
        &format!("web: exec python3 server {}\n", database.display()),
    );
    clone.commit("two");
    let pushed = clone.git(&format!("push {}/git/shop main", cluster.nodes[0].http));
    assert!(pushed.contains("returned 400 Bad Request"), "{pushed}");
    assert!(pushed.contains("move it to $DATA_DIR"), "{pushed}");
}

#[test]
fn uploads_survive_a_rejected_push_that_adds_their_volume_and_a_release_command() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let push = format!("push {}/git/shop main", cluster.nodes[0].http);
    let declare = |fields: &str| {
        clone.write(
            "onward.yaml",
            &format!("kind: app\nname: shop\nspec: {{drain_ms: 0, {fields}}}\n"),
        );
        clone.commit("declared");
    };
    clone.write("up/shipped", "built");
    declare("run: 'exec python3 -m http.server -b $HOST $PORT'");
    clone.git(&push);
    cluster.ok(&[
        "exec",
        "shop",
        "--",
        "sh",
        "-c",
        "echo changed >up/shipped; echo new >up/new",
    ]);
    for file in ["up/shipped", "up/new", "up/new/below"] {
        declare(&format!("run: no-such-command, volumes: {{up: {file}}}"));
        clone.refused(&push, "correct the path");
    }
    declare("run: no-such-command, before: exit 3, volumes: {up: up}");
    clone.refused(&push, "except for the new volumes");
    cluster.ok(&["app", "restart", "shop"]);
    crate::support::eventually("the first release is back with its files", || {
        cluster
            .cli(&["exec", "shop", "--", "cat", "up/shipped", "up/new"])
            .stdout
            == b"changed\nnew\n"
    });
}
