//! What the health checks have found wrong with a managed server. A server that works has no row.

use super::types::Id;
use super::{query, replication};
use crate::core::{Fault, Table, Txn, View};
use crate::deployments::apps::Name;
use crate::deployments::instances::{self, Ordinal, REASON_BYTES_MAX, bounded};
use crate::keys;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Symptom {
    #[error("the server does not respond to new connections")]
    Unresponsive,
    #[error("the server is starting, or recovering from a crash")]
    Recovering,
    /// With the server's error.
    #[error("{0}")]
    Rejecting(String),
    /// With the reason why the check has no result.
    #[error("its health check cannot run: {0}")]
    Unknown(String),
}

/// A symptom of one replica. It ends once a successor serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    pub server: Name,
    pub ordinal: Ordinal,
    pub symptom: Symptom,
}

pub(super) const OUTAGES: Table<(Name, String), Outage> = Table::new(keys::ADDON_OUTAGES, "addon outages");

impl Outage {
    pub(super) fn bounded(mut self) -> Self {
        if let Symptom::Rejecting(text) | Symptom::Unknown(text) = &mut self.symptom {
            *text = bounded(text, REASON_BYTES_MAX);
        }
        self
    }
}

/// The app that is to accept the writes of a managed add-on: its primary, or else its service app.
pub fn server(view: &dyn View, id: &Id) -> Result<Option<Name>, Fault> {
    let service = query::get(view, id)?.and_then(|row| row.service);
    let Some(service) = service.filter(|it| !it.is_external()) else {
        return Ok(None);
    };
    Ok(match replication::working_group(view, &service.app)? {
        Some((_, group)) => group.leader().cloned(),
        None => Some(service.app),
    })
}

/// The last outage that was recorded and has not been seen to end, whichever replica it concerns.
pub fn outage(view: &dyn View, id: &Id) -> Result<Option<Outage>, Fault> {
    OUTAGES.get(view, &id.key())
}

/// What is wrong with the add-on's present server.
pub fn symptom(view: &dyn View, id: &Id) -> Result<Option<Symptom>, Fault> {
    let Some(outage) = outage(view, id)? else {
        return Ok(None);
    };
    let serving = instances::serving(view, &outage.server)?.unwrap_or_default();
    let runs = serving.live.iter().any(|(_, ordinal)| *ordinal == outage.ordinal);
    let is_restarting = serving.rollout.is_some() && serving.active.is_empty();
    let is_present = server(view, id)?.as_ref() == Some(&outage.server) && (runs || is_restarting);
    Ok(is_present.then_some(outage.symptom))
}

pub(super) fn record(txn: &mut Txn<'_>, id: &Id, outage: Option<&Outage>) -> Result<(), Fault> {
    if let Some(outage) = outage {
        OUTAGES.put(txn, &id.key(), outage);
    } else if OUTAGES.contains(txn, &id.key())? {
        // Below feature level 13, not even a deletion is written.
        OUTAGES.delete(txn, &id.key());
    }
    Ok(())
}
