//! Zones of DNS: `/v1/zones`.

mod convert;
mod convert_keys;
pub(crate) mod history;
mod import;
mod keys;
mod manifest;
mod master;
mod plan;
mod query;
mod routes;
pub(crate) mod search;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::subjects::{AffectedObjects, HistoryObject, Life, Subject, Zone, named, whole};
use crate::wire::zones as wire;
use onward_statemachine::dns::zones::{self, Event as Happening};
use onward_statemachine::{Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(zones::Refusal {
    /// The zone does not exist.
    NotFound => 404 "zone_not_found",
    /// The zone is not at the expected revision.
    RevisionMismatch => 412 "zone_revision_mismatch",
    /// A zone must have exactly one SOA record, at its apex.
    Soa => 400 "zone_soa",
    /// The name is not in the zone.
    Outside => 400 "zone_outside",
    /// Records of this type cannot be stored in a zone.
    Unkept => 400 "zone_type",
    /// A name cannot have both a CNAME record and other records.
    AliasNotAlone => 409 "zone_alias_not_alone",
    /// A name can have only one record of this type.
    Several => 400 "zone_several",
    /// The record set is too large.
    TooLarge => 400 "zone_records_too_large",
    /// The TTL is too large.
    Ttl => 400 "zone_ttl",
    /// The zone would have too many DNSSEC keys, or no current key.
    Keys => 400 "zone_keys",
    /// The zone is not signed.
    NotSigned => 409 "zone_not_signed",
    /// Onward generates records of this type for a signed zone.
    Made => 409 "zone_signed",
    /// The zone contains DNSSEC records from another signer.
    SignedElsewhere => 409 "zone_signed_elsewhere",
    /// A zone that this cluster signs cannot become a secondary zone.
    SignedHere => 409 "zone_signed_here",
    /// The zone is a read-only secondary zone.
    Copied => 409 "zone_copied",
    /// The zone is not a secondary zone.
    NoCopy => 409 "zone_no_copy",
    /// The zone has too many primary servers.
    Primaries => 400 "zone_servers",
    /// The zone was modified concurrently.
    Outdated => 409 "zone_outdated",
    /// The zone import is no longer in progress.
    NoLoad => 409 "zone_part_missing",
    /// The chunks of a zone import are not in canonical order.
    Disorder => 400 "zone_part_order",
    /// The TSIG key does not exist.
    NoKey => 404 "dns_key_not_found",
    /// The TSIG key has too many zones.
    Grants => 400 "dns_key_zones",
    /// The TSIG key is not allowed to change these records.
    NotGranted => 403 "dns_key_not_allowed",
    /// A dynamic update's prerequisite about a name failed.
    NameCondition => 409 "zone_name_condition",
    /// A dynamic update's prerequisite about records failed.
    SetCondition => 409 "zone_records_condition",
});

impl AffectedObjects for Happening {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.extend(self.zone().map(|zone| Subject::Zone(Zone(zone.clone()))));
    }
}

impl HistoryObject for Zone {
    const FORM: &'static str = "zone/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "zone").and_then(|name| name.parse().ok()).map(Zone))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "zone/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Zone, self.0.to_string().into_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::Zones(event) if event.zone() == Some(&self.0))
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(zones::get(view, &self.0)?.map(|zone| whole(zone.created, zone.modified)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(zones::get(view, &self.0)?.map(|zone| shown(&wire::Zone::convert_from((self.0.clone(), zone)))))
    }
}
