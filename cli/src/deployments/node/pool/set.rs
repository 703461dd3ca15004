//! `onward node pool set`.

use super::tables::cost_range;
use super::wait::Wait;
use crate::shell::MORE;
use crate::shell::{
    Failure, Kind, LabelChange, Result, Session, changes_of, check_name, duration, label_change, read_text,
};
use clap::Args;
use onward_api_client::wire::pools::{Price, Spec};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `node pool set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The pool's name. Its nodes get the label pool=NAME
    name: String,
    /// `ec2`, or the name of a provider hook; required for a new pool
    #[arg(long, value_name = "NAME")]
    provider: Option<String>,
    /// An option of the provider, such as region, image or instance_type; KEY- removes it. May be repeated
    #[arg(long, short, value_name = "KEY=VALUE", value_parser = label_change)]
    template: Vec<LabelChange>,
    /// The secret that contains the provider's credentials; '' for none
    #[arg(long, value_name = "SECRET")]
    credentials_secret: Option<String>,
    /// The minimum number of machines [default: 0]
    #[arg(long, value_name = "N")]
    min: Option<u32>,
    /// The maximum number of machines; required for a new pool
    #[arg(long, value_name = "N")]
    max: Option<u32>,
    /// Add machines while replicas are pending, and remove idle ones
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    autoscale: Option<bool>,
    /// The price of one machine for one hour, for cost estimates
    #[arg(long, value_name = "PRICE", help_heading = MORE)]
    hourly_price: Option<Price>,
    /// The currency of the price [default: USD]
    #[arg(long, value_name = "CODE", help_heading = MORE)]
    currency: Option<String>,
    /// A label for new nodes; KEY- removes it. May be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label_change)]
    labels: Vec<LabelChange>,
    /// Whether new agents build apps
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = MORE)]
    builder: Option<bool>,
    /// Whether new agents serve all routes and published ports
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = MORE)]
    ingress: Option<bool>,
    /// A shell script that runs as root on each new machine before the agent is installed; /dev/null for none
    #[arg(long, value_name = "FILE", help_heading = MORE)]
    setup: Option<PathBuf>,
    /// The API URLs at which the machines reach the servers; '' for the URLs that the servers advertise
    #[arg(long, value_name = "URL", value_delimiter = ',', help_heading = MORE)]
    join_url: Option<Vec<String>>,
    /// How long a machine may take to join, or stay lost, before it is terminated [default: 15m]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = MORE)]
    join_timeout: Option<Duration>,
    /// How long a machine must be idle before autoscaling removes it [default: 10m]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = MORE)]
    idle_timeout: Option<Duration>,
    #[command(flatten)]
    wait: Wait,
}

fn change(map: &mut BTreeMap<String, String>, changes: Vec<LabelChange>) -> Result {
    let (set, removed) = changes_of(changes)?;
    map.retain(|name, _| !removed.contains(name));
    map.extend(set);
    Ok(())
}

impl Set {
    fn applied_to(self, spec: Spec) -> Result<Spec> {
        let seconds = |time: Duration| u32::try_from(time.as_secs()).unwrap_or(u32::MAX);
        let mut spec = Spec {
            provider: self.provider.unwrap_or(spec.provider),
            credentials_secret: self
                .credentials_secret
                .or(spec.credentials_secret)
                .filter(|name| !name.is_empty()),
            min: self.min.unwrap_or(spec.min),
            max: self.max.unwrap_or(spec.max),
            autoscale: self.autoscale.unwrap_or(spec.autoscale),
            hourly_price: self.hourly_price.unwrap_or(spec.hourly_price),
            currency: self.currency.unwrap_or(spec.currency),
            builder: self.builder.unwrap_or(spec.builder),
            ingress: self.ingress.unwrap_or(spec.ingress),
            setup: self.setup.as_deref().map_or(Ok(spec.setup), read_text)?,
            servers: self.join_url.unwrap_or(spec.servers),
            join_timeout_s: self.join_timeout.map_or(spec.join_timeout_s, seconds),
            idle_timeout_s: self.idle_timeout.map_or(spec.idle_timeout_s, seconds),
            ..spec
        };
        spec.servers.retain(|url| !url.is_empty());
        change(&mut spec.template, self.template)?;
        change(&mut spec.labels, self.labels)?;
        Ok(spec)
    }
}

pub(super) async fn set(session: &mut Session<'_>, arguments: Box<Set>) -> Result {
    check_name(session, Kind::NodePool, &arguments.name).await?;
    let (name, wait) = (arguments.name.clone(), arguments.wait);
    let (before, modified) = match session.client.node_pool_get(&name).await {
        Ok(pool) => (pool.value.spec, pool.value.modified),
        Err(error) if error.is_not_found() => match arguments.provider.clone().zip(arguments.max) {
            Some((provider, max)) => (Spec::new(name.clone(), provider, max), 0),
            None => {
                return Err(Failure::usage(format!(
                    "node pool `{name}` not found; a new pool requires --provider and --max"
                )));
            }
        },
        Err(error) => return Err(error.into()),
    };
    let spec = arguments.applied_to(before.clone())?;
    let done = session.client.node_pool_set(&spec, Some(modified)).await?;
    session.output.done(&done, |done| {
        format!(
            "node pool {name} set at revision {}; cost: {}",
            done.revision,
            cost_range(&spec)
        )
    })?;
    if let Some(reminder) = spec.price_reminder(&before) {
        session.output.message(&format!("warning: {reminder}"));
    }
    wait.until_settled(session, &name).await
}
