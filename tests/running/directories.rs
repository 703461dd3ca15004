//! An app runs only on its own data directory, and a restore that fails changes nothing.

use super::{RUN, Source, alarms, answers, ask, declare, home, json, told};
use crate::support::command::words;
use crate::support::{Cluster, eventually};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

fn copies(cluster: &Cluster, state: &str) -> Vec<Value> {
    let listed = json(cluster, "app data list web");
    let all = listed["copies"].as_array().into_iter().flatten();
    all.filter(|copy| copy["state"] == state).cloned().collect()
}

fn text(copy: &Value, field: &str) -> String {
    copy[field].as_str().expect("text").to_owned()
}

/// Deploys `web` with this word in its data, and returns its directory.
pub(super) fn deploy(cluster: &Cluster, lines: &[&str], word: &str) -> PathBuf {
    declare(cluster, "web", lines);
    Source::new().deploy(cluster, "web");
    ask(cluster, &format!("web/keep/{word}"));
    home(cluster, "web");
    eventually("the directory has an identity", || {
        copies(cluster, "current")
            .iter()
            .any(|copy| copy["generation"] == 1)
    });
    PathBuf::from(ask(cluster, "web/env/DATA_DIR"))
}

fn stop(cluster: &Cluster) {
    told(cluster, "app stop web --yes");
    eventually("no replica runs", || {
        json(cluster, "node list")["nodes"][0]["apps"] == serde_json::json!([])
    });
}

fn fails_to_start(cluster: &Cluster, why: &str) {
    told(cluster, "app start web");
    eventually(&format!("the start fails, because the directory {why}"), || {
        json(cluster, "app failures web")["items"][0]
            .to_string()
            .contains(why)
    });
    eventually("an alarm says so", || alarms(cluster).contains(why));
}

#[test]
fn an_app_does_not_start_on_a_missing_or_emptied_directory() {
    let cluster = Cluster::start(1);
    let directory = deploy(&cluster, &[RUN, "backup: {keep: 1}"], "monday");
    told(&cluster, "app backup web");
    // An app may delete the marker along with other files that it does not know.
    fs::remove_file(directory.join(".onward-id")).expect("a marker");
    eventually("the marker is back", || directory.join(".onward-id").exists());

    stop(&cluster);
    let volume = cluster.dir.path().join("volume");
    fs::rename(&directory, &volume).expect("movable");
    fs::create_dir(&directory).expect("writable");
    fails_to_start(&cluster, "is missing");
    assert!(cluster.refusal(&words("app backup web")).contains("is missing"));
    fs::rename(&volume, &directory).expect("movable");
    answers(&cluster, "web/kept", "monday");

    stop(&cluster);
    fs::remove_file(directory.join("kept")).expect("the data");
    fails_to_start(&cluster, "is unexpectedly empty");
    told(&cluster, "app start web --without-data");
    answers(&cluster, "web/kept", "-");
    ask(&cluster, "web/keep/tuesday");
    eventually("the new data has its own generation", || {
        copies(&cluster, "current")
            .iter()
            .any(|copy| copy["generation"] == 2)
    });
    told(&cluster, "app backup web");
    told(&cluster, "app backup web");
    let backups = json(&cluster, "app backups web")["backups"].clone();
    assert_eq!(
        (&backups[0]["backup"], &backups[1]["backup"]),
        (&3.into(), &1.into())
    );
    assert!(alarms(&cluster).contains("was started without its data"));
    told(&cluster, "app restore web --yes");
    answers(&cluster, "web/kept", "monday");
    assert!(!alarms(&cluster).contains("was started without its data"));
    assert_eq!(json(&cluster, "app backups web")["default_backup"], 1);
}

#[test]
fn lost_data_is_restored_from_its_own_backup_and_not_from_a_newer_one() {
    let cluster = Cluster::start(1);
    let directory = deploy(&cluster, &[RUN], "monday");
    told(&cluster, "app backup web");
    told(&cluster, "app restore web --yes");
    ask(&cluster, "web/keep/tuesday");
    told(&cluster, "app backup web");
    told(&cluster, "app restore web --undo --yes");
    answers(&cluster, "web/kept", "monday");
    let default = || json(&cluster, "app backups web")["default_backup"].clone();
    assert_eq!(default(), 1);
    ask(&cluster, "web/keep/wednesday");
    told(&cluster, "app backup web");
    told(&cluster, "app restore web 1 --yes");
    assert_eq!(default(), 3);

    stop(&cluster);
    fs::rename(&directory, cluster.dir.path().join("lost")).expect("movable");
    fails_to_start(&cluster, "is missing");
    told(&cluster, "app restore web --yes");
    answers(&cluster, "web/kept", "monday");
    assert_eq!(default(), 1);
}

#[test]
fn a_directory_that_changes_under_a_running_app_loses_nothing() {
    let cluster = Cluster::start(1);
    let run = r#"run: trap 'echo late >"$DATA_DIR/kept"' TERM; python3 app.py & wait"#;
    let directory = deploy(&cluster, &[run, "backup: {keep: 1}"], "monday");
    told(&cluster, "app backup web");
    fs::remove_file(directory.join("kept")).expect("the data");
    eventually("an alarm says so", || {
        alarms(&cluster).contains("unexpectedly empty")
    });
    ask(&cluster, "web/keep/tuesday");
    eventually("the alarm outlasts a write", || {
        alarms(&cluster).contains("was emptied")
    });
    told(&cluster, "app backup web");
    told(&cluster, "app restore web --yes");
    answers(&cluster, "web/kept", "monday");
    assert!(!alarms(&cluster).contains("was emptied"));

    // Another copy takes the directory's place, as a volume that is mounted late does.
    let volume = PathBuf::from(text(&copies(&cluster, "superseded")[0], "path"));
    fs::write(volume.join("kept"), "wednesday").expect("writable");
    fs::rename(&directory, cluster.dir.path().join("hidden")).expect("movable");
    fs::rename(&volume, &directory).expect("movable");
    eventually("the replica is killed", || {
        json(&cluster, "app failures web")["items"][0].is_object()
    });
    stop(&cluster);
    let parent = fs::read_dir(directory.parent().expect("a parent")).expect("readable");
    let kept = parent.filter_map(|it| fs::read_to_string(it.ok()?.path().join("kept")).ok());
    assert_eq!(Vec::from_iter(kept), ["wednesday"]);
}

#[test]
fn a_failed_restore_is_reverted_and_a_completed_one_can_be_undone() {
    let cluster = Cluster::start(1);
    let run = r#"run: if grep -qs bad "$DATA_DIR/kept"; then exit 1; fi; exec python3 app.py"#;
    deploy(&cluster, &[run], "monday");
    told(&cluster, "app backup web");
    ask(&cluster, "web/keep/bad");
    told(&cluster, "app backup web");
    ask(&cluster, "web/keep/tuesday");

    let refusal = cluster.refusal(&words("app restore web 2 --yes"));
    assert!(refusal.contains("back on its previous data"), "{refusal}");
    answers(&cluster, "web/kept", "tuesday");
    eventually("only the current copy is left", || {
        json(&cluster, "app data list web")["copies"]
            .as_array()
            .is_some_and(|all| all.len() == 1)
    });

    told(&cluster, "app restore web 1 --yes");
    answers(&cluster, "web/kept", "monday");
    told(&cluster, "app restore web --undo --yes");
    answers(&cluster, "web/kept", "tuesday");

    let [current, old] = ["current", "superseded"].map(|state| copies(&cluster, state).remove(0));
    assert_eq!((&current["size"], &old["size"]), (&7.into(), &6.into()));
    cluster.refusal(&["app", "data", "delete", "web", &text(&current, "copy"), "--yes"]);
    told(
        &cluster,
        &format!("app data delete web {} --yes", &text(&old, "copy")[..8]),
    );
    assert!(!Path::new(&text(&old, "path")).exists());
    assert_eq!(ask(&cluster, "web/kept"), "tuesday");
}

#[test]
fn a_copy_that_the_state_does_not_know_raises_an_alarm() {
    let cluster = Cluster::start_with_agents(1, 1);
    let directory = deploy(&cluster, &[RUN], "monday");
    let server = cluster.nodes[0].dir.join("data-apps/web");
    assert_ne!(directory, server);
    fs::create_dir_all(&server).expect("writable");
    fs::write(server.join("kept"), "tuesday").expect("writable");
    eventually("an alarm names the copy", || {
        alarms(&cluster).contains("unexpected copy of the data of app `web`")
    });

    let agent = cluster.agents[0].id.to_string();
    assert!(
        cluster
            .refusal(&["node", "remove", &agent, "--yes"])
            .contains("web (no backup")
    );
    let copy = copies(&cluster, "unexpected").remove(0);
    told(
        &cluster,
        &format!("app data use web {} --yes", text(&copy, "copy")),
    );
    answers(&cluster, "web/kept", "tuesday");
    eventually("the agent sets its copy aside", || !directory.exists());
    assert_eq!(copies(&cluster, "superseded")[0]["size"], 6);
    assert!(!alarms(&cluster).contains("unexpected"));
}

#[test]
fn a_database_in_the_working_directory_is_kept_with_a_warning() {
    let cluster = Cluster::start(1);
    declare(&cluster, "web", &["run: echo $$ >notes.db; exec python3 app.py"]);
    Source::new().deploy(&cluster, "web");
    let written = ask(&cluster, "web/pid");
    told(&cluster, "app restart web");
    eventually("an alarm names the file", || {
        alarms(&cluster).contains("notes.db")
    });
    // The databases and the record of the other files are in two directories.
    let kept = copies(&cluster, "temporary")
        .into_iter()
        .map(|it| text(&it, "path"));
    let mut replicas = kept.flat_map(|path| fs::read_dir(path).expect("a directory").flatten());
    assert!(replicas.any(|it| {
        fs::read_to_string(it.path().join("app/notes.db")).is_ok_and(|text| text.trim() == written)
    }));
    told(&cluster, "app data acknowledge web");
    eventually("the alarm ends", || !alarms(&cluster).contains("notes.db"));
}

#[test]
fn an_added_volume_keeps_what_the_replica_has_written_there() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    declare(&cluster, "wiki", &[RUN]);
    source.deploy(&cluster, "wiki");
    let shell = |script: &str| cluster.ok(&["exec", "wiki", "--", "sh", "-c", script]);
    shell("mkdir -p var/pages && echo mine >var/pages/home");
    told(&cluster, "app set wiki --volume pages=var/pages --no-deploy");
    source.deploy(&cluster, "wiki");
    assert_eq!(shell("cat var/pages/home $DATA_DIR/pages/home"), "mine\nmine\n");

    // Two versions of a file are both kept, also after an earlier alarm was acknowledged.
    for name in ["logo", "icon", "photo"] {
        shell(&format!(
            "mkdir {name} $DATA_DIR/{name} && echo one >{name}/{name}.png && echo two >$DATA_DIR/{name}/{name}.png"
        ));
        told(
            &cluster,
            &format!("app set wiki --volume {name}={name} --no-deploy"),
        );
        source.deploy(&cluster, "wiki");
        eventually("an alarm names the file", || {
            alarms(&cluster).contains(&format!("{name}.png"))
        });
        assert_eq!(shell(&format!("cat {name}/{name}.png")), "two\n");
        if name == "logo" {
            told(&cluster, "app data acknowledge wiki");
        }
    }
    assert!(alarms(&cluster).contains("icon.png"));
}
