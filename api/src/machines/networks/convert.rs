//! Conversions to and from [`wire::networks`](crate::wire::networks).

use crate::convert::{Convert, ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::networks::{Event, Set, Spec};
use onward_statemachine::Revision;
use onward_statemachine::machines::networks::{self, AddressRange};

fn ranges(field: &str, texts: &[String]) -> Result<Vec<AddressRange>, Invalid> {
    let range = |text: &String| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        match (first.trim().parse(), last.trim().parse()) {
            (Ok(first), Ok(last)) => Ok(AddressRange { first, last }),
            _ => Err(Invalid::new(
                field,
                format!("`{text}` is not an address or a range such as `10.0.0.100-10.0.0.200`"),
            )),
        }
    };
    texts.iter().map(range).collect()
}

impl TryConvertFrom<Spec> for networks::Spec {
    fn try_convert_from(spec: Spec) -> Result<Self, Invalid> {
        let invalid = |_| {
            Invalid::new(
                "cidr",
                format!(
                    "`{}` is not a subnet such as `10.0.0.0/24` or `2001:db8::/64`",
                    spec.cidr
                ),
            )
        };
        Ok(networks::Spec {
            cidr: spec.cidr.trim().parse().map_err(invalid)?,
            pools: ranges("pools", &spec.pools)?,
            reserved: ranges("reserved", &spec.reserved)?,
            name: spec.name,
            gateway: spec.gateway,
            vlan: spec.vlan,
            shared_network: spec.shared_network,
            lease_s: spec.lease_s,
            options: spec
                .options
                .into_iter()
                .map(|(name, value)| (name, value.to_string()))
                .collect(),
        })
    }
}

impl ConvertFrom<networks::Spec> for Spec {
    fn convert_from(spec: networks::Spec) -> Self {
        let texts = |ranges: &[AddressRange]| ranges.iter().map(AddressRange::to_string).collect();
        let option = |(name, json): (String, String)| (name, serde_json::from_str(&json).unwrap_or_default());
        Spec {
            name: spec.name,
            cidr: spec.cidr.to_string(),
            gateway: spec.gateway,
            vlan: spec.vlan,
            shared_network: spec.shared_network,
            pools: texts(&spec.pools),
            reserved: texts(&spec.reserved),
            lease_s: spec.lease_s,
            options: spec.options.into_iter().map(option).collect(),
        }
    }
}

impl TryConvertFrom<Set> for networks::Command {
    fn try_convert_from(set: Set) -> Result<Self, Invalid> {
        Ok(networks::Command::Set {
            spec: set.network.try_convert()?,
            expect: set.expect_revision.map(Revision),
        })
    }
}

impl ConvertFrom<networks::Event> for Event {
    fn convert_from(event: networks::Event) -> Self {
        match event {
            networks::Event::Set { spec } => Event::Set {
                name: spec.name.clone(),
                spec: spec.convert(),
            },
            networks::Event::Deleted { name } => Event::Deleted { name },
        }
    }
}
