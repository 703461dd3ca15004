//! Service instances for tests.

use crate::testing::SingleNode;
use onward_statemachine::Command;
use onward_statemachine::services::catalog::{self, Id, Registration, Spec};
use std::net::{IpAddr, Ipv4Addr};

/// An instance at 10.0.0.1:80 with no other details.
pub fn instance(service: &str, instance: &str) -> Registration {
    Registration {
        id: Id::new(service, instance),
        spec: Spec {
            address: IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)),
            port: 80,
            port_name: None,
            tags: Default::default(),
            weight: 1,
            priority: 0,
            metadata: Default::default(),
            ttl_ms: None,
            deregister_after_ms: None,
        },
        expect: None,
    }
}

/// Proposes a catalog command that must be accepted.
pub fn propose(node: &SingleNode, command: catalog::Command) {
    node.accept(Command::Catalog(command));
}
