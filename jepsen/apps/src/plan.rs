//! The steps of a run: how a seed generates them, and their text.
//!
//! A file has a line `seed N`, which decides the timing, and one line `DELAY_MS ACTION TARGET CHOICE` for each step.

use crate::cluster::membership::HOSTS;
use crate::operator::{ACTIONS, Action, Aim};
use crate::workloads::Workload;
use anyhow::{Context, bail};
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::fmt;

/// The longest delays before a step, of which one is chosen. Short ones make operations and faults overlap.
const DELAYS_MS: [u32; 6] = [30, 300, 1000, 2000, 4000, 9000];
const CHOICES: usize = 24;

#[derive(Clone)]
pub struct Plan {
    pub seed: u64,
    pub steps: Vec<Step>,
}

#[derive(Clone, Copy)]
pub struct Step {
    /// After the beginning of the previous step, which may still be in progress.
    pub delay_ms: u32,
    pub action: &'static Action,
    pub target: Target,
    pub choice: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    Site,
    Leader,
    Host(usize),
    Workload(Workload),
}

fn action(name: &str) -> Option<&'static Action> {
    ACTIONS.iter().find(|it| it.name == name)
}

impl Plan {
    /// Each seed has only some of the apps and actions, so that those meet often.
    pub fn generate(seed: u64, count: usize) -> Self {
        let random = &mut ChaCha8Rng::seed_from_u64(!seed);
        let roots = [
            Workload::Wiki,
            Workload::Notes,
            Workload::Blog,
            Workload::Shop,
            Workload::Shop,
        ];
        let mut workloads = vec![*roots.choose(random).expect("not empty"); 2];
        workloads.extend(roots.choose(random).filter(|_| random.random_bool(0.3)));
        if workloads.contains(&Workload::Wiki) && random.random_bool(0.5) {
            workloads.push(Workload::Preview);
        }
        let applies = |action: &&Action| match action.aim {
            Aim::Wiki => workloads.contains(&Workload::Wiki),
            Aim::Database => workloads.contains(&Workload::Shop),
            Aim::App | Aim::Host | Aim::Site => true,
        };
        let is_usual =
            |action: &Action| matches!(action.name, "deploy" | "back_up" | "start" | "resume" | "join");
        let actions = Vec::from_iter(
            ACTIONS
                .iter()
                .filter(applies)
                .filter(|it| is_usual(it) || random.random_bool(0.5)),
        );
        let deploy = |workload: &Workload| Step {
            delay_ms: 500,
            action: action("deploy").expect("listed"),
            target: Target::Workload(*workload),
            choice: 0,
        };
        let mut steps = Vec::from_iter(
            workloads[1..]
                .iter()
                .filter(|_| random.random_bool(0.9))
                .map(deploy),
        );
        while steps.len() < count {
            let action = *actions
                .choose_weighted(random, |it| it.weight)
                .expect("not empty");
            let workload = Target::Workload(*workloads.choose(random).expect("not empty"));
            let host = Target::Host(random.random_range(0..HOSTS));
            let longest = *DELAYS_MS.choose(random).expect("not empty");
            steps.push(Step {
                delay_ms: random.random_range(0..=longest),
                action,
                target: match action.aim {
                    Aim::App => workload,
                    Aim::Wiki => Target::Workload(Workload::Wiki),
                    Aim::Database => Target::Workload(Workload::Shop),
                    Aim::Host => *[workload, workload, host, host, Target::Leader]
                        .choose(random)
                        .expect("not empty"),
                    Aim::Site => Target::Site,
                },
                choice: random.random_range(0..CHOICES),
            });
        }
        Plan { seed, steps }
    }

    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let mut plan = Plan {
            seed: 0,
            steps: Vec::new(),
        };
        for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1..) {
            let words = Vec::from_iter(line.split('#').next().unwrap_or_default().split_whitespace());
            plan.add_line(&words).with_context(|| format!("line {number}"))?;
        }
        anyhow::ensure!(!plan.steps.is_empty(), "the file has no steps");
        Ok(plan)
    }

    fn add_line(&mut self, words: &[&str]) -> anyhow::Result<()> {
        let number = |text: &str| {
            text.parse::<u64>()
                .with_context(|| format!("invalid number `{text}`"))
        };
        match *words {
            [] => {}
            ["seed", seed] => self.seed = number(seed)?,
            [delay, name, target, choice] => self.steps.push(Step {
                delay_ms: number(delay)?.try_into()?,
                action: action(name).with_context(|| {
                    format!(
                        "unknown action `{name}`; use one of {:?}",
                        Vec::from_iter(ACTIONS.iter().map(|it| it.name))
                    )
                })?,
                target: Target::parse(target).with_context(|| {
                    let apps = Workload::ALL.map(Workload::name).join(", ");
                    format!(
                        "unknown target `{target}`; use {apps}, host-0 to host-{}, leader or site",
                        HOSTS - 1
                    )
                })?,
                choice: number(choice)?.try_into()?,
            }),
            _ => bail!("expected `seed N` or `DELAY_MS ACTION TARGET CHOICE`"),
        }
        Ok(())
    }
}

impl Target {
    fn parse(text: &str) -> Option<Self> {
        match text {
            "site" => Some(Target::Site),
            "leader" => Some(Target::Leader),
            _ if let Some(host) = text.strip_prefix("host-") => {
                host.parse().ok().filter(|host| *host < HOSTS).map(Target::Host)
            }
            _ => Workload::ALL
                .into_iter()
                .find(|it| it.name() == text)
                .map(Target::Workload),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let target = match self.target {
            Target::Site => "site".to_owned(),
            Target::Leader => "leader".to_owned(),
            Target::Host(host) => format!("host-{host}"),
            Target::Workload(workload) => workload.name().to_owned(),
        };
        write!(
            f,
            "{:5} {} {target} {}",
            self.delay_ms, self.action.name, self.choice
        )
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}", self.seed)?;
        self.steps.iter().try_for_each(|step| writeln!(f, "{step}"))
    }
}
