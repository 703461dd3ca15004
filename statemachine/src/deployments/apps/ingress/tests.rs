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

/// An app with these hosts. `!` after a name restricts it, `?` exempts it, `>` redirects it, and `*` restricts all hosts.
fn with_hosts(hosts: &str) -> Spec {
    use serde_json::json;
    let places = hosts
        .split(' ')
        .map(|it| (it, format!("{}/", it.trim_end_matches(['!', '?', '>', '*']))));
    let places = Vec::from_iter(places);
    let rules = places.iter().filter_map(|(host, place)| {
        let rule = match host.chars().last()? {
            '!' | '*' => json!({"allow_from": ["10.0.0.0/8"]}),
            '?' => json!({"allow_from": ["any"]}),
            '>' => json!({"redirect": "elsewhere.example"}),
            _ => return None,
        };
        Some((place.as_str(), rule))
    });
    let mut spec = app(&Vec::from_iter(rules));
    let routes = places.iter().map(|(_, place)| route(place));
    spec.routes = routes.filter(|it| !it.host.is_empty()).collect();
    spec.routes.sort();
    spec
}

#[test]
fn a_rollback_neither_opens_nor_closes_a_host() {
    // The declarations in their order, and the result of a rollback to the first.
    for (history, expected) in [
        ("admin! shop, shop", "admin! shop"),
        ("admin! shop, office! shop", "admin! shop"),
        ("admin! www, admin! shop", "admin! www"),
        ("admin! shop, admin!", "admin! shop"),
        ("admin! shop, admin!, shop, admin!", "admin! shop"),
        ("shop, admin! shop", "admin! shop"),
        ("www, shop, admin! shop", "admin! www"),
        ("* www?, * shop?", "* www?"),
        ("old shop, admin! shop www>", "admin! old shop www>"),
        // The owner has closed the last open host.
        ("old, new!", "old!"),
        ("old, new, new!", "old!"),
        ("admin! old shop, admin! shop, admin! shop!", "admin! old! shop!"),
        ("* www?, * shop?, * shop", "* www"),
        ("wiki! www>, wiki!", "wiki! www!"),
        // The owner has opened the host before removing it.
        ("admin! shop, shop, admin? shop, shop", "admin? shop"),
    ] {
        let specs = Vec::from_iter(history.split(", ").map(with_hosts));
        let mut former = FormerHosts::default();
        for [before, after] in specs.array_windows() {
            former.follow(before, after);
        }
        let restored = specs[0].to_declaration(specs.last().expect("has one"), &former);
        let expected = with_hosts(expected);
        assert_eq!(
            (restored.routes, restored.ingress),
            (expected.routes, expected.ingress),
            "{history}"
        );
    }
}

#[test]
fn a_service_that_yields_its_last_host_keeps_its_restriction() {
    let before = with_hosts("wiki!");
    let mut spec = Spec {
        routes: Vec::new(),
        ..before.clone()
    };
    spec.drop_rules_of_lost_hosts(&before);
    assert_eq!(spec.ingress, with_hosts("*").ingress);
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
