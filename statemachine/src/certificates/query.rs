use super::types::*;
use crate::core::{Fault, Millis, Order, Page, Range, View};
use crate::log::system;

/// Whether the cluster is at [`FEATURE_LEVEL`].
pub fn are_known(view: &dyn View) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= FEATURE_LEVEL)
}

pub fn get(view: &dyn View, name: &str) -> Result<Option<Certificate>, Fault> {
    CERTIFICATES.get(view, &name.to_owned())
}

/// The certificates after `after`.
pub fn list(
    view: &dyn View,
    after: Option<&String>,
    limit: usize,
) -> Result<Page<(String, Certificate), String>, Fault> {
    CERTIFICATES.page(view, Range::all(), Order::Ascending, after, limit)
}

/// The chain and the key of a certificate that was issued.
pub fn pair(view: &dyn View, name: &str) -> Result<Option<Pair>, Fault> {
    PAIRS.get(view, &name.to_owned())
}

pub fn issuers(view: &dyn View) -> Result<Issuers, Fault> {
    Ok(ISSUERS.get(view, &())?.unwrap_or_default())
}

/// The wildcard that stands for a host: it covers one label (RFC 9525, section 6.3).
pub fn wildcard_above(host: &str) -> Option<String> {
    host.split_once('.').map(|(_, rest)| format!("*.{rest}"))
}

/// The certificate to present for a host: rather one that has not ended, then one that was given, then the one that lasts longest.
pub fn best_for(view: &dyn View, host: &str, now: Millis) -> Result<Option<(String, Issued)>, Fault> {
    let mut found = Vec::new();
    for host in [Some(host.to_owned()), wildcard_above(host)]
        .into_iter()
        .flatten()
    {
        for ((_, name), ()) in HOSTS.list(view, &Range::within(&host), usize::MAX)? {
            let issued = CERTIFICATES.expect(view, &name)?.issued;
            found.extend(issued.map(|issued| (name, issued)));
        }
    }
    let rank = |(_, issued): &(String, Issued)| (now < issued.ends, issued.stands(now), issued.ends);
    Ok(found.into_iter().max_by_key(rank))
}
