//! Deletes stray pods and the objects that no pod needs, and keeps the network policies current.

use super::client::{ApiError, PODS, POLICIES, SECRETS};
use super::{KubernetesDriver, objects};
use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(30);
/// The minimum time between two sweeps.
const PAUSE: Duration = Duration::from_secs(3);

impl KubernetesDriver {
    /// Never returns.
    pub(super) async fn sweep_periodically(&self) {
        let mut suspects = BTreeSet::new();
        loop {
            let nodes = self.0.config.nodes.get();
            if self.error().is_none()
                && let Err(error) = self.sweep(&mut suspects).await
            {
                tracing::warn!(%error, "cannot delete unused Kubernetes objects");
            }
            tokio::time::sleep(PAUSE).await;
            tokio::select! {
                () = tokio::time::sleep(INTERVAL) => {}
                () = self.0.sweep_due.notified() => {}
                () = self.0.config.nodes.until(|now| *now != *nodes) => {}
            }
        }
    }

    /// An object is deleted when it is unused for the second time, because a new leader may be about to use it.
    async fn sweep(&self, suspects: &mut BTreeSet<String>) -> Result<(), ApiError> {
        let (client, cluster) = (self.client(), self.cluster());
        let selector = cluster.selector();
        let _exclusive = self.0.creating.write().await;
        let mut unused = BTreeSet::from_iter(client.names(SECRETS, &selector).await?);
        let mut policies = client.names(POLICIES, &selector).await?;
        let commands = self
            .0
            .commands
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let teams = self.look(|observed| {
            for pod in observed.pods.values() {
                if pod.notes.instance.is_some() || commands.contains(&pod.name) {
                    unused.remove(&pod.name);
                } else {
                    unused.insert(pod.name.clone());
                }
            }
            BTreeSet::from_iter(observed.pods.values().map(|pod| pod.team.clone()))
        });
        for name in unused.intersection(suspects) {
            client.delete(PODS, name, None).await?;
            client.delete(SECRETS, name, None).await?;
        }
        if !unused.is_subset(suspects) {
            self.0.sweep_due.notify_one();
        }
        *suspects = unused;
        for team in teams.iter().filter(|team| !team.is_empty()) {
            policies.retain(|name| *name != objects::policy_name(cluster, team));
            client
                .apply(
                    POLICIES,
                    &objects::policy(cluster, team, &self.0.config.nodes.get()),
                )
                .await?;
        }
        for name in policies {
            client.delete(POLICIES, &name, None).await?;
        }
        Ok(())
    }
}
