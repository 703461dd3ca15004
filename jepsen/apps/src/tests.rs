use crate::checks::Check;
use crate::checks::known::KnownFault;
use crate::plan::Plan;
use crate::run::{run, shrink};
use clap::ValueEnum;
use std::collections::BTreeSet;

fn known() -> BTreeSet<KnownFault> {
    KnownFault::value_variants().iter().copied().collect()
}

fn assert_passes(name: &str, plan: &Plan) {
    if let Some(violation) = run(plan, &known(), false).violation {
        panic!("{name} fails. {violation}\n{plan}");
    }
}

#[test]
fn seeds_pass() {
    for seed in 1..=12 {
        assert_passes(&format!("seed {seed}"), &Plan::generate(seed, 50));
    }
}

#[test]
fn regressions_pass() {
    let files = Vec::from_iter(
        std::fs::read_dir("regressions")
            .unwrap()
            .map(|entry| entry.unwrap().path()),
    );
    assert!(!files.is_empty());
    for file in files {
        let plan = Plan::parse(&std::fs::read_to_string(&file).unwrap()).unwrap();
        assert_passes(&file.display().to_string(), &plan);
    }
}

#[test]
fn a_plan_and_its_text_give_the_same_run() {
    let plan = Plan::generate(3, 40);
    let first = run(&plan, &known(), true).trace;
    assert!(first.iter().any(|line| line.contains("acknowledges write")));
    assert_eq!(
        first,
        run(&Plan::parse(&plan.to_string()).unwrap(), &known(), true).trace
    );
}

#[test]
fn a_failure_shrinks_to_its_cause() {
    let text = "500 deploy notes 0\n5000 back_up notes 0\n3000 move_data notes 4\n6000 take_snapshot notes 0\n\
        100 crash leader 1\n6000 back_up notes 0\n3000 revert_to_snapshot notes 0\n";
    let (plan, none) = (Plan::parse(text).unwrap(), BTreeSet::new());
    assert_passes("the excluded fault", &plan);
    assert_eq!(
        run(&plan, &none, false).violation.unwrap().check,
        Check::Durability
    );
    let shrunk = shrink(plan, Check::Durability, &none);
    let names = Vec::from_iter(shrunk.steps.iter().map(|step| step.action.name));
    assert_eq!(
        names,
        ["deploy", "move_data", "take_snapshot", "revert_to_snapshot"]
    );
}
