//! The wire types that are the whole body of a request, a response or a stream message.

use super::{
    Batch, Entry, JournalPage, Nothing, Page, Problem, Results, Stamped, access, addons, app_data,
    app_figures, assets, backup, boots, catalog, certificates, cluster, files, history, inventory, ipam,
    jobs, kv, latest, leases, manifest, members, netboot, nodes, objects, power, progress, pushes, reboots,
    rollouts, search, secrets, settings, sso, storages, summary, system, teams, timeline, zones,
};
use crate::decode::{Decode, decoders};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The fields that [`Stamped`] adds to its value.
#[derive(Deserialize)]
struct Stamp {
    revision: u64,
    age_ms: Option<u64>,
}

/// Implements [`Decode`] for `Stamped<T>` with one pass for the stamp and one for `T`, which must ignore the stamp's fields.
/// The derived implementation would buffer the document, and compile another decoder for every type within `T`.
macro_rules! stamped_decoders {
    ($($Type:ty,)*) => {$(
        impl Decode for Stamped<$Type> {
            #[inline(never)]
            fn decode(json: &[u8]) -> serde_json::Result<Self> {
                let Stamp { revision, age_ms } = serde_json::from_slice(json)?;
                let value = serde_json::from_slice(json)?;
                Ok(Stamped { value, revision, age_ms })
            }
        }
    )*};
}

// Responses.
stamped_decoders! {
    JournalPage,
    Nothing,
    Page<Map<String, Value>>,
    Page<access::Role>,
    Page<access::Token>,
    Page<assets::Asset>,
    Page<catalog::Instance>,
    Page<catalog::Service>,
    Page<certificates::Certificate>,
    Page<files::File>,
    Page<jobs::Run>,
    Page<kv::Pair>,
    Page<latest::apps::App>,
    Page<latest::machines::Machine>,
    Page<leases::Lease>,
    Page<netboot::Template>,
    Page<objects::Entry>,
    Page<objects::History>,
    Page<objects::Transaction>,
    Page<progress::Discovered>,
    Page<reboots::Round>,
    Page<rollouts::Build>,
    Page<rollouts::Failure>,
    Page<rollouts::Instance>,
    Page<rollouts::Release>,
    Page<rollouts::Rollout>,
    Page<search::FolderItem>,
    Page<secrets::Secret>,
    Page<teams::Team>,
    Page<storages::Blob>,
    Page<storages::Storage>,
    Page<zones::Key>,
    Page<zones::Records>,
    Page<zones::Zone>,
    Results,
    access::Invited,
    access::Joined,
    access::Policy,
    access::RenewedKeys,
    access::Role,
    access::Session,
    access::Ticket,
    access::Token,
    access::WhoAmI,
    addons::Addons,
    app_data::Backups,
    app_figures::Addresses,
    app_figures::AllFigures,
    assets::Asset,
    backup::Backups,
    catalog::Instance,
    certificates::Authority,
    certificates::Upload,
    cluster::StateHash,
    cluster::Status,
    files::Content,
    files::Received,
    history::Diff,
    history::Reversal,
    history::Why,
    inventory::Inventory,
    ipam::StoredPlan,
    jobs::Jobs,
    jobs::Run,
    jobs::Started,
    kv::Deleted,
    kv::Pair,
    kv::TxnResult,
    latest::apps::App,
    latest::machines::Machine,
    latest::machines::Placements,
    manifest::Exported,
    manifest::Plan,
    members::AdmittedMember,
    members::Leader,
    netboot::Changes,
    netboot::Template,
    netboot::Versions,
    nodes::Invited,
    nodes::Nodes,
    objects::Allocated,
    objects::Committed,
    objects::Head,
    objects::Object,
    objects::TransactionDetail,
    power::Hardware,
    power::Power,
    pushes::Hook,
    reboots::Round,
    reboots::Started,
    rollouts::Build,
    rollouts::Queued,
    rollouts::Release,
    rollouts::Rollout,
    search::Matches,
    secrets::Rotated,
    secrets::Revealed,
    settings::Settings,
    sso::Finished,
    sso::Polled,
    sso::Started,
    sso::Status, sso::Visited,
    teams::Defaults,
    teams::Team,
    storages::Imported,
    storages::Kept,
    storages::Programs,
    storages::Storage,
    summary::OfNode,
    summary::Summary,
    system::JournalState,
    timeline::Counts,
    timeline::Timeline,
    zones::Difference,
    zones::Explained,
    zones::KeySecret,
    zones::Recent,
    zones::RecordsPlan,
    zones::Zone,
}

// Requests, stream messages, and responses whose value does not ignore unknown fields.
decoders! {
    Batch,
    Entry,
    Problem,
    Stamped<zones::Origin>,
    Value,
    access::CreateToken,
    access::Invite,
    access::Join,
    access::RenewKeys,
    access::Rules,
    access::Ticket,
    app_data::Import,
    app_data::Move,
    app_data::Restore,
    assets::Files,
    assets::Release,
    boots::Once,
    catalog::Register,
    catalog::SetHealth,
    catalog::SetMaintenance,
    catalog::Spec,
    certificates::GivenCertificate,
    files::Upload,
    history::Revert,
    ipam::AddressPlan,
    kv::Change,
    kv::Txn,
    kv::Value,
    latest::apps::Spec,
    latest::machines::Labels,
    latest::machines::Reason,
    latest::machines::Register,
    latest::machines::Rehearsal,
    latest::machines::Spec,
    latest::machines::StateChange,
    manifest::Manifest,
    members::NewMember,
    members::Transfer,
    netboot::Change,
    netboot::Spec,
    nodes::Invite,
    nodes::Labels,
    nodes::Roles,
    objects::Allocate,
    objects::Commit,
    power::Order,
    reboots::Start,
    rollouts::Deploy,
    rollouts::LogPart,
    rollouts::NewRelease,
    rollouts::Restart,
    rollouts::Rollback,
    secrets::Value,
    settings::Change,
    sso::Finish,
    sso::Poll,
    sso::Start, sso::Visit,
    teams::Assign,
    teams::Quota,
    storages::Pack,
    storages::Settings,
    system::Compact,
    system::Retention,
    timeline::BriefEntry,
    zones::Changes,
    zones::Origin,
    zones::Question,
    zones::SetKey,
    zones::Sign,
    zones::Text,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_passes_decode_what_the_derived_decoder_does() {
        for json in [
            r#"{"deleted": 2, "revision": 7}"#,
            r#"{"age_ms": 3, "revision": 7, "later": {"revision": 1}, "deleted": 2}"#,
            r#"{"deleted": 2}"#,
            r#"{"revision": 7}"#,
        ] {
            let decoded = Stamped::<kv::Deleted>::decode(json.as_bytes());
            assert_eq!(decoded.ok(), serde_json::from_str(json).ok(), "{json}");
        }
    }
}
