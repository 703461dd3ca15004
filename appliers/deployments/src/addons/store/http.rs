//! The part of etcd's v2 API that Patroni uses. A member logs in with its name and the group's password.

use super::keys::{Conditions, Error, Key};
use super::{Store, authenticate};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use onward_node::{CallError, Stream};
use onward_servers_ingress::databases::STORE_SERVICE;
use onward_statemachine::Revision;
use onward_statemachine::deployments::addons::replication::VALUE_BYTES_MAX;
use onward_statemachine::deployments::apps::Name;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;

type Parameters = BTreeMap<String, String>;

pub(super) fn serve(store: &Arc<Store>) {
    let served = Arc::downgrade(store);
    let serve = move |stream| -> onward_node::BoxFuture<'static, ()> {
        let store = served.upgrade().filter(|store| store.leads());
        Box::pin(async move {
            if let Some(store) = store
                && let Err(error) = connection(&store, stream).await
            {
                tracing::debug!(%error, "connection of a database member closed with an error");
            }
        })
    };
    store.members.serve(STORE_SERVICE, Arc::new(serve));
}

/// A request that fails closes the connection, so that the next one finds the leader.
async fn connection(store: &Store, mut stream: Stream) -> io::Result<()> {
    stream.write_u8(1).await?;
    stream.flush().await?;
    let service = hyper::service::service_fn(|request| async move {
        let (status, body) = match respond(store, request).await? {
            Ok(Value::String(text)) => (StatusCode::OK, text),
            Ok(body) => (StatusCode::OK, body.to_string()),
            Err(error) => (
                StatusCode::BAD_REQUEST,
                json!({"errorCode": error as u16, "message": format!("{error:?}"), "cause": ""}).to_string(),
            ),
        };
        let mut response = Response::new(Full::new(Bytes::from(body)));
        *response.status_mut() = status;
        Ok::<_, CallError>(response)
    });
    let served = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    served.await.map_err(io::Error::other)
}

fn login(request: &Request<Incoming>) -> Option<(Name, String)> {
    let value = request.headers().get(header::AUTHORIZATION)?.to_str().ok()?;
    let text = String::from_utf8(STANDARD.decode(value.strip_prefix("Basic ")?).ok()?).ok()?;
    let (member, password) = text.split_once(':')?;
    Some((Name(member.to_owned()), password.to_owned()))
}

async fn respond(store: &Store, request: Request<Incoming>) -> Result<Result<Value, Error>, CallError> {
    let Some((member, password)) = login(&request) else {
        return Ok(Err(Error::Unauthorized));
    };
    let Some((_, group)) = authenticate(&store.context, &member, &password) else {
        // This server may not have applied the new group yet.
        store.confirm_leadership().await?;
        return Ok(Err(Error::Unauthorized));
    };
    let (head, body) = request.into_parts();
    let authority = head.headers.get(header::HOST).and_then(|it| it.to_str().ok());
    let authority = authority.unwrap_or_default();
    if head.uri.path() == "/v2/machines" {
        return Ok(Ok(Value::String(format!("http://{authority}"))));
    }
    let scope = format!("/service/{}", group.formed);
    let Some(key) = head.uri.path().strip_prefix(&format!("/v2/keys{scope}/")) else {
        return Ok(Err(Error::Unauthorized));
    };
    let Ok(body) = Limited::new(body, 3 * VALUE_BYTES_MAX).collect().await else {
        return Ok(Err(Error::Invalid));
    };
    let body = body.to_bytes();
    let query = head.uri.query().unwrap_or_default().as_bytes();
    let pairs = form_urlencoded::parse(query).chain(form_urlencoded::parse(&body));
    let parameters = Parameters::from_iter(pairs.map(|(name, value)| (name.into(), value.into())));
    if parameters.contains_key("wait") {
        tokio::time::sleep(Duration::from_millis(500)).await;
        return Ok(Err(Error::WatchEnded));
    }

    let outcome = match (&head.method, parameters.get("value")) {
        (&Method::GET, _) if key.is_empty() => {
            let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
            let listed = store.list(&member, group.formed, host).await?;
            return Ok(listed.map(|keys| {
                let node = |key: Key| json!({"key": format!("{scope}/{}", key.name), "value": key.text, "modifiedIndex": key.index});
                let nodes = Vec::from_iter(keys.into_iter().map(node));
                json!({"action": "get", "node": {"key": scope, "dir": true, "nodes": nodes}})
            }));
        }
        (&Method::PUT, Some(text)) => {
            store.set(&member, group.formed, key, Some(text), conditions(&parameters))
        }
        (&Method::DELETE, _) => store.set(&member, group.formed, key, None, conditions(&parameters)),
        _ => return Ok(Err(Error::Invalid)),
    };
    let node =
        |revision: Revision| json!({"action": "set", "node": {"key": key, "modifiedIndex": revision.0}});
    Ok(outcome.await?.map(node))
}

fn conditions(parameters: &Parameters) -> Conditions<'_> {
    let index = parameters.get("prevIndex").filter(|index| *index != "0");
    Conditions {
        exists: parameters.get("prevExist").map(|text| text == "true"),
        // No key has the index 0, so an invalid index never matches.
        index: index.map(|index| index.parse().unwrap_or(0)),
        text: parameters.get("prevValue").map(String::as_str),
    }
}
