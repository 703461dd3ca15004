//! Decides which writer to stop while a file system or a team's quota is exhausted.

use super::survey::Entry;
use super::writers::Writer;
use onward_runner_host::disk::Space;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The size of each directory when the shortage began, or when the directory was first seen after that.
#[derive(Debug, Default)]
pub(super) struct Baseline(BTreeMap<PathBuf, Space>);

impl Baseline {
    pub(super) fn of(entries: &[(&PathBuf, &Entry)]) -> Self {
        Baseline(
            entries
                .iter()
                .map(|(path, entry)| ((*path).clone(), entry.space))
                .collect(),
        )
    }

    /// The active writer that has grown most, if together they have grown by more than `allowance`. Its growth then counts from
    /// zero again.
    pub(super) fn culprit(
        &mut self,
        entries: &[(&PathBuf, &Entry)],
        active: &BTreeSet<Writer>,
        allowance: Space,
    ) -> Option<Writer> {
        let mut baseline = BTreeMap::new();
        let mut growth: BTreeMap<&Writer, Space> = BTreeMap::new();
        for (path, entry) in entries {
            let before = self
                .0
                .get(*path)
                .copied()
                .filter(|_| active.contains(&entry.writer));
            let before = before.unwrap_or(entry.space);
            baseline.insert((*path).clone(), before);
            let sum = growth.entry(&entry.writer).or_default();
            *sum = sum.plus(entry.space.minus(before));
        }
        self.0 = baseline;
        let total: Space = growth.values().copied().sum();
        if !total.exceeds(allowance) {
            return None;
        }
        let amount = |space: &Space| {
            if total.bytes > allowance.bytes {
                space.bytes
            } else {
                space.inodes
            }
        };
        let (culprit, _) = growth.into_iter().max_by_key(|(_, space)| amount(space))?;
        for (path, entry) in entries.iter().filter(|(_, entry)| entry.writer == *culprit) {
            self.0.insert((*path).clone(), entry.space);
        }
        Some(culprit.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::apps::Name;

    /// Feeds the sizes of the apps `a`, `b` and `idle`, of which the last does not run.
    fn culprit(baseline: &mut Baseline, sizes: [(u64, u64); 3]) -> Option<String> {
        let writer = |name: &str| Writer::App(Name(name.to_owned()));
        let named = ["a", "b", "idle"].into_iter().zip(sizes);
        let survey = BTreeMap::from_iter(named.map(|(name, (bytes, inodes))| {
            let entry = Entry {
                writer: writer(name),
                team: String::new(),
                device: 0,
                space: Space { bytes, inodes },
            };
            (PathBuf::from(name), entry)
        }));
        let active = [writer("a"), writer("b")].into();
        let allowance = Space {
            bytes: 100,
            inodes: 10,
        };
        match baseline.culprit(&Vec::from_iter(&survey), &active, allowance)? {
            Writer::App(app) => Some(app.0),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_app_that_grows_most_is_stopped_rather_than_the_largest() {
        let baseline = &mut Baseline::default();
        assert_eq!(culprit(baseline, [(9000, 0), (0, 0), (0, 0)]), None);
        assert_eq!(culprit(baseline, [(9030, 0), (70, 0), (500, 0)]), None);
        assert_eq!(culprit(baseline, [(9030, 0), (71, 0), (500, 0)]).unwrap(), "b");
        assert_eq!(culprit(baseline, [(9090, 0), (71, 0), (500, 0)]), None);
        assert_eq!(culprit(baseline, [(9090, 0), (71, 11), (500, 0)]).unwrap(), "b");
        assert_eq!(culprit(baseline, [(9101, 0), (71, 11), (500, 0)]).unwrap(), "a");
    }
}
