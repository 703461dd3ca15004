//! Multipart uploads. Each part is content of its own, so completing an upload moves no data.

use crate::bucket::Bucket;
use crate::checksums::{self, ChecksumFields};
use crate::reading::Preconditions;
use crate::receiving::Payload;
use crate::{access, headers, listing, writing};
use md5::{Digest as _, Md5};
use onward_node::buckets::hex;
use onward_statemachine::deployments::buckets::{
    self, Checksum, Command, Object, Origin, PARTS_MAX, Part, Refusal, Upload, UploadId,
};
use onward_statemachine::{Millis, Stop, View};
use s3s::dto::{
    self, AbortMultipartUploadInput, ChecksumType, CompleteMultipartUploadInput,
    CompleteMultipartUploadOutput, CompletedPart, CopyPartResult, CreateMultipartUploadInput,
    CreateMultipartUploadOutput, ListPartsInput, ListPartsOutput, UploadPartCopyInput, UploadPartCopyOutput,
    UploadPartInput, UploadPartOutput,
};
use s3s::{S3Request, S3Result, s3_error};
use std::collections::BTreeMap;

/// Except for the last part.
const PART_BYTES_MIN: u64 = 5 << 20;
const PART_BYTES_MAX: u64 = 5 << 30;

fn upload_id(text: &str) -> S3Result<UploadId> {
    text.parse().map_err(|_| s3_error!(NoSuchUpload))
}

fn part_number(number: i32) -> S3Result<u16> {
    let number = u16::try_from(number)
        .ok()
        .filter(|it| (1..=PARTS_MAX).contains(it));
    number.ok_or_else(|| s3_error!(InvalidArgument, "a part number must be from 1 to {PARTS_MAX}"))
}

/// The stored parts that a request to complete an upload names.
fn chosen(named: Vec<CompletedPart>, stored: &BTreeMap<u16, Part>) -> S3Result<Vec<Part>> {
    if named.is_empty() {
        return Err(s3_error!(MalformedXML, "an upload needs at least one part"));
    }
    if !named.is_sorted_by(|a, b| a.part_number < b.part_number) {
        return Err(s3_error!(InvalidPartOrder));
    }
    let mut parts = Vec::new();
    for mut named in named {
        let checksum = named.take_checksum()?;
        let part = named
            .part_number
            .and_then(|it| stored.get(&u16::try_from(it).ok()?));
        let is_named = |part: &&Part| {
            named
                .e_tag
                .as_ref()
                .is_some_and(|it| it.value() == hex(&part.md5))
                && (checksum.is_none() || checksum == part.checksum)
        };
        parts.push(
            part.filter(is_named)
                .ok_or_else(|| s3_error!(InvalidPart))?
                .clone(),
        );
    }
    if parts
        .iter()
        .rev()
        .skip(1)
        .any(|it| it.chunk.size < PART_BYTES_MIN)
    {
        return Err(s3_error!(
            EntityTooSmall,
            "each part but the last must have at least 5 MiB"
        ));
    }
    Ok(parts)
}

/// `expected` is the client's checksum of the whole object.
fn assemble(id: UploadId, upload: Upload, parts: &[Part], expected: Option<&Checksum>) -> S3Result<Object> {
    let of_client = expected.map(|it| (it.algorithm.clone(), it.value.contains('-')));
    let checksum = upload.checksum.or(of_client);
    let checksum =
        checksum.map(|(algorithm, is_composite)| checksums::of_parts(&algorithm, is_composite, parts));
    let checksum = checksum.transpose()?;
    // Clients send a composite checksum with or without the number of parts.
    let bare = |it: &Checksum| {
        (
            it.algorithm.clone(),
            it.value.split('-').next().map(str::to_owned),
        )
    };
    if expected.is_some_and(|it| Some(bare(it)) != checksum.as_ref().map(bare)) {
        return Err(s3_error!(
            BadDigest,
            "the parts do not match the checksum of the object"
        ));
    }
    let md5s = Vec::from_iter(parts.iter().flat_map(|it| it.md5));
    Ok(Object {
        chunks: parts.iter().map(|it| it.chunk).collect(),
        etag: format!("{}-{}", hex(&Md5::digest(md5s)), parts.len()),
        checksum,
        headers: upload.headers,
        modified_at: Millis(0),
        upload: Some(id),
    })
}

impl Bucket {
    fn upload(&self, view: &dyn View, key: &str, id: UploadId) -> Result<Upload, Stop<Refusal>> {
        buckets::upload(view, &self.name, key, id)?.ok_or(Stop::Refuse(Refusal::NoUpload))
    }

    pub(crate) async fn begin_upload(
        &self,
        request: S3Request<CreateMultipartUploadInput>,
    ) -> S3Result<CreateMultipartUploadOutput> {
        let (options, mut input) = (access::options(&request.uri, &request.headers), request.input);
        let algorithm = input
            .checksum_algorithm
            .as_ref()
            .map(|it| it.as_str().to_ascii_uppercase());
        checksums::hasher(algorithm.as_deref())?;
        let is_composite = match &input.checksum_type {
            Some(kind) => kind.as_str() == ChecksumType::COMPOSITE,
            None => algorithm.as_deref() != Some("CRC64NVME"),
        };
        if !is_composite && !algorithm.as_deref().is_some_and(checksums::can_combine) {
            return Err(s3_error!(
                InvalidRequest,
                "the checksum of a whole object must be a CRC"
            ));
        }
        let command = Command::BeginUpload {
            bucket: self.name.clone(),
            key: input.key.clone(),
            headers: headers::take!(input, &options),
            checksum: algorithm.map(|it| (it, is_composite)),
        };
        Ok(CreateMultipartUploadOutput {
            upload_id: Some(self.propose(command).await?.to_string()),
            bucket: Some(input.bucket),
            key: Some(input.key),
            checksum_type: input
                .checksum_algorithm
                .as_ref()
                .map(|_| checksums::checksum_type(is_composite)),
            checksum_algorithm: input.checksum_algorithm,
            ..CreateMultipartUploadOutput::default()
        })
    }

    async fn store_part(&self, key: String, id: &str, number: i32, mut payload: Payload) -> S3Result<Part> {
        let (id, number) = (upload_id(id)?, part_number(number)?);
        let (upload, replaced) = self.look(|view| {
            let next = buckets::parts(view, &self.name, id, number - 1, 1)?.pop();
            Ok((
                self.upload(view, &key, id)?,
                next.filter(|(found, _)| *found == number),
            ))
        })?;
        if let Some((algorithm, _)) = upload.checksum
            && *payload.algorithm.get_or_insert_with(|| algorithm.clone()) != algorithm
        {
            return Err(s3_error!(
                InvalidRequest,
                "the parts of this upload need {algorithm} checksums"
            ));
        }
        let part = self
            .receive(payload, replaced.map_or(0, |(_, it)| it.chunk.size))
            .await?;
        let command = Command::PutPart {
            bucket: self.name.clone(),
            key,
            upload: id,
            number,
            part: part.clone(),
            quota: self.quota().await?,
        };
        self.propose(command).await.map(|_| part)
    }

    pub(crate) async fn put_part(&self, request: S3Request<UploadPartInput>) -> S3Result<UploadPartOutput> {
        let (options, mut input) = (access::options(&request.uri, &request.headers), request.input);
        let checksum = input.take_checksum()?;
        let sums = (input.content_md5.as_deref(), checksum);
        let payload = Payload::of_request(input.body, sums, &options, request.trailing_headers)?;
        let part = self
            .store_part(input.key, &input.upload_id, input.part_number, payload)
            .await?;
        let output = UploadPartOutput {
            e_tag: Some(headers::etag(&hex(&part.md5))),
            ..UploadPartOutput::default()
        };
        Ok(output.with_checksum(part.checksum.as_ref()))
    }

    pub(crate) async fn copy_part(&self, input: UploadPartCopyInput) -> S3Result<UploadPartCopyOutput> {
        let preconditions = Preconditions {
            if_match: input.copy_source_if_match,
            if_none_match: input.copy_source_if_none_match,
            if_modified_since: input.copy_source_if_modified_since,
            if_unmodified_since: input.copy_source_if_unmodified_since,
        };
        let (_, source) = self.source(input.copy_source, preconditions).await?;
        let range = match input.copy_source_range.as_deref().map(dto::Range::parse) {
            None => 0..source.size(),
            Some(Ok(dto::Range::Int {
                first,
                last: Some(last),
            })) if last < source.size() => first..last + 1,
            Some(Ok(dto::Range::Int { last: Some(_), .. })) => return Err(s3_error!(InvalidRange)),
            Some(_) => {
                return Err(s3_error!(
                    InvalidArgument,
                    "the range must have the form bytes=FIRST-LAST"
                ));
            }
        };
        let size = range.end - range.start;
        if size > PART_BYTES_MAX {
            return Err(s3_error!(EntityTooLarge));
        }
        let payload = Payload::unverified(self.content(&source, range).await?, size);
        let part = self
            .store_part(input.key, &input.upload_id, input.part_number, payload)
            .await?;
        let result = CopyPartResult {
            e_tag: Some(headers::etag(&hex(&part.md5))),
            last_modified: Some(headers::timestamp(self.server.context.proposer.now())),
            ..CopyPartResult::default()
        };
        Ok(UploadPartCopyOutput {
            copy_part_result: Some(result.with_checksum(part.checksum.as_ref())),
            ..UploadPartCopyOutput::default()
        })
    }

    pub(crate) async fn complete_upload(
        &self,
        mut input: CompleteMultipartUploadInput,
    ) -> S3Result<CompleteMultipartUploadOutput> {
        let (id, expected) = (upload_id(&input.upload_id)?, input.take_checksum()?);
        let found = self.read(|view| {
            // The client may have missed the response to its first request.
            let done = buckets::object(view, &self.name, &input.key)?.filter(|it| it.upload == Some(id));
            Ok(match done {
                Some(object) => Err(object),
                None => Ok((
                    self.upload(view, &input.key, id)?,
                    buckets::parts(view, &self.name, id, 0, usize::MAX)?,
                )),
            })
        });
        let object = match found.await? {
            Err(completed) => completed,
            Ok((upload, stored)) => {
                let named = input.multipart_upload.and_then(|it| it.parts).unwrap_or_default();
                let parts = chosen(named, &BTreeMap::from_iter(stored))?;
                let object = assemble(id, upload, &parts, expected.as_ref())?;
                if input
                    .mpu_object_size
                    .is_some_and(|size| size as u64 != object.size())
                {
                    return Err(s3_error!(
                        InvalidRequest,
                        "the parts do not add up to the size of the object"
                    ));
                }
                let condition = writing::condition(input.if_match, input.if_none_match);
                self.commit(input.key.clone(), object.clone(), Origin::Upload(id), condition)
                    .await?;
                object
            }
        };
        let output = CompleteMultipartUploadOutput {
            location: Some(format!("/{}/{}", input.bucket, listing::url_encoded(&input.key))),
            bucket: Some(input.bucket),
            key: Some(input.key),
            e_tag: Some(headers::etag(&object.etag)),
            checksum_type: checksums::type_of(object.checksum.as_ref()),
            ..CompleteMultipartUploadOutput::default()
        };
        Ok(output.with_checksum(object.checksum.as_ref()))
    }

    pub(crate) async fn abort_upload(&self, input: AbortMultipartUploadInput) -> S3Result {
        let command = Command::AbortUpload {
            bucket: self.name.clone(),
            key: input.key,
            upload: upload_id(&input.upload_id)?,
        };
        self.propose(command).await.map(drop)
    }

    pub(crate) async fn parts(&self, input: ListPartsInput) -> S3Result<ListPartsOutput> {
        let (id, limit) = (upload_id(&input.upload_id)?, listing::limit(input.max_parts)?);
        let after = input.part_number_marker.unwrap_or(0).clamp(0, PARTS_MAX.into()) as u16;
        let found = self.read(|view| {
            self.upload(view, &input.key, id)?;
            Ok(buckets::parts(view, &self.name, id, after, limit + 1)?)
        });
        let mut parts = found.await?;
        let is_truncated = parts.len() > limit;
        parts.truncate(limit);
        let describe = |(number, part): &(u16, Part)| {
            let described = dto::Part {
                part_number: Some((*number).into()),
                size: Some(part.chunk.size as i64),
                e_tag: Some(headers::etag(&hex(&part.md5))),
                last_modified: Some(headers::timestamp(part.modified_at)),
                ..dto::Part::default()
            };
            described.with_checksum(part.checksum.as_ref())
        };
        Ok(ListPartsOutput {
            bucket: Some(input.bucket),
            key: Some(input.key),
            upload_id: Some(input.upload_id),
            is_truncated: Some(is_truncated),
            max_parts: Some(limit as i32),
            part_number_marker: Some(after.into()),
            next_part_number_marker: parts.last().map(|(number, _)| (*number).into()),
            parts: Some(parts.iter().map(describe).collect()),
            ..ListPartsOutput::default()
        })
    }
}
