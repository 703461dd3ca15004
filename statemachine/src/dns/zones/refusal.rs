use super::Name;
use super::copies::PRIMARIES_MAX;
use super::keys::GRANTS_MAX;
use super::signing::KEYS_MAX;
use super::types::*;
use crate::core::{Revision, Stop};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error(
        "zone `{zone}` not found; see `onward dns zone list`, or create it with `onward dns zone create {zone}`"
    )]
    NotFound { zone: Name },
    #[error("revision mismatch: zone `{zone}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        zone: Name,
        expected: Revision,
        /// 0 where there is none.
        actual: Revision,
    },
    #[error("zone `{zone}` must have exactly one SOA record, at the zone apex")]
    Soa { zone: Name },
    #[error("`{name}` is not in zone `{zone}`")]
    Outside { zone: Name, name: Name },
    /// A query-only type, or a type that is generated on demand.
    #[error("records of type {} cannot be stored in a zone (found at `{name}`)", kind::name(*kind))]
    Unkept { name: Name, kind: u16 },
    #[error("`{name}` cannot have both a CNAME record and other records (RFC 1034, 3.6.2)")]
    AliasNotAlone { name: Name },
    #[error("`{name}` has multiple records of type {}, but only one is allowed", kind::name(*kind))]
    Several { name: Name, kind: u16 },
    #[error(
        "the record set of type {} at `{name}` is too large: {bytes} bytes (maximum {SET_BYTES_MAX})", kind::name(*kind)
    )]
    TooLarge { name: Name, kind: u16, bytes: usize },
    #[error("the TTL of `{name}` is too large: {ttl} (maximum {TTL_MAX})")]
    Ttl { name: Name, ttl: u32 },
    #[error(
        "zone `{zone}` must have 1 to {KEYS_MAX} DNSSEC keys, including a current key for the parent \
         zone's DS record"
    )]
    Keys { zone: Name },
    #[error("zone `{zone}` is not signed")]
    NotSigned { zone: Name },
    #[error(
        "cannot set records of type {} at `{name}`: this cluster signs zone `{zone}` and generates \
         them automatically", kind::name(*kind)
    )]
    Made { zone: Name, name: Name, kind: u16 },
    #[error("zone `{zone}` contains DNSSEC records from another signer (type {}); import the zone without \
         them first", kind::name(*kind))]
    SignedElsewhere { zone: Name, kind: u16 },
    #[error("zone `{zone}` is signed by this cluster; unsign it before making it a secondary zone")]
    SignedHere { zone: Name },
    #[error("zone `{zone}` is a read-only secondary zone; make the change on its primary server")]
    Copied { zone: Name },
    #[error("zone `{zone}` is not a secondary zone")]
    NoCopy { zone: Name },
    #[error("too many primary servers for zone `{zone}`: {count} (maximum {PRIMARIES_MAX})")]
    Primaries { zone: Name, count: usize },
    /// A concurrent change came first.
    #[error("zone `{zone}` was modified concurrently; try again")]
    Outdated { zone: Name },
    #[error("the import of zone `{zone}` is no longer in progress; start the import again")]
    NoLoad { zone: Name },
    #[error(
        "cannot import zone `{zone}`: names must be in canonical order (RFC 4034, 6.1), with all records \
         of a name in one chunk"
    )]
    Disorder { zone: Name },
    #[error("TSIG key `{key}` not found")]
    NoKey { key: Name },
    #[error("too many zones for TSIG key `{key}`: {count} (maximum {GRANTS_MAX})")]
    Grants { key: Name, count: usize },
    #[error("TSIG key `{key}` is not allowed to change records of type {} at `{name}` in zone `{zone}`", kind::name(*kind))]
    NotGranted {
        key: Name,
        zone: Name,
        name: Name,
        kind: u16,
    },
    /// A condition of a dynamic update.
    #[error("dynamic DNS update prerequisite failed: `{name}` must {}", if *is_there { "exist" } else { "not exist" })]
    NameCondition { name: Name, is_there: bool },
    #[error(
        "dynamic DNS update prerequisite failed: the specified records of type {} at `{name}` must {}", kind::name(*kind),
        if *is_there { "exist" } else { "not exist" }
    )]
    SetCondition { name: Name, kind: u16, is_there: bool },
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}
