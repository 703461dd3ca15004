//! The rule for ports that servers share.

use std::io;
use std::net::SocketAddr;

/// Whether a bind failed because another program has the default address. Nobody chose that address, so the node starts
/// without the server.
pub fn is_default_taken(error: &io::Error, listen: SocketAddr, default: SocketAddr) -> bool {
    error.kind() == io::ErrorKind::AddrInUse && listen == default
}
