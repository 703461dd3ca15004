use super::Name;
use super::copies::PRIMARIES_MAX;
use super::keys::GRANTS_MAX;
use super::signing::KEYS_MAX;
use super::types::*;
use crate::core::{Revision, Stop};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("there is no zone `{zone}`")]
    NotFound { zone: Name },
    #[error("zone `{zone}` was last modified at revision {actual}, not at {expected}")]
    RevisionMismatch {
        zone: Name,
        expected: Revision,
        /// 0 where there is none.
        actual: Revision,
    },
    #[error("zone `{zone}` takes one start of authority (SOA), at its own name")]
    Soa { zone: Name },
    #[error("`{name}` is not in zone `{zone}`")]
    Outside { zone: Name, name: Name },
    /// A query-only type, or a type that is generated on demand.
    #[error("records of type {kind} are not kept, as that at `{name}`")]
    Unkept { name: Name, kind: u16 },
    #[error(
        "`{name}` has an alias (CNAME) and other records; an alias is alone at its name (RFC 1034, 3.6.2)"
    )]
    AliasNotAlone { name: Name },
    #[error("`{name}` has several records of type {kind}, which there is one of at a name")]
    Several { name: Name, kind: u16 },
    #[error(
        "the records of type {kind} at `{name}` have {bytes} bytes; they take no more than {SET_BYTES_MAX}"
    )]
    TooLarge { name: Name, kind: u16, bytes: usize },
    #[error("the TTL of `{name}` is {ttl}; it takes no more than {TTL_MAX}")]
    Ttl { name: Name, ttl: u32 },
    #[error("zone `{zone}` takes 1 to {KEYS_MAX} keys, one of which the zone above is to vouch for")]
    Keys { zone: Name },
    #[error("zone `{zone}` is not signed")]
    NotSigned { zone: Name },
    #[error(
        "zone `{zone}` is signed by this cluster, which makes the records of type {kind} itself, as that at `{name}`"
    )]
    Made { zone: Name, name: Name, kind: u16 },
    #[error("zone `{zone}` has records of another signer, as of type {kind}: import it without them first")]
    SignedElsewhere { zone: Name, kind: u16 },
    #[error("zone `{zone}` is signed by this cluster: unsign it before it becomes a copy")]
    SignedHere { zone: Name },
    #[error("zone `{zone}` is a copy of what other servers have: change it there")]
    Copied { zone: Name },
    #[error("zone `{zone}` is no copy")]
    NoCopy { zone: Name },
    #[error("zone `{zone}` is copied from {PRIMARIES_MAX} servers at most, not from {count}")]
    Primaries { zone: Name, count: usize },
    /// A concurrent change came first.
    #[error("zone `{zone}` changed meanwhile: try again")]
    Outdated { zone: Name },
    #[error("there is no part of zone `{zone}` that others could follow: import it again")]
    NoLoad { zone: Name },
    #[error("a part of zone `{zone}` takes names in canonical order (RFC 4034, 6.1), each whole")]
    Disorder { zone: Name },
    #[error("there is no key `{key}`")]
    NoKey { key: Name },
    #[error("key `{key}` is for {GRANTS_MAX} zones at most, not for {count}")]
    Grants { key: Name, count: usize },
    #[error("key `{key}` may not change records of type {kind} at `{name}` in zone `{zone}`")]
    NotGranted {
        key: Name,
        zone: Name,
        name: Name,
        kind: u16,
    },
    /// A condition of a dynamic update.
    #[error("it was to be done only if `{name}` is {}", if *is_there { "in use" } else { "not in use" })]
    NameCondition { name: Name, is_there: bool },
    #[error(
        "it was to be done only if there {} records of type {kind} at `{name}`, as they were named",
        if *is_there { "are" } else { "are no" }
    )]
    SetCondition { name: Name, kind: u16, is_there: bool },
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}
