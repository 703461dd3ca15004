//! Deployments: which application runs where, and how it got there.
//!
//! An [app](apps) is declared; a [rollout](instances) fetches its source, has a [build](builds) made, cuts an immutable
//! [release](releases) from it and replaces the running [instance](instances). Appliers do the work and report each
//! step; nothing here touches a process. An app runs where its [data] are.
//!
//! Owns one row of its own: the revision of the last change in the domain, by which appliers and the ingress on every
//! node tell cheaply whether there is anything to look at.

pub mod addons;
pub mod agents;
pub mod apps;
pub mod buckets;
pub mod builds;
pub mod changes;
pub mod data;
pub mod instances;
pub mod jobs;
pub mod nodes;
pub mod pools;
pub mod pushes;
pub(crate) mod references;
pub mod releases;
pub mod trash;

use crate::core::{Context, Fault, Revision, Table, Txn, View};
use crate::keys;

/// The feature level from which on apps run in containers, and nodes reach each other's instances through the node that runs
/// them.
pub const FEATURE_LEVEL: u32 = 5;
/// The feature level from which on apps have several processes, private names and backups, and settings are released apart
/// from code.
pub const PROCESSES_FEATURE_LEVEL: u32 = 9;

/// The feature level of language detection, add-ons and deploy hooks.
pub const DETECTION_FEATURE_LEVEL: u32 = 11;

/// Whether the cluster is at [`PROCESSES_FEATURE_LEVEL`].
pub fn knows_processes(view: &dyn View) -> Result<bool, Fault> {
    Ok(crate::system::gate(view)?.feature_level >= PROCESSES_FEATURE_LEVEL)
}

const CHANGED: Table<(), Revision> = Table::new(keys::DEPLOYMENTS_CHANGED, "deployments changed");

/// The revision of the last change to anything in this domain; 0 before the first.
pub fn changed(view: &dyn View) -> Result<Revision, Fault> {
    Ok(CHANGED.get(view, &())?.unwrap_or_default())
}

/// Notes that something in this domain changes at this revision.
pub(crate) fn touch(txn: &mut Txn<'_>, ctx: &Context) {
    CHANGED.put(txn, &(), &ctx.revision);
}

/// A counting number of some kind of row of an app, from 1.
macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(
            Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
        )]
        pub struct $name(pub u64);

        impl $name {
            /// The one after this.
            pub fn next(self) -> Self {
                $name(self.0 + 1)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.fmt(f)
            }
        }

        impl crate::core::Key for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                self.0.encode(out);
            }
            fn decode(bytes: &mut &[u8]) -> Result<Self, crate::core::Fault> {
                Ok($name(u64::decode(bytes)?))
            }
            fn text(&self) -> String {
                self.to_string()
            }
        }
    };
}
use number;

/// From this level on, ports, routes, secrets and repositories have indexes. Below it, a command that needs them reads all apps.
pub(crate) const INDEXES_FEATURE_LEVEL: u32 = 12;

fn has_indexes(view: &dyn View) -> Result<bool, Fault> {
    Ok(crate::system::gate(view)?.feature_level >= INDEXES_FEATURE_LEVEL)
}

/// Runs once, when the cluster reaches [`INDEXES_FEATURE_LEVEL`].
pub(crate) fn build_indexes(txn: &mut Txn<'_>) -> Result<(), Fault> {
    apps::indexes::build_index(txn)?;
    references::build_index(txn)?;
    instances::private::build_index(txn)?;
    instances::served::build_index(txn)
}
