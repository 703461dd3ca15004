//! `/v1/nodes`: nodes as places for apps.

use crate::convert::{Convert, ConvertFrom, time};
use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read as ReadParams;
use crate::server::problem::{NOT_FOUND, codes};
use crate::server::request::{Call, Json, Params, Path};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::latest::apps::Event;
use crate::wire::nodes::{Capacity, Disks, FileSystem, Labels, Node, Nodes, Offer};
use onward_access::AuthorizedView;
use onward_statemachine::deployments::nodes::{self, Command, Drained};
use onward_statemachine::deployments::{agents, apps, instances};
use onward_statemachine::{Command as AnyCommand, Fault, NodeId};
use std::collections::{BTreeMap, BTreeSet};

codes!(nodes::Refusal {
    /// 0 is not a valid node ID.
    NoNode => 400 "node_id",
    /// A node label's name or value is invalid.
    Label => 400 "node_label",
    /// The node would have too many labels.
    Labels => 400 "node_labels",
    /// A node reported an invalid list of GPUs.
    Gpus => 400 "node_gpus",
});

impl ConvertFrom<nodes::Offer> for Offer {
    fn convert_from(offer: nodes::Offer) -> Self {
        Offer {
            containers: offer.containers,
            processes: offer.processes,
            memory_mib: offer.memory_mib,
        }
    }
}

impl ConvertFrom<nodes::Capacity> for Capacity {
    fn convert_from(
        nodes::Capacity {
            memory_mib,
            cpu_milli,
            gpus,
        }: nodes::Capacity,
    ) -> Self {
        Capacity {
            memory_mib,
            cpu_milli,
            gpus: Vec::from_iter(gpus),
        }
    }
}

endpoints! {
    tag "deployments";

    /// List nodes with their apps, labels and drain state
    NODE_LIST => list,
        All(Read, App), query<ReadParams>, answer<Nodes>;

    /// Get the free space of the file systems that a node uses for apps
    NODE_DISKS => disks,
        All(Read, Cluster), query<ReadParams>, answer<Disks>;

    /// Drain a node, moving its apps to other nodes
    NODE_DRAIN => start,
        All(Write, Cluster), writes, done;

    /// Allow a drained node to run apps again
    NODE_RESUME => end,
        All(Write, Cluster), writes, done;

    /// Set or remove node labels
    NODE_LABEL => label,
        All(Write, Cluster), body<Labels>, writes, done;
}

fn at(nodes: &mut BTreeMap<u64, Node>, id: NodeId) -> &mut Node {
    nodes.entry(id.0).or_insert_with(|| Node {
        node: id.0,
        ..Node::default()
    })
}

fn read(view: &AuthorizedView<'_>) -> Result<Nodes, Fault> {
    let mut found: BTreeMap<u64, Node> = BTreeMap::new();
    for (id, Drained { since, by, .. }) in nodes::drained(view)? {
        let node = at(&mut found, id);
        node.drained_since = Some(time(since));
        node.drained_by = Some(by.to_string());
    }
    for (id, nodes::NodeProfile { labels, offer, .. }) in nodes::places(view)? {
        let node = at(&mut found, id);
        (node.labels, node.offer) = (labels, offer.map(Offer::convert_from));
    }
    for (id, capacity) in nodes::capacities(view)? {
        at(&mut found, id).capacity = Some(capacity.convert());
    }
    for (id, reserved) in instances::reserved(view, |_| true)? {
        at(&mut found, id).reserved = reserved.convert();
    }
    for (id, agent) in agents::list(view)? {
        at(&mut found, id).agent = Some(agent.convert());
    }
    for (id, cluster) in agents::kubernetes::list(view)? {
        at(&mut found, id).kubernetes = Some(cluster.convert());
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
        if !view.may_read(Kind::App, name.0.as_bytes()) {
            continue;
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
    app.scan(params.fresh, read).await?.answer()
}

async fn disks(app: App, Path(node): Path<u64>, Params(params): Params<ReadParams>) -> Answer {
    let found = app.read(
        params.fresh,
        |view| Ok(nodes::places(view)?.remove(&NodeId(node))),
    );
    let found = found
        .await?
        .or_else(|| NOT_FOUND.because(format!("node {node} not found")))?;
    let report = match &app.dependencies.apps {
        Some(apps) => apps.disks(NodeId(node)).await,
        None => None,
    };
    let file_systems = report
        .unwrap_or_default()
        .file_systems
        .into_iter()
        .map(|it| FileSystem {
            directory: it.directory,
            free_bytes: it.free_bytes,
            total_bytes: it.total_bytes,
            reserve_bytes: it.reserve_bytes,
            free_inodes: (it.total_inodes > 0).then_some(it.free_inodes),
            nearly_full: it.is_nearly_full,
            kernel_quotas: it.has_kernel_quotas,
        });
    let file_systems = file_systems.collect();
    found.map(|_| Disks { node, file_systems }).answer()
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

impl ConvertFrom<nodes::Event> for Event {
    fn convert_from(event: nodes::Event) -> Self {
        match event {
            nodes::Event::Drained { node } => Event::NodeDrained { node: node.0 },
            nodes::Event::Resumed { node } => Event::NodeResumed { node: node.0 },
            nodes::Event::DiskReported { node, is_full } => Event::NodeDiskReported {
                node: node.0,
                nearly_full: is_full,
            },
            nodes::Event::Forgotten { node } => Event::NodeForgotten { node: node.0 },
            nodes::Event::CapacityReported { node, capacity } => Event::NodeCapacityReported {
                node: node.0,
                capacity: capacity.convert(),
            },
            nodes::Event::Relabelled { node, labels } => Event::NodeRelabelled { node: node.0, labels },
            nodes::Event::OfferReported { node, offer } => Event::NodeOfferReported {
                node: node.0,
                offer: offer.convert(),
            },
        }
    }
}

impl AffectedObjects for nodes::Event {
    fn affected_objects(&self, _: &mut BTreeSet<Subject>) {}
}
