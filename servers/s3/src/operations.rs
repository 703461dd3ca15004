//! The supported operations. `s3s` responds to all others with `NotImplemented`.

use crate::bucket::Bucket;
use crate::{cors, headers};
use onward_statemachine::Stop;
use onward_statemachine::deployments::buckets::{self, Command, CorsRule, REGION, Refusal};
use s3s::dto::{self, *};
use s3s::{S3, S3Request, S3Response, S3Result, s3_error};

type Answer<T> = S3Result<S3Response<T>>;

fn empty<T: Default>((): ()) -> S3Response<T> {
    S3Response::new(T::default())
}

impl Bucket {
    async fn row(&self) -> S3Result<buckets::Bucket> {
        let missing = Stop::Refuse(Refusal::NotFound {
            bucket: self.name.clone(),
        });
        self.read(|view| buckets::get(view, &self.name)?.ok_or(missing))
            .await
    }

    async fn set_cors(&self, rules: Vec<CorsRule>) -> S3Result {
        let bucket = self.name.clone();
        self.propose(Command::SetCors { bucket, rules }).await.map(drop)
    }
}

#[async_trait::async_trait]
impl S3 for Bucket {
    async fn put_object(&self, request: S3Request<PutObjectInput>) -> Answer<PutObjectOutput> {
        self.put(request).await.map(S3Response::new)
    }

    async fn get_object(&self, request: S3Request<GetObjectInput>) -> Answer<GetObjectOutput> {
        self.get(request.input, &request.headers)
            .await
            .map(S3Response::new)
    }

    async fn head_object(&self, request: S3Request<HeadObjectInput>) -> Answer<HeadObjectOutput> {
        self.head(request.input, &request.headers)
            .await
            .map(S3Response::new)
    }

    async fn copy_object(&self, request: S3Request<CopyObjectInput>) -> Answer<CopyObjectOutput> {
        self.copy(request).await.map(S3Response::new)
    }

    async fn delete_object(&self, request: S3Request<DeleteObjectInput>) -> Answer<DeleteObjectOutput> {
        self.delete(request.input).await.map(empty)
    }

    async fn delete_objects(&self, request: S3Request<DeleteObjectsInput>) -> Answer<DeleteObjectsOutput> {
        self.delete_all(request.input).await.map(S3Response::new)
    }

    /// The AWS CLI asks for the tags of an object before it copies a large one.
    async fn get_object_tagging(
        &self,
        request: S3Request<GetObjectTaggingInput>,
    ) -> Answer<GetObjectTaggingOutput> {
        self.object(&request.input.key).await.map(drop).map(empty)
    }

    async fn list_objects(&self, request: S3Request<ListObjectsInput>) -> Answer<ListObjectsOutput> {
        self.list_v1(request.input).await.map(S3Response::new)
    }

    async fn list_objects_v2(&self, request: S3Request<ListObjectsV2Input>) -> Answer<ListObjectsV2Output> {
        self.list_v2(request.input).await.map(S3Response::new)
    }

    async fn create_multipart_upload(
        &self,
        request: S3Request<CreateMultipartUploadInput>,
    ) -> Answer<CreateMultipartUploadOutput> {
        self.begin_upload(request).await.map(S3Response::new)
    }

    async fn upload_part(&self, request: S3Request<UploadPartInput>) -> Answer<UploadPartOutput> {
        self.put_part(request).await.map(S3Response::new)
    }

    async fn upload_part_copy(
        &self,
        request: S3Request<UploadPartCopyInput>,
    ) -> Answer<UploadPartCopyOutput> {
        self.copy_part(request.input).await.map(S3Response::new)
    }

    async fn complete_multipart_upload(
        &self,
        request: S3Request<CompleteMultipartUploadInput>,
    ) -> Answer<CompleteMultipartUploadOutput> {
        self.complete_upload(request.input).await.map(S3Response::new)
    }

    async fn abort_multipart_upload(
        &self,
        request: S3Request<AbortMultipartUploadInput>,
    ) -> Answer<AbortMultipartUploadOutput> {
        self.abort_upload(request.input).await.map(empty)
    }

    async fn list_parts(&self, request: S3Request<ListPartsInput>) -> Answer<ListPartsOutput> {
        self.parts(request.input).await.map(S3Response::new)
    }

    async fn list_multipart_uploads(
        &self,
        request: S3Request<ListMultipartUploadsInput>,
    ) -> Answer<ListMultipartUploadsOutput> {
        self.list_uploads(request.input).await.map(S3Response::new)
    }

    async fn list_buckets(&self, _: S3Request<ListBucketsInput>) -> Answer<ListBucketsOutput> {
        let own = dto::Bucket {
            name: Some(self.name.0.clone()),
            creation_date: Some(headers::timestamp(self.row().await?.created.at)),
            ..dto::Bucket::default()
        };
        Ok(S3Response::new(ListBucketsOutput {
            buckets: Some(vec![own]),
            owner: Some(self.owner()),
            ..ListBucketsOutput::default()
        }))
    }

    async fn head_bucket(&self, _: S3Request<HeadBucketInput>) -> Answer<HeadBucketOutput> {
        Ok(S3Response::new(HeadBucketOutput {
            bucket_region: Some(REGION.to_owned()),
            ..HeadBucketOutput::default()
        }))
    }

    /// Many clients make sure that their bucket exists. A request for any other has already been refused.
    async fn create_bucket(&self, request: S3Request<CreateBucketInput>) -> Answer<CreateBucketOutput> {
        if request.input.object_lock_enabled_for_bucket == Some(true) {
            return Err(s3_error!(NotImplemented, "object locks are not supported"));
        }
        Ok(empty(()))
    }

    async fn get_bucket_location(
        &self,
        _: S3Request<GetBucketLocationInput>,
    ) -> Answer<GetBucketLocationOutput> {
        Ok(empty(()))
    }

    async fn get_bucket_versioning(
        &self,
        _: S3Request<GetBucketVersioningInput>,
    ) -> Answer<GetBucketVersioningOutput> {
        Ok(empty(()))
    }

    async fn put_bucket_policy(&self, _: S3Request<PutBucketPolicyInput>) -> Answer<PutBucketPolicyOutput> {
        Err(s3_error!(
            NotImplemented,
            "buckets have no policies; make a prefix public with `onward addon set APP s3 --public PREFIX/`"
        ))
    }

    async fn put_bucket_cors(&self, request: S3Request<PutBucketCorsInput>) -> Answer<PutBucketCorsOutput> {
        let rules = request.input.cors_configuration.cors_rules.into_iter();
        self.set_cors(rules.map(cors::from_s3).collect::<S3Result<_>>()?)
            .await
            .map(empty)
    }

    async fn get_bucket_cors(&self, _: S3Request<GetBucketCorsInput>) -> Answer<GetBucketCorsOutput> {
        let rules = self.row().await?.cors;
        if rules.is_empty() {
            return Err(s3_error!(NoSuchCORSConfiguration));
        }
        Ok(S3Response::new(GetBucketCorsOutput {
            cors_rules: Some(rules.into_iter().map(cors::to_s3).collect()),
        }))
    }

    async fn delete_bucket_cors(
        &self,
        _: S3Request<DeleteBucketCorsInput>,
    ) -> Answer<DeleteBucketCorsOutput> {
        self.set_cors(Vec::new()).await.map(empty)
    }
}
