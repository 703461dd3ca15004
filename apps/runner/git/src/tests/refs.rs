//! Which commit a ref means.

use super::*;

#[tokio::test]
async fn resolves_fetches_and_exports() {
    let bed = Bed::new();
    let repository = bed.repository("source");
    let first = repository.commit(&[("a", "1"), ("sub/b", "2")]);
    repository.git(&["tag", "-a", "v1", "-m", "one"]);
    let second = repository.commit(&[("a", "3")]);
    let url = repository.url();
    for (reference, commit) in [
        ("main", &second),
        ("v1", &first),
        ("refs/tags/v1", &first),
        ("HEAD", &second),
    ] {
        assert_eq!(
            &bed.git.resolve(&url, reference).await.unwrap(),
            commit,
            "{reference}"
        );
    }
    // A commit that no ref is at any more, into an empty cache, twice.
    for _ in 0..2 {
        let tree = bed.source(&url, &first, "main").await.unwrap();
        assert_eq!((read(&tree, "a"), read(&tree, "sub/b")), ("1".into(), "2".into()));
        assert!(!tree.join(".git").exists() && !tree.with_extension("index").exists());
    }
    let unknown = SourceId::parse(&"0123456789".repeat(4)).unwrap();
    let error = bed.git.fetch(&url, &unknown, "main").await.unwrap_err();
    assert!(matches!(error, GitError::NoSuchCommit { .. }), "{error}");
    let nowhere = bed
        .git
        .resolve("/nonexistent/repository", "main")
        .await
        .unwrap_err();
    assert!(
        !nowhere.is_permanent() && nowhere.to_string().contains("nonexistent"),
        "{nowhere}"
    );
}

#[tokio::test]
async fn what_a_ref_means_and_what_there_is_instead() {
    let bed = Bed::new();
    let repository = bed.repository("source");
    let url = repository.url();
    let missing = async |reference: &str| {
        let error = bed.git.resolve(&url, reference).await.unwrap_err();
        assert!(error.is_permanent());
        error.to_string()
    };
    assert!(missing("main").await.contains("has no branches yet"));
    let tagged = repository.commit(&[("a", "tag")]);
    repository.git(&["tag", "both"]);
    repository.git(&["branch", "-m", "master"]);
    repository.git(&["checkout", "-q", "-b", "both"]);
    let branch = repository.commit(&[("a", "branch")]);
    repository.git(&["checkout", "-q", "master"]);
    let told = missing("main").await;
    assert!(
        told.contains("`main`; the default branch is `master` (other branches: both"),
        "{told}"
    );
    assert_eq!(bed.git.resolve(&url, "both").await.unwrap(), branch);
    assert_eq!(bed.git.resolve(&url, "refs/tags/both").await.unwrap(), tagged);
    let upper = tagged.as_str().to_uppercase();
    assert_eq!(bed.git.resolve(&url, &upper).await.unwrap(), tagged);
    assert_eq!(read(&bed.deploy(&url, "both").await.unwrap(), "a"), "branch");
}

#[tokio::test]
async fn the_first_digits_of_a_commit_will_do_where_it_is_known() {
    let bed = Bed::new();
    let repository = bed.repository("source");
    let url = repository.url();
    let fetched = repository.commit(&[("a", "1")]);
    bed.deploy(&url, "main").await.unwrap();
    let unknown = repository.commit(&[("a", "2")]);
    let last = repository.commit(&[("a", "3")]);
    let resolve = async |commit: &SourceId| bed.git.resolve(&url, &commit.as_str()[..12]).await;
    assert_eq!(resolve(&fetched).await.unwrap(), fetched);
    assert_eq!(resolve(&last).await.unwrap(), last);
    let error = resolve(&unknown).await.unwrap_err().to_string();
    assert!(error.contains("full 40-character ID"), "{error}");
}

#[tokio::test]
async fn digits_that_several_commits_begin_with_are_refused() {
    let bed = Bed::new();
    let repository = bed.repository("source");
    // Among a thousand commits some share four digits.
    let commits: String = (0..1000)
        .map(|n| format!("commit refs/heads/b{n}\ncommitter A <a@b.test> {n} +0000\ndata 0\n\n"))
        .collect();
    feed(
        &bed.path("source"),
        &["fast-import", "--quiet"],
        commits.as_bytes(),
    );
    let listing = repository.git(&["for-each-ref", "--sort=objectname", "--format=%(objectname)"]);
    let ids: Vec<&str> = listing.lines().collect();
    let pair = ids.windows(2).find(|pair| pair[0][..4] == pair[1][..4]).unwrap();
    let error = bed
        .git
        .resolve(&repository.url(), &pair[0][..4])
        .await
        .unwrap_err();
    assert!(error.is_permanent());
    let told = error.to_string();
    assert!(pair.iter().all(|id| told.contains(id)), "{told}");
}
