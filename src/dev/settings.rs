//! Applies `onward dev --set` to the configuration of a node.

use crate::config::Config;
use anyhow::Context;

/// Returns `config` with one `KEY=VALUE` applied. A value that is not valid TOML is a string.
pub fn with_setting(config: &Config, assignment: &str) -> anyhow::Result<Config> {
    let (key, value) = assignment
        .split_once('=')
        .context("expected KEY=VALUE, such as peer.election_ms=1000")?;
    let value = value.parse().unwrap_or_else(|_| toml::Value::from(value));
    let mut settings = toml::Value::try_from(config)?;
    let mut setting = &mut settings;
    for name in key.split('.') {
        let section = setting.as_table_mut().context("unknown setting")?;
        setting = section.entry(name).or_insert(toml::Table::new().into());
    }
    *setting = value;
    Ok(settings.try_into()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_bare_strings_are_set() {
        let config = with_setting(&Config::default(), "peer.election_ms=1000").unwrap();
        let config = with_setting(&config, "cluster=north").unwrap();
        assert_eq!(
            (config.peer.election_ms, config.cluster.as_str()),
            (1000, "north")
        );
    }

    #[test]
    fn mistakes_are_named() {
        for (assignment, message) in [
            ("peer.election_ms", "expected KEY=VALUE"),
            ("peer.elections=1", "unknown field `elections`"),
            ("peer.election_ms.least=1", "unknown setting"),
            ("peer.election_ms=long", "invalid type"),
        ] {
            let error = with_setting(&Config::default(), assignment)
                .unwrap_err()
                .to_string();
            assert!(error.contains(message), "{assignment}: {error}");
        }
    }
}
