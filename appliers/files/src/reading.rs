//! Streams content to one-time readers: from this node, the bucket or another member, in that order.

use crate::Content;
use crate::members::ask;
use crate::source::Source;
use crate::wire::Stream;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use onward_node::{BoxFuture, FilePieces, FilesError};
use onward_statemachine::NodeId;
use onward_statemachine::files::Digest;
use std::sync::Arc;

enum From {
    Here(Source),
    There(Stream),
    Bucket(BoxStream<'static, Result<Bytes, FilesError>>),
}

pub(crate) struct Reading {
    content: Arc<Content>,
    digest: Digest,
    size: u64,
    at: u64,
    from: From,
    /// The members that were not asked yet.
    others: Vec<NodeId>,
}

impl Reading {
    pub(crate) async fn begin(content: Arc<Content>, digest: Digest, at: u64) -> Result<Self, FilesError> {
        let mut others = content.others();
        let (from, size) = match content.open(digest).await? {
            Some(source) => {
                let size = source.size;
                (From::Here(source), size)
            }
            None => remote_source(&content, &mut others, digest, at).await?,
        };
        Ok(Reading {
            content,
            digest,
            size,
            at,
            from,
            others,
        })
    }

    /// Reads the next `length` bytes, or as many as are left.
    pub(crate) async fn take(mut self, length: u64) -> Result<Vec<u8>, FilesError> {
        if let From::Here(source) = &mut self.from {
            source.truncate(self.at + length);
        }
        let mut bytes = Vec::new();
        while (bytes.len() as u64) < length
            && let Some(piece) = self.next().await
        {
            bytes.extend_from_slice(&piece?);
        }
        bytes.truncate(length as usize);
        Ok(bytes)
    }

    async fn piece(&mut self) -> Result<Option<Bytes>, FilesError> {
        loop {
            let left = self.size.saturating_sub(self.at);
            if left == 0 {
                return Ok(None);
            }
            let stream = match &mut self.from {
                From::Here(source) => return source.piece(self.at).await,
                From::Bucket(blocks) => return blocks.next().await.transpose(),
                From::There(stream) => stream,
            };
            if let Ok(piece) = stream.receive(left).await {
                return Ok(Some(piece));
            }
            // The member went away: continue with another one.
            let (stream, _) = elsewhere(&self.content, &mut self.others, self.digest, self.at).await?;
            self.from = From::There(stream);
        }
    }
}

impl FilePieces for Reading {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, FilesError>>> {
        Box::pin(async {
            let piece = self.piece().await.transpose()?;
            self.at += piece.as_ref().map_or(0, |bytes| bytes.len() as u64);
            Some(piece)
        })
    }
}

/// The source and the size of content that is not on this node.
async fn remote_source(
    content: &Content,
    others: &mut Vec<NodeId>,
    digest: Digest,
    at: u64,
) -> Result<(From, u64), FilesError> {
    // A read from an offset is not verified, so it must not use an object that is known to be damaged.
    let damage = content.remote.health.damaged().get(&digest).cloned();
    let mut lost = damage.filter(|_| at > 0).map(FilesError::Bucket);
    if lost.is_none()
        && let Some(object) = content.remote.object(digest)
    {
        // The first block is read now, so that the caller can report an error before it begins its response.
        let mut blocks = content.remote.stream(digest, object, at);
        match blocks.next().await.transpose() {
            Ok(first) => {
                return Ok((
                    From::Bucket(stream::iter(first.map(Ok)).chain(blocks).boxed()),
                    object.size,
                ));
            }
            // A user may have replaced the lost object by uploading the file again.
            Err(FilesError::NotFound { why, .. }) => lost = Some(FilesError::Bucket(why)),
            Err(error) => return Err(error),
        }
    }
    let found = elsewhere(content, others, digest, at).await;
    let (stream, left) = found.map_err(|error| lost.unwrap_or(error))?;
    Ok((From::There(stream), content.size(digest).unwrap_or(at + left)))
}

/// Asks one member after another for the bytes from `at` on, and each once.
async fn elsewhere(
    content: &Content,
    others: &mut Vec<NodeId>,
    digest: Digest,
    at: u64,
) -> Result<(Stream, u64), FilesError> {
    let mut why = "the cluster has no other members to fetch the file from".to_owned();
    while let Some(node) = others.pop() {
        match ask(&*content.members, node, digest, at).await {
            Ok(found) => return Ok(found),
            Err(error) => why = format!("node {node}: {error}"),
        }
    }
    Err(FilesError::NotFound { digest, why })
}
