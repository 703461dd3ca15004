//! DNS over HTTPS (RFC 8484), on the port of the API. Clients are told apart by their addresses, as over UDP, and need no token.

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Query, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use onward_api::Peer;
use onward_servers_dns::Queries;
use serde::Deserialize;
use std::net::IpAddr;

const TYPE: &str = "application/dns-message";
/// The longest message.
const BYTES_MAX: usize = 65_535;

#[derive(Deserialize)]
struct Parameters {
    dns: Option<String>,
}

pub fn router(queries: Queries) -> Router {
    Router::new()
        .route("/dns-query", get(by_get).post(by_post))
        .layer(DefaultBodyLimit::max(BYTES_MAX))
        .with_state(queries)
}

async fn by_get(
    State(queries): State<Queries>,
    Query(asked): Query<Parameters>,
    request: Request,
) -> Response {
    let client = client(&request);
    // Padding must not be sent (RFC 8484, 6), but some clients send it.
    let text = asked.dns.as_deref().map(|text| text.trim_end_matches('='));
    match text.map(|text| URL_SAFE_NO_PAD.decode(text)) {
        Some(Ok(query)) if query.len() <= BYTES_MAX => answer(&queries, &query, client).await,
        _ => refuse(
            StatusCode::BAD_REQUEST,
            "`dns` takes a message of DNS in base64url",
        ),
    }
}

async fn by_post(State(queries): State<Queries>, request: Request) -> Response {
    let client = client(&request);
    if !has_type(request.headers()) {
        return refuse(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "the body is to be of type application/dns-message",
        );
    }
    match axum::body::to_bytes(request.into_body(), BYTES_MAX).await {
        Ok(query) => answer(&queries, &query, client).await,
        Err(_) => refuse(
            StatusCode::PAYLOAD_TOO_LARGE,
            "a message of DNS has 65535 bytes at most",
        ),
    }
}

fn client(request: &Request) -> Option<IpAddr> {
    request.extensions().get::<Peer>().and_then(Peer::address)
}

fn has_type(headers: &HeaderMap) -> bool {
    let given = headers
        .get(header::CONTENT_TYPE)
        .and_then(|given| given.to_str().ok());
    let given = given.and_then(|given| given.split(';').next());
    given.is_some_and(|given| given.trim().eq_ignore_ascii_case(TYPE))
}

async fn answer(queries: &Queries, query: &[u8], client: Option<IpAddr>) -> Response {
    match queries.answer(query, client).await {
        Some((answer, ttl)) => {
            let headers = [
                (header::CONTENT_TYPE, TYPE.to_owned()),
                (header::CACHE_CONTROL, format!("max-age={ttl}")),
            ];
            (headers, Bytes::from(answer)).into_response()
        }
        None => refuse(StatusCode::BAD_REQUEST, "this is no query of DNS"),
    }
}

fn refuse(status: StatusCode, why: &'static str) -> Response {
    (status, format!("{why}\n")).into_response()
}
