//! GetObject and HeadObject.

use crate::bucket::Bucket;
use crate::checksums::{self, ChecksumFields};
use crate::{errors, headers};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use http_body_util::StreamBody;
use hyper::body::Frame;
use onward_node::FilePieces;
use onward_node::buckets::ObjectReader;
use onward_statemachine::deployments::buckets::{Match, Object};
use s3s::dto::{
    self, ETagCondition, GetObjectInput, GetObjectOutput, HeadObjectInput, HeadObjectOutput, Timestamp,
    TimestampFormat,
};
use s3s::{Body, S3Error, S3Result, s3_error};
use std::ops::Range;
use std::sync::Arc;

pub(crate) fn to_match(condition: ETagCondition) -> Match {
    condition
        .into_etag()
        .map_or(Match::Any, |it| Match::Etag(it.into_value()))
}

pub(crate) struct Preconditions {
    pub(crate) if_match: Option<ETagCondition>,
    pub(crate) if_none_match: Option<ETagCondition>,
    pub(crate) if_modified_since: Option<Timestamp>,
    pub(crate) if_unmodified_since: Option<Timestamp>,
}

impl Preconditions {
    /// An entity tag takes precedence over a date (RFC 9110, section 13.2.2).
    pub(crate) fn client_lacks(self, object: &Object) -> S3Result<bool> {
        let modified = headers::timestamp(object.modified_at);
        let is_expected = match self.if_match {
            Some(condition) => to_match(condition).matches(object),
            None => self.if_unmodified_since.is_none_or(|since| modified <= since),
        };
        if !is_expected {
            return Err(s3_error!(PreconditionFailed));
        }
        Ok(match self.if_none_match {
            Some(condition) => !to_match(condition).matches(object),
            None => self.if_modified_since.is_none_or(|since| modified > since),
        })
    }
}

fn not_modified(object: &Object) -> S3Error {
    let mut headers = HeaderMap::new();
    let cache_control = object.headers.get("cache-control").cloned();
    for (name, value) in [
        (header::ETAG, Some(format!("\"{}\"", object.etag))),
        (header::CACHE_CONTROL, cache_control),
    ] {
        headers.extend(
            value
                .and_then(|it| HeaderValue::try_from(it).ok())
                .map(|it| (name, it)),
        );
    }
    let mut error = s3_error!(NotModified);
    error.set_headers(headers);
    error
}

/// Whether `If-Range` names this version, if the request has that header. Browsers resume downloads with it.
fn is_same_version(object: &Object, request: &HeaderMap) -> bool {
    request.get(header::IF_RANGE).is_none_or(|value| {
        let text = value.to_str().unwrap_or_default();
        let date = Timestamp::parse(TimestampFormat::HttpDate, text).ok();
        text.trim_matches('"') == object.etag || date == Some(headers::timestamp(object.modified_at))
    })
}

/// The bytes that a request selects; `None` for all.
fn selected(object: &Object, range: Option<dto::Range>, part: Option<i32>) -> S3Result<Option<Range<u64>>> {
    let selected = match (range, part) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => {
            return Err(s3_error!(
                InvalidRequest,
                "specify either a range or a part number"
            ));
        }
        (Some(range), None) => range.check(object.size())?,
        (None, Some(number)) => {
            let index = usize::try_from(number.saturating_sub(1))
                .ok()
                .filter(|it| *it < object.chunks.len());
            let index = index.ok_or_else(|| {
                errors::custom(
                    "InvalidPartNumber",
                    StatusCode::RANGE_NOT_SATISFIABLE,
                    "the object has no such part",
                )
            })?;
            let start = object.chunks[..index].iter().map(|it| it.size).sum();
            start..start + object.chunks[index].size
        }
    };
    if selected.is_empty() && object.size() > 0 {
        return Err(s3_error!(InvalidRange));
    }
    Ok(Some(selected).filter(|it| !it.is_empty()))
}

/// The object, the bytes to send, and the output without a body. Both operations have the same fields, in different types.
macro_rules! describe {
    ($bucket:expr, $input:expr, $request:expr, $Output:ident) => {{
        let object = $bucket.object(&$input.key).await?;
        let preconditions = Preconditions {
            if_match: $input.if_match,
            if_none_match: $input.if_none_match,
            if_modified_since: $input.if_modified_since,
            if_unmodified_since: $input.if_unmodified_since,
        };
        if !preconditions.client_lacks(&object)? {
            return Err(not_modified(&object));
        }
        let range = $input.range.filter(|_| is_same_version(&object, $request));
        let range = selected(&object, range, $input.part_number)?;
        let checksum = object
            .checksum
            .as_ref()
            .filter(|_| range.is_none() && $input.checksum_mode.is_some());
        let content_range = range
            .as_ref()
            .map(|it| format!("bytes {}-{}/{}", it.start, it.end - 1, object.size()));
        let range = range.unwrap_or(0..object.size());
        let [
            cache_control,
            content_disposition,
            content_encoding,
            content_language,
            content_type,
            expires,
        ] = headers::STANDARD.map(|name| object.headers.get(name).cloned());
        let output = $Output {
            accept_ranges: Some("bytes".to_owned()),
            cache_control,
            checksum_type: checksums::type_of(checksum),
            content_disposition,
            content_encoding,
            content_language,
            content_length: Some((range.end - range.start) as i64),
            content_range,
            content_type: content_type.or_else(|| Some("application/octet-stream".to_owned())),
            e_tag: Some(headers::etag(&object.etag)),
            expires,
            last_modified: Some(headers::timestamp(object.modified_at)),
            metadata: Some(headers::metadata(&object.headers)),
            parts_count: $input
                .part_number
                .and(object.upload)
                .map(|_| object.chunks.len() as i32),
            ..$Output::default()
        };
        let output = output.with_checksum(checksum);
        (object, range, output)
    }};
}

impl Bucket {
    pub(crate) async fn head(
        &self,
        input: HeadObjectInput,
        request: &HeaderMap,
    ) -> S3Result<HeadObjectOutput> {
        Ok(describe!(self, input, request, HeadObjectOutput).2)
    }

    pub(crate) async fn get(&self, input: GetObjectInput, request: &HeaderMap) -> S3Result<GetObjectOutput> {
        let (object, range, mut output) = describe!(self, input, request, GetObjectOutput);
        let frames = self.content(&object, range).await?.map_ok(Frame::data);
        output.body = Some(Body::http_body_unsync(StreamBody::new(frames)).into());
        Ok(output)
    }

    /// The first bytes are read now, so that missing content is an error instead of a broken response.
    pub(crate) async fn content(
        &self,
        object: &Object,
        range: Range<u64>,
    ) -> S3Result<BoxStream<'static, S3Result<Bytes>>> {
        let mut reader = ObjectReader::new(Arc::clone(&self.server.files), &object.chunks, range);
        let first = reader.next().await.transpose().map_err(errors::of_files)?;
        let rest = stream::try_unfold(reader, |mut reader| async move {
            let piece = reader.next().await.transpose().map_err(errors::of_files)?;
            Ok(piece.map(|piece| (piece, reader)))
        });
        Ok(stream::iter(first.map(Ok)).chain(rest).boxed())
    }
}
