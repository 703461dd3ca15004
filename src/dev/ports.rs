//! Chooses the ports of a development cluster.

use crate::config::Config;
use crate::ports::PORTS;
use anyhow::Context;
use onward_ports::Reservation;
use std::net::{Ipv4Addr, SocketAddr};

/// The ports stay reserved while this lives, so that a node that is down gets them back.
pub struct PortPlan {
    /// `None` if free ports are picked.
    base: Option<u16>,
    reserved: Vec<Reservation>,
}

impl PortPlan {
    /// For a new cluster. A `base` of 0 picks free ports.
    pub fn new(base: u16) -> Self {
        PortPlan {
            base: (base != 0).then_some(base),
            reserved: Vec::new(),
        }
    }

    /// For an existing cluster, whose first node has this configuration.
    pub fn resume(first: &Config) -> Self {
        let base = first.http.listen.port();
        let has_base = base.checked_add(1) == Some(first.peer.listen.port());
        PortPlan::new(if has_base { base } else { 0 })
    }

    /// Reserves the ports of an existing node, unless something else has.
    pub fn keep(&mut self, node: &Config) -> anyhow::Result<()> {
        let mut node = node.clone();
        for port in PORTS {
            self.reserved.extend(Reservation::of(*(port.setting)(&mut node))?);
        }
        Ok(())
    }

    /// The port at this distance from the base port, or else a free one.
    pub fn port(&mut self, offset: u16) -> anyhow::Result<SocketAddr> {
        if let Some(base) = self.base {
            let port = base
                .checked_add(offset)
                .with_context(|| format!("--base-port {base}: the cluster would need a port above 65535"))?;
            return Ok(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        }
        let reservation = Reservation::loopback().context("--base-port 0: cannot find a free port")?;
        let address = reservation.address();
        self.reserved.push(reservation);
        Ok(address)
    }
}
