//! Releases the source archives and images that no release needs, and the backups that have expired.

use onward_node::Freshness;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_runner_builds::Builds;
use onward_servers_registry::holds::{self, Part};
use onward_statemachine::deployments::{apps, data, instances, releases, trash};
use onward_statemachine::files::{self, Digest};
use onward_statemachine::{Command, Fault, Outcome, View, teams};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

pub(crate) struct ArchiveCleanup {
    first_due: Instant,
}

impl ArchiveCleanup {
    pub(crate) fn new() -> Self {
        ArchiveCleanup {
            first_due: Instant::now() + Self::INTERVAL,
        }
    }
}

impl Applier for ArchiveCleanup {
    const NAME: &'static str = "archive cleanup";
    const ACTOR: &'static str = crate::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(600);
    const PROPOSE_DEADLINE: Duration = crate::PROPOSE_DEADLINE;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        if Instant::now() >= self.first_due {
            release(pass)
                .await
                .map_err(|error| format!("cannot remove unused source archives (will retry): {error}"))?;
        }
        Ok(Next::new("waiting"))
    }
}

async fn release(pass: &Pass) -> Result<(), PassError> {
    pass.context.reader.barrier(Freshness::Linearizable).await?;
    for holder in pass.read(unneeded) {
        pass.propose(Command::Files(files::Command::Release { holder }))
            .await?;
    }
    let holders = pass.read(|view| files::holders(view, data::HOLDERS));
    for app in BTreeSet::from_iter(holders.iter().filter_map(|holder| teams::app_of_holder(holder))) {
        release_backups(pass, &app).await?;
    }
    Ok(())
}

/// Releases the files that none of an app's backups needs.
pub(crate) async fn release_backups(pass: &Pass, app: &apps::Name) -> Result<(), PassError> {
    // The state is read again for each batch, because a backup may begin meanwhile, with the content of an expired one.
    let next = |view: &dyn View| match data::backups(view, app)?.asked {
        Some(_) => Ok(None),
        None => Ok(data::release_expired(view, app)?.pop()),
    };
    while let Some(command) = pass.read(next) {
        if let Outcome::Refused { refusal, .. } = pass.propose(command).await? {
            return Err(refusal.into());
        }
    }
    Ok(())
}

/// The holders of archives and images that no release has. An app with a rollout in progress keeps all, because it
/// may be about to need one.
fn unneeded(view: &dyn View) -> Result<Vec<String>, Fault> {
    let mut needed = BTreeSet::new();
    let mut busy = BTreeSet::new();
    for (app, _) in apps::list(view, None, usize::MAX)?.items {
        if instances::serving(view, &app)?.is_some_and(|serving| serving.rollout.is_some()) {
            busy.extend([format!("{}{app}/", apps::ARCHIVE_HOLDERS), holds::of_app(&app)]);
            continue;
        }
        for (_, release) in releases::list(view, &app, None, usize::MAX)?.items {
            let digest = release.commit.as_str().parse::<Digest>();
            needed.extend(digest.map(|digest| apps::archive_holder(&app, digest)));
            let mounted = release.spec.container.options.archives();
            needed.extend(mounted.map(|(_, digest)| apps::archive_holder(&app, *digest)));
            let build = Builds::name(&release.inputs());
            needed.extend([Part::Manifest, Part::Blobs].map(|part| holds::holder(&app, &build, part)));
        }
    }
    let mut holders = trash::unkept_holders(view, apps::ARCHIVE_HOLDERS)?;
    // In reverse, an image loses its manifest before its blobs, so it never appears complete without them.
    holders.extend(files::holders(view, holds::PREFIX)?.into_iter().rev());
    holders.retain(|holder| !needed.contains(holder) && !busy.iter().any(|app| holder.starts_with(app)));
    Ok(holders)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Bed, SERVER, spec};
    use onward_statemachine::deployments::FEATURE_LEVEL;
    use onward_statemachine::deployments::apps::{Name, Source};
    use onward_statemachine::deployments::instances::Step;
    use onward_statemachine::system;

    /// Puts a source that says `version` where the app has it.
    async fn put(bed: &Bed, version: &str) -> Digest {
        let path = bed.path("archive");
        let mut archive = tar::Builder::new(std::fs::File::create(&path).unwrap());
        for (name, text) in [("server.py", SERVER), ("version", version)] {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o644);
            archive.append_data(&mut header, name, text.as_bytes()).unwrap();
        }
        archive.finish().unwrap();
        let (digest, size) = bed.files().add(&path).await.unwrap();
        let put = files::Command::Put {
            name: "web.tar".into(),
            digest,
            size,
            expect: None,
            quota: None,
        };
        bed.propose(Command::Files(put)).await;
        digest
    }

    #[tokio::test]
    async fn archives_stay_for_as_long_as_a_release_has_them() {
        let bed = Bed::new();
        let level = system::Command::RaiseFeatureLevel { level: FEATURE_LEVEL };
        bed.propose(Command::System(level)).await;
        let node = bed.start().await;
        let mut spec = spec(&bed.repository());
        spec.source = Source::of_archive("web.tar");
        bed.declare("web", spec).await;
        let mut archives = Vec::new();
        for version in ["one", "two"] {
            archives.push(put(&bed, version).await);
            let rollout = bed.deploy("web").await;
            bed.until_step("web", rollout, Step::Done).await;
            bed.until_get(&node, "web.test", (200, version)).await;
        }
        let web = Name("web".into());
        let holders = || bed.read(|view| files::holders(view, apps::ARCHIVE_HOLDERS)).len();
        assert_eq!((holders(), bed.read(unneeded)), (2, Vec::new()));

        // The archives of a failed deploy, and of a deleted app.
        let mut left = Vec::new();
        for app in ["web", "gone"] {
            let (holder, digest) = (format!("app/{app}/{}", Digest([7; 32])), archives[0]);
            let size = bed.read(|view| files::content(view, &digest)).unwrap().size;
            let hold = files::Command::Hold {
                holder: holder.clone(),
                digest,
                size,
                quota: None,
            };
            bed.propose(Command::Files(hold)).await;
            left.push(holder);
        }
        left.sort();
        // A release's image is retained, and a failed deploy's is not.
        let (_, release) = bed.read(|view| releases::newest(view, &web)).unwrap();
        let blob = (
            archives[0],
            bed.read(|view| files::content(view, &archives[0])).unwrap().size,
        );
        for build in [&Builds::name(&release.inputs()), "failed"] {
            bed.propose(holds::publish(&web, build, blob, vec![blob], None))
                .await;
        }
        left.extend([Part::Manifest, Part::Blobs].map(|part| holds::holder(&web, "failed", part)));
        assert_eq!(bed.read(unneeded), left);

        let name = web.clone();
        bed.apps(apps::Command::Delete { name, expect: None }).await;
        bed.until("the app is forgotten", || {
            bed.read(|view| apps::get(view, &web)).is_none()
        })
        .await;
        assert_eq!(bed.read(unneeded).len(), holders() + 4);
        bed.crash(node).await;
    }
}
