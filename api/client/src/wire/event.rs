//! The journal on the wire.

use super::common::Time;
use super::{
    access, assets, boots, catalog, certificates, files, ipam, known, kv, latest, leases, netboot, objects,
    power, progress, pushes, reboots, rollouts, secrets, settings, system, zones,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// All events of one revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JournalEntry)]
pub struct Entry {
    /// The revision: the `after` to go on with.
    pub revision: u64,
    /// When, by the clock of the cluster.
    pub at: Time,
    /// The author of the command: `cli:ops@desk`, `http:10.0.0.9`.
    pub actor: String,
    /// The id of the command: the `Idempotency-Key` of its request.
    pub command_id: Uuid,
    /// The events, in order.
    #[serde(deserialize_with = "known::items")]
    pub events: Vec<Event>,
}

/// A page of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JournalPage {
    /// The entries, in order of revision.
    pub items: Vec<Entry>,
    /// The `after` of the next page: everything up to here was looked at.
    pub next_after: u64,
    /// With `newest`: the `before` of the page before this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_before: Option<u64>,
    /// Whether the end of the journal was reached; with `newest`, its beginning.
    pub complete: bool,
}

/// An event: `area` and `event` name its type, and the other fields belong to that type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "area", rename_all = "snake_case")]
pub enum Event {
    /// An event of the system itself.
    System(system::SystemEvent),
    /// An event of a key-value pair.
    Kv(kv::Event),
    /// An event of a service instance.
    Catalog(catalog::Event),
    /// An event of a machine.
    Machines(latest::machines::Event),
    /// An event of the address plan.
    AddressPlan(ipam::Event),
    /// An event of a boot template.
    BootTemplates(netboot::Event),
    /// An event of the object database.
    Objects(objects::Event),
    /// An event of an app.
    Apps(latest::apps::Event),
    /// An event of a build.
    Builds(rollouts::BuildEvent),
    /// An event of a release.
    Releases(rollouts::ReleaseEvent),
    /// An event of a rollout or an instance.
    Rollouts(rollouts::RolloutEvent),
    /// An event of a token or a role.
    Access(access::Event),
    /// An event of a secret.
    Secrets(secrets::Event),
    /// An event of a machine's boot.
    Boots(boots::Event),
    /// An event of a file.
    Files(files::Event),
    /// An event of a DHCP lease.
    Leases(leases::Event),
    /// An event of a machine's boot progress.
    Progress(progress::Event),
    /// An event of a machine's power.
    Power(power::Event),
    /// An event of a round of reboots.
    Reboots(reboots::Event),
    /// An event of an asset.
    Assets(assets::Event),
    /// An event of a DNS zone.
    Zones(zones::Event),
    /// To the settings of the site.
    Settings(settings::Event),
    /// An event of a certificate for HTTPS.
    Certificates(certificates::Event),
    /// An event of an app's repository.
    Pushes(pushes::Event),
}

impl Event {
    /// The names of the areas, as `area` has them.
    pub const AREAS: [&'static str; 24] = [
        "system",
        "kv",
        "catalog",
        "machines",
        "address_plan",
        "boot_templates",
        "objects",
        "apps",
        "builds",
        "releases",
        "rollouts",
        "access",
        "secrets",
        "boots",
        "files",
        "leases",
        "progress",
        "power",
        "reboots",
        "assets",
        "zones",
        "settings",
        "certificates",
        "pushes",
    ];
}
