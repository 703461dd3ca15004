//! Decodes requests and encodes responses, in gRPC or in the gateway's JSON.

use crate::errors::{Error, REQUEST_TOO_LARGE, Result};
use crate::protocol::{Code, Message};
use axum::body::Body;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header};
use onward_statemachine::services::kv::VALUE_BYTES_MAX;
use serde_json::{Value, json};
use std::convert::Infallible;
use tonic::Streaming;
use tonic::codec::{BufferSettings, EncodeBody};
use tonic_prost::ProstCodec;

/// The largest request: the largest value with its key.
pub(crate) const REQUEST_BYTES_MAX: usize = VALUE_BYTES_MAX + 4096;
/// Most messages are small, and tonic's default buffers would be the largest allocations of a request.
const BUFFER_BYTES: usize = 512;
/// A stream's responses are sent together up to this size.
const FLUSH_BYTES: usize = 32 << 10;

pub(crate) type Messages<T> = BoxStream<'static, Result<T>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    Grpc,
    Json,
}

fn with_type(body: Body, content_type: &'static str) -> Response<Body> {
    let mut response = Response::new(body);
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

pub(crate) fn json_response(status: StatusCode, value: &Value) -> Response<Body> {
    let mut response = with_type(Body::from(value.to_string()), "application/json");
    *response.status_mut() = status;
    response
}

fn http_status(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

fn invalid_json(error: impl std::fmt::Display) -> Error {
    Error::new(Code::InvalidArgument, format!("invalid request: {error}"))
}

fn grpc_response<T: Message>(
    messages: impl futures::Stream<Item = Result<T>> + Send + 'static,
) -> Response<Body> {
    let encoder = ProstCodec::<T, T>::raw_encoder(BufferSettings::new(BUFFER_BYTES, FLUSH_BYTES));
    let body = EncodeBody::new_server(
        encoder,
        messages.map_err(|error| error.0),
        None,
        Default::default(),
        None,
    );
    with_type(Body::new(body), "application/grpc")
}

impl Transport {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        let content_type = headers
            .get(header::CONTENT_TYPE)
            .map_or(&[][..], HeaderValue::as_bytes);
        if content_type.starts_with(b"application/grpc") {
            Transport::Grpc
        } else {
            Transport::Json
        }
    }

    /// The messages in a request. The gateway reads all of them first, because HTTP/1 clients send them at once.
    pub(crate) async fn requests<T: Message>(
        self,
        request: Request<Body>,
        bytes_max: usize,
    ) -> Result<Messages<T>> {
        let body = request.into_body();
        if self == Transport::Grpc {
            let decoder = ProstCodec::<T, T>::raw_decoder(BufferSettings::new(BUFFER_BYTES, FLUSH_BYTES));
            let messages = Streaming::new_request(decoder, body, None, Some(bytes_max));
            let convert = |status: tonic::Status| match status.code() {
                Code::OutOfRange => REQUEST_TOO_LARGE.into(),
                _ => Error(status),
            };
            return Ok(messages.map_err(convert).boxed());
        }
        let bytes = axum::body::to_bytes(body, 2 * bytes_max)
            .await
            .map_err(|_| REQUEST_TOO_LARGE)?;
        let mut messages = Vec::new();
        for value in serde_json::Deserializer::from_slice(&bytes).into_iter() {
            let message = T::from_json(value.map_err(invalid_json)?, &[]).map_err(invalid_json)?;
            if message.encoded_len() > bytes_max {
                return Err(REQUEST_TOO_LARGE.into());
            }
            messages.push(Ok(message));
        }
        Ok(stream::iter(messages).boxed())
    }

    pub(crate) async fn request<T: Message>(self, request: Request<Body>, bytes_max: usize) -> Result<T> {
        let mut messages = self.requests(request, bytes_max).await?;
        let message = messages.try_next().await?;
        // A response before the end of the request would reset the stream.
        if messages.try_next().await?.is_some() {
            return Err(Error::new(
                Code::InvalidArgument,
                "invalid request: expected one message",
            ));
        }
        Ok(message.unwrap_or_default())
    }

    pub(crate) fn response<T: Message>(self, message: T) -> Response<Body> {
        match self {
            Transport::Grpc => grpc_response(stream::iter([Ok(message)])),
            Transport::Json => json_response(StatusCode::OK, &message.to_json(&[])),
        }
    }

    pub(crate) fn responses<T: Message>(self, messages: Messages<T>) -> Response<Body> {
        if self == Transport::Grpc {
            return grpc_response(messages);
        }
        let lines = messages.map(|message| {
            let line = match message {
                Ok(message) => json!({"result": message.to_json(&[])}),
                Err(Error(status)) => json!({"error": {
                    "grpc_code": status.code() as i32,
                    "http_code": http_status(status.code()).as_u16(),
                    "message": status.message(),
                    "http_status": http_status(status.code()).canonical_reason(),
                }}),
            };
            Ok::<_, Infallible>(Bytes::from(format!("{line}\n")))
        });
        with_type(Body::from_stream(lines), "application/json")
    }

    pub(crate) fn error(self, Error(status): Error) -> Response<Body> {
        match self {
            Transport::Grpc => status.into_http(),
            Transport::Json => {
                let body = json!({"error": status.message(), "code": status.code() as i32, "message": status.message()});
                json_response(http_status(status.code()), &body)
            }
        }
    }
}
