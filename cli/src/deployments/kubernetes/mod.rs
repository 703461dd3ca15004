//! `onward kubernetes`: Kubernetes clusters as nodes.

mod kubeconfig;
mod manifest;

use crate::shell::units::gib;
use crate::shell::{
    Cell, Failure, LabelChange, Result, Session, Table, changes_of, commands, examples, joined, label_change,
};
use clap::Args;
use ipnet::IpNet;
use onward_api_client::wire::kubernetes::{Options, Set};
use onward_api_client::wire::nodes::Node;
use std::path::PathBuf;
use std::time::Duration;

/// The server sends several requests to Kubernetes before it responds.
const ADD_DEADLINE: Duration = Duration::from_secs(90);

commands! {
    /// Commands on Kubernetes clusters.
    Command by run {
        /// Print the namespace, service account and Role that Onward needs, and containerd's registry configuration
        ///
        /// Apply the output with `kubectl apply -f -`. The comment at its end has the file that lets the cluster's machines pull
        /// images from Onward; `--containerd` prints only that file.
        #[command(after_help = examples!["kubernetes manifest --namespace apps", "kubernetes manifest --containerd"])]
        Manifest(manifest::Manifest) => manifest::run,
        /// Add a cluster as a node with the label kubernetes=NAME, or replace its credentials, options and labels
        ///
        /// If the service account from `onward kubernetes manifest` exists, Onward stores its token instead of the kubeconfig's
        /// credentials. Apps run on the cluster only if their node selector requires one of its labels.
        #[command(after_help = examples![
            "kubernetes add lab --kubeconfig admin.conf --namespace apps",
            "kubernetes add lab --kubeconfig admin.conf --namespace apps --node-ports --label zone=east",
        ])]
        Add(Add) => add,
        /// List the clusters
        #[command(visible_alias = "ls", after_help = examples!["kubernetes list", "kubernetes list -o wide"])]
        List(()) => list,
        /// Remove a cluster and delete its stored credentials; move its apps first
        #[command(visible_alias = "rm", after_help = examples!["kubernetes remove lab"])]
        Remove(Remove) => remove,
    }
}

/// Arguments of `kubernetes add`.
#[derive(Debug, Args)]
pub struct Add {
    /// A name for the cluster
    name: String,
    /// The kubeconfig file with the API server and the credentials
    #[arg(long, value_name = "FILE")]
    kubeconfig: PathBuf,
    /// The context in the kubeconfig file [default: the current context]
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// The namespace for the pods
    #[arg(long, value_name = "NAME", default_value = manifest::NAMESPACE_DEFAULT)]
    namespace: String,
    /// A label of the node; may be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label_change)]
    labels: Vec<LabelChange>,
    /// The address from which the cluster's machines pull images [default: the first server's]
    #[arg(long, value_name = "HOST:PORT")]
    registry: Option<String>,
    /// Reach each replica at a node port, if Onward's nodes have no route to the addresses of pods
    #[arg(long)]
    node_ports: bool,
    /// A network that may connect to pods, besides Onward's nodes; may be repeated
    #[arg(long, value_name = "CIDR")]
    allow_from: Vec<IpNet>,
    /// The storage class for the volumes of apps [default: the cluster's]
    #[arg(long, value_name = "NAME")]
    storage_class: Option<String>,
    /// The size of each app's volume claim [default: 10G]
    #[arg(long = "volume-size", alias = "volume-gib", value_name = "SIZE", value_parser = gib::<u32>)]
    volume_gib: Option<u32>,
}

/// Arguments of `kubernetes remove`.
#[derive(Debug, Args)]
pub struct Remove {
    /// The name of the cluster
    name: String,
    /// Remove it even if it has replicas. Their pods keep running until you delete them
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

async fn add(session: &mut Session<'_>, add: Add) -> Result {
    let (labels, removed) = changes_of(add.labels)?;
    if let Some(name) = removed.first() {
        return Err(Failure::usage(format!("--label {name}-: expected KEY=VALUE")));
    }
    let set = Set {
        login: kubeconfig::read(&add.kubeconfig, add.context.as_deref())?,
        options: Options {
            namespace: add.namespace,
            registry: add.registry,
            node_ports: add.node_ports,
            allow_from: add.allow_from.iter().map(ToString::to_string).collect(),
            storage_class: add.storage_class,
            volume_gib: add.volume_gib,
        },
        labels,
    };
    let name = add.name;
    let client = session
        .client
        .clone()
        .with_deadline(session.timeout.unwrap_or(ADD_DEADLINE));
    let is_named = |node: &Node| node.agent.as_ref().is_some_and(|agent| agent.name == name);
    let exists = clusters(session)
        .await
        .is_ok_and(|clusters| clusters.iter().any(is_named));
    let added = client.kubernetes_set_checked(&name, &set).await?;
    if exists {
        session.output.message(&format!(
            "replaced the credentials, options and labels of Kubernetes cluster {name}"
        ));
    }
    if let Some(refusal) = &added.value.refusal {
        session.output.message(&format!(
            "warning: the namespace refused a pod in a dry run, so deploys may fail: {refusal}"
        ));
    }
    if added.value.restricted {
        session.output.message(
            "the namespace is restricted: images without a numeric, non-root user will run as user 65534",
        );
    }
    if !added.value.service_account {
        session.output.message(
            "warning: Onward stores the kubeconfig's credentials; to give it only the permissions that it needs, apply the \
             output of `onward kubernetes manifest` and run this command again",
        );
    }
    session.output.done(&added, |added| {
        format!(
            "Kubernetes cluster {name} ({}) is a node; place an app on it with `onward app set APP --node-selector kubernetes={name}`",
            added.value.version
        )
    })
}

async fn clusters(session: &Session<'_>) -> Result<Vec<Node>> {
    let mut nodes = session.client.node_list().await?.value.nodes;
    nodes.retain(|node| node.kubernetes.is_some());
    Ok(nodes)
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let clusters = clusters(session).await?;
    session.output.show(&clusters, |clusters| {
        let mut table = Table::new(
            &["NAME", "NODE", "SERVER", "VERSION", "NAMESPACE", "APPS", "LABELS"],
            &["REGISTRY", "REACHED AT", "SELECTOR"],
        );
        for node in clusters {
            let (Some(agent), Some(cluster)) = (&node.agent, &node.kubernetes) else {
                continue;
            };
            table.push(vec![
                Cell::from(agent.name.clone()),
                Cell::from(node.node),
                Cell::maybe(agent.address.as_ref()),
                Cell::maybe(agent.version.as_ref()),
                Cell::from(cluster.options.namespace.clone()),
                Cell::from(node.apps.join(", ")),
                Cell::from(joined(&node.labels)),
                Cell::maybe(cluster.options.registry.as_ref()),
                Cell::from(
                    if cluster.options.node_ports {
                        "node ports"
                    } else {
                        "pod addresses"
                    }
                    .to_owned(),
                ),
                Cell::from(cluster.selector.clone()),
            ]);
        }
        table
    })
}

async fn remove(session: &mut Session<'_>, Remove { name, force, yes }: Remove) -> Result {
    let mut clusters = clusters(session).await?.into_iter();
    let found = clusters.find(|node| node.agent.as_ref().is_some_and(|agent| agent.name == name));
    let Some(Node {
        node,
        apps,
        kubernetes: Some(cluster),
        ..
    }) = found
    else {
        return Err(Failure::Refused(format!(
            "no Kubernetes cluster is named `{name}`; see `onward kubernetes list`"
        )));
    };
    if !apps.is_empty() && !force {
        return Err(Failure::Refused(format!(
            "Kubernetes cluster {name} still runs {}; move or stop these apps first, or pass --force to leave their pods running",
            apps.join(", ")
        )));
    }
    session
        .output
        .confirm(&format!("remove Kubernetes cluster {name}"), yes)?;
    let stranded = super::node::data::stranded(&session.client, node)
        .await
        .unwrap_or_default();
    let done = if stranded.is_empty() {
        session.client.node_remove(node).await?
    } else if force {
        session.client.node_remove_leaving_data(node).await?
    } else {
        return Err(Failure::Refused(format!(
            "Kubernetes cluster {name} stores the data of {}; pass --force to leave the data in its volumes",
            super::node::data::describe(&stranded)
        )));
    };
    session.output.done(&done, |done| {
        format!(
            "Kubernetes cluster {name} removed at revision {}; list what remains, such as volumes, with `kubectl get \
             pods,secrets,services,networkpolicies,pvc --namespace {} --selector {}`",
            done.revision, cluster.options.namespace, cluster.selector
        )
    })
}
