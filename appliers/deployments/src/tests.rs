//! All of it at work: a real repository, real processes, real requests, and one node's log in memory.

use crate::link::queries::needed_builds;
use crate::testing::{Bed, Repository, SERVER, get, spec};
use onward_node::testing::Alone;
use onward_runner_builds::Builds;
use onward_servers_ingress::reach::Reach;
use onward_servers_ingress::{Ingress, Settings};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::{self, Spec};
use onward_statemachine::deployments::instances::{self, Kind, State, Step};
use onward_statemachine::deployments::{builds, releases};
use std::io::Read;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

fn text(version: &str) -> [(&'static str, String); 2] {
    [("server.py", SERVER.to_owned()), ("version", version.to_owned())]
}

fn commit(repository: &Repository, version: &str) -> apps::SourceId {
    let files = text(version);
    let files: Vec<(&str, &str)> = files.iter().map(|(name, text)| (*name, text.as_str())).collect();
    repository.commit(&files)
}

/// An ingress that has not looked yet stands for one that looks a moment later.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_done_is_served_at_once() {
    let bed = Bed::new();
    let repository = bed.repository();
    commit(&repository, "one");
    bed.declare("web", spec(&repository)).await;
    let node = bed.start().await;
    let reach = Reach::new(
        NodeId(1),
        Arc::new(Alone),
        Arc::new(onward_servers_ingress::routes::ReplicaRoutes::new(
            bed.context().cluster,
            bed.reader(),
            bed.context().proposer,
        )),
    );
    let ingress = Ingress::new(Settings::default(), reach);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let token = CancellationToken::new();
    let task = bed.tasks.add("another ingress", Vec::new());
    tokio::spawn(ingress.serve(
        onward_node::Listener::of(address, listener),
        crate::Drain::default(),
        task,
        token.clone(),
    ));
    assert_eq!(get(address, "web.test", "/").await.unwrap().0, 503);
    let first = bed.deploy("web").await;
    bed.until_step("web", first, Step::Done).await;
    assert_eq!(
        get(address, "web.test", "/").await,
        Some((200, "one 1".to_owned()))
    );
    token.cancel();
    bed.crash(node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deploys_switches_and_goes_back_without_a_failed_request() {
    let bed = Bed::new();
    let repository = bed.repository();
    commit(&repository, "one");
    bed.declare("web", spec(&repository)).await;
    let node = bed.start().await;
    let first = bed.deploy("web").await;
    bed.until_step("web", first, Step::Done).await;
    bed.until_get(&node, "web.test", (200, "one 1")).await;

    let failed = Arc::new(AtomicUsize::new(0));
    let served = Arc::new(AtomicUsize::new(0));
    let stop = Arc::new(AtomicBool::new(false));
    let clients: Vec<_> = (0..8)
        .map(|_| {
            let (failed, served, stop) = (Arc::clone(&failed), Arc::clone(&served), Arc::clone(&stop));
            let address = node.ingress_addr;
            tokio::spawn(async move {
                while !stop.load(Ordering::SeqCst) {
                    match get(address, "web.test", "/").await {
                        Some((200, _)) => served.fetch_add(1, Ordering::SeqCst),
                        other => {
                            eprintln!("a request failed: {other:?}");
                            failed.fetch_add(1, Ordering::SeqCst)
                        }
                    };
                }
            })
        })
        .collect();
    commit(&repository, "two");
    let second = bed.deploy("web").await;
    bed.until_step("web", second, Step::Done).await;
    assert_eq!(
        bed.get(&node, "web.test", "/").await,
        Some((200, "two 2".to_owned()))
    );
    let back = bed
        .instances(instances::Command::Rollback {
            app: apps::Name("web".into()),
            release: None,
        })
        .await;
    bed.until_step("web", back, Step::Done).await;
    assert_eq!(
        bed.get(&node, "web.test", "/").await,
        Some((200, "one 1".to_owned()))
    );
    stop.store(true, Ordering::SeqCst);
    for client in clients {
        client.await.unwrap();
    }
    assert_eq!(failed.load(Ordering::SeqCst), 0);
    assert!(served.load(Ordering::SeqCst) > 100);

    let steps: Vec<Step> = bed
        .rollout("web", second)
        .trail
        .iter()
        .map(|passage| passage.step)
        .collect();
    use Step::*;
    assert_eq!(
        steps,
        [
            Queued, Fetching, Building, Starting, Checking, Switching, Draining, Done
        ]
    );
    bed.crash(node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_environment_is_a_new_release_of_the_same_build() {
    let bed = Bed::new();
    let repository = bed.repository();
    commit(&repository, "one");
    let counter = bed.path("builds");
    let declared = Spec {
        build: Some(format!("echo built >>{}", counter.display())),
        ..spec(&repository)
    };
    bed.declare("web", declared.clone()).await;
    let node = bed.start().await;
    let first = bed.deploy("web").await;
    bed.until_step("web", first, Step::Done).await;
    let env = [("GREETING".to_owned(), apps::EnvValue::Plain("hello".to_owned()))].into();
    bed.declare("web", Spec { env, ..declared }).await;
    let second = bed.deploy("web").await;
    bed.until_step("web", second, Step::Done).await;
    assert_eq!(
        bed.get(&node, "web.test", "/").await,
        Some((200, "one 2hello".to_owned()))
    );
    assert_eq!(std::fs::read_to_string(&counter).unwrap(), "built\n");
    let app = apps::Name("web".into());
    let newest = bed.read(|view| builds::newest(view, &app)).unwrap();
    assert_eq!(newest.0, builds::Number(1));
    let releases = bed.read(|view| releases::list(view, &app, None, 10)).items;
    assert_eq!(releases.len(), 2);
    bed.crash(node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_fails_leaves_the_old_one_serving_and_says_why() {
    let bed = Bed::new();
    let repository = bed.repository();
    commit(&repository, "one");
    bed.declare("web", spec(&repository)).await;
    let node = bed.start().await;
    let first = bed.deploy("web").await;
    bed.until_step("web", first, Step::Done).await;

    let missing = bed
        .instances(instances::Command::Deploy {
            app: apps::Name("web".into()),
            reference: Some("nope".into()),
        })
        .await;
    bed.until_step("web", missing, Step::Failed).await;
    let broken = Spec {
        build: Some("echo no compiler >&2; exit 2".into()),
        ..spec(&repository)
    };
    bed.declare("web", broken).await;
    let second = bed.deploy("web").await;
    bed.until_step("web", second, Step::Failed).await;
    let reason = bed.rollout("web", second).reason.unwrap();
    assert!(
        reason.contains("status 2") && reason.contains("no compiler"),
        "{reason}"
    );

    let crashing = Spec {
        run: "echo cannot bind; exit 7".into(),
        ..spec(&repository)
    };
    bed.declare("web", crashing).await;
    let third = bed.deploy("web").await;
    bed.until_step("web", third, Step::Failed).await;
    let app = apps::Name("web".into());
    let failures = bed.read(|view| instances::failures(view, &app, None, 100)).items;
    let of_third: Vec<_> = failures
        .iter()
        .filter(|(_, failure)| failure.rollout == third)
        .collect();
    assert_eq!(of_third.len(), instances::ATTEMPTS_MAX as usize);
    assert!(
        of_third[0]
            .1
            .reason
            .contains("status 7; its last output: cannot bind"),
        "{failures:?}"
    );

    let began = bed.path("began");
    let endless = Spec {
        build: Some(format!("echo $$ >{}; sleep 600", began.display())),
        ..spec(&repository)
    };
    bed.declare("web", endless).await;
    let fourth = bed.deploy("web").await;
    bed.until("its build has begun", || {
        std::fs::read_to_string(&began).is_ok_and(|text| text.ends_with('\n'))
    })
    .await;
    let cancel = instances::Command::Cancel { app: app.clone() };
    assert_eq!(bed.instances(cancel).await, fourth);
    let shell = std::fs::read_to_string(&began).unwrap();
    let process = std::path::Path::new("/proc").join(shell.trim());
    bed.until("the build has ended, and the log says so", || {
        let (_, build) = bed.read(|view| builds::newest(view, &app)).unwrap();
        !process.exists() && matches!(build.state, builds::State::Failed { .. })
    })
    .await;
    assert_eq!(
        bed.get(&node, "web.test", "/").await,
        Some((200, "one 1".to_owned()))
    );
    bed.until("its instances are gone", || bed.live("web").len() == 1)
        .await;
    bed.crash(node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn instances_outlive_the_node_and_are_found_again() {
    let bed = Bed::new();
    let repository = bed.repository();
    commit(&repository, "one");
    bed.declare("web", spec(&repository)).await;
    let node = bed.start().await;
    let first = bed.deploy("web").await;
    bed.until_step("web", first, Step::Done).await;
    let before = bed.processes();
    assert!(!before.is_empty());
    bed.crash(node).await;
    let node = bed.start().await;
    bed.until_get(&node, "web.test", (200, "one 1")).await;
    assert_eq!(bed.processes(), before);

    // An instance that crashes is replaced, under the same release.
    let (_, instance) = bed.live("web").remove(0);
    let pid = instance.process.unwrap().pid;
    nix::sys::signal::killpg(
        nix::unistd::Pid::from_raw(pid.cast_signed()),
        nix::sys::signal::Signal::SIGKILL,
    )
    .unwrap();
    bed.until("another instance serves", || {
        let live = bed.live("web");
        live.len() == 1 && live[0].1.state == State::Active && live[0].1.process.as_ref().unwrap().pid != pid
    })
    .await;
    bed.until_get(&node, "web.test", (200, "one 1")).await;
    let last = bed.serving("web").last_rollout;
    assert!(matches!(bed.rollout("web", last).kind, Kind::Restart { .. }));
    let app = apps::Name("web".into());
    let failures = bed.read(|view| instances::failures(view, &app, None, 100)).items;
    assert_eq!(failures.len(), 1);
    assert_eq!(failures[0].1.step, None);

    let trees = || std::fs::read_dir(bed.path("node/apps/builds")).unwrap().count();
    let tidy = async || {
        let builds = Builds::new(bed.path("node/apps/builds"), "test".to_owned());
        builds
            .keep_only(|| async { Some(bed.read(|view| needed_builds(view, 5))) })
            .await;
    };
    tidy().await;
    assert_eq!(trees(), 1);

    // Stopped, started, deleted.
    bed.apps(apps::Command::Stop {
        name: app.clone(),
        expect: None,
    })
    .await;
    bed.until("nothing runs", || bed.processes().is_empty()).await;
    bed.until_get(&node, "web.test", (503, "")).await;
    bed.apps(apps::Command::Start {
        name: app.clone(),
        expect: None,
    })
    .await;
    bed.until_get(&node, "web.test", (200, "one 1")).await;
    bed.apps(apps::Command::Delete {
        name: app.clone(),
        expect: None,
    })
    .await;
    bed.until("the app is forgotten", || {
        bed.read(|view| apps::get(view, &app)).is_none()
    })
    .await;
    assert!(bed.processes().is_empty());
    tidy().await;
    assert_eq!(trees(), 0);
    bed.until_get(&node, "web.test", (404, "")).await;
    bed.crash(node).await;
}

#[tokio::test]
async fn a_process_that_no_instance_has_is_killed_if_it_does_not_end() {
    let bed = Bed::new();
    let mut process = std::process::Command::new("sh")
        .args(["-c", "trap '' TERM; echo deaf; while :; do sleep 0.1; done"])
        .env("ONWARD_INSTANCE", bed.mark("gone/1/1@5"))
        .process_group(0)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    process.stdout.take().unwrap().read_exact(&mut [0; 4]).unwrap();
    let node = bed.start().await;
    let mut end = None;
    bed.until("it has ended", || {
        end = process.try_wait().unwrap();
        end.is_some()
    })
    .await;
    assert_eq!(end.unwrap().signal(), Some(9));
    bed.crash(node).await;
}

/// The node is killed at each report that it makes, just before and just after that is in the log; whatever was under
/// way is then completed once.
#[tokio::test(flavor = "multi_thread")]
async fn a_crash_at_any_report_changes_nothing() {
    let bed = Bed::new();
    let repository = bed.repository();
    commit(&repository, "one");
    let declared = Spec {
        build: Some("true".into()),
        ..spec(&repository)
    };
    bed.declare("web", declared).await;
    let mut round = 0;
    for after in [false, true] {
        for report in 1.. {
            round += 1;
            commit(&repository, &format!("v{round}"));
            let rollout = bed.deploy("web").await;
            let crash = bed.crash_at(report, after);
            let node = bed.start().await;
            let crashed = tokio::select! {
                () = crash => true,
                () = bed.until_step("web", rollout, Step::Done) => false,
            };
            bed.crash(node).await;
            bed.heal();
            let node = bed.start().await;
            bed.until_step("web", rollout, Step::Done).await;
            bed.until_get(&node, "web.test", (200, &format!("v{round} {round}")))
                .await;
            bed.until("one instance is left", || {
                bed.live("web").len() == 1 && bed.instances_running() == 1
            })
            .await;
            let row = bed.rollout("web", rollout);
            assert_eq!(row.attempt, 1, "report {report}: {:?}", row.trail);
            let app = apps::Name("web".into());
            assert_eq!(bed.read(|view| releases::newest(view, &app)).unwrap().0.0, round);
            assert_eq!(bed.read(|view| builds::newest(view, &app)).unwrap().0.0, round);
            bed.crash(node).await;
            if !crashed {
                // Assign, queue, fetched, start, finish, create, built, started, checked, switched, ended.
                assert!(report > 8, "only {report} reports");
                break;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn passes_deploy_an_app_and_remove_its_source_once_it_is_deleted() {
    let bed = Bed::new();
    let repository = bed.repository();
    repository.commit(&[("server.py", SERVER), ("version", "one")]);
    bed.declare("web", spec(&repository)).await;
    let deployments = bed.deployments();
    let node = bed.start_with(&deployments).await;
    let number = bed.deploy("web").await;
    bed.until_step("web", number, Step::Done).await;
    assert_eq!(bed.instances_running(), 1);

    let caches_after_cleanup = async || {
        deployments.host.runner.remove_unneeded().await.unwrap();
        let entries = std::fs::read_dir(bed.path("node/apps/git")).unwrap().flatten();
        entries
            .filter(|entry| entry.path().extension().is_some_and(|end| end == "git"))
            .count()
    };
    assert_eq!(caches_after_cleanup().await, 1);
    let name = apps::Name("web".into());
    bed.apps(apps::Command::Delete {
        name: name.clone(),
        expect: None,
    })
    .await;
    bed.until("the app is forgotten", || {
        bed.read(|view| apps::get(view, &name)).is_none()
    })
    .await;
    assert_eq!((bed.instances_running(), caches_after_cleanup().await), (0, 0));
    drop(deployments);
    bed.crash(node).await;
}
