//! The certificates in the log, as TLS presents them.
//!
//! A certificate is opened when a client first asks for one of its hosts, and kept until any certificate changes. So neither a
//! handshake nor a change costs more where there are thousands.

use crate::certificates::{Authority, LIFE, Purpose};
use crate::chain::{NoPair, pair};
use crate::chain_check::{self, ChainError, CheckedChain};
use crate::leaf::Leaf;
use crate::site_keys::SiteKeys;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onward_formats::pem::{self, NotInFile};
use onward_node::{Freshness, Live};
use onward_statemachine::certificates::{self, Challenge, Issued, Pair};
use onward_statemachine::{Millis, Revision};
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;
use webpki::EndEntityCert;

/// The protocol by which an authority asks for the answer to TLS-ALPN-01 (RFC 8737).
pub const ACME_TLS: &[u8] = b"acme-tls/1";
/// The most hosts that are kept: under a wildcard, clients can make up any number.
const CACHED_MAX: usize = 20_000;
/// The maximum number of certificates in one file.
const FILE_CERTIFICATES_MAX: usize = 64;

/// Why files are no certificate for HTTPS.
#[derive(Debug, thiserror::Error)]
pub enum NotACertificate {
    #[error("certificate: {0}")]
    Chain(NotInFile),
    #[error("key: {0}")]
    Key(NotInFile),
    #[error("certificate: {0}")]
    Pair(#[from] NoPair),
    #[error("certificate: no DNS names found; request a certificate with a DNS name in `subjectAltName`")]
    Nameless,
    #[error("certificate: {0}")]
    Invalid(#[from] ChainError),
    #[error(
        "certificate: the file contains {0} certificates (maximum {FILE_CERTIFICATES_MAX}); include only the server's \
         certificate and its issuers"
    )]
    TooMany(usize),
    #[error("{0}")]
    NotSealed(String),
}

/// A checked certificate in the form that the log stores.
pub struct SealedCertificate {
    pub issued: Issued,
    pub pair: Pair,
    /// Problems that may affect some clients.
    pub warnings: Vec<String>,
}

/// The certificates of the site on one server.
pub struct SiteCertificates {
    keys: SiteKeys,
    ca_domains: Live<Vec<String>>,
    cache: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    changed: Revision,
    /// By host, each with the time until which it is the one.
    stored: HashMap<String, (Arc<CertifiedKey>, Millis)>,
    own: HashMap<String, (Arc<CertifiedKey>, Millis, Arc<Authority>)>,
}

impl SiteCertificates {
    pub fn new(keys: SiteKeys) -> Arc<Self> {
        Arc::new(SiteCertificates {
            keys,
            ca_domains: Live::default(),
            cache: Mutex::default(),
        })
    }

    pub fn keys(&self) -> &SiteKeys {
        &self.keys
    }

    /// The domains for which the cluster's CA may sign; any domain while the list is empty.
    pub fn ca_domains(&self) -> Live<Vec<String>> {
        self.ca_domains.clone()
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Millis {
        self.keys.context().proposer.now()
    }

    /// Reads a chain and its key as people have them, and seals the key. `directory` is that of the authority, for ACME.
    ///
    /// # Errors
    /// If they are of no use for HTTPS.
    pub async fn seal(
        &self,
        chain: &[u8],
        key: &[u8],
        directory: Option<String>,
    ) -> Result<SealedCertificate, NotACertificate> {
        let (chain, key, now) = (chain.to_vec(), key.to_vec(), self.now());
        let (chain, key) = tokio::task::spawn_blocking(move || read_files(&chain, &key, now))
            .await
            .map_err(|error| NotACertificate::NotSealed(error.to_string()))??;
        let leaf = EndEntityCert::try_from(&chain.certificates[0]).map_err(NoPair::Certificate)?;
        let hosts = Vec::from_iter(leaf.valid_dns_names().map(str::to_ascii_lowercase));
        if hosts.is_empty() {
            return Err(NotACertificate::Nameless);
        }
        let sealed_key = self
            .keys
            .seal(key.secret_der())
            .await
            .map_err(NotACertificate::NotSealed)?;
        Ok(SealedCertificate {
            issued: Issued {
                hosts,
                begins: chain.begins,
                ends: chain.ends,
                directory,
            },
            pair: Pair {
                chain: chain.certificates.iter().map(as_pem).collect(),
                sealed_key,
            },
            warnings: chain.warnings,
        })
    }

    /// The certificate in the log that is best for a host.
    fn stored(&self, host: &str) -> Option<Arc<CertifiedKey>> {
        let (reader, now) = (&self.keys.context().reader, self.now());
        let changed = reader.read(certificates::issuers).changed;
        let mut cache = self.cache();
        if cache.changed < changed || cache.stored.len() >= CACHED_MAX {
            (cache.changed, cache.stored) = (changed, HashMap::new());
        }
        if let Some((certificate, _)) = cache.stored.get(host).filter(|(_, until)| now < *until) {
            return Some(certificate.clone());
        }
        drop(cache);
        let (leaf, until) = self.stored_leaf(host)?;
        let certificate = Arc::new(leaf.certified().ok()?);
        let mut cache = self.cache();
        if cache.changed == changed {
            cache.stored.insert(host.to_owned(), (certificate.clone(), until));
        }
        Some(certificate)
    }

    /// The same without the cache, and until when it is the best.
    fn stored_leaf(&self, host: &str) -> Option<(Leaf, Millis)> {
        let (reader, now) = (&self.keys.context().reader, self.now());
        let (pair, until) = reader.read(|view| {
            let Some((name, issued)) = certificates::best_for(view, host, now)? else {
                return Ok(None);
            };
            let successor = certificates::next_valid_from(view, host, now)?;
            let until = successor.map_or(issued.ends, |begins| begins.min(issued.ends));
            Ok(certificates::pair(view, &name)?.map(|pair| (pair, until)))
        })?;
        let chain = pem::certificates(pair.chain.as_bytes()).ok()?;
        let leaf = Leaf {
            chain: chain.iter().map(|certificate| certificate.to_vec()).collect(),
            key: self.keys.open(&pair.sealed_key)?.bytes,
        };
        Some((leaf, until))
    }

    /// The certificate for a host: one in the log, or else one of the cluster's authority. That signs only for hosts which
    /// `is_served` knows and [`Self::ca_domains`] allows, and for `localhost` in the place of all others.
    pub async fn for_host(&self, host: &str, is_served: impl FnOnce() -> bool) -> Option<Arc<CertifiedKey>> {
        if let Some(certificate) = self.stored(host) {
            return Some(certificate);
        }
        let authority = self.keys.authority().await;
        let authority = authority
            .inspect_err(|error| {
                tracing::warn!(
                    error,
                    "cannot issue an HTTPS certificate: the ingress CA is unavailable"
                );
            })
            .ok()?;
        // The key that opens it may have come just now.
        if let Some(certificate) = self.stored(host) {
            return Some(certificate);
        }
        let may_sign = certificates::domains_allow(&self.ca_domains.get(), host) && is_served();
        let host = if may_sign { host } else { "localhost" };
        let now = self.now();
        if let Some((certificate, until, by)) = self.cache().own.get(host)
            && now < *until
            && Arc::ptr_eq(by, &authority)
        {
            return Some(certificate.clone());
        }
        let certificate = Arc::new(
            authority
                .certify(&[host.to_owned()], Purpose::Server, SystemTime::now(), LIFE)
                .ok()?,
        );
        let (mut cache, until) = (self.cache(), Millis(now.0 + LIFE.as_millis() as u64 / 2));
        if cache.own.len() >= CACHED_MAX {
            cache.own.clear();
        }
        cache
            .own
            .insert(host.to_owned(), (certificate.clone(), until, authority));
        Some(certificate)
    }

    /// The challenge that an authority has for a host. It may come here before this node has applied it.
    pub async fn challenge(&self, host: &str) -> Option<Challenge> {
        let reader = &self.keys.context().reader;
        // Without a leader, what this node has is the best there is.
        let _ = reader.barrier(Freshness::Linearizable).await;
        reader.read(|view| certificates::get(view, host))?.challenge
    }

    /// The certificate for a host together with its private key, for an agent's ingress. Unlike [`Self::for_host`], this has no
    /// fallback, because the API also presents `localhost`.
    pub async fn export(&self, host: &str, may_sign: bool) -> Option<Leaf> {
        if let Some((leaf, _)) = self.stored_leaf(host) {
            return Some(leaf);
        }
        if !may_sign || !certificates::domains_allow(&self.ca_domains.get(), host) {
            return None;
        }
        let authority = self.keys.authority().await.ok()?;
        authority
            .leaf(&[host.to_owned()], Purpose::Server, SystemTime::now(), LIFE)
            .ok()
    }

    /// As `config`, but clients that ask for one of `names` get the certificate that the log has for it.
    pub fn before(self: &Arc<Self>, config: &ServerConfig, names: Live<Vec<String>>) -> Arc<ServerConfig> {
        let mut config = config.clone();
        config.cert_resolver = Arc::new(StoredFirst {
            certificates: self.clone(),
            names,
            other: config.cert_resolver,
        });
        Arc::new(config)
    }
}

/// The certificate that answers TLS-ALPN-01 for a host.
pub fn challenge_certificate(host: &str, challenge: &Challenge) -> Option<Arc<CertifiedKey>> {
    let key = KeyPair::generate().ok()?;
    let mut params = CertificateParams::new([host.to_owned()]).ok()?;
    params.custom_extensions = vec![CustomExtension::new_acme_identifier(&Sha256::digest(
        &challenge.answer,
    ))];
    let leaf = Leaf {
        chain: vec![params.self_signed(&key).ok()?.der().to_vec()],
        key: key.serialize_der(),
    };
    leaf.certified().ok().map(Arc::new)
}

/// Parses and checks the files. Blocks, because it may read the system's root certificates.
fn read_files(
    chain: &[u8],
    key: &[u8],
    now: Millis,
) -> Result<(CheckedChain, PrivateKeyDer<'static>), NotACertificate> {
    let chain = pem::certificates(chain).map_err(NotACertificate::Chain)?;
    if chain.len() > FILE_CERTIFICATES_MAX {
        return Err(NotACertificate::TooMany(chain.len()));
    }
    let key = pem::private_key(key).map_err(NotACertificate::Key)?;
    let chain = pair(chain, key.clone_key())?.cert;
    let system_roots = || rustls_native_certs::load_native_certs().certs;
    Ok((
        chain_check::check(&chain[0], &chain[1..], system_roots, now)?,
        key,
    ))
}

fn as_pem(certificate: &CertificateDer<'_>) -> String {
    let lines = certificate.chunks(48).map(|line| STANDARD.encode(line) + "\n");
    format!(
        "-----BEGIN CERTIFICATE-----\n{}-----END CERTIFICATE-----\n",
        String::from_iter(lines)
    )
}

/// As `config`, with this certificate.
pub fn presenting(config: &ServerConfig, certificate: Arc<CertifiedKey>) -> ServerConfig {
    let mut config = config.clone();
    config.cert_resolver = Arc::new(rustls::sign::SingleCertAndKey::from(certificate));
    config
}

struct StoredFirst {
    certificates: Arc<SiteCertificates>,
    names: Live<Vec<String>>,
    other: Arc<dyn ResolvesServerCert>,
}

impl fmt::Debug for StoredFirst {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.other.fmt(f)
    }
}

impl ResolvesServerCert for StoredFirst {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = hello
            .server_name()
            .filter(|name| self.names.get().iter().any(|it| it == name));
        name.and_then(|name| self.certificates.stored(name))
            .or_else(|| self.other.resolve(hello))
    }
}
