//! The members or the cluster return to an earlier state.

use super::*;
use crate::running::alarms;

/// Takes a snapshot of every member, archives one more row, and reverts them all before their keys expire.
fn revert_all_members(cluster: &Cluster) {
    let members = whole(cluster);
    let paused = || {
        let mut pids = Vec::from_iter(members.iter().flat_map(|it| machine(cluster, it)));
        pids.retain(|pid| members.iter().all(|it| node_pid(cluster, it.node) != *pid));
        send(&pids, Signal::SIGSTOP);
        pids
    };
    let snapshots = tempfile::tempdir_in(cluster.dir.path()).expect("a directory");
    let snapshot = |member: &Member| snapshots.path().join(&member.name);
    told(cluster, "addon backup shop postgres");
    let pids = paused();
    for member in &members {
        let paths = [directory(cluster, member), snapshot(member)];
        said(&run(Command::new("cp").arg("-a").args(paths), ""));
    }
    send(&pids, Signal::SIGCONT);
    sql(cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    archive_latest_writes(cluster, &whole(cluster)[0]);

    let pids = paused();
    for member in &members {
        std::fs::remove_dir_all(directory(cluster, member)).expect("writable");
        std::fs::rename(snapshot(member), directory(cluster, member)).expect("writable");
    }
    send(&pids, Signal::SIGKILL);
    eventually_within(
        PATIENCE,
        "all members run, and an alarm explains the outage",
        || {
            with_role(cluster, "detached").len() == 3
                && alarms(cluster).contains("lacks writes that it has archived")
        },
    );
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn members_that_are_behind_their_archive_elect_no_primary_unasked() {
    let cluster = start(1, 3, &[]);
    create(&cluster, "");
    revert_all_members(&cluster);
    told(&cluster, "addon restore shop postgres --to latest --yes");
    assert_eq!(count(&cluster), "1");

    revert_all_members(&cluster);
    let listed = json(&cluster, "app data list shop/postgres");
    assert_eq!(listed["copies"][0]["state"], "behind");
    let copy = listed["copies"][0]["copy"].as_str().expect("an ID");
    told(&cluster, &format!("app data use shop/postgres {copy} --yes"));
    whole(&cluster);
    assert_eq!(count(&cluster), "1");
}

/// Cuts the power just after a switchover, and restores the cluster on the service app's node alone.
fn restore_an_older_cluster(is_service_behind: bool, has_group: bool) {
    let cluster = start(3, 0, &[]);
    told(&cluster, "addon add shop postgres");
    sql(&cluster, "shop", CREATE);
    told(&cluster, "addon set shop postgres --replicas 1");
    let backup = cluster.dir.path().join("old.backup").display().to_string();
    cluster.ok(&["cluster", "backup", &backup]);
    told(&cluster, "addon set shop postgres --replicas 3");
    let service = whole(&cluster).remove(0);
    if has_group {
        cluster.ok(&["cluster", "backup", &backup, "--force"]);
    }
    told(&cluster, "addon switchover shop postgres");
    let mut members = whole(&cluster);
    let url = url(&cluster, &members[0], "DATABASE_URL");
    if is_service_behind {
        send(&machine(&cluster, &service), Signal::SIGKILL);
        members.retain(|it| *it != service);
    }
    psql(&url, "INSERT INTO orders SELECT FROM generate_series(1, 100)");
    for member in &members {
        send(&machine(&cluster, member), Signal::SIGKILL);
    }

    let node = cluster.node(service.node);
    cluster.wait_for_end(node.id);
    std::fs::remove_dir_all(node.dir.join("data")).expect("the server's data");
    let key = std::fs::read_to_string(cluster.dir.path().join("recovery-key")).expect("a recovery key");
    let config = node.dir.join("onward.toml");
    let settings = std::fs::read_to_string(&config).expect("a configuration");
    let (settings, _) = settings.split_once("[[members]]").expect("the members");
    std::fs::write(&config, settings.replacen("node_id =", "# node_id =", 1)).expect("writable");
    let mut restore = Command::new(ONWARD);
    said(&run(
        restore.args(["restore", &backup, "--config"]).arg(config),
        &key,
    ));
    let _server = cluster.revive_with(node.id, &[("PATH", &path())]);
    eventually_within(PATIENCE, "the database waits for a decision", || {
        let log = std::fs::read_to_string(node.dir.join("onward.log")).expect("a log");
        log.contains("may lack commits") || (has_group && !with_role(&cluster, "detached").is_empty())
    });
    // No request stands for the decision.
    let refusal = cluster.refusal(&["addon", "set", "shop", "postgres", "--replicas", "1"]);
    assert!(refusal.contains("onward addon copies"), "{refusal}");
    assert_eq!(with_role(&cluster, "retired"), []);
    if has_group {
        let refusal = cluster.refusal(&["app", "start", &members[0].name, "--without-data"]);
        assert!(refusal.contains("no primary"), "{refusal}");
    }
    if is_service_behind {
        // The former primary's disk moves to the only machine that is left.
        let [from, to] = [&members[0], &service].map(|it| cluster.node(it.node).dir.join("data-apps"));
        let name = &members[0].name;
        std::fs::rename(from.join(name), to.join(name)).expect("a directory");
    }
    let latest = || json(&cluster, "addon copies shop postgres")["copies"][0].clone();
    let expected = if is_service_behind { &members[0] } else { &service };
    eventually("the copy with the latest commit is listed first", || {
        latest()["member"] == expected.name && latest()["last_commit_at"].is_string()
    });
    let copy = latest()["copy"].as_str().expect("an ID").to_owned();
    told(
        &cluster,
        &format!("addon restore shop postgres --copy {copy} --yes"),
    );
    told(&cluster, "addon set shop postgres --replicas 1");
    assert_eq!(count(&cluster), "100");
    told(&cluster, &format!("app restart {}", service.name));
    assert_eq!(count(&cluster), "100");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_former_standby_keeps_the_commits_of_a_new_primary() {
    restore_an_older_cluster(false, true);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_restored_cluster_continues_with_the_former_primary() {
    restore_an_older_cluster(true, false);
}
