//! The `[upgrade]` section.

use crate::window::Window;
use onward_statemachine::Millis;
use onward_statemachine::system::FEATURE_LEVEL_OLDEST;
use onward_upgrade_release::{Source, check_key};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The cluster's feature level does not rise above this.
    pub feature_level: Option<u32>,
    /// The minisign public keys that may sign a release.
    pub keys: Vec<String>,
    pub canary_s: u64,
    pub url: Option<String>,
    pub poll_interval_s: u64,
    pub window: Option<String>,
    /// 0 leaves the confirmation of an automatic upgrade to the operator.
    pub confirm_after_s: u64,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            feature_level: None,
            keys: Vec::new(),
            canary_s: 120,
            url: None,
            poll_interval_s: 3600,
            window: None,
            confirm_after_s: 86_400,
        }
    }
}

impl Config {
    /// Earlier releases reject a file that has this section, so it is written only when set.
    pub fn is_default(&self) -> bool {
        *self == Config::default()
    }

    pub fn check(&self) -> Result<(), String> {
        if let Some(level) = self.feature_level
            && level < FEATURE_LEVEL_OLDEST
        {
            return Err(format!(
                "upgrade.feature_level: {level} is too low (minimum {FEATURE_LEVEL_OLDEST})"
            ));
        }
        if self.poll_interval_s == 0 {
            return Err("upgrade.poll_interval_s: must be at least 1".to_owned());
        }
        for key in &self.keys {
            check_key(key).map_err(|error| error.0)?;
        }
        if let Some(url) = &self.url {
            Source::parse_url(url).map_err(|error| format!("upgrade.url: {error}"))?;
        }
        if let Some(window) = &self.window {
            Window::parse(window).map_err(|error| format!("upgrade.window: {error}"))?;
        }
        Ok(())
    }

    /// Whether an automatic upgrade may restart nodes.
    pub(crate) fn is_window_open(&self, now: Millis) -> bool {
        let is_open = |text: &String| Window::parse(text).is_ok_and(|window| window.contains(now));
        self.window.as_ref().is_none_or(is_open)
    }
}
