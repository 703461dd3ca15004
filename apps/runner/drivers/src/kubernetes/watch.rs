//! Keeps the observed pods up to date, and notices when instances start and end.

use super::client::{self, ApiError, PODS};
use super::pod::{self, Phase, Pod};
use super::{ENDED, Instance, KubernetesDriver, Observed, POD_DELETED};
use crate::{InstanceId, local};
use onward_runner_host::files::write_durably;
use onward_runner_host::instance::instances_in;
use onward_runner_host::logs::with_output;
use reqwest::Method;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::io::AsyncBufReadExt;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The server ends each watch after this time. A watch that lasts much longer has lost its connection.
const WATCH_TIME: Duration = Duration::from_secs(20);
/// How long the last output of an instance may take.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(10);

fn version_of(object: &Value) -> Option<String> {
    object["metadata"]["resourceVersion"].as_str().map(str::to_owned)
}

impl KubernetesDriver {
    /// Waits for the first list of pods. Until then, a running instance would appear to be missing.
    pub(super) async fn adopt(&self) {
        while let Err(error) = self.list().await {
            self.pause_after(&error).await;
        }
        for id in instances_in(&self.0.config.directory) {
            if !self.look(|observed| observed.instances.contains_key(&id)) {
                self.publish_end(&id, POD_DELETED.to_owned());
            }
        }
    }

    /// Never returns.
    pub(super) async fn watch(&self) {
        loop {
            let result = match self.look(|observed| observed.version.clone()) {
                Some(version) => self.watch_from(&version).await,
                None => self.list().await,
            };
            if let Err(error) = result {
                self.0.observed.send_modify(|observed| observed.version = None);
                self.pause_after(&error).await;
            }
        }
    }

    async fn pause_after(&self, error: &ApiError) {
        self.0.error.set(Some(error.to_string()));
        tokio::time::sleep(RETRY_DELAY).await;
    }

    /// A pod that someone copied has the annotation of an instance, but is not that instance.
    fn read_pod(&self, object: &Value) -> Pod {
        let mut pod = Pod::read(object);
        pod.notes.instance.take_if(|id| self.pod_name(id) != pod.name);
        pod
    }

    fn pods_request(&self) -> reqwest::RequestBuilder {
        let request = self.client().request(Method::GET, PODS);
        request.query(&[("labelSelector", self.cluster().selector())])
    }

    async fn list(&self) -> Result<(), ApiError> {
        let list: Value = client::json(self.pods_request()).await?;
        let version = version_of(&list)
            .ok_or_else(|| ApiError::Unreachable("the response is not a list of pods".to_owned()))?;
        let pods = list["items"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|pod| self.read_pod(pod));
        let pods = BTreeMap::from_iter(pods.map(|pod| (pod.name.clone(), pod)));
        self.0.observed.send_modify(|observed| {
            for (name, pod) in std::mem::take(&mut observed.pods) {
                if !pods.contains_key(&name) {
                    self.remove(observed, pod);
                }
            }
            pods.into_values().for_each(|pod| self.update(observed, pod));
            observed.version = Some(version);
        });
        self.0.error.set(None);
        Ok(())
    }

    async fn watch_from(&self, version: &str) -> Result<(), ApiError> {
        let request = self
            .pods_request()
            .query(&[
                ("watch", "true"),
                ("allowWatchBookmarks", "true"),
                ("resourceVersion", version),
            ])
            .query(&[("timeoutSeconds", WATCH_TIME.as_secs())]);
        let mut lines = client::stream(request.timeout(2 * WATCH_TIME)).await?.lines();
        while let Some(line) = lines
            .next_line()
            .await
            .map_err(|error| ApiError::Unreachable(error.to_string()))?
        {
            let event: Value = serde_json::from_str(&line).unwrap_or_default();
            let object = &event["object"];
            // An error, such as an expired version, has no version and so causes a new list.
            let version = version_of(object);
            let is_error = version.is_none();
            self.0.observed.send_modify(|observed| {
                match event["type"].as_str() {
                    Some("ADDED" | "MODIFIED") => self.update(observed, self.read_pod(object)),
                    Some("DELETED") => self.remove(observed, self.read_pod(object)),
                    _ => {}
                }
                observed.version = version;
            });
            if is_error {
                break;
            }
        }
        // A server that shuts down ends each watch immediately.
        tokio::time::sleep(RETRY_DELAY / 10).await;
        Ok(())
    }

    fn update(&self, observed: &mut Observed, pod: Pod) {
        match (&pod.notes.instance, &pod.phase) {
            (Some(id), Phase::Running { address, port }) => {
                let instance = self.instance(observed, id);
                if instance.handle.is_none() && instance.ended.is_none() {
                    instance.handle = Some(pod::handle(id, address, *port));
                    self.0.tracker.started(id);
                }
            }
            (Some(id), Phase::Ended(how)) => {
                self.instance(observed, id)
                    .ending
                    .get_or_insert_with(|| how.clone());
            }
            _ => {}
        }
        observed.pods.insert(pod.name.clone(), pod);
    }

    fn remove(&self, observed: &mut Observed, mut pod: Pod) {
        let name = pod.name.clone();
        // An instance that has exited may have been forgotten already.
        if !matches!(
            observed.pods.get(&name),
            Some(Pod {
                phase: Phase::Ended(_),
                ..
            })
        ) {
            pod.phase = Phase::Ended(POD_DELETED.to_owned());
            self.update(observed, pod);
        }
        observed.pods.remove(&name);
        self.0.sweep_due.notify_one();
    }

    /// Starts to supervise an instance that is new.
    fn instance<'a>(&self, observed: &'a mut Observed, id: &InstanceId) -> &'a mut Instance {
        observed.instances.entry(id.clone()).or_insert_with(|| {
            if let Err(error) =
                onward_runner_host::logs::append(&local::log_file(&self.0.config.directory, id), "")
            {
                tracing::warn!(instance = %id, %error, "cannot create the log of a pod");
            }
            self.spawn(self.clone().supervise(id.clone()));
            Instance::default()
        })
    }

    /// Copies the output of an instance, and publishes its end.
    async fn supervise(self, id: InstanceId) {
        let copied = tokio::sync::Notify::new();
        let copy = async {
            self.copy_output(&id).await;
            copied.notify_one();
        };
        let end = async {
            let ending = |observed: &Observed| match observed.instances.get(&id) {
                Some(instance) => instance.ending.clone().map(Some),
                None => Some(None),
            };
            let Some(mut reason) = self.until(ending).await else {
                return;
            };
            // A deleted pod may run for its whole grace period, but must stop getting requests now.
            if reason != POD_DELETED {
                let _ = tokio::time::timeout(OUTPUT_TIMEOUT, copied.notified()).await;
                reason = with_output(&reason, &local::log_file(&self.0.config.directory, &id));
            }
            self.publish_end(&id, reason);
        };
        tokio::join!(copy, end);
    }

    fn publish_end(&self, id: &InstanceId, reason: String) {
        if let Err(error) = write_durably(&self.home(id).join(ENDED), reason.as_bytes()) {
            tracing::warn!(instance = %id, %error, "cannot record why a pod ended");
        }
        self.0
            .observed
            .send_modify(|observed| observed.instances.entry(id.clone()).or_default().ended = Some(reason));
        // Even an instance that was never seen running has an exit.
        self.0.tracker.started(id);
        self.0.tracker.exited(id);
    }
}
