//! Invitations, each of which gives one new server the cluster's keys.

use super::command::{Refusal, check_count};
use super::query::invitation;
use super::types::*;
use super::{Event, Issuer, Kind};
use crate::core::{Accepted, Context, Decision, Fault, Millis, Range, Stop, Table, View};
use crate::keys;
use uuid::Uuid;

pub(super) const ISSUERS: Table<Vec<u8>, Issuer> = Table::new(keys::INVITATION_ISSUERS, "invitation issuers");

/// An invitation that has not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenInvitation<T> {
    pub hash: Hash,
    pub issuer: Issuer,
    /// Its own expiration time, or its creator's if that is earlier.
    pub expires: Millis,
    pub invitation: T,
}

fn if_open(
    view: &dyn View,
    now: Millis,
    hash: Hash,
    invitation: Invitation,
) -> Result<Option<OpenInvitation<Invitation>>, Fault> {
    let issuer = ISSUERS.get(view, &hash.to_vec())?.unwrap_or_default();
    let expires = issuer.valid_until(view, now, Kind::Invitation, invitation.expires)?;
    Ok(expires.map(|expires| OpenInvitation {
        hash,
        issuer,
        expires,
        invitation,
    }))
}

fn stored(view: &dyn View) -> Result<Vec<(Hash, Invitation)>, Fault> {
    let rows = INVITATIONS.list(view, &Range::all(), INVITATIONS_MAX)?;
    let with_hash = |(hash, invitation): (Vec<u8>, Invitation)| {
        let hash = Hash::try_from(hash).map_err(|_| Fault::corrupt("an invitation has an invalid hash"))?;
        Ok((hash, invitation))
    };
    rows.into_iter().map(with_hash).collect()
}

/// The invitations that work at `now`. A used one still works for the server that used it, which may have to retry.
pub fn open_invitations(view: &dyn View, now: Millis) -> Result<Vec<OpenInvitation<Invitation>>, Fault> {
    let mut open = Vec::new();
    for (hash, invitation) in stored(view)? {
        open.extend(if_open(view, now, hash, invitation)?);
    }
    Ok(open)
}

/// Invites a server. Invitations that have ended are removed first.
pub(super) fn invite(view: &dyn View, ctx: &Context, hash: &Hash, valid_ms: u64) -> Decision<Event, Refusal> {
    if !(1..=INVITATION_MS_MAX).contains(&valid_ms) {
        return Err(Stop::Refuse(Refusal::InvitationTime { valid_ms }));
    }
    if invitation(view, hash)?.is_some() {
        return Err(Stop::Refuse(Refusal::SecretTaken));
    }
    let mut events = Vec::new();
    let mut open = 1;
    for (hash, invitation) in stored(view)? {
        if if_open(view, ctx.now, hash, invitation)?.is_some() {
            open += 1;
        } else {
            events.push(Event::InvitationEnded { hash });
        }
    }
    check_count("invitations", open, INVITATIONS_MAX)?;
    events.push(Event::Invited {
        hash: *hash,
        expires: ctx.now.plus(valid_ms),
    });
    Ok(Accepted::events(events))
}

pub(super) fn accept(view: &dyn View, ctx: &Context, hash: Hash, by: Uuid) -> Decision<Event, Refusal> {
    let open = match invitation(view, &hash)? {
        Some(invitation) => if_open(view, ctx.now, hash, invitation)?,
        None => None,
    };
    match open.map(|open| open.invitation.used_by) {
        Some(None) => Ok(Accepted::event(Event::InvitationUsed { hash, by })),
        Some(Some(before)) if before == by => Ok(Accepted::unchanged()),
        _ => Err(Stop::Refuse(Refusal::InvitationInvalid)),
    }
}

pub(super) fn revoke(view: &dyn View, hash: Hash) -> Decision<Event, Refusal> {
    Ok(match invitation(view, &hash)? {
        Some(_) => Accepted::event(Event::InvitationEnded { hash }),
        None => Accepted::unchanged(),
    })
}
