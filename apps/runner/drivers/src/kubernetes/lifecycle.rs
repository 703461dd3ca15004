//! Creates and deletes pods.

use super::client::{self, CLAIMS, EVENTS, PODS, POLICIES, SECRETS, SERVICES};
use super::objects::{self, Template};
use super::pod::{Notes, Phase, Pod};
use super::{KubernetesDriver, Observed, admission};
use crate::container::Contained;
use crate::container::declared::{self, DATA_DIR};
use crate::{DriverError, InstanceId, Status};
use bollard::models::ImageConfig;
use onward_statemachine::deployments::apps::{Instruction, Name};
use onward_statemachine::deployments::releases;
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long a pod may wait for a machine, a volume and its image.
const START_TIMEOUT: Duration = Duration::from_secs(300);
/// How long the watch may take to show a change.
const WATCH_TIMEOUT: Duration = Duration::from_secs(20);
/// The time beyond its grace period that a pod may take to disappear.
const STOP_MARGIN: Duration = Duration::from_secs(10);
/// How many of a pod's events an error quotes, and how much of each.
const EVENTS_MAX: usize = 3;
const EVENT_CHARS_MAX: usize = 300;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Deserialize)]
struct OciConfig {
    config: Option<ImageConfig>,
}

/// A pod to create.
pub(super) struct Request<'a> {
    pub(super) name: &'a str,
    /// `None` for a command.
    pub(super) instance: Option<&'a InstanceId>,
    pub(super) app: &'a Name,
    pub(super) release: releases::Number,
    pub(super) order: &'a Contained,
    pub(super) env: &'a BTreeMap<String, String>,
}

impl KubernetesDriver {
    pub(super) async fn start_instance(
        &self,
        id: &InstanceId,
        order: &Contained,
        env: &BTreeMap<String, String>,
    ) -> Result<Status, DriverError> {
        let name = &self.pod_name(id);
        if !self.look(|observed| observed.instances.contains_key(id) || observed.pods.contains_key(name)) {
            let request = Request {
                name,
                instance: Some(id),
                app: &id.app,
                release: id.release,
                order,
                env,
            };
            self.create(request).await?;
        }
        self.until_started(name).await?;
        Ok(self.current_status(id).await)
    }

    pub(super) async fn current_status(&self, id: &InstanceId) -> Status {
        let status = |observed: &Observed| {
            let Some(instance) = observed.instances.get(id) else {
                return Some(Status::Absent);
            };
            let exited = instance.ended.clone().map(|reason| Status::Exited { reason });
            // A pod that ended before it was seen running has neither until its output is copied.
            exited.or_else(|| instance.handle.clone().map(Status::Running))
        };
        self.until(status).await
    }

    /// Waits until a pod runs, has ended or is gone.
    pub(super) async fn until_started(&self, name: &str) -> Result<(), DriverError> {
        let phase = |observed: &Observed| observed.pods.get(name).map(|pod| pod.phase.clone());
        let is_settled =
            |observed: &Observed| (!matches!(phase(observed), Some(Phase::Pending(_)))).then_some(());
        let _ = timeout(START_TIMEOUT, self.until(is_settled)).await;
        let problem = match self.look(phase) {
            Some(Phase::Pending(reason)) => {
                format!("did not start within {} s: {reason}", START_TIMEOUT.as_secs())
            }
            Some(Phase::Stuck(reason)) if reason.contains("ImagePull") => format!(
                "cannot pull its image; check that the cluster's machines reach {} and have the file from `onward kubernetes \
                 manifest --containerd`: {reason}",
                self.cluster().registry
            ),
            Some(Phase::Stuck(reason)) => format!("cannot start: {reason}"),
            _ => return Ok(()),
        };
        let events = self.events(name).await;
        Err(DriverError::Pod(format!("pod {name} {problem}{events}")))
    }

    /// The last warnings about a pod, as the end of an error. Only they tell why a volume or a network is not ready.
    async fn events(&self, name: &str) -> String {
        let selector = format!("involvedObject.name={name},type=Warning");
        let request = self
            .client()
            .request(Method::GET, EVENTS)
            .query(&[("fieldSelector", selector)]);
        let list: Value = match client::json(request).await {
            Ok(list) => list,
            Err(error) if error.is(StatusCode::FORBIDDEN) => {
                return "; to see the pod's events here, apply `onward kubernetes manifest` again".to_owned();
            }
            Err(error) => return format!("; cannot read its events: {error}"),
        };
        // The list is sorted by name, which ends with the time of the first occurrence.
        let events = list["items"]
            .as_array()
            .into_iter()
            .flatten()
            .rev()
            .take(EVENTS_MAX);
        let quoted = |event: &Value| {
            let text = |field: &str| event[field].as_str().unwrap_or_default();
            format!(
                "; event {}: {:.EVENT_CHARS_MAX$}",
                text("reason"),
                text("message")
            )
        };
        events.map(quoted).collect()
    }

    /// Creates the objects of a pod, and returns the configuration of its image once the watch shows the pod.
    pub(super) async fn create(&self, request: Request<'_>) -> Result<ImageConfig, DriverError> {
        let Request {
            name,
            instance,
            app,
            order,
            ..
        } = request;
        let (client, cluster) = (self.client(), self.cluster());
        let image = self.0.config.images.find(app, &order.image).await;
        let image = image.map_err(|error| DriverError::Pod(format!("cannot read the image: {error}")))?;
        let config = serde_json::from_slice::<OciConfig>(&image.config)
            .map_err(|error| DriverError::Pod(format!("invalid image configuration: {error}")))?
            .config
            .unwrap_or_default();
        let mut variables = order.variables((app, request.release), request.env, &config);
        if !order.container.volumes.is_empty() {
            self.ensure_claim(app, order.pod.has_data).await?;
            variables.insert("DATA_DIR".to_owned(), DATA_DIR.to_owned());
            onward_runner_host::environment::expand_data_dir(&mut variables, DATA_DIR);
        }
        let template = Template {
            cluster,
            name,
            app,
            order,
            image: &image.reference,
            config: &config,
            variables,
        };
        let mut notes = Notes {
            instance: instance.cloned(),
            port: order.port(&config),
            node_port: None,
            is_single: order.pod.is_single,
            check: declared::health_check(&config).filter(|_| order.heeds(Instruction::Healthcheck)),
        };

        let _creating = self.0.creating.read().await;
        client
            .apply(
                POLICIES,
                &objects::policy(cluster, &order.pod.team, &self.0.config.nodes.get()),
            )
            .await?;
        let secret = client.apply(SECRETS, &template.secret(&image.password)).await?;
        if cluster.uses_node_ports && order.pod.is_web {
            let service = client.apply(SERVICES, &template.service(&secret)).await?;
            notes.node_port = u16::deserialize(&service["spec"]["ports"][0]["nodePort"]).ok();
        }
        admission::create_pod(
            client,
            template.pod(&secret, &notes),
            config.user.as_deref().unwrap_or_default(),
        )
        .await?;
        let is_seen = |observed: &Observed| {
            let has_ended = instance.is_some_and(|id| observed.instances.contains_key(id));
            (has_ended || observed.pods.contains_key(name)).then_some(())
        };
        let seen = timeout(WATCH_TIMEOUT, self.until(is_seen)).await;
        seen.map_err(|_| {
            DriverError::Pod(format!(
                "pod {name} was created, but the API server does not report it"
            ))
        })?;
        Ok(config)
    }

    async fn ensure_claim(&self, app: &Name, has_data: bool) -> Result<(), DriverError> {
        let name = objects::claim_name(self.cluster(), app);
        if self.client().get(CLAIMS, &name).await?.is_some() {
            return Ok(());
        }
        if has_data {
            return Err(DriverError::Pod(format!(
                "the app's data was not found: PersistentVolumeClaim {name} was deleted; restore it, or start without the data \
                 using `onward app start {app} --without-data`"
            )));
        }
        Ok(self
            .client()
            .create(CLAIMS, &objects::claim(self.cluster(), app))
            .await?)
    }

    /// Deletes a pod and waits until it is gone. A pod on an unreachable machine remains, and is never deleted by force.
    pub(super) async fn delete(&self, name: &str, grace: Duration) -> Result<(), DriverError> {
        let client = self.client();
        // A grace period of 0 would remove the object without waiting for the container.
        let grace_s = (grace.as_millis().div_ceil(1000) as u64).max(1);
        let deadline = Instant::now() + grace + STOP_MARGIN;
        let mut pod = client.delete(PODS, name, Some(grace_s)).await?;
        while pod.is_some() && Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
            pod = client.get(PODS, name).await?;
        }
        if pod.is_some_and(|pod| Pod::read(&pod).notes.is_single) {
            return Err(DriverError::Pod(format!(
                "pod {name} of a single-instance process is still terminating, so its replacement cannot start; if its \
                 machine is switched off, run `kubectl delete pod {name} --force`"
            )));
        }
        client.delete(SECRETS, name, None).await?;
        Ok(())
    }

    pub(super) async fn stop_instance(&self, id: &InstanceId, grace: Duration) -> Result<(), DriverError> {
        let name = self.pod_name(id);
        self.delete(&name, grace).await?;
        let has_ended = |observed: &Observed| {
            let instance = observed.instances.get(id);
            instance
                .map_or(!observed.pods.contains_key(&name), |it| it.ended.is_some())
                .then_some(())
        };
        let _ = timeout(WATCH_TIMEOUT, self.until(has_ended)).await;
        Ok(())
    }
}
