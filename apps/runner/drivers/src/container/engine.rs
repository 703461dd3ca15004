//! The container engine of this machine: Docker, or Podman, which has the same API.

use bollard::errors::Error;
use bollard::models::{ContainerInspectResponse, ContainerSummary};
use bollard::query_parameters::{InspectContainerOptions, ListContainersOptionsBuilder};
use bollard::{API_DEFAULT_VERSION, Docker};
use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The default sockets of engines, tried after the setting and `DOCKER_HOST`.
const SOCKETS: [&str; 2] = ["/var/run/docker.sock", "/run/podman/podman.sock"];
/// How long an engine may take to begin an answer, unless its work takes longer.
const ANSWER: Duration = Duration::from_secs(20);

/// Why a request to the engine failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum EngineError {
    #[error(
        "no container runtime found on this node; install Docker or Podman, or set `docker_host` in \
         `[apps]` to the runtime's socket"
    )]
    Missing,
    #[error("the container runtime at {host} is not responding: {reason}")]
    Silent { host: String, reason: String },
    #[error("{what}: {reason}")]
    Refused {
        what: String,
        reason: String,
        /// The HTTP status.
        status: u16,
    },
}

impl EngineError {
    /// The error message, without the request.
    pub fn reason(self) -> String {
        match self {
            EngineError::Refused { reason, .. } => reason,
            other => other.to_string(),
        }
    }

    /// Whether the named object does not exist.
    pub fn is_missing(&self) -> bool {
        matches!(self, EngineError::Refused { status: 404, .. })
    }

    /// Whether the object exists, or the action was done, already.
    pub fn is_conflict(&self) -> bool {
        matches!(
            self,
            EngineError::Refused {
                status: 304 | 409,
                ..
            }
        )
    }
}

/// Connects to the engine when it is first needed.
#[derive(Clone, Debug)]
pub struct Engine {
    /// `unix://PATH` or `tcp://HOST:PORT`; `None` to detect the engine.
    host: Option<String>,
    /// Whether no engine is used, even if the machine has one.
    unwanted: bool,
    connected: Arc<Mutex<Option<(String, Docker)>>>,
}

impl Engine {
    pub fn new(host: Option<String>) -> Self {
        Engine {
            host,
            unwanted: false,
            connected: Arc::default(),
        }
    }

    /// No engine, also where the machine has one.
    pub fn none() -> Self {
        Engine {
            unwanted: true,
            ..Engine::new(None)
        }
    }

    /// The engine's address, if there is an engine.
    pub fn host(&self) -> Option<String> {
        if self.unwanted {
            return None;
        }
        let set = self.host.clone();
        let named = || std::env::var("DOCKER_HOST").ok().filter(|host| !host.is_empty());
        let found = || SOCKETS.into_iter().find(|socket| Path::new(socket).exists());
        set.or_else(named)
            .or_else(|| found().map(|socket| format!("unix://{socket}")))
    }

    /// Whether there is an engine: a configured Unix socket counts only if it exists.
    pub fn is_present(&self) -> bool {
        self.host().is_some_and(|host| {
            let socket = host.strip_prefix("unix://");
            socket.is_none_or(|socket| Path::new(socket).exists())
        })
    }

    /// The connection, at a version of the protocol that both know.
    async fn connect(&self) -> Result<(String, Docker), EngineError> {
        let mut connected = self.connected.lock().await;
        if let Some(connected) = &*connected {
            return Ok(connected.clone());
        }
        let host = self.host().ok_or(EngineError::Missing)?;
        let silent = |error: Error| EngineError::Silent {
            host: host.clone(),
            reason: error.to_string(),
        };
        let docker = match host.strip_prefix("unix://") {
            Some(socket) => Docker::connect_with_unix(socket, ANSWER.as_secs(), API_DEFAULT_VERSION),
            None => Docker::connect_with_host(&host),
        };
        let docker = docker.map_err(silent)?.with_timeout(ANSWER);
        let docker = docker.negotiate_version().await.map_err(silent)?;
        *connected = Some((host.clone(), docker.clone()));
        Ok((host, docker))
    }

    pub async fn is_podman(&self) -> Result<bool, EngineError> {
        let version = self
            .ask("cannot get the container runtime version", async |docker| {
                docker.version().await
            })
            .await?;
        Ok(version
            .components
            .iter()
            .flatten()
            .any(|part| part.name.contains("Podman")))
    }

    /// The containers with a label, `NAME` or `NAME=VALUE`, whether they run or not.
    pub async fn labelled(&self, label: &str) -> Result<Vec<ContainerSummary>, EngineError> {
        let filters = HashMap::from([("label", vec![label])]);
        let options = ListContainersOptionsBuilder::default()
            .all(true)
            .filters(&filters)
            .build();
        self.ask("cannot list containers", async |docker| {
            docker.list_containers(Some(options)).await
        })
        .await
    }

    /// A container, if it is there.
    pub async fn container(&self, name: &str) -> Result<Option<ContainerInspectResponse>, EngineError> {
        let give_up = tokio::time::Instant::now() + ANSWER;
        loop {
            let found = self.ask(format!("cannot inspect container {name}"), async |docker| {
                docker
                    .inspect_container(name, None::<InspectContainerOptions>)
                    .await
            });
            match found.await {
                Ok(found) => return Ok(Some(found)),
                Err(error) if error.is_missing() => return Ok(None),
                // While Podman 4 cleans up after one, that is in a state which Docker does not have.
                Err(EngineError::Silent { reason, .. })
                    if reason.contains("unknown variant") && tokio::time::Instant::now() < give_up =>
                {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Asks the engine for something that `what` names in an error.
    pub async fn ask<T>(
        &self,
        what: impl Into<String>,
        ask: impl AsyncFnOnce(Docker) -> Result<T, Error>,
    ) -> Result<T, EngineError> {
        self.ask_within(ANSWER, what, ask).await
    }

    /// The same for work that may take longer before the answer begins.
    pub async fn ask_within<T>(
        &self,
        time: Duration,
        what: impl Into<String>,
        ask: impl AsyncFnOnce(Docker) -> Result<T, Error>,
    ) -> Result<T, EngineError> {
        let (host, docker) = self.connect().await?;
        let answer = ask(docker.with_timeout(time)).await;
        answer.map_err(|error| match error {
            Error::DockerResponseServerError { status_code, message } => EngineError::Refused {
                what: what.into(),
                reason: message,
                status: status_code,
            },
            Error::DockerStreamError { error } => EngineError::Refused {
                what: what.into(),
                reason: error,
                status: 500,
            },
            error => EngineError::Silent {
                host,
                reason: error.to_string(),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configured_socket_must_exist() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("docker.sock");
        let engine = Engine::new(Some(format!("unix://{}", socket.display())));
        assert!(!engine.is_present());
        let _listener = std::os::unix::net::UnixListener::bind(socket).unwrap();
        assert!(engine.is_present());
    }
}
