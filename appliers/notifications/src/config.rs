//! The section `[alarms]` of the settings.

use serde::{Deserialize, Serialize};

const SECONDS_MAX: u64 = 3600;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub delay_s: u64,
    pub group_s: u64,
    pub console_url: Option<String>,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            delay_s: 60,
            group_s: 15,
            console_url: None,
        }
    }
}

impl Config {
    pub fn is_default(&self) -> bool {
        *self == Config::default()
    }

    pub fn check(&self) -> Result<(), String> {
        for (name, seconds) in [("delay_s", self.delay_s), ("group_s", self.group_s)] {
            if seconds > SECONDS_MAX {
                return Err(format!("alarms.{name}: must be at most {SECONDS_MAX}"));
            }
        }
        if let Some(url) = &self.console_url {
            crate::transports::http_url(url).map_err(|reason| format!("alarms.console_url: {reason}"))?;
        }
        Ok(())
    }
}
