//! `/v2/`: the pull side of the OCI distribution API, and the route that publishes an image there.

use super::{missing, number};
use crate::files::get::ContentRequest;
use crate::server::answer::{Answer, ReadResult, document};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::problem::{IMAGE_UNAVAILABLE, NOT_FOUND};
use crate::server::request::{Fresh, Path};
use crate::wire::kubernetes::Image;
use axum::response::Response;
use http::{HeaderName, HeaderValue, StatusCode, header};
use onward_servers_registry::MANIFEST_TYPE;
use onward_servers_registry::holds::{self, Part};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::releases;
use onward_statemachine::files::Digest;
use serde_json::json;

const CONTENT_DIGEST: HeaderName = HeaderName::from_static("docker-content-digest");

endpoints! {
    tag "deployments";

    /// Copy the image of a release into the registry, and get its digest
    RELEASE_PUBLISH => publish,
        Named(Write, App), answer<Image>;

    /// Check the credentials for the registry (used by container runtimes)
    REGISTRY_VERSION => version,
        Some(Read, App), document("application/json");

    /// Get the manifest of an image by its digest (used by container runtimes)
    REGISTRY_MANIFEST => manifest,
        Named(Read, App), document("application/vnd.oci.image.manifest.v1+json");

    /// Get a layer or the configuration of an image (used by container runtimes)
    REGISTRY_BLOB => blob,
        Named(Read, App), answer_bytes;
}

async fn publish(app: App, Path((name, release)): Path<(String, String)>) -> Answer {
    let (name, release) = (Name(name), releases::Number(number(&release)?));
    let found = app.read(Fresh::default(), |view| {
        Ok(match apps::get(view, &name)? {
            Some(_) => Some(releases::get(view, &name, release)?.is_some()),
            None => None,
        })
    });
    let found = found.await?.or_else(|| missing(&name))?;
    if !found.value {
        return Err(NOT_FOUND.because(format!(
            "release {release} of app `{name}` not found; see `onward release list {name}`"
        )));
    }
    let images = app.dependencies.images.as_ref();
    let images = images.ok_or_else(|| IMAGE_UNAVAILABLE.because("this node does not store images"))?;
    let digest = images.publish(name.clone(), release).await;
    let digest = digest.map_err(|error| IMAGE_UNAVAILABLE.because(error.to_string()))?;
    found
        .map(|_| Image {
            repository: name.0,
            digest: format!("sha256:{digest}"),
        })
        .answer()
}

async fn version() -> Response {
    document(StatusCode::OK, "application/json", "{}".into())
}

async fn manifest(app: App, request: ContentRequest, Path(path): Path<(String, String)>) -> Answer {
    serve(&app, &request, path, Part::Manifest).await
}

async fn blob(app: App, request: ContentRequest, Path(path): Path<(String, String)>) -> Answer {
    serve(&app, &request, path, Part::Blobs).await
}

/// Container runtimes show only errors in the format of the distribution API.
fn unknown(part: Part, message: &str) -> Response {
    let code = if part == Part::Manifest {
        "MANIFEST_UNKNOWN"
    } else {
        "BLOB_UNKNOWN"
    };
    let errors = json!({"errors": [{"code": code, "message": message}]});
    document(
        StatusCode::NOT_FOUND,
        "application/json",
        errors.to_string().into(),
    )
}

/// Content never changes under its digest, so a server without a quorum can serve it.
async fn serve(
    app: &App,
    request: &ContentRequest,
    (name, reference): (String, String),
    part: Part,
) -> Answer {
    let name = Name(name);
    let advice = format!("`onward release image {name}` prints the name of an image");
    let Some(digest) = reference
        .strip_prefix("sha256:")
        .and_then(|digits| digits.parse::<Digest>().ok())
    else {
        return Ok(unknown(
            part,
            &format!("images are named by digest, not by tag; {advice}"),
        ));
    };
    let size = app
        .look_up(|view| Ok(holds::size(view, &name, part, digest)?.ok_or(())))
        .await?;
    let Ok(size) = size else {
        return Ok(unknown(
            part,
            &format!("no image of this app has this digest; {advice}"),
        ));
    };
    let found = ReadResult {
        value: (digest, size),
        revision: app.dependencies.reader.stamp().applied,
        age_ms: None,
    };
    let mut response = request.answer(app, &found).await?;
    let headers = response.headers_mut();
    headers.insert(
        CONTENT_DIGEST,
        format!("sha256:{digest}").try_into().expect("a digest is ASCII"),
    );
    if part == Part::Manifest {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(MANIFEST_TYPE));
    }
    Ok(response)
}
