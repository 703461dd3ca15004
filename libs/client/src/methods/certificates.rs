//! Certificates for HTTPS, for clients.

use crate::endpoints::{
    CERTIFICATE_LIST, CERTIFICATE_PUT, CERTIFICATE_REMOVE, CERTIFICATE_RENEW, INGRESS_AUTHORITY,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::certificates::{Authority, Certificate, GivenCertificate, Upload};

/// Certificates for HTTPS.
impl Client {
    /// Lists certificates, and the orders that have failed.
    pub async fn certificate_list(&self, page: Paging) -> List<Certificate> {
        self.read(CERTIFICATE_LIST.call().page(page)).await
    }

    /// Gives a certificate.
    pub async fn certificate_put(&self, name: &str, given: &GivenCertificate) -> Done {
        self.call(CERTIFICATE_PUT.with(&[&name])?.json(given)).await
    }

    /// As [`Client::certificate_put`], and returns the server's warnings.
    pub async fn certificate_upload(&self, name: &str, given: &GivenCertificate) -> Answer<Upload> {
        self.call(CERTIFICATE_PUT.with(&[&name])?.json(given)).await
    }

    /// Deletes a certificate.
    pub async fn certificate_remove(&self, name: &str) -> Done {
        self.call(CERTIFICATE_REMOVE.with(&[&name])?).await
    }

    /// Has a certificate ordered now.
    pub async fn certificate_renew(&self, name: &str) -> Done {
        self.call(CERTIFICATE_RENEW.with(&[&name])?).await
    }

    /// Reads the authority that signs for hosts without a better certificate.
    pub async fn ingress_authority(&self) -> Answer<Authority> {
        self.call(INGRESS_AUTHORITY.call()).await
    }
}
