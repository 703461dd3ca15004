//! `onward kubernetes manifest`.

use crate::shell::{Result, Session, yaml};
use clap::Args;
use onward_api_client::wire::kubernetes::{RULES, TOKEN_SECRET};
use serde_json::{Value, json};

pub(super) const NAMESPACE_DEFAULT: &str = "onward";
/// The name of the service account, its Role and their binding.
const NAME: &str = "onward";

/// Arguments of `kubernetes manifest`.
#[derive(Debug, Args)]
pub struct Manifest {
    /// The namespace for the pods
    #[arg(long, value_name = "NAME", default_value = NAMESPACE_DEFAULT)]
    namespace: String,
    /// Print only containerd's hosts.toml
    #[arg(long)]
    containerd: bool,
    /// The value of `kubernetes add --registry`, if you use that option
    #[arg(long, value_name = "HOST:PORT")]
    registry: Option<String>,
}

fn objects(namespace: &str) -> Vec<Value> {
    const RBAC: &str = "rbac.authorization.k8s.io";
    let metadata = json!({"name": NAME, "namespace": namespace});
    let rules = RULES.iter().map(
        |(group, resource, verbs)| json!({"apiGroups": [group], "resources": [resource], "verbs": verbs}),
    );
    vec![
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}),
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}),
        json!({
            "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
            "metadata": {"name": TOKEN_SECRET, "namespace": namespace, "annotations": {"kubernetes.io/service-account.name": NAME}},
        }),
        json!({"apiVersion": format!("{RBAC}/v1"), "kind": "Role", "metadata": metadata, "rules": Vec::from_iter(rules)}),
        json!({
            "apiVersion": format!("{RBAC}/v1"), "kind": "RoleBinding", "metadata": metadata,
            "roleRef": {"apiGroup": RBAC, "kind": "Role", "name": NAME},
            "subjects": [{"kind": "ServiceAccount", "name": NAME, "namespace": namespace}],
        }),
    ]
}

/// containerd tries the hosts in order, so pods can start while a server is down.
fn hosts_file(registry: Option<&str>, servers: &[String]) -> String {
    let first = servers.first().map_or("", |url| {
        url.split_once("://").map_or(url, |(_, address)| address)
    });
    let directory = format!("/etc/containerd/certs.d/{}", registry.unwrap_or(first));
    let mut text = format!("# Save this as {directory}/hosts.toml on each Kubernetes machine.\n");
    let is_https = servers.iter().any(|url| url.starts_with("https://"));
    if is_https {
        text += "# Save the CA certificate of Onward as ca.crt in the same directory.\n";
    }
    for url in servers {
        text += &format!("[host.\"{url}\"]\ncapabilities = [\"pull\", \"resolve\"]\n");
        if is_https {
            text += "ca = \"ca.crt\"\n";
        }
    }
    text
}

pub(super) async fn run(session: &mut Session<'_>, manifest: Manifest) -> Result {
    let members = session.client.cluster().await?.value.members;
    let servers = Vec::from_iter(members.into_iter().map(|member| member.http_url));
    let hosts = hosts_file(manifest.registry.as_deref(), &servers);
    if manifest.containerd {
        return session
            .output
            .show(&json!({"hosts_toml": hosts}), |_| hosts.clone());
    }
    let objects = objects(&manifest.namespace);
    let mut text = objects
        .iter()
        .map(yaml)
        .collect::<Result<Vec<_>>>()?
        .join("---\n");
    text.extend(hosts.lines().map(|line| format!("# {line}\n")));
    session.output.show(
        &json!({"apiVersion": "v1", "kind": "List", "items": objects}),
        |_| text,
    )
}
