//! Jobs, for clients.

use crate::endpoints::{
    JOB_CANCEL, JOB_ENQUEUE, JOB_LIST, JOB_RETRY, JOB_RUN, RUN_GET, RUN_LIST, TASK_GET, TASK_LIST,
};
use crate::transport::{Answer, Client, List, Paging};
use crate::wire::jobs::{CancelTasks, Enqueue, Enqueued, Jobs, RetryTasks, Run, Started, Task, TaskCount};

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

    /// Adds a task to a job's queue.
    pub async fn job_enqueue(&self, app: &str, job: &str, args: Vec<String>) -> Answer<Enqueued> {
        self.call(JOB_ENQUEUE.with(&[&app, &job])?.json(&Enqueue { args }))
            .await
    }

    /// Queues a failed task of a job again, or all of them.
    pub async fn job_retry(&self, app: &str, job: &str, task: Option<u64>) -> Answer<TaskCount> {
        self.call(JOB_RETRY.with(&[&app, &job])?.json(&RetryTasks { task }))
            .await
    }

    /// Removes tasks from a job's queue.
    pub async fn job_cancel(&self, app: &str, job: &str, which: &CancelTasks) -> Answer<TaskCount> {
        self.call(JOB_CANCEL.with(&[&app, &job])?.json(which)).await
    }

    /// Lists the tasks of an app, newest first.
    pub async fn task_list(
        &self,
        app: &str,
        job: Option<&str>,
        state: Option<&str>,
        page: Paging,
    ) -> List<Task> {
        self.read(
            TASK_LIST
                .with(&[&app])?
                .maybe("job", job)
                .maybe("state", state)
                .page(page),
        )
        .await
    }

    /// Reads a task.
    pub async fn task_get(&self, app: &str, task: u64) -> Answer<Task> {
        self.read(TASK_GET.with(&[&app, &task])?).await
    }

    /// Reads a run of a job.
    pub async fn run_get(&self, app: &str, run: u64) -> Answer<Run> {
        self.read(RUN_GET.with(&[&app, &run])?).await
    }
}
