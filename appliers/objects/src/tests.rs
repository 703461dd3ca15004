use crate::{LostTransactions, Packs};
use onward_node::ReadError;
use onward_node::testing::{Alone, SingleNode};
use onward_statemachine::objects::{self, Oid, Storage, Tid};
use onward_statemachine::{Command, NodeId};
use std::sync::Arc;

/// A node with the first storage.
fn node() -> Arc<SingleNode> {
    let node = SingleNode::newest();
    node.accept(Command::Objects(objects::Command::OpenStorage {
        name: "1".into(),
    }));
    node
}

#[tokio::test]
async fn a_pack_leaves_the_current_revision() {
    let (node, storage) = (node(), Storage(0));
    let commit = r#"{"Objects": {"Commit": {"metadata": {"user": "", "description": "", "extension": ""},
        "checks": [], "writes": [{"oid": "1", "read": "READ", "content": {"Bytes": "x"}}]}}}"#;
    let mut last = Tid::NONE;
    for _ in 0..3 {
        node.accept_json(&commit.replace("READ", &last.to_string()));
        (last, _) = node
            .read(|view| objects::newest(view, storage, Oid(1), Tid::MAX))
            .unwrap();
    }
    node.accept(Command::Objects(objects::Command::Pack { storage, until: last }));
    let dir = tempfile::tempdir().unwrap();
    let (files, _) =
        onward_appliers_files::open(&Default::default(), dir.path(), &node.context(), Arc::new(Alone))
            .unwrap();
    node.run_once(&mut Packs::new(files)).await.unwrap();
    let left = node.read(|view| objects::revisions(view, storage, None, 10));
    assert_eq!(left.iter().map(|(_, tid, _)| *tid).collect::<Vec<_>>(), [last]);
    assert!(
        node.read(|view| objects::about(view, storage))
            .unwrap()
            .pack
            .is_none()
    );
}

#[tokio::test]
async fn the_transaction_of_a_node_that_is_no_member_is_aborted() {
    let node = node();
    let vote = r#"{"Objects": {"Vote": {"storage": 0, "owner": NODE, "pieces": [{"data": 0, "bytes": "x"}],
        "ballot": {"metadata": {"user": "", "description": "", "extension": ""}, "blobs": [],
        "ops": [{"Store": {"oid": "NODE", "read": "0", "data": 0}}]}}}}"#;
    for owner in ["1", "2"] {
        node.accept_json(&vote.replace("NODE", owner));
    }
    let open = || [1, 2].map(|owner| node.read(|view| objects::owned(view, NodeId(owner))).len());
    node.fail_barriers(Some(ReadError::NoLeader));
    node.run_once(&mut LostTransactions).await.unwrap();
    assert_eq!(open(), [1, 1], "a leader without a quorum aborts nothing");
    node.fail_barriers(None);
    node.run_once(&mut LostTransactions).await.unwrap();
    assert_eq!(open(), [1, 0]);
}
