//! Dispatches an event of the log to its area, through traits that each area implements.

use crate::convert::{Convert, ConvertFrom};
use crate::server::access::Kind;
use crate::subjects::{AffectedObjects, Subject, may_read};
use crate::wire;
use onward_access::AuthorizedView;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::journal::Record;
use onward_statemachine::services::kv;
use onward_statemachine::{Event, Revision, files, teams};
use std::collections::BTreeSet;

macro_rules! areas {
    ($($Area:ident $name:literal = $($Log:ident),+;)*) => {
        /// The name of the area that an event belongs to.
        pub(crate) fn area_of(event: &Event) -> &'static str {
            match event {
                event if retention_event(event).is_some() => "system",
                $($(Event::$Log(_))|+ => $name,)*
            }
        }

        impl ConvertFrom<Event> for wire::Event {
            fn convert_from(event: Event) -> Self {
                if let Some(event) = retention_event(&event) {
                    return wire::Event::System(event);
                }
                match event {
                    $($(Event::$Log(event) => wire::Event::$Area(event.convert()),)+)*
                }
            }
        }

        /// Finds the objects that an event affects.
        pub(crate) fn affected_objects(event: &Event, found: &mut BTreeSet<Subject>) {
            match event {
                $($(Event::$Log(event) => AffectedObjects::affected_objects(event, found),)+)*
            }
        }

        #[test]
        fn areas_have_their_wire_names() {
            assert_eq!([$($name),*], wire::Event::AREAS);
        }
    };
}

// A row has the variant of `wire::Event`, its name in events and queries, and the areas of the log that it covers.
areas! {
    System "system" = System, Upgrades, Recovery, LogDrains;
    Kv "kv" = Kv;
    Catalog "catalog" = Catalog;
    Machines "machines" = Registry;
    AddressPlan "address_plan" = Ipam;
    BootTemplates "boot_templates" = Netboot;
    Objects "objects" = Objects;
    Apps "apps" = Apps, AppData, Nodes, Jobs, Addons, Agents, Pools, Trash, Operations, Buckets;
    Builds "builds" = Builds;
    Releases "releases" = Releases;
    Rollouts "rollouts" = Instances;
    Access "access" = Access, Teams;
    Secrets "secrets" = Secrets;
    Boots "boots" = Boots;
    Files "files" = Files;
    Leases "leases" = Leases;
    Progress "progress" = Progress, Provisioning;
    Power "power" = Power;
    Reboots "reboots" = Reboots;
    Assets "assets" = Assets;
    Zones "zones" = Zones;
    Settings "settings" = Settings;
    Certificates "certificates" = Certificates;
    Pushes "pushes" = Pushes;
    Networks "networks" = Networks, ServiceAddresses;
    Alarms "alarms" = Alarms;
}

/// A change of retention is shown as a system event, because watchers expect a key in every key-value event.
fn retention_event(event: &Event) -> Option<wire::SystemEvent> {
    let (prefix, short) = match event {
        Event::Kv(kv::Event::RetentionShortened { prefix }) => (prefix, true),
        Event::Kv(kv::Event::RetentionRestored { prefix, .. }) => (prefix, false),
        _ => return None,
    };
    Some(wire::SystemEvent::KvRetentionSet {
        prefix: prefix.to_string(),
        short,
    })
}

/// Whether the caller may see an event, which takes seeing every object that it affects.
pub(crate) fn shows(view: &AuthorizedView<'_>, event: &Event) -> bool {
    if view.is_whole() {
        return true;
    }
    if let Event::Alarms(event) = event {
        return crate::server::alarm_access::shows_event(view, event);
    }
    if let Event::Access(onward_statemachine::access::Event::DataAccessed(access)) = event
        && access.app().is_none()
    {
        return view.may_read(Kind::Backup, b"");
    }
    let mut subjects = BTreeSet::new();
    affected_objects(event, &mut subjects);
    match subjects.is_empty() {
        true => {
            view.may_read(Kind::Settings, b"")
                && held_for(event).is_none_or(|app| view.may_read(Kind::App, app.0.as_bytes()))
        }
        false => subjects.iter().all(|subject| may_read(view, subject)),
    }
}

/// The app whose archive, backup or repository an event of the file store is about.
fn held_for(event: &Event) -> Option<Name> {
    match event {
        Event::Files(files::Event::Held { holder, .. } | files::Event::Released { holder }) => {
            teams::app_of_holder(holder)
        }
        _ => None,
    }
}

/// Removes the events that the caller may not see from `records`, and the records that have no others.
pub(crate) fn visible(view: &AuthorizedView<'_>, records: &mut Vec<(Revision, Record)>) {
    if !view.is_whole() {
        records.retain_mut(|(revision, record)| {
            view.as_of(*revision, |view| record.events.retain(|event| shows(view, event)));
            !record.events.is_empty()
        });
    }
}
