//! The file that identifies a data directory.
//!
//! It is inside the directory, so that it is missing if the directory's volume is not mounted. The app can write there too, so
//! no link is followed and nothing in the file is trusted beyond that app.

use nix::fcntl::OFlag;
use onward_statemachine::Revision;
use onward_statemachine::deployments::data::Identity;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;
use uuid::Uuid;

pub(crate) const MARKER: &str = ".onward-id";
pub(crate) const NEW_MARKER: &str = ".onward-id.new";
const BYTES_MAX: u64 = 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    pub identity: Identity,
    /// The ID of the parent directory. A directory that someone copies to another machine gets a new identity there.
    pub store: Uuid,
    pub content: Content,
    /// Set on a directory that could not be renamed, such as a mount point.
    pub is_superseded: bool,
    /// The [claim](onward_statemachine::teams::claim) of the app's name under which the data was written, or 0 if there was
    /// none. `None` below feature level 13.
    pub claim: Option<Revision>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    Data,
    /// Only a dump, which the next replica must load.
    Dump,
    /// A replica has begun to load the dump.
    PartlyLoaded,
}

impl Content {
    fn name(self) -> &'static str {
        match self {
            Content::Data => "data",
            Content::Dump => "dump",
            Content::PartlyLoaded => "partly-loaded",
        }
    }
}

impl Marker {
    pub fn new(store: Uuid, generation: u64, content: Content) -> Self {
        let id = Uuid::new_v4();
        Marker {
            identity: Identity { id, generation },
            store,
            content,
            is_superseded: false,
            claim: None,
        }
    }

    /// `None` if the file is missing or invalid.
    pub(super) fn read(directory: &Path) -> io::Result<Option<Marker>> {
        let path = directory.join(MARKER);
        match fs::symlink_metadata(&path) {
            Ok(found) if found.is_file() => {}
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => return Ok(None),
        }
        let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
        let file = OpenOptions::new()
            .read(true)
            .custom_flags(flags.bits())
            .open(path)?;
        let mut bytes = Vec::new();
        file.take(BYTES_MAX).read_to_end(&mut bytes)?;
        Ok(Marker::parse(&String::from_utf8_lossy(&bytes)))
    }

    fn parse(text: &str) -> Option<Marker> {
        let field = |name: &str| {
            text.lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
        };
        let contents = [Content::Data, Content::Dump, Content::PartlyLoaded];
        Some(Marker {
            identity: Identity {
                id: field("id")?.parse().ok()?,
                generation: field("generation")?.parse().ok()?,
            },
            store: field("store")?.parse().ok()?,
            content: contents
                .into_iter()
                .find(|it| Some(it.name()) == field("content"))?,
            is_superseded: field("superseded")?.parse().ok()?,
            claim: field("claim").and_then(|it| it.parse().ok()).map(Revision),
        })
    }

    /// Replaces the file atomically.
    pub(super) fn write(&self, directory: &Path) -> io::Result<()> {
        let new = directory.join(NEW_MARKER);
        let _ = fs::remove_file(&new);
        let mut file = File::create_new(&new)?;
        let mut text = format!(
            "# Onward identifies this data directory by this file. Do not edit or delete it.\n\
             id={}\ngeneration={}\nstore={}\ncontent={}\nsuperseded={}\n",
            self.identity.id,
            self.identity.generation,
            self.store,
            self.content.name(),
            self.is_superseded
        );
        text.extend(self.claim.map(|claim| format!("claim={claim}\n")));
        file.write_all(text.as_bytes())?;
        // Some apps read all of their files, or change their owners.
        file.set_permissions(Permissions::from_mode(0o644))?;
        let owner = fs::metadata(directory)?;
        let _ = fchown(&file, Some(owner.uid()), Some(owner.gid()));
        file.sync_all()?;
        fs::rename(&new, directory.join(MARKER))?;
        File::open(directory)?.sync_all()
    }
}
