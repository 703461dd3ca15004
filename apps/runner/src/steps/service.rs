//! When a new replica of a service is ready. Compose waits for nothing, so a service gets all the time that it uses.

use super::check::{Checker, WORKER_RUNS};
use crate::health::{self, Target, Unhealthy};
use futures::StreamExt;
use onward_node::Start;
use onward_runner_drivers::{Activity, InstanceId};
use onward_statemachine::deployments::apps::{Probe, Protocol, Spec};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a service without a port or a health check may be busy starting.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a service that is up has to open its optional port.
const OPTIONAL_PORT_TIMEOUT: Duration = Duration::from_secs(10);
/// For how long a start that makes progress is extended.
const START_MAX: Duration = Duration::from_secs(3600);
/// How long a start that is past its deadline may go without progress.
const PAUSE_MAX: Duration = Duration::from_secs(30);

fn is_reachable(activity: &Activity) -> bool {
    activity.listens.iter().any(|address| !address.ip().is_loopback())
}

/// Many services listen nowhere, or on a port that only their clients know.
pub(super) fn has_no_port(spec: &Spec) -> bool {
    spec.service.is_some() && spec.container.port.is_none() && spec.protocol == Protocol::Tcp
}

impl Checker {
    pub(super) async fn until_service_is_ready(
        &self,
        id: &InstanceId,
        spec: &Spec,
        target: &Target,
    ) -> Result<(), Unhealthy> {
        let is_checked = self
            .patiently(id, || self.until_image_is_healthy(id, spec))
            .await?;
        if has_no_port(spec) {
            if !(is_checked && is_reachable(&self.drivers.activity(id).await)) {
                let _ = tokio::time::timeout(SETTLE_TIMEOUT, self.until_settled(id)).await;
            }
            return Ok(());
        }
        let answers = self.patiently(id, || health::until_healthy(target, &spec.health));
        let is_optional = spec
            .service
            .as_ref()
            .is_some_and(|it| it.lifecycle.is_port_optional);
        if !is_optional || spec.health.probe != Probe::Tcp {
            return answers.await;
        }
        let is_up_otherwise = async {
            while !is_checked && !is_reachable(&self.drivers.activity(id).await) {
                sleep(WORKER_RUNS).await;
            }
            sleep(OPTIONAL_PORT_TIMEOUT).await;
        };
        let is_open = tokio::select! {
            answered = answers => answered.is_ok(),
            () = is_up_otherwise => false,
        };
        if !is_open {
            let warning = format!(
                "nothing listens on port {} yet, which the service's URL leads to; to use another port, add `x-onward: {{port: PORT}}`",
                target.port
            );
            self.warn(id, warning).await;
        }
        Ok(())
    }

    /// Repeats a check that has missed its deadline, for as long as the service makes progress.
    async fn patiently<T, F>(&self, id: &InstanceId, check: impl Fn() -> F) -> Result<T, Unhealthy>
    where
        F: Future<Output = Result<T, Unhealthy>>,
    {
        let began = Instant::now();
        loop {
            let mut progressed_at = None;
            let result = tokio::select! {
                result = check() => result,
                never = self.note_progress(id, &mut progressed_at) => match never {},
            };
            let is_starting = progressed_at.is_some_and(|at| at.elapsed() < PAUSE_MAX);
            if result.is_ok() || !is_starting || began.elapsed() > START_MAX {
                return result;
            }
        }
    }

    /// Progress is CPU time, or output. Once a service listens, its output may only be about the failing checks.
    async fn note_progress(&self, id: &InstanceId, progressed_at: &mut Option<Instant>) -> Infallible {
        let mut before = None;
        loop {
            sleep(WORKER_RUNS).await;
            let activity = self.drivers.activity(id).await;
            let output = self
                .drivers
                .logs(id, Start::Last(0))
                .await
                .next()
                .await
                .map(|it| it.next);
            if let Some((cpu_ms, earlier)) = before.replace((activity.cpu_ms, output)) {
                let is_busy = u128::from(activity.cpu_ms.abs_diff(cpu_ms)) > WORKER_RUNS.as_millis() / 10;
                if is_busy || (output != earlier && !is_reachable(&activity)) {
                    *progressed_at = Some(Instant::now());
                }
            }
        }
    }

    /// Waits until a service listens or idles. A database does neither while it creates its files.
    async fn until_settled(&self, id: &InstanceId) {
        let mut cpu_ms = self.drivers.activity(id).await.cpu_ms;
        loop {
            sleep(WORKER_RUNS).await;
            let activity = self.drivers.activity(id).await;
            let is_idle = u128::from(activity.cpu_ms.abs_diff(cpu_ms)) <= WORKER_RUNS.as_millis() / 50;
            if is_idle || is_reachable(&activity) {
                return;
            }
            cpu_ms = activity.cpu_ms;
        }
    }
}
