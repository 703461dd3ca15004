//! File formats that both the server and the client read. Nothing here does I/O.

pub mod backup;
pub mod pem;
