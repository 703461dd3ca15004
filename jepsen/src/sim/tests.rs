use super::*;

#[test]
fn a_seed_repeats_byte_for_byte() {
    let has_everything = |plan: &Plan| plan.watchers > 0 && plan.compacts && plan.transactions > 0;
    let watched = (1..100).map(Plan::of).find(has_everything).expect("such a seed");
    for seed in [watched.seed, 15] {
        let (one, other) = (run(seed, true), run(seed, true));
        for (place, (line, again)) in one.trace.iter().zip(&other.trace).enumerate() {
            assert_eq!(line, again, "seed {seed}, line {place}");
        }
        assert_eq!(one.trace.len(), other.trace.len());
    }
}

#[test]
fn seeds_stand_for_different_sites_and_all_faults() {
    let plans: Vec<Plan> = (0..200).map(Plan::of).collect();
    for kind in swarm::Kind::ALL {
        assert!(plans.iter().any(|plan| plan.faults.contains(&kind)), "{kind:?}");
        assert!(plans.iter().any(|plan| !plan.faults.contains(&kind)), "{kind:?}");
    }
    for machines in [3, 5] {
        assert!(plans.iter().any(|plan| plan.machines == machines));
    }
}

/// Runs the 40 seeds of `make test` in four parts, which can run in parallel.
fn check_seeds(part: u64) {
    let mut answered = 0;
    for seed in part * 10 + 1..=part * 10 + 10 {
        let ran = run(seed, false);
        let failed = Vec::from_iter(ran.verdicts.iter().filter(|v| v.finding != Finding::Pass));
        assert!(failed.is_empty(), "seed {seed}: {failed:#?}");
        answered += ran.answered;
    }
    assert!(answered > 500, "{answered}");
}

#[test]
fn seeds_1_to_10_find_nothing_wrong() {
    check_seeds(0);
}

#[test]
fn seeds_11_to_20_find_nothing_wrong() {
    check_seeds(1);
}

#[test]
fn seeds_21_to_30_find_nothing_wrong() {
    check_seeds(2);
}

#[test]
fn seeds_31_to_40_find_nothing_wrong() {
    check_seeds(3);
}
