//! Storages, for clients.

use super::files::{Download, Progress, body, unreadable};
use crate::decode::Decode;
use crate::endpoints::{
    STORAGE_BLOB_GET, STORAGE_BLOB_PUT, STORAGE_BLOBS, STORAGE_DROP, STORAGE_EXPORT, STORAGE_GET,
    STORAGE_IMPORT, STORAGE_INCREMENT, STORAGE_LIST, STORAGE_PACK, STORAGE_PROGRAMS, STORAGE_PUT,
};
use crate::transport::{Answer, Broken, Call, Client, Done, Error, List, Paging};
use crate::wire::Stamped;
use crate::wire::storages::{Blob, Imported, Kept, Pack, Programs, Settings, Storage};
use bytes::Bytes;
use http::header;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// How often in a row an import may break off without having come further.
const TRIES_MAX: usize = 8;
const PAUSE: Duration = Duration::from_millis(500);
/// How long a server may take nothing, or send nothing.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Storages.
impl Client {
    /// Lists storages.
    pub async fn storage_list(&self, page: Paging) -> List<Storage> {
        self.read(STORAGE_LIST.call().page(page)).await
    }

    /// Lists the programs that are connected to the server that answers.
    pub async fn storage_programs(&self) -> Answer<Programs> {
        self.read(STORAGE_PROGRAMS.call()).await
    }

    /// Reads a storage.
    pub async fn storage_get(&self, name: &str) -> Answer<Storage> {
        self.read(STORAGE_GET.with(&[&name])?).await
    }

    /// Creates a storage, or updates its settings.
    pub async fn storage_put(&self, name: &str, settings: &Settings) -> Done {
        let call = STORAGE_PUT.with(&[&name])?;
        self.call(call.json(settings)).await
    }

    /// Drops a storage with all of its objects.
    pub async fn storage_drop(&self, name: &str) -> Done {
        self.call(STORAGE_DROP.with(&[&name])?).await
    }

    /// Begins a pack.
    pub async fn storage_pack(&self, name: &str, pack: &Pack) -> Done {
        let call = STORAGE_PACK.with(&[&name])?;
        self.call(call.json(pack)).await
    }

    /// Imports a local `Data.fs` into a storage. An interrupted import is sent again, and resumes where it stopped.
    pub async fn storage_import(
        &self,
        name: &str,
        source: &Path,
        progress: &Arc<Progress>,
    ) -> Answer<Imported> {
        self.send_file(|| STORAGE_IMPORT.with(&[&name]), source, progress)
            .await
    }

    /// As [`Client::storage_import`], but does not end the import, so that blobs can follow before any client writes.
    pub async fn storage_import_unfinished(
        &self,
        name: &str,
        source: &Path,
        progress: &Arc<Progress>,
    ) -> Answer<Imported> {
        let call = || Ok(STORAGE_IMPORT.with(&[&name])?.query("unfinished", "true"));
        self.send_file(call, source, progress).await
    }

    /// Imports an increment with the transactions after `after`. The storage stays read-only until
    /// [`Client::storage_import`] ends the import.
    pub async fn storage_increment(&self, name: &str, after: u64, source: &Path) -> Answer<Imported> {
        let call = || STORAGE_INCREMENT.with(&[&name, &hex_id(after)]);
        self.send_file(call, source, &Arc::default()).await
    }

    /// Lists the revisions of a storage that have blobs.
    pub async fn storage_blobs(&self, name: &str, page: Paging) -> List<Blob> {
        self.read(STORAGE_BLOBS.with(&[&name])?.page(page)).await
    }

    /// Uploads a local file as the blob of an object's revision, named by oid and tid.
    pub async fn storage_blob_put(
        &self,
        name: &str,
        (oid, tid): (u64, u64),
        source: &Path,
        progress: &Arc<Progress>,
    ) -> Answer<Kept> {
        let call = || STORAGE_BLOB_PUT.with(&[&name, &hex_id(oid), &hex_id(tid)]);
        self.send_file(call, source, progress).await
    }

    /// Begins to read the blob of a revision.
    pub async fn storage_blob_get(&self, name: &str, (oid, tid): (u64, u64)) -> Result<Download, Error> {
        let path = STORAGE_BLOB_GET.path_with(&[&name, &hex_id(oid), &hex_id(tid)])?;
        let call = self.fresh(Call::get(&*path));
        self.download(call).await
    }

    /// Sends a whole file, retrying until a server accepts it.
    async fn send_file<T>(
        &self,
        new_call: impl Fn() -> Result<Call, Error>,
        source: &Path,
        progress: &Arc<Progress>,
    ) -> Answer<T>
    where
        Stamped<T>: Decode,
    {
        self.only_now()?;
        let about = tokio::fs::metadata(source).await;
        let size = about.map_err(|error| unreadable(source, &error))?.len();
        progress.size.store(size, Relaxed);
        let mut tries = 0;
        loop {
            let call = new_call()?.header(header::CONTENT_LENGTH, size.to_string());
            // The first server that answers gets the file.
            let (server, _) = self.call_at::<serde_json::Value>(STORAGE_LIST.call()).await?;
            progress.sent.store(0, Relaxed);
            let body = body(source, 0, size, progress).await;
            let body = body.map_err(|error| unreadable(source, &error))?;

            let call = self.keyed(call);
            let sent = (&progress.sent, SILENCE_MAX);
            match self.transfer(server, &call, body, sent).await {
                Ok(done) => return Ok(done),
                Err(Broken::Final(error)) if tries == 0 && self.learns_time(&error) => tries = 1,
                Err(Broken::Final(error)) => return Err(error),
                Err(Broken::Passing(reason)) => {
                    self.avoid(server);
                    tries += 1;
                    if tries == TRIES_MAX {
                        let command_id = call.id().expect("it is a write");
                        return Err(Error::OutcomeUnknown { command_id, reason });
                    }
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Begins to read all transactions of a storage as a `Data.fs`.
    pub async fn storage_export(&self, name: &str) -> Result<Export, Error> {
        let call = STORAGE_EXPORT
            .with(&[&name])?
            .long()
            .maybe("at", self.as_of_revision());
        let (_, response) = self.open(&self.fresh(call)).await?;
        Ok(Export(response))
    }
}

/// A `Data.fs` that is being received.
pub struct Export(reqwest::Response);

impl Export {
    /// The next bytes; `None` at the end. An interrupted export is not a whole file.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        match tokio::time::timeout(SILENCE_MAX, self.0.chunk()).await {
            Ok(Ok(chunk)) => Ok(chunk),
            Ok(Err(error)) => Err(Error::Unreachable(format!("export interrupted: {error}"))),
            Err(_) => Err(Error::Unreachable(format!(
                "export interrupted: no data received for {SILENCE_MAX:?}"
            ))),
        }
    }
}

/// An object id or a transaction id, as paths have it.
fn hex_id(id: u64) -> String {
    format!("{id:016x}")
}
