use super::*;
use onward_statemachine::deployments::apps::{EnvValue, ProcessName, Source};

fn merge(app: &Name, stored: &apps::Spec, text: Option<&str>) -> Result<Merge, String> {
    let (team, resolve) = (teams::DEFAULT, &|_: &mut Value| {});
    super::merge(&Names { app, team, resolve }, stored, text)
}

fn push(stored: &apps::Spec, spec: &str) -> apps::Spec {
    let text = format!("kind: app\nname: shop\nspec: {spec}\n");
    merge(&Name("shop".to_owned()), stored, Some(&text))
        .expect("a valid file")
        .spec
}

fn created() -> apps::Spec {
    apps::Spec {
        detect: true,
        ..apps::Spec::of(Source::of_pushes(&Name("shop".to_owned()), "main"))
    }
}

fn plain(text: &str) -> EnvValue {
    EnvValue::Plain(text.to_owned())
}

#[test]
fn a_change_from_elsewhere_stays_until_the_file_changes_that_field() {
    let mut spec = push(&created(), "{run: a, before: migrate, log_requests: false}");
    spec.run = "changed".to_owned();
    let text = "kind: app\nname: shop\nspec: {run: a, before: seed, log_requests: false}\n";
    let Merge { spec, warnings, .. } =
        merge(&Name("shop".to_owned()), &spec, Some(text)).expect("a valid file");
    assert_eq!(
        (spec.run.as_str(), spec.before.as_deref()),
        ("changed", Some("seed"))
    );
    assert!(
        matches!(&warnings[..], [only] if only.starts_with("`run` was changed")),
        "{warnings:?}"
    );
    assert_eq!(push(&spec, "{run: b}").run, "b");
}

#[test]
fn an_added_domain_survives_a_change_of_the_routes() {
    let mut spec = push(&created(), "{run: a, routes: [{host: one.example}]}");
    spec.routes
        .extend(push(&created(), "{run: a, routes: [{host: two.example}]}").routes);
    let expected = push(
        &created(),
        "{run: a, routes: [{host: three.example}, {host: two.example}]}",
    );
    assert_eq!(
        push(&spec, "{run: a, routes: [{host: three.example}]}").routes,
        expected.routes
    );
}

#[test]
fn the_file_wins_and_fields_that_it_drops_are_reset() {
    let mut spec = push(
        &created(),
        "{run: a, before: migrate, processes: {mail: {run: m}}}",
    );
    assert_eq!(
        owned_fields(&Name("shop".to_owned()), &spec),
        ["before", "processes.mail.run", "run"]
    );
    spec.run = "changed".to_owned();
    spec.log_requests = true;
    let spec = push(&spec, "{run: b}");
    assert_eq!(
        (spec.run.as_str(), &spec.before, spec.workers.len()),
        ("b", &None, 0)
    );
    assert!(spec.log_requests && spec.detect);
}

#[test]
fn a_missing_or_ignored_file_changes_nothing() {
    let stored = push(&created(), "{run: a, env: {A: a}, auth: {/: {mode: hard}}}");
    for text in [
        None,
        Some(""),
        Some("kind: app\nname: shpo\nspec: {}\n"),
        Some("kind: app\nname: shop\n"),
        Some("kind: app\nname: shop\nspec:\n"),
    ] {
        let merged = merge(&Name("shop".to_owned()), &stored, text).expect("a valid file");
        assert_eq!(merged.spec, stored, "{text:?}");
        assert!(merged.warnings.concat().contains("keeps its configuration"));
    }
}

#[test]
fn only_an_explicit_change_removes_sign_in() {
    let protected = push(&created(), "{auth: {/: {mode: hard}, /health: {mode: off}}}");
    assert_eq!(protected.auth.len(), 2);
    let text = "kind: app\nname: shop\nspec: {}\n";
    let merged = merge(&Name("shop".to_owned()), &protected, Some(text)).expect("a valid file");
    assert_eq!(merged.spec.auth, protected.auth);
    assert!(merged.warnings.concat().contains("keeps its sign-in rules"));
    assert!(push(&protected, "{auth: {}}").auth.is_empty());

    let (merged, warnings) = merge_generated(&protected, &Fields::new());
    assert_eq!(merged["auth"]["/"]["mode"], "hard");

    // A Compose file that does not know the rules cannot choose to bypass them.
    for (file, is_accepted) in [
        (serde_json::json!({"ports": [{"listen": 2222}]}), false),
        (
            serde_json::json!({"ports": [{"listen": 2222}], "auth": {"/": {"mode": "hard"}}}),
            true,
        ),
    ] {
        let file = file.as_object().unwrap();
        let (mut merged, _) = merge_generated(&protected, file);
        merged["image"] = "nginx".into();
        assert_eq!(
            check_generated_ports(&protected, file, &merged).is_ok(),
            is_accepted
        );
    }
    assert!(warnings.concat().contains("keeps its sign-in rules"));
}

#[test]
fn changed_variables_and_counts_survive_and_the_others_follow_the_file() {
    let mut spec = push(
        &created(),
        "{replicas: 2, env: {A: 1, B: b, C: c, D: d}, processes: {mail: {run: m, replicas: 1}, sms: {run: s}}}",
    );
    spec.env.insert("B".to_owned(), EnvValue::Secret("b".to_owned()));
    spec.env.remove("C");
    spec.env.insert("OWN".to_owned(), plain("own"));
    spec.replicas = 1;
    let sms = ProcessName("sms".to_owned());
    spec.workers.entry(sms.clone()).or_default().replicas = 0;
    let spec = push(
        &spec,
        "{replicas: 3, env: {A: 2, B: x, C: x}, processes: {mail: {run: m, replicas: 4}, sms: {run: t, replicas: 2}}}",
    );
    let expected = [
        ("A", plain("2")),
        ("B", EnvValue::Secret("b".to_owned())),
        ("OWN", plain("own")),
    ];
    assert_eq!(
        spec.env,
        expected.map(|(name, value)| (name.to_owned(), value)).into()
    );
    assert_eq!(spec.replicas, 1);
    assert_eq!(spec.workers[&ProcessName("mail".to_owned())].replicas, 4);
    assert_eq!(
        (spec.workers[&sms].replicas, spec.workers[&sms].run.as_str()),
        (0, "t")
    );
}

#[test]
fn other_documents_and_sources_are_ignored_with_a_warning() {
    let text =
        "kind: app\nname: other\nspec: {run: x}\n---\nkind: app\nname: shop\nspec: {image: evil, run: y}\n";
    let Merge { spec, warnings, .. } =
        merge(&Name("shop".to_owned()), &created(), Some(text)).expect("a valid file");
    assert_eq!(
        (spec.source, spec.run.as_str(), warnings.len()),
        (created().source, "y", 2)
    );
}

#[test]
fn a_push_changes_only_the_ingress_options_of_its_file_and_never_drops_a_restriction() {
    let everywhere = apps::Route::everywhere();
    let mut stored = push(
        &created(),
        "{ingress: {/: {compress: true}, /admin/: {allow_from: [10.0.0.0/8]}}}",
    );
    stored.ingress.entry(everywhere.clone()).or_default().basic_auth = Some("users".to_owned());

    let pushed = push(&stored, "{ingress: {/admin: {compress: false}}}");
    assert_eq!(pushed.ingress[&everywhere].compress, None);
    assert!(pushed.ingress.len() == 2 && pushed.ingress.values().all(apps::IngressRule::restricts));
    let opened = push(&pushed, "{ingress: {/admin: {allow_from: [any]}}}");
    assert_eq!(opened.ingress.values().filter(|rule| rule.restricts()).count(), 1);
}

#[test]
fn a_restriction_moves_with_its_host_and_keeps_its_exemptions() {
    let keys = |spec: &apps::Spec| Vec::from_iter(spec.ingress.keys().map(ToString::to_string));
    let staging = |host: &str| {
        format!(
            "{{environments: {{stage: {{routes: [{{host: {host}}}]}}}}, ingress: {{{host}: {{basic_auth: users}}}}}}"
        )
    };
    let renamed = push(&push(&created(), &staging("old.test")), &staging("new.test"));
    assert_eq!(keys(&renamed), ["new.test/"]);

    let everywhere = push(
        &renamed,
        "{ingress: {/: {basic_auth: users}, /hook: {basic_auth: ''}}}",
    );
    assert_eq!(keys(&everywhere), ["/", "/hook"]);
    assert_eq!(push(&everywhere, "{run: a}").ingress, everywhere.ingress);
}

#[test]
fn a_file_can_remove_a_host_with_its_rule() {
    let stored = push(
        &created(),
        "{routes: [{host: shop.test}, {host: admin.test}], ingress: {admin.test: {basic_auth: users}}}",
    );
    assert!(push(&stored, "{routes: [{host: shop.test}]}").ingress.is_empty());
}

#[test]
fn an_option_without_a_value_keeps_its_restriction() {
    let stored = push(
        &created(),
        "{ingress: {/: {allow_from: [10.0.0.0/8], basic_auth: users}}}",
    );
    let blank = push(&stored, "{ingress: {/: {allow_from: , basic_auth: }}}");
    assert_eq!(blank.ingress, stored.ingress);
    assert_eq!(push(&blank, "{ingress: {/: {}}}").ingress, stored.ingress);
}

#[test]
fn a_host_that_was_removed_elsewhere_stays_away_or_returns_with_its_rules() {
    let file = |routes: &str| {
        let rules = "ingress: {old.test: {basic_auth: users}}, auth: {old.test/: {mode: hard}}";
        format!("{{routes: [{routes}], {rules}}}")
    };
    let first = push(&created(), &file("{host: old.test}"));
    let mut renamed = first.clone();
    renamed.routes[0].host = "new.test".to_owned();
    renamed.ingress.clear();
    renamed.auth.clear();

    let extended = push(&renamed, &file("{host: old.test}, {host: docs.test}"));
    assert!(
        extended.has_host("docs.test") && extended.has_host("new.test") && !extended.has_host("old.test")
    );
    let returned = push(&renamed, &file("{host: old.test, path: /wiki}"));
    assert!(returned.has_host("old.test"));
    assert_eq!((returned.ingress, returned.auth), (first.ingress, first.auth));
}
