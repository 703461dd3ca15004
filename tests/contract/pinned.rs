//! Lists of released definitions, one per line, that may only grow.

use std::collections::BTreeSet;
use std::fs;

/// Fails if a pinned line is gone, or a new one is not pinned yet. `make reference` adds the new ones.
pub fn check(path: &str, current: &BTreeSet<String>) {
    let text = fs::read_to_string(path).unwrap_or_default();
    let pinned = BTreeSet::from_iter(text.lines().map(str::to_owned));
    let list = |lines: Vec<&String>| String::from_iter(lines.iter().map(|line| format!("{line}\n")));
    let gone = list(pinned.difference(current).collect());
    let new = list(current.difference(&pinned).collect());
    assert!(
        gone.is_empty(),
        "these definitions in {path} were changed or removed:\n{gone}\nnew definitions:\n{new}\n\
         Add a definition instead. Delete a line only if it was never released."
    );
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(path, list(current.iter().collect())).expect("writable");
    } else {
        assert!(
            new.is_empty(),
            "run `make reference` to add these to {path}:\n{new}"
        );
    }
}
