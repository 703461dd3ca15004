use super::types::*;
use crate::access;
use crate::core::{Fault, Millis, Order, Page, Range, Revision, View};
use crate::log::system;

/// Whether the cluster is at [`FEATURE_LEVEL`].
pub fn are_known(view: &dyn View) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= FEATURE_LEVEL)
}

/// Whether the cluster is at [`ORDERS_FEATURE_LEVEL`].
pub fn are_orders_stored(view: &dyn View) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= ORDERS_FEATURE_LEVEL)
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

/// The revision at which a certificate got its private key. For one from before feature level 13, that of its last change.
pub fn key_since(view: &dyn View, name: &str, row: &Certificate) -> Result<Revision, Fault> {
    Ok(KEYS.get(view, &name.to_owned())?.unwrap_or(row.modified))
}

/// When the ACME account got its key; `None` if that was below feature level 13.
pub fn account_key_since(view: &dyn View) -> Result<Option<Revision>, Fault> {
    ACCOUNT_KEY.get(view, &())
}

/// Whether the cluster's keys from before their last rotation reveal the key of the ACME account.
pub fn is_account_exposed(view: &dyn View) -> Result<bool, Fault> {
    let renewal = access::last_key_renewal(view)?.map(|it| it.revision);
    Ok(account_key_since(view)? < renewal
        && system::gate(view)?.feature_level >= access::INVENTORY_FEATURE_LEVEL
        && issuers(view)?.account.is_some())
}

pub fn pending_order(view: &dyn View, name: &str) -> Result<Option<PendingOrder>, Fault> {
    ORDERS.get(view, &name.to_owned())
}

/// All orders in progress, by certificate name.
pub fn pending_orders(view: &dyn View) -> Result<Vec<(String, PendingOrder)>, Fault> {
    ORDERS.list(view, &Range::all(), usize::MAX)
}

/// The renewal time that the CA suggested for a certificate (RFC 9773).
pub fn renewal_time(view: &dyn View, name: &str) -> Result<Option<Millis>, Fault> {
    RENEWALS.get(view, &name.to_owned())
}

pub fn issuers(view: &dyn View) -> Result<Issuers, Fault> {
    Ok(ISSUERS.get(view, &())?.unwrap_or_default())
}

/// The wildcard that stands for a host: it covers one label (RFC 9525, section 6.3).
pub fn wildcard_above(host: &str) -> Option<String> {
    host.split_once('.').map(|(_, rest)| format!("*.{rest}"))
}

/// Whether `host` is `domain` or one of its subdomains.
pub fn is_within(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain)
        .is_some_and(|prefix| prefix.is_empty() || prefix.ends_with('.'))
}

/// Whether a list of allowed domains includes `host`. An empty list allows every host.
pub fn domains_allow(domains: &[String], host: &str) -> bool {
    domains.is_empty() || domains.iter().any(|domain| is_within(host, domain))
}

/// The certificates that name a host, or the wildcard above it.
fn covering(view: &dyn View, host: &str) -> Result<Vec<(String, Issued)>, Fault> {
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
    Ok(found)
}

/// The certificate to present for a host, never one that is not valid yet. In order of preference: an uploaded certificate
/// for exactly this host, an uploaded wildcard, one from ACME, an expired one. Among equals, the one that expires last.
pub fn best_for(view: &dyn View, host: &str, now: Millis) -> Result<Option<(String, Issued)>, Fault> {
    Ok(best_of(covering(view, host)?, host, now))
}

fn best_of(candidates: Vec<(String, Issued)>, host: &str, now: Millis) -> Option<(String, Issued)> {
    let rank = |(_, issued): &(String, Issued)| {
        let is_uploaded = issued.stands(now);
        let is_exact = issued.hosts.iter().any(|it| it == host);
        (
            issued.is_valid(now),
            is_uploaded,
            is_uploaded && is_exact,
            issued.ends,
        )
    };
    let begun = candidates.into_iter().filter(|(_, issued)| issued.begins <= now);
    begun.max_by_key(rank)
}

/// When the next certificate for a host becomes valid, which may change the result of [`best_for`].
pub fn next_valid_from(view: &dyn View, host: &str, now: Millis) -> Result<Option<Millis>, Fault> {
    let starts = covering(view, host)?.into_iter().map(|(_, issued)| issued.begins);
    Ok(starts.filter(|begins| now < *begins).min())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_best_certificate_is_valid_then_uploaded_then_exact() {
        let all = [
            ("next", "a.test", 30, 50, None),
            ("exact", "a.test", 10, 20, None),
            ("wildcard", "*.test", 10, 40, None),
            ("ordered", "a.test", 5, 60, Some("https://ca.test")),
        ];
        let all = all.map(|(name, host, begins, ends, directory)| {
            let issued = Issued {
                hosts: vec![host.to_owned()],
                begins: Millis(begins),
                ends: Millis(ends),
                directory: directory.map(str::to_owned),
            };
            (name.to_owned(), issued)
        });
        for (now, expected) in [
            (4, None),
            (9, Some("ordered")),
            (10, Some("exact")),
            (29, Some("wildcard")),
            (30, Some("next")),
            (50, Some("ordered")),
            (70, Some("ordered")),
        ] {
            let best = best_of(all.to_vec(), "a.test", Millis(now)).map(|(name, _)| name);
            assert_eq!(best.as_deref(), expected, "at {now}");
        }
    }

    #[test]
    fn a_domain_includes_its_subdomains_only() {
        let domains = ["uni.test".to_owned()];
        assert!(domains_allow(&domains, "uni.test") && domains_allow(&domains, "a.b.uni.test"));
        assert!(!domains_allow(&domains, "alumni-uni.test") && !domains_allow(&domains, "test"));
        assert!(domains_allow(&[], "elsewhere.test"));
    }
}
