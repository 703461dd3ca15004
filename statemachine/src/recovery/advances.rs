//! The commands that advance the numbers which other areas own. A recovery and the end of a drill both run them.

use crate::Command;
use crate::core::{Fault, Millis, NodeId, Revision, View};
use crate::dns::zones::{self, Name, Zone};
use crate::log::system;
use crate::objects::{self, Metadata, Storage, VoteRequest};
use crate::services::kv::{self, versions};

/// No cluster makes a revision per microsecond, so the time is later than all that etcd clients have seen.
pub fn etcd_revision(view: &dyn View, now: Millis) -> Result<Option<Command>, Fault> {
    if system::gate(view)?.feature_level < kv::FEATURE_LEVEL {
        return Ok(None);
    }
    let last = versions::timeline(view)?.revision();
    let revision = (last + versions::REVISION_MARGIN)
        .max(now.0 * 1000)
        .min(versions::REVISION_MAX);
    Ok(Some(Command::Kv(kv::Command::Advance { revision })))
}

/// Raises the serials of the zones that were last changed before a revision. Secondary name servers transfer a zone only
/// if its serial has risen (RFC 1034, 4.3.5).
pub fn serials(view: &dyn View, before: Revision, next: impl Fn(u32) -> u32) -> Result<Vec<Command>, Fault> {
    let mut commands = Vec::new();
    for (zone, row) in zones::list(view, None, usize::MAX)?.items {
        if row.modified < before && owns_serial(view, &zone, &row)? {
            commands.push(Command::Zones(zones::Command::Change {
                zone,
                sets: Vec::new(),
                expect: None,
                soa: Some(zones::with_serial_of(&row.soa, next(row.serial()))),
            }));
        }
    }
    Ok(commands)
}

/// The serial of a secondary zone is its primary's, and that of a pre-signed zone is covered by a signature.
fn owns_serial(view: &dyn View, zone: &Name, row: &Zone) -> Result<bool, Fault> {
    let is_presigned = matches!(
        zones::node(view, &row.content(zone), zone)?,
        zones::Node::Sets(sets) if sets.contains_key(&zones::kind::RRSIG)
    );
    Ok(!is_presigned && zones::origin(view, zone)?.is_none())
}

/// The vote on an empty transaction. A ZEO client refuses a server whose last transaction is older than its cache.
pub fn empty_transaction(storage: Storage, owner: NodeId, description: &str) -> Command {
    Command::Objects(objects::Command::Vote {
        storage,
        transaction: None,
        owner,
        pieces: Vec::new(),
        ballot: VoteRequest {
            metadata: Metadata {
                description: description.as_bytes().to_vec(),
                ..Metadata::default()
            },
            tid: None,
            ops: Vec::new(),
            blobs: Vec::new(),
        },
    })
}
