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
    /// The revision. Pass this value as `after` to resume from here.
    pub revision: u64,
    /// When the events occurred, in cluster time.
    pub at: Time,
    /// The actor who sent the command, such as `cli:ops@desk` or `http:10.0.0.9`.
    pub actor: String,
    /// The ID of the command: the `Idempotency-Key` of its request.
    pub command_id: Uuid,
    /// The events, in order.
    #[serde(deserialize_with = "known::items")]
    pub events: Vec<Event>,
}

/// A page of the event log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JournalPage {
    /// The entries, in order of revision.
    pub items: Vec<Entry>,
    /// The last revision scanned. Pass this value as `after` to get the next page.
    pub next_after: u64,
    /// The `before` value for the next page of older entries. Used only with `newest`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_before: Option<u64>,
    /// Whether this page reaches the end of the event log (or its beginning, with `newest`).
    pub complete: bool,
}

/// An event. The `area` and `event` fields identify its type, which determines the other fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "area", rename_all = "snake_case")]
pub enum Event {
    /// A system event.
    System(system::SystemEvent),
    /// An event in the key-value store.
    Kv(kv::Event),
    /// An event related to a service instance.
    Catalog(catalog::Event),
    /// An event related to a machine.
    Machines(latest::machines::Event),
    /// An event related to the address plan.
    AddressPlan(ipam::Event),
    /// An event related to a boot template.
    BootTemplates(netboot::Event),
    /// An event related to the object database.
    Objects(objects::Event),
    /// An event related to an app.
    Apps(latest::apps::Event),
    /// An event related to a build.
    Builds(rollouts::BuildEvent),
    /// An event related to a release.
    Releases(rollouts::ReleaseEvent),
    /// An event related to a rollout or an instance.
    Rollouts(rollouts::RolloutEvent),
    /// An event related to a token or a role.
    Access(access::Event),
    /// An event related to a secret.
    Secrets(secrets::Event),
    /// An event related to a machine's boot.
    Boots(boots::Event),
    /// An event related to a file.
    Files(files::Event),
    /// An event related to a DHCP lease.
    Leases(leases::Event),
    /// An event related to a machine's boot progress.
    Progress(progress::Event),
    /// An event related to a machine's power.
    Power(power::Event),
    /// An event related to a rolling reboot.
    Reboots(reboots::Event),
    /// An event related to an asset.
    Assets(assets::Event),
    /// An event related to a DNS zone.
    Zones(zones::Event),
    /// An event related to the site settings.
    Settings(settings::Event),
    /// An event related to a certificate for HTTPS.
    Certificates(certificates::Event),
    /// An event related to an app's repository.
    Pushes(pushes::Event),
    /// An event related to a network or a service address.
    Networks(super::networks::Event),
    /// An event related to an alarm, a silence or a notification channel.
    Alarms(super::alarms::Event),
}

impl Event {
    /// The names of the areas, as `area` has them.
    pub const AREAS: [&'static str; 26] = [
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
        "networks",
        "alarms",
    ];
}
