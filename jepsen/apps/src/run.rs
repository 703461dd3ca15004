//! Runs a plan on simulated time, and shrinks one that fails.

use crate::checks::known::KnownFault;
use crate::checks::{Check, Violation};
use crate::operator::{self, Operator};
use crate::plan::Plan;
use crate::site::Site;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::task::{JoinSet, LocalSet};

/// After how many steps the listed backups are checked.
const CHECK_INTERVAL: usize = 4;

thread_local! {
    /// The first panic of the run on this thread. Tokio and Onward both survive the panics of tasks.
    static PANIC: RefCell<Option<Option<String>>> = const { RefCell::new(None) };
}

pub struct Outcome {
    pub violation: Option<Violation>,
    /// Empty unless it was requested.
    pub trace: Vec<String>,
}

fn record_panics() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let default = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANIC.with_borrow_mut(|run| match run {
                Some(first) => drop(first.get_or_insert_with(|| panic.to_string())),
                None => default(panic),
            });
        }));
    });
}

fn runtime() -> Runtime {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    runtime.expect("a runtime without I/O")
}

/// The operations and outcomes that the site test compares.
pub fn outcomes(seed: u64) -> Option<serde_json::Value> {
    runtime().block_on(async {
        let site = Site::new(seed, BTreeSet::new(), false);
        site.lock().found();
        tokio::spawn(site.clone().run());
        operator::sequence::run(&Operator::new(&site), seed).await
    })
}

pub fn run(plan: &Plan, excluded: &BTreeSet<KnownFault>, is_traced: bool) -> Outcome {
    record_panics();
    PANIC.set(Some(None));
    let runtime = runtime();
    let site = runtime.block_on(async { Site::new(plan.seed, excluded.clone(), is_traced) });
    // The panic is reported below.
    let _ = catch_unwind(AssertUnwindSafe(|| {
        LocalSet::new().block_on(&runtime, operate(&site, plan));
    }));
    drop(runtime);
    let panic = PANIC.take().flatten().map(|text| Violation {
        check: Check::Panic,
        text,
    });
    let mut state = site.lock();
    // The hosts refer back to the site.
    state.hosts.clear();
    Outcome {
        violation: state.violation.take().or(panic),
        trace: state.trace.take().unwrap_or_default(),
    }
}

async fn operate(site: &Site, plan: &Plan) {
    site.lock().found();
    tokio::spawn(site.clone().run());
    let operator = Operator::new(site);
    let mut actions = JoinSet::new();
    for (index, step) in plan.steps.iter().enumerate() {
        tokio::time::sleep(Duration::from_millis(step.delay_ms.into())).await;
        let mut state = site.lock();
        if index % CHECK_INTERVAL == 0 {
            state.check_backups();
            state.check_owners();
            state.check_status();
        }
        if state.violation.is_some() {
            return;
        }
        state.note(|| format!("STEP {step}"));
        actions.spawn_local((step.action.run)(operator.call(step.target, step.choice)));
    }
    tokio::time::sleep(Duration::from_millis(1)).await;
    operator::settle(&operator).await;
    let mut state = site.lock();
    state.check_backups();
    state.check_owners();
    state.check_rows();
}

/// Removes as many steps as possible, while the same check still fails.
pub fn shrink(mut plan: Plan, check: Check, excluded: &BTreeSet<KnownFault>) -> Plan {
    let still_fails = |plan: &Plan| {
        run(plan, excluded, false)
            .violation
            .is_some_and(|it| it.check == check)
    };
    let mut count = plan.steps.len().div_ceil(2);
    loop {
        let before = plan.steps.len();
        for end in (1..=before).rev().step_by(count) {
            let removed = end.saturating_sub(count)..end;
            let mut shorter = plan.clone();
            let delay_ms: u32 = shorter
                .steps
                .drain(removed.clone())
                .map(|step| step.delay_ms)
                .sum();
            // The later steps keep their times.
            if let Some(next) = shorter.steps.get_mut(removed.start) {
                next.delay_ms += delay_ms;
            }
            if !shorter.steps.is_empty() && still_fails(&shorter) {
                plan = shorter;
            }
        }
        if count == 1 && plan.steps.len() == before {
            return plan;
        }
        count = count.div_ceil(2);
    }
}
