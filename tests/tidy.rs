//! The house rules that a compiler does not check: who may depend on whom, and which names stay where.

use std::path::{Path, PathBuf};

fn manifest(member: &str) -> toml::Table {
    let text = std::fs::read_to_string(Path::new(member).join("Cargo.toml")).expect("a manifest");
    text.parse().expect("valid TOML")
}

/// The folders of the crates of the workspace.
fn members() -> Vec<String> {
    manifest(".")["workspace"]["members"]
        .clone()
        .try_into()
        .expect("paths")
}

/// Every source file of the workspace, with its text.
pub fn all_sources() -> Vec<(PathBuf, String)> {
    let of = |member: &String| match member.as_str() {
        "." => [sources("src"), sources("tests")].concat(),
        folder => sources(folder),
    };
    members().iter().flat_map(of).collect()
}

/// Fails where code outside the `allowed` paths has one of these words. Comments do not count, nor does this file.
fn only_in(allowed: &[&str], words: &[&str]) {
    for (path, text) in all_sources() {
        if path == Path::new(file!()) || allowed.iter().any(|allowed| path.starts_with(allowed)) {
            continue;
        }
        for (line, number) in text.lines().zip(1..) {
            let code = line
                .split(" // ")
                .next()
                .filter(|code| !code.trim_start().starts_with("//"));
            let found = words
                .iter()
                .find(|word| code.is_some_and(|code| code.to_lowercase().contains(&word.to_lowercase())));
            assert_eq!(
                found,
                None,
                "{}:{number}: that belongs in {allowed:?}",
                path.display()
            );
        }
    }
}

/// Source files below `folder` with the extension `rs`.
fn sources(folder: &str) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    let mut folders = vec![PathBuf::from(folder)];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).expect("the folder exists") {
            let path = entry.expect("readable").path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = std::fs::read_to_string(&path).expect("source is UTF-8");
                found.push((path, text));
            }
        }
    }
    assert!(!found.is_empty(), "{folder} has no sources");
    found
}

/// ARCHITECTURE.md lists the layers from the top down, one line of directories each. A crate may depend on its own directory,
/// and on those in lower lines.
#[test]
fn dependencies_point_down() {
    let page = std::fs::read_to_string("ARCHITECTURE.md").expect("readable");
    let (_, section) = page.split_once("## Layers").expect("the section");
    let drawing = section.split("```").nth(1).expect("the drawing");
    let depth = |directory: &str| {
        let has = |line: &str| {
            line.split(' ')
                .any(|word| word.strip_suffix('/') == Some(directory))
        };
        drawing.lines().position(has).expect(directory)
    };
    let top = |path: &str| path.split('/').next().unwrap_or_default().replace('.', "src");
    let workspace = manifest(".");
    for member in members().iter().filter(|member| !member.starts_with("tests/")) {
        let manifest = manifest(member);
        let names = manifest["dependencies"].as_table().expect("a table").keys();
        for name in names.filter(|name| name.starts_with("onward-")) {
            let path = workspace["workspace"]["dependencies"][name]["path"].as_str();
            let (from, to) = (top(member), top(path.expect("a path")));
            let is_allowed = match (from.as_str(), to.as_str()) {
                // The CLI compiles beside the server, and reaches it only through the API.
                ("cli", to) => to == "libs",
                // Everything else reaches the log through the interfaces of `node`.
                (from, "raft") => ["raft", "src", "jepsen"].contains(&from),
                ("api", "appliers") => false,
                (from, to) => from == to || depth(from) < depth(to),
            };
            assert!(is_allowed, "{member} must not depend on {name}");
        }
    }
}

/// Planted bugs are for those who ask for them: nothing turns the feature on but a feature of the same name.
#[test]
fn bugs_are_planted_on_demand_only() {
    for member in members() {
        let mut manifest = manifest(&member);
        if let Some(features) = manifest
            .get_mut("features")
            .and_then(|table| table.as_table_mut())
        {
            features.remove("mutants");
        }
        let rest = manifest.to_string();
        assert!(!rest.contains("mutants"), "{member} turns planted bugs on");
    }
}

#[test]
fn engine_names_stay_in_raft() {
    only_in(&["raft", "bench", "jepsen", "tests"], &["openraft", "rocksdb"]);
}

#[test]
fn the_state_machine_never_awaits_or_logs() {
    for (path, text) in sources("statemachine/src") {
        for (number, line) in text.lines().enumerate() {
            let code = line
                .split("//")
                .next()
                .unwrap_or_default()
                .replace(".awaited", "");
            for banned in [".await", "async fn", "tracing::", "println!", "f64", "f32"] {
                let testing = path.starts_with("statemachine/src/testing");
                assert!(
                    testing || !code.contains(banned),
                    "{}:{} has {banned}",
                    path.display(),
                    number + 1
                );
            }
        }
    }
}

/// The core, which every area builds on, imports no area.
#[test]
fn the_core_imports_nothing_around_it() {
    for (path, text) in sources("statemachine/src/core") {
        for (number, line) in text.lines().enumerate() {
            let outside = line.replace("crate::core::", "").contains("crate::");
            assert!(!outside, "{}:{} leaves the core", path.display(), number + 1);
        }
    }
}

#[test]
fn appliers_and_servers_do_not_read_the_raft_role() {
    only_in(
        &["node/src", "raft", "api", "cli", "libs/client", "bench", "jepsen"],
        &["Role::Leader"],
    );
}

/// A runner must be able to run on a machine that has no replica.
#[test]
fn the_runner_neither_reads_state_nor_proposes() {
    for (path, text) in sources("apps/runner") {
        let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        for word in code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric())) {
            assert!(
                !["Reader", "View", "Proposer", "Cluster", "NodeContext"].contains(&word),
                "{} uses {word}",
                path.display()
            );
        }
    }
}

/// Names that say what was done to a thing, and not what it is. `docs/contributing/code-index.md` has the terms.
const GIVEN_UP: &str = "Announced Asked Ballot Begun Compared Counted Explained Found Given Happened Heard Held \
    Kept Known Looks Made Marked Needed News NotDone Noted Of Place Places Raised Said Seen \
    Sent Served Settled Shown Sight Speaks Standing Taken Told Tops Tried Voted Voter Wanted \
    Way Ports";

#[test]
fn types_are_nouns_of_the_field() {
    // The client library has released these.
    let released = [
        ("libs/client/src/wire/zones/mod.rs", "Explained"),
        ("libs/client/src/wire/storages.rs", "Kept"),
    ];
    for (path, text) in all_sources() {
        let words: Vec<_> = text.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
        for pair in words
            .windows(2)
            .filter(|pair| matches!(pair[0], "struct" | "enum" | "trait" | "type"))
        {
            let (path, name) = (path.to_str().expect("UTF-8"), pair[1]);
            let is_given_up = GIVEN_UP.split(' ').any(|word| word == name);
            assert!(
                !is_given_up || released.contains(&(path, name)),
                "{path}: name what `{name}` is"
            );
        }
    }
}

#[test]
fn the_stores_of_a_node_know_no_other_node() {
    for (path, text) in ["raft/src/platform", "raft/src/log", "raft/src/state"]
        .map(sources)
        .concat()
    {
        for above in ["crate::peer", "crate::consensus", "crate::membership"] {
            assert!(!text.contains(above), "{} uses {above}", path.display());
        }
    }
}

#[test]
fn the_shell_of_the_cli_knows_no_domain() {
    for (path, text) in sources("cli/src/shell") {
        assert!(
            !text.replace("crate::shell", "").contains("crate::"),
            "{} leaves the shell",
            path.display()
        );
    }
}

#[test]
fn bincode_is_named_in_the_codec_only() {
    only_in(&["statemachine/src/core/codec.rs"], &["bincode"]);
}

/// Checkouts share what is compiled (`scripts/env`): a test that names the folder where it was compiled looks into another one, or
/// into none. Tests run in the folder of their package.
#[test]
fn no_source_knows_where_it_was_compiled() {
    for (path, text) in all_sources() {
        let known = "env!(\"CARGO_MANIFEST".to_owned() + "_DIR\")";
        assert!(!text.contains(&known), "{} does", path.display());
    }
}

#[test]
fn nothing_is_left_open() {
    for (path, text) in all_sources() {
        for (number, line) in text.lines().enumerate() {
            for mark in [
                "to".to_owned() + "do!(",
                "unimple".to_owned() + "mented!(",
                "FIX".to_owned() + "ME",
                "TO".to_owned() + "DO",
            ] {
                assert!(
                    !line.contains(&mark),
                    "{}:{} has {mark}",
                    path.display(),
                    number + 1
                );
            }
        }
    }
}

/// Sizes: past about 500 lines a file usually has two ideas in it.
#[test]
fn files_stay_readable() {
    for (path, text) in all_sources() {
        let lines = text.lines().count();
        assert!(
            lines <= 700,
            "{} has {lines} lines: look for the two ideas in it",
            path.display()
        );
    }
}
