//! `onward app set --env-file`: imports variables from .env files.

use super::arguments::Set;
use crate::deployments::addons;
use crate::documents;
use crate::shell::text::{self, NotText};
use crate::shell::{Failure, LabelChange, Output, Result, Session, printable};
use onward_api_client::wire::latest::apps::Spec;
use onward_formats::dotenv;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Reads the variables to import: those that Onward does not reserve and no argument overrides.
pub(super) fn read(output: &mut Output, set: &Set) -> Result<BTreeMap<String, String>> {
    let is_input = |file: &Path| file == Path::new("-");
    let files = set.env_file.iter().chain(&set.file);
    if files.filter(|file| is_input(file)).count() > 1 {
        return Err(Failure::usage(
            "standard input can be read only once; pass `-` to only one --file or --env-file",
        ));
    }
    let overridden = overridden(set);
    let mut imported = BTreeMap::new();
    for file in &set.env_file {
        let bytes = if is_input(file) {
            output.read_input()?
        } else {
            documents::read_bytes(file)?
        };
        let file = documents::name(file);
        let (variables, messages) =
            variables(&bytes, &overridden).map_err(|reason| Failure::usage(format!("{file}: {reason}")))?;
        for message in messages {
            output.message(&format!("warning: {file}: {message}"));
        }
        imported.extend(variables);
    }
    Ok(imported)
}

/// The variables that arguments set or remove. `--secret NAME-` does not count: it lets the file replace the secret.
fn overridden(set: &Set) -> BTreeSet<&str> {
    let secrets = set
        .secret
        .iter()
        .filter(|change| matches!(change, LabelChange::Set(..)));
    let changes = set.env.iter().chain(&set.variables).chain(secrets);
    changes
        .map(|(LabelChange::Set(name, _) | LabelChange::Remove(name))| name.as_str())
        .collect()
}

/// The variables to import from one file, and warnings.
fn variables(
    bytes: &[u8],
    overridden: &BTreeSet<&str>,
) -> std::result::Result<(BTreeMap<String, String>, Vec<String>), String> {
    let text = text::decode(bytes, None).map_err(|error| match error {
        // The usual message quotes the text, which may be a password.
        NotText::Encoding { line, expected, .. } => {
            format!("line {line} is not valid {expected}; save the file as UTF-8")
        }
        error => error.to_string(),
    })?;
    dotenv::importable(&text, overridden)
}

/// Adds the variables to `spec`, except those from a secret or an add-on: a developer's file usually has local values
/// for them.
pub(super) async fn apply(
    session: &mut Session<'_>,
    app: &str,
    spec: &mut Spec,
    imported: BTreeMap<String, String>,
) {
    if imported.is_empty() {
        return;
    }
    let addons = addons::of_app(session, app).await;
    for (name, value) in imported {
        let origin = if let Some(secret) = spec.secrets.get(&name) {
            format!("secret `{secret}`")
        } else if let Some(addon) = addons.iter().find(|addon| addon.variables.contains(&name)) {
            format!("add-on {}", addon.addon)
        } else {
            spec.env.insert(name, value);
            continue;
        };
        session.output.message(&format!(
            "warning: skipped {name}: the app gets it from {}; to set it anyway, pass {name}=VALUE as an \
             argument",
            printable(&origin)
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_from_windows_are_decoded() {
        let text = "\u{feff}A=é\r\nB=\"1\r\n2\"\r\n";
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [text.as_bytes(), &little, &little[2..], &big] {
            let (variables, _) = variables(bytes, &BTreeSet::new()).unwrap();
            assert_eq!([&variables["A"], &variables["B"]], ["é", "1\n2"]);
        }
    }

    #[test]
    fn reserved_and_overridden_variables_are_skipped() {
        let text = b"PORT=3000\nONWARD_TOKEN=t\nhttp_proxy=p\nA=1\nB=:${PORT}";
        let (variables, warnings) = variables(text, &["A", "http_proxy"].into()).unwrap();
        assert_eq!(variables, [("B".to_owned(), ":3000".to_owned())].into());
        assert!(
            warnings[0].starts_with("skipped ONWARD_TOKEN, PORT:"),
            "{warnings:?}"
        );
    }

    #[test]
    fn errors_never_contain_values() {
        for (bytes, expected) in [
            (&b"A=1\nB=hunter2\xe9"[..], "line 2 is not valid UTF-8"),
            (b"A=1\nhunter2", "line 2: expected NAME=VALUE"),
            (b"2a=hunter2\n1B=hunter2", "`1B` (line 2), `2a` (line 1)"),
        ] {
            let error = variables(bytes, &BTreeSet::new()).unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
        }
    }
}
