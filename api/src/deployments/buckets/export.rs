//! The objects of a bucket as a tar archive, which is written while it is read.

use super::bucket_of;
use crate::files::store;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::problem::{Coded, Problem};
use crate::server::request::{Fresh, Path};
use crate::wire::buckets::ExportedObject;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::{HeaderValue, header};
use onward_node::buckets::ObjectReader;
use onward_node::{FilePieces, FileStore};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::buckets::{self, Listing, Object, Refusal};
use onward_statemachine::files::{self, Digest};
use std::io;
use std::sync::Arc;
use tokio::sync::mpsc;

const PAGE: usize = 200;
const BLOCK_BYTES: u64 = 512;
const QUEUE: usize = 4;

type Sender = mpsc::Sender<io::Result<Bytes>>;

pub(super) async fn export(app: App, Path(name): Path<String>) -> Answer {
    let (bucket, store) = (bucket_of(&app, &name).await?, store(&app)?);
    let first = page(&app, &bucket, None).await?;
    let (sender, mut receiver) = mpsc::channel(QUEUE);
    tokio::spawn(async move {
        if let Err(error) = write(&app, &bucket, store, first, &sender).await {
            tracing::info!(%bucket, %error, "the export of a bucket was interrupted");
            // This breaks the response off, so that no client takes it for complete.
            let _ = sender.send(Err(error)).await;
        }
    });
    let mut response = Response::new(Body::from_stream(futures::stream::poll_fn(move |cx| {
        receiver.poll_recv(cx)
    })));
    let kind = HeaderValue::from_static("application/octet-stream");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    Ok(response)
}

async fn page(app: &App, bucket: &Name, after: Option<&str>) -> Result<Listing, Problem> {
    let found = app.read(Fresh::default(), |view| {
        let bucket = bucket.clone();
        Ok(if buckets::get(view, &bucket)?.is_none_or(|it| it.is_discarded) {
            Err(Refusal::NotFound { bucket })
        } else if buckets::restore(view, &bucket)?.is_some() {
            Err(Refusal::Restoring { bucket })
        } else {
            Ok(buckets::list(view, &bucket, ("", None), after, PAGE)?)
        })
    });
    found
        .await?
        .value
        .map_err(|refusal| refusal.code().because(refusal.to_string()))
}

async fn write(
    app: &App,
    bucket: &Name,
    store: Arc<dyn FileStore>,
    mut listing: Listing,
    sender: &Sender,
) -> io::Result<()> {
    let send = async |bytes: Bytes| {
        let sent = sender.send(Ok(bytes)).await;
        sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))
    };
    let zeros = |count: u64| Bytes::from(vec![0; count as usize]);
    loop {
        for (key, object) in listing.objects {
            let size = object.size();
            let mut reader = ObjectReader::new(Arc::clone(&store), &object.chunks, 0..size);
            send(head(key, object)?.into()).await?;
            while let Some(piece) = reader.next().await {
                send(piece.map_err(io::Error::other)?).await?;
            }
            send(zeros(size.next_multiple_of(BLOCK_BYTES) - size)).await?;
        }
        let Some(after) = listing.next else {
            return send(zeros(2 * BLOCK_BYTES)).await;
        };
        listing = page(app, bucket, Some(&after))
            .await
            .map_err(|problem| io::Error::other(problem.0.detail))?;
    }
}

/// The blocks before the content of an object.
fn head(key: String, object: Object) -> io::Result<Vec<u8>> {
    // Extracting the archive must stay within a directory, whatever the keys are.
    let path = match files::check_name(&key) {
        Ok(()) => key.clone(),
        Err(_) => format!(".other-keys/{}", Digest::of(key.as_bytes())),
    };
    let mut header = tar::Header::new_ustar();
    header.set_path("object")?;
    header.set_size(object.size());
    header.set_mode(0o600);
    header.set_mtime(object.modified_at.0 / 1000);
    header.set_cksum();
    let comment = serde_json::to_vec(&ExportedObject {
        key,
        headers: object.headers,
    })?;
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_pax_extensions([("path", path.as_bytes()), ("comment", comment.as_slice())])?;
    Ok([archive.get_ref().as_slice(), header.as_bytes()].concat())
}
