//! Hashes of the passwords that people choose. Computing one takes about a tenth of a second.

use onward_statemachine::access::Password;
use ring::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use std::num::NonZeroU32;

/// OWASP's recommendation for this algorithm.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(600_000).expect("not zero");

pub fn hash_password(text: &str) -> Password {
    let mut password = Password {
        salt: rand::random(),
        iterations: ITERATIONS.get(),
        hash: [0; 32],
    };
    pbkdf2::derive(
        PBKDF2_HMAC_SHA256,
        ITERATIONS,
        &password.salt,
        text.as_bytes(),
        &mut password.hash,
    );
    password
}

/// Takes as long without a stored password, so that the time does not reveal which users exist.
pub fn is_password(stored: Option<&Password>, text: &str) -> bool {
    let Some((stored, iterations)) =
        stored.and_then(|stored| Some((stored, NonZeroU32::new(stored.iterations)?)))
    else {
        std::hint::black_box(hash_password(text));
        return false;
    };
    pbkdf2::verify(
        PBKDF2_HMAC_SHA256,
        iterations,
        &stored.salt,
        text.as_bytes(),
        &stored.hash,
    )
    .is_ok()
}
