//! Disk space of this node and of its container runtime. The last builds of each app are retained, and fewer when space is low. A
//! release whose build was removed is rebuilt when it is needed.

use crate::Link;
use nix::sys::statvfs::statvfs;
use onward_node::CallError;
use onward_node::alarms::HostAlarm;
use onward_runner_builds::{Builds, Images};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// A disk is tight with less free than this share of it, and than so many bytes.
const TIGHT: (u64, u64) = (2, 10 << 30);
/// The same for a disk that is nearly full.
const FULL: (u64, u64) = (10, 5 << 30);

/// The free bytes of the disk that has a folder, if they are too few.
fn shortage(folder: &Path, (share, bytes): (u64, u64)) -> Option<u64> {
    let disk = statvfs(folder).ok()?;
    let [free, all] = [disk.blocks_available(), disk.blocks()].map(|blocks| blocks * disk.fragment_size());
    (free < bytes.min(all / share)).then_some(free)
}

pub(crate) struct DiskSpace {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) builds: Arc<Builds>,
    pub(crate) images: Images,
    pub(crate) directory: PathBuf,
}

impl DiskSpace {
    /// Removes trees and images, except those in use and the last builds of each app. Returns how many images remain.
    pub(crate) async fn remove_builds(&self, kept: usize) -> Result<usize, CallError> {
        let link_error = OnceLock::new();
        // Requested again before each removal, because a rollout may have started meanwhile.
        let needed = || async {
            if link_error.get().is_some() {
                return None;
            }
            match self.link.retention(kept).await {
                Ok(retention) => Some(retention.builds),
                Err(error) => {
                    link_error.get_or_init(|| error);
                    None
                }
            }
        };
        self.builds.keep_only(needed).await;
        let mut images = 0;
        if self.images.are_here() {
            images = self
                .images
                .keep_only(needed)
                .await
                .map_err(CallError::transient)?;
        }
        link_error.into_inner().map_or(Ok(images), Err)
    }

    /// If disk space is low, removes what can be rebuilt and returns how many images remain.
    pub(crate) async fn reclaim(&self) -> Result<Option<usize>, CallError> {
        let engine_is_tight = self
            .images
            .folder()
            .await
            .is_some_and(|folder| shortage(&folder, TIGHT).is_some());
        if !engine_is_tight && shortage(&self.directory, TIGHT).is_none() {
            return Ok(None);
        }

        let images = self.remove_builds(1).await?;
        if engine_is_tight && images > 0 {
            self.images.forget_cache().await;
        }
        Ok(Some(images))
    }

    /// The alarm if the container runtime's disk is still nearly full, given the result of [`Self::reclaim`].
    pub(crate) async fn alarm(&self, images: Option<usize>) -> Option<HostAlarm> {
        images.filter(|images| *images > 0)?;
        let folder = self.images.folder().await?;
        Some(HostAlarm::ImageDiskNearlyFull {
            directory: folder.display().to_string(),
            free_mib: shortage(&folder, FULL)? >> 20,
        })
    }
}
