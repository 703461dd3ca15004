//! `/v1/nodes`: nodes as places for apps.

use super::apps::wire::Event;
use crate::areas::Subject;
use crate::client::{Answer as Answered, Client, Done};
use crate::endpoint::endpoints;
use crate::history::AffectedObjects;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::params::Read as ReadParams;
use crate::server::problem::codes;
use crate::server::request::{Call, Json, Params, Path};
use crate::wire::{Time, time};
use onward_statemachine::deployments::nodes::{self, Command, Drained};
use onward_statemachine::deployments::{apps, instances};
use onward_statemachine::{Command as AnyCommand, Fault, NodeId, View};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

codes!(nodes::Refusal {
    NoNode => 400 "node_id",
    Label => 400 "node_label",
    Labels => 400 "node_labels",
});

/// The nodes with their apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Nodes {
    /// Every node that runs apps, or is drained.
    pub nodes: Vec<Node>,
}

/// A node as a place for apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Node {
    /// The id of the node.
    pub node: u64,
    /// The apps that run on the node.
    pub apps: Vec<String>,
    /// The node's labels, by which apps may select it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The node's capabilities, once it has reported them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offer: Option<Offer>,
    /// The sum of the memory limits of the node's apps, in MiB.
    #[serde(default)]
    pub promised_mib: u64,
    /// Since when the node is drained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drained_since: Option<Time>,
    /// The actor who drained the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drained_by: Option<String>,
}

/// The capabilities of a node for apps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodeOffer)]
pub struct Offer {
    /// Whether the node has a container engine that it may use.
    pub containers: bool,
    /// Whether the node runs plain processes.
    pub processes: bool,
    /// The memory of the machine, in MiB.
    pub memory_mib: u32,
}

impl From<nodes::Offer> for Offer {
    fn from(offer: nodes::Offer) -> Self {
        Offer {
            containers: offer.containers,
            processes: offer.processes,
            memory_mib: offer.memory_mib,
        }
    }
}

/// Changes of a node's labels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = NodeLabels)]
pub struct Labels {
    /// Labels to add or change.
    #[serde(default)]
    pub set: BTreeMap<String, String>,
    /// Names of labels to remove, if present.
    #[serde(default)]
    pub remove: BTreeSet<String>,
}

endpoints! {
    tag "deployments";

    /// Lists nodes with their apps, labels and drain state
    NODE_LIST = GET "/v1/nodes" => list,
        All(Read, App), query<ReadParams>, answer<Nodes>;

    /// Drains a node: its apps move to other nodes
    NODE_DRAIN = PUT "/v1/nodes/{node}/drain" => start,
        All(Write, Cluster), writes, done;

    /// Ends the drain of a node, so that it runs apps again
    NODE_RESUME = DELETE "/v1/nodes/{node}/drain" => end,
        All(Write, Cluster), writes, done;

    /// Sets and removes labels of a node
    NODE_LABEL = POST "/v1/nodes/{node}/labels" => label,
        All(Write, Cluster), body<Labels>, writes, done;
}

fn at(nodes: &mut BTreeMap<u64, Node>, id: NodeId) -> &mut Node {
    nodes.entry(id.0).or_insert_with(|| Node {
        node: id.0,
        ..Node::default()
    })
}

fn read(view: &dyn View) -> Result<Nodes, Fault> {
    let mut found: BTreeMap<u64, Node> = BTreeMap::new();
    for (id, Drained { since, by, .. }) in nodes::drained(view)? {
        let node = at(&mut found, id);
        node.drained_since = Some(time(since));
        node.drained_by = Some(by.to_string());
    }
    for (id, nodes::NodeProfile { labels, offer, .. }) in nodes::places(view)? {
        let node = at(&mut found, id);
        (node.labels, node.offer) = (labels, offer.map(Offer::from));
    }
    for (name, app) in apps::list(view, None, usize::MAX)?.items {
        let memory = u64::from(app.spec.container.memory_mib.unwrap_or(0));
        let live = instances::serving(view, &name)?.unwrap_or_default().live;
        let mut on = BTreeSet::new();
        for (release, ordinal) in live {
            if let Some(row) = instances::instance(view, &name, release, ordinal)? {
                at(&mut found, row.node).promised_mib += memory;
                on.insert(row.node);
            }
        }
        for id in on {
            at(&mut found, id).apps.push(name.0.clone());
        }
    }
    Ok(Nodes {
        nodes: found.into_values().collect(),
    })
}

async fn list(app: App, Params(params): Params<ReadParams>) -> Answer {
    app.read(params.fresh, |view| read(view)).await?.answer()
}

async fn start(app: App, Path(node): Path<u64>, call: Call) -> Answer {
    let command = Command::Drain { node: NodeId(node) };
    app.propose(call, AnyCommand::Nodes(command)).await?.answer()
}

async fn label(
    app: App,
    Path(node): Path<u64>,
    call: Call,
    Json(Labels { set, remove }): Json<Labels>,
) -> Answer {
    let node = NodeId(node);
    let command = Command::SetLabels { node, set, remove };
    app.propose(call, AnyCommand::Nodes(command)).await?.answer()
}

async fn end(app: App, Path(node): Path<u64>, call: Call) -> Answer {
    let command = Command::Resume { node: NodeId(node) };
    app.propose(call, AnyCommand::Nodes(command)).await?.answer()
}

impl From<nodes::Event> for Event {
    fn from(event: nodes::Event) -> Self {
        match event {
            nodes::Event::Drained { node } => Event::NodeDrained { node: node.0 },
            nodes::Event::Resumed { node } => Event::NodeResumed { node: node.0 },
            nodes::Event::Relabelled { node, labels } => Event::NodeRelabelled { node: node.0, labels },
            nodes::Event::OfferReported { node, offer } => Event::NodeOfferReported {
                node: node.0,
                offer: offer.into(),
            },
        }
    }
}

impl AffectedObjects for nodes::Event {
    fn affected_objects(&self, _: &mut BTreeSet<Subject>) {}
}

/// Nodes as places for apps.
impl Client {
    /// Lists nodes with their apps, labels and drain state.
    pub async fn node_list(&self) -> Answered<Nodes> {
        self.read(NODE_LIST.call()).await
    }

    /// Drains a node: its apps move to other nodes.
    pub async fn node_drain(&self, node: u64) -> Done {
        self.call(NODE_DRAIN.with(&[&node])?).await
    }

    /// Sets and removes labels of a node.
    pub async fn node_label(&self, node: u64, labels: &Labels) -> Done {
        let call = NODE_LABEL.with(&[&node])?;
        self.call(call.json(labels)).await
    }

    /// Ends the drain of a node, so that it runs apps again.
    pub async fn node_resume(&self, node: u64) -> Done {
        self.call(NODE_RESUME.with(&[&node])?).await
    }
}
