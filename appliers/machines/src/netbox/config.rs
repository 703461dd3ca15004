//! The section `[netbox]` of the settings.

use onward_statemachine::machines::registry::State;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const INTERVAL_S_MIN: u64 = 10;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub url: Option<String>,
    pub token_secret: Option<String>,
    /// Query parameters for the list of devices.
    pub filter: String,
    /// 0 disables the schedule.
    pub interval_s: u64,
    /// Overrides of the machine state for each device status.
    pub states: BTreeMap<String, String>,
    pub rack_numbers: RackNumbers,
    pub disruptions_max: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RackNumbers {
    Name,
    Id,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            url: None,
            token_secret: None,
            filter: String::new(),
            interval_s: 0,
            states: BTreeMap::new(),
            rack_numbers: RackNumbers::Name,
            disruptions_max: 3,
        }
    }
}

impl Config {
    pub fn is_default(&self) -> bool {
        *self == Config::default()
    }

    pub fn check(&self) -> Result<(), String> {
        let is_plain = |url: Url| {
            matches!(url.scheme(), "http" | "https")
                && url.username().is_empty()
                && url.password().is_none()
                && url.query().is_none()
        };
        if self
            .url
            .as_ref()
            .is_some_and(|url| !url.parse().is_ok_and(is_plain))
        {
            return Err(
                "netbox.url: must be a URL such as `https://netbox.example`, without credentials or a query"
                    .to_owned(),
            );
        }
        if (1..INTERVAL_S_MIN).contains(&self.interval_s) {
            return Err(format!(
                "netbox.interval_s: must be at least {INTERVAL_S_MIN}, or 0 to disable the schedule"
            ));
        }
        if self.interval_s > 0 && self.url.is_none() {
            return Err("netbox.interval_s: requires `netbox.url`".to_owned());
        }
        for state in self.states.values().filter(|state| !state.is_empty()) {
            state
                .parse::<State>()
                .map_err(|error| format!("netbox.states: {error}"))?;
        }
        Ok(())
    }

    /// The machine state for a device status, if the status has one.
    pub(super) fn state(&self, status: &str) -> Option<State> {
        match (self.states.get(status), status) {
            (Some(state), _) => state.parse().ok(),
            (None, "active") => Some(State::Healthy),
            (None, "offline") => Some(State::Unreachable),
            (None, "failed") => Some(State::Unhealthy),
            (None, "decommissioning") => Some(State::Retiring),
            (None, _) => None,
        }
    }
}
