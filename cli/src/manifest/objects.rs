//! The objects of manifests: read, expanded where a document stands for many, checked as far as that needs no cluster, and
//! named where the cluster finds something wrong.

use super::explain;
use crate::documents::{self, Document, too_much};
use crate::machines::inventory::{self, is_table, names_machine};
use crate::machines::{address_plan, import};
use crate::shell::{Failure, Result, Session, text, without_batch};
use onward_api_client::client::Error;
use onward_api_client::wire::Problem;
use onward_api_client::wire::manifest::{Declaration, KINDS};
use onward_compose::Archive;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// An object of a manifest and where it comes from.
#[derive(Debug, Clone)]
pub(super) struct Object {
    origin: String,
    pub(super) value: Value,
    /// The object's document; `None` if it comes from a table.
    document: Option<Document>,
}

/// A document that stands for the machines of a CSV file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct MachineInventory {
    /// Relative to the folder of the manifest.
    file: PathBuf,
    #[serde(default)]
    role: Option<String>,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    bmc_kind: Option<String>,
    #[serde(default)]
    place_by: inventory::PlaceBy,
    /// How the file is encoded, unless it says so itself.
    #[serde(default)]
    encoding: Option<String>,
}

/// The objects as the cluster takes them.
pub(super) fn values(objects: &[Object]) -> Vec<Value> {
    objects.iter().map(|object| object.value.clone()).collect()
}

/// Reads manifests, expands what stands for many objects, and checks what can be checked without the cluster.
pub(super) async fn read(
    session: &mut Session<'_>,
    files: &[PathBuf],
) -> Result<(Vec<Object>, Vec<Archive>)> {
    let (tables, manifests): (Vec<PathBuf>, Vec<PathBuf>) =
        files.iter().cloned().partition(|file| is_table(file));
    let documents = match manifests.is_empty() {
        true => Vec::new(),
        false => documents::load(&manifests, || session.output.read_input())?,
    };
    let mut warnings = quoted_in_vain(&documents);
    let of_kind = |kind: &str| documents.iter().find(|document| document.value["kind"] == kind);
    let mut defaults = inventory::Defaults::default();
    if !tables.is_empty() || of_kind("machine_inventory").is_some() {
        defaults.plan = match of_kind("address_plan") {
            Some(document) => Some(address_plan::read(document.clone())?),
            None => address_plan::current(session).await?,
        };
        defaults.registered = import::registered(session).await?;
        defaults.networks = crate::networks::readable(session).await?;
        // The cluster reports a network that is invalid.
        let declared =
            documents
                .iter()
                .filter_map(|document| match Declaration::from_value(document.value.clone()) {
                    Ok(Declaration::Network(network)) => Some(network),
                    _ => None,
                });
        defaults.networks.extend(declared);
    }
    let mut objects = Vec::new();
    let (projects, documents): (Vec<_>, Vec<_>) = documents
        .into_iter()
        .partition(|it| it.value["kind"] == "compose_inputs");
    for document in documents {
        warnings.extend(expand(document, &defaults, &mut objects)?);
    }
    for table in tables {
        warnings.extend(add_machines(&table, &defaults, &mut objects)?);
    }
    for warning in warnings {
        session.output.message(&format!("warning: {warning}"));
    }
    check(&objects)?;
    let mut archives = Vec::new();
    for document in projects {
        archives.extend(add_compose_inputs(document, &mut objects)?);
    }
    Ok((objects, archives))
}

/// Adds the secrets of a Compose project, and returns the archives that the other objects refer to.
fn add_compose_inputs(mut document: Document, objects: &mut Vec<Object>) -> Result<Vec<Archive>> {
    let origin = document.place.to_string();
    document
        .value
        .as_object_mut()
        .and_then(|fields| fields.remove("kind"));
    let files: crate::deployments::compose::Files = onward_api_client::yaml::read(&document.value)
        .map_err(|why| Failure::usage(format!("{origin}: compose_inputs: {why}")))?;
    let mut project = files.read(document.place.folder())?;
    let declared = Value::from(values(objects)).to_string();
    project
        .archives
        .retain(|archive| declared.contains(&archive.name));
    if project
        .archives
        .iter()
        .any(|archive| !declared.contains(&archive.digest))
    {
        return Err(Failure::usage(format!(
            "{origin}: the Compose project has changed; convert it again, or remove this object to keep the files and secrets that the cluster has"
        )));
    }
    objects.extend(project.secrets.into_iter().map(|value| Object {
        origin: origin.clone(),
        value,
        document: None,
    }));
    Ok(project.archives)
}

/// Warnings about typographic quotation marks, as pasted from a word processor.
fn quoted_in_vain(documents: &[Document]) -> Vec<String> {
    let files: BTreeMap<&Path, &str> = documents
        .iter()
        .map(|document| (document.place.file.as_path(), &*document.text))
        .collect();
    let found = files.into_iter().filter_map(|(file, text)| {
        let line = text::quoted_in_vain(text)?;
        let file = documents::name(file);
        Some(format!(
            "{file} line {line}: curly quotes are treated as part of the value; use straight quotes to \
             quote a string"
        ))
    });
    found.collect()
}

/// Adds the machines of an inventory; answers with the warnings for its author.
fn add_machines(
    file: &Path,
    defaults: &inventory::Defaults,
    objects: &mut Vec<Object>,
) -> Result<Vec<String>> {
    let inventory = inventory::parse(
        &file.display().to_string(),
        &documents::read_bytes(file)?,
        defaults,
    )?;
    for network in inventory.networks {
        let value = serde_json::to_value(Declaration::Network(network)).map_err(std::io::Error::from)?;
        // Several files may have addresses in one subnet.
        if objects.iter().all(|object| object.value != value) {
            objects.push(Object {
                origin: file.display().to_string(),
                value,
                document: None,
            });
        }
    }
    for machine in inventory.machines {
        let origin = format!("{} line {}", file.display(), machine.line);
        let declaration = Declaration::Machine(machine.spec);
        let value = serde_json::to_value(declaration).map_err(std::io::Error::from)?;
        objects.push(Object {
            origin,
            value,
            document: None,
        });
    }
    Ok(inventory.warnings)
}

/// Adds the objects that a document stands for; answers with the warnings for its author.
fn expand(
    document: Document,
    defaults: &inventory::Defaults,
    objects: &mut Vec<Object>,
) -> Result<Vec<String>> {
    let place = &document.place;
    let Value::Object(mut fields) = document.value.clone() else {
        return Err(Failure::usage(format!(
            "{place}: expected a mapping with a `kind` field"
        )));
    };
    // What `onward app get` prints: the declaration counts, and not how the app fares.
    if !fields.contains_key("kind")
        && ["name", "spec", "serving"]
            .iter()
            .all(|field| fields.contains_key(*field))
    {
        let spec = crate::deployments::without_repeated_source(fields["spec"].take());
        fields.retain(|field, _| field == "name");
        fields.extend([("kind".to_owned(), "app".into()), ("spec".to_owned(), spec)]);
    }
    if fields.get("kind").and_then(Value::as_str) != Some("machine_inventory") {
        objects.push(Object {
            origin: place.to_string(),
            value: Value::Object(fields),
            document: Some(document),
        });
        return Ok(Vec::new());
    }
    fields.remove("kind");
    let inventory: MachineInventory =
        onward_api_client::yaml::deserialize(&Value::Object(fields)).map_err(|error| {
            let line = documents::line_of(&document, &error.names);
            Failure::usage(format!("{place}: {line}machine_inventory: {}", error.message))
        })?;
    let file = place.folder().join(&inventory.file);
    let encoding = inventory.encoding.map(|name| text::encoding(&name)).transpose();
    let defaults = inventory::Defaults {
        role: inventory.role,
        labels: inventory.labels,
        bmc_kind: inventory.bmc_kind,
        encoding: encoding.map_err(|error| Failure::usage(format!("{place}: machine_inventory: {error}")))?,
        place_by: inventory.place_by,
        is_manifest: true,
        ..defaults.clone()
    };
    add_machines(&file, &defaults, objects)
}

fn check(objects: &[Object]) -> Result {
    let mut seen = BTreeMap::new();
    for Object {
        origin,
        value,
        document,
    } in objects
    {
        let wrong = |why: String| Failure::usage(format!("{origin}: {why}"));
        let kind = match value.get("kind") {
            Some(Value::String(kind)) => kind.clone(),
            Some(_) => return Err(wrong("field `kind`: expected a string".to_owned())),
            None => {
                return Err(wrong(format!(
                    "field `kind` is missing; expected one of {}",
                    KINDS.join(", ")
                )));
            }
        };
        let declaration: Declaration = serde_json::from_value(value.clone()).map_err(|error| {
            let Some((names, why)) = explain::field(&kind, value) else {
                return wrong(format!("{kind}: {error}"));
            };
            let line = document
                .as_ref()
                .map_or_else(String::new, |document| documents::line_of(document, &names));
            wrong(format!("{line}{kind}: {why}"))
        })?;
        let (kind, name) = declaration
            .id()
            .map_err(|invalid| wrong(format!("{kind}: {invalid}")))?;
        if let Some(before) = seen.insert((kind, name.clone()), origin) {
            return Err(wrong(format!("{kind} `{name}` is already declared in {before}")));
        }
    }
    Ok(())
}

/// The message of a refusal, with the location where the machine concerned is declared.
pub(super) fn refused(problem: &Problem, objects: &[Object]) -> String {
    let detail = without_batch(&problem.detail);
    let machine = objects.iter().find(|object| {
        let serial = object.value.get("serial").and_then(Value::as_str);
        serial.is_some_and(|serial| names_machine(detail, serial))
    });
    machine.map_or_else(
        || format!("{detail}{}", too_much(&problem.code)),
        |object| format!("{}: {detail}", object.origin),
    )
}

/// An error of the cluster, naming the object concerned by its location in the manifests.
pub(super) fn located(error: Error, objects: &[Object]) -> Failure {
    let place = error
        .problem()
        .and_then(object_place)
        .and_then(|(place, rest)| Some((objects.get(place)?, rest)));
    match place {
        // Only the server can validate settings. Its errors name the kind, as those of `check` do.
        Some((object, rest)) if object.value["kind"] == "settings" => {
            Failure::usage(format!("{}: settings: {rest}", object.origin))
        }
        Some((object, rest)) => Failure::usage(format!("{}: {rest}", object.origin)),
        None => {
            let remedy = error.problem().map_or("", |problem| too_much(&problem.code));
            Failure::from(error).and(remedy)
        }
    }
}

/// The object that a problem names, and the rest of what it says: "field `objects[3].macs`: ..." is (3, "field
/// `macs`: ...").
fn object_place(problem: &Problem) -> Option<(usize, String)> {
    let named = problem.detail.strip_prefix("field `objects[")?;
    let (place, rest) = named.split_once(']')?;
    let (field, rule) = rest.split_once("`: ")?;
    let rest = match field.strip_prefix('.') {
        Some(field) => format!("field `{field}`: {rule}"),
        None => rule.to_owned(),
    };
    Some((place.parse().ok()?, rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shell::yaml;
    use serde_json::json;

    fn objects(file: &Path, text: &str) -> Result<Vec<Object>> {
        let mut objects = Vec::new();
        for document in documents::parse(file, text)? {
            expand(document, &inventory::Defaults::default(), &mut objects)?;
        }
        check(&objects)?;
        Ok(objects)
    }

    fn wrong(text: &str) -> String {
        objects(Path::new("a.yaml"), text).unwrap_err().to_string()
    }

    #[test]
    fn an_inventory_is_expanded_beside_its_manifest() {
        let folder = std::env::temp_dir().join(format!("onward-inventory-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(
            folder.join("rack.csv"),
            "serial,rack,label.zone\nS1,3,\n\nS2,3,b\n",
        )
        .unwrap();
        let text = "kind: machine_inventory\nfile: rack.csv\nrole: worker\nlabels: {zone: a}\n";
        let expanded = objects(&folder.join("site.yaml"), text);
        let missing = objects(&folder.join("site.yaml"), &text.replace("rack.csv", "none.csv"));
        std::fs::remove_dir_all(&folder).unwrap();
        let expanded = expanded.unwrap();
        let machine = |serial, zone| json!({"kind": "machine", "serial": serial, "rack": 3, "role": "worker", "labels": {"zone": zone}});
        assert_eq!(
            [&expanded[0].value, &expanded[1].value],
            [&machine("S1", "a"), &machine("S2", "b")]
        );
        assert!(
            expanded[1].origin.ends_with("rack.csv line 4"),
            "{}",
            expanded[1].origin
        );
        assert!(missing.unwrap_err().to_string().contains("none.csv: "));
    }

    #[test]
    fn errors_name_the_document_the_field_and_the_rule() {
        assert_eq!(
            wrong("a: 1"),
            format!(
                "a.yaml, document 1: field `kind` is missing; expected one of {}",
                KINDS.join(", ")
            )
        );
        assert!(
            wrong("kind: kv\nkey: a\nvalue: b\n---\nkind: apps")
                .starts_with("a.yaml, document 2: line 5: apps: unknown kind; did you mean `app`?")
        );
        assert!(
            wrong("kind: kv\nkey: a\nvalu: b")
                .starts_with("a.yaml, document 1: line 3: kv: unknown field `valu`; did you mean `value`?")
        );
        assert!(
            wrong("kind: machine\nserial: S1\nrack: x\nrole: w")
                .starts_with("a.yaml, document 1: line 3: machine: field `rack`: expected an integer")
        );
        let second = "# one\n---\nkind: kv\nkey: a\nvalue: b\n---\nkind: machine\nserial: S1\nbmc:\n  address: x\nrack: 1";
        assert!(
            wrong(second)
                .starts_with("a.yaml, document 2: line 10: machine: field `bmc.address`: invalid IP address"),
            "{}",
            wrong(second)
        );
        assert!(wrong("just text").contains("expected a mapping"));
        assert_eq!(
            wrong("kind: kv\nkey: a\nvalue: b\n---\nkind: kv\nkey: a\nvalue: c"),
            "a.yaml, document 2: kv `a` is already declared in a.yaml, document 1"
        );
        assert!(
            wrong("kind: machine_inventory\nfiles: x")
                .starts_with("a.yaml, document 1: line 2: machine_inventory: unknown field `files`; did")
        );
    }

    #[test]
    fn what_the_cluster_says_of_an_object_is_said_of_its_document() {
        let problem = |detail: &str| Problem {
            kind: String::new(),
            title: String::new(),
            status: 400,
            code: "field_invalid".to_owned(),
            detail: detail.to_owned(),
            revision: None,
            command_id: None,
            command_index: None,
            retry_after_ms: None,
            floor: None,
            cluster_time: None,
        };
        let objects = objects(
            Path::new("a.yaml"),
            "kind: kv\nkey: a\nvalue: b\n---\nkind: kv\nkey: b\nvalue: c",
        )
        .unwrap();
        let told = |detail| located(Error::Refused(Box::new(problem(detail))), &objects).to_string();
        assert_eq!(
            told("field `objects[1].macs`: no"),
            "a.yaml, document 2: field `macs`: no"
        );
        assert_eq!(told("field `objects[0]`: no"), "a.yaml, document 1: no");
        assert_eq!(told("field `objects[7]`: no"), "field `objects[7]`: no");
        assert_eq!(told("something else"), "something else");
    }

    #[test]
    fn what_is_written_is_read_back_unchanged() {
        let texts = [
            "",
            " ",
            "no",
            "1e3",
            "0x1f",
            "~",
            "- a",
            "a: b",
            "#x",
            "two\nlines\n",
            "tab\t",
            "é😀",
            "'\"\\",
            "---",
            "\u{7f}\u{85}",
        ];
        let written: Vec<Value> = texts
            .iter()
            .map(|text| json!({"kind": "kv", "key": format!("k{text}"), "value": text}))
            .collect();
        let text = written
            .iter()
            .map(|value| yaml(value).unwrap())
            .collect::<Vec<_>>()
            .join("---\n");
        let read: Vec<Value> = objects(Path::new("-"), &text)
            .unwrap()
            .into_iter()
            .map(|object| object.value)
            .collect();
        assert_eq!(read, written);
        let text = serde_json::to_string_pretty(&written).unwrap();
        let read: Vec<Value> = objects(Path::new("-"), &text)
            .unwrap()
            .into_iter()
            .map(|object| object.value)
            .collect();
        assert_eq!(read, written);
    }
}
