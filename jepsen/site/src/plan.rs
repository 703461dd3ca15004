//! Which operations run, in which order, and with which faults.

use crate::faults::Fault;
use crate::operations::{self, Operation};
use anyhow::{Context, bail};
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::fmt;

/// Seeds in a group of this size prefer the pairs that the earlier seeds of the group have not covered.
const SEED_GROUP: u64 = 8;
/// About how many steps a run of 15 minutes takes.
const STEPS_PER_SEED: usize = 40;
const FAULT_PROBABILITY: f64 = 0.6;

/// One line of `operations.txt`.
#[derive(Clone, Copy)]
pub struct Step {
    pub operation: &'static Operation,
    /// Decides the choices within the operation and the fault, so that other steps can be deleted.
    pub seed: u32,
    pub fault: Option<Fault>,
}

/// How often one operation has directly followed another.
pub type Pairs = BTreeMap<(&'static str, &'static str), usize>;

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.operation.name, self.seed)?;
        self.fault.map_or(Ok(()), |fault| write!(f, " {}", fault.name()))
    }
}

pub fn parse(text: &str) -> anyhow::Result<Vec<Step>> {
    let mut steps = Vec::new();
    for (index, line) in text.trim_start_matches('\u{feff}').lines().enumerate() {
        let line = line.split('#').next().unwrap_or_default();
        if !line.trim().is_empty() {
            steps.push(parse_step(line).with_context(|| format!("line {}", index + 1))?);
        }
    }
    Ok(steps)
}

fn parse_step(line: &str) -> anyhow::Result<Step> {
    let (name, seed, fault) = match Vec::from_iter(line.split_whitespace())[..] {
        [name, seed] => (name, seed, None),
        [name, seed, fault] => (name, seed, Some(fault)),
        _ => bail!("expected OPERATION SEED [FAULT], found `{}`", line.trim()),
    };
    let find_fault = |name| {
        let found = Fault::ALL.into_iter().find(|fault| fault.name() == name);
        found.with_context(|| {
            format!(
                "unknown fault `{name}`; use one of {:?}",
                Fault::ALL.map(Fault::name)
            )
        })
    };
    let names = || Vec::from_iter(operations::ALL.iter().map(|it| it.name));
    Ok(Step {
        operation: operations::find(name)
            .with_context(|| format!("unknown operation `{name}`; use one of {:?}", names()))?,
        seed: seed.parse().with_context(|| format!("invalid seed `{seed}`"))?,
        fault: fault.map(find_fault).transpose()?,
    })
}

pub fn count_pairs(steps: &[Step], pairs: &mut Pairs) {
    for pair in steps.windows(2) {
        *pairs
            .entry((pair[0].operation.name, pair[1].operation.name))
            .or_default() += 1;
    }
}

/// The operations that a plan may repeat. A site is upgraded only once.
pub fn repeatable() -> Vec<&'static Operation> {
    Vec::from_iter(operations::ALL.iter().filter(|it| it.name != operations::UPGRADE))
}

/// The first `count` steps of a seed. They do not depend on `count`.
pub fn generate(seed: u64, count: usize, can_upgrade: bool) -> Vec<Step> {
    let mut pairs = Pairs::new();
    for earlier in seed - seed % SEED_GROUP..seed {
        walk(earlier, STEPS_PER_SEED, &mut pairs);
    }
    let mut steps = walk(seed, count, &mut pairs);
    if can_upgrade && seed % 2 == 1 {
        steps[0].operation = operations::find(operations::UPGRADE).expect("it is listed");
    }
    steps
}

fn walk(seed: u64, count: usize, pairs: &mut Pairs) -> Vec<Step> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut steps: Vec<Step> = Vec::new();
    for _ in 0..count {
        let previous = steps.last().map_or("", |step| step.operation.name);
        let mut candidates = repeatable();
        let uses = |next: &Operation| pairs.get(&(previous, next.name)).copied();
        let fewest = candidates.iter().map(|next| uses(next)).min().flatten();
        candidates.retain(|next| uses(next) == fewest);
        let operation = *candidates.choose(&mut random).expect("there are operations");
        *pairs.entry((previous, operation.name)).or_default() += 1;
        let fault = Fault::ALL.choose(&mut random).copied();
        steps.push(Step {
            operation,
            seed: random.random_range(0..100_000),
            fault: fault.filter(|_| random.random_bool(FAULT_PROBABILITY)),
        });
    }
    steps
}

pub fn text(steps: &[Step]) -> String {
    steps.iter().map(|step| format!("{step}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_replayed_from_its_text_even_after_editing() {
        let written = text(&generate(7, 50, true));
        assert!(written.starts_with("upgrade ") && written.starts_with(&text(&generate(7, 20, true))));
        let edited = format!("\u{feff}# shortened\r\n\r\n{}", written.replace('\n', " \r\n"));
        assert_eq!(text(&parse(&edited).expect("valid")), written);
    }

    #[test]
    fn a_mistake_in_a_plan_is_named_with_its_line() {
        for (line, cause) in [
            ("fly 1", "`fly`"),
            ("push x", "`x`"),
            ("push 1 flood", "`flood`"),
            ("push", "expected"),
        ] {
            let error = parse(&format!("push 1\n{line}")).err().expect("invalid");
            let error = format!("{error:#}");
            assert!(error.starts_with("line 2") && error.contains(cause), "{error}");
        }
    }

    #[test]
    fn a_group_of_seeds_covers_almost_every_pair() {
        let mut pairs = Pairs::new();
        for seed in 0..SEED_GROUP {
            count_pairs(&generate(seed, STEPS_PER_SEED, false), &mut pairs);
        }
        let possible = repeatable()
            .len()
            .pow(2)
            .min(SEED_GROUP as usize * (STEPS_PER_SEED - 1));
        assert!(pairs.len() * 10 >= possible * 9, "{} of {possible}", pairs.len());
    }
}
