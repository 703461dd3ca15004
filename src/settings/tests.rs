use super::*;
use clap::Parser;
use onward_node::applier::Applier;
use onward_node::settings::{Kind, OF_SERVERS};
use onward_node::testing::SingleNode;
use onward_statemachine::settings::{self, Command, REVERT_WITHIN_MS, Site};
use onward_statemachine::{Command as AnyCommand, Millis, NodeId};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

fn layers(text: &str) -> Layers {
    Layers::of(toml::from_str(text).expect("settings"), text).expect("they are right")
}

fn values(json: &Value) -> Values {
    let values = json.as_object().expect("names and values").iter();
    values
        .map(|(name, value)| (name.clone(), value.to_string()))
        .collect()
}

/// The names of all settings in a file.
fn names(section: &str, tree: &Value, found: &mut BTreeSet<String>) {
    for (key, value) in tree.as_object().expect("a section") {
        let name = format!("{section}{key}");
        match value.is_object() && Setting::of_site(&name).is_none() {
            true => names(&format!("{name}."), value, found),
            false => drop(found.insert(name)),
        }
    }
}

#[test]
fn the_catalog_has_every_setting_with_its_kind_and_its_default() {
    let all: Config = toml::from_str(&config::packaged::uncommented()).expect("every setting exists");
    let (all, mut found) = (
        tree(&Config {
            lists_defaults: true,
            ..all
        })
        .expect("plain"),
        BTreeSet::new(),
    );
    names("", &all, &mut found);
    // A file cannot have this section.
    let sso = serde_json::to_value(onward_api::SsoConfig::default()).expect("plain");
    names("sso.", &sso, &mut found);
    found.extend(PORTS.map(|(port, _)| port.to_owned()));
    // These are left out at their defaults.
    found.extend(["dhcp.ipv6", "observer", "zeo.networks"].map(str::to_owned));
    let catalog = || OF_THE_SITE.iter().chain(OF_SERVERS);
    assert_eq!(
        catalog()
            .map(|setting| setting.name.to_owned())
            .collect::<BTreeSet<_>>(),
        found
    );

    let mut defaults = serde_json::to_value(Config::default()).expect("plain");
    defaults["sso"] = sso;
    defaults["etcd"] = serde_json::to_value(Config::default().etcd).expect("plain");
    for setting in catalog().filter(|setting| !PORTS.iter().any(|(_, listen)| *listen == setting.name)) {
        assert_eq!(
            value_of(&defaults, setting),
            setting.default_value(),
            "{}",
            setting.name
        );
        let is_of_kind = match setting.kind {
            Kind::Text => Value::is_string,
            Kind::Number => Value::is_u64,
            Kind::Boolean => Value::is_boolean,
            Kind::List => Value::is_array,
            Kind::Table => Value::is_object,
        };
        assert!(get(&all, setting.name).is_none_or(is_of_kind), "{}", setting.name);
    }
}

#[test]
fn a_flag_comes_before_the_file_that_before_the_log_and_that_before_the_default() {
    #[derive(Parser)]
    struct Serve {
        #[command(flatten)]
        flags: Flags,
    }
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("onward.toml");
    std::fs::write(&file, "[dns]\nzone = 'file.test'\nrate_limit = 200").expect("writable");
    let site = values(&json!({"dns.zone": "site.test", "dns.rate_limit": 7, "later.setting": 1}));
    let file = file.to_str().expect("UTF-8");
    let dns = |arguments: &[&str], site: &Values| {
        let serve = Serve::parse_from([&["serve"], arguments].concat());
        let dns = Layers::load(&serve.flags)
            .and_then(|layers| layers.resolve(site))
            .expect("right")
            .config
            .dns;
        (dns.zone, dns.rate_limit)
    };
    assert_eq!(
        dns(&["-c", file, "--dns-zone", "flag.test"], &site),
        ("flag.test".into(), 200)
    );
    assert_eq!(
        dns(&["--dns-zone", "onward.internal"], &site),
        ("onward.internal".into(), 7)
    );
    assert_eq!(dns(&["-c", file], &site), ("file.test".into(), 200));
    assert_eq!(dns(&[], &site), ("site.test".into(), 7));
    assert_eq!(dns(&[], &Values::new()), ("onward.internal".into(), 200));
}

#[test]
fn a_port_of_the_site_is_at_the_address_of_the_server() {
    let site = values(&json!({"dns.port": 53, "dhcp.port": 67, "zeo.port": 0}));
    let addresses = |text: &str, site: &Values| {
        let ports = layers(text).resolve(site).expect("right").ports;
        let text = |(_, listen)| {
            ports[listen]
                .address
                .map_or("-".to_owned(), |address| address.to_string())
        };
        PORTS.map(text).join(" ")
    };
    assert_eq!(
        addresses("address = '10.0.0.1'", &Values::new()),
        "10.0.0.1:7453 127.0.0.1:7454 127.0.0.1:7467 127.0.0.1:7469 127.0.0.1:7490 10.0.0.1:7480 127.0.0.1:7443 -"
    );
    assert_eq!(
        addresses("[http]\nlisten = '10.0.0.1:7400'", &site),
        "10.0.0.1:53 127.0.0.1:7454 0.0.0.0:67 127.0.0.1:7469 - 127.0.0.1:7480 127.0.0.1:7443 -"
    );
    assert_eq!(
        addresses("[dns]\nlisten = '10.0.0.9:5353'", &site),
        "10.0.0.9:5353 127.0.0.1:7454 127.0.0.1:67 127.0.0.1:7469 - 127.0.0.1:7480 127.0.0.1:7443 -"
    );
}

#[test]
fn overrides_are_what_a_server_has_otherwise_than_the_site() {
    let s3 = json!({"backup.s3.endpoint": "https://s3.test", "backup.s3.bucket": "b"});
    for (text, site, expected) in [
        (
            "[dns]\nlisten = '10.0.0.1:7453'\nnetworks = []\n[apps]\nlost_after_s = 15",
            json!({}),
            json!({}),
        ),
        ("[dns]\nlisten = '127.0.0.1:7553'", json!({}), json!({})),
        (
            "[dns]\nlisten = '127.0.0.1:7553'",
            json!({"dns.port": 53}),
            json!({"dns.port": 7553}),
        ),
        (
            "[dhcp]\nlisten = '0.0.0.0:67'\nlease_s = 60",
            json!({}),
            json!({"dhcp.port": 67, "dhcp.lease_s": 60}),
        ),
        (
            "[dhcp]\nlisten = '0.0.0.0:67'",
            json!({"dhcp.port": 67}),
            json!({}),
        ),
        (
            "[dns]\ntransfers = ['10.0.0.5']",
            json!({"dns.transfers": ["10.0.0.5/32"]}),
            json!({}),
        ),
        (
            "[dhcp]\nlease_s = 3600",
            json!({"dhcp.lease_s": 60}),
            json!({"dhcp.lease_s": 3600}),
        ),
        (
            "lists_defaults = true\n[dhcp]\nlease_s = 3600",
            json!({"dhcp.lease_s": 60}),
            json!({}),
        ),
        (
            "[backup]\ndirectory = '/b'",
            s3,
            json!({"backup.directory": "/b", "backup.s3.endpoint": null, "backup.s3.bucket": null}),
        ),
    ] {
        assert_eq!(
            layers(text).overrides(&values(&site)).expect("right"),
            values(&expected),
            "{text}"
        );
    }
}

#[test]
fn a_refusal_names_the_setting_and_the_rule() {
    for (site, words) in [
        (
            json!({"dns.port": 70_000}),
            "dns.port: must be between 1 and 65535",
        ),
        (json!({"dns.zone": "a..b"}), "dns.zone: "),
        (
            json!({"dns.zone": "nörd.example"}),
            "dns.zone: must be a domain name with only ASCII",
        ),
        (
            json!({"ingress.domain": "https://apps.example/"}),
            "ingress.domain: must be a domain name with only ASCII",
        ),
        (
            json!({"boot.loaders.bios": "/srv/tftp/x"}),
            "boot.loaders.bios: must be a file name",
        ),
        (
            json!({"bmc.accounts_secret": "me:sesame"}),
            "bmc.accounts_secret: must be the name of a secret",
        ),
        (
            json!({"git.ssh_keys": {"git.example": "-----BEGIN sesame"}}),
            "git.ssh_keys: must be the name of a secret",
        ),
        (
            json!({"dns.networks": ["ten"]}),
            "dns.networks: `ten` is not a valid IP address or network",
        ),
        (
            json!({"dns.forward": {".": ["x"]}}),
            "dns.forward: invalid address `x`",
        ),
        (json!({"dns.recursion": true}), "dns.resolve: "),
        (
            json!({"dhcp.pools": ["10.0.0.9-10.0.0.1"]}),
            "dhcp.pools: invalid pool `10.0.0.9-10.0.0.1`",
        ),
        (
            json!({"dhcp.mode": "relay"}),
            "dhcp.mode: unknown variant `relay`",
        ),
        (json!({"backup.interval_s": 60}), "set either `backup.directory`"),
        (
            json!({"backup.directory": "backups"}),
            "backup.directory: must be an absolute path",
        ),
        (
            json!({"backup.s3.bucket": "b"}),
            "backup.s3: missing field `endpoint`",
        ),
    ] {
        let rule = check(&values(&site)).expect_err(words);
        assert!(rule.contains(words) && !rule.contains("sesame"), "{rule}");
    }
}

/// A follower on which a zone `taken.test` fails while the flag is set.
fn follower(node: &SingleNode, is_taken: &Arc<AtomicBool>, now: Millis) -> Follower {
    let is_taken = Arc::clone(is_taken);
    let configure = move |in_force: &InForce| {
        let fails = is_taken.load(Relaxed) && in_force.config.dns.zone == "taken.test";
        Vec::from_iter(fails.then(|| "it is taken".to_owned()))
    };
    Follower::new(
        layers("[dhcp]\nlease_s = 60"),
        Box::new(configure),
        &node.read(settings::site),
        now,
    )
}

fn change(node: &SingleNode, name: &str, value: &Value) {
    let changes = [(name.to_owned(), Some(value.to_string()))].into();
    node.accept(AnyCommand::Settings(Command::Change {
        changes,
        expect: None,
    }));
}

async fn settle(node: &Arc<SingleNode>, follower: &mut Follower) -> (Site, settings::Report) {
    for _ in 0..2 {
        node.run_once(follower).await.expect("a pass");
    }
    let report = node
        .read(settings::reports)
        .remove(&NodeId(1))
        .expect("it has reported");
    (node.read(settings::site), report)
}

#[tokio::test(start_paused = true)]
async fn a_change_that_a_server_cannot_take_is_reverted() {
    let node = SingleNode::newest();
    let mut follower = follower(&node, &Arc::new(true.into()), Millis(0));
    change(&node, "dns.zone", &json!("free.test"));
    let (site, report) = settle(&node, &mut follower).await;
    assert_eq!(
        (report.follows, report.overrides),
        (site.modified, values(&json!({"dhcp.lease_s": 60})))
    );

    change(&node, "dns.zone", &json!("taken.test"));
    let (reverted, report) = settle(&node, &mut follower).await;
    assert_eq!(reverted.values, site.values);
    assert_eq!(reverted.objection.expect("it says why").reason, "it is taken");
    assert_eq!((report.follows, report.failures.len()), (reverted.modified, 0));
}

#[tokio::test(start_paused = true)]
async fn a_server_that_comes_late_reports_its_failure_and_tries_again() {
    for case in ["it started later", "it heard late", "another change followed"] {
        let (node, is_taken) = (SingleNode::newest(), Arc::new(AtomicBool::new(true)));
        let mut follower = follower(&node, &is_taken, Millis(u64::from(case == "it started later")));
        change(&node, "dns.zone", &json!("taken.test"));
        match case {
            "it heard late" => node.set_now(Millis(REVERT_WITHIN_MS + 1)),
            "another change followed" => change(&node, "bmc.at_once", &json!(5)),
            _ => {}
        }
        let (site, report) = settle(&node, &mut follower).await;
        assert_eq!(
            (site.objection, report.failures),
            (None, vec!["it is taken".to_owned()]),
            "{case}"
        );
        is_taken.store(false, Relaxed);
        tokio::time::sleep(Follower::INTERVAL).await;
        assert_eq!(settle(&node, &mut follower).await.1.failures, [""; 0], "{case}");
    }
}

#[tokio::test]
async fn the_leader_forgets_the_report_of_a_server_that_left() {
    let node = SingleNode::newest();
    let report = Some(settings::Report::default());
    node.accept(AnyCommand::Settings(Command::Report {
        node: NodeId(9),
        report,
    }));
    settle(&node, &mut follower(&node, &Arc::default(), Millis(0))).await;
    assert_eq!(
        Vec::from_iter(node.read(settings::reports).into_keys()),
        [NodeId(1)]
    );
}
