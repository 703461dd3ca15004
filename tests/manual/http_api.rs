//! Generates the HTTP API reference from the OpenAPI document and the table of error codes.

use super::openapi::{
    self, FIELD_HEADER, description, entries, fields, items, referenced, text, type_name, yes_or_no,
};
use super::page::{Page, code_list, link, one_line, sentence};
use serde_json::Value;
use std::collections::BTreeMap;

const INTRODUCTION: &str = "# HTTP API reference

This page lists every endpoint, error code and schema of the HTTP API. Each server also serves the OpenAPI 3.1
document at `/v1/openapi.json`. See [API conventions](api-conventions.md) for consistency, retries and pagination.";

const NOTATION: &str = "## Permissions and responses

In a secured cluster, a token needs at least the [permission](../guides/access-control.md) that is listed for the
endpoint:

| Example | Meaning |
|---|---|
| `read app/NAME` | Permission for the object named in the path. |
| `read app/*` | Permission for all objects of that kind. |
| `read some app` | Permission for at least one object of that kind. |
| `read something` | Permission for at least one object of any kind. |
| `read cluster` | Permission for a kind that has only one object. |

Request and response bodies are JSON unless another media type is shown. In addition to the fields of its schema, a
JSON response contains `revision`: the revision of the write, or of the state that was read. The response to a local
read also contains `age_ms`, its maximum staleness in milliseconds. A *page* contains the list `items` and the cursor
`next`, which is null on the last page.";

const ERRORS: &str = "## Error codes

An error response is a [Problem](#problem) with the media type `application/problem+json` (RFC 9457). Its `code` field
is stable, and its `detail` field explains the error. `GET /v1/errors` also lists the codes.";

/// Each OpenAPI tag with its heading.
const TAGS: [(&str, &str); 14] = [
    ("deployments", "App endpoints"),
    ("alarms", "Alarm and notification endpoints"),
    ("machines", "Machine endpoints"),
    ("services", "DNS and service endpoints"),
    ("kv", "Key-value endpoints"),
    ("files", "File endpoints"),
    ("objects", "Object storage endpoints"),
    ("manifests", "Manifest endpoints"),
    ("events", "Event log endpoints"),
    ("history", "History endpoints"),
    ("search", "Search endpoints"),
    ("cluster", "Cluster endpoints"),
    ("settings", "Settings endpoints"),
    ("access", "Access control endpoints"),
];

const PARAMETER_HEADER: [&str; 5] = ["Parameter", "In", "Type", "Required", "Description"];

/// A parameter that at least this many endpoints share is described only once.
const COMMON_USES_MIN: usize = 20;

type ParameterRow = [String; 5];

#[test]
fn http_api_reference_is_current() {
    let document = openapi::document();
    let mut by_tag: BTreeMap<&str, Vec<(String, &Value)>> = BTreeMap::new();
    let mut uses: BTreeMap<ParameterRow, usize> = BTreeMap::new();
    for (path, methods) in entries(&document["paths"]) {
        for (method, operation) in entries(methods) {
            let title = format!("{} {path}", method.to_uppercase());
            by_tag
                .entry(text(&operation["tags"][0]))
                .or_default()
                .push((title, operation));
            for row in parameters(operation) {
                *uses.entry(row).or_default() += 1;
            }
        }
    }
    uses.retain(|_, count| *count >= COMMON_USES_MIN);
    let common: Vec<ParameterRow> = uses.into_keys().collect();

    let mut page = Page::new(INTRODUCTION);
    let mut contents = vec!["Permissions and responses", "Common parameters"];
    contents.extend(TAGS.map(|(_, heading)| heading));
    contents.extend(["Error codes", "Schemas"]);
    let contents: Vec<String> = contents.into_iter().map(link).collect();
    page.add(format!("- {}", contents.join("\n- ")));
    page.add(NOTATION);
    page.add("## Common parameters");
    page.add(
        "Each endpoint lists which of these parameters it accepts. Path parameters are shown in braces.",
    );
    page.table(PARAMETER_HEADER, common.clone());

    for (tag, heading) in TAGS {
        page.add(format!("## {heading}"));
        for (title, operation) in by_tag.remove(tag).expect("the tag has endpoints") {
            page.add(format!("### `{title}`"));
            add_operation(&mut page, operation, &common);
        }
    }
    assert!(by_tag.is_empty(), "add {:?} to TAGS", by_tag.keys());

    add_error_codes(&mut page);
    page.add("## Schemas");
    page.add("A field that is not required may be absent or null in a response.");
    for (name, schema) in entries(&document["components"]["schemas"]) {
        page.add(format!("### {name}"));
        add_schema(&mut page, schema);
    }
    page.check("docs/reference/http-api.md");
}

/// The query parameters and headers of an endpoint.
fn parameters(operation: &Value) -> impl Iterator<Item = ParameterRow> {
    let all = items(&operation["parameters"]).iter();
    all.filter(|parameter| parameter["in"] != "path")
        .map(|parameter| {
            [
                format!("`{}`", text(&parameter["name"])),
                text(&parameter["in"]).to_owned(),
                type_name(&parameter["schema"], &link),
                yes_or_no(parameter["required"].as_bool().unwrap_or(false)),
                description(parameter),
            ]
        })
}

fn add_operation(page: &mut Page, operation: &Value, common: &[ParameterRow]) {
    let permission = match operation["x-onward-needs"].as_str() {
        Some(permission) => format!("`{permission}`"),
        None => "none".to_owned(),
    };
    let (shared, own): (Vec<_>, Vec<_>) = parameters(operation).partition(|row| common.contains(row));
    let shared: Vec<String> = shared.into_iter().map(|[name, ..]| name).collect();
    let mut lines = Vec::new();
    for (label, value) in [
        ("Permission", permission),
        ("Request", bodies(&operation["requestBody"])),
        ("Response", bodies(&operation["responses"]["200"])),
        ("Common parameters", shared.join(", ")),
    ] {
        if !value.is_empty() {
            lines.push(format!("- **{label}:** {value}"));
        }
    }
    page.add(sentence(text(&operation["summary"])));
    page.add(lines.join("\n"));
    page.table(PARAMETER_HEADER, own);
}

/// Describes the alternative bodies of a request or response.
fn bodies(message: &Value) -> String {
    let all = entries(&message["content"]).map(|(media_type, content)| body(media_type, &content["schema"]));
    all.collect::<Vec<_>>().join(" or ")
}

fn body(media_type: &str, schema: &Value) -> String {
    // The second part of `allOf` is the revision, which `NOTATION` describes.
    let schema = items(&schema["allOf"]).first().unwrap_or(schema);
    if let Some(socket) = schema.get("x-websocket") {
        let client = type_name(&socket["client"], &link);
        let server = type_name(&socket["server"], &link);
        format!("a WebSocket on which the client sends {client} and the server sends {server}")
    } else if let Some(message) = referenced(&schema["x-message"]) {
        format!("a stream of {} (`{media_type}`)", link(message))
    } else if let Some(item) = referenced(&schema["properties"]["items"]) {
        format!("a page of {}", link(item))
    } else if schema["properties"]["revision"].is_object() {
        "only `revision`".to_owned()
    } else {
        match referenced(schema) {
            Some(name) if media_type == "application/json" => link(name),
            Some(name) => format!("{} (`{media_type}`)", link(name)),
            None => format!("`{media_type}`"),
        }
    }
}

fn add_error_codes(page: &mut Page) {
    let mut errors = onward_api::problem::table();
    errors.sort_by_key(|error| error.code);
    let rows = errors.into_iter().map(|error| {
        [
            format!("`{}`", error.code),
            error.status.to_string(),
            error.description.to_owned(),
        ]
    });
    page.add(ERRORS);
    page.table(["Code", "Status", "Description"], rows);
}

fn add_schema(page: &mut Page, schema: &Value) {
    page.add(summary(schema));
    let fields = fields(schema);
    if let Some(variants) = schema["oneOf"].as_array() {
        page.add("One of:");
        page.add(variants.iter().map(variant).collect::<Vec<_>>().join("\n"));
    } else if let Some(values) = schema["enum"].as_array() {
        page.add(format!("One of: {}.", code_list(values)));
    } else if fields.is_empty() {
        page.add(format!("Type: {}.", type_name(schema, &link)));
    } else {
        page.table(FIELD_HEADER, fields.iter().map(|field| field.row(&link)));
    }
}

/// The description of `schema`, with links to the schemas that it extends.
fn summary(schema: &Value) -> String {
    let mut summary = description(schema);
    for base in items(&schema["allOf"]).iter().filter_map(referenced) {
        summary += &format!(" Includes the fields of {}.", link(base));
    }
    summary
}

/// A list item for one variant of an enum: the field that identifies it, with its other fields nested below.
fn variant(schema: &Value) -> String {
    let mut fields = fields(schema);
    fields.sort_by_key(|field| field.schema["enum"].is_null());
    let label = match fields.first() {
        Some(tag) => format!("`{}`: {}", tag.name, type_name(tag.schema, &link)),
        None => type_name(schema, &link),
    };
    let mut lines = vec![one_line(&format!("- {label}. {}", summary(schema)))];
    for field in fields.iter().skip(1) {
        let [name, kind, _, about] = field.row(&link);
        let optional = if field.required { "" } else { ", optional" };
        lines.push(one_line(&format!("- {name} ({kind}{optional}). {about}")));
    }
    lines.join("\n  ")
}
