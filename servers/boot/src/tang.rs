//! A Tang server for each machine, at `/boot/v1/tang/SERIAL`.
//!
//! Clevis sends no credentials, so a machine is recognized by its address. Requests are answered from this server's replica,
//! so that disks unlock while the cluster has no leader.

use crate::http::{Client, Node, Preview};
use crate::refusal::text;
use axum::Extension;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use onward_access::DiskKeys;
use onward_node::CallError;
use onward_statemachine::machines::registry::{self, Machine, Serial};
use std::net::IpAddr;

/// The maximum size of a recovery request, which is one public key.
pub(crate) const REQUEST_BYTES_MAX: usize = 4096;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error(
        "not a Tang endpoint: expected GET /boot/v1/tang/SERIAL/adv or POST /boot/v1/tang/SERIAL/rec/KID"
    )]
    Endpoint,
    /// Also for unknown machines, so that other clients cannot probe for serials.
    #[error(
        "{client} is not an address of a machine with serial `{serial}`; only the machine itself may use its disk keys"
    )]
    Address { serial: Serial, client: String },
    #[error("machine `{serial}` is {denial}, so its disk keys are withheld")]
    Withheld { serial: Serial, denial: &'static str },
    #[error(
        "machine `{serial}` has no key with this thumbprint; the disk was bound to another machine or cluster"
    )]
    UnknownKey { serial: Serial },
    #[error("invalid request: expected a P-256 public key as a JWK")]
    Request,
    #[error("disk keys are unavailable: {0}")]
    Unavailable(#[from] CallError),
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let status = match self {
            Refusal::Endpoint | Refusal::UnknownKey { .. } => StatusCode::NOT_FOUND,
            Refusal::Address { .. } | Refusal::Withheld { .. } => StatusCode::FORBIDDEN,
            Refusal::Request => StatusCode::BAD_REQUEST,
            Refusal::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        tracing::warn!(status = status.as_u16(), reason = %self, "Tang request rejected");
        text(status, format!("{self}\n"))
    }
}

/// The serial and the thumbprint in `SERIAL/OPERATION[/THUMBPRINT]`. A serial may contain slashes.
fn split<'a>(path: &'a str, operation: &str) -> Result<(&'a str, &'a str), Refusal> {
    let (rest, last) = path.rsplit_once('/').ok_or(Refusal::Endpoint)?;
    match rest.rsplit_once('/') {
        _ if last == operation => Ok((rest, "")),
        Some((serial, found)) if found == operation => Ok((serial, last)),
        _ => Err(Refusal::Endpoint),
    }
}

/// The machine, if the client is that machine and its disks may be unlocked.
fn admit(node: &Node, serial: &str, client: Option<IpAddr>) -> Result<Machine, Refusal> {
    let serial = Serial::new(serial);
    let found = node.reader.read(|view| {
        let (Some(machine), Some(client)) = (registry::by_serial(view, &serial)?, client) else {
            return Ok(None);
        };
        let is_own = registry::ips(view, &machine)?.contains(&client)
            || (node.tang_on_loopback && client.is_loopback());
        let denial = registry::disk_key_denial(view, &machine)?;
        Ok(is_own.then_some((machine, denial)))
    });
    match found {
        Some((machine, None)) => Ok(machine),
        Some((_, Some(denial))) => Err(Refusal::Withheld { serial, denial }),
        None => Err(Refusal::Address {
            serial,
            client: client.map_or("the client".to_owned(), |address| address.to_string()),
        }),
    }
}

/// The client's address. A web page in a browser on the machine does not count as the machine.
fn address(client: Option<Extension<Client>>, browser: Option<Extension<Preview>>) -> Option<IpAddr> {
    match (client, browser) {
        (Some(Extension(Client(address))), None) => Some(address.to_canonical()),
        _ => None,
    }
}

pub(crate) async fn advertise(
    State(node): State<Node>,
    Path(path): Path<String>,
    client: Option<Extension<Client>>,
    browser: Option<Extension<Preview>>,
) -> Result<Response, Refusal> {
    let (serial, thumbprint) = split(&path, "adv")?;
    let machine = admit(&node, serial, address(client, browser))?;
    let keys = DiskKeys((*node).clone()).get_or_create(&machine).await?;
    if !thumbprint.is_empty() && !keys.is_signing_key(thumbprint) {
        return Err(Refusal::UnknownKey {
            serial: machine.serial,
        });
    }
    Ok((
        [(header::CONTENT_TYPE, "application/jose+json")],
        keys.advertisement(),
    )
        .into_response())
}

pub(crate) async fn recover(
    State(node): State<Node>,
    Path(path): Path<String>,
    client: Option<Extension<Client>>,
    browser: Option<Extension<Preview>>,
    body: Bytes,
) -> Result<Response, Refusal> {
    let (serial, thumbprint) = split(&path, "rec")?;
    let client = address(client, browser);
    let machine = admit(&node, serial, client)?;
    let Some((keys, is_replaced)) = DiskKeys((*node).clone()).find(&machine, thumbprint)? else {
        return Err(Refusal::UnknownKey {
            serial: machine.serial,
        });
    };
    let point = keys.recover(&body).ok_or(Refusal::Request)?;
    if is_replaced {
        tracing::warn!(serial = %machine.serial, ?client, "disk key recovered with a replaced Tang key; bind the disk again");
    } else {
        tracing::info!(serial = %machine.serial, ?client, "disk key recovered");
    }
    Ok(([(header::CONTENT_TYPE, "application/jwk+json")], point).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_split_from_the_end() {
        for (path, expected) in [
            ("S1/adv", Some(("S1", ""))),
            ("S1/adv/", Some(("S1", ""))),
            ("a/adv/b/adv/thp", Some(("a/adv/b", "thp"))),
            ("adv", None),
            ("S1/rec/kid", None),
        ] {
            assert_eq!(split(path, "adv").ok(), expected, "{path}");
        }
    }
}
