//! The leader's uploads, and the commands that record them.

use super::remote::path;
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use onward_node::FilePieces;
use onward_node::applier::Pass;
use onward_s3::Bucket;
use onward_statemachine::files::bucket::{self, State, Step};
use onward_statemachine::files::{self, Digest};
use onward_statemachine::{Command, Outcome};
use sha2::{Digest as _, Sha256};

/// Larger content is uploaded in parts, and all content is read back in ranges of this size.
const PART_BYTES: u64 = 8 << 20;

pub(super) fn step(digest: Digest, step: Step) -> Command {
    Command::Files(files::Command::Bucket { digest, step })
}

/// Proposes the commands as one atomic batch.
pub(super) async fn record(pass: &Pass, commands: Vec<Command>) -> Result<()> {
    if commands.is_empty() {
        return Ok(());
    }
    match pass.propose(Command::Batch(commands)).await? {
        Outcome::Accepted { .. } => Ok(()),
        Outcome::Refused { refusal, .. } => bail!("{refusal}"),
    }
}

/// The bucket and this cluster's directory in it.
pub(super) struct Target<'a> {
    pub(super) bucket: &'a Bucket,
    pub(super) pass: &'a Pass,
}

impl Target<'_> {
    pub(super) fn path(&self, digest: Digest) -> String {
        path(self.pass.status.cluster_id, digest)
    }

    /// The command that records an upload, unless an earlier attempt did, or the object is copied from another directory.
    pub(super) fn begin_upload(&self, digest: Digest, size: u64) -> Option<Command> {
        let cluster = self.pass.status.cluster_id;
        let is_recorded = self
            .pass
            .read(|view| bucket::get(view, &digest))
            .is_some_and(|object| {
                object.state.is_readable() || (object.state == State::Uploading && object.cluster == cluster)
            });
        (!is_recorded).then(|| step(digest, Step::BeginUpload { size, cluster }))
    }

    pub(super) fn end_upload(&self, digest: Digest) -> Command {
        let cluster = self.pass.status.cluster_id;
        step(digest, Step::EndUpload { cluster })
    }

    /// Uploads content from memory, and verifies the object.
    pub(super) async fn upload(&self, digest: Digest, bytes: Bytes) -> Result<()> {
        let size = bytes.len() as u64;
        self.bucket.put(&self.path(digest), bytes).await?;
        self.verify(digest, size).await
    }

    /// Uploads content of any size, and verifies the object. Corrupt content never replaces an existing object.
    pub(super) async fn upload_stream(
        &self,
        digest: Digest,
        size: u64,
        mut source: Box<dyn FilePieces>,
    ) -> Result<()> {
        if size <= PART_BYTES {
            return self.upload(digest, read_all(digest, source).await?.into()).await;
        }
        let mut upload = self.bucket.begin(&self.path(digest)).await?;
        let sent = async {
            let mut hash = Sha256::new();
            while let Some(piece) = source.next().await {
                let piece = piece?;
                hash.update(&piece);
                upload.write(piece.into()).await?;
            }
            check_source(digest, Digest(hash.finalize().into()))
        };
        if let Err(error) = sent.await {
            upload.abort().await;
            return Err(error);
        }
        upload.finish().await?;
        self.verify(digest, size).await
    }

    async fn verify(&self, digest: Digest, size: u64) -> Result<()> {
        let verified = verify(self.bucket, &self.path(digest), digest, size).await;
        verified.context("cannot verify an upload, so the data stays on the servers")
    }
}

/// Reads a whole object, bypassing the cache, and compares it with its digest.
pub(super) async fn verify(bucket: &Bucket, path: &str, digest: Digest, size: u64) -> Result<()> {
    let url = bucket.url_of(path);
    let mut hash = Sha256::new();
    for start in (0..size).step_by(PART_BYTES as usize) {
        let part = bucket
            .read_range(path, start..size.min(start + PART_BYTES))
            .await?;
        let part = part.with_context(|| format!("{url} does not exist or is truncated"))?;
        hash = tokio::task::spawn_blocking(move || hash.chain_update(part)).await?;
    }
    ensure!(
        hash.finalize()[..] == digest.0,
        "{url} does not match its checksum"
    );
    Ok(())
}

/// Reads content into memory, and verifies it.
pub(super) async fn read_all(digest: Digest, mut source: Box<dyn FilePieces>) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some(piece) = source.next().await {
        bytes.extend_from_slice(&piece?);
    }
    check_source(digest, Digest::of(&bytes))?;
    Ok(bytes)
}

fn check_source(expected: Digest, found: Digest) -> Result<()> {
    ensure!(
        found == expected,
        "a stored file is corrupt on this node: expected digest {expected}, found {found}"
    );
    Ok(())
}
