//! File formats shared by the server and the client: backups, `.env` files, PEM files and failure reasons.
//! This crate performs no I/O.

pub mod backup;
pub mod chunked;
pub mod dotenv;
pub mod pem;
pub mod reason;
