//! The flags for the options of an add-on.

use crate::shell::MORE;
use crate::shell::units::{days, mib};
use crate::shell::{Failure, Result, pair};
use clap::Args;
use onward_api_client::wire::addons::AddonOptions;

#[derive(Debug, Default, PartialEq, Args)]
pub(super) struct OptionFlags {
    /// The server's release series, such as 17; only for a new add-on
    #[arg(long, value_name = "VERSION")]
    server_version: Option<String>,
    /// The server's container image, such as pgvector/pgvector:pg17
    #[arg(long, help_heading = MORE)]
    image: Option<String>,
    /// The locale by which PostgreSQL sorts text, such as en_US.UTF-8; only for a new add-on
    #[arg(long, help_heading = MORE)]
    locale: Option<String>,
    /// Create a PostgreSQL extension, such as vector or postgis; repeatable
    #[arg(long = "extension", value_name = "NAME[:SCHEMA]", value_delimiter = ',')]
    extensions: Vec<String>,
    /// The server's memory limit, such as 2G, by which its caches are sized
    #[arg(long, value_name = "SIZE", value_parser = mib::<u32>)]
    memory: Option<u32>,
    /// A server setting, such as max_connections=200 or maxmemory-policy=allkeys-lru; repeatable
    #[arg(long = "setting", value_name = "NAME=VALUE", value_parser = pair)]
    settings: Vec<(String, String)>,
    /// Let anybody read the objects of a bucket below this prefix, such as media/, or / for all; several replace the previous list
    #[arg(long, value_name = "PREFIX", value_delimiter = ',')]
    public: Vec<String>,
    /// How far back PostgreSQL or a bucket can be recovered to any time; 0 turns that off [default for a new add-on: 7d]
    #[arg(long, value_name = "TIME", value_parser = days::<u32>, help_heading = MORE)]
    recovery_days: Option<u32>,
    /// The maximum size of PostgreSQL's archived WAL, such as 20G [default: a tenth of the smallest server disk]
    #[arg(long, value_name = "SIZE", value_parser = mib::<u32>, help_heading = MORE)]
    archive_budget: Option<u32>,
    /// 3 runs PostgreSQL on three nodes with automatic failover; 1 returns to a single server
    #[arg(long, value_name = "COUNT")]
    replicas: Option<u32>,
    /// Reset a setting, `memory` or `public`, or stop creating an extension; repeatable
    #[arg(long, value_name = "NAME")]
    unset: Vec<String>,
}

impl OptionFlags {
    /// The options with these changes; `None` without any flag.
    pub(super) fn applied_to(self, mut options: AddonOptions) -> Result<Option<AddonOptions>> {
        if self == OptionFlags::default() {
            return Ok(None);
        }
        for name in &self.unset {
            let was_set = options.settings.remove(name).is_some()
                || options.extensions.remove(name)
                || options.memory_mib.take_if(|_| name == "memory").is_some();
            if !was_set {
                return Err(Failure::Refused(format!(
                    "`{name}` is not set; see `onward addon list -o wide`"
                )));
            }
        }
        options.settings.extend(self.settings);
        if !self.public.is_empty() {
            options
                .settings
                .insert("public".to_owned(), self.public.join(","));
        }
        options.version = self.server_version.or(options.version);
        options.image = self.image.or(options.image);
        options.locale = self.locale.or(options.locale);
        options.memory_mib = self.memory.or(options.memory_mib);
        options.recovery_days = self.recovery_days.or(options.recovery_days);
        options.archive_budget_mib = self.archive_budget;
        options.replicas = self.replicas.or(options.replicas);
        options.extensions.extend(self.extensions);
        Ok(Some(options))
    }
}

/// The options in one line.
pub(super) fn describe(options: &AddonOptions) -> String {
    let memory = options.memory_mib.map(|mib| mib.to_string());
    let days = options.recovery_days.map(|days| days.to_string());
    let replicas = options.replicas.map(|count| count.to_string());
    let single = [
        ("version", &options.version),
        ("image", &options.image),
        ("locale", &options.locale),
        ("memory", &memory),
        ("recovery-days", &days),
        ("replicas", &replicas),
    ];
    let pairs = single
        .into_iter()
        .filter_map(|(name, value)| Some((name, value.as_ref()?)))
        .chain(options.extensions.iter().map(|name| ("extension", name)))
        .chain(
            options
                .settings
                .iter()
                .map(|(name, value)| (name.as_str(), value)),
        );
    Vec::from_iter(pairs.map(|(name, value)| format!("{name}={value}"))).join(" ")
}
