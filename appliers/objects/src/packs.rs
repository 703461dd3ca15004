//! Packs storages, on the leader: finds out which revisions nobody needs, and has them taken away a few at a time.
//!
//! A revision stays if it was current at the time of the pack, or came later, or if a later one repeats it. Objects
//! that nothing referred to then, nor since, are removed, unless the storage keeps them. Commits go on meanwhile, and
//! the objects that they refer to stay as well; FileStorage would lose an object that is only referred to again after
//! the time of the pack.

use crate::blobs;
use crate::live_set::LiveSet;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{FileStore, FilesError};
use onward_statemachine::objects::{self, About, Command, Pack, Refusal, Storage, Tid};
use onward_statemachine::{
    Command as AnyCommand, Fault, Millis, Order, Outcome, Refusal as AnyRefusal, View, every,
};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long entries of the log are gathered before a pass.
const GATHER: Duration = Duration::from_millis(100);
/// How often the leader looks for blobs that nothing refers to, besides after each pack.
const BLOBS: Duration = Duration::from_secs(60);
/// How many rows are read at a time.
const PAGE: usize = 1000;
/// The shortest and the longest time between two packs of a storage that keeps its history for a time.
const EVERY_MS: (u64, u64) = (60_000, 24 * 3600 * 1000);

/// Packs storages, purges dropped ones, and releases their blobs.
pub struct Packs {
    files: Arc<dyn FileStore>,
    /// When unused blobs were last released; `None` once revisions were removed since.
    released: Option<Instant>,
}

impl Packs {
    pub fn new(files: Arc<dyn FileStore>) -> Self {
        Packs {
            files,
            released: None,
        }
    }
}

impl Applier for Packs {
    const NAME: &'static str = "packs";
    const ACTOR: &'static str = "applier:objects@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);
    const PROPOSE_DEADLINE: Duration = Duration::from_secs(60);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let dropped = pass.read(objects::dropped);
        for &storage in &dropped {
            self.released = None;
            propose(pass, Command::Purge { storage })
                .await
                .map_err(|error| format!("cannot delete the data of a dropped object storage: {error}"))?;
        }
        for (storage, about) in pass.read(all) {
            let done = match about.pack {
                Some(pack) => {
                    pass.set_state(format!("packing {}", about.name));
                    self.released = None;
                    run_pack(pass, &self.files, storage, pack).await
                }
                None => schedule(pass, storage, &about).await,
            };
            if let Err(error) = done {
                pass.failed(format_args!("storage {}: {error}", about.name));
            }
        }
        if self.released.is_none_or(|at| at.elapsed() > BLOBS) {
            self.released = Some(Instant::now());
            let reader = Arc::clone(&pass.context.reader);
            for release in tokio::task::spawn_blocking(move || blobs::releases(&*reader)).await? {
                pass.propose(release).await?;
            }
        }
        Ok(match dropped.is_empty() {
            true => Next::new("waiting until an object storage needs packing").or_after_change(GATHER),
            false => Next::new("purging dropped storages").after(Duration::ZERO),
        })
    }
}

/// Proposes a step that has to be accepted.
async fn propose(pass: &Pass, command: Command) -> Result<(), PassError> {
    match pass.propose(AnyCommand::Objects(command)).await? {
        Outcome::Accepted { .. } => Ok(()),
        Outcome::Refused { refusal, .. } => Err(refusal.into()),
    }
}

fn all(view: &dyn View) -> Result<Vec<(Storage, About)>, Fault> {
    every(|after| objects::storages(view, after, PAGE)).collect()
}

/// Begins a pack of a storage that keeps its history for a time, if it is due.
async fn schedule(pass: &Pass, storage: Storage, about: &About) -> Result<(), PassError> {
    let Some(history_ms) = about.settings.history_ms else {
        return Ok(());
    };
    let now = pass.now();
    if now.since(about.packed_at) < (history_ms / 10).clamp(EVERY_MS.0, EVERY_MS.1) {
        return Ok(());
    }
    if pass.read(|view| objects::is_importing(view, now, storage, about)) {
        return Ok(());
    }
    let until = Tid::at(Millis(now.0.saturating_sub(history_ms)));
    let oldest =
        pass.read(|view| objects::transactions(view, storage, Some(about.packed), Order::Ascending, 1));
    if oldest.items.first().is_none_or(|(tid, _)| *tid > until) {
        return Ok(());
    }
    propose(pass, Command::Pack { storage, until }).await?;
    Ok(())
}

async fn run_pack(
    pass: &Pass,
    files: &Arc<dyn FileStore>,
    storage: Storage,
    pack: Pack,
) -> Result<(), PassError> {
    let (reader, files) = (Arc::clone(&pass.context.reader), Arc::clone(files));
    let mut marked =
        tokio::task::spawn_blocking(move || LiveSet::find(reader, files, storage, pack)).await??;
    let mut after = None;
    loop {
        // Commits made meanwhile may refer to objects that were unreferenced.
        let step = tokio::task::spawn_blocking(move || {
            marked.follow()?;
            let step = marked.garbage(after);
            Ok::<_, FilesError>((marked, step))
        });
        let (removals, last);
        (marked, (removals, last)) = step.await??;
        if !removals.is_empty() {
            let sweep = AnyCommand::Objects(Command::Sweep { storage, removals });
            if let Outcome::Refused { refusal, .. } = pass.propose(sweep).await? {
                if refusal != AnyRefusal::Objects(Refusal::Taken) {
                    return Err(refusal.into());
                }
                // A transaction has voted that writes one of these objects.
                tokio::time::sleep(Duration::from_millis(10)).await;
                continue;
            }
        }
        match last {
            Some(last) => after = Some(last),
            None => break,
        }
    }
    let asked = pack.asked;
    propose(pass, Command::EndPack { storage, asked }).await?;
    Ok(())
}
