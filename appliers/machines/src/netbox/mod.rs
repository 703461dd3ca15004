//! One-way synchronization of machines from NetBox. It never deletes a machine.

mod client;
mod config;
mod devices;
mod plan;

use client::Netbox;
pub use config::Config;
use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{
    BoxFuture, CallError, Freshness, InventorySource, Live, Member, NodeContext, SyncPlan, Unsealed,
};
use onward_statemachine::{Command, Outcome};
use std::time::Duration;

/// Compares NetBox with the registered machines, by the settings in force.
#[derive(Clone)]
pub struct Source {
    pub config: Live<Config>,
    pub context: NodeContext,
}

impl Source {
    async fn token(&self, name: &str) -> Result<String, CallError> {
        let secrets = self.context.secrets.as_ref();
        let secrets = secrets.ok_or_else(|| {
            CallError::permanent(
                "cannot read the NetBox token: the cluster has no keys; see `onward secure --help`",
            )
        })?;
        let mut values = secrets.read(vec![name.to_owned()], "netbox".to_owned()).await?;
        let token = values.remove(name).and_then(Unsealed::into_text);
        let token = token.ok_or_else(|| {
            CallError::permanent(format!(
                "secret `{name}` does not contain a NetBox token: it is not text"
            ))
        })?;
        Ok(token.trim_start_matches('\u{feff}').trim().to_owned())
    }

    async fn fetch(&self) -> Result<Option<SyncPlan>, CallError> {
        // The settings or the token may have been changed through another server a moment ago.
        self.context.reader.barrier(Freshness::Linearizable).await?;
        let config = self.config.get();
        let Some(url) = &config.url else { return Ok(None) };
        let token = match &config.token_secret {
            Some(name) => Some(self.token(name).await?),
            None => None,
        };
        let netbox = Netbox::new(url, token.as_deref()).map_err(CallError::Permanent)?;
        let devices = netbox
            .devices(&config.filter)
            .await
            .map_err(CallError::Transient)?;
        let servers = Vec::from_iter(
            self.context
                .cluster
                .status()
                .members
                .iter()
                .flat_map(Member::addresses),
        );
        let reader = self.context.reader.clone();
        let planned = tokio::task::spawn_blocking(move || {
            reader.read(|view| plan::plan(view, &config, &devices, &servers))
        });
        planned
            .await
            .map_err(CallError::transient)?
            .map(Some)
            .map_err(CallError::Permanent)
    }
}

impl InventorySource for Source {
    fn plan(&self) -> BoxFuture<'_, Result<Option<SyncPlan>, CallError>> {
        Box::pin(self.fetch())
    }
}

/// Synchronizes at the interval of the settings.
pub struct Schedule(pub Source);

impl Schedule {
    /// Returns the number of changed objects.
    async fn synchronize(&self, pass: &Pass) -> Result<usize, PassError> {
        let Some(plan) = self.0.fetch().await?.filter(|plan| !plan.commands.is_empty()) else {
            return Ok(0);
        };
        let limit = self.0.config.get().disruptions_max;
        if plan.disruptions > limit {
            let count = plan.disruptions;
            return Err(format!(
                "it would retire or renumber {count} machines, and `netbox.disruptions_max` is {limit}"
            )
            .into());
        }
        match pass.propose(Command::Batch(plan.commands)).await? {
            Outcome::Accepted { .. } => Ok(plan.changes.len()),
            Outcome::Refused { refusal, .. } => Err(refusal.to_string().into()),
        }
    }
}

impl Applier for Schedule {
    const NAME: &'static str = "netbox";
    const ACTOR: &'static str = "applier:netbox";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(5);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let result = self.synchronize(pass).await;
        let alarm = result.as_ref().err().map(|error| SiteAlarm::NetboxFailed {
            error: error.to_string(),
        });
        pass.set_alarms(alarm);
        let state = match result {
            Ok(changes) => format!("the last synchronization changed {changes} objects"),
            Err(error) => {
                pass.failed(error);
                "the last synchronization failed".to_owned()
            }
        };
        Ok(Next::new(state).after(Duration::from_secs(self.0.config.get().interval_s)))
    }
}
