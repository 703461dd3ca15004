//! Conversions of service addresses.

use crate::convert::{Convert, ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::networks::{Event, ServiceAddressSpec};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::services::addresses::{self, Holder, Mode, Service};
use std::collections::BTreeSet;
use std::net::IpAddr;

const SERVICES: [(Service, &str); 3] = [
    (Service::Ingress, "ingress"),
    (Service::Dns, "dns"),
    (Service::Api, "api"),
];

pub(super) fn address(text: &str) -> Result<IpAddr, Invalid> {
    let invalid = |_| {
        Invalid::new(
            "address",
            format!("`{text}` is not an IP address without a prefix length"),
        )
    };
    text.parse().map_err(invalid)
}

fn services(names: &[String]) -> Result<BTreeSet<Service>, Invalid> {
    if names.is_empty() {
        return Ok(SERVICES.map(|(service, _)| service).into());
    }
    let service = |name: &String| match SERVICES.iter().find(|(_, known)| known == name) {
        Some((service, _)) => Ok(*service),
        None => Err(Invalid::new(
            "services",
            format!("unknown service `{name}`: expected `ingress`, `dns` or `api`"),
        )),
    };
    names.iter().map(service).collect()
}

impl TryConvertFrom<ServiceAddressSpec> for addresses::Spec {
    fn try_convert_from(spec: ServiceAddressSpec) -> Result<Self, Invalid> {
        Ok(addresses::Spec {
            address: address(&spec.address)?,
            mode: match spec.mode.as_str() {
                "floating" => Mode::Floating,
                "routed" => Mode::Routed,
                _ => return Err(Invalid::new("mode", "expected `floating` or `routed`")),
            },
            services: services(&spec.services)?,
            interface: spec.interface,
            selector: Selector::parse(&spec.selector)
                .map_err(|error| Invalid::new("selector", error.to_string()))?,
        })
    }
}

impl ConvertFrom<addresses::Spec> for ServiceAddressSpec {
    fn convert_from(spec: addresses::Spec) -> Self {
        let services = SERVICES
            .iter()
            .filter(|(service, _)| spec.services.contains(service));
        let mode = match spec.mode {
            Mode::Floating => "floating",
            Mode::Routed => "routed",
        };
        ServiceAddressSpec {
            address: spec.address.to_string(),
            mode: mode.to_owned(),
            services: services.map(|(_, name)| (*name).to_owned()).collect(),
            interface: spec.interface,
            selector: spec.selector.to_string(),
        }
    }
}

impl ConvertFrom<addresses::Event> for Event {
    fn convert_from(event: addresses::Event) -> Self {
        let address = event.address().to_string();
        match event {
            addresses::Event::Set { spec } => Event::AddressSet {
                address,
                spec: spec.convert(),
            },
            addresses::Event::Deleted { .. } => Event::AddressDeleted { address },
            addresses::Event::HolderChanged { holder, .. } => Event::HolderChanged {
                address,
                node: holder.node().map(|node| node.0),
                holding: matches!(holder, Holder::Active { run: 1.., .. }),
            },
            addresses::Event::Reported { node, problem, .. } => Event::AddressReported {
                address,
                node: node.0,
                problem,
            },
        }
    }
}
