//! Looks up a site's file for a path, and each file's metadata: its type, its tag, and its compressed form.

use super::Site;
use super::file::{is_missing, open, open_folder};
use super::media_types;
use super::respond::Accepted;
use super::rules::{self, Rules};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::StatusCode;
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::fs::{File, Metadata};
use std::io::{self, Read, Seek, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

const INDEX: &str = "index.html";
const NOT_FOUND: &str = "404.html";
/// The folder of well-known URIs (RFC 8615), served though its name begins with a dot.
const WELL_KNOWN: &str = ".well-known";
/// The endings of files that pages of earlier releases still load.
const SCRIPTS: [&str; 6] = ["js", "mjs", "css", "wasm", "woff", "woff2"];
/// The encodings that a build may have put beside a file, the best first, each with its ending.
pub(super) const ENCODINGS: [(&str, &str); 3] = [("br", "br"), ("zstd", "zst"), ("gzip", "gz")];
/// Larger files are sent as they are.
const COMPRESSED_MAX: u64 = 4 << 20;
/// Smaller files fit into a packet or two uncompressed.
const COMPRESSED_MIN: u64 = 1 << 10;
/// The tag of a larger file is that of its build, so that nobody waits until all of it was read.
const HASHED_MAX: u64 = 32 << 20;
/// The memory limit for all compressed files of a site.
const KEPT_BYTES_MAX: usize = 16 << 20;
/// The maximum number of files of a site whose metadata is cached.
const CACHED_FILES_MAX: usize = 100_000;

pub(super) struct Content {
    root: OwnedFd,
    build: String,
    spa: bool,
    pub(super) rules: Rules,
    earlier: Vec<(Content, SystemTime)>,
    /// Cached metadata, by inode and by whether the name is that of a text. Symbolic links give one file any number of paths.
    known: Mutex<HashMap<(u64, bool), Arc<FileMetadata>>>,
    kept: Mutex<usize>,
}

/// The metadata of a file, which never changes, since the tree of a release does not.
pub(super) struct FileMetadata {
    /// The entity tag: the same on every node, and in every release that has the file unchanged.
    pub(super) tag: String,
    /// Compressed by gzip, if that is worth it.
    pub(super) gzip: Option<Bytes>,
    /// Those of [`ENCODINGS`] that lie beside it.
    pub(super) encodings: Vec<(&'static str, &'static str)>,
    /// Whether it may be text in UTF-8. Other text says itself what it is in.
    pub(super) is_utf8: bool,
}

/// What a client asks for.
pub(super) struct Question {
    /// Decoded.
    pub(super) path: String,
    pub(super) accepted: Accepted,
}

/// The result of looking up a path.
pub(super) enum PathLookup {
    File(Page, StatusCode),
    /// A folder, whose path ends with `/`.
    Folder,
    Moved(String, StatusCode),
    /// The target of the matching redirect is too long.
    TargetTooLong,
    Nothing,
}

pub(super) struct Page {
    pub(super) file: File,
    pub(super) size: u64,
    pub(super) kind: String,
    pub(super) known: Arc<FileMetadata>,
    /// What `file` is compressed by.
    pub(super) encoding: Option<&'static str>,
}

impl Content {
    pub(super) fn open(site: &Site, earlier: &[(Site, SystemTime)]) -> io::Result<Self> {
        let root = open_folder(&site.folder)?;
        let earlier = earlier.iter().filter_map(|(site, until)| {
            let files_only = Site {
                heeds_rules: false,
                ..site.clone()
            };
            Some((Content::open(&files_only, &[]).ok()?, *until))
        });
        Ok(Content {
            rules: if site.heeds_rules {
                Rules::read(&root)
            } else {
                Rules::default()
            },
            earlier: earlier.collect(),
            root,
            build: site.build.clone(),
            spa: site.spa,
            known: Mutex::default(),
            kept: Mutex::default(),
        })
    }

    pub(super) fn find(&self, question: &Question) -> io::Result<PathLookup> {
        let (path, accepted) = (&question.path, question.accepted);
        let mut found = self.file(path, accepted)?;
        let ending = Path::new(path).extension().and_then(|ending| ending.to_str());
        for (earlier, until) in self
            .earlier
            .iter()
            .filter(|_| ending.is_some_and(|ending| SCRIPTS.contains(&ending)))
        {
            if matches!(found, PathLookup::Nothing) && SystemTime::now() < *until {
                found = earlier.file(path, accepted)?;
            }
        }
        let has_file = !matches!(found, PathLookup::Nothing);
        let Ok(redirect) = self.rules.redirect(path, has_file) else {
            return Ok(PathLookup::TargetTooLong);
        };
        let (page, status) = match redirect {
            Some(it) if it.status.is_redirection() => return Ok(PathLookup::Moved(it.to, it.status)),
            Some(it) => (
                rules::decoded(it.to.split('?').next().unwrap_or_default()),
                it.status,
            ),
            None if has_file => return Ok(found),
            // A name with an ending is a missing file, unless somebody opens it as a place in the app.
            None if self.spa
                && !is_hidden(path)
                && (accepted.is_page || ending.is_none() || path.ends_with('/')) =>
            {
                (INDEX.to_owned(), StatusCode::OK)
            }
            None => (NOT_FOUND.to_owned(), StatusCode::NOT_FOUND),
        };
        for (page, status) in [
            (format!("{page}/"), status),
            (page, status),
            (NOT_FOUND.to_owned(), StatusCode::NOT_FOUND),
        ] {
            if let PathLookup::File(page, _) = self.file(&page, accepted)? {
                return Ok(PathLookup::File(page, status));
            }
        }
        Ok(PathLookup::Nothing)
    }

    /// Resolves a path to a file, the index of a folder, or the page `NAME.html`.
    fn file(&self, path: &str, accepted: Accepted) -> io::Result<PathLookup> {
        if is_hidden(path) {
            return Ok(PathLookup::Nothing);
        }
        let below: PathBuf = path.split('/').filter(|part| !part.is_empty()).collect();
        let (index, is_folder) = (below.join(INDEX), path.ends_with('/') || path.is_empty());
        let names = if is_folder {
            vec![index.clone()]
        } else {
            vec![below.clone(), index.clone(), with_ending(&below, "html")]
        };
        for name in names {
            match self.page(&name)? {
                Some(_) if name == index && !is_folder => return Ok(PathLookup::Folder),
                Some(page) => {
                    return Ok(PathLookup::File(
                        self.encoded(&name, page, accepted)?,
                        StatusCode::OK,
                    ));
                }
                None => {}
            }
        }
        Ok(PathLookup::Nothing)
    }

    /// A page as the build has compressed it, if the client takes that.
    fn encoded(&self, path: &Path, page: Page, accepted: Accepted) -> io::Result<Page> {
        let best = page
            .known
            .encodings
            .iter()
            .find(|(name, _)| accepted.allows(name))
            .copied();
        let Some((name, ending)) = best else {
            return Ok(page);
        };
        Ok(match self.page(&with_ending(path, ending))? {
            Some(encoded) => Page {
                kind: page.kind,
                encoding: Some(name),
                ..encoded
            },
            None => page,
        })
    }

    fn page(&self, path: &Path) -> io::Result<Option<Page>> {
        let file = match open(&self.root, path) {
            Ok(file) => file,
            Err(error) if is_missing(&error) => return Ok(None),
            Err(error) => return Err(error),
        };
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Ok(None);
        }
        let kind = media_types::of_file(path);
        let is_text = kind.type_() == "text"
            || matches!(kind.subtype().as_str(), "javascript" | "json" | "xml" | "wasm")
            || kind
                .suffix()
                .is_some_and(|suffix| matches!(suffix.as_str(), "json" | "xml"));
        let size = metadata.len();
        let known = self.known(path, &file, &metadata, is_text)?;
        let kind = match (kind.type_().as_str(), kind.subtype().as_str()) {
            ("text", _) if !known.is_utf8 => kind.essence_str().to_owned(),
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
            encoding: None,
        }))
    }

    fn known(
        &self,
        path: &Path,
        mut file: &File,
        metadata: &Metadata,
        is_text: bool,
    ) -> io::Result<Arc<FileMetadata>> {
        let key = (metadata.ino(), is_text);
        let size = metadata.len();
        let lock = || self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = lock().get(&key) {
            return Ok(Arc::clone(known));
        }
        let encodings = ENCODINGS
            .into_iter()
            .filter(|(_, ending)| open(&self.root, &with_ending(path, ending)).is_ok());
        let encodings = encodings.collect();
        if size > HASHED_MAX {
            let tag = format!("{}-{size:x}", self.build);
            return Ok(Arc::new(FileMetadata {
                tag,
                gzip: None,
                encodings,
                is_utf8: true,
            }));
        }
        let mut digest = Sha256::new();
        let mut compressed = (is_text && (COMPRESSED_MIN..=COMPRESSED_MAX).contains(&size))
            .then(|| GzEncoder::new(Vec::new(), Compression::default()));
        let (mut buffer, mut is_utf8) = (vec![0; 64 << 10], None);
        loop {
            let count = file.read(&mut buffer)?;
            if count == 0 {
                break;
            }
            digest.update(&buffer[..count]);
            // By its beginning, whose last character may be cut.
            is_utf8.get_or_insert_with(|| {
                !str::from_utf8(&buffer[..count]).is_err_and(|error| error.error_len().is_some())
            });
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
        let mut cache = lock();
        // Another request may have read the file meanwhile.
        if let Some(known) = cache.get(&key) {
            return Ok(Arc::clone(known));
        }
        let is_cached = cache.len() < CACHED_FILES_MAX;
        let known = Arc::new(FileMetadata {
            tag,
            encodings,
            is_utf8: is_utf8.unwrap_or(true),
            gzip: gzip
                .filter(|bytes| is_cached && (bytes.len() as u64) < size)
                .and_then(|bytes| self.keep(bytes)),
        });
        if is_cached {
            cache.insert(key, Arc::clone(&known));
        }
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

pub(super) fn is_hidden(path: &str) -> bool {
    let is_dotted = |part: &str| part.starts_with('.') && part != WELL_KNOWN;
    path.contains('\0')
        || path.split('/').any(is_dotted)
        || rules::FILES.contains(&path.trim_start_matches('/'))
        || ["onward.yaml", "onward.yml"].contains(&path.trim_start_matches('/'))
}

fn with_ending(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.extend([".", ending].map(std::ffi::OsStr::new));
    name.into()
}
