//! Caches over the time of many fetches, some of them killed.

use super::*;

#[tokio::test]
async fn a_killed_fetch_leaves_nothing_in_the_way() {
    let bed = Bed::new();
    let repository = bed.repository("source");
    let url = repository.url();
    let old = repository.commit(&[("a", "1")]);
    bed.deploy(&url, "main").await.unwrap();
    let cache = bed.git.cache(&url, &old);
    std::fs::create_dir_all(cache.join("refs/cache/heads")).unwrap();
    for left in [
        "shallow.lock",
        "refs/cache/heads/main.lock",
        "config.lock",
        "packed-refs.lock",
        "objects/pack/tmp_pack_x",
    ] {
        std::fs::write(cache.join(left), "").unwrap();
    }
    repository.commit(&[("a", "2")]);
    let new = repository.commit(&[("a", "3")]);
    repository.git(&["update-ref", "refs/pull/1/head", new.as_str()]);
    repository.git(&["reset", "-q", "--hard", old.as_str()]);
    assert_eq!(
        read(&bed.deploy(&url, "refs/pull/1/head").await.unwrap(), "a"),
        "3"
    );
    assert!(!cache.join("objects/pack/tmp_pack_x").exists());
    assert!(!cache.join("refs/cache/heads/main.lock").exists());
    // The commit alone came, not the history in between.
    let count = std::process::Command::new("git")
        .arg("--git-dir")
        .arg(&cache)
        .args(["rev-list", "--all", "--count"])
        .output()
        .unwrap();
    assert_eq!(count.stdout, b"2\n");

    // A process left over from this node's previous run.
    let mut command = std::process::Command::new("/bin/sleep");
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut orphan = command
        .arg("600")
        .env("ONWARD_GIT", bed.path("cache"))
        .spawn()
        .unwrap();
    while onward_runner_host::processes::marked(&format!("ONWARD_GIT={}", bed.path("cache").display()))
        .is_empty()
    {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    bed.git.clean();
    assert!(!orphan.wait().unwrap().success());
}

#[tokio::test]
async fn a_cache_is_begun_anew_and_goes_with_its_app() {
    let bed = Bed::new();
    let repository = bed.repository("source");
    let url = repository.url();
    let first = repository.commit(&[("a", "1")]);
    bed.deploy(&url, "main").await.unwrap();
    let cache = bed.git.cache(&url, &first);
    for number in 0..FETCHES_MAX {
        std::fs::write(cache.join(format!("objects/pack/pack-{number}.pack")), "").unwrap();
    }
    let second = repository.commit(&[("a", "2")]);
    bed.git.fetch(&url, &second, "main").await.unwrap();
    assert_eq!(std::fs::read_dir(cache.join("refs/fetched")).unwrap().count(), 1);
    // An export that comes after that gets what it needs.
    let tree = bed.path("tree");
    std::fs::create_dir(&tree).unwrap();
    bed.git.export(&url, &first, &tree).await.unwrap();
    assert_eq!(read(&tree, "a"), "1");

    bed.git
        .keep_only(
            &BTreeSet::from([crate::Upstream {
                url: url.clone(),
                login_secret: None,
            }]),
            &BTreeSet::new(),
        )
        .await;
    assert!(cache.exists());
    bed.git.keep_only(&BTreeSet::new(), &BTreeSet::new()).await;
    assert!(!cache.exists());
    bed.deploy(&url, "main").await.unwrap();
}

#[tokio::test]
async fn two_apps_fetch_from_a_repository_that_is_rewritten() {
    let bed = Bed::new();
    let repository = bed.repository("source");
    let url = repository.url();
    let first = repository.commit(&[("a", "1")]);
    repository.git(&["branch", "topic"]);
    let second = repository.commit(&[("a", "2")]);
    let (one, two) = tokio::join!(
        bed.source(&url, &first, "topic"),
        bed.source(&url, &second, "main")
    );
    assert_eq!(
        (read(&one.unwrap(), "a"), read(&two.unwrap(), "a")),
        ("1".into(), "2".into())
    );
    // The branch was forced to something else, and a branch became a folder of branches.
    repository.git(&["branch", "-D", "topic"]);
    repository.git(&["branch", "topic/new"]);
    repository.git(&["reset", "-q", "--hard", first.as_str()]);
    repository.commit(&[("a", "3")]);
    assert_eq!(read(&bed.deploy(&url, "main").await.unwrap(), "a"), "3");
    assert_eq!(read(&bed.deploy(&url, "topic/new").await.unwrap(), "a"), "2");
}
