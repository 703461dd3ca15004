//! The client crate cannot depend on the server, so it repeats a few rules. These tests check that both sides agree.

use crate::client;
use crate::convert::Convert;
use crate::wire;
use onward_api_client::{backup, endpoints, spelling};
use onward_statemachine::deployments::{apps, data};
use onward_statemachine::dns::zones;
use onward_statemachine::machines::registry::{Alias, MacAddress};
use onward_statemachine::services::kv;
use onward_statemachine::{Millis, NodeId, Span, codec, files, idempotency, keys};
use std::collections::{BTreeMap, BTreeSet};

#[test]
fn every_endpoint_has_a_handler() {
    let declared: BTreeSet<_> = endpoints::ALL
        .iter()
        .map(|it| (it.method.to_string(), it.path))
        .collect();
    let routes = crate::router::routes().list();
    let served: BTreeSet<_> = routes
        .iter()
        .map(|(method, path)| (method.to_uppercase(), *path))
        .collect();
    assert_eq!(declared, served);
}

#[test]
fn constants_and_defaults_are_equal() {
    assert_eq!(wire::IDEMPOTENCY_WINDOW_MS, idempotency::WINDOW_MS);
    assert_eq!(wire::app_figures::LATENCY_BOUNDS_US, onward_node::BOUNDS_US);
    let spec = wire::latest::apps::Spec::default();
    assert_eq!(spec.stop_grace_ms, apps::STOP_GRACE_MS_DEFAULT);
    assert_eq!(spec.drain_ms, apps::DRAIN_MS_DEFAULT);
    assert_eq!(spec.health.convert::<apps::Health>(), apps::Health::default());
}

#[test]
fn secrets_have_the_same_form_and_hash() {
    let secret = client::new_secret();
    let servers = onward_access::new_secret();
    assert_eq!(secret.len(), servers.len());
    assert_eq!(secret.split('_').next(), servers.split('_').next());
    assert_eq!(client::hash(&secret), onward_access::hash(&secret));
    assert_eq!(client::hash_digits(&secret), onward_access::hash_digits(&secret));
}

#[test]
fn names_are_spelled_alike() {
    let fragments = [
        "", ".", ":", "@", " ", "\\", "\n", "ä", "A", "0", "25", "6", "+1", "41:42", "*_/-",
    ];
    let mut texts = vec![String::new()];
    for _ in 0..4 {
        texts = texts
            .iter()
            .flat_map(|text| fragments.map(|fragment| format!("{text}{fragment}")))
            .collect();
    }
    texts.extend((60..300).flat_map(|length| {
        [
            "a".repeat(length),
            "a.".repeat(length),
            "a.".repeat(length) + "bc",
        ]
    }));
    for mac in [
        "52:54:00:AB:cd:EF",
        "52-54-00-AB-cd-EF",
        "5254.00AB.cdEF",
        "525400ABcdEF",
    ] {
        for index in 0..mac.len() {
            texts.extend(fragments.map(|fragment| [&mac[..index], fragment, &mac[index + 1..]].concat()));
        }
    }
    for text in texts {
        let name = text.parse::<zones::Name>().map(|name| name.to_string());
        assert_eq!(
            spelling::domain_name(&text),
            name.map_err(|error| error.to_string()),
            "{text:?}"
        );
        let key = kv::Key([text.as_bytes(), b"\xff"].concat());
        assert_eq!(spelling::key(&key.0), key.to_string());
        let machine = wire::latest::machines::Spec {
            macs: vec![text.clone()],
            name: Some(text.clone()),
            client_id: Some(text.clone()),
            switch_port: Some(text.clone()),
            ..Default::default()
        };
        let machine = machine.normalized();
        assert_eq!(machine.name, Some(Alias::Name.spelled(&text)));
        assert_eq!(machine.client_id, Some(Alias::ClientId.spelled(&text)));
        assert_eq!(machine.switch_port, Some(Alias::SwitchPort.spelled(&text)));
        let mac = text.parse::<MacAddress>().map_or(text, |mac| mac.to_string());
        assert_eq!(machine.macs, [mac]);
    }
}

#[test]
fn durations_are_spelled_alike() {
    for ms in (0..40).map(|power| 1 << power).chain([0, 1499, 1500]) {
        assert_eq!(spelling::duration(ms), Span(ms).to_string());
    }
}

#[test]
fn the_files_of_a_backup_are_found_alike() {
    for size in [0, 250, 251, 65_535, 65_536, 1 << 32] {
        let key = [&[keys::FILE_CONTENT][..], &[0xa1; 32]].concat();
        let row = (key, codec::encode(&files::Content { size, references: 3 }));
        let (digest, size) = files::content_in(&row).expect("a file");
        let mut contents = backup::Contents::default();
        contents.add(&row);
        assert_eq!(Vec::from_iter(contents.files()), [(digest.to_string(), size)]);
    }
}

#[test]
fn apps_without_a_backup_are_found_alike() {
    let key = |table: u8, app: &str| [&[table], app.as_bytes(), &[0, 0]].concat();
    let backup = data::Backup {
        number: 1,
        digest: files::Digest([0; 32]),
        size: 1,
        is_dump: false,
        node: NodeId(1),
        at: Millis(1),
    };
    let backups = |kept| {
        codec::encode(&data::Backups {
            kept,
            ..Default::default()
        })
    };
    let mut rows = BTreeMap::from([
        (key(keys::APPS, "stateless"), Vec::new()),
        (key(keys::APP_DATA, "deleted"), Vec::new()),
        (key(keys::APP_BACKUPS, "empty"), backups(Vec::new())),
        (key(keys::APP_BACKUPS, "saved"), backups(vec![backup])),
    ]);
    for app in ["empty", "never", "saved"] {
        rows.extend([keys::APPS, keys::APP_DATA].map(|table| (key(table, app), Vec::new())));
    }
    let mut contents = backup::Contents::default();
    let mut coverage = data::Coverage::default();
    for row in rows {
        contents.add(&row);
        coverage.add(&row);
    }
    let uncovered: Vec<_> = coverage.uncovered().map(|app| app.0.clone()).collect();
    assert_eq!(uncovered, ["empty", "never"]);
    assert_eq!(contents.apps_without_backup(), uncovered);
}
