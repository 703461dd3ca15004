//! Checks a certificate chain for HTTPS as a client would.
//!
//! A fault that makes clients reject the chain is an error. A doubt that depends on the client, such as a private CA or
//! an algorithm that this server cannot verify, is a warning.

use crate::certificates::provider;
use onward_statemachine::{Millis, Span};
use rustls::pki_types::{CertificateDer, UnixTime};
use std::time::Duration;
use webpki::{EndEntityCert, KeyUsage};
use x509_parser::certificate::X509Certificate;
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Name;

/// Why clients would reject a chain.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChainError {
    #[error("the file contains a damaged certificate; download the files again")]
    Damaged,
    #[error("it expired {} ago; upload a current certificate", Span(*.ms))]
    Expired { ms: u64 },
    #[error("its extended key usage does not include `serverAuth`; request a TLS server certificate")]
    NotForServers,
    #[error(
        "its issuer `{0}` has expired or is not valid yet; get the current intermediate certificate from your CA"
    )]
    IssuerNotValid(String),
    #[error(
        "its issuer `{0}` is not a CA certificate (`basicConstraints` lacks `CA:TRUE`); have it issued by a CA"
    )]
    IssuerNotCa(String),
    #[error(
        "it was issued by `{issuer}`, but the file contains `{other}` instead; use the intermediate certificates that \
         came with this certificate"
    )]
    WrongIssuer { issuer: String, other: String },
    #[error(
        "a signature in the chain is invalid: an issuer has the right name but a different key; use the intermediate \
         certificates that came with this certificate"
    )]
    BadSignature,
    #[error("the chain violates a name constraint or path length limit; ask your CA for a valid certificate")]
    Constrained,
}

/// A chain that is fit to be presented.
#[derive(Debug)]
pub(crate) struct CheckedChain {
    /// The server's certificate, then its issuers.
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    pub(crate) begins: Millis,
    pub(crate) ends: Millis,
    pub(crate) warnings: Vec<String>,
}

#[derive(Clone)]
struct Entry<'a> {
    der: &'a CertificateDer<'static>,
    x509: X509Certificate<'a>,
}

fn millis(time: ASN1Time) -> Millis {
    Millis(u64::try_from(time.timestamp()).unwrap_or(0) * 1000)
}

/// The common name, or else the whole distinguished name.
fn display(name: &X509Name<'_>) -> String {
    let common = name.iter_common_name().find_map(|it| it.as_str().ok());
    common.map_or_else(|| name.to_string(), str::to_owned)
}

impl<'a> Entry<'a> {
    fn parse(der: &'a CertificateDer<'static>) -> Result<Self, ChainError> {
        match x509_parser::parse_x509_certificate(der) {
            Ok(([], x509)) => Ok(Entry { der, x509 }),
            _ => Err(ChainError::Damaged),
        }
    }

    fn name(&self) -> String {
        display(self.x509.subject())
    }

    fn begins(&self) -> Millis {
        millis(self.x509.validity().not_before)
    }

    fn ends(&self) -> Millis {
        millis(self.x509.validity().not_after)
    }

    fn is_valid(&self, at: Millis) -> bool {
        self.begins() <= at && at < self.ends()
    }

    /// Compares names only.
    fn is_issued_by(&self, other: &Entry<'_>) -> bool {
        self.x509.issuer().as_raw() == other.x509.subject().as_raw()
    }

    fn is_self_issued(&self) -> bool {
        self.is_issued_by(self)
    }
}

/// Checks the server's certificate against the other certificates of its file. `system_roots` is called only if the
/// file has no root certificate.
pub(crate) fn check(
    leaf: &CertificateDer<'static>,
    others: &[CertificateDer<'static>],
    system_roots: impl FnOnce() -> Vec<CertificateDer<'static>>,
    now: Millis,
) -> Result<CheckedChain, ChainError> {
    let leaf = Entry::parse(leaf)?;
    if leaf.ends() <= now {
        return Err(ChainError::Expired {
            ms: now.since(leaf.ends()),
        });
    }
    if let Ok(Some(usage)) = leaf.x509.extended_key_usage()
        && !usage.value.server_auth
        && !usage.value.any
    {
        return Err(ChainError::NotForServers);
    }
    // A certificate that is uploaded in advance is checked for the moment when it is first presented.
    let at = now.max(leaf.begins());
    let (chain, unused) = link(&leaf, others, at)?;
    let issuers = &chain[1..];
    if let Some(issuer) = issuers.iter().find(|it| !it.x509.is_ca() && !it.is_self_issued()) {
        return Err(ChainError::IssuerNotCa(issuer.name()));
    }

    let has_root = chain.iter().any(Entry::is_self_issued);
    let system_roots = if has_root { Vec::new() } else { system_roots() };
    let mut roots = Vec::from_iter(system_roots.iter().filter_map(|der| Entry::parse(der).ok()));
    roots.retain(|root| chain.iter().any(|it| it.is_issued_by(root)));

    let mut warnings = Vec::new();
    if !has_root && roots.is_empty() {
        if issuers.is_empty() {
            reject_wrong_bundle(&leaf, &unused)?;
        }
        let missing = display(issuers.last().unwrap_or(&leaf).x509.issuer());
        warnings.push(format!(
            "the issuer `{missing}` is neither in the file nor a root CA that this server trusts; unless your clients \
             trust it directly, append the missing intermediate certificate and upload the file again"
        ));
    }
    warnings.extend(verify_path(&leaf, issuers, &roots, at)?);
    for entry in &unused {
        let why = if entry.is_valid(at) {
            "is not part of the chain"
        } else {
            "has expired or is not valid yet"
        };
        warnings.push(format!("`{}` {why}, and is not sent to clients", entry.name()));
    }
    let direct_issuers = issuers.iter().filter(|it| leaf.is_issued_by(it));
    if let Some(issuer) = direct_issuers.max_by_key(|it| it.ends())
        && issuer.ends() < leaf.ends()
    {
        warnings.push(format!(
            "the issuer `{}` expires in {}, before the certificate does; upload a new chain before then",
            issuer.name(),
            Span(issuer.ends().since(now))
        ));
    }
    Ok(CheckedChain {
        certificates: chain.iter().map(|it| it.der.clone()).collect(),
        begins: leaf.begins(),
        ends: leaf.ends(),
        warnings,
    })
}

/// Splits a file into the chain, which starts with `leaf`, and the unused certificates. Cross-signed certificates stay
/// in the chain, because clients differ in the roots that they trust.
fn link<'a>(
    leaf: &Entry<'a>,
    others: &'a [CertificateDer<'static>],
    at: Millis,
) -> Result<(Vec<Entry<'a>>, Vec<Entry<'a>>), ChainError> {
    let mut unused: Vec<Entry<'a>> = Vec::new();
    for der in others {
        if der != leaf.der && unused.iter().all(|it| it.der != der) {
            unused.push(Entry::parse(der)?);
        }
    }
    let mut chain = vec![leaf.clone()];
    while let Some(next) = unused
        .iter()
        .position(|issuer| issuer.is_valid(at) && chain.iter().any(|it| it.is_issued_by(issuer)))
    {
        chain.push(unused.remove(next));
    }
    Ok((chain, unused))
}

/// Fails if the file has further certificates although none of them is a usable issuer of `leaf`.
fn reject_wrong_bundle(leaf: &Entry<'_>, unused: &[Entry<'_>]) -> Result<(), ChainError> {
    if let Some(issuer) = unused.iter().find(|it| leaf.is_issued_by(it)) {
        return Err(ChainError::IssuerNotValid(issuer.name()));
    }
    match unused.first() {
        Some(other) => Err(ChainError::WrongIssuer {
            issuer: display(leaf.x509.issuer()),
            other: other.name(),
        }),
        None => Ok(()),
    }
}

/// Verifies signatures and constraints up to a system root, or else up to the top of the chain. Returns a warning if
/// the result is inconclusive.
fn verify_path(
    leaf: &Entry<'_>,
    issuers: &[Entry<'_>],
    roots: &[Entry<'_>],
    at: Millis,
) -> Result<Option<String>, ChainError> {
    let mut anchors = Vec::from_iter(roots.iter().map(|it| it.der.clone()));
    if anchors.is_empty() {
        let is_top =
            |it: &&Entry<'_>| it.is_self_issued() || !issuers.iter().any(|other| it.is_issued_by(other));
        anchors.extend(issuers.iter().filter(is_top).map(|it| it.der.clone()));
    }
    if anchors.is_empty() {
        return Ok(None);
    }
    let anchors = Vec::from_iter(
        anchors
            .iter()
            .filter_map(|der| webpki::anchor_from_trusted_cert(der).ok()),
    );
    let intermediates = Vec::from_iter(issuers.iter().map(|it| it.der.clone()));
    let leaf = EndEntityCert::try_from(leaf.der).map_err(|_| ChainError::Damaged)?;
    let error = leaf
        .verify_for_usage(
            provider().signature_verification_algorithms.all,
            &anchors,
            &intermediates,
            UnixTime::since_unix_epoch(Duration::from_millis(at.0)),
            KeyUsage::server_auth(),
            None,
            None,
        )
        .err();
    match error {
        None => Ok(None),
        Some(webpki::Error::InvalidSignatureForPublicKey) => Err(ChainError::BadSignature),
        Some(webpki::Error::NameConstraintViolation | webpki::Error::PathLenConstraintViolated) => {
            Err(ChainError::Constrained)
        }
        Some(other) => {
            // The details of these errors are lists of raw bytes.
            let text = other.to_string();
            let kind = text.split(['(', '{']).next().unwrap_or_default().trim();
            Ok(Some(format!(
                "the chain could not be verified ({kind}), so some clients may reject it; check it with `openssl verify`"
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{
        BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer,
        KeyPair, NameConstraints, date_time_ymd,
    };

    /// In January 2030.
    const NOW: Millis = Millis(1_894_000_000_000);

    struct Party {
        der: CertificateDer<'static>,
        issuer: Issuer<'static, KeyPair>,
    }

    fn issue(name: &str, by: Option<&Party>, edit: impl FnOnce(&mut CertificateParams)) -> Party {
        let mut params = CertificateParams::default();
        if name.contains('.') {
            params = CertificateParams::new([name.to_owned()]).expect("a name");
        } else {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        }
        params.distinguished_name.push(DnType::CommonName, name);
        edit(&mut params);
        let key = KeyPair::generate().expect("a key");
        let certificate = match by {
            Some(by) => params.signed_by(&key, &by.issuer),
            None => params.self_signed(&key),
        };
        Party {
            der: certificate.expect("is signed").into(),
            issuer: Issuer::new(params, key),
        }
    }

    fn plain(name: &str, by: Option<&Party>) -> Party {
        issue(name, by, |_| {})
    }

    fn expired(params: &mut CertificateParams) {
        params.not_after = date_time_ymd(2029, 1, 1);
    }

    fn ders(parties: &[&Party]) -> Vec<CertificateDer<'static>> {
        parties.iter().map(|it| it.der.clone()).collect()
    }

    fn checked(file: &[&Party], roots: &[&Party]) -> Result<CheckedChain, ChainError> {
        check(&file[0].der, &ders(&file[1..]), || ders(roots), NOW)
    }

    #[test]
    fn a_chain_is_sorted_and_loses_duplicates_and_strays() {
        let root = plain("Root", None);
        let upper = plain("Upper", Some(&root));
        let lower = plain("Lower", Some(&upper));
        let leaf = plain("a.test", Some(&lower));
        let tidy = checked(&[&leaf, &upper, &lower, &leaf, &upper], &[&root]).expect("is valid");
        assert_eq!(tidy.certificates, ders(&[&leaf, &lower, &upper]));
        assert_eq!(tidy.warnings, [""; 0]);

        let old_root = issue("Root", None, expired);
        let stray = plain("Stray", None);
        let untidy = checked(&[&leaf, &stray, &old_root, &lower, &upper], &[&root]).expect("is valid");
        assert_eq!(untidy.certificates, tidy.certificates);
        assert!(untidy.warnings[0].contains("`Stray` is not part of the chain"));
        assert!(untidy.warnings[1].contains("`Root` has expired"));
    }

    #[test]
    fn private_and_self_signed_certificates_are_accepted() {
        let root = plain("Root", None);
        let intermediate = plain("Intermediate", Some(&root));
        let leaf = plain("a.test", Some(&intermediate));
        let warnings = |file: &[&Party]| checked(file, &[]).expect("is accepted").warnings.concat();
        assert_eq!(warnings(&[&leaf, &intermediate, &root]), "");
        assert!(warnings(&[&leaf, &intermediate]).contains("issuer `Root` is neither"));
        assert!(warnings(&[&leaf]).contains("issuer `Intermediate` is neither"));
        // `openssl req -x509` marks its certificates as CAs.
        let own = issue("a.test", None, |it| {
            it.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        });
        assert_eq!(warnings(&[&own]), "");

        let brief = issue("Brief", None, |it| it.not_after = date_time_ymd(2030, 2, 1));
        assert!(warnings(&[&plain("a.test", Some(&brief)), &brief]).contains("`Brief` expires in"));
    }

    #[test]
    fn chains_that_clients_reject_are_errors() {
        let root = plain("Root", None);
        let intermediate = plain("Intermediate", Some(&root));
        let leaf = plain("a.test", Some(&intermediate));
        let error = |file: &[&Party]| checked(file, &[&root]).expect_err("is rejected");
        let below = |issuer: &Party| error(&[&plain("a.test", Some(issuer)), issuer]);

        assert!(matches!(error(&[&leaf, &root]), ChainError::WrongIssuer { .. }));
        let namesake = plain("Intermediate", Some(&root));
        assert_eq!(error(&[&leaf, &namesake]), ChainError::BadSignature);
        let forged = plain("Forged", Some(&plain("Root", None)));
        assert_eq!(below(&forged), ChainError::BadSignature);
        assert_eq!(
            below(&issue("Old", Some(&root), expired)),
            ChainError::IssuerNotValid("Old".to_owned())
        );
        assert_eq!(
            below(&plain("b.test", Some(&root))),
            ChainError::IssuerNotCa("b.test".to_owned())
        );
        let constrained = issue("Constrained", Some(&root), |it| {
            it.name_constraints = Some(NameConstraints {
                permitted_subtrees: vec![GeneralSubtree::DnsName("other.test".to_owned())],
                excluded_subtrees: Vec::new(),
            });
        });
        assert_eq!(below(&constrained), ChainError::Constrained);

        let old = issue("a.test", Some(&root), expired);
        assert!(matches!(error(&[&old]), ChainError::Expired { .. }));
        let client = issue("a.test", Some(&root), |it| {
            it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        });
        assert_eq!(error(&[&client]), ChainError::NotForServers);
        let truncated = CertificateDer::from(intermediate.der[..100].to_vec());
        assert_eq!(
            check(&leaf.der, &[truncated], Vec::new, NOW).err(),
            Some(ChainError::Damaged)
        );
    }
}
