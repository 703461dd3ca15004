//! The part that all verifiers of certificates share: they differ in whom they trust, and not in how they check a handshake.

/// Implements the methods by which a `ClientCertVerifier` or `ServerCertVerifier` of rustls checks the signatures of a
/// handshake, with the algorithms of ring.
#[macro_export]
macro_rules! verifies_signatures {
    () => {
        $crate::verifies_signatures!(verify_tls12_signature);
        $crate::verifies_signatures!(verify_tls13_signature);

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            let provider = $crate::tls::provider();
            provider
                .signature_verification_algorithms
                .supported_schemes()
        }
    };
    ($verify:ident) => {
        fn $verify(
            &self,
            message: &[u8],
            certificate: &rustls::pki_types::CertificateDer<'_>,
            signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            let algorithms = $crate::tls::provider().signature_verification_algorithms;
            rustls::crypto::$verify(message, certificate, signature, &algorithms)
        }
    };
}
