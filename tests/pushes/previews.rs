//! What a preview gets from production.

use super::{Clone, shows};
use crate::running::{json, told};
use crate::support::Cluster;

#[test]
fn a_preview_gets_variables_and_runs_migrations_only_after_previews_are_declared() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    clone.git(&format!("remote add onward {}/git/shop", cluster.nodes[0].http));
    clone.git("push onward main");
    told(&cluster, "app set shop GREETING=live");

    // Either line would fail the deploy.
    clone.write(
        "Procfile",
        "web: exec python3 app.py\nrelease: false\nmail: false\n",
    );
    clone.commit("two");
    clone.git("push onward main:first");
    shows(&cluster, "shop-first.apps.onward.internal", "two -");
    let notes = json(&cluster, "app get shop-first")["notes"].to_string();
    assert!(notes.contains("this preview is isolated"), "{notes}");

    clone.write("Procfile", "web: test -n \"$GREETING\" && exec python3 app.py\n");
    clone.commit("needy");
    let (_, said) = clone.try_git("push onward main:needy");
    assert!(said.contains("status 1; this preview is isolated"), "{said}");

    let said = told(&cluster, "app set shop --previews {branch}.shop.test");
    assert!(!said.contains("inherit"), "{said}");
    clone.write("Procfile", "web: exec python3 app.py\n");
    clone.commit("three");
    clone.git("push onward main:second");
    shows(&cluster, "second.shop.test", "three -");

    let said = told(&cluster, "app set shop --preview-inherit");
    assert!(said.contains("warning: previews of `shop` inherit"), "{said}");
    clone.git("push onward main:third");
    shows(&cluster, "third.shop.test", "three live");
}
