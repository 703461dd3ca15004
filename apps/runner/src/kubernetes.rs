//! What a runner needs to run the apps of a Kubernetes cluster, on behalf of which it never builds.

use crate::Call;
use onward_runner_builds::Exchange;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::agents::kubernetes::KubernetesCluster;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::files::Digest;
use std::sync::Arc;

pub struct Kubernetes {
    pub cluster: KubernetesCluster,
    pub registry: Arc<dyn ImageRegistry>,
    /// The exchange of the server that hosts the runner.
    pub exchange: Exchange,
}

/// The registry from which pods pull their images.
pub trait ImageRegistry: Send + Sync + 'static {
    /// Copies the image of a build from one of these nodes unless the registry has it, and returns the digest of its manifest.
    fn publish<'a>(&'a self, app: &'a Name, build: &'a str, built_on: &'a [NodeId]) -> Call<'a, Digest>;
}
