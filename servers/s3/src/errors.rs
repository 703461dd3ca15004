//! Maps Onward's errors to S3 errors. Clients retry only after status 500 or 503.

use http::StatusCode;
use onward_node::{FilesError, ProposeError};
use onward_statemachine::deployments::buckets::Refusal;
use s3s::stream::aws_chunked_stream::AwsChunkedStreamError;
use s3s::stream::upload_stream::UploadStreamError;
use s3s::{S3Error, S3ErrorCode, StdError};
use std::fmt::Display;

pub(crate) fn unavailable(reason: impl Display) -> S3Error {
    S3Error::with_message(S3ErrorCode::ServiceUnavailable, reason.to_string())
}

/// An error whose code only some S3 servers have.
pub(crate) fn custom(code: &str, status: StatusCode, message: impl Display) -> S3Error {
    let mut error = S3Error::with_message(S3ErrorCode::Custom(code.into()), message.to_string());
    error.set_status_code(status);
    error
}

/// Visitors see these errors too, so only the log has the details of the cluster.
fn full(reason: impl Display) -> S3Error {
    tracing::warn!(%reason, "refused a write to a bucket");
    custom(
        "InsufficientStorage",
        StatusCode::INSUFFICIENT_STORAGE,
        "the servers have no disk space left",
    )
}

fn failed(reason: impl Display) -> S3Error {
    tracing::warn!(%reason, "a request for a bucket failed");
    unavailable("the servers cannot complete the request now; try again")
}

pub(crate) fn refused(refusal: &Refusal) -> S3Error {
    let code = match refusal {
        Refusal::NotFound { .. } => S3ErrorCode::NoSuchBucket,
        Refusal::Restoring { .. } | Refusal::ContentGone => S3ErrorCode::ServiceUnavailable,
        Refusal::MetadataTooLarge => S3ErrorCode::MetadataTooLarge,
        Refusal::NoObject => S3ErrorCode::NoSuchKey,
        Refusal::ConditionFailed => S3ErrorCode::PreconditionFailed,
        Refusal::NoUpload => S3ErrorCode::NoSuchUpload,
        Refusal::QuotaExceeded { .. } => return custom("QuotaExceeded", StatusCode::FORBIDDEN, refusal),
        Refusal::TooLarge { .. }
        | Refusal::InvalidKey
        | Refusal::InvalidHeader { .. }
        | Refusal::TooManyUploads
        | Refusal::NotRecoverable
        | Refusal::NothingToUndo
        | Refusal::NoRecovery => S3ErrorCode::InvalidArgument,
    };
    S3Error::with_message(code, refusal.to_string())
}

pub(crate) fn not_proposed(error: &ProposeError) -> S3Error {
    match error {
        ProposeError::Overloaded { .. } => S3Error::new(S3ErrorCode::SlowDown),
        ProposeError::DiskNearlyFull { .. } => full(error),
        _ => failed(error),
    }
}

pub(crate) fn of_files(error: FilesError) -> S3Error {
    match error {
        FilesError::NoRoom { .. } => full(error),
        error => failed(error),
    }
}

pub(crate) fn of_body(error: &StdError) -> S3Error {
    let of_upload = error.downcast_ref().map(UploadStreamError::to_s3_error_code);
    let of_chunks = error.downcast_ref().map(AwsChunkedStreamError::to_s3_error_code);
    let code = of_upload
        .or(of_chunks)
        .filter(|it| *it != S3ErrorCode::InternalError);
    S3Error::new(code.unwrap_or(S3ErrorCode::IncompleteBody))
}
