//! Diagnoses a certificate that is not valid now: a wrong clock on either side, or the certificate itself.

use super::tls::use_ring;
use crate::spelling;
use chrono::{DateTime, TimeDelta, Utc};
use http::header;
use reqwest::Url;
use rustls::CertificateError;
use rustls::pki_types::UnixTime;
use std::time::Duration;

/// How long a server may take to say what time it is.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Why the certificate of a server is not valid at this time, and what to do about it; `None` where something else is wrong.
pub(super) async fn explain(server: &Url, error: &rustls::Error) -> Option<String> {
    let (limit, says) = match error {
        rustls::Error::InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. }) => {
            (moment(*not_before)?, "is not valid before")
        }
        rustls::Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }) => {
            (moment(*not_after)?, "expired on")
        }
        _ => return None,
    };
    let (here, there) = (Utc::now(), time_of(server).await);
    let says = format!("the server's certificate {says} {}", limit.format("%F"));
    Some(match there {
        // The certificate is valid by the server's clock.
        Some(there) if (there < limit) != (here < limit) => {
            let server = server.as_str().trim_end_matches('/');
            format!(
                "{} the clock of {server}; synchronize the local clock, for example with NTP",
                off(there - here)
            )
        }
        Some(_) => format!(
            "{says}, and the server's own clock confirms that it is invalid; renew the certificate on the \
             server"
        ),
        None => format!(
            "{says}, but the local time is {}; correct the local clock (for example with NTP) or renew the \
             certificate",
            here.format("%F %T UTC")
        ),
    })
}

/// Describes the offset of this machine's clock from one that is `ahead` of it.
fn off(ahead: TimeDelta) -> String {
    let by = spelling::duration(ahead.num_milliseconds().unsigned_abs());
    let way = match ahead > TimeDelta::zero() {
        true => "behind",
        false => "ahead of",
    };
    format!("the local clock is {by} {way}")
}

fn moment(time: UnixTime) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(time.as_secs().try_into().ok()?, 0)
}

/// The server's time. A TLS port reports it even when it refuses a plain request. The answer is not authenticated, so
/// only a message may depend on it.
async fn time_of(server: &Url) -> Option<DateTime<Utc>> {
    let (host, port) = (server.host()?, server.port_or_known_default()?);
    use_ring();
    let client = reqwest::Client::builder()
        .tls_certs_only([])
        .redirect(reqwest::redirect::Policy::none())
        .no_proxy()
        .timeout(TIMEOUT)
        .build();
    let answer = client
        .ok()?
        .get(format!("http://{host}:{port}/healthz"))
        .send()
        .await
        .ok()?;
    let date = answer.headers().get(header::DATE)?.to_str().ok()?;
    Some(DateTime::parse_from_rfc2822(date).ok()?.to_utc())
}
