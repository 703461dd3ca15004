//! The `[upgrade]` section.

use anyhow::ensure;
use onward_statemachine::system::FEATURE_LEVEL_OLDEST;
use serde::{Deserialize, Serialize};

/// The settings for upgrades.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Upgrade {
    /// The cluster's feature level does not rise above this.
    pub feature_level: Option<u32>,
}

impl Upgrade {
    /// Earlier releases reject a file that has this section, so it is written only when set.
    pub fn is_default(&self) -> bool {
        *self == Upgrade::default()
    }

    pub fn check(&self) -> anyhow::Result<()> {
        if let Some(level) = self.feature_level {
            ensure!(
                level >= FEATURE_LEVEL_OLDEST,
                "upgrade.feature_level: {level} is too low (minimum {FEATURE_LEVEL_OLDEST})"
            );
        }
        Ok(())
    }
}
