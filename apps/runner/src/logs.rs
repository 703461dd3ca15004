//! Reads the logs of instances, builds, jobs and requests on this node.

use crate::jobs::output_of;
use crate::succession::Succession;
use futures::StreamExt;
use onward_node::{BoxFuture, Logs, Output, Piece, Start};
use onward_runner_builds::Builds;
use onward_runner_drivers::{InstanceId, Registry};
use onward_runner_host::logs::read_piece;
use onward_statemachine::deployments::apps::Name;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The directory of the request logs, below the runner's directory.
pub(crate) const REQUESTS: &str = "requests";
pub(crate) const BUILDS: &str = "builds";
pub(crate) const JOBS: &str = "jobs";
/// Contains the directory of each hosted runner, named after its node.
pub const HOSTED_RUNNERS: &str = "kubernetes";

/// Where the ingress logs the requests of an app.
pub fn request_log(directory: &Path, app: &Name) -> PathBuf {
    directory.join(REQUESTS).join(format!("{app}.log"))
}

pub(crate) struct LocalLogs {
    pub(crate) drivers: Arc<Registry>,
    pub(crate) builds: Arc<Builds>,
    pub(crate) directory: PathBuf,
    pub(crate) succession: Arc<Succession>,
}

impl Logs for LocalLogs {
    fn read(&self, output: Output, start: Start) -> BoxFuture<'_, Option<Piece>> {
        Box::pin(async move {
            match output {
                Output::Instance {
                    app,
                    release,
                    ordinal,
                    created,
                } => {
                    let id = InstanceId {
                        app,
                        release,
                        ordinal,
                        created,
                    };
                    self.drivers.logs(&id, start).await.next().await
                }
                Output::Requests(app) => {
                    self.succession.settle().await.ok()?;
                    read_piece(request_log(&self.directory, &app), start).await
                }
                Output::Build { app, inputs } => read_piece(self.builds.log_file(&app, &inputs), start).await,
                Output::Run { app, number, created } => {
                    read_piece(output_of(&self.directory, &app, number, created), start).await
                }
            }
        })
    }
}
