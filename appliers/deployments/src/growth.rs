//! The pass after a change reads as many rows in a large site as in a small one.

use crate::config::Apps;
use crate::post_deploy::PostDeploy;
use crate::pushes::Pushes;
use crate::scheduler::{LostAfter, Scheduler};
use crate::snapshot::Snapshots;
use onward_node::Live;
use onward_node::testing::SingleNode;
use onward_runner_git::Git;
use std::sync::Arc;
use std::time::Duration;

#[tokio::test]
async fn the_scheduler() {
    SingleNode::assert_incremental(|node| {
        Scheduler::new(
            node.clone(),
            Arc::new(Snapshots::new(node.clone())),
            LostAfter::new(Duration::from_secs(15)),
            Live::new(Apps::default()),
            Live::default(),
        )
    })
    .await;
}

#[tokio::test]
async fn pushes() {
    let directory = tempfile::tempdir().expect("a directory");
    let git = Arc::new(Git::new(directory.path().to_owned()));
    SingleNode::assert_incremental(|node| Pushes::new(git.clone(), node.clone(), node.clone())).await;
}

#[tokio::test]
async fn the_post_deploy_hook() {
    SingleNode::assert_incremental(|_| {
        PostDeploy::new(Live::new(Apps {
            post_deploy_hook: Some("notify".to_owned()),
            ..Apps::default()
        }))
    })
    .await;
}
