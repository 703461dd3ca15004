//! Apps: declarations, releases, builds, rollouts and logs.

pub(crate) mod addons;
pub(crate) mod app;
pub(crate) mod backup_files;
pub(crate) mod backups;
pub(crate) mod compose;
mod create;
mod data;
pub(crate) mod declare;
pub(crate) mod deploy;
mod deploy_table;
pub(crate) mod domain;
pub(crate) mod env;
pub(crate) mod exec;
mod follow;
pub(crate) mod git_shell;
pub(crate) mod https;
mod image;
mod init;
pub(crate) mod job;
pub(crate) mod kubernetes;
pub(crate) mod logs;
mod maintenance;
pub(crate) mod node;
pub(crate) mod operation;
mod plan;
pub(crate) mod proxy;
mod reason;
mod replica;
mod single_file;
mod source_manifest;
mod tables;
mod tasks;
pub(crate) mod top;
pub(crate) mod trash;
mod upload;
mod volumes;

pub(crate) use declare::without_repeated_source;
pub(crate) use follow::{Wait, deploy_all};

use crate::shell::{Result, Session};
use futures::{StreamExt, TryStreamExt, stream};

/// The rows that `read` returns for each app, in order. Several apps are read concurrently.
pub(crate) async fn for_each_app<A, R>(
    apps: &[A],
    read: impl AsyncFn(&A) -> Result<Vec<R>>,
) -> Result<Vec<R>> {
    stream::iter(apps)
        .map(|app| read(app))
        .buffered(16)
        .try_concat()
        .await
}

async fn is_below_level_13(session: &Session<'_>) -> bool {
    let status = session.client.cluster().await;
    status.is_ok_and(|it| it.value.feature_level < 13)
}
