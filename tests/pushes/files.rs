//! What a push tells about the files that an app has written, and about the cause of a failure.

use super::Clone;
use crate::support::Cluster;

#[test]
fn a_push_names_lost_files_updates_an_untouched_volume_and_explains_a_failure() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let push = format!("push {}/git/shop main", cluster.nodes[0].http);
    let run = |script: &str| cluster.ok(&["exec", "shop", "--", "sh", "-c", script]);
    clone.write(
        "onward.yaml",
        "kind: app\nname: shop\nspec: {volumes: {plugins: plugins}}\n",
    );
    clone.write("plugins/login", "broken");
    clone.commit("two");
    clone.git(&push);

    run("mkdir storage cache && echo mine >storage/drawing && echo old >cache/page && echo rows >shop.db");
    clone.write("plugins/login", "fixed");
    clone.commit("three");
    let output = clone.git(&push);
    assert!(
        output.contains("the previous replica wrote to storage/, and"),
        "{output}"
    );
    assert!(output.contains("start without the database shop.db"), "{output}");
    assert_eq!(run("cat plugins/login"), "fixed");
    run("echo mine >notes");
    let restarted = cluster.cli(&["app", "restart", "shop"]);
    let output = String::from_utf8_lossy(&restarted.stderr);
    assert!(output.contains("wrote to notes"), "{output}");

    cluster.ok(&["env", "set", "shop", "NOTES=$DATA_DIR/notes", "--no-deploy"]);
    clone.write("Procfile", "web: echo \"no directory $NOTES\"; exit 127\n");
    clone.commit("unexpanded");
    clone.refused(&push, "variables in the value of NOTES are not expanded");

    clone.write(
        "Procfile",
        "web: echo 'error: SECRET_KEY is not set'; seq 40; exit 127\n",
    );
    clone.commit("four");
    let (is_accepted, output) = clone.try_git(&push);
    for expected in [
        "error: SECRET_KEY is not set",
        "onward env set shop SECRET_KEY=",
        "onward logs shop --instance ",
    ] {
        assert!(!is_accepted && output.contains(expected), "{output}");
    }
}
