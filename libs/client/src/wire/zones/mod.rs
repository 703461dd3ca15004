//! Zones as JSON.

mod keys;
mod names;

use super::common::Time;
pub use keys::*;
pub use names::*;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A DNS zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Zone {
    /// The name of the zone, without a trailing dot.
    pub name: String,
    /// The zone's serial number, which increases with each change.
    pub serial: u32,
    /// The data of the zone's SOA record.
    pub soa: String,
    /// The SOA record's TTL, in seconds.
    pub soa_ttl: u32,
    /// The number of records besides the SOA record.
    pub records: u64,
    /// The zone's DNSSEC configuration, if it is signed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signing: Option<Signing>,
    /// The revision at which the zone was created.
    pub created: u64,
    /// The revision of the last change. Use this value in `If-Match`.
    pub modified: u64,
}

/// A DNS zone in a manifest.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ZoneSpec)]
pub struct Spec {
    /// The name of the zone.
    pub name: String,
    /// The zone's records in zone file format (RFC 1035), including the SOA record. The cluster manages the serial
    /// number, and uses the serial given here only if it is newer.
    pub text: String,
}

/// A zone in zone file format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ZoneText)]
pub struct Text {
    /// The zone's records in zone file format (RFC 1035), including the SOA record.
    pub text: String,
}

/// The differences between a zone and a zone file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ZoneDifference)]
pub struct Difference {
    /// The records that are in the file but not in the zone, as zone file lines.
    pub added: Vec<String>,
    /// The records that are in the zone but not in the file, as zone file lines.
    pub removed: Vec<String>,
}

/// An RRset: all records with the same name and type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ZoneRecords)]
pub struct Records {
    /// The record name. A name that ends with a dot or with the zone's name is fully qualified; other names are
    /// relative to the zone. Use `@` for the zone apex.
    pub name: String,
    /// The record type, such as `A`, `MX` or `TYPE1000`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The TTL, in seconds. Default: 3600.
    #[serde(default = "ttl")]
    pub ttl: u32,
    /// The data of each record, in zone file syntax. Unquoted text is treated as a single string. Use an empty list to
    /// delete the RRset.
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

/// Changes records in the zone specified in the URL path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ZoneChanges)]
pub struct Changes {
    /// The complete new RRset for each name and type.
    pub records: Vec<Records>,
}

/// A preview of changes to a zone's records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ZoneRecordsPlan)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct RecordsPlan {
    /// The RRsets that would change, in their stored form.
    pub changes: Vec<RecordsChange>,
    /// The records to send to apply the plan. These are the requested records, with a trailing dot added to targets
    /// outside the zone.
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

/// Creates or replaces a zone from a zone file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ReplaceZone)]
pub struct Replace {
    /// The name of the zone.
    pub zone: String,
    /// The zone's records in zone file format (RFC 1035), including the SOA record.
    pub text: String,
}

/// An event related to a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = ZoneEvent)]
pub enum Event {
    /// A zone was created or changed.
    Changed {
        /// The name of the zone.
        zone: String,
        /// The zone's new serial number.
        serial: u32,
        /// The RRsets that were added or changed.
        records: Vec<Records>,
        /// The names and types of the removed RRsets.
        removed: Vec<Gone>,
    },
    /// A zone and all of its records were deleted.
    Removed {
        /// The name of the zone.
        zone: String,
    },
    /// A zone's DNSSEC configuration changed, its signatures were renewed, or signing was disabled.
    Signed {
        /// The name of the zone.
        zone: String,
        /// The zone's new serial number.
        serial: u32,
        /// The zone's new DNSSEC configuration, if it is signed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        signing: Option<Signing>,
    },
    /// A zone was converted to or from a secondary zone.
    Followed {
        /// The name of the zone.
        zone: String,
        /// The primary servers.
        servers: Vec<String>,
    },
    /// A secondary zone expired because it could not be refreshed from its primary servers in time, and must no longer
    /// be used.
    Expired {
        /// The name of the zone.
        zone: String,
    },
    /// A refresh check found that a secondary zone is up to date.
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
    /// Part of a large zone was received. The zone is updated once all parts have been received.
    PartCame {
        /// The name of the zone.
        zone: String,
        /// The number of RRsets in the part.
        sets: usize,
    },
    /// A large zone was replaced after all of its parts were received.
    Loaded {
        /// The name of the zone.
        zone: String,
        /// The zone's new serial number.
        serial: u32,
    },
    /// Records that no longer belong to any zone were deleted.
    Swept {
        /// The name of the zone that the records belonged to.
        zone: String,
    },
}

/// The name and type of a removed RRset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ZoneRecordsGone)]
pub struct Gone {
    /// The record name.
    pub name: String,
    /// The record type, such as `A`, `MX` or `TYPE1000`.
    #[serde(rename = "type")]
    pub kind: String,
}

/// A DNS query to explain.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = DnsQuestion)]
pub struct Question {
    /// The fully qualified name to query.
    pub name: String,
    /// The record type, such as `A`, `MX` or `TYPE1000`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The client address to simulate. Default: the local host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
}

/// The answer to a DNS query, with its explanation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DnsExplained)]
pub struct Explained {
    /// The DNS response code, such as `NOERROR`, `NXDOMAIN` or `REFUSED`.
    pub code: String,
    /// Whether the response is authoritative.
    pub authoritative: bool,
    /// The records of the answer section.
    pub answers: Vec<Records>,
    /// The records of the authority section.
    pub authorities: Vec<Records>,
    /// Human-readable steps that explain how the query was resolved, in order.
    pub steps: Vec<String>,
}

/// A DNS query that the node received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DnsQuery)]
pub struct Query {
    /// When the query was received, with one-second precision.
    pub at: Time,
    /// The address of the client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The transport protocol: `udp`, `tcp`, `tls` or `https`.
    pub transport: String,
    /// The queried name.
    pub name: String,
    /// The record type, such as `A`, `MX` or `TYPE1000`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The DNS response code, such as `NOERROR`, `NXDOMAIN` or `REFUSED`.
    pub code: String,
}

/// A sample of recent DNS queries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DnsQueries)]
pub struct Recent {
    /// The queries, newest first. Under heavy load, only the first queries in each second are recorded.
    pub queries: Vec<Query>,
}
