use crate::core::{Fault, Key, Millis, Revision, Table, Tables};
use crate::deployments::apps::Name;
use crate::files::Digest;
use crate::{keys, operations};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const FEATURE_LEVEL: u32 = 13;
/// The kind of add-on that is a bucket, unless the site has a hook of that name.
pub const KIND: &str = "s3";
/// The variables that have a bucket's key.
pub const KEY_ID: &str = "AWS_ACCESS_KEY_ID";
pub const SECRET_KEY: &str = "AWS_SECRET_ACCESS_KEY";
/// The region that clients assume by default. Requests may be signed for any.
pub const REGION: &str = "us-east-1";

pub const KEY_BYTES_MAX: usize = 1024;
/// The names and values of the headers that an object has.
pub const HEADER_BYTES_MAX: usize = 8 << 10;
pub const PARTS_MAX: u16 = 10_000;
/// The keys of one deletion.
pub const DELETIONS_MAX: usize = 1000;
/// The multipart uploads that a bucket can have in progress.
pub const UPLOADS_MAX: u64 = 1000;
pub const CORS_BYTES_MAX: usize = 16 << 10;
pub(super) const DAY_MS: u64 = 24 * 3_600_000;
/// How long a multipart upload lasts after its last part.
pub const UPLOAD_IDLE_MS: u64 = DAY_MS;
/// What a version counts for besides its content, so that the budget also limits the number of rows.
const ROW_BYTES: u64 = 512;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    pub created: Moment,
    /// Without any, the pages of the bucket's app may use it.
    pub cors: Vec<CorsRule>,
    pub last_restore: Option<EndedRestore>,
    /// Whether its add-on is gone for good, so that the leader deletes its objects.
    pub is_discarded: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CorsRule {
    pub id: Option<String>,
    pub origins: Vec<String>,
    pub methods: Vec<String>,
    pub headers: Vec<String>,
    pub exposed_headers: Vec<String>,
    pub max_age_s: Option<i32>,
}

/// A position in the log. Its state includes the changes at that position.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Moment {
    pub at: Millis,
    pub revision: Revision,
}

impl Key for Moment {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.at.0, self.revision.0).encode(out);
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Fault> {
        let (at, revision) = <(u64, u64)>::decode(bytes)?;
        Ok(Moment {
            at: Millis(at),
            revision: Revision(revision),
        })
    }
    fn text(&self) -> String {
        format!("{}/{}", self.at.0, self.revision)
    }
}

/// Content of the file store. An empty chunk refers to none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    pub digest: Digest,
    pub size: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    /// As S3 names it, such as `CRC32`.
    pub algorithm: String,
    /// In base64. `-N` follows if it is the checksum of the checksums of N parts.
    pub value: String,
}

/// By their names in lower case: `content-type` and its like, and `x-amz-meta-*`.
pub type Headers = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// One for each part of a multipart upload.
    pub chunks: Vec<Chunk>,
    /// Without quotes.
    pub etag: String,
    pub checksum: Option<Checksum>,
    pub headers: Headers,
    pub modified_at: Millis,
    /// The multipart upload that created it, by which a repeated completion is recognized.
    pub upload: Option<UploadId>,
}

impl Object {
    pub fn size(&self) -> u64 {
        self.chunks.iter().fold(0, |sum, it| sum.saturating_add(it.size))
    }
}

/// What a replaced object, or the absence of one, counts for in the history.
pub(super) fn history_bytes(version: Option<&Object>) -> u64 {
    ROW_BYTES + version.map_or(0, Object::size)
}

/// The revision at which a multipart upload began.
pub type UploadId = u64;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    pub headers: Headers,
    /// The algorithm of the object's checksum, and whether that is computed from the checksums of the parts.
    pub checksum: Option<(String, bool)>,
    pub began_at: Millis,
    pub active_at: Millis,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub chunk: Chunk,
    pub md5: [u8; 16],
    pub checksum: Option<Checksum>,
    pub modified_at: Millis,
}

/// The entity tag that a condition names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Match {
    Any,
    Etag(String),
}

impl Match {
    pub fn matches(&self, object: &Object) -> bool {
        match self {
            Match::Any => true,
            Match::Etag(etag) => *etag == object.etag,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    pub if_match: Option<Match>,
    pub if_none_match: Option<Match>,
}

/// The limits of a write. Its proposer works them out, because that takes a look at everything that the team owns.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// For [`Usage::stored_bytes`].
    pub bucket_bytes: Option<u64>,
    /// For all content of the file store.
    pub site_bytes: Option<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    pub objects: u64,
    pub bytes: u64,
    /// The most that `bytes` has been.
    pub peak_bytes: u64,
    pub uploads: u64,
    pub upload_bytes: u64,
    pub history_bytes: u64,
    /// The earliest state that the history can reproduce.
    pub horizon: Moment,
    /// The last key that the restore in progress has reached.
    pub restored_through: Option<String>,
}

impl Usage {
    /// What counts toward the quota of a team.
    pub fn stored_bytes(&self) -> u64 {
        self.bytes + self.upload_bytes
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// The bucket whose state this one gets.
    pub source: Name,
    pub to: Moment,
    pub began: Moment,
    /// The recovery of a database that has to succeed first.
    pub after: Option<operations::Id>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedRestore {
    pub restore: Restore,
    /// False if the recovery of the database did not succeed, so that no object has changed.
    pub is_done: bool,
}

pub(super) const BUCKETS: Table<Name, Bucket> = Table::new(keys::BUCKETS, "buckets");
pub(super) const RESTORES: Table<Name, Restore> = Table::new(keys::BUCKET_RESTORES, "bucket restores");
pub(super) const USAGE: Table<Name, Usage> = Table::new(keys::BUCKET_USAGE, "bucket usage");
pub(super) const OBJECTS: Table<(Name, String), Object> = Table::new(keys::BUCKET_KEYS, "bucket keys");
/// What each key had before its change at a moment.
pub(super) const VERSIONS: Table<(Name, String, Moment), Option<Object>> =
    Table::new(keys::BUCKET_VERSIONS, "bucket versions");
/// The same versions, in the order in which they expire.
pub(super) const TIMELINE: Table<(Name, Moment, String), ()> =
    Table::new(keys::BUCKET_TIMELINE, "bucket timeline");
pub(super) const UPLOADS: Table<(Name, String, UploadId), Upload> =
    Table::new(keys::BUCKET_UPLOADS, "bucket uploads");
pub(super) const PARTS: Table<(Name, UploadId, u16), Part> = Table::new(keys::BUCKET_PARTS, "bucket parts");

pub(crate) const TABLES: Tables = &[
    &BUCKETS, &RESTORES, &USAGE, &OBJECTS, &VERSIONS, &TIMELINE, &UPLOADS, &PARTS,
];
