//! Jobs, for clients.

use crate::endpoints::{JOB_LIST, JOB_RUN, RUN_GET, RUN_LIST};
use crate::transport::{Answer, Client, List, Paging};
use crate::wire::jobs::{Jobs, Run, Started};

/// Jobs.
impl Client {
    /// Lists the jobs of the release of an app that serves.
    pub async fn job_list(&self, app: &str) -> Answer<Jobs> {
        self.read(JOB_LIST.with(&[&app])?).await
    }

    /// Runs a job now.
    pub async fn job_run(&self, app: &str, job: &str) -> Answer<Started> {
        self.call(JOB_RUN.with(&[&app, &job])?).await
    }

    /// Lists the runs of the jobs of an app, newest first.
    pub async fn run_list(&self, app: &str, page: Paging) -> List<Run> {
        self.read(RUN_LIST.with(&[&app])?.page(page)).await
    }

    /// Reads a run of a job.
    pub async fn run_get(&self, app: &str, run: u64) -> Answer<Run> {
        self.read(RUN_GET.with(&[&app, &run])?).await
    }
}
