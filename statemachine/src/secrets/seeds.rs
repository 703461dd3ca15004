//! Seeds: the secrets from which servers derive DNS and Tang keys, webhook secrets, and the key that seals those of certificates.
//!
//! A seed has generations, so that keys can be replaced after a theft. Each is a secret of its own: `NAME` is generation 0,
//! followed by `NAME.1`, `NAME.2` and so on. None is ever changed or removed, because keys in use may derive from it.

use super::query::{get, of_servers, sealing_key};
use crate::access;
use crate::core::{Fault, Revision, View};
use crate::log::system;

/// The feature level from which all servers know later generations of the DNS and Tang seeds.
pub const FEATURE_LEVEL: u32 = 12;

/// A seed, by the name of its generation 0 and the feature level from which it has later ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seed(&'static str, u32);

pub const DNS: Seed = Seed(crate::dns::zones::SEED, FEATURE_LEVEL);
pub const TANG: Seed = Seed(crate::machines::registry::TANG_SEED, FEATURE_LEVEL);
pub const CERTIFICATES: Seed = Seed(crate::certificates::SEED, access::INVENTORY_FEATURE_LEVEL);

/// Whether a secret is a later generation of a seed.
pub(super) fn is_later_generation(view: &dyn View, secret: &str) -> Result<bool, Fault> {
    let Some((name, generation)) = secret.rsplit_once('.') else {
        return Ok(false);
    };
    match [DNS, TANG, CERTIFICATES].into_iter().find(|seed| seed.0 == name) {
        Some(seed) if generation.parse::<u32>().is_ok() => Ok(system::gate(view)?.feature_level >= seed.1),
        _ => Ok(false),
    }
}

impl Seed {
    /// The name of the secret that holds a generation.
    pub fn secret(self, generation: u32) -> String {
        match generation {
            0 => self.0.to_owned(),
            _ => format!("{}.{generation}", self.0),
        }
    }

    /// The newest generation; 0 also if the seed does not exist yet.
    pub fn newest(self, view: &dyn View) -> Result<u32, Fault> {
        let kept = of_servers(view)?.kept;
        let later = (1..=u32::MAX).take_while(|generation| kept.contains(&self.secret(*generation)));
        Ok(later.last().unwrap_or(0))
    }

    fn is_older(self, view: &dyn View, generation: u32, than: Revision) -> Result<bool, Fault> {
        Ok(get(view, &self.secret(generation))?.is_some_and(|secret| secret.modified < than))
    }

    /// The generation that was the newest at a revision.
    pub fn newest_at(self, view: &dyn View, revision: Revision) -> Result<u32, Fault> {
        let mut generation = self.newest(view)?;
        while generation > 0 && !self.is_older(view, generation, revision)? {
            generation -= 1;
        }
        Ok(generation)
    }

    /// The generation for a new key, which may have to be created first. No earlier sealing key has ever sealed it, so
    /// neither the keys on a stolen disk nor an earlier recovery key reveal it.
    pub fn for_new_keys(self, view: &dyn View) -> Result<u32, Fault> {
        let newest = self.newest(view)?;
        let is_outdated = match sealing_key(view)? {
            Some(key) => self.is_older(view, newest, key.created)?,
            None => false,
        };
        Ok(newest + u32::from(is_outdated && system::gate(view)?.feature_level >= self.1))
    }

    /// Whether a generation has lost its value in a restore without secrets.
    pub fn is_lost(self, view: &dyn View, generation: u32) -> Result<bool, Fault> {
        Ok(get(view, &self.secret(generation))?.is_some_and(|secret| secret.sealed.is_empty()))
    }

    /// Whether a generation existed before the last renewal of the cluster's keys, so that a thief may have it.
    pub fn is_exposed(self, view: &dyn View, generation: u32) -> Result<bool, Fault> {
        match access::last_key_renewal(view)? {
            Some(renewal) => self.is_older(view, generation, renewal.revision),
            None => Ok(false),
        }
    }
}
