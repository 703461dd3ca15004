//! The permissions of the tokens that were used at the latest revision. Many requests see the same revision, and the same
//! revision is the same state: so they share one lookup, and a revocation still holds from its revision on.

use onward_statemachine::access::{Grants, Refusal, grants_of, token};
use onward_statemachine::{Fault, Millis, Revision, View, system};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

#[derive(Debug, Default)]
pub(crate) struct RecentGrants(Mutex<AtRevision>);

#[derive(Debug, Default)]
struct AtRevision {
    revision: Revision,
    /// With the end of each token.
    by_token: HashMap<String, (Arc<Grants>, Option<Millis>)>,
}

impl RecentGrants {
    fn lock(&self) -> MutexGuard<'_, AtRevision> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The permissions of a token in `view`, at `now` or at the log's time if that is later.
    pub(crate) fn of(
        &self,
        view: &dyn View,
        name: &str,
        now: Millis,
    ) -> Result<Result<Arc<Grants>, Refusal>, Fault> {
        let clock = system::clock(view)?;
        let now = now.max(clock.now);
        {
            let recent = self.lock();
            if let Some((grants, ends)) = recent.by_token.get(name)
                && recent.revision == clock.revision
                && ends.is_none_or(|ends| now < ends)
            {
                return Ok(Ok(grants.clone()));
            }
        }
        let grants = match grants_of(view, name, now)? {
            Ok(grants) => Arc::new(grants),
            Err(refusal) => return Ok(Err(refusal)),
        };
        let ends = token(view, name)?.and_then(|token| token.expires);
        let mut recent = self.lock();
        if recent.revision != clock.revision {
            recent.revision = clock.revision;
            recent.by_token.clear();
        }
        recent.by_token.insert(name.to_owned(), (grants.clone(), ends));
        Ok(Ok(grants))
    }
}
