//! This node's HTTP requests to other members. All such requests are made here.

use crate::client;
use http::{HeaderMap, StatusCode, header};
use onward_access::KeyRing;
use onward_node::Cluster;
use onward_statemachine::NodeId;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// How long a member may take to take a connection, and to answer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The most bytes of an answer.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// How a member signs in at another one, for one path: `Authorization: Member PASS`.
pub(crate) const MEMBER: &str = "Member";

/// Asks members.
#[derive(Debug)]
pub(crate) struct Members {
    keys: Option<KeyRing>,
    /// Trusts the authorities of the cluster as of this change of its keys.
    client: Mutex<(u64, reqwest::Client)>,
}

#[derive(Debug)]
pub(crate) struct Answered {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Members {
    pub(crate) fn new(keys: Option<KeyRing>) -> Self {
        onward_access::use_ring();
        let client = (changes(keys.as_ref()), client(keys.as_ref()));
        Members {
            keys,
            client: Mutex::new(client),
        }
    }

    /// An HTTP client that trusts the members by their current keys.
    fn client(&self) -> reqwest::Client {
        let changes = changes(self.keys.as_ref());
        let mut made = self.client.lock().unwrap_or_else(PoisonError::into_inner);
        if made.0 != changes {
            *made = (changes, client(self.keys.as_ref()));
        }
        made.1.clone()
    }

    /// A GET of `path` at another member, with its location.
    fn request(
        &self,
        cluster: &dyn Cluster,
        node: NodeId,
        path: &str,
        query: &[(&str, String)],
    ) -> Result<(reqwest::RequestBuilder, String), String> {
        let status = cluster.status();
        let Some(member) = status.servers().find(|member| member.id == node) else {
            return Err(format!("node {node} is no longer a member of the cluster"));
        };
        let url = member.http_url.trim_end_matches('/').to_owned();
        let mut request = self.client().get(format!("{url}{path}")).query(query);
        // A pass crosses no network in plain text.
        if let Some(keys) = self.keys.as_ref().filter(|_| url.starts_with("https://")) {
            request = request.header(
                header::AUTHORIZATION,
                format!("{MEMBER} {}", keys.vault().pass(path)),
            );
        }
        Ok((request, url))
    }

    /// Begins a request to another member that may be upgraded to another protocol.
    pub(crate) async fn open(
        &self,
        cluster: &dyn Cluster,
        node: NodeId,
        path: &str,
        query: &[(&str, String)],
        headers: HeaderMap,
    ) -> Result<reqwest::Response, String> {
        let (request, url) = self.request(cluster, node, path, query)?;
        let sent = tokio::time::timeout(ANSWER_TIMEOUT, request.headers(headers).send()).await;
        let sent = sent.map_err(|_| format!("request to node {node} at {url} timed out"))?;
        sent.map_err(|error| silent(node, &url, &error))
    }

    /// GET of `path` at another member, for a caller who may have the answer; an error names the node.
    pub(crate) async fn get(
        &self,
        cluster: &dyn Cluster,
        node: NodeId,
        path: &str,
        query: &[(&str, String)],
    ) -> Result<Answered, String> {
        let (request, url) = self.request(cluster, node, path, query)?;
        let failed = |error: reqwest::Error| silent(node, &url, &error);
        let mut response = request.timeout(ANSWER_TIMEOUT).send().await.map_err(failed)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            if body.len() + chunk.len() > ANSWER_BYTES_MAX {
                return Err(format!("the response from node {node} at {url} is too large"));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Answered {
            status: response.status(),
            headers: response.headers().clone(),
            body,
        })
    }
}

fn changes(keys: Option<&KeyRing>) -> u64 {
    keys.map_or(0, |keys| *keys.changes().borrow())
}

/// Trusts the authority of the cluster beside those of the system, from which members may have certificates, too.
fn client(keys: Option<&KeyRing>) -> reqwest::Client {
    let client = reqwest::Client::builder();
    let trusted =
        keys.map(|keys| reqwest::Certificate::from_pem_bundle(keys.api_authorities_pem().as_bytes()));
    let client = match trusted {
        Some(authority) => client.tls_certs_merge(authority.expect("the node made it")),
        None => client.tls_certs_only([]),
    };
    let client = client
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(CONNECT_TIMEOUT)
        .build();
    client.expect("a client with authorities of its own needs nothing that could be missing")
}

fn silent(node: NodeId, url: &str, error: &reqwest::Error) -> String {
    let why = client::innermost(error);
    format!("cannot reach node {node} at {url}: {why}")
}
