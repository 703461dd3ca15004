//! Looks up a site's file for a path, and each file's metadata: its type, its tag, and its compressed form.

use super::Site;
use super::file::{open, open_folder};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use nix::errno::Errno;
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

const INDEX: &str = "index.html";
const NOT_FOUND: &str = "404.html";
/// The folder of well-known URIs (RFC 8615), served though its name begins with a dot.
const WELL_KNOWN: &str = ".well-known";
/// Larger files are sent as they are.
const COMPRESSED_MAX: u64 = 4 << 20;
/// Smaller files fit into a packet or two uncompressed.
const COMPRESSED_MIN: u64 = 1 << 10;
/// The tag of a larger file is that of its build, so that nobody waits until all of it was read.
const HASHED_MAX: u64 = 32 << 20;
/// The memory limit for all compressed files of a site.
const KEPT_BYTES_MAX: usize = 16 << 20;

pub(super) struct Content {
    root: OwnedFd,
    build: String,
    spa: bool,
    /// Cached metadata, by the path of the file.
    known: Mutex<HashMap<PathBuf, Arc<FileMetadata>>>,
    kept: Mutex<usize>,
}

/// The metadata of a file, which never changes, since the tree of a release does not.
pub(super) struct FileMetadata {
    /// The entity tag: the same on every node, and in every release that has the file unchanged.
    pub(super) tag: String,
    /// Compressed by gzip, if that is worth it.
    pub(super) gzip: Option<Bytes>,
}

/// The result of looking up a path.
pub(super) enum PathLookup {
    File(Page),
    /// A folder, whose path ends with `/`.
    Folder,
    /// No such file; with the site's page for that case, if it has one.
    Nothing(Option<Page>),
}

pub(super) struct Page {
    pub(super) file: File,
    pub(super) size: u64,
    pub(super) kind: String,
    pub(super) known: Arc<FileMetadata>,
}

impl Content {
    pub(super) fn open(site: &Site) -> io::Result<Self> {
        Ok(Content {
            root: open_folder(&site.folder)?,
            build: site.build.clone(),
            spa: site.spa,
            known: Mutex::default(),
            kept: Mutex::default(),
        })
    }

    /// Resolves a decoded path to a file, the index of a folder, or the page `NAME.html`.
    pub(super) fn find(&self, path: &str) -> io::Result<PathLookup> {
        let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
        let hidden = |part: &&str| part.starts_with('.') && *part != WELL_KNOWN;
        if path.contains('\0') || parts.iter().any(hidden) {
            return self.nothing(false);
        }
        let path_below: PathBuf = parts.iter().collect();
        let is_folder = path.ends_with('/');
        if is_folder || parts.is_empty() {
            return match self.page(&path_below.join(INDEX))? {
                Some(page) => Ok(PathLookup::File(page)),
                None => self.nothing(true),
            };
        }
        if let Some(page) = self.page(&path_below)? {
            return Ok(PathLookup::File(page));
        }
        if self.page(&path_below.join(INDEX))?.is_some() {
            return Ok(PathLookup::Folder);
        }
        let name = parts.last().copied().unwrap_or_default();
        let named = path_below.with_file_name(format!("{name}.html"));
        match self.page(&named)? {
            Some(page) => Ok(PathLookup::File(page)),
            // A name with an extension is a missing file, not a route within the page.
            None => self.nothing(!name.contains('.')),
        }
    }

    fn nothing(&self, place: bool) -> io::Result<PathLookup> {
        if self.spa
            && place
            && let Some(page) = self.page(Path::new(INDEX))?
        {
            return Ok(PathLookup::File(page));
        }
        Ok(PathLookup::Nothing(self.page(Path::new(NOT_FOUND))?))
    }

    fn page(&self, path: &Path) -> io::Result<Option<Page>> {
        let file = match open(&self.root, path) {
            Ok(file) => file,
            Err(error) => {
                // Not a disk error or too many open files: the path is missing, leads outside, or is closed to this
                // node.
                let missing = error.raw_os_error().map(Errno::from_raw).is_some_and(|error| {
                    matches!(
                        error,
                        Errno::ENOENT
                            | Errno::ENOTDIR
                            | Errno::ELOOP
                            | Errno::EXDEV
                            | Errno::EACCES
                            | Errno::ENAMETOOLONG
                    )
                });
                return if missing { Ok(None) } else { Err(error) };
            }
        };
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Ok(None);
        }
        let kind = mime_guess2::from_path(path).first_or_octet_stream();
        let is_text = kind.type_() == "text"
            || matches!(kind.subtype().as_str(), "javascript" | "json" | "xml" | "wasm")
            || kind
                .suffix()
                .is_some_and(|suffix| matches!(suffix.as_str(), "json" | "xml"));
        let size = metadata.len();
        let known = self.known(path, &file, size, is_text)?;
        let kind = match (kind.type_().as_str(), kind.subtype().as_str()) {
            // RFC 9239 specifies `text/javascript`.
            (_, "javascript") => "text/javascript; charset=utf-8".to_owned(),
            ("text", _) => format!("{}; charset=utf-8", kind.essence_str()),
            _ => kind.to_string(),
        };
        Ok(Some(Page {
            file,
            size,
            kind,
            known,
        }))
    }

    fn known(&self, path: &Path, mut file: &File, size: u64, is_text: bool) -> io::Result<Arc<FileMetadata>> {
        let lock = || self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = lock().get(path) {
            return Ok(Arc::clone(known));
        }
        if size > HASHED_MAX {
            let tag = format!("{}-{size:x}", self.build);
            return Ok(Arc::new(FileMetadata { tag, gzip: None }));
        }
        let mut digest = Sha256::new();
        let mut compressed = (is_text && (COMPRESSED_MIN..=COMPRESSED_MAX).contains(&size))
            .then(|| GzEncoder::new(Vec::new(), Compression::default()));
        let mut buffer = vec![0; 64 << 10];
        loop {
            let count = file.read(&mut buffer)?;
            if count == 0 {
                break;
            }
            digest.update(&buffer[..count]);
            if let Some(compressed) = &mut compressed {
                compressed.write_all(&buffer[..count])?;
            }
        }
        file.rewind()?;
        let tag = digest.finalize()[..16]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let gzip = compressed.map(GzEncoder::finish).transpose()?;
        let known = Arc::new(FileMetadata {
            tag,
            gzip: gzip
                .filter(|bytes| (bytes.len() as u64) < size)
                .and_then(|bytes| self.keep(bytes)),
        });
        lock().insert(path.to_owned(), Arc::clone(&known));
        Ok(known)
    }

    /// Caches compressed bytes, as long as there is room.
    fn keep(&self, bytes: Vec<u8>) -> Option<Bytes> {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        let all = *kept + bytes.len();
        (all <= KEPT_BYTES_MAX).then(|| {
            *kept = all;
            Bytes::from(bytes)
        })
    }
}
