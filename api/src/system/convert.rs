//! Conversions to and from [`wire::system`](crate::wire::system).

use crate::convert::{Convert, ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::system::{Compact, Retention, SystemEvent};
use onward_node::membership::Change;
use onward_statemachine::{NodeId, Revision, retention, system};
use std::collections::BTreeSet;

impl ConvertFrom<Retention> for retention::Retention {
    fn convert_from(wire: Retention) -> Self {
        retention::Retention {
            age_ms: wire.age_ms,
            bytes: wire.bytes,
        }
    }
}

impl ConvertFrom<retention::Retention> for Retention {
    fn convert_from(retention: retention::Retention) -> Self {
        Retention {
            age_ms: retention.age_ms,
            bytes: retention.bytes,
        }
    }
}

impl ConvertFrom<Retention> for system::Command {
    fn convert_from(retention: Retention) -> Self {
        system::Command::SetRetention {
            retention: retention.convert(),
        }
    }
}

impl TryConvertFrom<Compact> for system::Command {
    fn try_convert_from(compact: Compact) -> Result<Self, Invalid> {
        let below = compact.to.checked_add(1).map(Revision);
        below
            .map(|below| system::Command::CompactJournal { below })
            .ok_or_else(|| Invalid::new("to", "invalid revision"))
    }
}

fn numbers(nodes: &BTreeSet<NodeId>) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}

impl ConvertFrom<system::Event> for SystemEvent {
    fn convert_from(event: system::Event) -> Self {
        match event {
            system::Event::FeatureLevelRaised { level } => SystemEvent::FeatureLevelRaised { level },
            system::Event::JournalCompacted { below } => SystemEvent::JournalCompacted { below: below.0 },
            system::Event::NodeIdAllocated { id } => SystemEvent::NodeIdAllocated { node: id.0 },
            system::Event::RetentionSet { retention } => SystemEvent::RetentionSet {
                age_ms: retention.age_ms,
                bytes: retention.bytes,
            },
            system::Event::ObserversSet { nodes } => SystemEvent::ObserversSet {
                nodes: numbers(&nodes),
            },
            system::Event::SwitchBegun { switch } => SystemEvent::SiteDemoted {
                from: numbers(&switch.from),
                to: numbers(&switch.to),
            },
            system::Event::Forked { fork } => SystemEvent::StandbyForced {
                after: fork.shared.0,
                former_cluster: fork.former_cluster,
            },
            system::Event::MembersChangeAsked { change } => match change {
                Change::Add {
                    peer_address,
                    replaces,
                } => SystemEvent::MemberAddAsked {
                    peer_address,
                    replaces: replaces.map(|node| node.0),
                },
                Change::Remove { id } => SystemEvent::MemberRemoveAsked { node: id.0 },
                Change::Transfer { to } => SystemEvent::LeaderTransferAsked {
                    to: to.map(|node| node.0),
                },
            },
        }
    }
}
