//! The operations that create, copy and delete objects.

use crate::bucket::Bucket;
use crate::checksums::{self, ChecksumFields};
use crate::reading::{Preconditions, to_match};
use crate::receiving::Payload;
use crate::{access, headers};
use onward_node::buckets::hex;
use onward_statemachine::deployments::buckets::{self, Command, Condition, DELETIONS_MAX, Object, Origin};
use s3s::dto::{
    CopyObjectInput, CopyObjectOutput, CopyObjectResult, CopySource, DeleteObjectInput, DeleteObjectsInput,
    DeleteObjectsOutput, DeletedObject, ETagCondition, MetadataDirective, PutObjectInput, PutObjectOutput,
};
use s3s::{S3Request, S3Result, s3_error};

pub(crate) fn condition(if_match: Option<ETagCondition>, if_none_match: Option<ETagCondition>) -> Condition {
    Condition {
        if_match: if_match.map(to_match),
        if_none_match: if_none_match.map(to_match),
    }
}

impl Bucket {
    pub(crate) async fn commit(
        &self,
        key: String,
        object: Object,
        origin: Origin,
        condition: Condition,
    ) -> S3Result {
        let command = Command::Put {
            bucket: self.name.clone(),
            key,
            object: Box::new(object),
            origin,
            condition,
            quota: self.quota().await?,
        };
        self.propose(command).await.map(drop)
    }

    pub(crate) async fn put(&self, request: S3Request<PutObjectInput>) -> S3Result<PutObjectOutput> {
        let (options, mut input) = (access::options(&request.uri, &request.headers), request.input);
        let headers = headers::take!(input, &options);
        let checksum = input.take_checksum()?;
        let condition = condition(input.if_match, input.if_none_match);
        let sums = (input.content_md5.as_deref(), checksum);
        let payload = Payload::of_request(input.body, sums, &options, request.trailing_headers)?;
        let replaced =
            self.look(|view| buckets::check_put(view, &self.name, &input.key, &headers, &condition))?;
        let part = self.receive(payload, replaced).await?;
        let object = Object {
            chunks: vec![part.chunk],
            etag: hex(&part.md5),
            checksum: part.checksum,
            headers,
            modified_at: part.modified_at,
            upload: None,
        };
        let output = PutObjectOutput {
            e_tag: Some(headers::etag(&object.etag)),
            checksum_type: checksums::type_of(object.checksum.as_ref()),
            ..PutObjectOutput::default()
        };
        let output = output.with_checksum(object.checksum.as_ref());
        self.commit(input.key, object, Origin::Received, condition)
            .await?;
        Ok(output)
    }

    /// The key and the object that a copy reads.
    pub(crate) async fn source(
        &self,
        source: CopySource,
        preconditions: Preconditions,
    ) -> S3Result<(String, Object)> {
        let CopySource::Bucket {
            bucket,
            key,
            version_id,
        } = source
        else {
            return Err(s3_error!(NotImplemented, "access points are not supported"));
        };
        self.check_name(&bucket)?;
        if version_id.is_some_and(|it| &*it != "null") {
            return Err(s3_error!(InvalidArgument, "objects have no version IDs"));
        }
        let object = self.object(&key).await?;
        if !preconditions.client_lacks(&object)? {
            return Err(s3_error!(PreconditionFailed));
        }
        Ok((key.into(), object))
    }

    /// The copy shares the content of its source.
    pub(crate) async fn copy(&self, request: S3Request<CopyObjectInput>) -> S3Result<CopyObjectOutput> {
        let (options, mut input) = (access::options(&request.uri, &request.headers), request.input);
        let headers = headers::take!(input, &options);
        let preconditions = Preconditions {
            if_match: input.copy_source_if_match,
            if_none_match: input.copy_source_if_none_match,
            if_modified_since: input.copy_source_if_modified_since,
            if_unmodified_since: input.copy_source_if_unmodified_since,
        };
        let (source, mut object) = self.source(input.copy_source, preconditions).await?;
        if input
            .metadata_directive
            .is_some_and(|it| it.as_str() == MetadataDirective::REPLACE)
        {
            object.headers = headers;
        } else if source == input.key {
            return Err(s3_error!(
                InvalidRequest,
                "an object can be copied to itself only to replace its metadata"
            ));
        }
        let algorithm = object.checksum.as_ref().map(|it| it.algorithm.as_str());
        if input
            .checksum_algorithm
            .is_some_and(|it| Some(it.as_str()) != algorithm)
        {
            return Err(s3_error!(
                NotImplemented,
                "a copy keeps the checksum of its source"
            ));
        }
        let result = CopyObjectResult {
            e_tag: Some(headers::etag(&object.etag)),
            checksum_type: checksums::type_of(object.checksum.as_ref()),
            last_modified: Some(headers::timestamp(self.server.context.proposer.now())),
            ..CopyObjectResult::default()
        };
        let result = result.with_checksum(object.checksum.as_ref());
        self.commit(
            input.key,
            object,
            Origin::Copy,
            condition(input.if_match, input.if_none_match),
        )
        .await?;
        Ok(CopyObjectOutput {
            copy_object_result: Some(result),
            ..CopyObjectOutput::default()
        })
    }

    pub(crate) async fn delete(&self, input: DeleteObjectInput) -> S3Result {
        let command = Command::Delete {
            bucket: self.name.clone(),
            keys: [input.key].into(),
            if_match: input.if_match.map(to_match),
        };
        self.propose(command).await.map(drop)
    }

    /// Deletes all of the keys, or none.
    pub(crate) async fn delete_all(&self, input: DeleteObjectsInput) -> S3Result<DeleteObjectsOutput> {
        let objects = input.delete.objects;
        if objects.len() > DELETIONS_MAX {
            return Err(s3_error!(MalformedXML, "too many keys (maximum {DELETIONS_MAX})"));
        }
        if objects
            .iter()
            .any(|it| it.e_tag.is_some() || it.last_modified_time.is_some() || it.size.is_some())
        {
            return Err(s3_error!(NotImplemented, "only DeleteObject supports conditions"));
        }
        if objects
            .iter()
            .any(|it| it.version_id.as_ref().is_some_and(|id| id != "null"))
        {
            return Err(s3_error!(InvalidArgument, "objects have no version IDs"));
        }
        let command = Command::Delete {
            bucket: self.name.clone(),
            keys: objects.iter().map(|it| it.key.clone()).collect(),
            if_match: None,
        };
        self.propose(command).await?;
        let deleted = objects.into_iter().map(|it| DeletedObject {
            key: Some(it.key),
            ..DeletedObject::default()
        });
        Ok(DeleteObjectsOutput {
            deleted: (input.delete.quiet != Some(true)).then(|| deleted.collect()),
            ..DeleteObjectsOutput::default()
        })
    }
}
