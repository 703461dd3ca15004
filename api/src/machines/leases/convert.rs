//! Conversions to and from [`wire::leases`](crate::wire::leases).

use crate::convert::{ConvertFrom, time};
use crate::wire::leases::{Event, Lease};
use onward_statemachine::machines::leases;
use std::net::IpAddr;

impl ConvertFrom<(IpAddr, leases::Lease)> for Lease {
    fn convert_from((address, lease): (IpAddr, leases::Lease)) -> Self {
        Lease {
            address,
            mac: lease.client.map(|client| client.to_string()),
            host: lease.host,
            since: time(lease.since),
            until: time(lease.until),
            modified: lease.modified.0,
        }
    }
}

impl ConvertFrom<leases::Event> for Event {
    fn convert_from(event: leases::Event) -> Self {
        match event {
            leases::Event::Taken {
                address,
                client,
                host,
                until,
            } => Event::Taken {
                address,
                mac: client.to_string(),
                host,
                until: time(until),
            },
            leases::Event::Released { address } => Event::Released { address },
            leases::Event::Declined { address, until } => Event::Declined {
                address,
                until: time(until),
            },
        }
    }
}
