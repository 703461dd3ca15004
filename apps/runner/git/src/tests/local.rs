//! Repositories on this machine, which the user of apps reads.

use super::*;
use onward_node::permissions::change_mode;
use std::os::unix::fs::{PermissionsExt, symlink};

/// A folder for repositories that others may pass, and a node whose apps run as `nobody`; nothing without the right to that.
fn apart() -> Option<Bed> {
    if !nix::unistd::Uid::effective().is_root() {
        onward_testing::skip("switching users requires root");
        return None;
    }
    let mut bed = Bed::new();
    change_mode(bed.scratch.path(), |_| 0o711).unwrap();
    let folder = bed.path("node/apps");
    std::fs::create_dir_all(&folder).unwrap();
    let users = Users::new(Some("nobody".to_owned()), folder.clone(), || false);
    bed.git = Git::new(folder.join("git")).read_by(users);
    Some(bed)
}

/// A path that a URL would have otherwise.
const SOURCE: &str = "so%20urce";

#[tokio::test]
async fn what_the_user_of_apps_reads_is_had() {
    let Some(bed) = apart() else { return };
    let repository = bed.repository(SOURCE);
    let (text, id) = pointer("a picture");
    repository.commit(&[
        (".gitattributes", "*.png filter=lfs\n"),
        ("art/logo.png", &text),
        ("index", "page"),
    ]);
    let store = bed
        .path(SOURCE)
        .join(".git/lfs/objects")
        .join(&id[..2])
        .join(&id[2..4]);
    std::fs::create_dir_all(&store).unwrap();
    std::fs::write(store.join(&id), "a picture").unwrap();
    let path = bed.path(SOURCE).display().to_string();
    for url in [&path, &format!("file://{}", path.replace('%', "%25"))] {
        let tree = bed.deploy(url, "main").await.unwrap();
        assert_eq!(
            (&*read(&tree, "index"), &*read(&tree, "art/logo.png")),
            ("page", "a picture")
        );
        let mode = |name: &str| std::fs::metadata(tree.join(name)).unwrap().permissions().mode() & 0o777;
        assert_eq!(
            (mode("index"), mode("art")),
            (0o644, 0o755),
            "an image may run as any user"
        );
    }

    let repository = bed.repository("another");
    repository.commit(&[("index", "page")]);
    repository.git(&["bundle", "create", "--quiet", "../app.bundle", "--all"]);
    let url = bed.path("app.bundle").display().to_string();
    let tree = bed.deploy(&url, "main").await.unwrap();
    assert_eq!(read(&tree, "index"), "page");
    change_mode(&bed.path("app.bundle"), |_| 0o600).unwrap();
    bed.git.resolve(&url, "main").await.unwrap_err();
}

#[tokio::test]
async fn what_only_the_server_reads_is_not_had() {
    let Some(bed) = apart() else { return };
    let secret = bed.repository("secret");
    let commit = secret.commit(&[("key", "hush")]);
    let (text, id) = pointer("hush");
    let closed = bed.path("secret");

    // By a repository of its own that anybody may read, and that leads there.
    let open = bed.repository("open");
    open.commit(&[(".gitattributes", "*.png filter=lfs\n"), ("a.png", &text)]);
    let store = bed.path("open/.git/lfs/objects").join(&id[..2]).join(&id[2..4]);
    std::fs::create_dir_all(&store).unwrap();
    std::fs::write(closed.join("lfs"), "hush").unwrap();
    symlink(closed.join("lfs"), store.join(&id)).unwrap();
    let parent = bed.repository("parent");
    parent.git(&[
        "-c",
        "protocol.file.allow=always",
        "submodule",
        "--quiet",
        "add",
        &secret.url(),
        "sub",
    ]);
    parent.commit(&[]);
    let borrows = bed.repository("borrows");
    let alternates = bed.path("borrows/.git/objects/info/alternates");
    std::fs::write(alternates, format!("{}\n", closed.join(".git/objects").display())).unwrap();
    std::fs::write(bed.path("borrows/.git/refs/heads/main"), format!("{commit}\n")).unwrap();
    symlink(&closed, bed.path("link")).unwrap();
    change_mode(&closed, |_| 0o700).unwrap();

    for name in ["secret", "link", "open", "parent", "borrows"] {
        let url = bed.path(name).display().to_string();
        let error = bed.deploy(&url, "main").await.unwrap_err().to_string();
        let named = if name == "link" { "link" } else { "secret" };
        assert!(
            error.contains(bed.path(named).to_str().unwrap()) || name == "open",
            "{name}: {error}"
        );
        if name != "open" {
            assert!(
                error.contains("chmod -R o+rX") && error.contains("`nobody`"),
                "{name}: {error}"
            );
        }
    }
    drop(borrows);
}

#[tokio::test]
async fn nothing_is_had_from_the_directory_of_the_server() {
    let Some(bed) = apart() else { return };
    let source = bed.repository("source");
    source.commit(&[("index", "page")]);
    bed.deploy(&source.url(), "main").await.unwrap();
    let cache = bed
        .path("node/apps/git")
        .join(cache_names(&source.url())[0].as_str());
    assert!(cache.is_dir());
    symlink(&cache, bed.path("link.git")).unwrap();
    let without_end = |path: &Path| path.with_extension("").display().to_string();
    for url in [
        cache.display().to_string(),
        without_end(&cache),
        without_end(&bed.path("link.git")),
    ] {
        let error = bed.git.resolve(&url, "main").await.unwrap_err();
        assert!(error.is_permanent(), "{url}: {error}");
        assert!(
            error.to_string().contains("inside the server's data directory"),
            "{url}: {error}"
        );
    }
}
