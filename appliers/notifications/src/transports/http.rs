//! What the transports over HTTP share.

use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder, Url, redirect};
use serde_json::Value;
use std::error::Error;

pub(crate) fn url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or("expected an `http://` or `https://` URL")?;
    without_login(url)
}

pub(super) fn without_login(url: Url) -> Result<Url, String> {
    if !url.username().is_empty() || url.password().is_some() {
        return Err("the URL must not contain a user name or password; use `user` and `secret`".to_owned());
    }
    Ok(url)
}

/// The innermost error, which names the cause and not the URL.
pub(super) fn cause(error: &(dyn Error + 'static)) -> String {
    let chain = std::iter::successors(Some(error), |error| (*error).source());
    let cause = chain.last().unwrap_or(error).to_string();
    // This is how rustls describes a plain-text greeting.
    if cause.contains("InvalidContentType") {
        return "the port does not use TLS; check the scheme and the port of the URL".to_owned();
    }
    cause
}

pub(super) fn post(url: Url, body: &Value) -> Result<RequestBuilder, String> {
    // A redirect would turn the POST into a GET that looks like a success.
    let client = Client::builder()
        .redirect(redirect::Policy::none())
        .user_agent("onward")
        .build();
    let client = client.map_err(|error| format!("cannot set up HTTPS: {}", cause(&error)))?;
    Ok(client
        .post(url)
        .header(CONTENT_TYPE, "application/json")
        .body(body.to_string()))
}

pub(super) async fn send(request: RequestBuilder) -> Result<(), String> {
    let failed =
        |error: reqwest::Error| format!("cannot reach the receiver: {}", cause(&error.without_url()));
    let mut response = request.send().await.map_err(failed)?;
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }
    // Slack explains itself with a word such as `no_service`. Anything longer might repeat the request's secrets.
    let body = response.chunk().await.ok().flatten().unwrap_or_default();
    let is_word =
        (1..=40).contains(&body.len()) && body.iter().all(|byte| matches!(byte, b'a'..=b'z' | b'_'));
    let detail = if is_word {
        format!(" ({})", body.escape_ascii())
    } else {
        String::new()
    };
    Err(format!("the receiver returned HTTP {status}{detail}"))
}
