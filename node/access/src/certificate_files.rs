//! An externally issued certificate, in files that are reloaded when they change.

use crate::certificates::Renewed;
use crate::chain::{NoPair, Validity, missing_issuer, pair};
use onward_formats::pem::{NotInFile, certificates, private_key};
use onward_statemachine::Span;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;
use std::{fmt, fs, io};
use webpki::EndEntityCert;

/// The interval between polls of the files. New contents are used once two polls agree, since a renewal replaces two
/// files one after the other.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// A certificate raises an alarm this long before it expires, or a sixth of its lifetime if that is less: by then half
/// of the usual renewal window has passed.
const SOON: Duration = Duration::from_secs(14 * 24 * 60 * 60);

/// Why the files of a certificate are not used.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    #[error("{}: {error}", .path.display())]
    Read { path: PathBuf, error: io::Error },
    #[error(
        "cannot read {}: permission denied for user ID {user}; check the permissions of the file and its \
         parent directories",
        .path.display()
    )]
    Closed { path: PathBuf, user: u32 },
    #[error("{}: {why}", .path.display())]
    Content { path: PathBuf, why: NotInFile },
    #[error("cannot use the certificate in {} with the private key in {}: {why}", .certificate.display(), .key.display())]
    Pair {
        certificate: PathBuf,
        key: PathBuf,
        why: NoPair,
    },
    #[error("{}: the new certificate has expired, but the previous one is still valid", .0.display())]
    Expired(PathBuf),
    #[error("{}: the new certificate is not valid yet; it will be used once it becomes valid", .0.display())]
    NotValidYet(PathBuf),
}

fn unread(path: &Path, error: io::Error) -> FilesError {
    let path = path.to_owned();
    match fs::metadata("/proc/self") {
        Ok(own) if error.kind() == io::ErrorKind::PermissionDenied => FilesError::Closed {
            path,
            user: own.uid(),
        },
        _ => FilesError::Read { path, error },
    }
}

/// The certificate chain of a server and its private key.
pub struct CertificateFiles {
    certificate: PathBuf,
    key: PathBuf,
    shown: RwLock<ServedCertificate>,
}

struct ServedCertificate {
    certified: Arc<CertifiedKey>,
    validity: Option<Validity>,
    /// The error in the files since they last changed.
    wrong: Option<String>,
}

/// The status of a certificate in files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateStatus {
    pub file: PathBuf,
    /// When the certificate expires, if known.
    pub ends: Option<UnixTime>,
    /// The remaining validity; zero once the certificate has expired.
    pub left: Option<Duration>,
    /// A problem that needs an operator's action.
    pub alarm: Option<String>,
}

/// The contents of the files, or why they cannot be read.
type FileContents = Result<(Vec<u8>, Vec<u8>), String>;

fn certified(
    (certificate, key): (&Path, &Path),
    (chain, secret): &(Vec<u8>, Vec<u8>),
) -> Result<ServedCertificate, FilesError> {
    let content = |path: &Path| {
        let path = path.to_owned();
        move |why| FilesError::Content { path, why }
    };
    let chain = certificates(chain).map_err(content(certificate))?;
    let secret = private_key(secret).map_err(content(key))?;
    let certified = pair(chain, secret).map_err(|why| FilesError::Pair {
        certificate: certificate.to_owned(),
        key: key.to_owned(),
        why,
    })?;
    Ok(ServedCertificate {
        validity: certified.cert.first().and_then(Validity::of),
        certified: Arc::new(certified),
        wrong: None,
    })
}

impl ServedCertificate {
    /// Logs the problems of a certificate that is used anyway.
    fn warn(&self, certificate: &Path) {
        let certificate = certificate.display();
        if let Some(alarm) = self.alarm(UnixTime::now()) {
            tracing::warn!(%certificate, "{alarm}");
        }
        if let Some(issuer) = missing_issuer(&self.certified.cert) {
            tracing::warn!(
                %certificate, issuer,
                "the certificate file does not include the issuer's certificate, so clients that do not \
                 trust the issuer will reject the connection; append the intermediate certificates to the \
                 file"
            );
        }
    }

    fn has_ended(&self, now: UnixTime) -> bool {
        self.validity.is_some_and(|validity| validity.ends < now)
    }

    fn is_premature(&self, now: UnixTime) -> bool {
        self.validity.is_some_and(|validity| now < validity.begins)
    }

    fn alarm(&self, now: UnixTime) -> Option<String> {
        if let Some(wrong) = &self.wrong {
            return Some(format!(
                "reload failed, so the previous certificate is still in use: {wrong}"
            ));
        }
        let Validity { begins, ends } = self.validity?;
        let seconds = |from: UnixTime, to: UnixTime| to.as_secs().saturating_sub(from.as_secs());
        let in_words = |seconds: u64| Span(seconds * 1000);
        if now < begins {
            let early = in_words(seconds(now, begins));
            return Some(format!(
                "not valid for another {early} according to this server's clock, so clients will reject it"
            ));
        }
        if ends < now {
            let late = in_words(seconds(ends, now));
            return Some(format!("expired {late} ago, so clients will reject it; renew it"));
        }
        let left = seconds(now, ends);
        let is_soon = left < SOON.as_secs().min(seconds(begins, ends) / 6);
        is_soon.then(|| format!("expires in {}; renew it", in_words(left)))
    }
}

impl CertificateFiles {
    /// Reads the files for the first time.
    ///
    /// # Errors
    /// If they cannot be read, or do not belong together.
    pub fn open(certificate: PathBuf, key: PathBuf) -> Result<Arc<Self>, FilesError> {
        let read = |path: &Path| fs::read(path).map_err(|error| unread(path, error));
        let shown = certified((&certificate, &key), &(read(&certificate)?, read(&key)?))?;
        shown.warn(&certificate);
        Ok(Arc::new(CertificateFiles {
            certificate,
            key,
            shown: RwLock::new(shown),
        }))
    }

    async fn read(&self) -> FileContents {
        let read = async |path: &Path| {
            let read = tokio::fs::read(path).await;
            read.map_err(|error| unread(path, error).to_string())
        };
        Ok((read(&self.certificate).await?, read(&self.key).await?))
    }

    fn shown(&self) -> Arc<CertifiedKey> {
        let shown = self.shown.read().unwrap_or_else(PoisonError::into_inner);
        shown.certified.clone()
    }

    /// The current status of the certificate.
    pub fn status(&self) -> CertificateStatus {
        self.status_at(UnixTime::now())
    }

    fn status_at(&self, now: UnixTime) -> CertificateStatus {
        let shown = self.shown.read().unwrap_or_else(PoisonError::into_inner);
        let ends = shown.validity.map(|validity| validity.ends);
        let left = ends.map(|ends| Duration::from_secs(ends.as_secs().saturating_sub(now.as_secs())));
        CertificateStatus {
            file: self.certificate.clone(),
            ends,
            left,
            alarm: shown.alarm(now),
        }
    }

    /// Adopts the contents of the files, if they are new and valid.
    fn take(&self, found: &FileContents) -> Result<(), String> {
        let found = found.as_ref().map_err(String::clone)?;
        let next = certified((&self.certificate, &self.key), found).map_err(|error| error.to_string())?;
        let mut shown = self.shown.write().unwrap_or_else(PoisonError::into_inner);
        let now = UnixTime::now();
        if next.has_ended(now) && !shown.has_ended(now) {
            return Err(FilesError::Expired(self.certificate.clone()).to_string());
        }
        if next.is_premature(now) && !shown.is_premature(now) && !shown.has_ended(now) {
            return Err(FilesError::NotValidYet(self.certificate.clone()).to_string());
        }
        if next.certified.cert != shown.certified.cert {
            tracing::info!(certificate = %self.certificate.display(), "reloaded certificate");
            next.warn(&self.certificate);
        }
        *shown = next;
        Ok(())
    }

    /// Polls for changes, for ever. Errors in the files are logged, and the previous certificate stays in use.
    pub async fn follow(self: Arc<Self>) {
        let (mut seen, mut taken) = (None, None);
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let found = Some(self.read().await);
            let is_settled = found == seen;
            seen = found;
            if !is_settled || seen == taken {
                continue;
            }
            if let Some(found) = &seen
                && let Err(error) = self.take(found)
            {
                let mut shown = self.shown.write().unwrap_or_else(PoisonError::into_inner);
                if shown.wrong.as_ref() != Some(&error) {
                    tracing::warn!(
                        certificate = %self.certificate.display(), key = %self.key.display(), error,
                        "cannot reload certificate; still using the previous one"
                    );
                }
                shown.wrong = Some(error);
                // The same files are tried again, because a certificate may become valid.
                taken = None;
                continue;
            }
            taken.clone_from(&seen);
        }
    }
}

impl fmt::Debug for CertificateFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CertificateFiles")
            .field("certificate", &self.certificate)
            .finish_non_exhaustive()
    }
}

/// Presents the certificate in the files to every client.
impl ResolvesServerCert for CertificateFiles {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.shown())
    }
}

/// Presents the certificate in the files to clients that ask for one of its names, and the server's own to others. A
/// client that connects to an IP address sends no name (RFC 6066, section 3): the certificate must then have one of the
/// server's addresses.
#[derive(Debug)]
pub(crate) struct FilesOrOwn {
    pub files: Arc<CertificateFiles>,
    pub own: Arc<Renewed>,
    pub addresses: Vec<ServerName<'static>>,
}

impl FilesOrOwn {
    /// The certificate in the files, if it is for this name.
    fn given(&self, name: Option<&str>) -> Option<Arc<CertifiedKey>> {
        let shown = self.files.shown();
        let certificate = EndEntityCert::try_from(shown.end_entity_cert().ok()?).ok()?;
        let is_for = |name: &ServerName<'_>| certificate.verify_is_valid_for_subject_name(name).is_ok();
        let is_right = match name {
            Some(name) => is_for(&ServerName::try_from(name).ok()?),
            None => self.addresses.iter().any(is_for),
        };
        is_right.then_some(shown)
    }
}

impl ResolvesServerCert for FilesOrOwn {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let given = self.given(hello.server_name());
        given.or_else(|| self.own.resolve(hello))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Keys;

    #[tokio::test(start_paused = true)]
    async fn files_are_read_again_and_a_bad_pair_is_left_alone() {
        let dir = tempfile::tempdir().expect("temp dir");
        let keys = Keys::create(dir.path()).expect("is new");
        let pair = |name| {
            keys.client_certificate(name, Duration::from_secs(3600))
                .expect("is issued")
        };
        let (certificate, key) = (dir.path().join("tls.crt"), dir.path().join("tls.key"));
        let [one, other] = [pair("one"), pair("other")];
        fs::write(&certificate, &one).expect("writes");
        assert!(CertificateFiles::open(certificate.clone(), key.clone()).is_err());
        fs::write(&key, &one).expect("writes");
        let files = CertificateFiles::open(certificate.clone(), key.clone()).expect("is right");
        let first = files.shown().cert.clone();
        tokio::spawn(files.clone().follow());

        fs::write(&certificate, &other).expect("writes");
        tokio::time::sleep(5 * LOOK_EVERY).await;
        assert_eq!(files.shown().cert, first, "the key does not fit");
        let alarm = files.status().alarm.expect("an alarm");
        for part in [
            "the previous certificate is still in use",
            "tls.crt",
            "tls.key",
            "private key",
        ] {
            assert!(alarm.contains(part), "`{part}` is not in: {alarm}");
        }
        fs::write(&key, &other).expect("writes");
        tokio::time::sleep(5 * LOOK_EVERY).await;
        assert_ne!(files.shown().cert, first);
        assert_eq!(files.status().alarm, None);
    }

    #[test]
    fn a_certificate_that_ends_soon_is_an_alarm_and_one_that_ended_too() {
        const DAY: u64 = 24 * 60 * 60;
        let dir = tempfile::tempdir().expect("temp dir");
        let keys = Keys::create(dir.path()).expect("is new");
        let file = dir.path().join("tls.pem");
        // It is valid for as long before this moment as after it.
        for (days, quiet, soon) in [(45, 30, 32), (180, 165, 167), (3, 1, 2)] {
            let life = Duration::from_secs(days * DAY);
            fs::write(&file, keys.client_certificate("site", life).expect("is issued")).expect("writes");
            let files = CertificateFiles::open(file.clone(), file.clone()).expect("is right");
            let after = |days: u64| {
                let now = UnixTime::now().as_secs() + days * DAY + 60;
                files.status_at(UnixTime::since_unix_epoch(Duration::from_secs(now)))
            };
            assert_eq!(after(quiet).alarm, None, "{days}");
            let alarm = after(soon).alarm.expect("an alarm");
            assert!(alarm.contains("expires in") && alarm.contains("renew"), "{alarm}");
            let (ended, alarm) = (
                after(days + 2),
                "expired 2 days ago, so clients will reject it; renew it",
            );
            assert_eq!(
                (ended.left, ended.alarm.as_deref()),
                (Some(Duration::ZERO), Some(alarm))
            );
        }
    }

    #[test]
    fn a_certificate_that_is_not_valid_yet_does_not_replace_a_valid_one() {
        let pem = |year| {
            let mut params = rcgen::CertificateParams::new(["a.test".to_owned()]).expect("a name");
            params.not_before = rcgen::date_time_ymd(year, 1, 1);
            let key = rcgen::KeyPair::generate().expect("a key");
            (params.self_signed(&key).expect("is signed").pem() + &key.serialize_pem()).into_bytes()
        };
        let dir = tempfile::tempdir().expect("temp dir");
        let file = dir.path().join("tls.pem");
        fs::write(&file, pem(2020)).expect("writes");
        let files = CertificateFiles::open(file.clone(), file).expect("is right");
        let first = files.shown().cert.clone();
        let future = pem(3000);
        let error = files.take(&Ok((future.clone(), future))).expect_err("is refused");
        assert!(error.contains("not valid yet"), "{error}");
        assert_eq!(files.shown().cert, first);
    }

    #[test]
    fn an_error_names_the_file_that_is_wrong() {
        let dir = tempfile::tempdir().expect("temp dir");
        let keys = Keys::create(dir.path()).expect("is new");
        let pair = || {
            keys.client_certificate("site", Duration::from_secs(3600))
                .expect("is issued")
        };
        let (certificate, key) = (dir.path().join("site.crt"), dir.path().join("site.key"));
        let open = |chain: &str, secret: &str| {
            fs::write(&certificate, chain).expect("writes");
            fs::write(&key, secret).expect("writes");
            let opened = CertificateFiles::open(certificate.clone(), key.clone());
            opened.err().map(|error| error.to_string()).unwrap_or_default()
        };
        let (right, other) = (pair(), pair());
        assert_eq!(open(&right, &right), "");
        let locked = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMII=\n-----END ENCRYPTED PRIVATE KEY-----\n";
        for (error, parts) in [
            (open(&right, locked), ["site.key: ", "passphrase"]),
            (open("", &right), ["site.crt: ", "empty"]),
            (
                open(&right, &other),
                ["site.crt with the private key in ", "same renewal"],
            ),
        ] {
            assert!(parts.iter().all(|part| error.contains(part)), "{error}");
        }
    }
}
