//! The client library: every route as a method, over any number of servers. In these
//! methods, `expect` is what `If-Match` carries: the revision at which the object was last modified, 0 for "does not exist".
//!
//! A request goes to one server after another until one answers; one that is silent and does not say that it is ready is
//! not waited for. Writes carry an `Idempotency-Key` that stays the same over all tries, so that a write is done once
//! however often it is sent; when no try brought an answer and one may have arrived, the error is
//! [`Error::OutcomeUnknown`] and never a plain failure. Streams come back after a broken or silent connection where they
//! left off, at another server.
//!
//! Never retries what was refused, and never follows anything but the list of servers that it was given. A token is sent to
//! these alone, and never over a network in plain text.

pub use crate::methods::backups::Download;
pub use crate::methods::buckets::BucketExport;
pub use crate::methods::commands::{Command, CommandInput, CommandOutput, Which as WhichInstance};
pub use crate::methods::files::{Download as FileDownload, Progress};
pub use crate::methods::history::{JournalFilter, JournalRange, Topic};
pub use crate::methods::kv::KeyRange;
pub use crate::methods::logs::{LogFilter, Logs, WhichLogs};
pub use crate::methods::operations::{DataRequest, Planned, SiteRequest};
pub use crate::methods::pushes::GitAnswer;
pub use crate::methods::storages::Export;
pub use crate::secret::{hash, hash_digits, new_secret};
pub use crate::transport::{
    Client, Consistency, DEADLINE_DEFAULT, Error, Paging, Stream, Trust, Url, authority, innermost,
};
