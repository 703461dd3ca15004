//! Signatures of zones (RFC 4034). All servers make the same ones, out of what the log has and the secret that they share.

use onward_access::{DnsSeed, ZoneKey};
use onward_node::{Reader, Secrets};
use onward_statemachine::Revision;
use onward_statemachine::dns::zones::{
    Data, Denial, Name, Set, Sets, Signing, SigningKey, Stage, Zone, canonical, kind,
};
use onward_statemachine::secrets::{self, seeds};
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

const SHARDS: usize = 16;
/// The most cached signatures in a shard; a full shard is cleared.
const SIGNATURES_MAX: usize = 8192;
const CLASS_IN: u16 = 1;
/// SHA-256 in `DS` records (RFC 4509).
const DIGEST_SHA256: u8 = 2;

type SignatureCache = HashMap<[u8; 32], Arc<[u8]>>;
/// Private keys by their public keys.
type Keys = HashMap<Vec<u8>, Arc<ZoneKey>>;

#[derive(Default)]
struct Seeds {
    /// The last change of any secret when they were read; `None` if they have to be read again.
    as_of: Option<Revision>,
    by_generation: HashMap<u32, Arc<DnsSeed>>,
}

pub(crate) struct Signer {
    reader: Arc<dyn Reader>,
    secrets: Option<Arc<dyn Secrets>>,
    seeds: RwLock<Seeds>,
    keys: RwLock<Keys>,
    /// Signatures by the hash of the key and the signed data.
    made: [Mutex<SignatureCache>; SHARDS],
}

impl Signer {
    pub(crate) fn new(reader: Arc<dyn Reader>, secrets: Option<Arc<dyn Secrets>>) -> Self {
        Signer {
            reader,
            secrets,
            seeds: RwLock::default(),
            keys: RwLock::default(),
            made: Default::default(),
        }
    }

    /// Brings the seeds up to date. It reads the state, so it must not be called during a read.
    pub(crate) fn load_seeds(&self) {
        let Some(opener) = &self.secrets else {
            return;
        };
        let as_of = self.reader.read(secrets::sealing_key).map(|key| key.changed);
        if as_of.is_some() && self.seeds.read().unwrap_or_else(PoisonError::into_inner).as_of == as_of {
            return;
        }
        let newest = self.reader.read(|view| seeds::DNS.newest(view));
        let open = |generation| {
            let secret = opener.own(&seeds::DNS.secret(generation)).ok()?;
            Some((generation, Arc::new(DnsSeed::new(secret.0))))
        };
        let by_generation = (0..=newest).filter_map(open).collect();
        *self.seeds.write().unwrap_or_else(PoisonError::into_inner) = Seeds { as_of, by_generation };
    }

    /// A generation of the seed, as of the last [`Signer::load_seeds`].
    pub(crate) fn seed(&self, generation: u32) -> Option<Arc<DnsSeed>> {
        let seeds = self.seeds.read().unwrap_or_else(PoisonError::into_inner);
        let found = seeds.by_generation.get(&generation).cloned();
        drop(seeds);
        if found.is_none() {
            self.seeds.write().unwrap_or_else(PoisonError::into_inner).as_of = None;
        }
        found
    }

    fn key(&self, zone: &Name, key: &SigningKey) -> Option<Arc<ZoneKey>> {
        if let Some(found) = self
            .keys
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&key.public)
        {
            return Some(Arc::clone(found));
        }
        let seed = self.seed(key.generation())?;
        let made = seed.zone_key(&zone.to_string(), key.algorithm, key.number)?;
        if made.public() != key.public {
            return None;
        }
        let made = Arc::new(made);
        let mut keys = self.keys.write().unwrap_or_else(PoisonError::into_inner);
        keys.insert(key.public.clone(), Arc::clone(&made));
        Some(made)
    }

    /// The signatures of an RRset; `None` if this server lacks the keys.
    pub(crate) fn sign(
        &self,
        zone: &Name,
        signing: &Signing,
        owner: &Name,
        kind: u16,
        set: &Set,
    ) -> Option<Set> {
        let mut signed: Vec<_> = set.data.iter().map(|data| canonical(kind, data)).collect();
        signed.sort();
        signed.dedup();
        let name = owner.wire();
        let mut head = Vec::with_capacity(name.len() + 8);
        head.extend_from_slice(&name);
        head.extend_from_slice(&kind.to_be_bytes());
        head.extend_from_slice(&CLASS_IN.to_be_bytes());
        head.extend_from_slice(&set.ttl.to_be_bytes());
        let is_wildcard = name.starts_with(b"\x01*");
        let labels = owner.depth() - usize::from(is_wildcard);
        let signatures = signing.keys.iter().map(|key| {
            let mut data = Vec::with_capacity(128);
            data.extend_from_slice(&kind.to_be_bytes());
            data.extend_from_slice(&[key.algorithm, labels as u8]);
            data.extend_from_slice(&set.ttl.to_be_bytes());
            data.extend_from_slice(&signing.expiration.to_be_bytes());
            data.extend_from_slice(&signing.inception.to_be_bytes());
            data.extend_from_slice(&key.tag().to_be_bytes());
            data.extend_from_slice(&zone.wire());
            let before = data.len();
            let mut message = data.clone();
            for record in &signed {
                message.extend_from_slice(&head);
                message.extend_from_slice(&(record.len() as u16).to_be_bytes());
                message.extend_from_slice(record);
            }
            let signature = self.signature(zone, key, &message)?;
            data.truncate(before);
            data.extend_from_slice(&signature);
            Some(data)
        });
        Some(Set {
            ttl: set.ttl,
            data: Data::new(signatures.collect::<Option<_>>()?),
        })
    }

    fn signature(&self, zone: &Name, key: &SigningKey, message: &[u8]) -> Option<Arc<[u8]>> {
        let hash: [u8; 32] = Sha256::new()
            .chain_update(&key.public)
            .chain_update(message)
            .finalize()
            .into();
        let shard = &self.made[usize::from(hash[0]) % SHARDS];
        if let Some(known) = shard.lock().unwrap_or_else(PoisonError::into_inner).get(&hash) {
            return Some(Arc::clone(known));
        }
        let signature: Arc<[u8]> = self.key(zone, key)?.sign(message).into();
        let mut shard = shard.lock().unwrap_or_else(PoisonError::into_inner);
        if shard.len() >= SIGNATURES_MAX {
            shard.clear();
        }
        shard.insert(hash, Arc::clone(&signature));
        Some(signature)
    }
}

/// The apex records of a signed zone: its keys, and the records for its parent to vouch for.
pub fn apex(name: &Name, zone: &Zone) -> Sets {
    let Some(signing) = &zone.signing else {
        return Sets::new();
    };
    let set = |records: Vec<Vec<u8>>| Set {
        ttl: zone.soa.ttl,
        data: Data::new(records),
    };
    let keys: Vec<_> = signing.keys.iter().map(SigningKey::dnskey).collect();
    let present = signing.keys.iter().filter(|key| key.stage == Stage::Present);
    let (mut digests, mut vouched) = (Vec::new(), Vec::new());
    for key in present {
        let dnskey = key.dnskey();
        let digest = Sha256::new()
            .chain_update(name.wire())
            .chain_update(&dnskey)
            .finalize();
        digests.push(
            [
                &key.tag().to_be_bytes()[..],
                &[key.algorithm, DIGEST_SHA256],
                &digest,
            ]
            .concat(),
        );
        vouched.push(dnskey);
    }
    // Asks the parent zone to delete its `DS` records (RFC 8078, 4).
    if digests.is_empty() {
        digests.push(vec![0; 5]);
        vouched.push(vec![0, 0, 3, 0, 0]);
    }
    let mut sets = Sets::from([
        (kind::DNSKEY, set(keys)),
        (kind::CDS, set(digests)),
        (kind::CDNSKEY, set(vouched)),
    ]);
    if signing.denial == Denial::Nsec3 {
        // SHA-1, no flags, no further iterations, no salt (RFC 9276).
        let set = super::answer::one(0, vec![1, 0, 0, 0, 0]);
        sets.insert(kind::NSEC3PARAM, set);
    }
    sets
}
