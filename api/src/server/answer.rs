//! How answers are made: JSON, with the revision in the body and in a header.

use crate::server::problem::{Problem, REVISION};
use crate::wire::Page;
use axum::body::Body;
use axum::response::Response;
use http::{HeaderName, HeaderValue, StatusCode, header};
use onward_statemachine::{Reply, Revision};
use serde::Serialize;
use std::io::Write as _;

/// The header that carries the age of a local answer, in ms.
pub(crate) const AGE_MS: HeaderName = HeaderName::from_static("onward-age-ms");

/// The result of a handler.
pub(crate) type Answer = Result<Response, Problem>;

/// A write that was accepted.
#[derive(Debug)]
pub(crate) struct Done {
    pub revision: Revision,
    pub reply: Reply,
}

impl Done {
    /// Answers with nothing but the revision.
    pub(crate) fn answer(&self) -> Answer {
        self.answer_with(&())
    }

    /// Answers with `value` beside the revision.
    pub(crate) fn answer_with<T: Serialize>(&self, value: &T) -> Answer {
        json(value, self.revision, None)
    }
}

/// The value that a read saw, with its revision.
#[derive(Debug)]
pub(crate) struct ReadResult<T> {
    pub value: T,
    pub revision: Revision,
    /// How old a local answer is, in ms.
    pub age_ms: Option<u64>,
}

impl<T> ReadResult<T> {
    pub(crate) fn map<U>(self, map: impl FnOnce(T) -> U) -> ReadResult<U> {
        ReadResult {
            value: map(self.value),
            revision: self.revision,
            age_ms: self.age_ms,
        }
    }
}

impl<T: Serialize> ReadResult<T> {
    pub(crate) fn answer(self) -> Answer {
        json(&self.value, self.revision, self.age_ms)
    }
}

impl<T, E> ReadResult<Result<T, E>> {
    pub(crate) fn transpose(self) -> Result<ReadResult<T>, E> {
        Ok(ReadResult {
            value: self.value?,
            revision: self.revision,
            age_ms: self.age_ms,
        })
    }
}

impl<T> ReadResult<Option<T>> {
    /// The value, or the problem that there is none.
    pub(crate) fn or_else(self, missing: impl FnOnce() -> Problem) -> Result<ReadResult<T>, Problem> {
        let revision = self.revision;
        match self.value {
            Some(value) => Ok(ReadResult {
                value,
                revision,
                age_ms: self.age_ms,
            }),
            None => Err(missing().at(revision)),
        }
    }
}

/// A page of a list whose rows become `T`.
pub(crate) fn page<R, T>(rows: Vec<R>, next: Option<String>, item: impl FnMut(R) -> T) -> Page<T> {
    Page {
        items: rows.into_iter().map(item).collect(),
        next,
    }
}

fn json<T: Serialize>(value: &T, revision: Revision, age_ms: Option<u64>) -> Answer {
    let body = serde_json::to_vec(value).expect("wire types are maps with text keys");
    stamped_json(body, revision, age_ms)
}

/// Adds the fields of [`Stamped`](crate::wire::Stamped) to a serialized object. Serializing a `Stamped<T>` gives the same
/// bytes, but compiles a second serializer for each `T`.
fn with_stamp(mut object: Vec<u8>, revision: Revision, age_ms: Option<u64>) -> Vec<u8> {
    if object == b"null" || object == b"{}" {
        object.clear();
        object.push(b'{');
    } else {
        let last = object.pop();
        assert_eq!(
            last,
            Some(b'}'),
            "internal error: a response must be a JSON object"
        );
        object.push(b',');
    }
    let revision = revision.0;
    let written = match age_ms {
        Some(age_ms) => write!(object, r#""revision":{revision},"age_ms":{age_ms}}}"#),
        None => write!(object, r#""revision":{revision}}}"#),
    };
    written.expect("writing to memory cannot fail");
    object
}

fn stamped_json(object: Vec<u8>, revision: Revision, age_ms: Option<u64>) -> Answer {
    let mut response = Response::new(Body::from(with_stamp(object, revision, age_ms)));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    stamp(headers, revision, age_ms);
    Ok(response)
}

/// Bytes as they are, with the revision in a header.
pub(crate) fn raw(bytes: Vec<u8>, revision: Revision, age_ms: Option<u64>) -> Response {
    let mut response = Response::new(Body::from(bytes));
    let headers = response.headers_mut();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    stamp(headers, revision, age_ms);
    response
}

fn stamp(headers: &mut http::HeaderMap, revision: Revision, age_ms: Option<u64>) {
    headers.insert(REVISION, HeaderValue::from(revision.0));
    if let Some(age_ms) = age_ms {
        headers.insert(AGE_MS, HeaderValue::from(age_ms));
    }
}

/// A JSON document outside of any revision.
pub(crate) fn document(status: StatusCode, content_type: &'static str, body: bytes::Bytes) -> Response {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Stamped;
    use serde_json::json;

    #[test]
    fn a_stamp_is_written_as_the_wire_type_writes_it() {
        for value in [json!(null), json!({}), json!({"a": {}, "b": "}"})] {
            for age_ms in [None, Some(3)] {
                let stamped = Stamped {
                    value: &value,
                    revision: 7,
                    age_ms,
                };
                let written = with_stamp(value.to_string().into_bytes(), Revision(7), age_ms);
                assert_eq!(written, serde_json::to_vec(&stamped).expect("JSON"));
            }
        }
    }
}
