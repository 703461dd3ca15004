//! Finds the apps whose data is missing from a cluster backup, from the backup's rows.

use super::Backups;
use crate::backup::Row;
use crate::core::{Key, codec};
use crate::deployments::apps::Name;
use crate::keys;
use std::collections::BTreeSet;

/// Tracks which apps have data, and which of them have a backup of it.
#[derive(Debug, Default)]
pub struct Coverage {
    declared: BTreeSet<Name>,
    with_data: BTreeSet<Name>,
    with_backup: BTreeSet<Name>,
}

impl Coverage {
    /// Records one row of a cluster backup.
    pub fn add(&mut self, (key, value): &Row) {
        let Some((&table, mut name)) = key.split_first() else {
            return;
        };
        let has_backup = || codec::decode::<Backups>(value).is_ok_and(|row| !row.kept.is_empty());
        let apps = match table {
            keys::APPS => &mut self.declared,
            keys::APP_DATA => &mut self.with_data,
            keys::APP_BACKUPS if has_backup() => &mut self.with_backup,
            _ => return,
        };
        apps.extend(Name::decode(&mut name).ok());
    }

    /// The apps that have data but no backup of it. Data that a deleted app left behind does not count.
    pub fn uncovered(&self) -> impl Iterator<Item = &Name> {
        let apps = self.with_data.intersection(&self.declared);
        apps.filter(|app| !self.with_backup.contains(*app))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::{Millis, NodeId};
    use crate::deployments::data::Backup;
    use crate::files::Digest;

    #[test]
    fn only_declared_apps_with_data_and_no_backup_are_uncovered() {
        let mut coverage = Coverage::default();
        let mut add = |table: u8, apps: &[&str], backups: &Backups| {
            for app in apps {
                let mut key = vec![table];
                Name((*app).to_owned()).encode(&mut key);
                coverage.add(&(key, codec::encode(backups)));
            }
        };
        let mut backups = Backups::default();
        add(keys::APPS, &["failed", "never", "saved", "stateless"], &backups);
        add(keys::APP_DATA, &["deleted", "failed", "never", "saved"], &backups);
        add(keys::APP_BACKUPS, &["failed"], &backups);
        backups.kept.push(Backup {
            number: 1,
            digest: Digest([0; 32]),
            size: 1,
            is_dump: false,
            node: NodeId(1),
            at: Millis(0),
        });
        add(keys::APP_BACKUPS, &["saved"], &backups);
        let uncovered: Vec<&str> = coverage.uncovered().map(|app| app.0.as_str()).collect();
        assert_eq!(uncovered, ["failed", "never"]);
    }
}
