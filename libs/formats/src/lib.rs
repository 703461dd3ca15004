//! File formats shared by the server and the client: AWS keys, backups, `.env` files, PEM files and failure reasons.
//! It also chooses the cryptography for TLS. This crate performs no I/O.

pub mod aws;
pub mod backup;
pub mod chunked;
pub mod dotenv;
pub mod pem;
pub mod reason;
mod signatures;
pub mod text;
pub mod tls;

/// The text that stands for a secret in an app's variables, commands and mounted text.
pub fn secret_placeholder(key: &str) -> String {
    ["{{secret:", key, "}}"].concat()
}
