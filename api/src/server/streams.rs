//! Divides a server's streams, so that nobody can take them all.

use crate::server::problem::{Problem, STREAMS_EXHAUSTED};
use onward_access::Party;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The right to keep one stream open.
pub(crate) type StreamPermit = Vec<OwnedSemaphorePermit>;

pub(crate) struct Streams {
    max: usize,
    all: Arc<Semaphore>,
    /// All but the administrators' reserve.
    common: Arc<Semaphore>,
    shares: Mutex<HashMap<Party, Arc<Semaphore>>>,
}

impl Streams {
    pub(crate) fn new(max: usize) -> Self {
        Streams {
            max,
            all: Arc::new(Semaphore::new(max)),
            common: Arc::new(Semaphore::new(max - max / 16)),
            shares: Mutex::default(),
        }
    }

    pub(crate) fn permit(&self, party: Party) -> Result<StreamPermit, Problem> {
        let take = |from: &Arc<Semaphore>, whose: &str, max: usize| {
            let exhausted =
                |_| STREAMS_EXHAUSTED.because(format!("too many open streams{whose} (maximum {max})"));
            Arc::clone(from).try_acquire_owned().map_err(exhausted)
        };
        let (whose, share) = match &party {
            Party::Administrator => return Ok(vec![take(&self.all, "", self.max)?]),
            Party::Team(team) => (format!(" of team `{team}`"), self.max.div_ceil(8)),
            Party::Token(_) => (" of your token".to_owned(), self.max.div_ceil(2)),
        };
        Ok(vec![
            take(&self.share_of(party, share), &whose, share)?,
            take(&self.common, "", self.max)?,
            take(&self.all, "", self.max)?,
        ])
    }

    fn share_of(&self, party: Party, size: usize) -> Arc<Semaphore> {
        let mut shares = self.shares.lock().unwrap_or_else(PoisonError::into_inner);
        shares.retain(|_, share| Arc::strong_count(share) > 1);
        Arc::clone(
            shares
                .entry(party)
                .or_insert_with(|| Arc::new(Semaphore::new(size))),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_team_has_a_share_and_administrators_have_a_reserve() {
        let streams = Streams::new(32);
        let take_all =
            |party: Party| Vec::from_iter(std::iter::from_fn(|| streams.permit(party.clone()).ok()));
        let team = |number: u32| Party::Team(number.to_string());
        let mut held = Vec::from_iter((0..9).map(|number| take_all(team(number))));
        assert_eq!(
            Vec::from_iter(held.iter().map(Vec::len)),
            [4, 4, 4, 4, 4, 4, 4, 2, 0]
        );
        assert_eq!(take_all(Party::Administrator).len(), 2);
        held.remove(0);
        assert_eq!(take_all(team(8)).len(), 4);
    }
}
