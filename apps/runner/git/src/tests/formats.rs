//! Repositories by path, of SHA-256, and of old versions of git.

use super::*;

/// Writes an object as it is, with whatever faults it has.
fn object(repository: &Path, kind: &str, content: &[u8]) -> String {
    let arguments = ["hash-object", "-w", "--literally", "--stdin", "-t", kind];
    feed(repository, &arguments, content)
}

#[tokio::test]
async fn repositories_by_path_in_all_their_forms() {
    let mut bed = Bed::new();
    let repository = bed.repository("work");
    repository.commit(&[("a", "1")]);
    let path = |name: &str| bed.path(name).display().to_string();
    repository.git(&["clone", "-q", "--bare", ".", &path("bare.git")]);
    repository.git(&["worktree", "add", "-q", "-b", "other", &path("linked")]);
    let forms = [
        path("work"),
        path("work/.git"),
        path("work/"),
        path("bare.git"),
        path("bare"),
        path("linked"),
        format!("file://{}/", path("bare.git")),
    ];
    // As if somebody else owned them all.
    bed.git
        .cli
        .environment
        .insert("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1".into());
    for url in forms {
        let tree = bed.deploy(&url, "main").await;
        assert_eq!(
            read(&tree.unwrap_or_else(|error| panic!("{url}: {error}")), "a"),
            "1"
        );
    }
}

#[tokio::test]
async fn repositories_of_sha256_and_of_old_versions_of_git() {
    let bed = Bed::new();
    let modern = bed.repository("modern");
    std::fs::remove_dir_all(bed.path("modern/.git")).unwrap();
    modern.git(&[
        "init",
        "--quiet",
        "--initial-branch=main",
        "--object-format=sha256",
    ]);
    let commit = modern.commit(&[("a", "long")]);
    assert_eq!(commit.as_str().len(), 64);
    assert_eq!(
        read(&bed.deploy(&modern.url(), "main").await.unwrap(), "a"),
        "long"
    );

    let old = bed.repository("old");
    let folder = bed.path("old");
    let hex = |id: &str| -> Vec<u8> {
        (0..id.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&id[at..at + 2], 16).unwrap())
            .collect()
    };
    let tree = |mode: &str, name: &str, id: &str| {
        let content = [format!("{mode} {name}\0").as_bytes(), &hex(id)].concat();
        object(&folder, "tree", &content)
    };
    let commit = |tree: &str| {
        let text =
            format!("tree {tree}\nauthor A <a@b.test>1 +051800\ncommitter A <a@b.test> 1 +0000\n\nx\n");
        let id = object(&folder, "commit", text.as_bytes());
        old.git(&["update-ref", "refs/heads/main", &id]);
    };
    let file = object(&folder, "blob", b"kept");
    let sub = tree("100644", "a", &file);
    commit(&tree("040000", "sub", &sub));
    assert_eq!(
        read(&bed.deploy(&old.url(), "main").await.unwrap(), "sub/a"),
        "kept"
    );
    // A fault that could reach out of the tree is not among the harmless ones.
    commit(&tree("40000", "..", &sub));
    let error = bed.deploy(&old.url(), "main").await.unwrap_err().to_string();
    assert!(error.contains("hasDotdot"), "{error}");
}
