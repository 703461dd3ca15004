use super::Event;
use super::types::*;
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, NameError, NodeId, Properties, Stop, View, check_label_key,
    check_label_value,
};
use crate::deployments;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Drain a node: it runs no apps once other nodes have taken over its instances.
    Drain { node: NodeId },
    /// Let a node run apps again.
    Resume { node: NodeId },
    /// Set and remove labels of a node.
    SetLabels {
        node: NodeId,
        set: BTreeMap<String, String>,
        remove: BTreeSet<String>,
    },
    /// A node reports its offer.
    ReportOffer { node: NodeId, offer: Offer },
    /// Delete the labels, the offer and the drain of a node that was removed. From feature level 11 on.
    Forget { node: NodeId },
    /// A node reports what replicas can reserve on it. From feature level 11 on.
    ReportCapacity { node: NodeId, capacity: Capacity },
    /// A node reports whether a disk that apps use is nearly full. From feature level 12 on.
    ReportDisk { node: NodeId, is_full: bool },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        DiskEffect::Keeps
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Forget { .. } => deployments::agents::FEATURE_LEVEL,
            Command::ReportCapacity { .. } => deployments::apps::SCALING_FEATURE_LEVEL,
            Command::ReportDisk { .. } => DISKS_FEATURE_LEVEL,
            _ => deployments::FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        need(Verb::Write, Kind::Cluster, Objects::ONLY);
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// No node has this id.
    #[error("0 is not a valid node ID")]
    NoNode,
    /// An invalid label name or value.
    #[error(transparent)]
    Label(#[from] NameError),
    /// Too many labels.
    #[error("too many labels: {count} (maximum {LABELS_MAX} per node)")]
    Labels { count: usize },
    #[error("invalid list of GPUs: expected at most 64 IDs of up to 128 letters, digits and `-_:./`")]
    Gpus,
}

pub fn decide(view: &dyn View, _ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let (Command::Drain { node }
    | Command::Resume { node }
    | Command::SetLabels { node, .. }
    | Command::ReportOffer { node, .. }
    | Command::ReportCapacity { node, .. }
    | Command::ReportDisk { node, .. }
    | Command::Forget { node }) = command;
    if node.0 == 0 {
        return Err(Stop::Refuse(Refusal::NoNode));
    }
    let is_drained = DRAINED.contains(view, &node.0)?;
    Ok(match command {
        Command::Drain { node } if !is_drained => Accepted::event(Event::Drained { node: *node }),
        Command::Resume { node } if is_drained => Accepted::event(Event::Resumed { node: *node }),
        Command::SetLabels { node, set, remove } => {
            let before = PLACES.get(view, &node.0)?.unwrap_or_default().labels;
            let mut labels = before.clone();
            labels.retain(|name, _| !remove.contains(name));
            labels.extend(set.clone());
            for (name, value) in set {
                let value = check_label_value(&format!("value of label `{name}`"), value);
                let checked = check_label_key("label", name).and(value);
                checked.map_err(|error| Stop::Refuse(Refusal::Label(error)))?;
            }
            if labels.len() > LABELS_MAX {
                return Err(Stop::Refuse(Refusal::Labels { count: labels.len() }));
            }
            match labels == before {
                true => Accepted::unchanged(),
                false => Accepted::event(Event::Relabelled { node: *node, labels }),
            }
        }
        Command::ReportOffer { node, offer } => {
            let known = PLACES.get(view, &node.0)?.and_then(|place| place.offer);
            match known == Some(*offer) {
                true => Accepted::unchanged(),
                false => Accepted::event(Event::OfferReported {
                    node: *node,
                    offer: *offer,
                }),
            }
        }
        Command::ReportCapacity { capacity, .. } if !capacity.has_valid_gpus() => {
            return Err(Stop::Refuse(Refusal::Gpus));
        }
        Command::ReportCapacity { node, capacity }
            if CAPACITIES.get(view, &node.0)?.as_ref() != Some(capacity) =>
        {
            Accepted::event(Event::CapacityReported {
                node: *node,
                capacity: capacity.clone(),
            })
        }
        Command::Forget { node } if is_drained || PLACES.contains(view, &node.0)? => {
            Accepted::event(Event::Forgotten { node: *node })
        }
        &Command::ReportDisk { node, is_full } if FULL.contains(view, &node.0)? != is_full => {
            Accepted::event(Event::DiskReported { node, is_full })
        }
        Command::Drain { .. }
        | Command::ReportDisk { .. }
        | Command::Resume { .. }
        | Command::ReportCapacity { .. }
        | Command::Forget { .. } => Accepted::unchanged(),
    })
}
