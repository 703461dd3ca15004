//! Zones as JSON.

mod keys;
mod names;

use super::common::Time;
pub use keys::*;
pub use names::*;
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
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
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
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct RecordsChange {
    /// The current RRset; null if it would be added.
    pub before: Option<Records>,
    /// The new RRset; null if it would be removed.
    pub after: Option<Records>,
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
