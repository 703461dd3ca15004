//! `onward-simulate`: runs a site with its apps and their data in one process, on simulated time
//! (docs/concepts/app-simulator.md).
//!
//! The state machine, the API, the scheduler, the add-on applier and the runner's decisions are real. A [`plan`] lists what the
//! [`operator`] does and which faults strike. The [`cluster`], each [`host`] and [`postgres`] are models, which tell the
//! [`checks`] about every write.

#![expect(clippy::print_stdout, reason = "the report is this program's output")]

mod checks;
mod cluster;
mod host;
mod operator;
mod plan;
mod postgres;
mod run;
mod site;
#[cfg(test)]
mod tests;
mod workloads;
mod writes;

use anyhow::Context;
use checks::known::KnownFault;
use clap::{Parser, ValueEnum};
use plan::Plan;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// Simulate a site with its apps and their data while faults strike.
///
/// Exits with status 0 if all checks pass. A failure is printed as a file for --replay.
#[derive(Debug, Parser)]
#[command(name = "onward-simulate", version, after_help = EXAMPLES)]
struct Options {
    /// The first seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many seeds to run
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    count: u64,
    /// The operations and faults of each seed
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(5..=2000))]
    steps: u16,
    /// Skip the seeds that lack one of these actions
    #[arg(long, value_delimiter = ',', value_name = "ACTION")]
    with: Vec<String>,
    /// Run the steps in this file instead
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "count", "steps"])]
    replay: Option<PathBuf>,
    /// Print a short sequence of operations with their outcomes as JSON, for the site test
    #[arg(long, conflicts_with_all = ["replay", "count"])]
    outcomes: bool,
    /// Print every command, write and fault
    #[arg(long)]
    trace: bool,
    /// Stop after this many failed seeds
    #[arg(long, default_value_t = 1, value_name = "COUNT")]
    failures: u64,
    /// Print only the violation of a failed seed, without shrinking it
    #[arg(long)]
    no_shrink: bool,
    /// Also report these known faults
    #[arg(long, value_delimiter = ',', value_name = "FAULT")]
    include: Vec<KnownFault>,
    /// How many seeds run at a time [default: the number of cores]
    #[arg(long)]
    threads: Option<std::num::NonZeroUsize>,
    /// Plant this bug
    #[cfg(feature = "mutants")]
    #[arg(long, value_name = "BUG")]
    plant: Option<String>,
}

const EXAMPLES: &str = "Examples:
  make simulate SEED=1 COUNT=1000
  make simulate REPLAY=jepsen/apps/regressions/job-during-a-backup.txt TRACE=1
  scripts/simulate --count 500 --include reverted-node";

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    #[cfg(feature = "mutants")]
    if let Some(name) = &options.plant {
        use onward_statemachine::mutant::{Mutant, plant};
        plant(
            Mutant::named(name).with_context(|| format!("unknown bug `{name}`"))?,
            Default::default,
        );
    }
    for name in &options.with {
        anyhow::ensure!(
            operator::ACTIONS.iter().any(|it| it.name == name),
            "unknown action `{name}`"
        );
    }
    if options.outcomes {
        println!(
            "{}",
            run::outcomes(options.seed).context("the simulated app does not run")?
        );
        return Ok(ExitCode::SUCCESS);
    }
    let failed = match &options.replay {
        Some(file) => {
            let plan = std::fs::read_to_string(file)
                .map_err(Into::into)
                .and_then(|text| Plan::parse(&text));
            let plan = plan.with_context(|| format!("cannot replay {}", file.display()))?;
            let has_passed = options.check(plan);
            if has_passed {
                println!("{} passes", file.display());
            }
            !has_passed
        }
        None => options.run_seeds() > 0,
    };
    Ok(ExitCode::from(u8::from(failed)))
}

impl Options {
    /// Returns how many seeds have failed.
    fn run_seeds(&self) -> u64 {
        let (taken, passed, failed) = (AtomicU64::new(0), AtomicU64::new(0), AtomicU64::new(0));
        let work = || {
            while failed.load(Ordering::Relaxed) < self.failures {
                let index = taken.fetch_add(1, Ordering::Relaxed);
                if index >= self.count {
                    return;
                }
                let plan = Plan::generate(self.seed.wrapping_add(index), self.steps.into());
                if self
                    .with
                    .iter()
                    .all(|name| plan.steps.iter().any(|it| it.action.name == name))
                {
                    if self.check(plan) { &passed } else { &failed }.fetch_add(1, Ordering::Relaxed);
                }
                if (index + 1) % 500 == 0 {
                    eprintln!("{} of {} seeds", index + 1, self.count);
                }
            }
        };
        let cores = self
            .threads
            .or(std::thread::available_parallelism().ok())
            .map_or(1, usize::from);
        let threads = self.count.min(cores as u64);
        let started = Instant::now();
        std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
        let (passed, failed, seconds) = (
            passed.into_inner(),
            failed.into_inner(),
            started.elapsed().as_secs_f64(),
        );
        let rate = (passed * u64::from(self.steps)) as f64 * 60.0 / seconds / threads as f64;
        println!(
            "# {passed} seeds passed and {failed} failed in {seconds:.1} s: {rate:.0} steps per minute and core"
        );
        failed
    }

    /// Runs a plan, and prints it if it fails. Returns whether it has passed.
    fn check(&self, mut plan: Plan) -> bool {
        let excluded = BTreeSet::from_iter(
            KnownFault::value_variants()
                .iter()
                .copied()
                .filter(|it| !self.include.contains(it)),
        );
        let mut outcome = run::run(&plan, &excluded, self.trace);
        let is_shrunk = !self.no_shrink && self.replay.is_none();
        if let Some(violation) = outcome.violation.as_ref().filter(|_| is_shrunk) {
            plan = run::shrink(plan, violation.check, &excluded);
            outcome = run::run(&plan, &excluded, self.trace);
        }
        let mut report = String::from_iter(outcome.trace.iter().map(|line| format!("{line}\n")));
        if let Some(violation) = &outcome.violation {
            report += &format!(
                "# seed {} fails. {}\n",
                plan.seed,
                violation.to_string().replace('\n', " ")
            );
            for known in self.include.iter().filter_map(ValueEnum::to_possible_value) {
                report += &format!("# Replay it with `--include {}`.\n", known.get_name());
            }
            report += &if is_shrunk {
                format!("{plan}\n")
            } else {
                String::new()
            };
        }
        print!("{report}");
        outcome.violation.is_none()
    }
}
