//! The keys that a running server uses. They can be renewed while the cluster serves, in the same steps on all members:
//! each trusts the new keys beside its own, then presents the new keys, and finally trusts only those.

use crate::certificate_files::CertificateFiles;
use crate::certificates::{Authority, CertificateError};
use crate::keys::{Keys, KeysError, NEXT, io_error, remove_folder, write_file};
use crate::tls::{ApiTls, MemberTls};
use crate::trust::Trust;
use crate::vault::Vault;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// The marker file that says that this server presents the next keys.
const SHOWN_FILE: &str = "shown";

/// This server's step in a key renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// The server has one set of keys.
    Settled,
    /// The server also trusts the next keys.
    Trusts,
    /// The server authenticates with the next keys.
    Shows,
}

/// The keys, shared by everything that signs, verifies or seals on this server.
#[derive(Clone)]
pub struct KeyRing(Arc<Ring>);

struct Ring {
    /// `None` where the keys are in no directory.
    data_dir: Option<PathBuf>,
    held: Mutex<RingState>,
    members: Arc<Trust>,
    api: Arc<Trust>,
    vault: Vault,
    /// Counts the steps.
    changes: watch::Sender<u64>,
    /// Counts the retirements of keys; each ends the connections opened with them.
    ended: watch::Sender<u64>,
}

#[derive(Clone)]
struct RingState {
    keys: Keys,
    next: Option<Keys>,
    step: Step,
}

impl RingState {
    /// The keys that this server authenticates with.
    fn shown(&self) -> &Keys {
        match (&self.next, self.step) {
            (Some(next), Step::Shows) => next,
            _ => &self.keys,
        }
    }

    fn trusted(&self) -> impl Iterator<Item = &Keys> {
        [&self.keys].into_iter().chain(&self.next)
    }
}

impl fmt::Debug for KeyRing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyRing")
            .field("keys", &self.shown())
            .field("step", &self.step())
            .finish_non_exhaustive()
    }
}

impl KeyRing {
    /// Loads the keys of a data directory, with any renewal under way; `None` if it has none.
    ///
    /// # Errors
    /// If there are some that cannot be read.
    pub fn load(data_dir: &Path) -> Result<Option<Self>, KeysError> {
        let Some(keys) = Keys::load(data_dir)? else {
            return Ok(None);
        };
        let next = Keys::load_from(&data_dir.join(NEXT))?;
        let step = match &next {
            None => Step::Settled,
            Some(_) if data_dir.join(NEXT).join(SHOWN_FILE).exists() => Step::Shows,
            Some(_) => Step::Trusts,
        };
        Ok(Some(KeyRing::new(
            Some(data_dir.to_owned()),
            RingState { keys, next, step },
        )?))
    }

    /// Keys that are in no directory, and stay as they are.
    ///
    /// # Errors
    /// If they sign no certificates.
    pub fn fixed(keys: Keys) -> Result<Self, KeysError> {
        let held = RingState {
            keys,
            next: None,
            step: Step::Settled,
        };
        KeyRing::new(None, held)
    }

    fn new(data_dir: Option<PathBuf>, held: RingState) -> Result<Self, KeysError> {
        let trust =
            |keys: &Keys| Trust::new(&keys.members).and_then(|members| Ok((members, Trust::new(&keys.api)?)));
        let (members, api) = trust(&held.keys).map_err(KeysError::NotMade)?;
        let ring = KeyRing(Arc::new(Ring {
            data_dir,
            members: Arc::new(members),
            api: Arc::new(api),
            vault: held.keys.vault(),
            held: Mutex::new(held.clone()),
            changes: watch::Sender::new(0),
            ended: watch::Sender::new(0),
        }));
        ring.go_by(held)?;
        Ok(ring)
    }

    fn held(&self) -> MutexGuard<'_, RingState> {
        self.0.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Switches all users of the ring to these keys.
    fn go_by(&self, held: RingState) -> Result<(), KeysError> {
        let trusted = |of: fn(&Keys) -> &Arc<Authority>| held.trusted().map(of).cloned().collect::<Vec<_>>();
        self.0
            .members
            .set(held.shown().members.clone(), &trusted(|keys| &keys.members))
            .and_then(|()| {
                self.0
                    .api
                    .set(held.shown().api.clone(), &trusted(|keys| &keys.api))
            })
            .map_err(KeysError::NotMade)?;
        let seals = held.keys.secret();
        let others = held.next.as_ref().map(Keys::secret);
        self.0
            .vault
            .set(&seals, others.as_deref(), held.step == Step::Shows);
        *self.held() = held;
        self.0.changes.send_modify(|changes| *changes += 1);
        Ok(())
    }

    pub fn step(&self) -> Step {
        self.held().step
    }

    /// The keys that this server authenticates with.
    pub fn shown(&self) -> Keys {
        self.held().shown().clone()
    }

    /// The present keys and, during a renewal, the next ones.
    pub(crate) fn trusted(&self) -> Vec<Keys> {
        self.held().trusted().cloned().collect()
    }

    /// The keys that are to take the place of the present ones.
    pub fn next(&self) -> Option<Keys> {
        self.held().next.clone()
    }

    /// The certificates of the authorities whose servers a client may trust.
    pub fn api_authorities_pem(&self) -> String {
        self.held().trusted().map(Keys::api_authority_pem).collect()
    }

    /// The certificates of the CAs by which agents recognize the servers. The CA that this server presents comes first.
    pub fn member_cas(&self) -> Vec<Vec<u8>> {
        let held = self.held();
        let others = held
            .trusted()
            .filter(|keys| !Arc::ptr_eq(&keys.members, &held.shown().members));
        let all = std::iter::once(held.shown()).chain(others);
        all.map(|keys| keys.members.certificate().to_vec()).collect()
    }

    /// The SHA-256 hash of the first of [`KeyRing::member_cas`], which is the second part of a join token.
    pub fn member_ca_fingerprint(&self) -> String {
        self.held().shown().members.fingerprint()
    }

    /// A vault that seals and opens secrets with the keys current at each use.
    pub fn vault(&self) -> Vault {
        self.0.vault.clone()
    }

    /// Changes with each step.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.0.changes.subscribe()
    }

    /// Changes when keys are retired: peers admitted with them have to reconnect.
    pub fn ended(&self) -> watch::Receiver<u64> {
        self.0.ended.subscribe()
    }

    /// TLS between members.
    ///
    /// # Errors
    /// If no certificate can be issued.
    pub fn member_tls(&self) -> Result<MemberTls, CertificateError> {
        MemberTls::new(&self.0.members)
    }

    /// TLS of the API. It presents a certificate issued for `names`, which are DNS names and IP addresses, or the one
    /// in `files` to clients that ask for one of its names.
    ///
    /// # Errors
    /// If one of the names is neither.
    pub fn api_tls(
        &self,
        names: Vec<String>,
        files: Option<Arc<CertificateFiles>>,
    ) -> Result<ApiTls, CertificateError> {
        ApiTls::new(&self.0.api, self.ended(), names, files)
    }

    fn data_dir(&self) -> &Path {
        let data_dir = self.0.data_dir.as_deref();
        data_dir.expect("only the keys of a server are renewed")
    }

    /// Also trusts the next keys, from now on and after a restart. They replace other next keys that are not presented
    /// yet.
    ///
    /// # Errors
    /// If this server shows others already, or they cannot be written.
    pub fn trust(&self, next: &Keys) -> Result<(), KeysError> {
        let held = self.held().clone();
        let folder = self.data_dir().join(NEXT);
        if held
            .trusted()
            .any(|known| known.fingerprint() == next.fingerprint())
        {
            return Ok(());
        }
        if held.step == Step::Shows {
            return Err(KeysError::Exist(folder));
        }
        remove_folder(&folder)?;
        next.save_as(self.data_dir(), NEXT)?;
        self.go_by(RingState {
            next: Some(next.clone()),
            step: Step::Trusts,
            ..held
        })
    }

    /// Authenticates with the next keys, from now on and after a restart. All members have to trust them.
    ///
    /// # Errors
    /// If this cannot be noted.
    pub fn show(&self) -> Result<(), KeysError> {
        let held = self.held().clone();
        if held.next.is_none() {
            return Ok(());
        }
        let path = self.data_dir().join(NEXT).join(SHOWN_FILE);
        write_file(&path, "").map_err(io_error(&path))?;
        self.go_by(RingState {
            step: Step::Shows,
            ..held
        })
    }

    /// Retires the present keys in favour of the next ones. All members have to present those.
    ///
    /// # Errors
    /// If the directory cannot be written.
    pub fn settle(&self) -> Result<(), KeysError> {
        let Some(keys) = self.next() else { return Ok(()) };
        Keys::replace_by_next(self.data_dir())?;
        self.go_by(RingState {
            keys,
            next: None,
            step: Step::Settled,
        })?;
        self.0.ended.send_modify(|ended| *ended += 1);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::testing::connect;

    fn member(dir: &Path, keys: &Keys) -> KeyRing {
        keys.save(dir).expect("is new");
        KeyRing::load(dir).expect("reads").expect("has some")
    }

    /// Whether two members reach each other, both ways.
    async fn reach(one: &MemberTls, other: &MemberTls) -> bool {
        let there = connect(one.client.clone(), one.name.clone(), other.server.clone()).await;
        let back = connect(other.client.clone(), other.name.clone(), one.server.clone()).await;
        assert_eq!(there.is_ok(), back.is_ok());
        there.is_ok()
    }

    #[tokio::test]
    async fn members_reach_each_other_at_each_step_of_a_renewal_and_the_old_keys_open_nothing() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().expect("temp dir"));
        let (old, new) = (Keys::new().expect("are made"), Keys::new().expect("are made"));
        let rings = dirs.each_ref().map(|dir| member(dir.path(), &old));
        let [one, other] = rings.each_ref().map(|ring| ring.member_tls().expect("is issued"));
        let stolen = KeyRing::fixed(old.clone()).expect("are whole");
        let thief = stolen.member_tls().expect("is issued");
        let [ended, _] = rings.each_ref().map(KeyRing::ended);
        assert!(reach(&one, &thief).await);
        for step in [Step::Trusts, Step::Shows, Step::Settled] {
            for ring in &rings {
                let taken = match step {
                    Step::Trusts => ring.trust(&new),
                    Step::Shows => ring.show(),
                    Step::Settled => ring.settle(),
                };
                taken.expect("is noted");
                assert!(reach(&one, &other).await, "{ring:?}");
            }
            for (ring, dir) in rings.iter().zip(&dirs) {
                let again = KeyRing::load(dir.path()).expect("reads").expect("has some");
                assert_eq!(
                    (again.step(), again.shown().fingerprint()),
                    (ring.step(), ring.shown().fingerprint())
                );
                assert!(reach(&again.member_tls().expect("is issued"), &one).await);
            }
        }
        assert!(!reach(&one, &thief).await);
        assert!(ended.has_changed().expect("the ring lives"));
        assert_eq!(rings[0].shown().fingerprint(), new.fingerprint());
        let path = "/v1/cluster";
        assert!(!rings[0].vault().is_pass(path, &stolen.vault().pass(path)));
        assert!(rings[0].vault().is_pass(path, &rings[1].vault().pass(path)));
    }

    #[test]
    fn a_renewal_that_was_broken_off_goes_on_after_a_restart() {
        let dir = tempfile::tempdir().expect("temp dir");
        let [old, given_up, new] = [(); 3].map(|()| Keys::new().expect("are made"));
        let ring = member(dir.path(), &old);
        Keys::require(dir.path()).expect("writes");
        ring.trust(&given_up).expect("writes");
        ring.trust(&new).expect("nobody shows the others");
        ring.show().expect("writes");
        assert!(matches!(ring.trust(&given_up), Err(KeysError::Exist(_))));
        // The state after a kill between writing the two files.
        let (keys, next) = (dir.path().join("keys"), dir.path().join(NEXT));
        write_file(&next.join("replaces"), "").expect("writes");
        std::fs::rename(next.join("members.pem"), keys.join("members.pem")).expect("renames");
        let again = KeyRing::load(dir.path()).expect("reads").expect("has some");
        assert_eq!(again.step(), Step::Settled);
        assert_eq!(again.shown().to_text(), new.to_text());
        assert!(Keys::are_required(dir.path()).expect("reads") && !next.exists());
    }
}
