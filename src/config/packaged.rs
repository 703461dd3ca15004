//! The configuration that packages install: complete, and true to the defaults.

use super::Config;
use super::template::PACKAGED;
use serde_json::Value;

/// The file with every commented-out setting enabled. Remarks have a space after the `#`.
pub fn uncommented() -> String {
    let setting = |line: &'static str| {
        let behind = line.strip_prefix('#')?;
        (!behind.is_empty() && !behind.starts_with(' ')).then_some(behind)
    };
    let lines: Vec<&str> = PACKAGED
        .lines()
        .map(|line| setting(line).unwrap_or(line))
        .collect();
    lines.join("\n")
}

/// Compares a section of the file, `shown`, with all existing settings and their defaults.
fn compare(section: &str, all: &Value, shown: &Value, defaults: &Value) {
    for (name, value) in all.as_object().expect("a section") {
        let (setting, default) = (format!("{section}{name}"), &defaults[name]);
        let shown = shown
            .get(name)
            .unwrap_or_else(|| panic!("packaging/onward.toml lacks {setting}"));
        if value.is_object() {
            compare(&format!("{setting}."), value, shown, default);
        } else if setting != "data_dir" && !default.is_null() && *default != Value::Array(Vec::new()) {
            assert_eq!(
                value, default,
                "packaging/onward.toml, {setting}: not its default"
            );
        }
    }
}

#[test]
fn the_packaged_configuration_shows_every_setting_and_its_default() {
    let json = |config: &Config| serde_json::to_value(config).expect("it is plain data");
    let text = uncommented();
    let all: Config = toml::from_str(&text).expect("every setting exists");
    let shown: Value = toml::from_str(&text).expect("TOML");
    compare("", &json(&all), &shown, &json(&Config::default()));
    // Settings whose defaults are skipped in serialization.
    let skipped = [
        (
            "apps",
            "data_dir driver docker_host registries_secret lost_after_s builds_kept trash_days memory_max_mib pids_max credential_teams disk_reserve_mib backup_quota_mib \
             base_images buildpacks_builder install_runtimes build_env addon_servers addon_images hooks_dir \
             pre_deploy_hook post_deploy_hook",
        ),
        ("git", "credentials_secret ssh_keys known_hosts"),
        ("ingress", "ports maintenance_page error_page"),
    ];
    for (section, names) in skipped {
        for name in names.split(' ') {
            assert!(
                shown[section].get(name).is_some(),
                "packaging/onward.toml lacks {section}.{name}"
            );
        }
    }
    let as_installed: Config = toml::from_str(PACKAGED).expect("it is right as it stands");
    let expected = Config {
        data_dir: "/var/lib/onward".into(),
        ..Config::default()
    };
    assert_eq!(as_installed, expected);
}
