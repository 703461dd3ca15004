//! The data of apps: backed up, brought back, moved, and started from when their node is lost.

use super::{RUN, Source, alarms, answers, ask, ask_through, declare, home, json, told};
use crate::support::{Cluster, ONWARD, Process, eventually};
use std::fs::File;
use std::process::{Command, Stdio};

fn backups(cluster: &Cluster, app: &str) -> Vec<u64> {
    let all = json(cluster, &format!("app backups {app}"));
    let all = all["backups"].as_array().into_iter().flatten();
    all.filter_map(|backup| backup["backup"].as_u64()).collect()
}

#[test]
fn data_come_back_move_and_outlive_their_node() {
    let cluster = Cluster::start_with_quick_failover(3, 4);
    let source = Source::new();
    declare(&cluster, "web", &[RUN, "backup: {keep: 2, failover: true}"]);
    source.deploy(&cluster, "web");
    assert!(
        cluster
            .refusal(&["app", "restore", "web", "--yes"])
            .contains("backup")
    );
    for word in ["first", "second", "third"] {
        ask(&cluster, &format!("web/keep/{word}"));
        home(&cluster, "web");
        told(&cluster, "app backup web");
    }
    assert_eq!(backups(&cluster, "web"), [3, 2]);
    told(&cluster, "app restore web 2 --yes");
    answers(&cluster, "web/kept", "second");

    ask(&cluster, "web/keep/moved");
    let next = cluster.others(home(&cluster, "web"))[0].id;
    let refusal = cluster.refusal(&["run", "web", "--node", &next.to_string(), "--", "true"]);
    assert!(refusal.contains("cannot run on node"), "{refusal}");
    let started = cluster.dir.path().join("started");
    let command = Command::new(ONWARD)
        .args(["run", "web", "--", "sh", "-c", "echo started; exec sleep 600"])
        .env("ONWARD_SERVER", cluster.servers())
        .stdin(Stdio::null())
        .stdout(File::create(&started).expect("writable"))
        .spawn();
    let mut command = Process::of(command.expect("it starts"));
    eventually("the command runs", || {
        started.metadata().is_ok_and(|it| it.len() > 0)
    });
    told(&cluster, &format!("app move web {next}"));
    assert_eq!(command.ended().code(), Some(143));
    answers(&cluster, "web/kept", "moved");
    assert_eq!(home(&cluster, "web"), next);

    ask(&cluster, "web/keep/lost");
    cluster.kill(next);
    let through = cluster.others(next)[0];
    eventually("it serves from its last backup", || {
        ask_through(&cluster, through, "web/kept") == "moved"
    });
    let _back = cluster.revive(next);
    eventually("an alarm states the loss", || {
        alarms(&cluster).contains("has lost data in a failover")
    });
    told(&cluster, "app restart web");
    assert_eq!(ask_through(&cluster, through, "web/kept"), "moved");
    assert_ne!(home(&cluster, "web"), next);

    // The failed node still has the writes that the backup lacks.
    told(&cluster, "app restore web --undo --yes");
    answers(&cluster, "web/kept", "lost");
    told(&cluster, "app data acknowledge web");
    eventually("the alarm ends", || !alarms(&cluster).contains("failover"));

    let refusal = cluster.refusal(&["cluster", "remove", &next.to_string(), "--yes"]);
    assert!(
        refusal.contains("web (") && refusal.contains("--move-data"),
        "{refusal}"
    );
    let url = format!("{}/v1/cluster/members/{next}", through.http);
    let problem: serde_json::Value = cluster
        .http
        .delete(url)
        .send()
        .and_then(|it| it.json())
        .expect("JSON");
    assert_eq!(problem["code"], "node_has_data");
    told(&cluster, &format!("cluster remove {next} --move-data --yes"));
    eventually("the data has left the removed node", || {
        ask_through(&cluster, through, "web/kept") == "lost"
    });
    let operations = told(&cluster, "operation list --state succeeded");
    assert!(operations.contains(&format!("node/{next}")), "{operations}");
}

#[test]
fn scheduled_backups_take_what_a_command_of_the_app_writes() {
    let place = tempfile::tempdir().expect("a directory");
    let section = format!(
        "\n[backup]\ninterval_s = 2\ndirectory = '{}'\n",
        place.path().display()
    );
    let (cluster, source) = (crate::schedule::start(1, &section), Source::new());
    let run = r#"  run: grep -v bad "$DATA_DIR/kept" >"$DATA_DIR/backup/dump""#;
    let restore = r#"  restore: printf 'read %s' $(cat "$DATA_DIR/backup/dump") >"$DATA_DIR/kept""#;
    declare(&cluster, "web", &[RUN, "backup:", run, restore]);
    source.deploy(&cluster, "web");
    ask(&cluster, "web/keep/good");
    eventually("a backup is made unasked", || {
        !backups(&cluster, "web").is_empty()
    });

    ask(&cluster, "web/keep/bad");
    eventually("one that fails is an alarm", || {
        alarms(&cluster).contains("`backup.run` failed")
    });
    told(&cluster, "app restore web --yes");
    answers(&cluster, "web/kept", "read good");
    eventually("the alarm ends", || !alarms(&cluster).contains("`web`"));
}

#[test]
fn a_backup_of_a_starting_app_waits_for_its_dump_command() {
    let cluster = Cluster::start(1);
    let gated = RUN.replace(
        "exec",
        r#"while test -e "$DATA_DIR/hold"; do sleep 0.1; done; exec"#,
    );
    declare(
        &cluster,
        "web",
        &[
            &gated,
            "backup:",
            r#"  run: date >"$DATA_DIR/backup/dump""#,
            "  restore: 'true'",
        ],
    );
    Source::new().deploy(&cluster, "web");
    ask(&cluster, "web/keep/word");
    home(&cluster, "web");
    let data = json(&cluster, "app get web")["data"]["path"].clone();
    let hold = format!("{}/hold", data.as_str().expect("a path"));
    std::fs::write(&hold, "").expect("writable");
    told(&cluster, "app stop web --yes");
    let has_rollout_in = |step: &str| json(&cluster, "rollout list web")["items"][0]["step"] == step;
    eventually("the replica has stopped", || ask(&cluster, "web/kept") != "word");
    told(&cluster, "app start web");
    eventually("the new replica is being checked", || has_rollout_in("checking"));

    let url = format!("{}/v1/apps/web/backups", cluster.nodes[0].http);
    let requested = cluster.http.post(url).send().expect("a response");
    assert!(requested.status().is_success(), "{requested:?}");
    std::fs::remove_file(hold).expect("writable");
    eventually("the backup is taken", || backups(&cluster, "web") == [1]);
    assert_eq!(
        json(&cluster, "app backups web")["backups"][0]["by_command"],
        true
    );
}

#[test]
fn a_backup_is_downloaded_and_restored_into_another_app() {
    let cluster = Cluster::start(1);
    let source = Source::new();
    for app in ["web", "copy"] {
        declare(&cluster, app, &[RUN]);
        source.deploy(&cluster, app);
        ask(&cluster, &format!("{app}/keep/{app}"));
        home(&cluster, app);
    }
    told(&cluster, "app backup web");
    let file = cluster.dir.path().join("web.tar.gz").display().to_string();
    told(&cluster, &format!("app download web --file {file}"));
    told(&cluster, "app restore copy --from web --yes");
    answers(&cluster, "copy/kept", "web");

    ask(&cluster, "copy/keep/changed");
    let complete = std::fs::read(&file).expect("the download");
    std::fs::write(&file, &complete[..complete.len() - 4]).expect("writable");
    let refusal = cluster.refusal(&["app", "restore", "copy", "--file", &file, "--yes"]);
    assert!(refusal.contains("not a complete"), "{refusal}");
    assert_eq!(ask(&cluster, "copy/kept"), "changed");
    std::fs::write(&file, complete).expect("writable");
    told(&cluster, &format!("app restore copy --file {file} --yes"));
    answers(&cluster, "copy/kept", "web");
}

#[test]
fn backups_on_an_agent_share_their_data_and_give_back_one_file() {
    let cluster = Cluster::start_with_agents(1, 1);
    declare(&cluster, "web", &[RUN]);
    Source::new().deploy(&cluster, "web");
    let run = |script: &str| {
        cluster.ok(&[
            "exec",
            "web",
            "--",
            "sh",
            "-c",
            &format!("cd $DATA_DIR; {script}"),
        ])
    };
    let sum = run("head -c 4M /dev/urandom >large; mkdir d; printf old >'d/a b'; cksum large");
    home(&cluster, "web");
    told(&cluster, "app backup web");
    run("printf new >'d/a b'");
    let listed = super::json(&cluster, "app backup web");
    assert!(listed["backups"][0]["size"].as_u64() > Some(4 << 20), "{listed}");
    assert!(
        listed["stored_size"]
            .as_u64()
            .is_some_and(|size| size < 4200 << 10),
        "{listed}"
    );

    cluster.ok(&["app", "restore", "web", "1", "--path", "./d/a b", "--yes"]);
    assert_eq!(run("cat d/a* d/.before-restore-*/*"), "oldnew");
    let refusal = cluster.refusal(&["app", "download", "web", "--path", "d"]);
    assert!(refusal.contains("no regular file"), "{refusal}");

    // Released clients check the archive against its ETag, and resume with ranges.
    let get =
        || crate::support::http_client().get(format!("{}/v1/apps/web/backups/2", cluster.nodes[0].http));
    let whole = get().send().expect("a response");
    let tag = whole.headers()["etag"].clone();
    let bytes = whole.bytes().expect("a body");
    assert_eq!(
        tag,
        format!("\"{}\"", onward_statemachine::files::Digest::of(&bytes))
    );
    let rest = get()
        .header("range", "bytes=3000000-")
        .header("if-range", tag)
        .send()
        .expect("a response");
    assert!(rest.bytes().expect("a body") == bytes[3_000_000..]);

    let listed = super::json(&cluster, "app backup web --full");
    assert!(listed["stored_size"].as_u64() > Some(8 << 20), "{listed}");

    // The next backup releases what only the deleted one has used.
    told(&cluster, "app delete-backup web 1 --yes");
    run("rm large");
    told(&cluster, "app backup web");
    told(&cluster, "app restore web 2 --yes");
    assert_eq!(run("cksum large"), sum);

    // Damage to earlier backups does not pass to a new one.
    told(&cluster, "app backup web");
    let damage =
        "find . -path '*/files/*' -type f -size +3M -exec sh -c 'chmod u+w $0; shred -xn1 $0' {} ';' -print";
    let damaged = std::process::Command::new("sh")
        .args(["-c", damage])
        .current_dir(&cluster.nodes[0].dir)
        .output();
    assert_ne!(crate::support::command::said(&damaged.expect("it runs")), "");
    assert!(get().send().expect("a response").status().is_server_error());
    told(&cluster, "app backup web");
    told(
        &cluster,
        &format!(
            "app download web --file {}/web.tar.gz",
            cluster.dir.path().display()
        ),
    );
}

#[test]
fn a_stopped_app_keeps_its_backups_while_its_server_is_down() {
    let cluster = Cluster::start(3);
    declare(&cluster, "web", &[RUN]);
    Source::new().deploy(&cluster, "web");
    ask(&cluster, "web/keep/only");
    let last = home(&cluster, "web");
    told(&cluster, "app backup web");
    told(&cluster, "app stop web --yes");
    cluster.kill(last);
    eventually("the server's report has expired", || {
        // Each server judges by its own copy of the reports.
        cluster.others(last).into_iter().all(|node| {
            let status = cluster.status(node).unwrap_or_default();
            let mut members = status["members"].as_array().into_iter().flatten();
            members.any(|it| it["id"] == last && it["feature_level_max"].is_null())
        })
    });
    assert!(
        cluster
            .refusal(&["app", "delete", "web", "--yes"])
            .contains("--delete-last-copy")
    );
}
