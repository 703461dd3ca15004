//! The listings of objects and of multipart uploads.

use crate::bucket::Bucket;
use crate::headers;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use onward_statemachine::deployments::buckets::{self, Listing};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use s3s::dto::{
    CommonPrefix, EncodingType, ListMultipartUploadsInput, ListMultipartUploadsOutput, ListObjectsInput,
    ListObjectsOutput, ListObjectsV2Input, ListObjectsV2Output, MultipartUpload, Object, ObjectStorageClass,
    Owner,
};
use s3s::{S3Result, s3_error};

const PAGE_MAX: usize = 1000;
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

pub(crate) fn limit(asked: Option<i32>) -> S3Result<usize> {
    let limit = asked.map_or(Ok(PAGE_MAX), usize::try_from);
    let limit = limit.map_err(|_| s3_error!(InvalidArgument, "the size of a page must not be negative"))?;
    Ok(limit.min(PAGE_MAX))
}

pub(crate) fn url_encoded(key: &str) -> String {
    utf8_percent_encode(key, ENCODED).to_string()
}

/// XML cannot carry all the characters of keys, so clients ask for them to be encoded.
fn encoder(encoding: Option<&EncodingType>) -> fn(&str) -> String {
    if encoding.is_some() {
        url_encoded
    } else {
        str::to_owned
    }
}

fn common_prefixes(groups: &[String], encode: fn(&str) -> String) -> Vec<CommonPrefix> {
    groups
        .iter()
        .map(|it| CommonPrefix {
            prefix: Some(encode(it)),
        })
        .collect()
}

impl Bucket {
    pub(crate) fn owner(&self) -> Owner {
        Owner {
            display_name: Some(self.name.0.clone()),
            id: Some(self.name.0.clone()),
        }
    }

    async fn page(
        &self,
        prefix: &str,
        delimiter: Option<&str>,
        after: Option<&str>,
        limit: usize,
    ) -> S3Result<Listing> {
        self.read(|view| {
            Ok(buckets::list(
                view,
                &self.name,
                (prefix, delimiter),
                after,
                limit,
            )?)
        })
        .await
    }

    fn contents(&self, listing: &Listing, encode: fn(&str) -> String, with_owner: bool) -> Vec<Object> {
        let describe = |(key, object): &(String, buckets::Object)| Object {
            key: Some(encode(key)),
            size: Some(object.size() as i64),
            e_tag: Some(headers::etag(&object.etag)),
            last_modified: Some(headers::timestamp(object.modified_at)),
            storage_class: Some(ObjectStorageClass::from_static(ObjectStorageClass::STANDARD)),
            owner: with_owner.then(|| self.owner()),
            ..Object::default()
        };
        listing.objects.iter().map(describe).collect()
    }

    pub(crate) async fn list_v1(&self, input: ListObjectsInput) -> S3Result<ListObjectsOutput> {
        let (limit, encode) = (limit(input.max_keys)?, encoder(input.encoding_type.as_ref()));
        let (prefix, delimiter) = (
            input.prefix.unwrap_or_default(),
            input.delimiter.filter(|it| !it.is_empty()),
        );
        let listing = self
            .page(&prefix, delimiter.as_deref(), input.marker.as_deref(), limit)
            .await?;
        Ok(ListObjectsOutput {
            name: Some(input.bucket),
            // Clients do not decode this one.
            prefix: Some(prefix),
            delimiter: delimiter.as_deref().map(encode),
            marker: Some(encode(&input.marker.unwrap_or_default())),
            max_keys: Some(limit as i32),
            encoding_type: input.encoding_type,
            is_truncated: Some(listing.next.is_some()),
            next_marker: listing.next.as_deref().map(encode),
            contents: Some(self.contents(&listing, encode, true)),
            common_prefixes: Some(common_prefixes(&listing.groups, encode)),
            ..ListObjectsOutput::default()
        })
    }

    pub(crate) async fn list_v2(&self, input: ListObjectsV2Input) -> S3Result<ListObjectsV2Output> {
        let (limit, encode) = (limit(input.max_keys)?, encoder(input.encoding_type.as_ref()));
        let (prefix, delimiter) = (
            input.prefix.unwrap_or_default(),
            input.delimiter.filter(|it| !it.is_empty()),
        );
        let after = match input.continuation_token.as_deref() {
            None | Some("") => input.start_after.clone(),
            Some(token) => {
                let key = URL_SAFE_NO_PAD
                    .decode(token)
                    .ok()
                    .and_then(|it| String::from_utf8(it).ok());
                Some(key.ok_or_else(|| s3_error!(InvalidArgument, "invalid continuation token"))?)
            }
        };
        let listing = self
            .page(&prefix, delimiter.as_deref(), after.as_deref(), limit)
            .await?;
        Ok(ListObjectsV2Output {
            name: Some(input.bucket),
            prefix: Some(encode(&prefix)),
            delimiter: delimiter.as_deref().map(encode),
            start_after: input.start_after.as_deref().map(encode),
            continuation_token: input.continuation_token,
            max_keys: Some(limit as i32),
            encoding_type: input.encoding_type,
            key_count: Some((listing.objects.len() + listing.groups.len()) as i32),
            is_truncated: Some(listing.next.is_some()),
            next_continuation_token: listing.next.as_ref().map(|key| URL_SAFE_NO_PAD.encode(key)),
            contents: Some(self.contents(&listing, encode, input.fetch_owner == Some(true))),
            common_prefixes: Some(common_prefixes(&listing.groups, encode)),
            ..ListObjectsV2Output::default()
        })
    }

    pub(crate) async fn list_uploads(
        &self,
        input: ListMultipartUploadsInput,
    ) -> S3Result<ListMultipartUploadsOutput> {
        let (limit, encode) = (limit(input.max_uploads)?, encoder(input.encoding_type.as_ref()));
        let (prefix, delimiter) = (
            input.prefix.unwrap_or_default(),
            input.delimiter.filter(|it| !it.is_empty()),
        );
        let id_marker = input.upload_id_marker.as_ref().and_then(|it| it.parse().ok());
        let after = (
            input.key_marker.clone().unwrap_or_default(),
            id_marker.unwrap_or(u64::MAX),
        );
        let (mut uploads, mut groups, mut last) = (Vec::new(), Vec::new(), after);
        let mut is_truncated = false;
        for (key, id, upload) in self.read(|view| Ok(buckets::uploads(view, &self.name)?)).await? {
            let Some(rest) = key.strip_prefix(&prefix) else {
                continue;
            };
            let group = delimiter
                .as_ref()
                .and_then(|it| Some(format!("{prefix}{}{it}", rest.split_once(it)?.0)));
            let position = group.clone().map_or((key.clone(), id), |group| (group, u64::MAX));
            if position <= last {
                continue;
            }
            is_truncated = uploads.len() + groups.len() == limit;
            if is_truncated {
                break;
            }
            last = position;
            match group {
                Some(group) => groups.push(group),
                None => uploads.push(MultipartUpload {
                    key: Some(encode(&key)),
                    upload_id: Some(id.to_string()),
                    initiated: Some(headers::timestamp(upload.began_at)),
                    owner: Some(self.owner()),
                    ..MultipartUpload::default()
                }),
            }
        }
        Ok(ListMultipartUploadsOutput {
            bucket: Some(input.bucket),
            prefix: Some(encode(&prefix)),
            delimiter: delimiter.as_deref().map(encode),
            key_marker: input.key_marker.as_deref().map(encode),
            upload_id_marker: input.upload_id_marker,
            max_uploads: Some(limit as i32),
            encoding_type: input.encoding_type,
            is_truncated: Some(is_truncated),
            next_key_marker: is_truncated.then(|| encode(&last.0)),
            next_upload_id_marker: is_truncated.then(|| last.1.to_string()),
            uploads: Some(uploads),
            common_prefixes: Some(common_prefixes(&groups, encode)),
            ..ListMultipartUploadsOutput::default()
        })
    }
}
