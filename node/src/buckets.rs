//! What the S3 server, the API and the appliers all need of a bucket.

use crate::{Apps, BoxFuture, CallError, FilePieces, FileStore, FilesError, Secrets};
use bytes::Bytes;
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::buckets::{Chunk, KEY_ID, SECRET_KEY};
use onward_statemachine::files::Digest;
use onward_statemachine::{Fault, Millis, View, certificates};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// The service between nodes for buckets. A server that can serve them sends one byte. The client sends the name of a bucket on one
/// line, and then HTTP/1.1.
pub const SERVICE: &str = "buckets";
/// The variable that has [`public_endpoint`].
pub const PUBLIC_ENDPOINT: &str = "S3_PUBLIC_ENDPOINT_URL";

pub struct Key {
    pub id: String,
    pub secret: String,
}

/// The key is among the variables in the add-on's secret.
pub fn key(secrets: Option<&dyn Secrets>, bucket: &Name) -> Result<Key, CallError> {
    let secrets = secrets.ok_or_else(|| CallError::permanent("this server has no sealing key"))?;
    let secret = secrets.own(&format!("{}{bucket}", addons::SECRETS))?;
    let stored: serde_json::Value = serde_json::from_slice(&secret.0).unwrap_or_default();
    let variable = |name| stored["variables"][name].as_str().map(str::to_owned);
    let key = variable(KEY_ID).zip(variable(SECRET_KEY));
    let (id, secret) = key.ok_or_else(|| CallError::transient("the bucket has no key yet"))?;
    Ok(Key { id, secret })
}

/// Where browsers reach a bucket. Apps keep this until they restart, so it has HTTPS even if the certificate is still on order.
pub fn public_endpoint(
    node: &dyn Apps,
    view: &dyn View,
    bucket: &Name,
    now: Millis,
) -> Result<Option<String>, Fault> {
    let Some(spec) = apps::get(view, bucket)?.map(|it| it.spec) else {
        return Ok(None);
    };
    let (plain, domain) = node.ingress();
    let declared = spec
        .routes
        .iter()
        .find(|it| !spec.redirects(it))
        .map(|it| it.host.clone());
    let Some(host) = declared.or(domain.map(|domain| format!("{bucket}.{domain}"))) else {
        return Ok(None);
    };
    let is_local = plain.is_none_or(|it| it.ip().is_loopback());
    let is_certified = certificates::best_for(view, &host, now)?.is_some();
    let secure = node
        .ingress_tls()
        .filter(|it| !it.ip().is_loopback() || (is_local && is_certified));
    let listener = secure
        .map(|it| ("https", 443, it))
        .or(plain.map(|it| ("http", 80, it)));
    Ok(listener.map(|(scheme, usual, address)| match address.port() {
        port if port == usual => format!("{scheme}://{host}"),
        port => format!("{scheme}://{host}:{port}"),
    }))
}

/// How an entity tag has an MD5 hash.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A range of the bytes of an object.
pub struct ObjectReader {
    store: Arc<dyn FileStore>,
    /// What is left to read of each chunk.
    left: VecDeque<(Digest, Range<u64>)>,
    /// The first of those.
    open: Option<Box<dyn FilePieces>>,
}

impl ObjectReader {
    pub fn new(store: Arc<dyn FileStore>, chunks: &[Chunk], range: Range<u64>) -> Self {
        let (mut left, mut start) = (VecDeque::new(), 0);
        for chunk in chunks {
            let within = |offset: u64| offset.saturating_sub(start).min(chunk.size);
            left.push_back((chunk.digest, within(range.start)..within(range.end)));
            start += chunk.size;
        }
        left.retain(|(_, range)| !range.is_empty());
        ObjectReader {
            store,
            left,
            open: None,
        }
    }

    async fn piece(&mut self) -> Result<Option<Bytes>, FilesError> {
        let Some((digest, range)) = self.left.front_mut() else {
            return Ok(None);
        };
        let open = match &mut self.open {
            Some(open) => open,
            None => self.open.insert(self.store.read(*digest, range.start).await?),
        };
        let ended = || Err(FilesError::Io(format!("the stored file {digest} is too short")));
        let mut piece = open.next().await.unwrap_or_else(ended)?;
        piece.truncate(usize::try_from(range.end - range.start).unwrap_or(usize::MAX));
        range.start += piece.len() as u64;
        if range.is_empty() {
            self.left.pop_front();
            self.open = None;
        }
        Ok(Some(piece))
    }
}

impl FilePieces for ObjectReader {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, FilesError>>> {
        Box::pin(async { self.piece().await.transpose() })
    }
}
