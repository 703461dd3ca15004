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
    NotFound => 404 "zone_not_found",
    RevisionMismatch => 412 "zone_revision_mismatch",
    Soa => 400 "zone_soa",
    Outside => 400 "zone_outside",
    Unkept => 400 "zone_type",
    AliasNotAlone => 409 "zone_alias_not_alone",
    Several => 400 "zone_several",
    TooLarge => 400 "zone_records_too_large",
    Ttl => 400 "zone_ttl",
    Keys => 400 "zone_keys",
    NotSigned => 409 "zone_not_signed",
    Made => 409 "zone_signed",
    SignedElsewhere => 409 "zone_signed_elsewhere",
    SignedHere => 409 "zone_signed_here",
    Copied => 409 "zone_copied",
    NoCopy => 409 "zone_no_copy",
    Primaries => 400 "zone_servers",
    Outdated => 409 "zone_outdated",
    NoLoad => 409 "zone_part_missing",
    Disorder => 400 "zone_part_order",
    NoKey => 404 "dns_key_not_found",
    Grants => 400 "dns_key_zones",
    NotGranted => 403 "dns_key_not_allowed",
    NameCondition => 409 "zone_name_condition",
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
