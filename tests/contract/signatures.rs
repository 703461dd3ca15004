//! The public functions and fields of the client library. Even a more general signature breaks type inference.

use super::pinned;
use crate::tidy::all_sources;
use std::collections::BTreeSet;

/// The definitions in formatted source code, each with the item that contains it.
fn definitions(source: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut owner = "";
    let mut lines = source.lines();
    while let Some(line) = lines.next() {
        let words = line.trim_start();
        let is_top_level = words.len() == line.len();
        if is_top_level && !line.is_empty() {
            owner = line.trim_end_matches(" {");
        }
        let Some(rest) = words.strip_prefix("pub ") else {
            continue;
        };
        let first = rest.split([' ', ':']).next().unwrap_or_default();
        let is_function = first == "fn" || rest.starts_with("async fn ") || rest.starts_with("const fn ");
        let is_field = owner.starts_with("pub struct ") && !is_top_level;
        if !(is_function || is_field || first == "type") {
            continue;
        }
        let mut text = words.to_owned();
        while !text.ends_with(if is_field { [',', ','] } else { ['{', ';'] }) {
            text = format!("{text} {}", lines.next().expect("the definition ends").trim());
        }
        let text = text.trim_end_matches(['{', ';', ',', ' ']);
        let text = text
            .replace("( ", "(")
            .replace(", )", ")")
            .replace("(mut ", "(")
            .replace(", mut ", ", ");
        found.push(if is_top_level {
            text
        } else {
            format!("{owner}: {text}")
        });
    }
    found
}

#[test]
fn the_client_library_reference_is_current() {
    let mut current = BTreeSet::new();
    for (path, source) in all_sources() {
        let path = path.to_string_lossy();
        if let Some((_, module)) = path.split_once("libs/client/src/") {
            // Methods belong to their type, in whichever file they are.
            let module = module
                .strip_prefix("wire/")
                .map_or("", |name| name.trim_end_matches(".rs"));
            current.extend(
                definitions(&source)
                    .iter()
                    .map(|it| format!("{module} {it}").trim().to_owned()),
            );
        }
    }
    pinned::check("tests/contract/client.txt", &current);
}

#[test]
fn a_definition_is_the_same_however_it_is_wrapped() {
    let source = "impl Client {\n    pub async fn get(\n        &self,\n        mut key: &str,\n    ) -> Answer {\n        \
                  todo\n    }\n    pub(crate) fn hidden() {}\n}\npub struct Pair {\n    pub key: String,\n    value: u8,\n}\n";
    assert_eq!(
        definitions(source),
        [
            "impl Client: pub async fn get(&self, key: &str) -> Answer",
            "pub struct Pair: pub key: String"
        ]
    );
}
