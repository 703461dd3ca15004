//! The cluster's CA in a backup: its certificate and private key, encrypted with the sealing key.
//!
//! The recovery key decrypts the sealing key, so a restore can keep the CA that clients trust. The CA is stored in the
//! backup's header and not among the secrets, where apps and boot templates could refer to it. The members' CA is
//! never stored: servers of the old cluster must not be able to connect to the restored one.

use crate::certificates::Authority;
use crate::key_ring::KeyRing;
use crate::keys::Keys;
use crate::vault::{self, VaultError};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onward_statemachine::{Fault, View, secrets};
use std::sync::Arc;

const PURPOSE: &str = "onward ca";

impl KeyRing {
    /// Encrypts the CA for a backup of this state. Returns `None` if this server cannot decrypt its sealing key.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn seal_ca(&self, view: &dyn View) -> Result<Option<String>, Fault> {
        let Some(stored) = secrets::sealing_key(view)? else {
            return Ok(None);
        };
        // During a renewal, only one set of keys decrypts the sealing key. Taking the CA from that set keeps a
        // replaced CA out of all later backups.
        for keys in self.trusted() {
            if let Ok(key) = keys.vault().open_key(&stored) {
                let sealed = vault::seal(&key, PURPOSE, keys.api.to_pem().as_bytes());
                return Ok(Some(STANDARD.encode(sealed)));
            }
        }
        Ok(None)
    }
}

impl Keys {
    /// Replaces the CA of these keys with the one that [`KeyRing::seal_ca`] encrypted for a backup of this state.
    ///
    /// # Errors
    /// If the recovery key is wrong, or the CA is damaged.
    pub fn restore_ca(&mut self, view: &dyn View, sealed: &str, recovery: &str) -> Result<(), VaultError> {
        let stored = secrets::sealing_key(view)?.ok_or(VaultError::DamagedCa)?;
        let key = vault::recover_key(&stored, recovery)?;
        let sealed = STANDARD.decode(sealed).map_err(|_| VaultError::DamagedCa)?;
        let pem = vault::open(&key, PURPOSE, &sealed).ok_or(VaultError::DamagedCa)?;
        let ca = Authority::from_pem("API", &String::from_utf8_lossy(&pem));
        self.api = Arc::new(ca.map_err(|_| VaultError::DamagedCa)?);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::testing::SingleNode;
    use onward_statemachine::Command;

    #[tokio::test]
    async fn the_recovery_key_restores_the_ca_that_was_in_force() {
        let node = SingleNode::newest();
        let dir = tempfile::tempdir().unwrap();
        let old = Keys::create(dir.path()).unwrap();
        let ring = KeyRing::load(dir.path()).unwrap().unwrap();
        assert_eq!(node.read(|view| ring.seal_ca(view)), None);
        let restore = |recovery: &str| {
            let sealed = node.read(|view| ring.seal_ca(view)).unwrap();
            let mut keys = Keys::new().unwrap();
            let restored = node.read(|view| Ok(keys.restore_ca(view, &sealed, recovery)));
            restored.map(|()| keys)
        };

        let (first, old_recovery) = old.vault().first_key();
        node.accept(Command::Secrets(first.command()));
        let restored = restore(&old_recovery).unwrap();
        assert_eq!(restored.fingerprint(), old.fingerprint());
        assert_ne!(restored.secret(), old.secret(), "the members' CA is new");

        let next = old.successor(13).unwrap();
        ring.trust(&next).unwrap();
        ring.show().unwrap();
        assert_eq!(restore(&old_recovery).unwrap().fingerprint(), old.fingerprint());

        // The renewal is committed, but this server has not retired the old keys yet.
        let (renew, recovery) = node.read(|view| Ok(ring.vault().renew(view))).unwrap();
        node.accept(Command::Secrets(renew));
        assert_eq!(restore(&recovery).unwrap().api.to_pem(), next.api.to_pem());
        assert!(matches!(
            restore(&old_recovery),
            Err(VaultError::OtherRecoveryKey)
        ));
    }
}
