//! Clusters that require access. All clusters of this process have the same keys, and all its clients the same token.

use crate::cluster::Node;
use crate::final_state::HARNESS;
use anyhow::{Context, ensure};
use onward_access::{Keys, hash_digits, new_secret};
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{Certificate, ClientBuilder};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;
use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// How long the nodes may take until all ask for a token.
const TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

struct Access {
    keys: Keys,
    secret: String,
}

static ACCESS: OnceLock<Access> = OnceLock::new();

/// From here on, clusters require access.
///
/// # Errors
/// Where no keys can be made.
pub fn require() -> anyhow::Result<()> {
    let (keys, secret) = (Keys::new()?, new_secret());
    ACCESS.get_or_init(|| Access { keys, secret });
    Ok(())
}

/// Whether clusters require access.
pub fn is_required() -> bool {
    ACCESS.get().is_some()
}

/// The key fingerprint by which an invited server recognizes the inviting cluster.
pub(crate) fn authority() -> anyhow::Result<String> {
    let access = ACCESS.get().context("this cluster has no keys")?;
    Ok(access.keys.fingerprint())
}

/// The URL scheme of the API.
pub(crate) fn scheme() -> &'static str {
    if is_required() { "https" } else { "http" }
}

/// Gives a node the keys that it needs before its first start.
pub(crate) fn give_keys(data: &Path) -> anyhow::Result<()> {
    let Some(access) = ACCESS.get() else {
        return Ok(());
    };
    access.keys.save(data).context("a node cannot be given its keys")
}

/// Makes a client trust only the cluster, and send the token.
pub(crate) fn fit(client: ClientBuilder) -> ClientBuilder {
    let Some(Access { keys, secret }) = ACCESS.get() else {
        // Without this it would read the certificates of the system, and fail where there are none.
        return client.tls_certs_only([]);
    };
    let authority = Certificate::from_pem(keys.api_authority_pem().as_bytes()).expect("the keys have one");
    let token = HeaderValue::try_from(format!("Bearer {secret}")).expect("a secret is a word");
    client
        .tls_certs_only([authority])
        .default_headers(HeaderMap::from_iter([(AUTHORIZATION, token)]))
}

/// The TLS configuration and the token for the etcd port, if clusters require access.
pub(crate) fn etcd_credentials() -> Option<(ClientConfig, &'static str)> {
    let Access { keys, secret } = ACCESS.get()?;
    let authorities = CertificateDer::pem_slice_iter(keys.api_authority_pem().as_bytes());
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities.flatten());
    onward_access::use_ring();
    let tls = onward_formats::tls::client()
        .with_root_certificates(roots)
        .with_no_client_auth();
    Some((tls, secret.as_str()))
}

/// Makes the token, has the cluster require it, and waits until all nodes do. They serve already.
pub(crate) async fn turn_on(nodes: &[Node]) -> anyhow::Result<()> {
    let Some(access) = ACCESS.get() else {
        return Ok(());
    };
    let token = json!({"name": HARNESS, "hash": hash_digits(&access.secret), "roles": ["admin"]});
    // Before that, the server's own machine alone may make one.
    let local = crate::client::http()
        .unix_socket(nodes[0].dir.join("data/onward.sock"))
        .timeout(TIMEOUT)
        .build()?;
    for request in [
        local.post("http://localhost/v1/tokens").json(&token),
        local.post("http://localhost/v1/access/require"),
    ] {
        let answer = request.header("onward-actor", HARNESS).send().await?;
        let status = answer.status();
        ensure!(status.is_success(), "{status}: {}", answer.text().await?);
    }
    let client = crate::client::http().timeout(TIMEOUT).build()?;
    let deadline = Instant::now() + TIMEOUT;
    for Node { id, http, .. } in nodes {
        let ask_as_nobody = client
            .get(format!("{http}/v1/whoami"))
            .header(AUTHORIZATION, "none");
        while ask_as_nobody
            .try_clone()
            .context("it has no body")?
            .send()
            .await?
            .status()
            != 401
        {
            ensure!(Instant::now() < deadline, "node {id} asks for no token");
            tokio::time::sleep(POLL).await;
        }
    }
    Ok(())
}

/// The name that a client gave itself, without the identity that it signed in with.
pub fn who(actor: &str) -> &str {
    let noted = actor
        .strip_prefix("token:")
        .and_then(|token| token.split_once(" ("));
    noted.map_or(actor, |(_, note)| note.trim_end_matches(')'))
}
