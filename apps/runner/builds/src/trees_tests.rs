use super::*;
use onward_runner_git::testing::Repository;
use std::future::ready;
use std::time::Duration;

#[tokio::test]
async fn builds_once_and_leaves_nothing_half_done() {
    let scratch = tempfile::tempdir().unwrap();
    let repository = Repository::new(scratch.path().join("source"));
    let commit = repository.commit(&[("a", "1")]);
    let git = Git::new(scratch.path().join("cache"));
    git.fetch(&repository.url(), &commit, "main").await.unwrap();
    let builds = Builds::new(
        scratch.path().join("builds"),
        format!("test/{}", std::process::id()),
    );
    let app = Name("web".into());
    let counter = scratch.path().join("count");
    let inputs = |command: String| Inputs {
        commit: commit.clone(),
        recipe: Recipe::Shell(command),
        env: BTreeMap::new(),
    };
    let env = BTreeMap::from([("WHAT".to_owned(), "made".to_owned())]);
    let good = inputs(format!(
        "echo x >>{}; echo $WHAT-$(cat a) >out; pwd >where",
        counter.display()
    ));
    for _ in 0..2 {
        let tree = builds
            .make(
                &app,
                Origin::Repository(&git, &repository.url()),
                &good,
                &env,
                &User::own(),
            )
            .await
            .unwrap();
        assert_eq!(std::fs::read_to_string(tree.join("out")).unwrap(), "made-1\n");
        // Installed scripts name the folder that they were installed in.
        let made_in = std::fs::read_to_string(tree.join("where")).unwrap();
        assert_eq!(made_in.trim_end(), tree.to_str().unwrap());
    }
    assert_eq!(std::fs::read_to_string(&counter).unwrap(), "x\n");

    let bad = inputs("echo it broke >&2; exit 3".to_owned());
    let error = builds
        .make(
            &app,
            Origin::Repository(&git, &repository.url()),
            &bad,
            &env,
            &User::own(),
        )
        .await
        .unwrap_err();
    assert!(error.is_permanent());
    assert_eq!(
        error.to_string(),
        "the build command exited with status 3; its last output: it broke"
    );
    assert!(!builds.has(&bad));

    // As after a crash: half-done trees, and a build process that lives on.
    let half = builds.tree(&bad);
    std::fs::create_dir(&half).unwrap();
    std::fs::write(builds.marker(&bad), "").unwrap();
    assert!(!builds.has(&bad));
    let earlier = scratch.path().join("builds/new-half");
    std::fs::create_dir(&earlier).unwrap();
    let mut orphan = std::process::Command::new("/bin/sleep");
    std::os::unix::process::CommandExt::process_group(&mut orphan, 0);
    let mark = format!("{}/x", builds.scope);
    let mut orphan = orphan.arg("600").env(MARK, mark).spawn().unwrap();
    while processes::marked(&format!("{MARK}={}", builds.scope)).is_empty() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    builds.clean();
    assert_eq!(orphan.wait().unwrap().signal(), Some(9));
    assert!(!half.exists() && !earlier.exists() && !builds.marker(&bad).exists());
    assert!(builds.has(&good));

    // A build's background processes neither hold it up nor survive it.
    let daemon = inputs("setsid sleep 600 & echo $! >daemon".to_owned());
    let tree = builds
        .make(
            &app,
            Origin::Repository(&git, &repository.url()),
            &daemon,
            &env,
            &User::own(),
        )
        .await
        .unwrap();
    let process = std::fs::read_to_string(tree.join("daemon")).unwrap();
    while processes::identify(process.trim().parse().unwrap()).is_some() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }

    // A tree is removed unless it is needed, even if only since a moment ago.
    let needed = |inputs: &[&Inputs]| {
        let mut needed = NeededBuilds::default();
        inputs.iter().for_each(|inputs| needed.tree(inputs));
        ready(Some(needed))
    };
    let (all, asked) = ([&good, &daemon], std::cell::Cell::new(0));
    let more_each_time = || {
        asked.set(asked.get() + 1);
        needed(&all[..asked.get()])
    };
    builds.keep_only(more_each_time).await;
    assert!(builds.has(&good) && builds.has(&daemon));
    // A removal that cannot be confirmed does not happen.
    let answer = std::cell::Cell::new(Some(NeededBuilds::default()));
    builds.keep_only(|| ready(answer.take())).await;
    assert!(builds.has(&good) && builds.has(&daemon));
    builds.keep_only(|| needed(&[&good])).await;
    assert!(builds.has(&good) && !builds.has(&daemon));
    builds.keep_only(|| needed(&[])).await;
    assert_eq!(std::fs::read_dir(&builds.folder).unwrap().count(), 0);
}

#[test]
fn an_old_log_is_kept_only_if_one_app_wrote_it() {
    let scratch = tempfile::tempdir().unwrap();
    let builds = Builds::new(scratch.path().to_owned(), "test".to_owned());
    let [own, shared] = ["1", "2"].map(|digit| Inputs {
        commit: onward_statemachine::deployments::apps::SourceId::parse(&digit.repeat(40)).unwrap(),
        recipe: Recipe::Tree,
        env: BTreeMap::new(),
    });
    for inputs in [&own, &shared] {
        std::fs::write(builds.tree(inputs).with_extension("log"), "old").unwrap();
    }
    let [red, blue] = ["red", "blue"].map(|name| Name(name.into()));
    builds.adopt_logs(&[
        (red.clone(), own.clone()),
        (red.clone(), shared.clone()),
        (blue, shared),
    ]);
    assert_eq!(
        std::fs::read_to_string(builds.log_file(&red, &own)).unwrap(),
        "old"
    );
    assert_eq!(std::fs::read_dir(scratch.path()).unwrap().count(), 1);
}
