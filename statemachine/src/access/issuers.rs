//! The trust behind an invitation, whether for a server or for an agent.
//!
//! An invitation is valid only while its creator could still create it, and only until the cluster's keys are renewed. This
//! is checked whenever the invitation is used or listed, so none of the many ways in which a token ends has to know about it.

use super::lineage;
use super::query::{grants_of, token};
use super::{Kind, Objects, Verb};
use crate::core::{Context, Fault, Millis, Revision, Table, View};
use crate::keys;
use serde::{Deserialize, Serialize};

/// Who created an invitation, and when. The default stands for an invitation from before this was recorded.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issuer {
    /// `None` for a server itself, and for a client of its local socket.
    pub token: Option<String>,
    pub revision: Revision,
}

/// A renewal of the cluster's keys. Whatever was issued or derived before it may be known to a thief.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRenewal {
    pub revision: Revision,
    pub at: Millis,
}

pub(super) const KEY_RENEWAL: Table<(), KeyRenewal> = Table::new(keys::KEY_RENEWAL, "key renewal");

pub fn last_key_renewal(view: &dyn View) -> Result<Option<KeyRenewal>, Fault> {
    KEY_RENEWAL.get(view, &())
}

impl Issuer {
    /// The issuer of what a command creates; `None` below the feature level that records it.
    pub(crate) fn of(view: &dyn View, ctx: &Context) -> Result<Option<Issuer>, Fault> {
        if !lineage::is_recorded(view)? {
            return Ok(None);
        }
        Ok(Some(Issuer {
            token: lineage::creator(view, ctx)?.map(str::to_owned),
            revision: ctx.revision,
        }))
    }

    /// When an invitation that is due to expire at `expires` really ends; `None` if it has ended by `now`. Creating it
    /// required the permission to write `kind`.
    pub(crate) fn valid_until(
        &self,
        view: &dyn View,
        now: Millis,
        kind: Kind,
        expires: Millis,
    ) -> Result<Option<Millis>, Fault> {
        if expires <= now || last_key_renewal(view)?.is_some_and(|renewal| renewal.revision >= self.revision)
        {
            return Ok(None);
        }
        let Some(name) = &self.token else {
            return Ok(Some(expires));
        };
        // A later token with the same name is another credential.
        let Some(creator) = token(view, name)?.filter(|token| token.created < self.revision) else {
            return Ok(None);
        };
        let grants = grants_of(view, name, now)?;
        let is_allowed = grants.is_ok_and(|grants| grants.allow(Verb::Write, kind, Objects::ONLY));
        Ok(is_allowed.then(|| creator.expires.map_or(expires, |own| own.min(expires))))
    }
}
