//! Other names for an add-on's variables, and other apps that use it.

use super::postgres::sql;
use crate::pushes::Clone;
use crate::running::{json, told};
use crate::support::{Cluster, eventually};

/// The output of a shell command in the app `reports`, with its errors.
fn in_reports(cluster: &Cluster, command: &str) -> String {
    let output = cluster.cli(&["exec", "reports", "--", "sh", "-c", &format!("{command} 2>&1")]);
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[test]
fn another_app_reads_or_writes_a_database_under_its_own_variable_names() {
    let (cluster, clone) = (Cluster::start_with_keys(1), Clone::new());
    told(&cluster, "addon add shop postgres");
    sql(&cluster, "shop", "CREATE TABLE orders AS SELECT 7 AS id");
    clone.git(&format!(
        "remote add onward {}/git/reports",
        cluster.nodes[0].http
    ));
    clone.git("push onward main");
    let refusal = cluster.refusal(&["env", "set", "reports", "DSN={addon.DATABASE_URL}"]);
    assert!(refusal.contains("the app has no add-on"), "{refusal}");

    told(&cluster, "addon share shop postgres reports --read-only");
    assert_eq!(
        json(&cluster, "addon list shop")["addons"][0]["shared_with"]["reports"],
        "read_only"
    );
    let query = |statement: &str| in_reports(&cluster, &format!(r#"psql -XAtq "$DSN" {statement}"#));
    assert_eq!(query("-c 'TABLE orders'"), "7");
    assert_eq!(
        in_reports(&cluster, "psql -XAtc 'SELECT current_user'"),
        "onward_reader"
    );
    let refusal = cluster.refusal(&["addon", "add", "reports", "postgres"]);
    assert!(refusal.contains("--revoke"), "{refusal}");
    let insert = "-c 'SET default_transaction_read_only = off' -c 'INSERT INTO orders VALUES (8)'";
    assert!(query(insert).contains("permission denied"), "{}", query(insert));

    let former = in_reports(&cluster, "printenv DSN");
    told(&cluster, "addon rotate-password shop postgres --yes");
    assert_eq!(query("-c 'TABLE orders'"), "7");
    let stale = in_reports(&cluster, &format!("psql -X '{former}' -c SELECT"));
    assert!(stale.contains("password authentication failed"), "{stale}");

    told(&cluster, "addon share shop postgres reports");
    assert_eq!(query(insert), "");
    assert_eq!(sql(&cluster, "shop", "SELECT sum(id) FROM orders"), "15");

    // A mistake in its variables keeps the app on its former release, which still gets a new password.
    cluster.refusal(&["env", "set", "reports", "HOST_NAME={addon.PGHOTS}"]);
    told(&cluster, "addon rotate-password shop postgres --yes");
    assert_eq!(query(insert), "");
    told(&cluster, "env unset reports HOST_NAME");

    told(&cluster, "addon share shop postgres reports --revoke --yes");
    assert!(
        query(insert).contains("password authentication failed"),
        "{}",
        query(insert)
    );
    let refusal = cluster.refusal(&["addon", "share", "shop", "postgres", "reports", "--revoke"]);
    assert!(refusal.contains("is not shared"), "{refusal}");

    told(&cluster, "addon share shop postgres reports");
    let known = in_reports(&cluster, "printenv DSN");
    let deleted = cluster.cli(&["app", "delete", "reports", "--yes"]);
    let warning = String::from_utf8_lossy(&deleted.stderr);
    assert!(warning.contains("gets a new password"), "{warning}");
    eventually("the password of the deleted app is invalid", || {
        let login = cluster.cli(&[
            "addon",
            "shell",
            "shop",
            "postgres",
            "--",
            "-c",
            &format!(r"\connect {known}"),
        ]);
        String::from_utf8_lossy(&login.stderr).contains("password authentication failed")
    });

    told(&cluster, "app delete shop --yes");
    eventually("the password changes without the add-on's app", || {
        let rotated = cluster.cli(&["addon", "rotate-password", "shop", "postgres", "--yes"]);
        rotated.status.success()
    });
}
