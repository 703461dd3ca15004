//! Lets writes wait for space, so that a server with a full disk keeps serving reads and traffic.
//!
//! Only a step that writes all of its bytes again may be retried. A sync alone may not: the kernel can have dropped the pages.

use std::fmt::Display;
use std::io;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(250);

static WAITS: AtomicBool = AtomicBool::new(false);

/// Sets whether this process waits for space. A process that starts or stops has nothing to serve, and should fail instead.
pub fn wait_on_full_disk(waits: bool) {
    WAITS.store(waits, Relaxed);
}

/// RocksDB's interface passes on only the text of the operating system's error.
pub(crate) fn is_cause_of(error: &impl Display) -> bool {
    let error = error.to_string();
    error.contains("No space left on device") || error.contains("Disk quota exceeded")
}

/// Repeats a step while it fails for lack of space. This blocks the thread.
pub(crate) fn retry<T>(mut step: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut has_waited = false;
    loop {
        match step() {
            Err(error) if WAITS.load(Relaxed) && is_cause_of(&error) => {
                if !has_waited {
                    tracing::error!(%error, "the disk is full; writes wait until there is space");
                }
                has_waited = true;
                std::thread::sleep(INTERVAL);
            }
            result => return result,
        }
    }
}
