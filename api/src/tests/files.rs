//! Files: how routes take and give content, over a store in memory.

use super::Site;
use bytes::Bytes;
use http_body_util::BodyExt;
use onward_node::{
    BoxFuture, FilePieces, FileStore, Files, FilesError, Metric, OffloadStatus, Upload, UploadHeader,
};
use onward_statemachine::files::Digest;
use onward_statemachine::objects::SegmentRange;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::future::ready;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// SHA-256 of `hello`.
const HELLO: &str = "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";

/// Content in memory. The received part of an upload is kept.
#[derive(Default)]
pub(super) struct Memory {
    whole: Arc<Mutex<BTreeMap<Digest, Bytes>>>,
}

fn no_disk<T: Send + 'static>() -> BoxFuture<'static, Result<T, FilesError>> {
    Box::pin(ready(Err(FilesError::Io("there is no disk".to_owned()))))
}

impl Files for Memory {
    fn quota(&self) -> Option<u64> {
        Some(100)
    }
    fn path(&self, _: Digest) -> BoxFuture<'_, Result<PathBuf, FilesError>> {
        no_disk()
    }
    fn keep(&self, _: Digest, _: u64) -> BoxFuture<'_, Result<(), FilesError>> {
        Box::pin(ready(Ok(())))
    }
    fn add<'a>(&'a self, _: &'a Path) -> BoxFuture<'a, Result<(Digest, u64), FilesError>> {
        no_disk()
    }
}

impl FileStore for Memory {
    fn received(&self, _: Digest) -> BoxFuture<'_, u64> {
        Box::pin(ready(0))
    }
    fn receive(&self, announced: UploadHeader) -> BoxFuture<'_, Result<Box<dyn Upload>, FilesError>> {
        let whole = Arc::clone(&self.whole);
        let receiving = Receiving {
            announced,
            whole,
            bytes: Vec::new(),
        };
        Box::pin(ready(Ok(Box::new(receiving) as Box<dyn Upload>)))
    }
    fn read(&self, digest: Digest, from: u64) -> BoxFuture<'_, Result<Box<dyn FilePieces>, FilesError>> {
        let whole = self.whole.lock().expect("no test panics here");
        let read = match whole.get(&digest) {
            Some(content) => Ok(Box::new(Piece(Some(content.slice(from as usize..)))) as Box<dyn FilePieces>),
            None => Err(FilesError::NotFound {
                digest,
                why: "it is not here".to_owned(),
            }),
        };
        Box::pin(ready(read))
    }
    fn read_record(&self, _: SegmentRange) -> BoxFuture<'_, Result<Vec<u8>, FilesError>> {
        no_disk()
    }
    fn offload_status(&self) -> OffloadStatus {
        OffloadStatus::default()
    }
    fn metrics(&self) -> Vec<Metric> {
        Vec::new()
    }
}

struct Piece(Option<Bytes>);

impl FilePieces for Piece {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, FilesError>>> {
        Box::pin(ready(self.0.take().map(Ok)))
    }
}

struct Receiving {
    announced: UploadHeader,
    whole: Arc<Mutex<BTreeMap<Digest, Bytes>>>,
    bytes: Vec<u8>,
}

impl Upload for Receiving {
    fn write(&mut self, bytes: Bytes) -> BoxFuture<'_, Result<(), FilesError>> {
        self.bytes.extend_from_slice(&bytes);
        Box::pin(ready(Ok(())))
    }
    fn finish(self: Box<Self>) -> BoxFuture<'static, Result<(Digest, u64), FilesError>> {
        let found = Digest(Sha256::digest(&self.bytes).into());
        let expected = self.announced.digest.unwrap_or(found);
        if expected != found {
            return Box::pin(ready(Err(FilesError::DigestDiffers { expected, found })));
        }
        let size = self.bytes.len() as u64;
        let mut whole = self.whole.lock().expect("no test panics here");
        whole.insert(found, self.bytes.into());
        Box::pin(ready(Ok((found, size))))
    }
}

/// The answer for `boot/hello` with these headers: status, some headers, body.
async fn read(site: &Site, method: &str, headers: &[(&str, &str)]) -> (u16, [Option<String>; 3], Bytes) {
    let answer = site.raw(method, "/v1/files/boot/hello", headers, "").await;
    let header = |name: &str| Some(answer.headers().get(name)?.to_str().expect("ASCII").to_owned());
    let headers = ["etag", "content-length", "content-range"].map(header);
    let status = answer.status().as_u16();
    (
        status,
        headers,
        answer.into_body().collect().await.expect("a body").to_bytes(),
    )
}

#[tokio::test]
async fn content_is_given_whole_in_part_or_not_at_all() {
    let site = Site::new();
    let early = site.send("PUT", "/v1/files/boot/hello", &[], "hello").await;
    early.problem(409, "system_feature_level_too_low", &["5"]);
    site.raise_feature_level().await;
    let put = site.send("PUT", "/v1/files/boot/hello", &[], "hello").await.ok();
    assert_eq!((&put["digest"], &put["size"]), (&json!(HELLO), &json!(5)));
    let tag = format!("\"{HELLO}\"");
    let text = |text: &str| Some(text.to_owned());
    let etag = Some(tag.clone());
    for (method, headers, status, length, range, body) in [
        ("GET", &[][..], 200, text("5"), None, "hello"),
        ("HEAD", &[], 200, text("5"), None, ""),
        (
            "GET",
            &[("range", "bytes=1-2")],
            206,
            text("2"),
            text("bytes 1-2/5"),
            "el",
        ),
        (
            "GET",
            &[("range", "bytes=5-")],
            416,
            text("0"),
            text("bytes */5"),
            "",
        ),
        (
            "GET",
            &[("if-none-match", &*tag), ("range", "bytes=1-2")],
            304,
            None,
            None,
            "",
        ),
    ] {
        let expected = (status, [etag.clone(), length, range], Bytes::from(body));
        let found = read(&site, method, headers).await;
        // The length of an empty body may be left out.
        let is_same = found.0 == expected.0 && found.1[0] == expected.1[0] && found.1[2] == expected.1[2];
        assert!(
            is_same && found.2 == expected.2,
            "{method} {headers:?}: {found:?}"
        );
        assert!(
            found.1[1] == expected.1[1] || body.is_empty(),
            "{method} {headers:?}: {found:?}"
        );
    }
}

#[tokio::test]
async fn what_cannot_be_put_is_refused_with_the_rule() {
    let site = Site::new();
    site.raise_feature_level().await;
    let put = async |path: &str, headers: &[(&str, &str)], body: &str| {
        let length = body.len().to_string();
        let headers = [headers, &[("content-length", length.as_str())]].concat();
        site.send("PUT", &format!("/v1/files/{path}"), &headers, body.to_owned())
            .await
    };
    put("a%2F..%2Fb", &[], "x")
        .await
        .problem(400, "file_name", &["`..`"]);
    put("a%FF", &[], "x")
        .await
        .problem(400, "path_invalid", &["UTF-8"]);
    put("a?digest=1", &[], "x")
        .await
        .problem(400, "field_invalid", &["sha256sum"]);
    let large = "x".repeat(101);
    put("a", &[], &large).await.problem(
        413,
        "file_quota_exceeded",
        &["quota exceeded", "of 100 bytes", "101"],
    );
    let other = format!("a?digest={}", "1".repeat(64));
    put(&other, &[], "x")
        .await
        .problem(422, "upload_digest", &["from the beginning"]);
    put("a", &[("content-encoding", "gzip")], "x")
        .await
        .problem(415, "media_type_unsupported", &["gzip"]);
    let first = put("a", &[("if-none-match", "*")], "hello").await.ok();
    put("a", &[("if-none-match", "*")], "other")
        .await
        .problem(412, "file_revision_mismatch", &["`a`"]);

    // A retry gets the first answer, and has nothing to send.
    let key = uuid::Uuid::now_v7().to_string();
    let modified = first["revision"].to_string();
    let headers = [("idempotency-key", &*key), ("if-match", &*modified)];
    let done = put("a", &headers, "changed").await.ok();
    let again = format!("a?digest={}&from=7", done["digest"].as_str().expect("text"));
    assert_eq!(put(&again, &headers, "").await.ok(), done);
    let upload = json!({"digest": done["digest"], "size": 7});
    assert_eq!(
        site.json("POST", "/v1/files/a", &upload).await.ok()["received"],
        7
    );
}

#[tokio::test]
async fn what_a_file_was_is_told_and_content_that_is_gone_too() {
    let site = Site::new();
    site.raise_feature_level().await;
    let put = site.send("PUT", "/v1/files/a", &[], "hello").await.ok();
    site.send("DELETE", "/v1/files/a", &[], "").await.ok();
    site.get("/v1/files/a")
        .await
        .problem(404, "file_not_found", &["`a`"]);
    let then = format!("/v1/files/a?at={}", put["revision"]);
    let answer = site.raw("GET", &then, &[], "").await;
    assert_eq!(
        answer.into_body().collect().await.expect("a body").to_bytes(),
        "hello"
    );
    let why: Value = site.get("/v1/why?object=file/a").await.ok();
    let events = why["events"]
        .as_array()
        .or(why["items"].as_array())
        .expect("events");
    assert_eq!(events.len(), 2, "{why}");
    site.files.whole.lock().expect("no test panics here").clear();
    site.get(&then)
        .await
        .problem(410, "revision_compacted", &["no longer stored"]);
}
