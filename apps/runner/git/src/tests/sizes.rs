//! Small repositories that describe huge checkouts, and servers that send too much.

use super::*;
use tokio::process::Command;

/// Commits a tree with `100^levels` copies of one file.
fn multiplied(bed: &Bed, name: &str, content: &[u8], levels: u32) -> String {
    let repository = bed.repository(name);
    let blob = feed(&bed.path(name), &["hash-object", "-w", "--stdin"], content);
    let mut entry = format!("100644 blob {blob}");
    let mut tree = String::new();
    for _ in 0..levels {
        let listing = String::from_iter((0..100).map(|number| format!("{entry}\t{number}\n")));
        tree = feed(&bed.path(name), &["mktree"], listing.as_bytes());
        entry = format!("040000 tree {tree}");
    }
    let commit = repository.git(&["commit-tree", "-m", "large", &tree]);
    repository.git(&["update-ref", "refs/heads/main", &commit]);
    repository.url()
}

#[tokio::test]
async fn an_oversized_tree_is_refused_before_anything_is_written() {
    let bed = Bed::new();
    for (name, content, levels, limit) in [
        ("bytes", vec![0; 1 << 20], 2, "maximum 2 GiB"),
        ("files", Vec::new(), 6, "maximum 200000 files"),
    ] {
        let url = multiplied(&bed, name, &content, levels);
        let commit = bed.git.resolve(&url, "main").await.unwrap();
        let tree = bed.path(&format!("{name}-checkout"));
        std::fs::create_dir(&tree).unwrap();
        let error = bed.git.export(&url, &commit, &tree).await.unwrap_err();
        assert!(
            error.is_permanent() && error.to_string().contains(limit),
            "{error}"
        );
        assert_eq!(std::fs::read_dir(&tree).unwrap().count(), 0);
    }
}

#[tokio::test]
async fn lfs_files_count_towards_the_limit_before_they_are_fetched() {
    let bed = Bed::new();
    let repository = bed.repository("source");
    let pointer = pointer("x").0.replace("size 1\n", "size 9000000000\n");
    repository.commit(&[(".gitattributes", "*.bin filter=lfs\n"), ("a.bin", &pointer)]);
    let error = bed.deploy(&repository.url(), "main").await.unwrap_err();
    assert!(error.to_string().contains("maximum 2 GiB"), "{error}");
}

#[tokio::test]
async fn endless_output_and_downloads_are_stopped() {
    let bed = Bed::new();
    let endless = bed.git.cli.here(Command::new("yes"));
    let error = bed
        .git
        .cli
        .run("ls-remote", LOCAL_TIMEOUT, None, endless)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("maximum 32 MiB"), "{error}");

    let cache = bed.path("download");
    std::fs::create_dir_all(cache.join("objects/pack")).unwrap();
    let sparse = std::fs::File::create(cache.join("objects/pack/tmp_pack_x")).unwrap();
    sparse.set_len(3 << 30).unwrap();
    assert!(size::oversized_download(&cache).await.is_permanent());
}
