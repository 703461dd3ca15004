use super::types::*;
use crate::core::{Fault, Range, View, Violation};
use std::collections::BTreeSet;

/// The client index matches the DHCP leases, and so does their count.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let leases = LEASES.list(view, &Range::all(), usize::MAX)?;
    let held = leases
        .iter()
        .filter_map(|(address, lease)| Some((lease.client?, *address)));
    let held: BTreeSet<_> = held.collect();
    let named = CLIENTS.list(view, &Range::all(), usize::MAX)?;
    let named: BTreeSet<_> = named.into_iter().map(|(key, ())| key).collect();
    if held != named {
        let what = format!("clients have {named:?}, the leases say {held:?}");
        violations.push(Violation::new("leases", what));
    }
    let count = COUNT.get(view, &())?.unwrap_or(0);
    if count != leases.len() as u64 {
        let what = format!("{count} leases are counted, and there are {}", leases.len());
        violations.push(Violation::new("leases", what));
    }
    Ok(())
}
