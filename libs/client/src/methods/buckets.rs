//! Buckets, for clients. Apps use the S3 API instead.

use super::files::{Progress, body, look, unreadable};
use crate::endpoints::{BUCKET_EXPORT, BUCKET_KEY, BUCKET_OBJECT_CHECK, BUCKET_OBJECT_PUT, BUCKET_RESTORE};
use crate::transport::{Answer, Broken, Client, Done, Error, innermost};
use crate::wire::buckets::{BucketKey, NewObject, PresentObject, RestoreBucket};
use crate::wire::{Nothing, Stamped};
use bytes::Bytes;
use http::header;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const TRIES_MAX: usize = 8;
const PAUSE: Duration = Duration::from_millis(500);
const SILENCE_MAX: Duration = Duration::from_secs(60);

impl Client {
    /// Begins to restore an app's bucket. [`Client::addon_list`] shows the result.
    pub async fn bucket_restore(&self, app: &str, request: &RestoreBucket) -> Done {
        self.call(BUCKET_RESTORE.with(&[&app])?.json(request)).await
    }

    /// The key and the address of an app's bucket.
    pub async fn bucket_key(&self, app: &str) -> Answer<BucketKey> {
        self.read(BUCKET_KEY.with(&[&app])?).await
    }

    /// Begins to read all objects of an app's bucket, as a tar archive.
    pub async fn bucket_export(&self, app: &str) -> Result<BucketExport, Error> {
        self.only_now()?;
        let (_, response) = self.open(&BUCKET_EXPORT.with(&[&app])?.long()).await?;
        Ok(BucketExport(response))
    }

    /// Uploads a local file, unless the bucket has it already. Without `replaces`, any object at the key stays. Returns whether
    /// the file was uploaded.
    pub async fn bucket_put(
        &self,
        app: &str,
        (key, headers): (&str, &BTreeMap<String, String>),
        source: &Path,
        replaces: bool,
    ) -> Result<bool, Error> {
        let progress = Arc::<Progress>::default();
        let (digest, size) = look(source, &progress).await?;
        let object = NewObject {
            key: key.to_owned(),
            digest: digest.to_string(),
            size,
            headers: headers.clone(),
        };
        let mut reason = String::new();
        for _ in 0..TRIES_MAX {
            let check = BUCKET_OBJECT_CHECK.with(&[&app])?.read_only().json(&object);
            let (server, present): (_, Stamped<PresentObject>) = self.call_at(check).await?;
            if present.value.is_same || (present.value.exists && !replaces) {
                return Ok(!reason.is_empty());
            }
            let call = BUCKET_OBJECT_PUT
                .with(&[&app])?
                .query(
                    "object",
                    serde_json::to_string(&object).expect("it has only text and numbers"),
                )
                .header(header::CONTENT_LENGTH, size.to_string());
            let body = body(source, 0, size, &progress).await;
            let body = body.map_err(|error| unreadable(source, &error))?;
            // The server copies the content to the others before it responds.
            let silence_max = SILENCE_MAX + Duration::from_secs(size / 20_000_000);
            let sent = self
                .transfer::<Stamped<Nothing>>(server, &self.keyed(call), body, (&progress.sent, silence_max))
                .await;
            reason = match sent {
                Ok(_) => return Ok(true),
                Err(Broken::Passing(reason)) => {
                    self.avoid(server);
                    reason
                }
                Err(Broken::Final(error)) if self.learns_time(&error) => error.to_string(),
                Err(Broken::Final(error)) => return Err(error),
            };
            tokio::time::sleep(PAUSE).await;
        }
        Err(Error::Unreachable(format!("upload interrupted: {reason}")))
    }
}

/// The export of a bucket that is being received.
pub struct BucketExport(reqwest::Response);

impl BucketExport {
    /// The next bytes; `None` once the archive is complete.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let reason = match tokio::time::timeout(SILENCE_MAX, self.0.chunk()).await {
            Ok(Ok(piece)) => return Ok(piece),
            Ok(Err(error)) => innermost(&error),
            Err(_) => format!("no data received for {SILENCE_MAX:?}"),
        };
        Err(Error::Unreachable(format!("export interrupted: {reason}")))
    }
}
