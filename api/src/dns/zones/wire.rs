//! Zones as JSON.

pub use super::keys_wire::{
    Algorithm, Denial, Grant, Hmac, Key, KeySecret, Origin, SetKey, Sign, Signing, SigningKey, Stage,
};
use super::master;
pub use super::names::{AmbiguousTarget, qualified_name};
use crate::wire::{Invalid, Time};
use onward_statemachine::dns::zones::{self, Name, RrsetKey, Set};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A zone of DNS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Zone {
    /// The name of the zone, without a dot at its end.
    pub name: String,
    /// The serial number, which rises with each change.
    pub serial: u32,
    /// The data of its start of authority.
    pub soa: String,
    /// The SOA record's TTL, in seconds.
    pub soa_ttl: u32,
    /// The number of records besides the SOA record.
    pub records: u64,
    /// How the zone is signed, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signing: Option<Signing>,
    /// The revision at which the zone was created.
    pub created: u64,
    /// The revision at which it last changed: what `If-Match` compares with.
    pub modified: u64,
}

impl From<(Name, zones::Zone)> for Zone {
    fn from((name, zone): (Name, zones::Zone)) -> Self {
        let soa = zone.soa.data.iter().next().unwrap_or_default();
        Zone {
            serial: zone.serial(),
            soa: master::data_text(zones::kind::SOA, soa),
            soa_ttl: zone.soa.ttl,
            records: zone.records,
            signing: zone.signing.as_ref().map(|signing| Signing::of(&name, signing)),
            created: zone.created.0,
            modified: zone.modified.0,
            name: name.to_string(),
        }
    }
}

/// A zone in a manifest.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ZoneSpec)]
pub struct Spec {
    /// The name of the zone.
    pub name: String,
    /// A master file (RFC 1035), with the start of authority. The serial is the cluster's, unless this one is later.
    pub text: String,
}

/// A zone as text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ZoneText)]
pub struct Text {
    /// A master file (RFC 1035), with the start of authority.
    pub text: String,
}

/// The difference between a zone and a master file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ZoneDifference)]
pub struct Difference {
    /// Lines of a master file that the text has and the zone does not.
    pub added: Vec<String>,
    /// Lines that the zone has and the text does not.
    pub removed: Vec<String>,
}

/// Records of one name and type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ZoneRecords)]
pub struct Records {
    /// Their name: relative to the zone, or whole, ending with a dot or with the name of the zone; `@` is the zone itself.
    pub name: String,
    /// As `A`, `MX` or `TYPE1000`.
    #[serde(rename = "type")]
    pub kind: String,
    /// In seconds.
    #[serde(default = "ttl")]
    pub ttl: u32,
    /// The data of each record, as in a master file; empty to delete the RRset. A text without quotation marks is one string.
    #[serde(default)]
    pub data: Vec<String>,
}

fn ttl() -> u32 {
    3600
}

impl From<(RrsetKey, Set)> for Records {
    fn from(((name, kind), set): (RrsetKey, Set)) -> Self {
        Records {
            name: format!("{}.", name.to_string().trim_end_matches('.')),
            kind: master::type_name(kind),
            ttl: set.ttl,
            data: set
                .data
                .iter()
                .map(|data| master::data_text(kind, data))
                .collect(),
        }
    }
}

impl Records {
    pub(super) fn parsed(&self, zone: &Name) -> Result<(RrsetKey, Set), Invalid> {
        master::typed(zone, &self.name, &self.kind, self.ttl, &self.data)
    }
}

/// Changes records of a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ChangeZone)]
pub struct Change {
    /// The name of the zone.
    pub zone: String,
    /// The complete new RRset for each name and type.
    pub records: Vec<Records>,
}

/// Changes records of the zone that the path names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ZoneChanges)]
pub struct Changes {
    /// The complete new RRset for each name and type.
    pub records: Vec<Records>,
}

/// What a change of records would store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ZoneRecordsPlan)]
#[non_exhaustive]
pub struct RecordsPlan {
    /// The RRsets that would change, in their stored form.
    pub changes: Vec<RecordsChange>,
    /// The records to send in order to apply the plan: those of the request, with a trailing dot on targets outside the zone.
    pub records: Vec<Records>,
    /// A note for each target that got a trailing dot.
    pub notes: Vec<String>,
    /// The revision at which the zone last changed. Send it as `If-Match` to apply exactly this plan.
    pub modified: u64,
}

/// An RRset that would change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ZoneRecordsChange)]
#[non_exhaustive]
pub struct RecordsChange {
    /// The current RRset; null if it would be added.
    pub before: Option<Records>,
    /// The new RRset; null if it would be removed.
    pub after: Option<Records>,
}

pub(super) fn name(text: &str) -> Result<Name, Invalid> {
    text.parse()
        .map_err(|error: zones::DomainError| Invalid::new("zone", error.to_string()))
}

impl TryFrom<Change> for zones::Command {
    type Error = Invalid;
    fn try_from(change: Change) -> Result<Self, Invalid> {
        let zone = name(&change.zone)?;
        let sets = change.records.iter().enumerate().map(|(place, records)| {
            let at = |error: Invalid| Invalid::new(format!("records[{place}].{}", error.field), error.reason);
            records.parsed(&zone).map_err(at)
        });
        let sets = sets.collect::<Result<_, _>>()?;
        let expect = None;
        Ok(zones::Command::Change {
            zone,
            sets,
            expect,
            soa: None,
        })
    }
}

/// Creates or replaces a zone from a master file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ReplaceZone)]
pub struct Replace {
    /// The name of the zone.
    pub zone: String,
    /// A master file (RFC 1035), with the start of authority.
    pub text: String,
}

impl TryFrom<Replace> for zones::Command {
    type Error = Invalid;
    fn try_from(replace: Replace) -> Result<Self, Invalid> {
        let zone = name(&replace.zone)?;
        let (soa, sets) =
            master::whole(&zone, &replace.text, false).map_err(|why| Invalid::new("text", why))?;
        Ok(zones::Command::Replace {
            zone,
            soa,
            sets,
            expect: None,
        })
    }
}

/// An event of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = ZoneEvent)]
pub enum Event {
    /// A zone was created or changed.
    Changed {
        /// The name of the zone.
        zone: String,
        /// The zone's serial since then.
        serial: u32,
        /// The RRsets that were added or changed.
        records: Vec<Records>,
        /// The names and types that have no records any more.
        removed: Vec<Gone>,
    },
    /// A zone is gone with all of its records.
    Removed {
        /// The name of the zone.
        zone: String,
    },
    /// A zone was signed differently, signed again, or unsigned.
    Signed {
        /// The name of the zone.
        zone: String,
        /// The zone's serial since then.
        serial: u32,
        /// How the zone is signed since then, if it is.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        signing: Option<Signing>,
    },
    /// A zone became a secondary of other servers, or ceased to be one.
    Followed {
        /// The name of the zone.
        zone: String,
        /// The primary servers.
        servers: Vec<String>,
    },
    /// A secondary zone expired: its primaries did not confirm it in time, so it must not be used.
    Expired {
        /// The name of the zone.
        zone: String,
    },
    /// The primaries have no newer version of a zone.
    Checked {
        /// The name of the zone.
        zone: String,
    },
    /// A TSIG key was created or updated.
    KeySet {
        /// The name of the key.
        key: String,
    },
    /// A TSIG key was deleted.
    KeyRemoved {
        /// The name of the key.
        key: String,
    },
    /// A part of a large zone arrived; it takes effect once all parts have.
    PartCame {
        /// The name of the zone.
        zone: String,
        /// The number of RRsets in the part.
        sets: usize,
    },
    /// A zone was replaced by the parts that arrived.
    Loaded {
        /// The name of the zone.
        zone: String,
        /// The zone's serial since then.
        serial: u32,
    },
    /// Records that no longer belong to any zone were deleted.
    Swept {
        /// The name of the zone that had them.
        zone: String,
    },
}

/// A name and type without records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ZoneRecordsGone)]
pub struct Gone {
    /// The name.
    pub name: String,
    /// As `A` or `TYPE1000`.
    #[serde(rename = "type")]
    pub kind: String,
}

impl From<zones::Event> for Event {
    fn from(event: zones::Event) -> Self {
        match event {
            zones::Event::Changed {
                zone,
                soa,
                sets,
                removed,
            } => Event::Changed {
                zone: zone.to_string(),
                serial: zones::serial_of(&soa),
                records: sets.into_iter().map(Records::from).collect(),
                removed: removed
                    .into_iter()
                    .map(|(name, kind)| Gone {
                        name: name.to_string(),
                        kind: master::type_name(kind),
                    })
                    .collect(),
            },
            zones::Event::Removed { zone } => Event::Removed {
                zone: zone.to_string(),
            },
            zones::Event::Signed { zone, soa, signing } => Event::Signed {
                serial: zones::serial_of(&soa),
                signing: signing.map(|signing| Signing::of(&zone, &signing)),
                zone: zone.to_string(),
            },
            zones::Event::Followed { zone, origin } => Event::Followed {
                zone: zone.to_string(),
                servers: origin.map_or(Vec::new(), |origin| Origin::from(origin).servers),
            },
            zones::Event::Expired { zone } => Event::Expired {
                zone: zone.to_string(),
            },
            zones::Event::Checked { zone } => Event::Checked {
                zone: zone.to_string(),
            },
            zones::Event::KeySet { name, .. } => Event::KeySet {
                key: name.to_string(),
            },
            zones::Event::KeyRemoved { name } => Event::KeyRemoved {
                key: name.to_string(),
            },
            zones::Event::Staged { content, sets } => Event::PartCame {
                zone: content.zone.to_string(),
                sets: sets.len(),
            },
            zones::Event::Loaded { content, soa } => Event::Loaded {
                zone: content.zone.to_string(),
                serial: zones::serial_of(&soa),
            },
            zones::Event::Swept { content } => Event::Swept {
                zone: content.zone.to_string(),
            },
        }
    }
}

/// A DNS query to explain.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = DnsQuestion)]
pub struct Question {
    /// The whole name.
    pub name: String,
    /// As `A`, `MX` or `TYPE1000`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The address of the client that would ask; this machine by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
}

/// The answer to a DNS query, with its explanation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DnsExplained)]
pub struct Explained {
    /// The code of the answer: `NOERROR`, `NXDOMAIN`, `REFUSED` and others.
    pub code: String,
    /// Whether this node is the authority.
    pub authoritative: bool,
    /// The records of the answer section.
    pub answers: Vec<Records>,
    /// The records of the authority section.
    pub authorities: Vec<Records>,
    /// The steps that led to the answer, for people, in order.
    pub steps: Vec<String>,
}

/// A DNS query that the node received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DnsQuery)]
pub struct Query {
    /// When, to the second.
    pub at: Time,
    /// The address of the client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// `udp`, `tcp`, `tls` or `https`.
    pub transport: String,
    /// The queried name.
    pub name: String,
    /// As `A`, `MX` or `TYPE1000`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The code of the answer.
    pub code: String,
}

/// A sample of recent DNS queries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DnsQueries)]
pub struct Recent {
    /// The newest first; of a busy second, the first ones.
    pub queries: Vec<Query>,
}
