//! Rolling upgrades of three servers with access control from the released binaries, while a client writes.
//!
//! The binaries are not in the repository. `scripts/test-integration` skips a test whose binary is missing, and says so.

use crate::support::command::{run, said, status_text, words};
use crate::support::machine::{Machine, onward, refused};
use crate::support::peers::told;
use crate::support::{Cluster, ONWARD, Process, agents, eventually, signal};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{self, TryRecvError};
use std::thread;

/// Unpacks the binary of a release into `dir`.
fn unpack(release: &str, dir: &Path) -> PathBuf {
    let prebuilt =
        std::env::var_os("ONWARD_PREBUILT").map_or_else(|| "../shared/prebuilt".into(), PathBuf::from);
    let packed = prebuilt.join(format!(
        "onward-{release}-{}-linux-gnu.zst",
        std::env::consts::ARCH
    ));
    assert!(
        packed.exists(),
        "{} is missing: set ONWARD_PREBUILT, or pass `--skip upgrade::from_{release}`",
        packed.display()
    );
    let binary = dir.join("onward");
    let unpacked = Command::new("zstd")
        .args(["-q", "-d"])
        .arg(packed)
        .arg("-o")
        .arg(&binary)
        .status();
    assert!(unpacked.expect("zstd runs").success());
    fs::set_permissions(&binary, fs::Permissions::from_mode(0o755)).expect("our file");
    binary
}

/// The cluster status as a machine's server reports it; null if it does not respond.
fn status(machine: &Machine) -> Value {
    let status = machine.cli(&words("cluster status -o json"));
    serde_json::from_slice(&status.stdout).unwrap_or_default()
}

fn members(machine: &Machine) -> Vec<Value> {
    status(machine)["members"].as_array().cloned().unwrap_or_default()
}

/// Waits until a machine's server has caught up in a cluster of `count` voters.
fn until_all_vote(machine: &Machine, count: usize) {
    eventually("all servers vote and have caught up", || {
        let members = members(machine);
        members.len() == count
            && members.iter().all(|member| member["voter"] == true)
            && machine.cli(&["kv", "get", "written/0"]).status.success()
    });
}

/// Three machines on which a release has formed a cluster.
struct Site {
    machines: [Machine; 3],
    released: PathBuf,
    ca: PathBuf,
    token: String,
}

impl Site {
    fn start(release: &str, dir: &Path) -> (Site, Vec<Process>) {
        let released = unpack(release, dir);
        let machines = [1, 2, 3].map(|number| Machine::new(dir, number).with(&released));
        let first = &machines[0];
        let mut servers = vec![first.serve(&["init", "--cluster", "north"], "")];
        eventually("the first server is ready", || {
            first.cli(&["cluster", "status"]).status.success()
        });
        said(&first.cli(&words("kv put written/0 0")));
        let token = said(&first.cli(&words("token create ann --role admin")));
        for (machine, count) in machines[1..].iter().zip(2..) {
            let invited = said(&first.cli(&words("cluster invite -o json")));
            let invited: Value = serde_json::from_str(&invited).expect("JSON");
            let text = |field: &str| invited[field].as_str().expect("text").to_owned();
            let join = ["join", &text("url"), "--authority", &text("authority")];
            servers.push(machine.serve(&join, &text("secret")));
            until_all_vote(machine, count);
        }
        let ca = dir.join("ca.pem");
        let keys = fs::read_to_string(first.path("data/keys/api.pem")).expect("readable");
        let (certificate, _) = keys.split_once("-----BEGIN PRIVATE KEY").expect("a key after it");
        fs::write(&ca, certificate).expect("writable");
        (
            Site {
                machines,
                released,
                ca,
                token,
            },
            servers,
        )
    }

    fn client(&self, arguments: &[&str]) -> Output {
        let urls = self
            .machines
            .each_ref()
            .map(|machine| format!("https://{}:7400", machine.address));
        onward(arguments)
            .env("ONWARD_CA", &self.ca)
            .env("ONWARD_TOKEN", self.token.trim())
            .env("ONWARD_SERVER", urls.join(","))
            .output()
            .expect("it runs")
    }

    /// Stops the server of a machine, starts `binary` in its place, and waits until the cluster is whole again.
    fn restart(&self, servers: &mut [Process], place: usize, binary: impl AsRef<Path>) {
        let (machine, server) = (&self.machines[place], &mut servers[place]);
        signal(server.id(), Signal::SIGTERM);
        server.ended();
        let log = fs::File::options().append(true).open(machine.dir.join("log"));
        let serve = Command::new(binary.as_ref())
            .args([
                "serve",
                "--exit-with-parent",
                "--config",
                &machine.path("onward.toml"),
            ])
            .stdin(Stdio::null())
            .stderr(log.expect("a log"))
            .spawn();
        *server = Process::of(serve.expect("it starts"));
        said(&self.client(&words("cluster status --wait")));
    }

    /// Runs `steps` while a client writes, and checks that no write was refused or lost.
    fn while_writing(&self, steps: impl FnOnce()) {
        let written = thread::scope(|scope| {
            // The writer stops when `running` is dropped, which a panic does too.
            let (running, stop) = mpsc::channel::<()>();
            let writer = scope.spawn(move || {
                let mut written = 0;
                while stop.try_recv() == Err(TryRecvError::Empty) {
                    written += 1;
                    said(&self.client(&["kv", "put", &format!("written/{written}"), &written.to_string()]));
                }
                written
            });
            // Servers exit with the thread that started them, so the steps stay on this one.
            steps();
            drop(running);
            writer.join().expect("no write is refused")
        });
        let listed = said(&self.client(&words("kv list written/ --limit 100000 -o json")));
        let listed: Value = serde_json::from_str(&listed).expect("JSON");
        let items = listed["items"].as_array().or(listed.as_array()).expect("a list");
        assert_eq!(items.len(), written + 1, "nothing is lost");
    }

    fn wait_for_the_highest_level(&self) {
        eventually("the feature level has risen", || {
            self.machines.iter().map(status).all(|status| {
                status["feature_level"].is_u64() && status["feature_level"] == status["feature_level_max"]
            })
        });
    }
}

/// That release leaves silences and other tables out of the state hash, and feature level 12 adds them.
#[test]
fn from_46b0d237_with_app_data_and_without_a_false_divergence() {
    upgrade_with_app_data("46b0d237", "notes.before-");
}

#[test]
fn from_e1e7fa28_with_app_data() {
    upgrade_with_app_data("e1e7fa28", " superseded ");
}

/// `set_aside` is how the list of data directories shows the one that the release's restore has replaced.
fn upgrade_with_app_data(release: &str, set_aside: &str) {
    let dir = crate::support::secure::open_folder();
    let (site, mut servers) = Site::start(release, dir.path());
    site.wait_for_the_highest_level();
    let silence = |node: usize| {
        let target = format!("node/{node}");
        said(&site.client(&["alarm", "silence", &target, "--for", "1h", "--reason", "upgrade"]));
        // Each server responds only once a majority has confirmed its state hash.
        for machine in &site.machines {
            let listed = said(&machine.cli(&words("alarm silences")));
            assert!(listed.contains(&target), "{listed}");
        }
    };
    silence(1);
    // An app with data, a backup, and the directory that a restore has set aside.
    let run = r#"echo >>"$DATA_DIR/starts"; exec python3 -m http.server --bind "$HOST" "$PORT""#;
    let source = crate::running::Source::new();
    said(&site.client(&["app", "set", "notes", "--archive", "notes.tar.gz", "--run", run]));
    said(&site.client(&["deploy", "notes", "--from", source.path()]));
    let in_app = |script| said(&site.client(&["exec", "notes", "--", "sh", "-c", script]));
    in_app("echo monday >$DATA_DIR/rows");
    said(&site.client(&words("app backup notes")));
    said(&site.client(&words("app restore notes --yes")));
    in_app("echo tuesday >$DATA_DIR/rows");
    let backup = site.machines[0].path("old.backup");
    said(&site.machines[0].cli(&["cluster", "backup", &backup]));
    site.while_writing(|| {
        for place in 0..3 {
            site.restart(&mut servers, place, ONWARD);
            silence(place + 1);
        }
        site.wait_for_the_highest_level();
        silence(1);
    });
    eventually("both directories are adopted", || {
        let listed = said(&site.client(&words("app data list notes")));
        listed.contains(" current ") && listed.contains(set_aside)
    });
    said(&site.client(&words("app restore notes --yes")));
    assert_eq!(in_app("cat $DATA_DIR/rows").trim(), "monday");
    said(&site.client(&words("app restore notes --undo --yes")));
    assert_eq!(in_app("cat $DATA_DIR/rows").trim(), "tuesday");
    said(&site.client(&words("app delete notes --yes")));
    eventually("the app has stopped", || {
        !site.client(&words("app get notes")).status.success()
    });
    said(&onward(&["verify", &backup]).output().expect("it runs"));
    for (machine, server) in site.machines.iter().zip(&mut servers) {
        signal(server.id(), Signal::SIGTERM);
        assert!(server.ended().success(), "{}", machine.log());
        let log = machine.log();
        for word in ["diverged", "different data", "is damaged"] {
            assert!(!log.contains(word), "{log}");
        }
        said(
            &onward(&["verify", &machine.path("data")])
                .output()
                .expect("it runs"),
        );
    }
}

#[test]
fn from_e1e7fa28_with_operations_in_progress() {
    let dir = crate::support::secure::open_folder();
    let (site, mut servers) = Site::start("e1e7fa28", dir.path());
    site.wait_for_the_highest_level();
    let ok = |line: &str| said(&site.client(&words(line)));
    let json = |line: &str| serde_json::from_str::<Value>(&ok(&format!("{line} -o json"))).expect("JSON");
    let in_app = |app, script| said(&site.client(&["exec", app, "--", "sh", "-c", script]));
    let begin = |method: &str, path: &str| {
        let mut curl = Command::new("curl");
        curl.args([
            "-fsS",
            "-X",
            method,
            "--unix-socket",
            &site.machines[0].path("data/onward.sock"),
        ]);
        said(&run(curl.arg(format!("http://localhost/v1/{path}")), ""));
    };
    let manifest = dir.path().join("app.yaml");
    let source = crate::running::Source::new();
    for app in ["saving", "restoring"] {
        let spec = format!(
            r#"archive: {app}.tar.gz
run: exec python3 -m http.server --bind "$HOST" "$PORT"
drain_ms: 0
backup:
  run: cd "$DATA_DIR"; while [ -e wait ]; do sleep 0.1; done; cp rows backup/
  restore: cd "$DATA_DIR"; cp backup/rows ."#
        );
        fs::write(&manifest, spec).expect("writable");
        ok(&format!("app set {app} -f {}", manifest.display()));
        ok(&format!("deploy {app} --from {}", source.path()));
        in_app(app, "echo monday >$DATA_DIR/rows");
        eventually("the data is found", || {
            json(&format!("app get {app}"))["data"].is_object()
        });
    }
    // A restore that waits for its app to start, a backup that waits for its command, and a move that waits for a node.
    ok("app backup restoring");
    in_app("restoring", "echo tuesday >$DATA_DIR/rows");
    ok("app stop restoring --yes");
    ok("app restore restoring --yes");
    in_app("saving", "touch $DATA_DIR/wait");
    begin("POST", "apps/saving/backups");
    let data = json("app get saving")["data"].clone();
    let home = data["node"].as_u64().expect("a node");
    let others = Vec::from_iter((1..=3).filter(|node| *node != home));
    for node in &others {
        begin("PUT", &format!("nodes/{node}/drain"));
    }
    begin("POST", &format!("nodes/{home}/evacuate"));

    for place in 0..3 {
        site.restart(&mut servers, place, ONWARD);
    }
    site.wait_for_the_highest_level();
    assert_eq!(json("app backups restoring")["awaits_start"], true);
    fs::remove_file(Path::new(data["path"].as_str().expect("a path")).join("wait")).expect("our file");
    eventually("the backup is stored", || {
        json("app backups saving")["backups"][0]["by_command"] == true
    });
    ok("app start restoring");
    ok(&format!("node resume {}", others[0]));
    eventually("the data has moved", || {
        json("app get saving")["data"]["node"] == others[0]
    });
    for app in ["saving", "restoring"] {
        eventually("the app runs on its data", || {
            site.client(&["exec", app, "--", "sh", "-c", "cat $DATA_DIR/rows"])
                .stdout
                == b"monday\n"
        });
    }
}

/// Lets an agent of this release build, run, back up and restore an app for a new server.
fn serve_with_an_agent_of(release: &str) -> (Cluster, agents::OwnAgent) {
    use crate::ingress::curl;
    use crate::running::{RUN, Source, answers, ask, declare, home, json, told};
    let cluster = Cluster::start_with_keys(1);
    let dir = cluster.agent_dir("old");
    let released = unpack(release, &dir);
    let [ingress] = crate::support::free_ports();
    let config = std::fs::read_to_string(dir.join("onward.toml")).expect("readable");
    std::fs::write(
        dir.join("onward.toml"),
        format!("{config}[ingress]\nlisten = \"{ingress}\"\n"),
    )
    .expect("writable");
    let token = cluster.join_token(&["--builder", "--ingress"]);
    said(&agents::join_with(
        &released,
        &dir,
        &cluster.nodes[0].http,
        &token,
    ));
    let agent = agents::run_with(&released, &dir);
    eventually("the agent is ready", || cluster.listed(1001)["offer"].is_object());
    // An agent of 0.2.0 knows neither the second setting nor `keep_daily`.
    told(
        &cluster,
        "settings set apps.run_on_servers=false apps.disk_reserve_mib=64",
    );
    told(
        &cluster,
        &format!("secret put word --file {}", cluster.file("word", "sesame")),
    );
    declare(
        &cluster,
        "web",
        &[RUN, "secrets: {WORD: word}", "backup: {keep_daily: 3}"],
    );
    Source::new().deploy(&cluster, "web");
    answers(&cluster, "web/env/WORD", "sesame");

    ask(&cluster, "web/keep/monday");
    assert_eq!(home(&cluster, "web"), 1001);
    told(&cluster, "app backup web");
    cluster.ok(&["exec", "web", "--", "sh", "-c", "printf tuesday >$DATA_DIR/kept"]);
    answers(&cluster, "web/kept", "tuesday");
    told(&cluster, "app restore web --yes");
    answers(&cluster, "web/kept", "monday");
    told(&cluster, "logs web");
    assert_eq!(json(&cluster, "alarm list")["critical"], 0);

    // The agent cannot enforce ingress rules, so only the server serves the app.
    let (at_agent, at_server) = (ingress.to_string(), &cluster.nodes[0].ingress);
    let responds = |ingress: &str, host: &str, status: &str| {
        eventually(&format!("{host} gets {status} at {ingress}"), || {
            curl(ingress, host, &[]).starts_with(&format!("HTTP/1.1 {status}"))
        });
    };
    responds(&at_agent, "web.test", "200");
    told(&cluster, "app set web --for /admin --allow-from 192.0.2.1");
    responds(at_server, "web.test/admin", "403");
    responds(at_server, "web.test", "200");
    responds(&at_agent, "web.test/admin", "503");
    responds(&at_agent, "web.apps.onward.internal/admin", "404");
    (cluster, agent)
}

#[test]
fn from_e1e7fa28_an_agent_works_for_a_new_server() {
    serve_with_an_agent_of("e1e7fa28");
}

#[test]
fn from_46b0d237_an_agent_works_for_a_new_server_and_gets_only_what_it_can_do() {
    use crate::running::told;
    let (cluster, agent) = serve_with_an_agent_of("46b0d237");
    let dir = cluster.dir.path().join("old");
    told(
        &cluster,
        "app set pages --archive web --run true --volume pages=pages",
    );
    told(&cluster, "deploy pages --no-wait");
    eventually("an app with a volume waits for a newer agent", || {
        told(&cluster, "app get pages").contains("the agent must be upgraded")
    });

    let refused = cluster.cli(&words("addon add web postgres --replicas 3"));
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(error.contains("runs on agent 1001"), "{error}");

    // The agent cannot delete data, so a purge waits for its upgrade.
    told(&cluster, "team create red");
    told(&cluster, "team assign red app/web");
    let socket = cluster.nodes[0].dir.join("data/onward.sock");
    let purge = format!(
        "team delete red --purge --yes --wait 1s --server unix:{}",
        socket.display()
    );
    let waiting = cluster.cli(&words(&purge));
    assert_eq!(waiting.status.code(), Some(4), "{waiting:?}");
    eventually("the app is deleted", || {
        let found = cluster.cli(&words("app get web"));
        String::from_utf8_lossy(&found.stderr).contains("not found")
    });
    told(&cluster, "team get red");
    drop(agent);
    let _agent = agents::run_with(Path::new(ONWARD), &dir);
    eventually("the team is gone", || {
        !told(&cluster, "team list").contains("red")
    });
    assert_eq!(
        said(&run(Command::new("find").arg(&dir).args(["-name", "kept"]), "")),
        ""
    );
}

#[test]
fn from_157d1a34_with_the_feature_level_held_so_that_servers_can_go_back() {
    let dir = tempfile::tempdir().expect("a directory");
    let (site, mut servers) = Site::start("157d1a34", dir.path());
    let last = &site.machines[2];
    site.while_writing(|| {
        site.restart(&mut servers, 2, ONWARD);
        // Only an upgraded server knows the setting. The others store it and ignore it.
        said(&last.cli(&words("settings set upgrade.feature_level=10")));
        site.restart(&mut servers, 1, ONWARD);
        site.restart(&mut servers, 0, ONWARD);
        eventually("the leader knows that all servers are upgraded", || {
            members(last)
                .iter()
                .filter(|member| member["feature_level_max"].as_u64() > Some(10))
                .count()
                == 3
        });
        let shown = status_text(&site.client(&words("cluster status")));
        assert!(shown.contains("holds the feature level at 10"), "{shown}");

        site.restart(&mut servers, 2, &site.released);
        assert_eq!(status(last)["feature_level"], 10);
        site.restart(&mut servers, 2, ONWARD);
    });
    said(&site.client(&words("settings reset upgrade.feature_level")));
    site.wait_for_the_highest_level();
    let too_late = site.client(&words("settings set upgrade.feature_level=10"));
    refused(&too_late, "cannot go back to 10");
}

#[test]
fn from_e1e7fa28_and_back() {
    let dir = tempfile::tempdir().expect("a directory");
    let (site, mut servers) = Site::start("e1e7fa28", dir.path());
    site.wait_for_the_highest_level();
    said(&site.client(&words("settings set upgrade.feature_level=12")));
    site.while_writing(|| {
        for binary in [Path::new(ONWARD), &site.released] {
            for place in 0..3 {
                site.restart(&mut servers, place, binary);
            }
        }
    });
    for member in members(&site.machines[0]) {
        assert_eq!(member["feature_level_max"], 12, "{member}");
    }
}

#[test]
fn from_49babb1_with_settings_in_the_files() {
    let dir = tempfile::tempdir().expect("a directory");
    let (site, mut servers) = Site::start("49babb1", dir.path());
    let machines = &site.machines;
    let client = |arguments: &[&str]| site.client(arguments);
    let files = machines.each_ref().map(|machine| {
        let text = fs::read_to_string(machine.path("onward.toml")).expect("readable");
        let text = text.replace("#zone = \"onward.internal\"", "zone = \"north.test\"");
        fs::write(machine.path("onward.toml"), &text).expect("writable");
        text
    });
    site.while_writing(|| {
        for place in 0..3 {
            site.restart(&mut servers, place, ONWARD);
        }
    });
    for (machine, before) in machines.iter().zip(files) {
        assert_eq!(
            fs::read_to_string(machine.path("onward.toml")).expect("readable"),
            before
        );
    }
    site.wait_for_the_highest_level();
    said(&client(&[
        "service",
        "register",
        "ntp",
        "a",
        "--address",
        "10.0.0.123",
        "--port",
        "123",
    ]));
    let changed = client(&["settings", "set", "dns.rate_limit=100"]);
    assert!(
        String::from_utf8_lossy(&changed.stderr).contains("applied on 3 servers"),
        "{changed:?}"
    );
    let listed: Value = serde_json::from_str(&said(&client(&["settings", "-o", "json"]))).expect("JSON");
    assert_eq!(listed["alarms"], Value::from(Vec::<Value>::new()));
    for machine in machines {
        let server = format!("@{}", machine.address);
        let answer = || told("dig", &[&server, "-p", "7453", "+short", "ntp.svc.north.test"]).1;
        eventually("the zone is that of the files", || {
            answer().trim() == "10.0.0.123"
        });
    }
}
