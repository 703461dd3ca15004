//! Ports for tests that run side by side. A port given to a test is taken, even while nothing listens there.

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The port range for tests: neither `onward dev` nor outgoing connections use it.
const FREE_PORTS: std::ops::Range<u16> = 12_000..16_000;

/// Where this process searches for its next port.
static NEXT_PORT: LazyLock<AtomicUsize> =
    LazyLock::new(|| AtomicUsize::new(uuid::Uuid::new_v4().as_fields().1.into()));

/// A process locks the byte of each of its ports, until it ends.
static TAKEN: LazyLock<File> =
    LazyLock::new(|| File::create(concat!(env!("CARGO_TARGET_TMPDIR"), "/ports.lock")).expect("writable"));

/// Whether no other process has taken the port; then this one has.
fn take(port: u16) -> bool {
    let byte = libc::flock {
        l_type: libc::F_WRLCK as _,
        l_whence: libc::SEEK_SET as _,
        l_start: port.into(),
        l_len: 1,
        l_pid: 0,
    };
    fcntl(&*TAKEN, FcntlArg::F_SETLK(&byte)).is_ok()
}

/// Addresses of loopback that are free for TCP and UDP now, and that no running test was given.
pub fn free_ports<const N: usize>() -> [SocketAddr; N] {
    [(); N].map(|()| {
        let mut next = (0..FREE_PORTS.len()).map(|_| {
            let next = NEXT_PORT.fetch_add(1, Ordering::Relaxed) % FREE_PORTS.len();
            SocketAddr::from((Ipv4Addr::LOCALHOST, FREE_PORTS.start + next as u16))
        });
        let free = |address: &SocketAddr| {
            take(address.port()) && TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
        };
        next.find(free).expect("a port that is free for both TCP and UDP")
    })
}
