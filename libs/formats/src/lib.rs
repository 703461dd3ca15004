//! File formats shared by the server and the client: backups, `.env` files and PEM files. This crate performs no I/O.

pub mod backup;
pub mod dotenv;
pub mod pem;
