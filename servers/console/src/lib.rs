//! The web console. Serves the files in `page/` unchanged at `/ui/`, and the manual at `/ui/manual/`.
//!
//! The console is an ordinary API client with no permissions of its own, so loading it requires no authentication. It
//! consists of plain JavaScript modules with no build step (docs/design/operations.md). Start reading at `page/main.js`.

mod manual;

use axum::Router;
use axum::extract::Path;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use sha2::{Digest, Sha256};
use std::sync::LazyLock;

const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/page.rs"));

/// Only the page's own files run, it talks to its own node alone, and no text ever becomes markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
                      trusted-types 'none'";

const GUARDS: [(HeaderName, &str); 4] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    // Asked for at each load, so that a page of one release never meets the API of another.
    (header::CACHE_CONTROL, "no-cache"),
];

/// One tag for all files: they change together.
static TAG: LazyLock<String> = LazyLock::new(|| {
    let digest = FILES
        .iter()
        .fold(Sha256::new(), |digest, (_, text)| digest.chain_update(text));
    let [a, b, c, d, e, f, g, h, ..] = <[u8; 32]>::from(digest.finalize());
    format!("\"{:016x}\"", u64::from_be_bytes([a, b, c, d, e, f, g, h]))
});

/// The console, and the way to it from `/`.
pub fn router() -> Router {
    // Relative, so that it holds behind a proxy that has the node below a path.
    let to_console = || async { Redirect::temporary("ui/") };
    let index = |headers: HeaderMap| async move { file("index.html", &headers) };
    let named = |Path(name): Path<String>, headers: HeaderMap| async move { file(&name, &headers) };
    Router::new()
        .route("/", get(to_console))
        .route("/ui", get(to_console))
        .route("/ui/", get(index))
        .route("/ui/{*name}", get(named))
}

/// For a port that requires TLS and is asked without: people type addresses without `https://`.
pub fn to_https() -> Router {
    let redirect = |headers: HeaderMap| async move {
        let host = headers
            .get(header::HOST)
            .and_then(|host| Authority::try_from(host.as_bytes()).ok());
        let host = host.ok_or((
            StatusCode::BAD_REQUEST,
            "the console requires HTTPS; open https://THIS-NODE/ui/\n",
        ));
        host.map(|host| Redirect::temporary(&format!("https://{host}/ui/")))
    };
    Router::new()
        .route("/", get(redirect))
        .route("/ui", get(redirect))
        .route("/ui/", get(redirect))
}

fn file(name: &str, headers: &HeaderMap) -> Response {
    if let Some(html) = name.strip_prefix("manual/").and_then(manual::page) {
        return (GUARDS, axum::response::Html(html)).into_response();
    }
    let Some((_, text)) = FILES.iter().find(|(known, _)| *known == name) else {
        return (
            StatusCode::NOT_FOUND,
            GUARDS,
            "file not found; the console is at /ui/\n",
        )
            .into_response();
    };
    let kind = match name.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    };
    let about = [(header::CONTENT_TYPE, kind), (header::ETAG, TAG.as_str())];
    let known = headers
        .get(header::IF_NONE_MATCH)
        .and_then(|tags| tags.to_str().ok());
    match known.is_some_and(|tags| tags.contains(TAG.as_str())) {
        true => (StatusCode::NOT_MODIFIED, GUARDS, about).into_response(),
        false => (GUARDS, about, *text).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;
    use axum::http::Request;
    use tower::ServiceExt;

    async fn ask(router: Router, path: &str, (name, value): (HeaderName, &str)) -> Response {
        let request = Request::get(path).header(name, value).body(Body::empty());
        router
            .oneshot(request.expect("a request"))
            .await
            .expect("an answer")
    }

    #[tokio::test]
    async fn a_file_is_guarded_and_sent_once() {
        let first = ask(router(), "/ui/main.js", (header::IF_NONE_MATCH, "\"older\"")).await;
        assert_eq!(first.status(), StatusCode::OK);
        assert_eq!(first.headers()[header::CONTENT_SECURITY_POLICY], POLICY);
        let tag = first.headers()[header::ETAG].to_str().expect("text");
        let again = ask(router(), "/ui/main.js", (header::IF_NONE_MATCH, tag)).await;
        assert_eq!(again.status(), StatusCode::NOT_MODIFIED);
    }

    #[tokio::test]
    async fn plain_text_is_led_to_tls() {
        let answer = ask(to_https(), "/", (header::HOST, "10.0.0.1:7400")).await;
        assert_eq!(answer.headers()[header::LOCATION], "https://10.0.0.1:7400/ui/");
    }
}
