use super::types::*;
use crate::core::{Fault, NodeId, Range, View};
use std::collections::{BTreeMap, BTreeSet};

/// The settings of the site.
pub fn site(view: &dyn View) -> Result<Site, Fault> {
    Ok(SITE.get(view, &())?.unwrap_or_default())
}

/// The last report of each server.
pub fn reports(view: &dyn View) -> Result<BTreeMap<NodeId, Report>, Fault> {
    let rows = REPORTS.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(node, row)| (NodeId(node), row)).collect())
}

/// The values of a setting that some server goes by: the site's, and those of files. The default is not among them.
pub fn values_in_force(view: &dyn View, name: &str) -> Result<BTreeSet<String>, Fault> {
    let of_site = site(view)?.values.remove(name);
    let mut reports = reports(view)?;
    if reports.is_empty() {
        return Ok(of_site.into_iter().collect());
    }
    let in_force = |report: &mut Report| report.overrides.remove(name).or_else(|| of_site.clone());
    Ok(reports.values_mut().filter_map(in_force).collect())
}

/// The lowest value of [`FEATURE_LEVEL_HOLD`] that is in force on any server.
pub fn feature_level_hold(view: &dyn View) -> Result<Option<u32>, Fault> {
    let values = values_in_force(view, FEATURE_LEVEL_HOLD)?;
    Ok(values.iter().filter_map(|value| value.parse().ok()).min())
}
