//! What was written for the first release goes on working: its settings are taken, its metrics are served, its programs
//! compile and run.
//!
//! The files below `tests/contract` say what there was. Lines are never taken away; a new release adds its own.

mod agent_protocol;
mod layout;
mod pinned;
mod program;
mod signatures;

use crate::support::{alone, http_client};
use std::collections::BTreeSet;

/// Every setting but those of joining and of S3, which exclude others here and have tests of their own.
const SETTINGS: &str = include_str!("contract/settings.toml");
/// A name and a type a line.
const METRICS: &str = include_str!("contract/metrics.txt");

#[test]
fn a_node_takes_all_settings_and_serves_all_metrics_of_the_first_release() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = dir.path().join("log");
    let backups = dir.path().join("backups");
    std::fs::create_dir(&backups).expect("writable");
    let settings = dir.path().join("onward.toml");
    let text = SETTINGS.replace("/srv/backups", alone::text(&backups));
    std::fs::write(&settings, text).expect("writable");
    let data = dir.path().join("data");
    let (_node, [http, ..]) = alone::serve(&data, &log, &["--config", alone::text(&settings)]);
    let answer = http_client()
        .get(format!("{http}/metrics"))
        .send()
        .expect("the node answers");
    let text = answer.text().expect("metrics are text");
    let served: BTreeSet<&str> = text
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE "))
        .collect();
    let missing: Vec<&str> = METRICS
        .lines()
        .filter(|metric| !served.contains(metric))
        .collect();
    assert!(missing.is_empty(), "no longer served: {missing:?}");
}

#[test]
fn a_program_of_the_first_release_works() {
    let dir = tempfile::tempdir().expect("a directory");
    let (_node, [http, ..]) = alone::serve(&dir.path().join("data"), &dir.path().join("log"), &[]);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let url = http.parse().expect("a URL");
    runtime
        .block_on(program::run(url))
        .expect("every call is answered");
}
