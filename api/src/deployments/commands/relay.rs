//! Relays a command to another node: both connections are joined, and this node does not read the messages.

use crate::server::access::SUBPROTOCOL;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::problem::{HEADER_INVALID, NODE_SILENT};
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use hyper_util::rt::TokioIo;
use onward_node::Within;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::Name;

/// The headers of a WebSocket handshake.
const ASKS: [HeaderName; 6] = [
    header::CONNECTION,
    header::UPGRADE,
    header::SEC_WEBSOCKET_KEY,
    header::SEC_WEBSOCKET_VERSION,
    header::SEC_WEBSOCKET_PROTOCOL,
    header::SEC_WEBSOCKET_EXTENSIONS,
];

/// Forwards the request to the node that runs the command.
pub(super) async fn to(
    app: &App,
    node: NodeId,
    name: &Name,
    within: &Within,
    mut request: Request,
) -> Answer {
    let path = format!("/v1/apps/{name}/exec");
    let query = match within {
        Within::Instance { ordinal, .. } => vec![("instance", ordinal.to_string())],
        Within::Release(release) => vec![
            ("new", "true".to_owned()),
            ("release", release.to_string()),
            ("node", node.to_string()),
        ],
    };
    let mut headers = HeaderMap::new();
    for name in ASKS {
        if let Some(value) = request.headers().get(&name) {
            headers.insert(name, value.clone());
        }
    }
    if let Some(offered) = headers.get_mut(header::SEC_WEBSOCKET_PROTOCOL) {
        // The caller's token goes no further than this node.
        *offered = HeaderValue::from_static(SUBPROTOCOL);
    }
    let Some(client) = request.extensions_mut().remove::<hyper::upgrade::OnUpgrade>() else {
        return Err(HEADER_INVALID.because("this endpoint requires a WebSocket connection over HTTP/1.1"));
    };
    let cluster = app.dependencies.cluster.as_ref();
    let asked = app.members.open(cluster, node, &path, &query, headers).await;
    let answer = asked.map_err(|why| NODE_SILENT.because(why))?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = answer.status();
    *response.headers_mut() = answer.headers().clone();
    if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
        // A problem, which is short.
        response.headers_mut().remove(header::TRANSFER_ENCODING);
        *response.body_mut() = Body::from(answer.bytes().await.unwrap_or_default());
        return Ok(response);
    }
    let permit = app.stream_permit()?;
    let app = app.clone();
    tokio::spawn(async move {
        let (Ok(client), Ok(mut server)) = (client.await, answer.upgrade().await) else {
            return;
        };
        let mut client = TokioIo::new(client);
        let both = tokio::io::copy_bidirectional(&mut client, &mut server);
        tokio::select! {
            // An error only means that one side disconnected.
            _ = both => {}
            () = super::serve::revoked(&app) => {}
            () = app.dependencies.shutdown.cancelled() => {}
        }
        drop(permit);
    });
    Ok(response)
}
