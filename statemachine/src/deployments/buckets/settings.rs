//! What the options of an add-on mean for a bucket.

use crate::core::{Fault, View};
use crate::deployments::addons::{self, Options, RECOVERY_DAYS};
use crate::deployments::apps::Name;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Anybody may read the objects whose keys begin with one of these.
    pub public_prefixes: Vec<String>,
    pub recovery_days: u32,
    pub history_budget_bytes: Option<u64>,
}

impl Settings {
    /// # Errors
    /// What is wrong with the options, for the user.
    pub fn parse(options: &Options) -> Result<Self, String> {
        let supported = Options {
            settings: options.settings.clone(),
            recovery_days: options.recovery_days,
            ..Options::default()
        };
        if *options != supported {
            return Err(
                "a bucket has no options except `--public`, `--recovery-days` and `--setting history_budget_mib`; it is \
                 always replicated"
                    .to_owned(),
            );
        }
        let mut settings = Settings {
            public_prefixes: Vec::new(),
            recovery_days: options.recovery_days.unwrap_or(RECOVERY_DAYS),
            history_budget_bytes: None,
        };
        for (name, value) in &options.settings {
            match name.as_str() {
                "public" => {
                    settings.public_prefixes = value.split(',').map(prefix).collect::<Result<_, _>>()?;
                }
                "history_budget_mib" => {
                    let mib: u32 = value
                        .parse()
                        .map_err(|_| format!("invalid `{name}`: `{value}` is not a number"))?;
                    settings.history_budget_bytes = Some(u64::from(mib) << 20);
                }
                _ => {
                    return Err(format!(
                        "unknown setting `{name}`; a bucket has `public` and `history_budget_mib`"
                    ));
                }
            }
        }
        Ok(settings)
    }

    /// `None` if the bucket has no add-on, as while that is in the trash.
    pub fn read(view: &dyn View, bucket: &Name) -> Result<Option<Self>, Fault> {
        let Some(id) = addons::served_by(view, bucket)? else {
            return Ok(None);
        };
        Ok(Settings::parse(&addons::configuration(view, &id)?.applied).ok())
    }

    pub fn is_public(&self, key: &str) -> bool {
        self.public_prefixes.iter().any(|prefix| key.starts_with(prefix))
    }
}

/// Without the final slash, `media` would also publish `media-private/`.
fn prefix(text: &str) -> Result<String, String> {
    if !text.ends_with('/') {
        return Err(format!(
            "invalid public prefix `{text}`: end it with a slash, as in `media/`, or write `/` for the whole bucket"
        ));
    }
    Ok(text.strip_prefix('/').unwrap_or(text).to_owned())
}
