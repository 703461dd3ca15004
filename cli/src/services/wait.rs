//! `onward wait`: orders the start of a site's services.

use crate::shell::{Failure, Result, Session, printable};
use clap::Args;
use onward_api_client::client::{Client, Error, Paging};
use serde_json::json;
use std::fmt;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const POLL_DEADLINE: Duration = Duration::from_secs(3);

/// Arguments of `wait`.
#[derive(Debug, Args)]
pub struct Wait {
    /// service/NAME waits for a serving instance; kv/KEY waits for the key to exist
    #[arg(required = true, value_name = "OBJECT", value_parser = object)]
    objects: Vec<Object>,
}

#[derive(Debug, Clone)]
enum Object {
    Service(String),
    Key(String),
}

fn object(text: &str) -> std::result::Result<Object, String> {
    match text.split_once('/').filter(|(_, name)| !name.is_empty()) {
        Some(("service", name)) if !name.contains('/') => Ok(Object::Service(name.to_owned())),
        Some(("kv", key)) => Ok(Object::Key(key.to_owned())),
        _ => Err("expected service/NAME or kv/KEY".to_owned()),
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Object::Service(name) => write!(f, "service/{}", printable(name)),
            Object::Key(key) => write!(f, "kv/{}", printable(key)),
        }
    }
}

impl Object {
    async fn is_available(&self, client: &Client) -> std::result::Result<bool, Error> {
        let found = match self {
            Object::Key(key) => client.kv_get(key).await.map(|_| true),
            Object::Service(name) => {
                let page = client.service_instances(name, true, Paging::default()).await;
                page.map(|page| !page.value.items.is_empty())
            }
        };
        found.or_else(|error| {
            if error.is_not_found() {
                Ok(false)
            } else {
                Err(error)
            }
        })
    }
}

/// Why the wait continues, if it does.
async fn poll(client: &Client, objects: &[Object]) -> Result<Option<Failure>> {
    let mut missing = Vec::new();
    for object in objects {
        match object.is_available(client).await {
            Ok(true) => {}
            Ok(false) => missing.push(object.to_string()),
            // The cluster may start later than this command.
            Err(error @ Error::Unreachable(_)) => return Ok(Some(error.into())),
            Err(error) => return Err(error.into()),
        }
    }
    Ok((!missing.is_empty()).then(|| Failure::Refused(format!("waiting for {}", missing.join(", ")))))
}

pub(crate) async fn run(session: &mut Session<'_>, Wait { objects }: Wait) -> Result {
    let began = Instant::now();
    let client = session
        .client
        .clone()
        .with_teller(|_| {})
        .with_deadline(POLL_DEADLINE)
        .with_grace(Duration::ZERO);
    let mut last = None;
    while let Some(reason) = poll(&client, &objects).await? {
        if let Some(timeout) = session.timeout.filter(|timeout| began.elapsed() >= *timeout) {
            return Err(reason.and(&format!("; timed out after {timeout:?}")));
        }
        // A unit's journal gets a line for each change.
        let text = reason.to_string();
        if last.as_ref() != Some(&text) {
            session.output.message(&text);
            last = Some(text);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let names = Vec::from_iter(objects.iter().map(Object::to_string));
    session.output.done(&json!({"available": names}), |_| {
        format!("available: {}", names.join(", "))
    })
}
