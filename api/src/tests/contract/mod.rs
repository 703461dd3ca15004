//! Programs written against the first release go on working: what its OpenAPI document promised still holds, its client can
//! read the answers of this server, and this client reads those of later ones.

mod schema;

use super::Site;
use crate::problem;
use crate::router::routes;
use crate::wire::{JournalPage, Page, Stamped, apps, catalog, history, ipam, rollouts};
use schema::{Direction, Schemas, compare, unknown};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The OpenAPI document of the first release without its descriptions, and the codes of its problems.
fn first_release() -> Value {
    serde_json::from_str(include_str!("../../../../tests/contract/openapi.json")).expect("JSON")
}

#[test]
fn no_code_of_a_problem_is_gone() {
    let first = first_release();
    let table = problem::table();
    for (code, status) in first["codes"].as_object().expect("codes") {
        let now = table.iter().find(|now| now.code == code);
        assert_eq!(now.map(|now| json!(now.status)).as_ref(), Some(status), "{code}");
    }
}

#[test]
fn every_route_takes_and_answers_what_it_did() {
    let (first, now) = (first_release(), routes().openapi());
    let schemas = Schemas {
        old: &first,
        new: &now,
    };
    let mut broken = Vec::new();
    for (path, methods) in first["paths"].as_object().expect("paths") {
        for (method, old) in methods.as_object().expect("methods") {
            let new = &now["paths"][path][method];
            let at = format!("{method} {path}");
            if new["operationId"] != old["operationId"] {
                broken.push(format!("{at} is gone"));
                continue;
            }
            broken.extend(parameters(&old["parameters"], &new["parameters"], &at));
            let bodies = |operation: &Value| operation["requestBody"]["content"].clone();
            let answers = |operation: &Value| operation["responses"]["200"]["content"].clone();
            for (direction, old, new) in [
                (Direction::Request, bodies(old), bodies(new)),
                (Direction::Answer, answers(old), answers(new)),
            ] {
                for (kind, old) in old.as_object().into_iter().flatten() {
                    let found = compare(&schemas, direction, &old["schema"], &new[kind]["schema"]);
                    broken.extend(
                        found
                            .err()
                            .map(|why| format!("{at}, {direction:?} {kind}: {why}")),
                    );
                }
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

/// The old parameters that are missing, and the parameters that became required.
fn parameters(old: &Value, new: &Value, at: &str) -> Vec<String> {
    let list = |parameters: &Value| parameters.as_array().cloned().unwrap_or_default();
    let like = |parameters: &[Value], wanted: &Value| {
        let same = |found: &&Value| ["name", "in"].iter().all(|field| found[field] == wanted[field]);
        parameters.iter().find(same).cloned().unwrap_or_default()
    };
    let (old, new) = (list(old), list(new));
    let gone = old
        .iter()
        .filter(|old| like(&new, old)["schema"] != old["schema"])
        .map(|old| format!("{at}: parameter {} is gone or of another type", old["name"]));
    let wanted = new
        .iter()
        .filter(|new| new["required"] == true && like(&old, new)["required"] != true)
        .map(|new| format!("{at}: parameter {} is required", new["name"]));
    gone.chain(wanted).collect()
}

/// A site with one of everything, and nothing set that came after the first release.
async fn site() -> Site {
    let site = Site::new();
    site.run_app("web").await;
    let plan = json!({
        "index_offset": 3, "machines_per_rack_max": 28, "addresses_per_machine": 1,
        "machines": {"cidr": "10.69.0.0/20", "range_bits": 6, "mask_bits": 26, "gateway_offset": 1},
    });
    let machine = json!({"serial": "S1", "rack": 0, "role": "worker", "macs": ["52:54:00:00:00:01"], "bmc": {"kind": "ipmi"}});
    let template = json!({"name": "worker", "makes": "ipxe", "body": "#!ipxe"});
    for (method, path, body) in [
        ("PUT", "/v1/kv/a", json!({"value": "1"})),
        ("PUT", "/v1/address-plan", plan),
        ("PUT", "/v1/machines/S1", machine),
        ("PUT", "/v1/boot-templates/worker", template),
        (
            "PUT",
            "/v1/services/web/instances/web-1",
            json!({"address": "10.0.0.7", "port": 80}),
        ),
        (
            "POST",
            "/v1/objects/transactions",
            json!({"writes": [{"oid": "1", "text": "a"}]}),
        ),
    ] {
        site.json(method, path, &body).await.ok();
    }
    site
}

#[tokio::test]
async fn the_first_client_can_read_every_answer() {
    let (first, site) = (first_release(), site().await);
    let tid = site.get("/v1/objects/head").await.ok()["tid"].clone();
    let mut read = 0;
    for (path, methods) in first["paths"].as_object().expect("paths") {
        let schema = &methods["get"]["responses"]["200"]["content"]["application/json"]["schema"];
        if schema.as_object().is_none_or(serde_json::Map::is_empty) {
            continue;
        }
        let mut path = path.clone();
        for (name, value) in [
            ("key", "a"),
            ("serial", "S1"),
            ("name", "worker"),
            ("service", "web"),
            ("instance", "web-1"),
            ("oid", "1"),
            ("tid", tid.as_str().expect("a tid")),
            ("app", "web"),
            ("number", "1"),
        ] {
            path = path.replace(&format!("{{{name}}}"), value);
        }
        let query = match path.as_str() {
            "/v1/diff" => "?from=1",
            "/v1/why" => "?object=app/web",
            // No such key is there.
            "/v1/kv/txn" => continue,
            _ => "",
        };
        let answer = site.get(&format!("{path}{query}")).await.ok();
        assert_eq!(unknown(&first, schema, &answer), Vec::<String>::new(), "{path}");
        read += 1;
    }
    assert!(read > 25, "{read} routes");
}

/// Puts an unknown field into every object.
fn grow(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.values_mut().for_each(grow);
            fields.insert("new".to_owned(), json!("x"));
        }
        Value::Array(items) => items.iter_mut().for_each(grow),
        _ => {}
    }
}

async fn read_grown<T: DeserializeOwned>(site: &Site, path: &str) -> T {
    let mut answer = site.get(path).await.ok();
    grow(&mut answer);
    let read = serde_json::from_value::<Stamped<T>>(answer);
    read.unwrap_or_else(|error| panic!("{path}: {error}")).value
}

#[tokio::test]
async fn this_client_ignores_what_it_does_not_know() {
    let site = site().await;
    let app: apps::App = read_grown(&site, "/v1/apps/web").await;
    assert_eq!(app.serving.active.map(|active| active.instance), Some(1));
    read_grown::<Page<rollouts::Release>>(&site, "/v1/apps/web/releases").await;
    read_grown::<Page<rollouts::Rollout>>(&site, "/v1/apps/web/rollouts").await;
    read_grown::<Page<catalog::Instance>>(&site, "/v1/services/web/instances").await;
    read_grown::<ipam::StoredPlan>(&site, "/v1/address-plan").await;
    read_grown::<history::JournalState>(&site, "/v1/journal/retention").await;
    let journal: JournalPage = read_grown(&site, "/v1/journal").await;
    assert!(journal.items.iter().all(|entry| !entry.events.is_empty()));

    let mut page = site.get("/v1/journal").await.ok();
    let events = page["items"][0]["events"].as_array_mut().expect("events");
    events.push(json!({"area": "tides", "event": "ebbed"}));
    events.push(json!({"area": "kv", "event": "renamed"}));
    let page: JournalPage = serde_json::from_value(page).expect("is read");
    assert_eq!(page.items[0].events.len(), 1);
}
