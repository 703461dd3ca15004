//! The S3 API of the buckets of apps (docs/design/buckets.md).
//!
//! It has no listener. Apps reach a bucket at its private port, and browsers through the ingress. Either way, a connection begins
//! with the name of its bucket, and serves no other, so that the address of one bucket never bypasses the rules of another.
//!
//! `s3s` parses requests and checks their signatures. This crate maps them to the state machine and the file store.

mod access;
mod bucket;
mod checksums;
mod connection;
mod cors;
mod errors;
mod headers;
mod listing;
mod multipart;
mod operations;
mod reading;
mod receiving;
mod writing;

use onward_node::{Apps, FileStore, NodeContext, Serve};
use std::sync::Arc;

/// The buckets on one server.
pub struct Server {
    context: NodeContext,
    files: Arc<dyn FileStore>,
    apps: Arc<dyn Apps>,
    uploads: receiving::Uploads,
}

impl Server {
    pub fn new(context: NodeContext, files: Arc<dyn FileStore>, apps: Arc<dyn Apps>) -> Arc<Self> {
        Arc::new(Server {
            context,
            files,
            apps,
            uploads: receiving::Uploads::default(),
        })
    }

    /// The service [`onward_node::buckets::SERVICE`], for as long as this value exists. Its connections run on the caller's runtime,
    /// whichever thread accepts them.
    pub fn service(self: &Arc<Self>) -> Serve {
        let (server, runtime) = (Arc::downgrade(self), tokio::runtime::Handle::current());
        Arc::new(move |stream| {
            if let Some(server) = server.upgrade() {
                runtime.spawn(async move {
                    if let Err(error) = connection::serve(server, stream).await {
                        tracing::debug!(%error, "connection to a bucket closed with an error");
                    }
                });
            }
            Box::pin(async {})
        })
    }
}
