//! `routes.txt` has a row for each route: the status that a stranger gets over HTTP and over HTTPS, and the built-in roles that are
//! let in.

use super::{OWNED, site, site_with_teams, stranger};
use crate::tidy;
use serde_json::Value;
use std::collections::BTreeSet;

/// The routes of the OpenAPI document, as path and method.
pub(super) fn documented(document: &Value) -> BTreeSet<(String, String)> {
    let mut routes = BTreeSet::new();
    for (path, methods) in document["paths"].as_object().expect("paths") {
        for method in methods.as_object().expect("methods").keys() {
            routes.insert((path.clone(), method.to_uppercase()));
        }
    }
    routes
}

/// The routes that are added beside those. A router does not list its routes, so the sources are searched.
fn undocumented() -> BTreeSet<(String, String)> {
    let mut routes = BTreeSet::new();
    for (file, text) in tidy::all_sources() {
        if file.to_string_lossy().contains("tests") {
            continue;
        }
        let product = text.split("mod tests {").next().unwrap_or_default();
        for call in product.split(".route(").skip(1) {
            let arguments = call.trim_start().strip_prefix('"');
            let Some((path, rest)) = arguments.and_then(|rest| rest.split_once("\",")) else {
                continue;
            };
            let handlers = rest.trim_start().lines().next().unwrap_or_default();
            for handler in handlers.split(").") {
                let (method, _) = handler.split_once('(').expect("a method with its handler");
                routes.insert((path.replace("{*", "{"), method.to_uppercase()));
            }
        }
    }
    routes
}

/// The path with `name` for each parameter.
pub(super) fn example(path: &str, name: &str) -> String {
    let segments = path
        .split('/')
        .map(|segment| if segment.starts_with('{') { name } else { segment });
    segments.collect::<Vec<_>>().join("/")
}

#[test]
fn every_route_and_role_has_a_row() {
    let (site, outsider) = site_with_teams();
    let (client, https) = (stranger(&site), site.text("/nodes/0/http"));
    let http = https.replace("https:", "http:");
    let roles: Value = serde_json::from_str(&site.ok(&["role", "list", "-o", "json"], "")).expect("JSON");
    let roles = roles["items"].as_array().expect("roles").iter();
    let tokens: Vec<_> = roles
        .map(|role| role["name"].as_str().expect("a name"))
        .map(|role| {
            (
                role,
                site.ok(&["token", "create", &format!("as-{role}"), "--role", role], ""),
            )
        })
        .chain([("outsider", outsider.clone())])
        .collect();
    let document = client.get(format!("{https}/v1/openapi.json")).send();
    let document = document.and_then(|answer| answer.json()).expect("a document");

    let mut found = BTreeSet::new();
    for (path, method) in documented(&document).union(&undocumented()) {
        let status = |server: &str, token: Option<&str>| {
            let is_outsider = token == Some(&outsider) && !path.starts_with("/boot/");
            let name = if is_outsider { OWNED } else { "x" };
            let url = format!("{server}{}", example(path, name));
            let mut request = client.request(method.parse().expect("a method"), url);
            if let Some(token) = token {
                request = request.bearer_auth(token.trim());
            }
            // A write that is let in fails for this key, and changes nothing.
            let answer = request.header("Idempotency-Key", "none").send();
            answer.expect("an answer").status().as_u16()
        };
        let admitted = tokens
            .iter()
            .filter(|(_, token)| !matches!(status(https, Some(token)), 401 | 403));
        let admitted: Vec<_> = admitted.map(|(role, _)| *role).collect();
        let (plain, encrypted) = (status(&http, None), status(https, None));
        let row = format!(
            "{path:<52} {method:<6} {plain}  {encrypted}   {}",
            admitted.join(" ")
        );
        found.insert(row.trim_end().to_owned());
    }
    let rows = include_str!("routes.txt")
        .lines()
        .filter(|row| !row.starts_with('#'));
    let rows: BTreeSet<_> = rows.map(str::to_owned).collect();
    let lines = |of: &BTreeSet<String>, but| of.difference(but).cloned().collect::<Vec<_>>().join("\n");
    assert!(
        found == rows,
        "the server answers so, and routes.txt has no such rows:\n{}\nthese rows do not hold:\n{}",
        lines(&found, &rows),
        lines(&rows, &found)
    );
}

#[test]
fn boot_documents_of_earlier_revisions_take_a_token() {
    let site = site();
    let (client, https) = (stranger(&site), site.text("/nodes/0/http"));
    let today = client
        .get(format!("{https}/boot/v1/ipxe/x"))
        .send()
        .expect("an answer");
    let revision = today.headers()["onward-revision"].to_str().expect("a number");
    site.ok(&["boot", "template", "delete", "all", "--yes"], "");
    for server in [https, &https.replace("https:", "http:")] {
        for path in [
            "ipxe/x?",
            "ipxe?serial=x&",
            "ignition/x?",
            "cloud-init/x/meta-data?",
        ] {
            let earlier = client.get(format!("{server}/boot/v1/{path}at={revision}")).send();
            assert_eq!(earlier.expect("an answer").status(), 401, "{server} {path}");
        }
    }
    let earlier = site.ok(&["boot", "template", "render", "x", "ipxe", "--at", revision], "");
    assert!(earlier.contains("shell"), "{earlier}");
}
