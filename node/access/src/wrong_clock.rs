//! Members whose clocks are far apart do not accept each other's certificates. TLS would say that the certificate is wrong.

use crate::certificates::LIFE;
use onward_statemachine::Span;
use rustls::pki_types::UnixTime;
use rustls::{CertificateError, Error, OtherError};
use std::sync::Arc;
use std::time::Duration;

/// Why a certificate of the cluster is not valid at this time.
#[derive(Debug, thiserror::Error)]
#[error(
    "the local clock is at least {} {way} the other server's clock; synchronize it, for example with NTP",
    Span(.by.as_millis() as u64)
)]
struct WrongClock {
    by: Duration,
    way: &'static str,
}

/// Names the clock as the reason where a member's certificate is refused for its validity period. Each member issues
/// its own, valid equally long before and after issue, and renews it after two thirds of the latter: so the certificate
/// shows that member's time.
pub(crate) fn naming_the_clock(error: Error) -> Error {
    let between = |earlier: UnixTime, later: UnixTime| {
        Duration::from_secs(later.as_secs().saturating_sub(earlier.as_secs()))
    };
    let wrong = match error {
        Error::InvalidCertificate(CertificateError::NotValidYetContext { time, not_before }) => WrongClock {
            by: between(time, not_before) + LIFE,
            way: "behind",
        },
        Error::InvalidCertificate(CertificateError::ExpiredContext { time, not_after }) => WrongClock {
            by: between(not_after, time) + LIFE / 3,
            way: "ahead of",
        },
        other => return other,
    };
    Error::Other(OtherError(Arc::new(wrong)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificates::Purpose;
    use crate::keys::Keys;
    use crate::trust::Trust;
    use rustls::client::danger::ServerCertVerifier;
    use rustls::pki_types::ServerName;
    use std::time::SystemTime;

    #[test]
    fn a_member_whose_clock_is_years_off_is_told_so() {
        const YEAR: u64 = 365 * 24 * 60 * 60;
        let members = Keys::new().expect("are made").members;
        let trust = Trust::new(&members).expect("is an authority");
        let names = ["member.onward".to_owned()];
        let issued = members.issue(&names, Purpose::Member, SystemTime::now(), LIFE);
        let (shown, _) = issued.expect("is issued");
        let name = ServerName::try_from(names[0].as_str()).expect("is a name");
        let now = UnixTime::now().as_secs();
        for (clock, said) in [
            (now, None),
            (now - 6 * YEAR, Some("at least 6 years behind")),
            (now + 6 * YEAR, Some("at least 6 years ahead of")),
        ] {
            let clock = UnixTime::since_unix_epoch(Duration::from_secs(clock));
            let verified = trust.verify_server_cert(shown.der(), &[], &name, &[], clock);
            let error = verified.err().map(|error| error.to_string());
            let is_said = error.as_ref().zip(said).map(|(error, said)| error.contains(said));
            assert_eq!(is_said, said.map(|_| true), "{error:?}");
        }
    }
}
