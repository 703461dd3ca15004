//! The headers that an object is stored and served with.

use http::{HeaderMap, HeaderValue, header};
use onward_statemachine::Millis;
use onward_statemachine::deployments::buckets::Headers;
use s3s::dto::{ETag, Metadata, Timestamp};
use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

const METADATA: &str = "x-amz-meta-";
pub(crate) const STANDARD: [&str; 6] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
];

/// The headers of a new object, taken from the input of an operation and from its [options](crate::access::options).
macro_rules! take {
    ($input:expr, $options:expr) => {
        crate::headers::collect(
            [
                $input.cache_control.take(),
                $input.content_disposition.take(),
                $input.content_encoding.take(),
                $input.content_language.take(),
                $input.content_type.take(),
                $input.expires.take(),
            ],
            $input.metadata.take(),
            $options,
        )
    };
}
pub(crate) use take;

/// `standard` is in the order of [`STANDARD`].
pub(crate) fn collect(
    standard: [Option<String>; 6],
    metadata: Option<Metadata>,
    options: &BTreeMap<String, String>,
) -> Headers {
    let mut headers = options.clone();
    headers.retain(|name, _| name.starts_with(METADATA));
    let metadata = metadata.into_iter().flatten();
    headers.extend(metadata.map(|(name, value)| (format!("{METADATA}{}", name.to_ascii_lowercase()), value)));
    for (name, value) in STANDARD.into_iter().zip(standard) {
        let value = match value {
            // This coding is only for the transfer.
            Some(codings) if name == "content-encoding" && codings.contains("aws-chunked") => {
                let others = codings
                    .split(',')
                    .map(str::trim)
                    .filter(|it| *it != "aws-chunked");
                Some(Vec::from_iter(others).join(", ")).filter(|it| !it.is_empty())
            }
            value => value,
        };
        headers.extend(value.map(|value| (name.to_owned(), value)));
    }
    headers
}

pub(crate) fn metadata(headers: &Headers) -> Metadata {
    let own = headers.iter();
    own.filter_map(|(name, value)| Some((name.strip_prefix(METADATA)?.to_owned(), value.clone())))
        .collect()
}

pub(crate) fn etag(value: &str) -> ETag {
    ETag::Strong(value.to_owned())
}

/// HTTP dates have whole seconds, and clients compare them with the times in listings.
pub(crate) fn timestamp(time: Millis) -> Timestamp {
    (UNIX_EPOCH + Duration::from_secs(time.0 / 1000)).into()
}

/// Visitors upload most objects, so no browser may run one as a page of the site. A sandbox would break the viewers for PDF and media.
pub(crate) fn disarm(headers: &mut HeaderMap) {
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|it| it.to_str().ok());
    let content_type = content_type.unwrap_or_default().to_ascii_lowercase();
    let is_viewed = ["application/pdf", "audio/", "video/"]
        .iter()
        .any(|it| content_type.starts_with(it));
    // Of a list of types, browsers take the last.
    if !is_viewed || content_type.contains(',') || content_type.contains("xml") {
        headers.insert(
            header::CONTENT_SECURITY_POLICY,
            HeaderValue::from_static("sandbox"),
        );
    }
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
}
