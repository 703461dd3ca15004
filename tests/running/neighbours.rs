//! What an app gets from other apps, from its `.env` file and from its Procfile.

use super::{RUN, Source, answers, ask, copies, declare, json, told};
use crate::support::{Cluster, eventually};

#[test]
fn variables_and_processes_hold_no_surprises() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    declare(&cluster, "db", &[RUN]);
    source.deploy(&cluster, "db");

    // The variables of another app hide those in .env, until `uses` leaves that app out.
    source.write(".env", "DB_HOST=sql.example\n");
    declare(&cluster, "shop", &[RUN]);
    let said = source.deploy(&cluster, "shop");
    assert!(said.contains("DB_HOST (app `db`)"), "{said}");
    let said = cluster.cli(&["app", "set", "shop", "--uses", ""]);
    assert!(
        said.status.success() && !super::both(&said).contains("DB_HOST"),
        "{said:?}"
    );
    answers(&cluster, "shop/env/DB_PORT", "-");
    told(&cluster, "app set shop --uses db");
    assert!(ask(&cluster, "shop/env/DB_PORT").starts_with("61"));

    let said = cluster.refusal(&["app", "set", "shop", "PASSWORD=hunter2\r"]);
    assert!(
        said.contains("carriage return") && !said.contains("hunter2"),
        "{said}"
    );
    let said = cluster.refusal(&["app", "set", "shop", "-f", &format!("{}/.env", source.path())]);
    assert!(said.contains("--env-file"), "{said}");

    told(&cluster, "app stop db --yes");
    eventually("a stopped app answers 503", || {
        let request = cluster.http.get(format!("http://{}/", cluster.nodes[0].ingress));
        let response = request.header("Host", "db.apps.onward.internal").send();
        response.is_ok_and(|response| response.status() == 503)
    });

    // A process that was scaled and is not in the Procfile does not block the deploy.
    let worker = "touch $DATA_DIR/queue; until rm $DATA_DIR/finish 2>/dev/null; do sleep 0.1; done";
    source.write(
        "Procfile",
        &format!("web: exec python3 app.py\nqueue: {worker}\n"),
    );
    declare(&cluster, "notes", &["processes: {renamed: {replicas: 2}}"]);
    let said = source.deploy(&cluster, "notes");
    assert!(said.contains("--process renamed-"), "{said}");
    assert!(json(&cluster, "app get notes")["needs_deploy"].is_null());

    // A worker that exits with 0 is started again, and has not crashed.
    let first = copies(&cluster, "notes", "queue");
    assert_eq!(first.len(), 1);
    let data = ask(&cluster, "notes/env/DATA_DIR");
    std::fs::write(format!("{data}/finish"), "").expect("writable");
    eventually("the worker runs again", || {
        let now = copies(&cluster, "notes", "queue");
        now.len() == 1 && now != first
    });
    assert_eq!(
        json(&cluster, "app failures notes")["items"],
        serde_json::json!([])
    );
}
