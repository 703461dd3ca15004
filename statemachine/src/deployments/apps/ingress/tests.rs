use super::*;
use crate::deployments::apps::{Name, Source};

fn route(place: &str) -> Route {
    let (host, path) = place.split_at(place.find('/').expect("has a path"));
    Route {
        host: host.to_owned(),
        path: path.to_owned(),
    }
}

fn app(rules: &[(&str, serde_json::Value)]) -> Spec {
    let mut spec = Spec::of(Source::of_pushes(&Name("shop".to_owned()), "main"));
    spec.routes = vec![route("admin.example/"), route("shop.example/")];
    for (place, rule) in rules {
        let mut rule = rule.clone();
        for collection in [("headers", "{}"), ("remove_headers", "[]")] {
            if rule[collection.0].is_null() {
                rule[collection.0] = collection.1.parse().expect("is JSON");
            }
        }
        spec.ingress
            .insert(route(place), serde_json::from_value(rule).expect("is a rule"));
    }
    spec
}

#[test]
fn rules_that_cannot_be_enforced_are_refused() {
    use serde_json::json;
    let password = || json!({"basic_auth": "users"});
    let refusal = |spec: &Spec| check(spec).expect_err("is refused").to_string();
    for (place, rule, expected) in [
        ("/", json!({"allow_from": []}), "is empty"),
        ("/", json!({"allow_from": ["office"]}), "cannot allow `office`"),
        ("/", json!({"allow_from": ["any", "::1"]}), "cannot be combined"),
        ("/", json!({"allow_from": ["192.0.2.0/2"]}), "write `192.0.0.0/2`"),
        ("/admin/*", password(), "wildcards"),
        ("/a/../b", password(), "must not contain"),
        ("/", json!({"redirect": "//example.com"}), "cannot redirect"),
        ("/", json!({"redirect": "javascript://x"}), "cannot redirect"),
        ("/", json!({"redirect": "/a?b"}), "cannot redirect"),
        (
            "/",
            json!({"headers": {"Content-Length": "0"}}),
            "cannot be changed",
        ),
        ("/", json!({"headers": {"A": "b\r\nC: d"}}), "one line"),
        ("/m", json!({"serve": "../other"}), "cannot serve"),
        ("/m", json!({"serve": "."}), "cannot serve"),
    ] {
        let text = refusal(&app(&[(place, rule)]));
        assert!(text.contains(expected), "{text}");
    }
    let (there, back) = (
        json!({"redirect": "b.example"}),
        json!({"redirect": "https://a.example/"}),
    );
    assert!(refusal(&app(&[("a.example/", there), ("b.example/", back)])).contains("lead back"));
    let stripping = app(&[("/api", json!({"strip_prefix": true})), ("/admin", password())]);
    assert!(refusal(&stripping).contains("could bypass the rule for `/admin`"));

    let mut published = app(&[("/", json!({"allow_from": ["10.0.0.0/8"]}))]);
    published.ports.insert(8000, None);
    assert_eq!(check(&published), Ok(()));
    assert_eq!(
        port_clients(&published.ingress),
        Some(vec!["10.0.0.0/8".parse().unwrap()])
    );
    published.ingress = app(&[("/", password())]).ingress;
    assert!(refusal(&published).contains("port 8000 would bypass"));
}

#[test]
fn a_rollback_neither_opens_nor_closes_a_host() {
    use serde_json::json;
    let office = || json!({"allow_from": ["10.0.0.0/8"]});
    let redirect = || json!({"redirect": "shop.example"});
    let mut declared = app(&[("admin.example/", office()), ("www.example/", redirect())]);
    declared.routes.push(route("www.example/"));

    let mut released = app(&[]);
    released.routes = vec![route("old.example/"), route("shop.example/")];
    let renamed = released.to_declaration(&declared);
    assert_eq!(
        renamed.routes,
        ["old.example/", "shop.example/", "www.example/"].map(route)
    );
    assert_eq!(
        renamed.ingress,
        app(&[("old.example/", office()), ("www.example/", redirect())]).ingress
    );

    released.routes = vec![route("shop.example/")];
    let earlier = released.to_declaration(&declared);
    assert_eq!(
        (earlier.routes, earlier.ingress),
        (declared.routes, declared.ingress)
    );
}

#[test]
fn a_preview_inherits_restrictions_but_neither_maintenance_nor_the_canonical_host() {
    use serde_json::json;
    let office = || json!({"allow_from": ["10.0.0.0/8"]});
    let staging = || json!({"basic_auth": "staging"});
    let parent = app(&[
        (
            "/",
            json!({"redirect": "shop.example", "maintenance": {"allow_from": []}}),
        ),
        ("/old", json!({"redirect": "/new"})),
        ("admin.example/", office()),
        ("staging.example/", staging()),
    ]);
    let expected = app(&[
        ("/", office()),
        ("/old", json!({"redirect": "/new"})),
        ("staging.example/", staging()),
    ]);
    assert_eq!(parent.inherited_ingress(&[]), expected.ingress);
}
