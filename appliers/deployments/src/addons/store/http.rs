//! The part of etcd's v2 API that Patroni uses. A member logs in with its name and the group's password.

use super::{Latest, Store, authenticate, patroni};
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
use onward_statemachine::deployments::addons::replication::{self, Group, Meaning, VALUE_BYTES_MAX};
use onward_statemachine::deployments::addons::{self, Id};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{data, nodes};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;

type Parameters = BTreeMap<String, String>;

/// The errors of etcd that Patroni distinguishes, with their codes.
#[derive(Debug, Clone, Copy)]
enum Error {
    NotFound = 100,
    Mismatch = 101,
    Exists = 105,
    Unauthorized = 110,
    Invalid = 209,
    /// Patroni reads all keys again.
    WatchEnded = 401,
}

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

    let memory = store.memory(group.formed);
    let mut memory = memory.lock().await;
    store.confirm_leadership().await?;
    let current = store
        .context
        .reader
        .read(|view| replication::group_of(view, &member));
    let Some((id, group)) = current.filter(|(_, current)| current.formed == group.formed) else {
        return Ok(Err(Error::Unauthorized));
    };
    let value = match (&head.method, parameters.get("value")) {
        (&Method::GET, _) if key.is_empty() => {
            let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
            let nodes = list(store, (&id, &group), &memory, host);
            let nodes = nodes.into_iter().map(|(key, text, index)| {
                json!({"key": format!("{scope}/{key}"), "value": text, "modifiedIndex": index})
            });
            let directory = json!({"key": scope, "dir": true, "nodes": Vec::from_iter(nodes)});
            return Ok(Ok(json!({"action": "get", "node": directory})));
        }
        (&Method::PUT, Some(text)) if key != patroni::CONFIG => Some(replication::Value {
            meaning: patroni::meaning(key, text, group.leader()),
            text: text.clone(),
        }),
        (&Method::DELETE, _) => None,
        _ => return Ok(Err(Error::Invalid)),
    };
    if let Err(error) = check_conditions(group.keys.get(key), &parameters, value.is_none()) {
        return Ok(Err(error));
    }
    let written = store.write((&id, &group), &mut memory, key, value).await?;
    let node = |index| json!({"action": "set", "node": {"key": key, "modifiedIndex": index}});
    Ok(written.map(|revision| node(revision.0)).ok_or(Error::Exists))
}

fn check_conditions(
    entry: Option<&replication::Entry>,
    parameters: &Parameters,
    is_deletion: bool,
) -> Result<(), Error> {
    let exists = parameters.get("prevExist").map(|text| text == "true");
    let index = parameters.get("prevIndex").filter(|index| *index != "0");
    let text = parameters.get("prevValue");
    match entry {
        None if is_deletion || exists == Some(true) || index.or(text).is_some() => Err(Error::NotFound),
        None => Ok(()),
        Some(_) if exists == Some(false) => Err(Error::Exists),
        Some(entry)
            if index.is_some_and(|index| *index != entry.modified.0.to_string())
                || text.is_some_and(|text| *text != entry.value.text) =>
        {
            Err(Error::Mismatch)
        }
        Some(_) => Ok(()),
    }
}

/// Each key with its value and its index, for a member that reaches the private ports at `host`.
fn list(
    store: &Store,
    (id, group): (&Id, &Group),
    memory: &BTreeMap<String, Latest>,
    host: &str,
) -> Vec<(String, String, u64)> {
    let (configuration, drained) = store.context.reader.read(|view| {
        let nodes = nodes::drained(view)?;
        let mut drained = BTreeSet::new();
        for member in &group.members {
            if data::get(view, member)?.is_some_and(|data| nodes.contains_key(&data.node)) {
                drained.insert(member.clone());
            }
        }
        Ok((addons::configuration(view, id)?, drained))
    });
    let excused = patroni::excused(group, &drained);
    let config = patroni::config(group, configuration.wanted());
    // Patroni reloads its configuration when the index differs.
    let index = u64::from(crc32fast::hash(config.as_bytes())) + 1;
    let mut all = vec![(patroni::CONFIG.to_owned(), config, index)];
    for (key, entry) in &group.keys {
        let latest = memory.get(key).filter(|it| it.modified == entry.modified);
        let mut text = latest
            .map_or(&entry.value.text, |it| &it.text)
            .replace(patroni::ANY_NODE, host);
        if matches!(&entry.value.meaning, Meaning::Member(member, _) if excused.contains(&member)) {
            text = patroni::with_nosync(&text);
        }
        all.push((key.clone(), text, entry.modified.0));
    }
    all
}
