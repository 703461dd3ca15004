//! The plan, case by case.

use super::plan::{Action, Observed, plan};
use crate::tests::{NOW, app, assignment, id, name, step};
use crate::{AssignedApp, Assignment, InstanceRecord, StepId};
use onward_runner_drivers::{Handle, Status};
use onward_statemachine::deployments::builds;
use onward_statemachine::deployments::instances::{Process, RolloutNumber, State, Step};
use onward_statemachine::deployments::nodes::Offer;

fn observed() -> Observed {
    Observed {
        now: NOW,
        ..Observed::default()
    }
}

fn planned(app: AssignedApp, observed: &Observed) -> Vec<Action> {
    plan(&assignment(app), observed).actions
}

#[test]
fn what_runs_is_left_alone_until_it_drains() {
    assert_eq!(planned(app(State::Active), &observed()), []);
    assert_eq!(
        planned(app(State::Draining), &observed()),
        [Action::Drain { id: id(1) }]
    );
}

#[test]
fn a_step_waits_for_its_backoff() {
    let mut app = AssignedApp {
        step: Some(step(Step::Starting)),
        ..app(State::Starting)
    };
    let work = Action::RunStep(StepId {
        app: name(),
        rollout: RolloutNumber(7),
        step: Step::Starting,
        attempt: 3,
    });
    assert_eq!(planned(app.clone(), &observed()), [work]);
    app.step.as_mut().unwrap().rollout.next_attempt_at = NOW.plus(5);
    let later = plan(&assignment(app), &observed());
    assert_eq!((later.actions, later.wake_at), (vec![], Some(NOW.plus(5))));
}

#[test]
fn an_offer_is_reported_when_it_changes() {
    let offer = |containers| Offer {
        containers,
        processes: true,
        memory_mib: 1_000,
    };
    let recorded = |containers| Assignment {
        offer: Some(offer(containers)),
        ..Assignment::default()
    };
    let observed = Observed {
        offer: Some(offer(true)),
        ..observed()
    };
    assert_eq!(
        plan(&recorded(false), &observed).actions,
        [Action::ReportOffer {
            offer: offer(true),
            capacity: None
        }]
    );
    assert_eq!(plan(&recorded(true), &observed).actions, []);
}

#[test]
fn an_abandoned_build_is_ended() {
    let build = builds::Number(3);
    let app = AssignedApp {
        abandoned_build: Some((build, 2)),
        ..app(State::Active)
    };
    assert_eq!(
        planned(app, &observed()),
        [Action::EndBuild {
            app: name(),
            build,
            attempt: 2
        }]
    );
}

#[test]
fn what_crashed_is_reported() {
    let exited = Observed {
        statuses: [(
            id(1),
            Status::Exited {
                reason: "it exited with status 1".into(),
            },
        )]
        .into(),
        ..observed()
    };
    let report = Action::Reap {
        id: id(1),
        reason: "it exited with status 1".into(),
    };
    assert_eq!(planned(app(State::Active), &exited), [report]);
    assert_eq!(plan(&Assignment::default(), &exited).actions, []);
    let absent = Observed {
        statuses: [(id(1), Status::Absent)].into(),
        ..observed()
    };
    assert!(matches!(
        planned(app(State::Active), &absent)[..],
        [Action::Reap { .. }]
    ));
}

#[test]
fn what_the_log_does_not_have_is_ended() {
    let running = || {
        Status::Running(Handle::from_stored(
            id(1),
            Process {
                address: "127.0.0.1".into(),
                port: 1,
                pid: 1,
                start_ticks: 1,
            },
        ))
    };
    let exited = || Status::Exited {
        reason: String::new(),
    };
    let remove = |ordinal, forget| Action::Remove {
        id: id(ordinal),
        forget,
    };
    let found = vec![
        (id(1), InstanceRecord::Live, running()),
        (id(2), InstanceRecord::Ended, running()),
        (id(3), InstanceRecord::Ended, exited()),
        (id(4), InstanceRecord::Unknown, running()),
        (id(5), InstanceRecord::Unknown, exited()),
    ];
    let observed = Observed { found, ..observed() };
    assert_eq!(
        planned(app(State::Active), &observed),
        [remove(2, false), remove(4, true), remove(5, true)]
    );
}
