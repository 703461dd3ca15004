//! Room on the disks of this node and of its engine: the last builds of each app are kept, and fewer when it gets tight. A
//! release whose build has gone is built again when it is needed.

use super::act::Worker;
use crate::build::{Builds, NeededBuilds};
use crate::driver::container::EngineError;
use nix::sys::statvfs::statvfs;
use onward_node::Freshness;
use onward_statemachine::deployments::{apps, builds, instances, releases};
use onward_statemachine::{Fault, View};
use std::collections::BTreeSet;
use std::path::Path;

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

impl Worker {
    /// See [`Builds::adopt_logs`].
    pub(super) fn adopt_build_logs(&self) {
        let all = self.reader.read(|view| {
            let mut all = Vec::new();
            for (app, _) in apps::list(view, None, usize::MAX)?.items {
                let rows = builds::list(view, &app, None, usize::MAX)?.items;
                all.extend(rows.into_iter().map(|(_, build)| (app.clone(), build.inputs)));
            }
            Ok(all)
        });
        self.builds.adopt_logs(&all);
    }

    /// Removes trees and images, but for what runs and the last builds of each app; returns how many images stay.
    pub(super) async fn remove_builds(&self, kept: usize) -> Result<usize, EngineError> {
        let needed = || self.reader.read(|view| needed(view, kept));
        self.builds.keep_only(needed).await;
        match self.images.are_here() {
            true => self.images.keep_only(|build| needed().has(build)).await,
            false => Ok(0),
        }
    }

    /// Gives up what can be had again, where a disk is tight; returns how many images stay then.
    pub(super) async fn make_room(&self) -> Option<usize> {
        let engine_is_tight = self
            .images
            .folder()
            .await
            .is_some_and(|folder| shortage(&folder, TIGHT).is_some());
        if !engine_is_tight {
            shortage(&self.folder, TIGHT)?;
        }
        // A node that was away does not know yet what it needs.
        self.reader.barrier(Freshness::Linearizable).await.ok()?;
        let images = self.remove_builds(1).await.ok()?;
        if engine_is_tight && images > 0 {
            self.images.forget_cache().await;
        }
        Some(images)
    }

    /// Makes room, and returns the alarm for a disk of the engine that stays nearly full.
    pub(super) async fn watch_room(&self) -> Option<String> {
        self.make_room().await.filter(|images| *images > 0)?;
        let folder = self.images.folder().await?;
        Some(format!(
            "the disk of the container engine ({}) has {} MiB left, and no images of old releases: `docker system df` shows what \
             takes the room, and `docker system prune` frees some",
            folder.display(),
            shortage(&folder, FULL)? >> 20
        ))
    }
}

/// The builds of what runs or is rolled out, and the last `kept` ones of each app.
pub(crate) fn needed(view: &dyn View, kept: usize) -> Result<NeededBuilds, Fault> {
    let mut needed = NeededBuilds::default();
    for (app, _) in apps::list(view, None, usize::MAX)?.items {
        let serving = instances::serving(view, &app)?.unwrap_or_default();
        let rollout = serving
            .rollout
            .map(|number| instances::rollout(view, &app, number))
            .transpose()?
            .flatten();
        let running = serving
            .live
            .iter()
            .map(|(release, _)| *release)
            .chain(serving.release);
        let running: BTreeSet<_> = running
            .chain(rollout.as_ref().and_then(|rollout| rollout.release))
            .collect();
        let mut all = releases::list(view, &app, None, usize::MAX)?.items;
        // Those that never served come last.
        all.sort_by_key(|(number, _)| std::cmp::Reverse((serving.good.contains(number), *number)));
        let mut last = BTreeSet::new();
        for (number, release) in all {
            let inputs = release.inputs();
            if last.len() < kept {
                last.insert(Builds::name(&inputs));
            }
            if running.contains(&number) || last.contains(&Builds::name(&inputs)) {
                needed.tree(&inputs);
                release
                    .spec
                    .site
                    .iter()
                    .for_each(|site| needed.tree(&site.inputs(&inputs)));
            }
        }
        let under_way = rollout.and_then(|rollout| rollout.build);
        for (number, build) in builds::list(view, &app, None, usize::MAX)?.items {
            needed.log(&app, &build.inputs);
            if under_way == Some(number) {
                needed.tree(&build.inputs);
                needed.tree(&super::artifacts::bare(&build.inputs));
            }
        }
    }
    Ok(needed)
}
