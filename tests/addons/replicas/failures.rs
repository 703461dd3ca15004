//! Members, their nodes and the servers fail.

use super::*;

#[test]
#[ignore = "takes minutes: make nightly"]
fn no_commit_is_lost_when_the_primary_or_all_servers_fail() {
    let cluster = start(3, 4, &[]);
    let members = create(&cluster, "");
    let writer = Writer::start(&cluster, &members[1]);
    told(&cluster, "addon switchover shop postgres");
    writer.finish("switchover");

    let members = whole(&cluster);
    let writer = Writer::start(&cluster, &members[1]);
    let servers = Vec::from_iter(cluster.nodes.iter().map(|node| node.pid));
    send(&servers, Signal::SIGSTOP);
    // At 50 rows per second, this outlasts the leader key twice.
    writer.wait_for_rows(2000);
    send(&servers, Signal::SIGCONT);
    writer.finish("all servers paused");
    assert_eq!(whole(&cluster)[0], members[0]);

    for (fault, index, is_whole_machine) in [
        ("standby paused", 2, true),
        ("primary paused", 0, true),
        ("primary cut off", 0, false),
    ] {
        let members = whole(&cluster);
        let writer = Writer::start(&cluster, &members[1]).with_reader(&cluster, &members[0]);
        // All traffic of a member passes through its node.
        let paused = if is_whole_machine {
            machine(&cluster, &members[index])
        } else {
            vec![node_pid(&cluster, members[index].node)]
        };
        send(&paused, Signal::SIGSTOP);
        writer.wait_for_rows(100);
        send(&paused, Signal::SIGCONT);
        whole(&cluster);
        writer.finish(fault);
    }

    // Patroni cannot stop a primary that has been replaced, so only its node keeps clients away.
    let members = whole(&cluster);
    let writer = Writer::start(&cluster, &members[1]).with_reader(&cluster, &members[0]);
    let mut patroni = machine(&cluster, &members[0]);
    patroni
        .retain(|pid| std::fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|it| it == "patroni\n"));
    assert!(!patroni.is_empty());
    let node = [node_pid(&cluster, members[0].node)];
    send(&[&patroni, &node[..]].concat(), Signal::SIGSTOP);
    writer.wait_for_rows(100);
    send(&node, Signal::SIGCONT);
    writer.wait_for_rows(100);
    send(&patroni, Signal::SIGCONT);
    writer.finish("primary cut off, and its Patroni paused");

    let members = whole(&cluster);
    let writer = Writer::start(&cluster, &members[1]);
    cluster.kill(cluster.leader());
    send(&machine(&cluster, &members[0]), Signal::SIGKILL);
    writer.finish("primary and leader killed");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn every_operation_works_while_the_service_app_is_down() {
    let cluster = start(1, 3, &[]);
    let members = create(&cluster, "");
    let backups = || json(&cluster, "addon backups shop postgres");
    eventually("the first backup is stored", || {
        backups()["default_backup"].is_u64() && backups()["backing_up"] == false
    });
    let first = backups()["default_backup"].as_u64();
    sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    send(&machine(&cluster, &members[0]), Signal::SIGKILL);
    eventually_within(PATIENCE, "a backup follows the failover", || {
        backups()["default_backup"].as_u64() > first
    });
    told(&cluster, "addon backup shop postgres");

    told(&cluster, "addon add copy postgres");
    let service = service_app(&cluster, "shop");
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("backup.tar.gz").display().to_string();
    told(&cluster, &format!("app download {service} --file {file}"));
    told(&cluster, &format!("addon import copy postgres {file} --yes"));
    assert_eq!(sql(&cluster, "copy", "SELECT count(*) FROM orders"), "1");
    told(&cluster, "addon remove copy postgres --yes");

    told(&cluster, "addon verify shop postgres");
    told(&cluster, "addon set shop postgres --setting max_connections=150");
    assert_eq!(sql(&cluster, "shop", "SHOW max_connections"), "150");
    sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    told(&cluster, &format!("addon import shop postgres {file} --yes"));
    assert_eq!(count(&cluster), "1");

    let before = now(&cluster);
    sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    told(
        &cluster,
        &format!("addon restore shop postgres --to {before} --yes"),
    );
    assert_eq!(count(&cluster), "1");
    told(&cluster, "addon restore shop postgres --undo --yes");
    assert_eq!(count(&cluster), "2");
    // The members that the recovery has retired do not stand in the way of a later undo.
    told(&cluster, "addon restore shop postgres --undo --yes");
    assert_eq!(count(&cluster), "1");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_lost_service_app_is_rebuilt_and_recovery_spans_the_failover() {
    let cluster = start(1, 4, &[]);
    told(&cluster, "settings set apps.lost_after_s=3");
    let members = create(&cluster, "");
    assert_eq!(members[0].name, service_app(&cluster, "shop"));
    eventually("the database is recoverable", || {
        json(&cluster, "addon list shop")["addons"][0]["recoverable"].is_object()
    });
    let insert = || sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    insert();
    let before = now(&cluster);
    insert();
    let writer = Writer::start(&cluster, &members[1]);
    send(&machine(&cluster, &members[0]), Signal::SIGKILL);
    writer.finish("primary killed");
    let (during, rows) = (now(&cluster), count(&cluster));
    insert();
    eventually_within(PATIENCE, "an alarm names the member", || {
        String::from_utf8_lossy(&cluster.cli(&["alarm", "list"]).stdout).contains("has lost a member")
    });
    assert!(whole(&cluster).iter().all(|it| it.node != members[0].node));

    told(
        &cluster,
        &format!("addon restore shop postgres --to {during} --yes"),
    );
    assert_eq!(count(&cluster), rows);
    whole(&cluster);
    told(
        &cluster,
        &format!("addon restore shop postgres --to {before} --yes"),
    );
    assert_eq!(count(&cluster), "1");
    whole(&cluster);
    is_gone(&cluster, &members[1].name);
}

/// Loses the service app and one more member. Returns the survivor, which has every commit.
fn lose_two_members(cluster: &Cluster) -> Member {
    told(cluster, "settings set apps.lost_after_s=3");
    let members = create(cluster, "");
    told(cluster, "addon backup shop postgres");
    sql(cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    for member in &members[..2] {
        send(&machine(cluster, member), Signal::SIGKILL);
    }
    members[2].clone()
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn the_last_member_keeps_its_data_when_the_service_app_is_replaced() {
    let cluster = start(1, 5, &[]);
    let survivor = lose_two_members(&cluster);
    // Otherwise it would be elected.
    let mut paused = machine(&cluster, &survivor);
    paused.retain(|pid| *pid != node_pid(&cluster, survivor.node));
    send(&paused, Signal::SIGSTOP);
    let service = service_app(&cluster, "shop");
    eventually_within(PATIENCE, "the service app waits for its node", || {
        !json(&cluster, &format!("app get {service}"))["data"]["waiting_since"].is_null()
    });
    eventually_within(PATIENCE, "the survivor stops reporting", || {
        with_role(&cluster, "unknown").contains(&survivor)
    });
    let listed = told(&cluster, &format!("app data list {service}"));
    assert!(listed.contains("`onward addon members"), "{listed}");
    assert!(!listed.contains("`onward app restore"), "{listed}");
    let refusal = cluster.refusal(&["app", "start", &service, "--without-data", "--yes"]);
    assert!(refusal.contains("addon promote"), "{refusal}");
    told(&cluster, "addon restore shop postgres --yes");
    eventually_within(PATIENCE, "the survivor is retired", || {
        with_role(&cluster, "retired").contains(&survivor)
    });
    whole(&cluster);
    assert!(told(&cluster, &format!("app data list {}", survivor.name)).contains("current"));
    eventually("an alarm names the survivor", || {
        let listed = cluster.cli(&["alarm", "list"]).stdout;
        String::from_utf8_lossy(&listed).contains(&format!("retired member `{}`", survivor.name))
    });

    let copy = copy_of(&cluster, &survivor);
    told(
        &cluster,
        &format!("addon restore shop postgres --copy {copy} --into rescue"),
    );
    assert_eq!(sql(&cluster, "rescue", "SELECT count(*) FROM orders"), "1");
    told(
        &cluster,
        &format!("addon copies shop postgres --delete {copy} --yes"),
    );
    eventually("the survivor is gone", || {
        !with_role(&cluster, "retired").contains(&survivor)
    });
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_default_restore_does_not_skip_the_archive_when_most_agents_fail_together() {
    let cluster = start(1, 4, &[]);
    let members = create(&cluster, "");
    told(&cluster, "addon backup shop postgres");
    sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    archive_latest_writes(&cluster, &members[0]);
    send(
        &Vec::from_iter(members.iter().flat_map(|it| machine(&cluster, it))),
        Signal::SIGKILL,
    );
    eventually_within(PATIENCE, "no member reports", || {
        with_role(&cluster, "unknown").len() == 3
    });
    let agents_are = |state: &str| told(&cluster, "node list").matches(state).count() == 3;
    eventually("the agents are unreachable", || agents_are("unreachable"));
    let refusal = cluster.refusal(&["addon", "restore", "shop", "postgres", "--yes"]);
    assert!(refusal.contains("does not count as lost"), "{refusal}");
    told(&cluster, "settings set apps.lost_agents_max_percent=100");
    eventually("the agents are lost", || agents_are("lost"));
    told(&cluster, "addon restore shop postgres --yes");
    eventually("the row is back", || {
        let query = [
            "addon",
            "shell",
            "shop",
            "postgres",
            "--",
            "-XAtc",
            "SELECT count(*) FROM orders",
        ];
        cluster.cli(&query).stdout == b"1\n"
    });
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn the_only_member_with_data_is_promoted_although_an_empty_one_has_its_node() {
    let cluster = start(1, 4, &[]);
    told(&cluster, "settings set apps.lost_after_s=3");
    let members = create(&cluster, "");
    let [primary, emptied, survivor] = [0, 1, 2].map(|index| machine(&cluster, &members[index]));
    sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    send(&survivor, Signal::SIGSTOP);
    eventually_within(PATIENCE, "commits no longer wait for the survivor", || {
        sql(&cluster, "shop", "SHOW synchronous_standby_names").trim_matches('"') == members[1].name
    });
    send(&primary, Signal::SIGKILL);
    let (_node, processes) = emptied.split_last().expect("processes");
    send(processes, Signal::SIGSTOP);
    let data = directory(&cluster, &members[1]);
    std::fs::remove_dir_all(data.parent().expect("a parent")).expect("a directory");
    send(processes, Signal::SIGKILL);
    send(&survivor, Signal::SIGCONT);

    let mut alarms = String::new();
    eventually_within(PATIENCE, "an alarm advises the promotion", || {
        alarms = String::from_utf8_lossy(&cluster.cli(&["alarm", "list", "-o", "json"]).stdout).into_owned();
        alarms.contains("addon promote")
            && alarms.contains(&format!("`{}`, which has no data", members[1].name))
    });
    assert!(!alarms.contains("--without-data"), "{alarms}");
    assert_eq!(with_role(&cluster, "empty"), [members[1].clone()]);
    let promoted = told(&cluster, "addon promote shop postgres --yes");
    assert!(promoted.contains("the last commit of this member"), "{promoted}");
    assert_eq!(whole(&cluster)[0], members[2]);
    assert_eq!(count(&cluster), "1");
}
