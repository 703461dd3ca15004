use super::*;
use crate::{Driver, Program, stop_all};
use onward_runner_host::user::User;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Ordinal;
use onward_statemachine::deployments::releases;
use std::collections::BTreeMap;

/// A driver in a folder, under a mark of its own; what it runs ends with it.
struct Bed {
    scratch: tempfile::TempDir,
    cluster: uuid::Uuid,
}

impl Bed {
    fn new() -> Self {
        let scratch = tempfile::tempdir().unwrap();
        fs::create_dir(scratch.path().join("tree")).unwrap();
        Bed {
            scratch,
            cluster: uuid::Uuid::new_v4(),
        }
    }

    /// As after a restart of the node.
    fn driver(&self) -> ProcessDriver {
        let folder = self.scratch.path().join("instances");
        let data = Store::new(self.scratch.path().join("data"));
        ProcessDriver::new(
            folder,
            data,
            [127, 0, 0, 1].into(),
            format!("{}/1/", self.cluster),
        )
    }

    fn order(&self, ordinal: u64, run: &str) -> Order {
        Order {
            id: InstanceId {
                app: Name("web".into()),
                release: releases::Number(1),
                ordinal: Ordinal(ordinal),
                created: Revision(ordinal + 100),
            },
            program: Program::Tree {
                files: BTreeMap::new(),
                volumes: Default::default(),
                path: Vec::new(),
                run: run.to_owned(),
                tree: self.scratch.path().join("tree"),
                address: None,
                port: None,
            },
            env: BTreeMap::from([("COLOR".to_owned(), "blue".to_owned())]),
            user: User::own(),
        }
    }

    fn marked(&self) -> Vec<processes::MarkedProcess> {
        processes::marked(&format!("{MARK}={}/", self.cluster))
    }
}

impl Drop for Bed {
    fn drop(&mut self) {
        signal(&self.marked(), Signal::SIGKILL);
    }
}

async fn until<T>(mut find: impl FnMut() -> Option<T>) -> T {
    let give_up = Instant::now() + Duration::from_secs(30);
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(Instant::now() < give_up, "not in time");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn exit(driver: &ProcessDriver, id: &InstanceId) -> String {
    until(|| match driver.current_status(id) {
        Status::Exited { reason } => Some(reason),
        _ => None,
    })
    .await
}

fn running(status: &Status) -> Process {
    match status {
        Status::Running(handle) => handle.to_stored(),
        other => panic!("it does not run: {other:?}"),
    }
}

#[test]
fn ids_are_read_as_written() {
    let id = Bed::new().order(3, "true").id;
    assert_eq!(id.to_string(), "web/1/3@103");
    assert_eq!(InstanceId::parse("web/1/3@103"), Some(id));
    for other in [
        "",
        "web",
        "web/1/3",
        "web/1@3",
        "We/1/3@4",
        "web/1/3/4@5",
        "../1/3@4",
        "web/1/x@4",
    ] {
        assert_eq!(InstanceId::parse(other), None, "{other}");
    }
}

#[tokio::test]
async fn an_instance_has_its_environment_and_nothing_else() {
    let bed = Bed::new();
    let driver = bed.driver();
    let order = bed.order(1, "env | sort; pwd; exit 3");
    driver.start(order.clone()).await.unwrap();
    assert!(
        exit(&driver, &order.id)
            .await
            .starts_with("it exited with status 3; its last output:\n")
    );
    let log = fs::read_to_string(driver.log_file(&order.id)).unwrap();
    let names: Vec<&str> = log
        .lines()
        .filter_map(|line| Some(line.split_once('=')?.0))
        .collect();
    let expected = [
        "COLOR",
        "DATA_DIR",
        "HOME",
        "HOST",
        "LANG",
        "ONWARD_APP",
        "ONWARD_INSTANCE",
        "ONWARD_RELEASE",
        "PATH",
        "PORT",
        "PWD",
        "PYTHONUNBUFFERED",
        "TMPDIR",
    ];
    let names: Vec<&str> = names
        .into_iter()
        .filter(|name| !matches!(*name, "_" | "OLDPWD" | "SHLVL"))
        .collect();
    assert_eq!(names, expected);
    // An instance that has ended is not started again.
    let again = driver.start(order.clone()).await.unwrap();
    assert!(matches!(again, Status::Exited { .. }));
    driver.forget(&order.id).await;
    assert_eq!(driver.current_status(&order.id), Status::Absent);
    assert_eq!(driver.known().await, []);
}

#[tokio::test]
async fn a_start_that_was_not_noted_is_found_by_its_mark() {
    let bed = Bed::new();
    let order = bed.order(1, "exec sleep 600");
    let first = bed.driver().start(order.clone()).await.unwrap();
    let (record, home) = (
        bed.driver().record(&order.id).unwrap(),
        bed.driver().home(&order.id),
    );

    // As if the node had been killed between the start and its note: the intention is all there is.
    let intention = Record {
        pid: None,
        start_ticks: None,
        ..record.clone()
    };
    bed.driver().write_record(&order.id, &intention).unwrap();
    assert_eq!(bed.driver().current_status(&order.id), first);
    assert_eq!(bed.driver().start(order.clone()).await.unwrap(), first);
    assert_eq!(bed.driver().record(&order.id).unwrap().pid, record.pid);
    assert_eq!(bed.marked().iter().filter(|found| found.leads()).count(), 1);

    // As if its folder were gone: still known, and stopped.
    fs::remove_dir_all(home).unwrap();
    assert_eq!(bed.driver().known().await, std::slice::from_ref(&order.id));
    bed.driver()
        .stop(&order.id, Duration::from_secs(10))
        .await
        .unwrap();
    assert_eq!(bed.marked(), []);
}

#[tokio::test]
async fn an_intention_that_came_to_nothing_is_started_and_one_that_ended_is_not() {
    let bed = Bed::new();
    let driver = bed.driver();
    let order = bed.order(1, "exec sleep 600");
    let home = driver.home(&order.id);
    fs::create_dir_all(home.join("home")).unwrap();
    let intention = Record {
        address: None,
        scope: driver.scope.clone(),
        port: 4444,
        boot: processes::boot_id(),
        pid: None,
        start_ticks: None,
    };
    driver.write_record(&order.id, &intention).unwrap();
    assert_eq!(driver.current_status(&order.id), Status::Absent);
    let status = driver.start(order.clone()).await.unwrap();
    assert_eq!(running(&status).port, 4444);

    let over = bed.order(2, "exec sleep 600");
    fs::create_dir_all(driver.home(&over.id)).unwrap();
    driver.write_record(&over.id, &intention).unwrap();
    fs::write(driver.home(&over.id).join("exit"), "0\n").unwrap();
    assert!(matches!(driver.start(over).await.unwrap(), Status::Exited { .. }));

    // Ids and ticks of another boot mean nothing.
    let before = bed.order(3, "exec sleep 600");
    fs::create_dir_all(driver.home(&before.id)).unwrap();
    let foreign = Record {
        boot: "another".to_owned(),
        ..driver.record(&order.id).unwrap()
    };
    driver.write_record(&before.id, &foreign).unwrap();
    assert!(
        matches!(driver.start(before).await.unwrap(), Status::Exited { reason } if reason.contains("rebooted"))
    );
}

/// Whether an instance has written something.
fn written(driver: &ProcessDriver, order: &Order) -> Option<()> {
    let log = fs::metadata(driver.log_file(&order.id)).ok()?;
    (log.len() > 0).then_some(())
}

#[tokio::test]
async fn stopping_reaches_all_of_it() {
    let bed = Bed::new();
    let driver = bed.driver();
    // An instance that ends when asked, and says so.
    let polite = bed.order(
        1,
        "trap 'echo bye; exit 0' TERM; echo up; while :; do sleep 0.05; done",
    );
    driver.start(polite.clone()).await.unwrap();
    until(|| written(&driver, &polite)).await;
    driver.stop(&polite.id, Duration::from_secs(30)).await.unwrap();
    let ended = exit(&driver, &polite.id).await;
    // Between the two, a shell may say that its `sleep` was terminated.
    assert!(
        ended.starts_with("it exited with status 0; its last output:\nup\n") && ended.ends_with("\nbye"),
        "{ended}"
    );

    // An instance that ignores the request, with a child in a session of its own.
    let stubborn = bed.order(
        2,
        "trap '' TERM; setsid sleep 600 & echo up; while :; do sleep 0.05; done",
    );
    driver.start(stubborn.clone()).await.unwrap();
    until(|| written(&driver, &stubborn)).await;
    until(|| (bed.marked().iter().filter(|found| found.leads()).count() == 2).then_some(())).await;
    driver
        .stop(&stubborn.id, Duration::from_millis(100))
        .await
        .unwrap();
    assert_eq!(bed.marked(), []);
    // Stopping an instance that is gone, or never existed, is no error.
    driver.stop(&stubborn.id, Duration::ZERO).await.unwrap();
    driver
        .stop(&bed.order(9, "true").id, Duration::ZERO)
        .await
        .unwrap();

    // All at once, knowing nothing but the folder.
    driver.start(bed.order(3, "exec sleep 600")).await.unwrap();
    stop_all(&driver.folder, Duration::from_secs(30)).await.unwrap();
    assert_eq!(bed.marked(), []);
}

#[tokio::test]
async fn what_wiped_its_environment_is_stopped_as_well() {
    let bed = Bed::new();
    let driver = bed.driver();
    let order = bed.order(1, "env -i setsid sleep 600 & echo up; sleep 600");
    driver.start(order.clone()).await.unwrap();
    until(|| written(&driver, &order)).await;
    // The supervisor, the shell of the command and its two sleeps.
    let all = until(|| Some(driver.processes(&order.id)).filter(|found| found.len() == 4)).await;
    until(|| (bed.marked().len() == 3).then_some(())).await;
    driver.stop(&order.id, Duration::from_secs(10)).await.unwrap();
    assert!(all.iter().all(|found| !processes::lives(found.process)));
}

#[tokio::test]
async fn instances_write_in_folders_of_their_own_and_the_app_in_one_that_lasts() {
    let bed = Bed::new();
    let driver = bed.driver();
    fs::write(bed.scratch.path().join("tree/count"), "0").unwrap();
    let run = "cat count pid \"$DATA_DIR/total\" 2>/dev/null; echo 1 >count; echo $$ >pid; echo x >>\"$DATA_DIR/total\"";
    let app = |ordinal| driver.work_folder(&bed.order(ordinal, run).id);
    for ordinal in 1..=3 {
        let order = bed.order(ordinal, run);
        driver.start(order.clone()).await.unwrap();
        exit(&driver, &order.id).await;
        let said = fs::read_to_string(driver.log_file(&order.id)).unwrap();
        assert_eq!(said, format!("0{}", "x\n".repeat(ordinal as usize - 1)));
        driver.stop(&order.id, Duration::ZERO).await.unwrap();
    }
    // The folder of the last instance that ended by itself stays for inspection.
    until(|| (!app(1).exists() && app(2).exists() && app(3).exists()).then_some(())).await;

    let order = bed.order(4, "exec sleep 600");
    driver.start(order.clone()).await.unwrap();
    assert!(!app(2).exists() && app(3).exists() && app(4).exists());
    driver.stop(&order.id, Duration::from_secs(10)).await.unwrap();
    until(|| (!app(4).exists()).then_some(())).await;
    assert_eq!(
        fs::read(bed.scratch.path().join("data/web/total")).unwrap(),
        b"x\nx\nx\n"
    );
}

#[tokio::test]
async fn a_former_members_instances_end_and_nothing_else_that_uses_the_data() {
    let bed = Bed::new();
    let folder = bed.scratch.path().join("data/web");
    let mut others = [Some(format!("{}/7/web/1/1@1", bed.cluster)), None].map(|mark| {
        let mut command = std::process::Command::new("/bin/sleep");
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        command.arg("600").env_remove(MARK).env("DATA_DIR", &folder);
        command.envs(mark.map(|mark| (MARK, mark))).spawn().unwrap()
    });
    let data = format!("DATA_DIR={}", folder.display());
    until(|| (processes::marked(&data).len() == 2).then_some(())).await;
    let order = bed.order(1, "exec sleep 600");
    bed.driver().start(order).await.unwrap();
    assert!(others[0].try_wait().unwrap().is_some());
    assert!(others[1].try_wait().unwrap().is_none());
    others[1].kill().unwrap();
    others[1].wait().unwrap();
}
