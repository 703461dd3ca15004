use super::types::*;
use crate::core::{Context, Fault, Txn};
use crate::machines::netboot::Kind;
use crate::machines::registry::Serial;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// Events of machine boots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The machine is about to boot.
    Announced { serial: Serial },
    /// The machine was given a document with secrets.
    Given {
        serial: Serial,
        document: Kind,
        to: IpAddr,
    },
    /// A request for a document with secrets was denied.
    Denied {
        serial: Serial,
        document: Kind,
        to: IpAddr,
        why: Denial,
    },
    /// A one-time template was set for the machine's next request of a document, or cleared.
    OnceSet {
        serial: Serial,
        document: Kind,
        body: Option<String>,
    },
    /// The machine was given its one-time document.
    OnceGiven { serial: Serial, document: Kind },
}

impl Event {
    /// The machine.
    pub fn serial(&self) -> &Serial {
        match self {
            Event::Announced { serial }
            | Event::Given { serial, .. }
            | Event::Denied { serial, .. }
            | Event::OnceSet { serial, .. }
            | Event::OnceGiven { serial, .. } => serial,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let serial = &event.serial().0;
    let mut boot = BOOTS.get(txn, serial)?.unwrap_or_default();
    match event {
        Event::Announced { .. } => {
            boot = Boot {
                announced: Some(ctx.now),
                ..Boot::default()
            }
        }
        Event::Given { document, .. } => {
            boot.given.insert(*document);
        }
        Event::Denied { .. } => boot.denied = Some(ctx.now),
        Event::OnceSet {
            document,
            body: Some(body),
            ..
        } => {
            let once = Once {
                body: body.clone(),
                at: ctx.now,
            };
            OVERRIDES.put(txn, &(serial.clone(), document.to_string()), &once);
            return Ok(());
        }
        Event::OnceSet { document, .. } | Event::OnceGiven { document, .. } => {
            OVERRIDES.delete(txn, &(serial.clone(), document.to_string()));
            return Ok(());
        }
    }
    BOOTS.put(txn, serial, &boot);
    Ok(())
}
