//! How a node stops that cannot go on.
//!
//! After a failed write or fsync the state of the page cache is unknown, and a replica that could not apply an entry
//! must not serve. Neither can be repaired at run time, so the process stops at once. A restart recovers from what is
//! durable; if that is not enough, the durable watermark keeps the node from voting.

use std::fmt::Display;

/// Logs and aborts the process; a simulated one ends alone.
pub(crate) fn die(what: &'static str, error: impl Display) -> ! {
    let hint = hint(&error);
    tracing::error!(what, error = %error, "stopping this node because of a fatal error{hint}");
    #[cfg(feature = "simulation")]
    super::runtime::end_process(what, &error);
    std::process::abort()
}

/// The exit code (`EX_DATAERR`) of a node whose state differed from the majority's, or whose directory is an old copy.
/// Such a node does not start again.
pub const DIVERGED_EXIT_CODE: u8 = 65;

/// Logs, and ends the process of a node that must not start again; a simulated one ends alone.
pub(crate) fn leave(what: &str, advice: &str) -> ! {
    tracing::error!(what, "this node is shutting down permanently. {advice}");
    #[cfg(feature = "simulation")]
    super::runtime::end_process("left", &what);
    // Skips static destructors, which would crash threads that still use the database.
    signal_hook::low_level::exit(DIVERGED_EXIT_CODE.into())
}

/// A hint to append to the message of a disk error; empty if none is known.
///
/// Recognised by the texts of the operating system and of RocksDB, since RocksDB's interface passes on nothing else.
pub(crate) fn hint(error: &impl Display) -> &'static str {
    let error = error.to_string();
    if super::full_disk::is_cause_of(&error) {
        "; the disk is full. Free up space or enlarge the disk, then restart the server. Acknowledged \
         writes are safe"
    } else if error.contains("Input/output error") {
        "; the disk reported an I/O error. Check the kernel log and the disk, then restart the server. If \
         the error recurs, replace this node"
    } else if error.contains("Corruption") || error.contains("checksum") {
        "; a data file is corrupt. Replace this node; the other members have the same data"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[test]
    fn errors_of_the_disk_say_what_to_do() {
        // By the numbers of Linux: ENOSPC, EIO.
        assert!(hint(&io::Error::from_raw_os_error(28)).contains("full"));
        assert!(hint(&io::Error::from_raw_os_error(5)).contains("I/O error"));
        assert!(hint(&"Corruption: block checksum mismatch").contains("corrupt"));
        assert_eq!(hint(&"its thread panicked"), "");
    }
}
