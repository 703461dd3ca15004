//! Where servers do not go by the same settings.

use onward_node::alarms::ServerAlarm;
use onward_statemachine::NodeId;
use onward_statemachine::settings::{Report, Site};
use std::collections::{BTreeMap, BTreeSet};

/// How the servers stand to one setting.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Difference {
    /// These have another value than the one in the log.
    FromSite(Vec<NodeId>),
    /// The log has no value, and these groups each have another one; the smallest comes first.
    Between(Vec<Vec<NodeId>>),
}

/// The failures of servers, and the settings in which they differ: one alarm for all settings that differ alike.
pub(crate) fn alarms(site: &Site, reports: &BTreeMap<NodeId, Report>) -> Vec<ServerAlarm> {
    // A server that has not heard of the last change is away, or about to report.
    let reports: Vec<_> = reports
        .iter()
        .filter(|(_, report)| report.follows == site.modified)
        .collect();
    let mut found = Vec::new();
    for (node, report) in &reports {
        let failures = report.failures.iter();
        found.extend(failures.map(|failure| ServerAlarm::SettingsNotApplied {
            node: **node,
            failure: failure.clone(),
        }));
    }
    let names: BTreeSet<&String> = reports
        .iter()
        .flat_map(|(_, report)| report.overrides.keys())
        .collect();
    let mut differences: BTreeMap<Difference, Vec<String>> = BTreeMap::new();
    for name in names {
        let mut groups: BTreeMap<Option<&String>, Vec<NodeId>> = BTreeMap::new();
        for (node, report) in &reports {
            groups.entry(report.overrides.get(name)).or_default().push(**node);
        }
        let difference = if site.values.contains_key(name) {
            let own = reports
                .iter()
                .filter(|(_, report)| report.overrides.contains_key(name));
            Difference::FromSite(own.map(|(node, _)| **node).collect())
        } else if groups.len() > 1 {
            let mut groups: Vec<_> = groups.into_values().collect();
            groups.sort_by_key(|group| (group.len(), group[0]));
            Difference::Between(groups)
        } else {
            continue;
        };
        differences.entry(difference).or_default().push(name.clone());
    }
    found.extend(
        differences
            .into_iter()
            .map(|(difference, names)| match difference {
                Difference::FromSite(nodes) => ServerAlarm::SettingsOverridden { nodes, names },
                Difference::Between(groups) => ServerAlarm::SettingsDiffer { groups, names },
            }),
    );
    found
}
