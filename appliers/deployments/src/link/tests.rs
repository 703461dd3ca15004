//! The link on a log in memory, without a runner.

use super::*;
use crate::testing::{Bed, spec};
use onward_runner::StepId;
use onward_statemachine::deployments::instances::{self, Step};

#[tokio::test]
async fn a_step_is_assigned_to_one_node_which_can_report_it_once() {
    let bed = Bed::new();
    let assignments = Arc::new(crate::snapshot::Snapshots::new(bed.reader()));
    let [own, other] = [1, 2].map(|node| {
        ReplicaLink::new(
            NodeId(node),
            &bed.context(),
            assignments.clone(),
            batches::start(&bed.context()),
            bed.files(),
        )
    });
    let app = Name("web".into());
    bed.declare("web", spec(&bed.repository())).await;
    let rollout = bed.deploy("web").await;
    let before = own.assignment();
    assert!(before.apps.is_empty());
    let assign = instances::Command::Assign {
        app: app.clone(),
        rollout,
        node: NodeId(1),
        instead_of: None,
    };
    bed.propose(Command::Instances(assign)).await;
    own.changed(before.revision).await;
    let assigned = own.assignment();
    assert!(other.assignment().apps.is_empty());
    assert!(other.assignment().catalog.contains_key(&app));

    let attempt = assigned.apps[&app].step.as_ref().unwrap().rollout.attempt;
    let report = Report::StepFailed {
        step: StepId {
            app,
            rollout,
            step: Step::Fetching,
            attempt,
        },
        reason: "no such branch".into(),
        permanent: true,
    };
    assert!(matches!(
        other.report(report.clone()).await,
        Ok(Receipt::Refused(_))
    ));
    assert_eq!(own.confirmed_assignment().await.unwrap(), assigned);
    assert_eq!(own.report(report.clone()).await, Ok(Receipt::Accepted));
    assert!(own.assignment().apps.is_empty());
    assert!(matches!(own.report(report).await, Ok(Receipt::Refused(_))));
}
