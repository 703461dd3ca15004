//! Comparing the schemas of two OpenAPI documents, and values with a schema, as far as ours go.

use serde_json::Value;
use std::collections::BTreeMap;

/// Two documents, for the references in their schemas.
pub struct Schemas<'a> {
    pub old: &'a Value,
    pub new: &'a Value,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Request,
    Answer,
}

/// The schemas that all hold, without references.
fn parts<'a>(document: &'a Value, schema: &'a Value) -> Vec<&'a Value> {
    if let Some(target) = schema["$ref"].as_str() {
        let target = document.pointer(target.trim_start_matches('#'));
        return parts(document, target.expect("references lead somewhere"));
    }
    match schema["allOf"].as_array() {
        Some(all) => all.iter().flat_map(|part| parts(document, part)).collect(),
        None => vec![schema],
    }
}

/// The values that a field of these schemas lists, a single value included.
fn listed<'a>(parts: &[&'a Value], field: &str) -> Vec<&'a Value> {
    let mut found = Vec::new();
    for part in parts {
        match &part[field] {
            Value::Null => {}
            Value::Array(values) => found.extend(values),
            single => found.push(single),
        }
    }
    found
}

fn properties<'a>(parts: &[&'a Value]) -> BTreeMap<&'a str, &'a Value> {
    let all = parts.iter().filter_map(|part| part["properties"].as_object());
    all.flatten()
        .map(|(name, schema)| (name.as_str(), schema))
        .collect()
}

/// Whether clients of the old schema work with the new one; if not, why.
pub fn compare(both: &Schemas<'_>, direction: Direction, old: &Value, new: &Value) -> Result<(), String> {
    let (old, new) = (parts(both.old, old), parts(both.new, new));
    // A request schema may widen, and an answer schema may narrow.
    let (wider, narrower) = match direction {
        Direction::Request => (&new, &old),
        Direction::Answer => (&old, &new),
    };
    for (field, known, those) in [
        ("type", wider, narrower),
        ("required", narrower, wider),
        ("format", &new, &old),
        ("enum", &new, &old),
    ] {
        let known = listed(known, field);
        if let Some(value) = listed(those, field)
            .into_iter()
            .find(|value| !known.contains(value))
        {
            return Err(format!("`{field}` differs by {value}"));
        }
    }
    let now = properties(&new);
    for (name, schema) in properties(&old) {
        let now = now.get(name).ok_or_else(|| format!("`{name}` is gone"))?;
        compare(both, direction, schema, now).map_err(|why| format!("{name}: {why}"))?;
    }
    for inner in ["items", "additionalProperties", "x-message"] {
        let of = |parts: &[&Value]| {
            parts
                .iter()
                .map(|part| part[inner].clone())
                .find(Value::is_object)
        };
        if let Some(old) = of(&old) {
            compare(both, direction, &old, &of(&new).unwrap_or_default())?;
        }
    }
    let choices = listed(&new, "oneOf");
    for choice in listed(&old, "oneOf") {
        let compared = choices.iter().map(|new| compare(both, direction, choice, new));
        let failed: Vec<String> = compared.map_while(Result::err).collect();
        if failed.len() == choices.len() {
            return Err(format!("no choice is as {choice}: {}", failed.join(", ")));
        }
    }
    Ok(())
}

/// Whether a value may be of this schema.
fn fits(document: &Value, schema: &Value, value: &Value) -> bool {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    parts(document, schema).into_iter().all(|part| {
        let of = |field: &str| listed(&[part], field);
        let (types, values, choices) = (of("type"), of("enum"), of("oneOf"));
        let tagged = |(name, schema): (&str, &Value)| match (schema["enum"].as_array(), value.get(name)) {
            (Some(known), Some(value)) => known.contains(value),
            _ => true,
        };
        (types.is_empty() || types.iter().any(|known| *known == kind))
            && (values.is_empty() || values.contains(&value))
            && (choices.is_empty() || choices.iter().any(|choice| fits(document, choice, value)))
            && of("required")
                .iter()
                .all(|name| name.as_str().is_some_and(|name| value.get(name).is_some()))
            && properties(&[part]).into_iter().all(tagged)
    })
}

/// The fields of `value`, at any depth, that a reader of this schema does not know.
pub fn unknown(document: &Value, schema: &Value, value: &Value) -> Vec<String> {
    let mut known = parts(document, schema);
    // Of several choices, take the one that the value matches.
    let mut place = 0;
    while let Some(part) = known.get(place).copied() {
        let choice = listed(&[part], "oneOf")
            .into_iter()
            .find(|choice| fits(document, choice, value));
        known.extend(choice.into_iter().flat_map(|choice| parts(document, choice)));
        place += 1;
    }
    let properties = properties(&known);
    let others = listed(&known, "additionalProperties");
    let others = others.into_iter().find(|others| others.is_object());
    match value {
        Value::Array(found) => {
            let items = listed(&known, "items").first().copied().unwrap_or(&Value::Null);
            found
                .iter()
                .flat_map(|item| unknown(document, items, item))
                .collect()
        }
        // An object without a described shape may hold anything.
        Value::Object(found) if others.is_some() || !properties.is_empty() => {
            let mut unknowns = Vec::new();
            for (name, value) in found {
                match properties.get(name.as_str()).copied().or(others) {
                    Some(schema) => unknowns.extend(unknown(document, schema, value)),
                    None => unknowns.push(name.clone()),
                }
            }
            unknowns
        }
        _ => Vec::new(),
    }
}
