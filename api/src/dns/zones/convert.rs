//! Conversions to and from [`wire::zones`](crate::wire::zones).

use super::convert_keys::wire_signing;
use super::master;
use crate::convert::{ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::zones::{Change, Event, Gone, Origin, Records, Replace, Zone};
use onward_statemachine::dns::zones::{self, Name, RrsetKey, Set};

impl ConvertFrom<(Name, zones::Zone)> for Zone {
    fn convert_from((name, zone): (Name, zones::Zone)) -> Self {
        let soa = zone.soa.data.iter().next().unwrap_or_default();
        Zone {
            serial: zone.serial(),
            soa: master::data_text(zones::kind::SOA, soa),
            soa_ttl: zone.soa.ttl,
            records: zone.records,
            signing: zone.signing.as_ref().map(|signing| wire_signing(&name, signing)),
            created: zone.created.0,
            modified: zone.modified.0,
            name: name.to_string(),
        }
    }
}

impl ConvertFrom<(RrsetKey, Set)> for Records {
    fn convert_from(((name, kind), set): (RrsetKey, Set)) -> Self {
        Records {
            name: format!("{}.", name.to_string().trim_end_matches('.')),
            kind: master::type_name(kind),
            ttl: set.ttl,
            data: set
                .data
                .iter()
                .map(|data| master::data_text(kind, data))
                .collect(),
        }
    }
}

pub(super) fn parse_records(records: &Records, zone: &Name) -> Result<(RrsetKey, Set), Invalid> {
    master::typed(zone, &records.name, &records.kind, records.ttl, &records.data)
}

pub(super) fn name(text: &str) -> Result<Name, Invalid> {
    text.parse()
        .map_err(|error: zones::DomainError| Invalid::new("zone", error.to_string()))
}

impl TryConvertFrom<Change> for zones::Command {
    fn try_convert_from(change: Change) -> Result<Self, Invalid> {
        let zone = name(&change.zone)?;
        let sets = change.records.iter().enumerate().map(|(place, records)| {
            let at = |error: Invalid| Invalid::new(format!("records[{place}].{}", error.field), error.reason);
            parse_records(records, &zone).map_err(at)
        });
        let sets = sets.collect::<Result<_, _>>()?;
        let expect = None;
        Ok(zones::Command::Change {
            zone,
            sets,
            expect,
            soa: None,
        })
    }
}

impl TryConvertFrom<Replace> for zones::Command {
    fn try_convert_from(replace: Replace) -> Result<Self, Invalid> {
        let zone = name(&replace.zone)?;
        let (soa, sets) =
            master::whole(&zone, &replace.text, false).map_err(|why| Invalid::new("text", why))?;
        Ok(zones::Command::Replace {
            zone,
            soa,
            sets,
            expect: None,
        })
    }
}

impl ConvertFrom<zones::Event> for Event {
    fn convert_from(event: zones::Event) -> Self {
        match event {
            zones::Event::Changed {
                zone,
                soa,
                sets,
                removed,
            } => Event::Changed {
                zone: zone.to_string(),
                serial: zones::serial_of(&soa),
                records: sets.into_iter().map(Records::convert_from).collect(),
                removed: removed
                    .into_iter()
                    .map(|(name, kind)| Gone {
                        name: name.to_string(),
                        kind: master::type_name(kind),
                    })
                    .collect(),
            },
            zones::Event::Removed { zone } => Event::Removed {
                zone: zone.to_string(),
            },
            zones::Event::Signed { zone, soa, signing } => Event::Signed {
                serial: zones::serial_of(&soa),
                signing: signing.map(|signing| wire_signing(&zone, &signing)),
                zone: zone.to_string(),
            },
            zones::Event::Followed { zone, origin } => Event::Followed {
                zone: zone.to_string(),
                servers: origin.map_or(Vec::new(), |origin| Origin::convert_from(origin).servers),
            },
            zones::Event::Expired { zone } => Event::Expired {
                zone: zone.to_string(),
            },
            zones::Event::Checked { zone } => Event::Checked {
                zone: zone.to_string(),
            },
            zones::Event::KeySet { name, .. } => Event::KeySet {
                key: name.to_string(),
            },
            zones::Event::KeyRemoved { name } => Event::KeyRemoved {
                key: name.to_string(),
            },
            zones::Event::Staged { content, sets } => Event::PartCame {
                zone: content.zone.to_string(),
                sets: sets.len(),
            },
            zones::Event::Loaded { content, soa } => Event::Loaded {
                zone: content.zone.to_string(),
                serial: zones::serial_of(&soa),
            },
            zones::Event::Swept { content } => Event::Swept {
                zone: content.zone.to_string(),
            },
        }
    }
}
