//! The tokens that were used at the latest revision, with their permissions. Many requests see the same revision, and the
//! same revision is the same state: so they share one lookup, and a revocation still holds from its revision on.

use onward_statemachine::access::{Grants, Hash, Refusal, grants_with, token, token_of};
use onward_statemachine::system::{self, Clock};
use onward_statemachine::teams::Owners;
use onward_statemachine::{Fault, Millis, Revision, View};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

#[derive(Debug, Default)]
pub(crate) struct RecentGrants(Mutex<AtRevision>);

#[derive(Debug, Clone)]
pub(crate) struct TokenGrants {
    pub(crate) grants: Arc<Grants>,
    /// Distinguishes the token from others that had or will have its name.
    pub(crate) created: Option<Revision>,
    expires: Option<Millis>,
}

#[derive(Debug, Default)]
struct AtRevision {
    revision: Revision,
    /// The log's time at that revision.
    now: Millis,
    by_token: HashMap<String, TokenGrants>,
    names: HashMap<Hash, String>,
    /// Kept across revisions, because owners rarely change.
    owners: Arc<Owners>,
}

impl RecentGrants {
    fn lock(&self) -> MutexGuard<'_, AtRevision> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What is known at `revision`.
    fn at(&self, revision: Revision) -> Option<MutexGuard<'_, AtRevision>> {
        Some(self.lock()).filter(|recent| recent.revision == revision)
    }

    /// Moves on to the revision of `clock`. Returns `None` if another thread has already seen a later one.
    fn turn_to(&self, clock: &Clock) -> Option<MutexGuard<'_, AtRevision>> {
        let mut recent = self.lock();
        if recent.revision < clock.revision {
            (recent.revision, recent.now) = (clock.revision, clock.now);
            recent.by_token.clear();
            recent.names.clear();
        }
        (recent.revision == clock.revision).then_some(recent)
    }

    /// The token with a secret of this hash, if it was looked up at `revision`.
    pub(crate) fn known_name(&self, revision: Revision, hash: &Hash) -> Option<String> {
        self.at(revision)?.names.get(hash).cloned()
    }

    /// The token with a secret of this hash in `view`.
    pub(crate) fn name(&self, view: &dyn View, hash: &Hash) -> Result<Option<String>, Fault> {
        let name = token_of(view, hash)?;
        if let Some(name) = &name
            && let Some(mut recent) = self.turn_to(&system::clock(view)?)
        {
            recent.names.insert(*hash, name.clone());
        }
        Ok(name)
    }

    /// The permissions of a token, if they were looked up at `revision` and have not ended.
    pub(crate) fn known(&self, revision: Revision, name: &str, now: Millis) -> Option<TokenGrants> {
        let recent = self.at(revision)?;
        let found = recent.by_token.get(name)?;
        let is_valid = found.expires.is_none_or(|expires| now.max(recent.now) < expires);
        is_valid.then(|| found.clone())
    }

    /// The permissions of a token in `view`, which has this clock: at `now`, or at the log's time if that is later.
    pub(crate) fn of(
        &self,
        view: &dyn View,
        clock: &Clock,
        name: &str,
        now: Millis,
    ) -> Result<Result<TokenGrants, Refusal>, Fault> {
        if let Some(grants) = self.known(clock.revision, name, now) {
            return Ok(Ok(grants));
        }
        let mut owners = Arc::clone(&self.lock().owners);
        let grants = match grants_with(view, name, now.max(clock.now), &mut owners)? {
            Ok(grants) => Arc::new(grants),
            Err(refusal) => return Ok(Err(refusal)),
        };
        let token = token(view, name)?;
        let grants = TokenGrants {
            grants,
            created: token.as_ref().map(|token| token.created),
            expires: token.and_then(|token| token.expires),
        };
        if let Some(mut recent) = self.turn_to(clock) {
            recent.owners = owners;
            recent.by_token.insert(name.to_owned(), grants.clone());
        }
        Ok(Ok(grants))
    }
}
