//! The console's code: types, lints, and the unit tests of the renderer.

use super::console_of;
use crate::support::Cluster;
use crate::support::command::status_text;
use serde_json::Value;
use std::process::Command;

#[test]
fn modules_match_the_openapi_document_and_pass_eslint() {
    let cluster = Cluster::start(1);
    let document = cluster
        .http
        .get(format!("{}/v1/openapi.json", cluster.nodes[0].http))
        .send();
    let document = cluster.file("openapi.json", &document.unwrap().text().unwrap());
    let checked = Command::new("scripts/check-console")
        .arg(document)
        .output()
        .unwrap();
    assert!(checked.status.success(), "{}", status_text(&checked));
}

#[test]
fn the_renderer_passes_its_unit_tests() {
    let cluster = Cluster::start(1);
    let script = format!(
        "{}\nreturn import('./core/dom.js').then(runTests);",
        include_str!("renderer.js")
    );
    let results = console_of(&cluster.nodes[0]).run(&script, &[]);
    let results = results.as_object().unwrap();
    assert!(
        results.len() > 5 && results.values().all(Value::is_null),
        "{results:#?}"
    );
}
