//! The keys of a cluster: two authorities, which every server has in its data directory.

use crate::certificates::{Authority, CertificateError, Purpose};
use crate::vault::Vault;
use onward_statemachine::access::INVENTORY_FEATURE_LEVEL;
use rustls::pki_types::DnsName;
use std::fmt;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// The folder of the keys in a data directory.
const FOLDER: &str = "keys";
/// The name of that folder while it is being written.
const UNFINISHED: &str = "keys.new";
const MEMBERS_FILE: &str = "members.pem";
const API_FILE: &str = "api.pem";
/// The file that says, in a folder of other keys, that they take the place of the present ones.
const REPLACES_FILE: &str = "replaces";
/// The folder of the next keys, during a renewal.
pub(crate) const NEXT: &str = "keys.next";
/// The file that says that access is required.
const REQUIRED_FILE: &str = "required";

/// Why there are no keys.
#[derive(Debug, thiserror::Error)]
pub enum KeysError {
    #[error("{} already contains this server's keys", .0.display())]
    Exist(PathBuf),
    #[error("{}: {error}", .path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("{}: {error}", .path.display())]
    Damaged { path: PathBuf, error: CertificateError },
    #[error("invalid cluster keys: {0}")]
    Invalid(CertificateError),
    #[error("cannot generate keys: {0}")]
    NotMade(CertificateError),
}

/// The authorities of a cluster with their private keys: whoever has them can be any member and any client.
#[derive(Clone)]
pub struct Keys {
    /// Signs the certificates by which members know each other.
    pub(crate) members: Arc<Authority>,
    /// Signs the certificates of the HTTPS API and of its clients.
    pub(crate) api: Arc<Authority>,
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keys")
            .field("fingerprint", &self.fingerprint())
            .finish_non_exhaustive()
    }
}

impl Keys {
    /// Makes the keys of a new cluster, and saves them.
    ///
    /// # Errors
    /// As [`Keys::save`].
    pub fn create(data_dir: &Path) -> Result<Keys, KeysError> {
        let keys = Keys::new()?;
        keys.save(data_dir)?;
        Ok(keys)
    }

    /// Makes the keys of a new cluster, and saves them nowhere yet.
    ///
    /// # Errors
    /// If no certificate can be made.
    pub fn new() -> Result<Keys, KeysError> {
        let authority = |role| Authority::new(role).map(Arc::new).map_err(KeysError::NotMade);
        Ok(Keys {
            members: authority("members")?,
            api: authority("API")?,
        })
    }

    /// New keys that take the place of these. Clients that trust these accept the new ones for a while.
    ///
    /// # Errors
    /// If no certificate can be made.
    pub fn successor(&self, feature_level: u32) -> Result<Keys, KeysError> {
        let keeps_name = feature_level >= INVENTORY_FEATURE_LEVEL;
        let api = self
            .api
            .successor("API", keeps_name)
            .map_err(KeysError::NotMade)?;
        // Agents that are offline during a rotation still recognize the servers afterwards.
        let members = self
            .members
            .successor("members", false)
            .map_err(KeysError::NotMade)?;
        Ok(Keys {
            members: Arc::new(members),
            api: Arc::new(api),
        })
    }

    /// The keys in a data directory; `None` if it has none.
    ///
    /// # Errors
    /// If there are some that cannot be read: such a server must not go on as if it had none.
    pub fn load(data_dir: &Path) -> Result<Option<Keys>, KeysError> {
        Keys::finish_replacement(data_dir)?;
        Keys::load_from(&data_dir.join(FOLDER))
    }

    /// The keys in a folder; `None` where there is no folder.
    pub(crate) fn load_from(folder: &Path) -> Result<Option<Keys>, KeysError> {
        if !folder.try_exists().map_err(io_error(folder))? {
            return Ok(None);
        }
        let authority = |role, name| {
            let path = folder.join(name);
            let text = fs::read_to_string(&path).map_err(io_error(&path))?;
            let authority = Authority::from_pem(role, &text);
            authority
                .map(Arc::new)
                .map_err(|error| KeysError::Damaged { path, error })
        };
        Ok(Some(Keys {
            members: authority("members", MEMBERS_FILE)?,
            api: authority("API", API_FILE)?,
        }))
    }

    /// Whether a data directory has keys.
    pub fn exist(data_dir: &Path) -> bool {
        data_dir.join(FOLDER).exists()
    }

    /// Saves them, all or nothing.
    ///
    /// # Errors
    /// If the directory has keys already, or cannot be written.
    pub fn save(&self, data_dir: &Path) -> Result<(), KeysError> {
        self.save_as(data_dir, FOLDER)
    }

    /// Saves them in a folder of this name.
    pub(crate) fn save_as(&self, data_dir: &Path, folder: &str) -> Result<(), KeysError> {
        let (folder, unfinished) = (data_dir.join(folder), data_dir.join(UNFINISHED));
        fs::create_dir_all(data_dir).map_err(io_error(data_dir))?;
        remove_folder(&unfinished)?;
        let files = [
            (MEMBERS_FILE, self.members.to_pem()),
            (API_FILE, self.api.to_pem()),
        ];
        write_folder(&unfinished, &files).map_err(io_error(&unfinished))?;
        // This fails where the folder exists and is not empty.
        if let Err(error) = fs::rename(&unfinished, &folder) {
            fs::remove_dir_all(&unfinished).map_err(io_error(&unfinished))?;
            return Err(match error.kind() {
                io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::AlreadyExists => KeysError::Exist(folder),
                _ => KeysError::Io { path: folder, error },
            });
        }
        sync(data_dir).map_err(io_error(data_dir))
    }

    /// Replaces the present keys with those in [`NEXT`]. Both are replaced or neither: the next load completes a
    /// replacement that a kill interrupted.
    pub(crate) fn replace_by_next(data_dir: &Path) -> Result<(), KeysError> {
        let next = data_dir.join(NEXT);
        let path = next.join(REPLACES_FILE);
        write_file(&path, "")
            .and_then(|()| sync(&next))
            .map_err(io_error(&path))?;
        Keys::finish_replacement(data_dir)
    }

    fn finish_replacement(data_dir: &Path) -> Result<(), KeysError> {
        let (folder, next) = (data_dir.join(FOLDER), data_dir.join(NEXT));
        if !next.join(REPLACES_FILE).exists() {
            return Ok(());
        }
        for name in [MEMBERS_FILE, API_FILE] {
            match fs::rename(next.join(name), folder.join(name)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(io_error(&folder)(error));
                }
                _ => {}
            }
        }
        sync(&folder).map_err(io_error(&folder))?;
        remove_folder(&next)
    }

    /// The key material from which this cluster's vault is derived.
    pub(crate) fn secret(&self) -> Vec<u8> {
        self.members.key_der()
    }

    /// All keys in one text, for a server that joins.
    pub fn to_text(&self) -> String {
        // All releases split the text after the first private key.
        self.members.to_pem_with_key_last() + &self.api.to_pem()
    }

    /// The keys that [`Keys::to_text`] wrote.
    ///
    /// # Errors
    /// If the text is not such a one.
    pub fn from_text(text: &str) -> Result<Keys, KeysError> {
        const END: &str = "-----END PRIVATE KEY-----";
        let incomplete = || KeysError::Invalid(CertificateError::Incomplete);
        let end = text.find(END).ok_or_else(incomplete)? + END.len();
        let (members, api) = text.split_at(end);
        let authority = |role, text: &str| {
            Authority::from_pem(role, text)
                .map(Arc::new)
                .map_err(KeysError::Invalid)
        };
        Ok(Keys {
            members: authority("members", members)?,
            api: authority("API", api.trim_start())?,
        })
    }

    /// The vault that seals and opens the secrets of this cluster.
    pub fn vault(&self) -> Vault {
        Vault::new(&self.secret())
    }

    /// The certificate of the API's authority: what a client has to trust.
    pub fn api_authority_pem(&self) -> &str {
        self.api.certificate_pem()
    }

    /// The SHA-256 hash of that certificate, in 64 hexadecimal digits.
    pub fn fingerprint(&self) -> String {
        self.api.fingerprint()
    }

    /// A certificate and its private key for a client that is to be known as `name`, a DNS name.
    ///
    /// # Errors
    /// If it is no such name.
    pub fn client_certificate(&self, name: &str, life: Duration) -> Result<String, CertificateError> {
        if DnsName::try_from(name).is_err() {
            return Err(CertificateError::Name(name.to_owned()));
        }
        let (certificate, key) =
            self.api
                .issue(&[name.to_owned()], Purpose::Client, SystemTime::now(), life)?;
        Ok(certificate.pem() + &key.serialize_pem())
    }

    /// From the next start on, this server requires access.
    ///
    /// # Errors
    /// If there are no keys, or the directory cannot be written.
    pub fn require(data_dir: &Path) -> Result<(), KeysError> {
        let folder = data_dir.join(FOLDER);
        let path = folder.join(REQUIRED_FILE);
        File::create(&path)
            .and_then(|file| file.sync_all())
            .and_then(|()| sync(&folder))
            .map_err(io_error(&path))
    }

    /// Whether this server requires access from its start on.
    ///
    /// # Errors
    /// If that cannot be found out.
    pub fn are_required(data_dir: &Path) -> Result<bool, KeysError> {
        let path = data_dir.join(FOLDER).join(REQUIRED_FILE);
        path.try_exists().map_err(io_error(&path))
    }
}

pub(crate) fn io_error(path: &Path) -> impl Fn(io::Error) -> KeysError {
    let path = path.to_owned();
    move |error| KeysError::Io {
        path: path.clone(),
        error,
    }
}

/// Removes a folder, if it is there.
pub(crate) fn remove_folder(folder: &Path) -> Result<(), KeysError> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io_error(folder)(error)),
        _ => Ok(()),
    }
}

fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Writes a folder that nobody else may look into, durably.
fn write_folder(folder: &Path, files: &[(&str, String)]) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(folder)?;
    for (name, text) in files {
        write_file(&folder.join(name), text)?;
    }
    sync(folder)
}

/// Writes a file that nobody else may read, durably.
pub(crate) fn write_file(path: &Path, text: &str) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn keys_are_made_once_for_their_owner_alone_and_return() {
        let dir = tempfile::tempdir().expect("temp dir");
        let data_dir = dir.path().join("data");
        assert!(Keys::load(&data_dir).expect("reads").is_none());
        let keys = Keys::create(&data_dir).expect("is new");
        for (path, mode) in [
            ("keys", 0o700),
            ("keys/members.pem", 0o600),
            ("keys/api.pem", 0o600),
        ] {
            let found = fs::metadata(data_dir.join(path))
                .expect("exists")
                .permissions()
                .mode();
            assert_eq!(found & 0o777, mode, "{path}");
        }
        assert!(matches!(Keys::create(&data_dir), Err(KeysError::Exist(_))));
        let loaded = Keys::load(&data_dir).expect("reads").expect("has some");
        assert_eq!(loaded.to_text(), keys.to_text());
        assert!(!data_dir.join(UNFINISHED).exists());
    }

    #[test]
    fn keys_that_cannot_be_read_are_not_taken_for_none() {
        let dir = tempfile::tempdir().expect("temp dir");
        Keys::create(dir.path()).expect("is new");
        let api = dir.path().join("keys/api.pem");
        fs::write(&api, "").expect("writes");
        assert!(matches!(Keys::load(dir.path()), Err(KeysError::Damaged { path, .. }) if path == api));
        fs::remove_file(&api).expect("deletes");
        assert!(matches!(Keys::load(dir.path()), Err(KeysError::Io { path, .. }) if path == api));
    }

    #[test]
    fn keys_travel_as_text_and_are_never_shown() {
        let dir = tempfile::tempdir().expect("temp dir");
        let keys = Keys::create(dir.path()).expect("is new");
        let received = Keys::from_text(&keys.to_text()).expect("is whole");
        assert_eq!(received.to_text(), keys.to_text());
        assert_eq!(received.fingerprint().len(), 64);
        assert!(Keys::from_text(keys.api_authority_pem()).is_err());
        assert!(!keys.api_authority_pem().contains("PRIVATE"));
        assert!(!format!("{keys:?}").contains("PRIVATE"));
        let nobody = keys.client_certificate("two words", Duration::from_secs(60));
        assert!(matches!(nobody, Err(CertificateError::Name(_))));
    }

    #[test]
    fn renewed_keys_keep_both_cross_certificates_as_text() {
        let keys = Keys::new()
            .and_then(|keys| keys.successor(INVENTORY_FEATURE_LEVEL))
            .expect("are made");
        let received = Keys::from_text(&keys.to_text()).expect("is whole");
        assert_eq!(received.members.to_pem(), keys.members.to_pem());
        assert_eq!(received.api.to_pem(), keys.api.to_pem());
    }

    #[test]
    fn a_server_requires_access_once_it_is_told_to() {
        let dir = tempfile::tempdir().expect("temp dir");
        assert!(
            Keys::require(dir.path()).is_err(),
            "without keys nobody could come in"
        );
        Keys::create(dir.path()).expect("is new");
        assert!(!Keys::are_required(dir.path()).expect("reads"));
        Keys::require(dir.path()).expect("writes");
        assert!(Keys::are_required(dir.path()).expect("reads"));
    }
}
