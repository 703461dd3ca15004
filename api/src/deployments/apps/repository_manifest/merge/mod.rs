//! Merges the `onward.yaml` of a deploy into the declaration of its app.
//!
//! The merge is three-way: the declaration, the file that was applied last, and the new file. A field that the file changes wins,
//! and one that it stops setting returns to its default. Other fields keep their values. Variables, secrets and replica counts are different: once somebody has
//! changed one outside of the file, the file no longer affects it. A missing or ignored file changes nothing.

use super::changes::differences;
use crate::convert::{Convert, ConvertFrom};
use crate::wire::Invalid;
use crate::wire::latest::apps::{IngressRule, Spec};
use onward_api_client::yaml;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::teams;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

pub(super) type Fields = Map<String, Value>;

/// Maps of variables. In each pair, a variable is either plain or a secret.
pub(super) const VARIABLES: [[&str; 2]; 2] = [["env", "secrets"], ["build_env", "build_secrets"]];
const COUNTS: [&str; 2] = ["replicas", "every_node"];
/// Objects whose fields are merged one by one. Others, such as `health`, are replaced as a whole.
const NESTED: [&str; 5] = ["processes", "environments", "previews", "push", "ingress"];
/// The push determines where the code comes from.
const SOURCES: [&str; 3] = ["source", "image", "archive"];

pub(super) struct Merge {
    pub(super) spec: apps::Spec,
    pub(super) warnings: Vec<String>,
    /// The file's `generate`, which is not part of a declaration.
    pub(super) generate: BTreeMap<String, u8>,
}

/// The fields that a change of the file replaces.
pub(crate) fn owned_fields(app: &Name, spec: &apps::Spec) -> Vec<String> {
    let mut fields = Vec::new();
    if spec.applies_manifest(app) {
        collect_owned(&last_applied(spec), "", &mut fields);
    }
    fields
}

fn collect_owned(file: &Fields, prefix: &str, owned: &mut Vec<String>) {
    for (name, value) in file {
        let path = format!("{prefix}{name}");
        match (rule(prefix, name), value) {
            (Rule::Nested, Value::Object(inner)) => collect_owned(inner, &format!("{path}."), owned),
            (Rule::Variables | Rule::Count, _) => {}
            _ => owned.push(path),
        }
    }
}

fn last_applied(spec: &apps::Spec) -> Fields {
    let json = spec.repository_manifest.as_deref().unwrap_or("{}");
    serde_json::from_str(json).unwrap_or_default()
}

/// The names by which the file may refer to its app and to other objects.
pub(super) struct Names<'a> {
    pub(super) app: &'a Name,
    pub(super) team: &'a str,
    /// Gives a declaration the stored names of the objects that it refers to.
    pub(super) resolve: &'a dyn Fn(&mut Value),
}

/// The result of deploying a source that has `text` as its `onward.yaml`.
pub(super) fn merge(names: &Names<'_>, stored: &apps::Spec, text: Option<&str>) -> Result<Merge, String> {
    let mut warnings = Vec::new();
    let mut last = last_applied(stored);
    let mut file = match text {
        Some(text) => select(names, text, &mut warnings)?,
        None => None,
    };
    let mut generate = BTreeMap::new();
    if let Some(file) = &mut file {
        generate = file
            .remove("generate")
            .map_or(Ok(generate), |it| yaml::read(&it))?;
        // One file may serve both pushes and uploads.
        if stored.source.archive().is_some() {
            file.retain(|field, _| !["push", "previews"].contains(&field.as_str()));
        }
    }
    // Nobody reads the warnings of an automatic deploy, and a directory's would follow a deploy with outdated settings.
    if file.is_none() && text.is_some() && !last.is_empty() && stored.source.pushed_to().is_none() {
        return Err(format!(
            "the file no longer has a document with `kind: app`, `name: {}` and a `spec`; correct it, or delete it to keep the app's configuration",
            teams::short_name(names.team, &names.app.0).unwrap_or(&names.app.0)
        ));
    }
    if file.is_none() && !last.is_empty() {
        let cause = if text.is_some() {
            ""
        } else {
            "the file is missing, so "
        };
        warnings.push(format!(
            "{cause}the app keeps its configuration; to reset the fields that the file had set, \
             deploy it with `spec: {{}}`"
        ));
    }
    let Some(file) = file.filter(|file| !file.is_empty() || !last.is_empty()) else {
        return Ok(Merge {
            spec: stored.clone(),
            warnings,
            generate,
        });
    };
    warnings.extend(keep_auth(stored, &mut last, &file));
    warnings.extend(keep_restrictions(stored, &mut last, &file, Unchanged::Kept));
    let merged_by = |unchanged| {
        let mut fields = fields_of(&Spec::convert_from(stored.clone()));
        merge_fields(&mut fields, (&last, &file), "", unchanged);
        protect_new_hosts(&mut fields, stored, &file);
        // Unlike in other manifests, detection is on by default. Without these two fields, no later deploy would read the file.
        let detects = stored.detect || last.contains_key("detect");
        fields.insert(
            "detect".to_owned(),
            file.get("detect").cloned().unwrap_or(detects.into()),
        );
        if !file.contains_key("apply_manifest") && stored.apply_manifest == Some(true) {
            fields.insert("apply_manifest".to_owned(), true.into());
        }
        yaml::read::<Spec>(&Value::Object(fields))
    };
    let merged = merged_by(Unchanged::Kept)?;
    if !confirms_ports(&file)
        && let Some(port) = merged.unconfirmed_bypass(&Spec::convert_from(stored.clone()), &[])
    {
        return Err(format!(
            "the app publishes port {port}, which sign-in does not protect; set `ports: []` to close the port, or set both \
             `auth` and `ports` to keep it open to everyone"
        ));
    }
    let mut merged: apps::Spec = merged
        .try_convert()
        .map_err(|invalid: Invalid| invalid.to_string())?;
    if let Some(Ok(reset)) = merged_by(Unchanged::Reset).ok().map(Convert::try_convert) {
        warnings.extend(
            differences(&reset, &merged)
                .into_iter()
                .map(|it| match it.field.as_str() {
                    "routes" => {
                        "the app also keeps the routes that were changed outside of the file".to_owned()
                    }
                    field => format!("`{field}` was changed outside of the file, and keeps that value"),
                }),
        );
    }
    let volumes = stored.container.volumes.keys();
    let removed = volumes.filter(|name| !merged.container.volumes.contains_key(*name));
    warnings.extend(removed.map(|name| Spec::removed_volume_warning(name)));
    merged.repository_manifest = Some(Value::Object(file).to_string());
    Ok(Merge {
        spec: merged,
        warnings,
        generate,
    })
}

/// A forgotten field must not make the app public. Returns a warning if the file has lost its rules.
fn keep_auth(stored: &apps::Spec, last: &mut Fields, file: &Fields) -> Option<String> {
    let is_forgotten = !file.contains_key("auth") && last.remove("auth").is_some() && !stored.auth.is_empty();
    is_forgotten.then(|| "the app keeps its sign-in rules; to remove them, set `auth: {}`".to_owned())
}

/// As [`keep_auth`], for the allowed addresses and passwords of ingress rules.
fn keep_restrictions(
    stored: &apps::Spec,
    last: &mut Fields,
    file: &Fields,
    unchanged: Unchanged,
) -> Vec<String> {
    let (mut before, now) = (nested(last, "", "ingress"), nested(file, "", "ingress"));
    // Keeping a restriction without its exemptions would lock visitors out.
    let keeps_all = stored.is_restricted() && !file.contains_key("ingress");
    let mut merged = fields_of(&Spec::convert_from(stored.clone()));
    merge_fields(&mut merged, (last, file), "", unchanged);
    let hosts = hosts(&merged);
    let mut warnings = Vec::new();
    for (route, rule) in &stored.ingress {
        let key = route.to_string();
        let loses_host = stored.has_host(&route.host) && !hosts.contains(&route.host);
        for (option, restricts, open) in [
            ("allow_from", rule.limits_addresses(), "[any]"),
            ("basic_auth", rule.password_secret().is_some(), "''"),
        ] {
            let Some(Value::Object(earlier)) = before.get_mut(&key) else {
                continue;
            };
            let everywhere = now.get(&route.path).and_then(|it| it.get(option));
            // The state machine decides whether a host may go.
            let is_obsolete = loses_host || everywhere.is_some_and(|it| Some(it) == earlier.get(option));
            let is_dropped = now.get(&key).is_none_or(|rule| rule[option].is_null()) && !is_obsolete;
            if is_dropped && (restricts || keeps_all) && earlier.remove(option).is_some() && restricts {
                warnings.push(format!(
                    "the app keeps `{option}` for `{key}`; to remove it, set `{option}: {open}`"
                ));
            }
        }
    }
    if !before.is_empty() {
        last.insert("ingress".to_owned(), before.into());
    }
    warnings
}

/// A host that the file brings back gets the file's rules, even if they were removed elsewhere together with the host.
fn protect_new_hosts(merged: &mut Fields, stored: &apps::Spec, file: &Fields) {
    for field in ["auth", "ingress"] {
        let mut rules = object(merged, field);
        for (key, rule) in object(file, field) {
            let key = IngressRule::normalize_key(&key);
            let host = key.split('/').next().unwrap_or_default();
            if !stored.has_host(host) && hosts(merged).contains(host) {
                rules.retain(|other, _| IngressRule::normalize_key(other) != key);
                rules.insert(key, rule);
            }
        }
        if !rules.is_empty() {
            merged.insert(field.to_owned(), rules.into());
        }
    }
}

/// The host of a route, as the stored declaration has it.
fn host_of(route: &Value) -> Option<String> {
    Some(route["host"].as_str()?.trim_end_matches('.').to_lowercase())
}

/// The hosts of the app and of its environments.
fn hosts(fields: &Fields) -> BTreeSet<String> {
    let environments = object(fields, "environments");
    let lists = environments
        .values()
        .filter_map(|it| it.get("routes"))
        .chain(fields.get("routes"));
    lists
        .filter_map(Value::as_array)
        .flatten()
        .filter_map(host_of)
        .collect()
}

/// Merges a complete `spec` that was generated from a Compose file. Also returns warnings about settings that override the file.
pub(crate) fn merge_generated(stored: &apps::Spec, file: &Fields) -> (Value, Vec<String>) {
    let mut fields = fields_of(&Spec::convert_from(stored.clone()));
    let mut last = last_applied(stored);
    // An app from `onward apply` has no manual changes that could be told apart.
    if last.is_empty() {
        last.extend(
            fields
                .clone()
                .into_iter()
                .filter(|(name, _)| file.contains_key(name)),
        );
    }
    let kept_auth = keep_auth(stored, &mut last, file)
        .into_iter()
        .chain(keep_restrictions(stored, &mut last, file, Unchanged::Reset));
    fields.retain(|name, _| !SOURCES.contains(&name.as_str()));
    merge_fields(&mut fields, (&last, file), "", Unchanged::Reset);
    let mut overridden = Vec::new();
    for map in VARIABLES.as_flattened() {
        let merged = object(&fields, map);
        overridden.extend(
            object(file, map)
                .into_iter()
                .filter(|(name, value)| merged.get(name) != Some(value))
                .map(|(name, _)| name),
        );
    }
    if count(&fields, "", "replicas") != count(file, "", "replicas") {
        overridden.push("`replicas`".to_owned());
    }
    let warn = |it| format!("{it} was changed with `onward app set`, so the file's value is not used");
    (
        fields.into(),
        overridden.into_iter().map(warn).chain(kept_auth).collect(),
    )
}

/// Only a file that has the sign-in rules can choose ports that bypass them.
fn confirms_ports(file: &Fields) -> bool {
    file.contains_key("auth") && file.contains_key("ports")
}

/// Refuses a `merged` Compose service with a port that newly bypasses sign-in. If the file has the rules itself, its ports are
/// those that it asks for in `x-onward.ports`.
pub(crate) fn check_generated_ports(
    stored: &apps::Spec,
    file: &Fields,
    merged: &Value,
) -> Result<(), String> {
    let Ok(merged) = yaml::read::<Spec>(merged) else {
        // Reading the manifest reports this.
        return Ok(());
    };
    match merged.unconfirmed_bypass(&Spec::convert_from(stored.clone()), &[]) {
        Some(port) if !confirms_ports(file) => Err(format!(
            "port {port} would bypass the service's sign-in rules; put the rules into `x-onward.auth`, and set \
             `x-onward.ports` to the ports that stay open to everyone, or to `[]`"
        )),
        _ => Ok(()),
    }
}

pub(super) fn fields_of(spec: &Spec) -> Fields {
    match serde_json::to_value(spec) {
        Ok(Value::Object(fields)) => fields,
        _ => unreachable!("a declaration is a JSON object"),
    }
}

/// The `spec` of the app's document, without its source. `None` if the file declares nothing for the app.
fn select(names: &Names<'_>, text: &str, warnings: &mut Vec<String>) -> Result<Option<Fields>, String> {
    let app = teams::short_name(names.team, &names.app.0).unwrap_or(&names.app.0);
    let documents = yaml::documents(text).map_err(|error| error.to_string())?;
    if documents.iter().any(|document| !document["kind"].is_string()) {
        return Err(format!(
            "expected a manifest that begins with `kind: app`, `name: {app}` and `spec:`; `onward app init` writes one"
        ));
    }
    let count = documents.len();
    let mut own = documents.into_iter().filter(|document| {
        document["kind"] == "app" && (document["name"] == app || document["name"] == *names.app.0)
    });
    let Some(Value::Object(mut document)) = own.next() else {
        warnings.push(format!(
            "the file is ignored, because it has no document with `kind: app` and `name: {app}`"
        ));
        return Ok(None);
    };
    if own.next().is_some() {
        return Err(format!("app `{app}` is declared more than once"));
    }
    if count > 1 {
        warnings.push(format!(
            "only the document of app `{app}` is applied; use `onward apply` for the others"
        ));
    }
    if let Some(field) = document
        .keys()
        .find(|field| !["kind", "name", "spec"].contains(&field.as_str()))
    {
        return Err(format!(
            "unknown field `{field}`; the app's fields belong under `spec`"
        ));
    }
    if let Some(spec) = document.get_mut("spec") {
        (names.resolve)(spec);
    }
    let mut file = match document.remove("spec") {
        Some(Value::Object(fields)) => fields,
        None | Some(Value::Null) => {
            warnings.push("the file is ignored, because its `spec` is missing or blank".to_owned());
            return Ok(None);
        }
        Some(_) => return Err("`spec` must be a map of fields".to_owned()),
    };
    for field in SOURCES {
        if file.remove(field).is_some() {
            warnings.push(format!(
                "`{field}` is ignored, because the deploy provides the source"
            ));
        }
    }
    file.retain(|_, value| !value.is_null());
    yaml::read::<Spec>(&Value::Object(file.clone()))?;
    stringify_variables(&mut file, "");
    Ok(Some(file))
}

/// The stored declaration has `PORT: 80` as text, and the merge compares the two.
fn stringify_variables(fields: &mut Fields, prefix: &str) {
    for (name, value) in fields {
        match (rule(prefix, name), value) {
            (Rule::Nested, Value::Object(inner)) => stringify_variables(inner, &format!("{prefix}{name}.")),
            (Rule::Variables, Value::Object(variables)) => {
                for value in variables
                    .values_mut()
                    .filter(|value| value.is_number() || value.is_boolean())
                {
                    *value = value.to_string().into();
                }
            }
            _ => {}
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Rule {
    FileWins,
    Nested,
    Variables,
    Count,
}

/// The rule for a field of the object at `prefix`, which is empty or ends with a dot.
fn rule(prefix: &str, name: &str) -> Rule {
    match Vec::from_iter(prefix.split_terminator('.'))[..] {
        ["processes" | "environments" | "ingress"] => Rule::Nested,
        ["ingress", ..] => Rule::FileWins,
        ["environments", _] if name == "processes" => Rule::Nested,
        ["environments", _, "processes"] => Rule::Count,
        [] if NESTED.contains(&name) => Rule::Nested,
        _ if VARIABLES.as_flattened().contains(&name) => Rule::Variables,
        _ if COUNTS.contains(&name) => Rule::Count,
        _ => Rule::FileWins,
    }
}

fn object(fields: &Fields, name: &str) -> Fields {
    fields
        .get(name)
        .and_then(Value::as_object)
        .cloned()
        .unwrap_or_default()
}

/// The object `name` of the fields at `prefix`, with its keys as the stored declaration has them.
fn nested(fields: &Fields, prefix: &str, name: &str) -> Fields {
    let object = object(fields, name);
    if (prefix, name) != ("", "ingress") {
        return object;
    }
    let normalized = object.into_iter().map(|(key, mut rule)| {
        // An option without a value, as when its list is commented out, counts as missing.
        if let Value::Object(options) = &mut rule {
            options.retain(|_, value| !value.is_null());
        }
        (IngressRule::normalize_key(&key), rule)
    });
    normalized.collect()
}

fn put(fields: &mut Fields, name: &str, value: Option<Value>) {
    match value {
        Some(value) => fields.insert(name.to_owned(), value),
        None => fields.remove(name),
    };
}

/// What becomes of a field that was changed elsewhere, but not in the file.
#[derive(Clone, Copy, PartialEq)]
enum Unchanged {
    Kept,
    Reset,
}

fn merge_fields(current: &mut Fields, (last, file): (&Fields, &Fields), prefix: &str, unchanged: Unchanged) {
    let names = BTreeSet::from_iter(last.keys().chain(file.keys()));
    let was_removed =
        current.is_empty() && prefix.matches('.').count() > 1 && !prefix.starts_with("ingress.");
    let is_scaled = COUNTS
        .iter()
        .any(|name| count(current, prefix, name) != count(last, prefix, name));
    for &name in &names {
        let wanted = file.get(name).cloned();
        match rule(prefix, name) {
            // A process or an environment that was removed elsewhere returns as a whole.
            Rule::FileWins
                if unchanged == Unchanged::Kept && file.get(name) == last.get(name) && !was_removed => {}
            Rule::FileWins if unchanged == Unchanged::Kept && name == "routes" && !was_removed => {
                let routes = merge_routes(current, last, file);
                put(current, name, routes);
            }
            Rule::FileWins => put(current, name, wanted),
            Rule::Count if COUNTS.contains(&name.as_str()) && !is_scaled => put(current, name, wanted),
            Rule::Count if !COUNTS.contains(&name.as_str()) && current.get(name) == last.get(name) => {
                put(current, name, wanted);
            }
            Rule::Count | Rule::Variables => {}
            // A process or an environment that the file drops is gone, even if it was scaled.
            Rule::Nested if wanted.is_none() && !matches!(prefix, "" | "ingress.") => {
                put(current, name, None);
            }
            Rule::Nested => {
                let mut inner = object(current, name);
                merge_fields(
                    &mut inner,
                    (&nested(last, prefix, name), &nested(file, prefix, name)),
                    &format!("{prefix}{name}."),
                    unchanged,
                );
                put(
                    current,
                    name,
                    (wanted.is_some() || !inner.is_empty()).then_some(inner.into()),
                );
            }
        }
    }
    for pair in VARIABLES {
        let is_used =
            |map: &&str| rule(prefix, map) == Rule::Variables && names.iter().any(|name| name == map);
        if pair.iter().any(is_used) {
            merge_variables(current, last, file, pair);
        }
    }
}

/// The file's routes, with the hosts that were added elsewhere, and without the unchanged routes of hosts that were removed there.
fn merge_routes(current: &Fields, last: &Fields, file: &Fields) -> Option<Value> {
    let of = |fields: &Fields| {
        fields
            .get("routes")
            .and_then(Value::as_array)
            .cloned()
            .unwrap_or_default()
    };
    let (current, last, mut routes) = (of(current), of(last), of(file));
    let has_host_of = |list: &[Value], route: &Value| list.iter().any(|it| host_of(it) == host_of(route));
    let added = current
        .iter()
        .filter(|it| !has_host_of(&last, it) && !has_host_of(&routes, it));
    let added = Vec::from_iter(added.cloned());
    routes.retain(|it| !last.contains(it) || has_host_of(&current, it));
    routes.extend(added);
    (file.contains_key("routes") || !routes.is_empty()).then(|| routes.into())
}

/// A count as the stored declaration has it, which omits defaults. An environment has no default of its own.
fn count<'a>(fields: &'a Fields, prefix: &str, name: &str) -> Option<&'a Value> {
    let is_default = |value: &Value| *value == false || (*value == 1 && !prefix.starts_with("environments."));
    fields.get(name).filter(|value| !is_default(value))
}

fn merge_variables(current: &mut Fields, last: &Fields, file: &Fields, pair: [&str; 2]) {
    let [mut merged, last, file] = [&*current, last, file].map(|fields| pair.map(|map| object(fields, map)));
    let value = |maps: &[Fields; 2], name: &str| [maps[0].get(name).cloned(), maps[1].get(name).cloned()];
    for name in BTreeSet::from_iter(last.iter().chain(&file).flat_map(Map::keys)) {
        if value(&merged, name) == value(&last, name) {
            for (map, wanted) in merged.iter_mut().zip(value(&file, name)) {
                put(map, name, wanted);
            }
        }
    }
    for (map, variables) in pair.into_iter().zip(merged) {
        current.insert(map.to_owned(), variables.into());
    }
}

#[cfg(test)]
mod tests;
