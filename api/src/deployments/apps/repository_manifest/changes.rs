//! Describes how two declarations of an app differ.

use super::merge::{Fields, VARIABLES, fields_of};
use crate::convert::ConvertFrom;
use crate::manifest::compare;
use crate::wire::latest::apps::Spec;
use crate::wire::manifest::Difference;
use onward_statemachine::deployments::apps;
use serde_json::Value;

/// Longer values are shortened.
const VALUE_CHARS_MAX: usize = 100;

/// One line for each field that differs.
pub(super) fn changes(before: &apps::Spec, after: &apps::Spec) -> Vec<String> {
    differences(before, after).iter().flat_map(describe).collect()
}

pub(super) fn differences(before: &apps::Spec, after: &apps::Spec) -> Vec<Difference> {
    let [before, after] =
        [before, after].map(|spec| Value::Object(fields_of(&Spec::convert_from(spec.clone()))));
    let mut differences = Vec::new();
    compare(String::new(), Some(&before), Some(&after), &mut differences);
    differences
}

/// The values of variables and files are left out, because the output of a push often ends up in a CI log.
fn describe(difference: &Difference) -> Vec<String> {
    let Difference { field, from, to, .. } = difference;
    // An object that is new or gone as a whole may contain variables, so it is listed field by field.
    if let Some(fields) = from.as_object().or(to.as_object())
        && !fields.is_empty()
    {
        let empty = Value::Object(Fields::new());
        let [from, to] = [from, to].map(|side| if side.is_object() { side } else { &empty });
        let mut inner = Vec::new();
        compare(field.clone(), Some(from), Some(to), &mut inner);
        return inner.iter().flat_map(describe).collect();
    }
    let is_variable = field
        .split('.')
        .any(|name| name == "files" || VARIABLES.as_flattened().contains(&name));
    let (verb, values) = match (from, to) {
        (Value::Null, to) => ("set", format!(": {}", shorten(to))),
        (from, Value::Null) => ("removed", format!(" (was {})", shorten(from))),
        (from, to) => ("changed", format!(": {} -> {}", shorten(from), shorten(to))),
    };
    let values = if is_variable { "" } else { &values };
    vec![format!("{verb} {field}{values}")]
}

fn shorten(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(VALUE_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}
