//! What the loop reads from the log.

use super::*;
use crate::testing::{Bed, spec};
use onward_statemachine::deployments::apps::{Forge, Source};
use onward_statemachine::system;

#[tokio::test]
async fn a_commit_is_not_reported_to_a_repository_that_it_did_not_come_from() {
    let bed = Bed::new();
    let level = system::FEATURE_LEVEL_MAX;
    bed.propose(Command::System(system::Command::RaiseFeatureLevel { level }))
        .await;
    let repository = bed.repository();
    repository.commit(&[("a", "1")]);
    let mut declared = spec(&repository);
    declared.build = Some("false".to_owned());
    bed.declare("shop", declared.clone()).await;
    let node = bed.start().await;
    let rollout = bed.deploy("shop").await;
    bed.until_step("shop", rollout, instances::Step::Failed).await;
    bed.crash(node).await;
    assert!(bed.rollout("shop", rollout).commit.is_some());

    declared.source = Source::Repository {
        url: "https://git.test/other/repository".to_owned(),
        reference: "main".to_owned(),
    };
    declared.delivery.push.report = Some(Forge::Gitea);
    bed.declare("shop", declared).await;
    let shop = Name("shop".into());
    let statuses = bed.read(|view| read_statuses(view, &shop, &apps::get(view, &shop)?.unwrap()));
    assert!(statuses.is_empty());
}
