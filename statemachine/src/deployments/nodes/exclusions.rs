//! Why nodes cannot take a replica, for the scheduler and for plans.

use crate::deployments::apps::Resource;
use std::collections::BTreeMap;

/// The first constraint that rules out a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exclusion {
    Lacks(Resource),
    Selector,
    Runtime,
    Outdated,
    Data,
    Member,
    Drained,
    Server,
    Unreachable,
}

impl Exclusion {
    pub fn text(self) -> &'static str {
        match self {
            Exclusion::Lacks(Resource::Gpus) => "not enough free GPUs",
            Exclusion::Lacks(Resource::Memory) => "not enough unreserved memory",
            Exclusion::Lacks(Resource::Cpu) => "not enough unreserved CPU",
            Exclusion::Selector => "labels do not match the node selector",
            Exclusion::Runtime => "cannot run this kind of app",
            Exclusion::Outdated => "the agent must be upgraded first",
            Exclusion::Data => "does not have the app's data",
            Exclusion::Member => "has another member of the database",
            Exclusion::Drained => "drained",
            Exclusion::Server => "excluded by `apps.run_on_servers`",
            Exclusion::Unreachable => "unreachable",
        }
    }
}

/// How many nodes each constraint rules out.
#[derive(Debug, Default)]
pub struct Exclusions(BTreeMap<Exclusion, usize>);

impl Exclusions {
    pub fn add(&mut self, why: Exclusion) {
        *self.0.entry(why).or_default() += 1;
    }

    pub fn lack_resources(&self) -> bool {
        self.0.keys().any(|why| matches!(why, Exclusion::Lacks(_)))
    }
}

impl std::fmt::Display for Exclusions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parts = self.0.iter().map(|(why, count)| {
            format!(
                "{} ({count} node{})",
                why.text(),
                if *count == 1 { "" } else { "s" }
            )
        });
        f.write_str(&Vec::from_iter(parts).join(", "))
    }
}
