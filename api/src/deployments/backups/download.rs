//! Sends a backup as a gzip-compressed tar archive. An incremental one is assembled from its chunks.

use super::no_backup;
use crate::deployments::number;
use crate::files::get::ContentRequest;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::params::query;
use crate::server::request::{Fresh, OptionalParams, Path};
use bytes::Bytes;
use onward_formats::chunked::{self, Archive, Entry, FRAME_BYTES};
use onward_node::{BoxFuture, FilePieces, FileStore, FilesError};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data;
use onward_statemachine::files::Digest;
use std::fs::File;
use std::io::{self, Read};
use std::sync::Arc;
use tokio::runtime::Handle;

const PIECE_BYTES: u64 = 1 << 20;

query! {
    DownloadBackup {
        /// `false`: start immediately. The `ETag` of an incremental backup is then not the SHA-256 of the archive.
        digest: Option<bool>,
        /// The only file that the client needs, relative to the data directory. Other files may be left out.
        path: Option<String>,
    }
}

/// Some or all entries of an incremental backup.
#[derive(Clone)]
struct Selection {
    store: Arc<dyn FileStore>,
    index: Digest,
    packs: Vec<Digest>,
    path: Option<String>,
}

/// An archive that is read one piece at a time, so that a slow client occupies no thread.
struct Pieces {
    archive: Option<Box<dyn Read + Send>>,
    skipped: u64,
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, FilesError> {
    let done = tokio::task::spawn_blocking(work)
        .await
        .unwrap_or_else(|error| Err(error.into()));
    done.map_err(|error| FilesError::Io(error.to_string()))
}

impl Selection {
    fn open(&self, digest: Digest) -> io::Result<File> {
        File::open(
            Handle::current()
                .block_on(self.store.path(digest))
                .map_err(io::Error::other)?,
        )
    }

    fn entries(&self) -> io::Result<impl Iterator<Item = io::Result<Entry>> + use<>> {
        let path = self.path.clone();
        let is_wanted = move |entry: &io::Result<Entry>| match (entry, &path) {
            (Ok(entry), Some(path)) => entry.path == path.as_bytes(),
            _ => true,
        };
        Ok(chunked::entries(self.open(self.index)?)?.filter(is_wanted))
    }

    async fn size(self) -> Result<u64, FilesError> {
        let add = |sum, entry: io::Result<Entry>| {
            Ok(sum
                + entry?
                    .chunks
                    .iter()
                    .map(|it| u64::from(it.stored_length))
                    .sum::<u64>())
        };
        blocking(move || self.entries()?.try_fold(FRAME_BYTES, add)).await
    }

    async fn read(self, from: u64) -> Result<Box<dyn FilePieces>, FilesError> {
        let archive = blocking(move || {
            let entries = self.entries()?;
            Ok(Archive::new(entries, move |pack| {
                self.open(*self.packs.get(pack as usize).ok_or(io::ErrorKind::InvalidData)?)
            }))
        });
        Ok(Box::new(Pieces {
            archive: Some(Box::new(archive.await?)),
            skipped: from,
        }))
    }

    async fn digest(self) -> Result<Digest, FilesError> {
        let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
        let mut pieces = self.read(0).await?;
        while let Some(piece) = pieces.next().await {
            hash.update(&piece?);
        }
        Ok(Digest(
            hash.finish().as_ref().try_into().expect("SHA-256 has 32 bytes"),
        ))
    }
}

impl FilePieces for Pieces {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, FilesError>>> {
        Box::pin(async move {
            let mut archive = self.archive.take()?;
            let skipped = std::mem::take(&mut self.skipped);
            let read = blocking(move || {
                io::copy(&mut (&mut archive).take(skipped), &mut io::sink())?;
                let mut piece = Vec::new();
                (&mut archive).take(PIECE_BYTES).read_to_end(&mut piece)?;
                Ok((archive, piece))
            });
            match read.await {
                Ok((archive, piece)) => {
                    self.archive = Some(archive);
                    (!piece.is_empty()).then(|| Ok(piece.into()))
                }
                Err(error) => Some(Err(error)),
            }
        })
    }
}

pub(super) async fn download(
    app: App,
    request: ContentRequest,
    Path((name, text)): Path<(String, String)>,
    OptionalParams(DownloadBackup { digest, path }): OptionalParams<DownloadBackup>,
) -> Answer {
    let name = Name(name);
    let number = number(&text)?;
    let found = app.read(Fresh::default(), |view| {
        let packs = data::packs(view, &name, number)?;
        Ok(data::backups(view, &name)?
            .get(number)
            .map(|backup| ((backup.digest, backup.size), packs)))
    });
    let mut found = found.await?.or_else(|| no_backup(&name))?;
    let packs = found.value.1.take();
    let found = found.map(|(file, _)| file);
    let Some((packs, store)) = packs.zip(app.dependencies.files.clone()) else {
        return Ok(request.answer(&app, &found).await?);
    };
    let (index, _) = found.value;
    let selection = Selection {
        store,
        index,
        packs,
        path,
    };
    let size = selection.clone().size().await?;
    let tag = match digest {
        Some(false) => format!("chunks-{index}"),
        _ => selection.clone().digest().await?.to_string(),
    };
    Ok(request
        .answer_with(&found, &tag, size, |from| selection.read(from))
        .await?)
}
