//! Seals secrets, and opens them again.
//!
//! All of it is AES-SIV (RFC 5297) with the purpose as associated data. That is deterministic: a value that is put again under
//! its name is the same command, so a request can be sent twice.

use crate::certificates::hex;
use crate::keys::{KeysError, io_error, write_file};
use crate::secret::hash;
use aes_siv::KeyInit;
use aes_siv::siv::Aes256Siv;
use hkdf::Hkdf;
use onward_statemachine::secrets::{self, Command, SealingKey};
use onward_statemachine::{Fault, Revision, View, system};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};

/// The file with the first sealing key of a cluster, sealed, until the log has it.
const FIRST_KEY_FILE: &str = "keys/sealing.json";
const RECOVERY_BYTES: usize = 16;

pub(crate) type Key = [u8; 64];

/// Why a secret was neither sealed nor opened.
#[derive(Debug, thiserror::Error)]
pub enum VaultError {
    #[error("the cluster has no sealing key yet; create one with `onward secret rotate-key`")]
    NoKey,
    #[error("secret `{0}` not found; create it with `onward secret put {0}`")]
    NotFound(String),
    #[error("cannot decrypt the sealing key: this server's keys belong to a different cluster")]
    OtherCluster,
    #[error("the value of secret `{0}` was lost; set it again with `onward secret put {0}`")]
    Lost(String),
    #[error("invalid recovery key: expected the {} hexadecimal digits printed by `onward init`", 2 * RECOVERY_BYTES)]
    NoRecoveryKey,
    #[error("wrong recovery key: use the key that was current when this backup was taken")]
    OtherRecoveryKey,
    #[error("the CA in this backup is damaged: use another backup, or restore with `--new-ca`")]
    DamagedCa,
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// Seals and opens with the keys that each server has in its data directory.
#[derive(Clone)]
pub struct Vault(Arc<RwLock<Own>>);

/// The keys derived from this server's keys and, during a renewal, from the next ones.
#[derive(Clone)]
struct Own {
    key: Key,
    next: Option<Key>,
    /// Whether this server authenticates with the next key.
    shows_next: bool,
}

impl fmt::Debug for Vault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Vault")
    }
}

pub(crate) fn seal(key: &Key, purpose: &str, plain: &[u8]) -> Vec<u8> {
    let sealed = Aes256Siv::new(key.into()).encrypt([purpose], plain);
    sealed.expect("there is one header, and memory")
}

pub(crate) fn open(key: &Key, purpose: &str, sealed: &[u8]) -> Option<Vec<u8>> {
    Aes256Siv::new(key.into()).decrypt([purpose], sealed).ok()
}

pub(crate) fn derive(from: &[u8], purpose: &str) -> Key {
    let mut key = [0; 64];
    let derived = Hkdf::<Sha256>::new(None, from).expand(purpose.as_bytes(), &mut key);
    derived.expect("64 bytes are not too many");
    key
}

fn own_key(secret: &[u8]) -> Key {
    derive(secret, "onward servers")
}

fn pass(own: &Key, path: &str) -> String {
    hex(&derive(own, &format!("onward member asks for {path}")))
}

const SEALING_KEY: &str = "onward sealing key";

fn purpose(name: &str) -> String {
    format!("onward secret {name}")
}

/// Decrypts the sealing key with a recovery key, as the user typed it.
pub(crate) fn recover_key(stored: &SealingKey, recovery: &str) -> Result<Key, VaultError> {
    let digits: String = recovery.chars().filter(char::is_ascii_alphanumeric).collect();
    let bytes = digits.as_bytes().as_chunks::<2>();
    let byte = |pair: &[u8; 2]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    let recovery: Option<Vec<u8>> = bytes.0.iter().map(byte).collect();
    let recovery = recovery
        .filter(|recovery| recovery.len() == RECOVERY_BYTES && bytes.1.is_empty())
        .ok_or(VaultError::NoRecoveryKey)?;
    let key = open(
        &derive(&recovery, "onward recovery"),
        SEALING_KEY,
        &stored.by_recovery,
    );
    key.and_then(|key| key.try_into().ok())
        .ok_or(VaultError::OtherRecoveryKey)
}

/// A sealing key as it is stored.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FirstKey {
    by_servers: Vec<u8>,
    by_recovery: Vec<u8>,
}

impl FirstKey {
    /// The command that puts this key into the log.
    pub fn command(self) -> Command {
        Command::SetKey {
            by_servers: self.by_servers,
            by_recovery: self.by_recovery,
            sealed: BTreeMap::new(),
            expect: Revision(0),
        }
    }

    /// Saves the key for the server that will start in a data directory with keys.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn save(&self, data_dir: &Path) -> Result<(), KeysError> {
        let path = data_dir.join(FIRST_KEY_FILE);
        let text = serde_json::to_string(self).expect("it is plain data");
        write_file(&path, &text).map_err(io_error(&path))
    }

    /// Loads the key that [`FirstKey::save`] wrote.
    ///
    /// # Errors
    /// If there is something that cannot be read.
    pub fn load(data_dir: &Path) -> Result<Option<Self>, KeysError> {
        let path = data_dir.join(FIRST_KEY_FILE);
        match std::fs::read(&path) {
            Ok(text) => Ok(Some(
                serde_json::from_slice(&text).map_err(|error| io_error(&path)(error.into()))?,
            )),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io_error(&path)(error)),
        }
    }

    /// Removes the key that [`FirstKey::save`] wrote, once the log has it, so that the same keys cannot found a second
    /// cluster.
    ///
    /// # Errors
    /// If it is there and cannot be removed.
    pub fn delete(data_dir: &Path) -> Result<(), KeysError> {
        let path = data_dir.join(FIRST_KEY_FILE);
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error(&path)(error)),
            _ => Ok(()),
        }
    }
}

impl Vault {
    /// The vault of a cluster whose servers have this secret.
    pub(crate) fn new(secret: &[u8]) -> Self {
        Vault(Arc::new(RwLock::new(Own {
            key: own_key(secret),
            next: None,
            shows_next: false,
        })))
    }

    /// Sets the servers' secret and, during a renewal, the next one.
    pub(crate) fn set(&self, secret: &[u8], next: Option<&[u8]>, shows_next: bool) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Own {
            key: own_key(secret),
            next: next.map(own_key),
            shows_next,
        };
    }

    fn own(&self) -> Own {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// A pass that proves to a server of this cluster that another one requests `path`, and only that.
    pub fn pass(&self, path: &str) -> String {
        let own = self.own();
        let shown = own.next.filter(|_| own.shows_next);
        pass(&shown.unwrap_or(own.key), path)
    }

    /// Whether `shown` is this cluster's pass for `path`.
    pub fn is_pass(&self, path: &str, shown: &str) -> bool {
        let Own { key, next, .. } = self.own();
        // Compare hashes, so that timing reveals nothing about a pass.
        let mut known = [Some(key), next].into_iter().flatten();
        known.any(|key| hash(shown) == hash(&pass(&key, path)))
    }

    /// A new sealing key, and the recovery key that opens it.
    fn make_key(own: &Key) -> (Key, FirstKey, String) {
        let (key, recovery): ([u8; 64], [u8; RECOVERY_BYTES]) = (rand::random(), rand::random());
        let stored = FirstKey {
            by_servers: seal(own, SEALING_KEY, &key),
            by_recovery: seal(&derive(&recovery, "onward recovery"), SEALING_KEY, &key),
        };
        let digits = hex(&recovery);
        let groups: Vec<&str> = (0..digits.len())
            .step_by(4)
            .map(|at| &digits[at..at + 4])
            .collect();
        (key, stored, groups.join("-"))
    }

    /// The first sealing key of a cluster, and its recovery key.
    pub fn first_key(&self) -> (FirstKey, String) {
        let (_, stored, recovery) = Vault::make_key(&self.own().key);
        (stored, recovery)
    }

    /// The command that reseals all secrets with a new key, and its recovery key.
    ///
    /// # Errors
    /// If the present one does not open them.
    pub fn rotate(&self, view: &dyn View) -> Result<(Command, String), VaultError> {
        self.rotate_for(&self.own().key, view)
    }

    /// Like `rotate`, for the servers' next keys: from then on, the present ones open nothing.
    ///
    /// # Errors
    /// If the present sealing key does not open the secrets.
    pub fn renew(&self, view: &dyn View) -> Result<(Command, String), VaultError> {
        let own = self.own();
        self.rotate_for(&own.next.unwrap_or(own.key), view)
    }

    /// Whether the servers open the secrets by their next keys alone.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn is_renewed(&self, view: &dyn View) -> Result<bool, Fault> {
        let stored = secrets::sealing_key(view)?;
        let next = self.own().next.zip(stored);
        Ok(next.is_some_and(|(next, stored)| open(&next, SEALING_KEY, &stored.by_servers).is_some()))
    }

    fn rotate_for(&self, own: &Key, view: &dyn View) -> Result<(Command, String), VaultError> {
        let (key, stored, recovery) = Vault::make_key(own);
        let mut sealed = BTreeMap::new();
        let before = secrets::sealing_key(view)?;
        if let Some(before) = &before {
            let before = self.open_key(before)?;
            for (name, secret) in secrets::all(view)? {
                // A secret that has lost its value stays lost.
                let value = open(&before, &purpose(&name), &secret.sealed);
                let again = value.map(|value| seal(&key, &purpose(&name), &value));
                sealed.insert(name, again.unwrap_or_default());
            }
        }
        let command = Command::SetKey {
            by_servers: stored.by_servers,
            by_recovery: stored.by_recovery,
            sealed,
            expect: before.map_or(Revision(0), |key| key.changed),
        };
        Ok((command, recovery))
    }

    /// The command that seals future secrets with a new key, and its recovery key. Existing secrets keep their names
    /// and lose their values.
    ///
    /// # Errors
    /// If the secrets cannot be read.
    pub fn start_over(&self, view: &dyn View) -> Result<(Command, String), VaultError> {
        let (_, stored, recovery) = Vault::make_key(&self.own().key);
        let names = secrets::all(view)?
            .into_iter()
            .map(|(name, _)| (name, Vec::new()));
        let command = Command::SetKey {
            by_servers: stored.by_servers,
            by_recovery: stored.by_recovery,
            sealed: names.collect(),
            expect: secrets::sealing_key(view)?.map_or(Revision(0), |key| key.changed),
        };
        Ok((command, recovery))
    }

    pub(crate) fn open_key(&self, stored: &SealingKey) -> Result<Key, VaultError> {
        let Own { key, next, .. } = self.own();
        let mut known = [Some(key), next].into_iter().flatten();
        let key = known.find_map(|own| open(&own, SEALING_KEY, &stored.by_servers));
        key.and_then(|key| key.try_into().ok())
            .ok_or(VaultError::OtherCluster)
    }

    /// The command that stores a secret.
    ///
    /// # Errors
    /// If it has no sealing key, or one of another cluster.
    pub fn put(&self, view: &dyn View, name: &str, value: &[u8]) -> Result<Command, VaultError> {
        let stored = secrets::sealing_key(view)?.ok_or(VaultError::NoKey)?;
        let key = self.open_key(&stored)?;
        Ok(Command::Put {
            name: name.to_owned(),
            sealed: seal(&key, &purpose(name), value),
            key: stored.created,
        })
    }

    /// The command that stores a secret that the servers make for themselves.
    ///
    /// # Errors
    /// As [`Vault::put`].
    pub fn keep(&self, view: &dyn View, name: &str, value: &[u8]) -> Result<Command, VaultError> {
        let is_known = system::gate(view)?.feature_level >= secrets::SERVERS_FEATURE_LEVEL;
        Ok(match self.put(view, name, value)? {
            Command::Put { name, sealed, key } if is_known => Command::Keep { name, sealed, key },
            put => put,
        })
    }

    /// The value of a secret that the servers made for themselves; `None` if it does not exist, or is unused and was
    /// not put by the servers.
    ///
    /// # Errors
    /// As [`Vault::open`].
    pub fn kept(&self, view: &dyn View, name: &str, is_used: bool) -> Result<Option<Vec<u8>>, VaultError> {
        let is_known = system::gate(view)?.feature_level >= secrets::SERVERS_FEATURE_LEVEL;
        if is_known && !is_used && !secrets::of_servers(view)?.kept.contains(name) {
            return Ok(None);
        }
        match self.open(view, name) {
            Err(VaultError::NotFound(_)) => Ok(None),
            Err(VaultError::Lost(_)) if !is_used => Ok(None),
            opened => opened.map(Some),
        }
    }

    /// The value of a secret.
    ///
    /// # Errors
    /// If there is none, or it cannot be opened.
    pub fn open(&self, view: &dyn View, name: &str) -> Result<Vec<u8>, VaultError> {
        let secret = secrets::get(view, name)?.ok_or_else(|| VaultError::NotFound(name.to_owned()))?;
        let stored = secrets::sealing_key(view)?.ok_or(VaultError::NoKey)?;
        open(&self.open_key(&stored)?, &purpose(name), &secret.sealed)
            .ok_or_else(|| VaultError::Lost(name.to_owned()))
    }

    /// Hands the secrets of a backup over to this vault, by the recovery key that was printed for the old one. `None` where it
    /// has no sealing key.
    ///
    /// # Errors
    /// If the recovery key does not open it.
    pub fn take_over(&self, view: &dyn View, recovery: &str) -> Result<Option<Command>, VaultError> {
        let Some(stored) = secrets::sealing_key(view)? else {
            return Ok(None);
        };
        let key = recover_key(&stored, recovery)?;
        Ok(Some(Command::HandKeyOver {
            by_servers: seal(&self.own().key, SEALING_KEY, &key),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::testing::SingleNode;
    use onward_node::{Proposal, Proposer, Reader};
    use onward_statemachine::{Actor, Command as AnyCommand, Outcome};

    async fn accept(node: &SingleNode, command: Command) {
        let proposal = Proposal::new(Actor::new("test"), AnyCommand::Secrets(command));
        let outcome = node.propose(proposal, 1_000).await;
        assert!(matches!(outcome, Ok(Outcome::Accepted { .. })), "{outcome:?}");
    }

    fn look<T>(node: &SingleNode, look: impl FnOnce(&dyn View) -> T) -> T {
        <dyn Reader>::read(node, |view| Ok(look(view)))
    }

    #[tokio::test]
    async fn secrets_survive_their_sealing_key() {
        let (vault, node) = (Vault::new(b"one"), SingleNode::new());
        let put = || look(&node, |view| vault.put(view, "db", b"pass word"));
        let opened = |vault: &Vault| look(&node, |view| vault.open(view, "db"));
        assert!(matches!(put(), Err(VaultError::NoKey)));
        let (first, old) = vault.first_key();
        accept(&node, first.command()).await;
        let command = put().unwrap();
        assert_eq!(command, put().unwrap(), "a second try is the same command");
        accept(&node, command).await;
        assert_eq!(opened(&vault).unwrap(), b"pass word");

        let (start_over, _) = look(&node, |view| vault.start_over(view)).unwrap();
        accept(&node, start_over).await;
        assert!(matches!(opened(&vault), Err(VaultError::Lost(name)) if name == "db"));
        accept(&node, put().unwrap()).await;

        let (rotate, new) = look(&node, |view| vault.rotate(view)).unwrap();
        accept(&node, rotate).await;
        assert_eq!(opened(&vault).unwrap(), b"pass word");

        let other = Vault::new(b"two");
        assert!(matches!(opened(&other), Err(VaultError::OtherCluster)));
        let take_over = |recovery: &str| look(&node, |view| other.take_over(view, recovery));
        assert!(matches!(take_over(&old), Err(VaultError::OtherRecoveryKey)));
        assert!(matches!(take_over("1234"), Err(VaultError::NoRecoveryKey)));
        let typed = format!(" {}\n", new.to_uppercase().replace('-', " "));
        accept(&node, take_over(&typed).unwrap().unwrap()).await;
        assert_eq!(opened(&other).unwrap(), b"pass word");
    }
}
