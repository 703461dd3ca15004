//! The parts of a tree that are kept elsewhere: submodules, and files in Git LFS.

use super::*;

#[tokio::test]
async fn submodules_come_along() {
    let bed = Bed::new();
    let (app, theme, icons) = (
        bed.repository("app"),
        bed.repository("theme"),
        bed.repository("icons"),
    );
    icons.commit(&[("star", "*")]);
    theme.commit(&[("style", "old")]);
    let add = |to: &Repository, url: &str, path: &str| {
        to.git(&[
            "-c",
            "protocol.file.allow=always",
            "submodule",
            "--quiet",
            "add",
            url,
            path,
        ]);
    };
    add(&theme, &icons.url(), "deep/icons");
    theme.commit(&[("style", "pinned")]);
    app.commit(&[("index", "page")]);
    add(&app, &theme.url(), "themes/one");
    // git makes an address like this from a relative one only where there is a remote.
    app.git(&[
        "config",
        "--file",
        ".gitmodules",
        "submodule.themes/one.url",
        "../theme",
    ]);
    app.commit(&[]);
    theme.commit(&[("style", "newer")]);
    let tree = bed.deploy(&app.url(), "main").await.unwrap();
    assert_eq!(read(&tree, "themes/one/style"), "pinned");
    assert_eq!(read(&tree, "themes/one/deep/icons/star"), "*");

    std::fs::rename(bed.path("icons"), bed.path("gone")).unwrap();
    let fresh = Git::new(bed.path("another"));
    let commit = fresh.resolve(&app.url(), "main").await.unwrap();
    fresh.fetch(&app.url(), &commit, "main").await.unwrap();
    std::fs::create_dir(bed.path("tree")).unwrap();
    let error = fresh
        .export(&app.url(), &commit, &bed.path("tree"))
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("cannot fetch submodule `themes/one/deep/icons`"),
        "{error}"
    );

    app.git(&[
        "config",
        "--file",
        ".gitmodules",
        "--remove-section",
        "submodule.themes/one",
    ]);
    app.commit(&[]);
    let error = bed.deploy(&app.url(), "main").await.unwrap_err();
    assert!(
        error.is_permanent() && error.to_string().contains("git rm --cached themes/one"),
        "{error}"
    );
}

#[tokio::test]
async fn files_in_lfs_are_files_or_an_error() {
    let mut bed = Bed::new();
    let repository = bed.repository("source");
    let (text, id) = pointer("a picture");
    repository.commit(&[
        (".gitattributes", "*.png filter=lfs\n"),
        ("art/logo.png", &text),
        ("real.png", "no pointer"),
        ("about.txt", &text),
    ]);
    // Without git-lfs on the way.
    let tools = bed.path("tools");
    std::fs::create_dir(&tools).unwrap();
    std::os::unix::fs::symlink(which("git"), tools.join("git")).unwrap();
    bed.git.cli.environment.insert("PATH", tools.into());
    let error = bed.deploy(&repository.url(), "main").await.unwrap_err();
    let told = error.to_string();
    assert!(error.is_permanent() && told.contains("`art/logo.png`"), "{told}");
    assert!(
        told.contains("Git LFS") && told.contains("install the git-lfs package"),
        "{told}"
    );

    // A repository on this machine has them beside it.
    let store = bed.path("source/.git/lfs/objects").join(&id[..2]).join(&id[2..4]);
    std::fs::create_dir_all(&store).unwrap();
    std::fs::write(store.join(&id), "a picture").unwrap();
    for url in [repository.url(), bed.path("source").display().to_string()] {
        let tree = bed.deploy(&url, "main").await.unwrap();
        assert_eq!(read(&tree, "art/logo.png"), "a picture");
        assert_eq!(
            (read(&tree, "real.png"), read(&tree, "about.txt")),
            ("no pointer".into(), text.clone())
        );
    }
}

fn which(program: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap();
    let found = std::env::split_paths(&path)
        .map(|folder| folder.join(program))
        .find(|path| path.exists());
    found.unwrap()
}
