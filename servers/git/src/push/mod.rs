//! One push to the cluster: its objects are kept, its refs move, and whoever pushed sees the deploys that follow.
//!
//! It goes on when the client leaves. The leader starts the deploys, as for any repository; only those that may refuse the push
//! are started here, before the ref moves.

mod compose;
mod transcript;

use crate::detect::{self, AppKind};
use crate::packets::{self, Band, FLUSH, Update};
use crate::progress::{self, Outcome, Sideband};
use crate::repositories::{Contents, Pack, Received, Repositories};
use crate::summary::serving_commit;
use crate::{Applied, Context};
use futures::Stream;
use onward_node::Freshness;
use onward_statemachine::deployments::apps::{self, Name, SourceId, Spec};
use onward_statemachine::deployments::instances::Step;
use onward_statemachine::deployments::pushes::{self, BRANCHES, Refs};
use onward_statemachine::deployments::{DETECTION_FEATURE_LEVEL, data, instances, releases};
use onward_statemachine::{Actor, Command, Fault, Revision, View, files, system};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use transcript::Transcript;

/// How often a client hears that the push goes on.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The most commits of one push that are inspected. The size of any other is checked when it is deployed.
const INSPECTED_MAX: usize = 32;
const MANIFEST: &str = "onward.yaml";
/// The reason that git shows beside a ref after a longer message.
const SEE_ABOVE: &str = "see above";

pub(crate) struct Push {
    context: Context,
    repositories: Arc<Repositories>,
    name: Name,
    actor: Actor,
    has_sideband: bool,
}

impl Push {
    pub(crate) fn new(
        context: Context,
        repositories: Arc<Repositories>,
        name: Name,
        actor: Actor,
        has_sideband: bool,
    ) -> Self {
        Push {
            context,
            repositories,
            name,
            actor,
            has_sideband,
        }
    }

    /// The commits that these updates will deploy, those of declared branches first.
    pub(crate) fn deployed(&self, updates: &[Update]) -> BTreeSet<SourceId> {
        let users = self.users();
        let mut refs = self.refs();
        // Deleting a branch uncovers a tag of the same name.
        for deletion in updates.iter().filter(|update| update.to.is_none()) {
            refs.remove(&deletion.reference);
        }
        let followed = updates.iter().filter(|update| {
            let mut specs = users.iter().map(|(_, row)| &row.spec);
            specs.any(|spec| pushes::follows_ref(spec, &refs, &update.reference))
        });
        let others = updates.iter().filter(|update| {
            let mut specs = users.iter().map(|(_, row)| &row.spec);
            users.is_empty() || specs.any(|spec| pushes::previewed_branch(spec, &update.reference).is_some())
        });
        let commits = followed.chain(others).filter_map(|update| update.to.clone());
        commits.take(INSPECTED_MAX).collect()
    }

    /// The app's subdirectory of the repository.
    pub(crate) fn directory(&self) -> Option<String> {
        self.read(|view| apps::get(view, &self.name))?.spec.directory
    }

    /// Runs the push in a task, and returns its output for the client. The permit is held until the push has finished.
    pub(crate) fn spawn(
        self,
        updates: Vec<Update>,
        received: Result<Received, String>,
        permit: Vec<OwnedSemaphorePermit>,
    ) -> impl Stream<Item = Vec<u8>> {
        let (sender, receiver) = mpsc::channel(64);
        let has_sideband = self.has_sideband;
        tokio::spawn(async move {
            let sideband = Sideband::new(has_sideband.then(|| sender.clone()));
            let outcomes = match self.run(&updates, received, &sideband).await {
                Ok(outcomes) => outcomes,
                Err(why) => {
                    sideband.write_line(&why).await;
                    let reason = if has_sideband { SEE_ABOVE } else { why.as_str() };
                    vec![Err(reason.to_owned()); updates.len()]
                }
            };
            let mut report = packets::report(&Vec::from_iter(updates.iter().zip(outcomes)));
            if has_sideband {
                report = [&packets::on(Band::Report, &report), FLUSH].concat();
            }
            let _ = sender.send_timeout(report, progress::READ_TIMEOUT).await;
            drop(permit);
        });
        futures::stream::unfold(receiver, move |mut receiver| async move {
            match tokio::time::timeout(KEEP_ALIVE, receiver.recv()).await {
                Ok(bytes) => Some((bytes?, receiver)),
                Err(_) => Some((
                    if has_sideband {
                        packets::packet([Band::Report as u8])
                    } else {
                        Vec::new()
                    },
                    receiver,
                )),
            }
        })
    }

    /// Returns the outcome of each update, or why the whole push is refused.
    async fn run(
        &self,
        updates: &[Update],
        received: Result<Received, String>,
        sideband: &Sideband,
    ) -> Result<Vec<Result<(), String>>, String> {
        let received = received?;
        let contents = |update: &Update| received.contents.get(update.to.as_ref()?).cloned();
        let mut outcomes = Vec::from_iter(updates.iter().map(|update| self.check(update, &received)));
        let Some(first) = outcomes.iter().position(Result::is_ok) else {
            return Ok(outcomes);
        };
        let first = &updates[first];
        self.declare(first, &contents(first).unwrap_or_default(), sideband)
            .await?;
        if let Some(pack) = received.pack.clone() {
            self.store(pack).await?;
        }
        let before = self.users();
        let mut transcript = Transcript::default();
        let mut moved = Vec::new();
        let mut since = None;
        for (update, outcome) in updates.iter().zip(&mut outcomes) {
            if outcome.is_err() {
                continue;
            }
            match self
                .update(update, contents(update), &mut transcript, sideband)
                .await
            {
                Ok(revision) => {
                    since = since.or(Some(revision));
                    moved.push(update);
                }
                Err(why) => *outcome = Err(why),
            }
        }
        if let Some(since) = since {
            self.show_deploys(&moved, since, &mut transcript, sideband).await;
            self.summarize(&moved, &before, &transcript.shown, sideband).await;
        }
        // Last, so that they follow the failure that they may explain.
        for warning in &transcript.warnings {
            sideband.write_line(warning).await;
        }
        Ok(outcomes)
    }

    /// Refuses an update that is invalid or not permitted, before anything is stored or deployed for it.
    fn check(&self, update: &Update, received: &Received) -> Result<(), String> {
        if let (Some(branch), Some(to)) = (update.reference.strip_prefix(BRANCHES), &update.to)
            && !received.commits.contains(to)
        {
            return Err(format!(
                "a branch must point to a commit; to deploy an annotated tag, push 'TAG^{{commit}}:refs/heads/{branch}'"
            ));
        }
        let permitted = self.context.session.permit(&self.move_of(update));
        permitted.map_err(|refusal| {
            format!("{refusal}; pushing requires permission to deploy every app that tracks this ref")
        })
    }

    fn move_of(&self, update: &Update) -> Command {
        let Update { reference, from, to } = update.clone();
        Command::Pushes(pushes::Command::Move {
            app: self.name.clone(),
            reference,
            from,
            to,
        })
    }

    async fn propose(&self, command: Command) -> Result<Revision, String> {
        let revision = self.context.api.propose(self.actor.clone(), command).await?;
        self.wait_until_applied(revision).await;
        Ok(revision)
    }

    async fn wait_until_applied(&self, revision: Revision) {
        // The command is committed even if this node lags behind.
        let _ = self.context.reader.barrier(Freshness::AtLeast(revision)).await;
    }

    fn read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> T {
        self.context.reader.read(read)
    }

    /// Creates the app if it is new. Until it has served, its kind follows the pushed files, so that a first push that
    /// failed can be corrected by another.
    async fn declare(&self, first: &Update, contents: &Contents, sideband: &Sideband) -> Result<(), String> {
        let app = &self.name;

        if let Some(row) = self.read(|view| apps::get(view, app)) {
            let serving = self
                .read(|view| instances::serving(view, app))
                .unwrap_or_default();
            if serving.release.is_none()
                && pushes::follows_ref(&row.spec, &self.refs(), &first.reference)
                && let Some((kind, spec)) = detect::redetect(app, &row.spec, contents)
            {
                self.propose(self.set(&spec, row.modified)).await?;
                sideband.write_line(&format!("{app}: detected {kind}")).await;
            }
            return Ok(());
        }
        let (Some(branch), Some(_)) = (first.reference.strip_prefix(BRANCHES), &first.to) else {
            return Err(format!("app `{app}` does not exist yet; push a branch first"));
        };
        let mut lines = format!("{app}: created the app, with {branch} as its production branch");
        let mut spec = if self.read(system::gate).feature_level >= DETECTION_FEATURE_LEVEL {
            detect::declaration(app, branch)
        } else {
            let kind = AppKind::of(contents).ok_or_else(|| detect::undetected(app, branch, contents))?;
            lines += &format!("\n{app}: detected {kind}");
            kind.declaration(app, branch)
        };
        if self.read(|view| data::get(view, app)).is_some() {
            lines += &format!(
                "\nwarning: {app} continues with the data of a deleted app of that name, but without its variables; \
                 see `onward app data list {app}`"
            );
        }
        spec.delivery.previews = self.read(apps::automatic_previews);
        if self
            .context
            .session
            .permit(&self.set(&spec, Revision(0)))
            .is_err()
        {
            spec.delivery.previews = None;
        }
        self.propose(self.set(&spec, Revision(0))).await?;

        sideband.write_line(&lines).await;
        Ok(())
    }

    /// Has the log refer to the pack.
    async fn store(&self, pack: Pack) -> Result<(), String> {
        let app = &self.name;
        let Pack {
            digest,
            size,
            instead_of,
        } = pack;
        let release = |pack| {
            Command::Files(files::Command::Release {
                holder: pushes::holder(app, pack),
            })
        };
        let mut commands = Vec::from_iter(
            instead_of
                .iter()
                .copied()
                .filter(|pack| *pack != digest)
                .map(release),
        );
        let quota = self.context.api.file_quota();
        commands.push(Command::Files(files::Command::Hold {
            holder: pushes::holder(app, digest),
            digest,
            size,
            quota,
        }));
        commands.push(Command::Pushes(pushes::Command::Store {
            app: app.clone(),
            digest,
            instead_of,
        }));
        // Whoever may push need not be allowed to write files.
        let actor = Actor::new("node:pushes");
        let revision = self
            .context
            .api
            .propose_as_node(actor, Command::Batch(commands))
            .await?;
        self.wait_until_applied(revision).await;
        Ok(())
    }

    fn refs(&self) -> Refs {
        self.read(|view| pushes::repository(view, &self.name)).refs
    }

    /// The apps that have this repository as their source.
    fn users(&self) -> Vec<(Name, apps::App)> {
        self.read(|view| pushes::users(view, &self.name))
    }

    /// Moves one ref, after the deploys that may refuse it.
    async fn update(
        &self,
        update: &Update,
        contents: Option<Contents>,
        transcript: &mut Transcript,
        sideband: &Sideband,
    ) -> Result<Revision, String> {
        let refs = self.refs();
        let Some(commit) = update
            .to
            .as_ref()
            .filter(|_| refs.get(&update.reference) == update.from.as_ref())
        else {
            return self.propose(self.move_of(update)).await;
        };
        let mut undo = None;
        if let Some(contents) = contents.clone() {
            transcript.review(&self.users(), &refs, &update.reference, &contents)?;
            undo = self
                .apply_manifest(&refs, &update.reference, contents, sideband)
                .await
                .map_err(|why| {
                    transcript.warnings.insert(format!("error: {MANIFEST}: {why}"));
                    SEE_ABOVE.to_owned()
                })?;
        }
        let mut has_services = false;
        let moved = async {
            if let Some((row, contents)) = self.configured_by(&refs, &update.reference).zip(contents) {
                has_services = self
                    .declare_services(&row.spec, commit, &contents, sideband)
                    .await
                    .map_err(|why| {
                        transcript.warnings.insert(format!("error: {why}"));
                        SEE_ABOVE.to_owned()
                    })?;
            }
            for (app, row) in self.users() {
                let spec = &row.spec;
                if row.running
                    && spec.delivery.push.refuse_failed
                    && pushes::follows_ref(spec, &refs, &update.reference)
                {
                    self.deploy(&app, commit, sideband).await?;
                    transcript.shown.insert(app);
                }
            }
            self.propose(self.move_of(update)).await
        };
        let moved = moved.await;
        if moved.is_err() && has_services {
            self.roll_back_services(commit, sideband).await;
        } else if let (Err(_), Some((before, applied))) = (&moved, undo)
            && !self.is_deploying_or_serving(commit)
        {
            let spec = self.read(|view| reverted(view, &self.name, before.clone()));
            let line = match self.propose(self.set(&spec, applied)).await {
                Ok(_) if spec != before => format!(
                    "{0}: reverted the changes from {MANIFEST}, except for the new volumes; to remove one, run `onward app set {0} --volume NAME-`",
                    self.name
                ),
                Ok(_) => format!("{}: reverted the changes from {MANIFEST}", self.name),
                Err(why) => format!("{}: cannot revert the changes from {MANIFEST}: {why}", self.name),
            };
            sideband.write_line(&line).await;
        }
        moved
    }

    /// Whether the app's last rollout is of this commit and has not failed.
    fn is_deploying_or_serving(&self, commit: &SourceId) -> bool {
        let last = self
            .read(|view| instances::rollouts(view, &self.name, None, 1))
            .items
            .pop();
        last.is_some_and(|(_, it)| {
            it.commit.as_ref() == Some(commit) && !matches!(it.step, Step::Failed | Step::Superseded)
        })
    }

    /// The app, if the files of this ref configure it.
    fn configured_by(&self, refs: &Refs, reference: &str) -> Option<apps::App> {
        self.read(|view| apps::get(view, &self.name)).filter(|row| {
            let spec = &row.spec;
            (spec.detect || spec.applies_manifest(&self.name))
                && spec.delivery.parent.is_none()
                && spec.source.pushed_to().as_ref() == Some(&self.name)
                && pushes::runs_ref(spec, refs, reference)
        })
    }

    /// Applies the `onward.yaml` of a commit on the app's production branch, with the pusher's permissions. Returns the earlier
    /// declaration, and the revision of the change.
    async fn apply_manifest(
        &self,
        refs: &Refs,
        reference: &str,
        contents: Contents,
        sideband: &Sideband,
    ) -> Result<Option<(Spec, Revision)>, String> {
        let row = self.configured_by(refs, reference);
        if !row.is_some_and(|row| row.spec.applies_manifest(&self.name)) {
            return Ok(None);
        }
        let files = contents.files.transpose()?.unwrap_or_default();
        let mut applied = Applied::default();
        let api = &self.context.api;
        let result = api
            .apply_manifest(self.actor.clone(), &self.name, files, &mut applied)
            .await;
        for line in &applied.messages {
            sideband.write_line(line).await;
        }
        result.map(|()| applied.undo)
    }

    fn set(&self, spec: &Spec, expect: Revision) -> Command {
        Command::Apps(apps::Command::Set {
            name: self.name.clone(),
            spec: Box::new(spec.clone()),
            expect: Some(expect),
        })
    }

    async fn deploy(&self, app: &Name, commit: &SourceId, sideband: &Sideband) -> Result<(), String> {
        let deploy = instances::Command::Deploy {
            app: app.clone(),
            reference: Some(commit.to_string()),
        };
        let queued = self.propose(Command::Instances(deploy)).await?;
        match progress::rollout(&self.context, app, queued, sideband).await {
            Some(Outcome::Serves | Outcome::Paused) => Ok(()),
            // An earlier push of this commit, whose client was interrupted, has deployed it in the meantime.
            Some(Outcome::Superseded)
                if self.read(|view| serving_commit(view, app)).as_ref() == Some(commit) =>
            {
                Ok(())
            }
            Some(Outcome::Superseded) => Err(format!(
                "this deploy was canceled, or another deploy of app `{app}` superseded it; push again"
            )),
            Some(Outcome::Failed) => Err(format!(
                "the deploy of app `{app}` failed; fix the cause and push again"
            )),
            Some(Outcome::Unknown) | None => {
                Err(format!("the deploy of app `{app}` has not finished; push again"))
            }
        }
    }
}

/// The configuration after a rejected push. It keeps the new volumes, because the app's files may have moved into them and would
/// otherwise end with its replica.
fn reverted(view: &dyn View, app: &Name, mut before: Spec) -> Result<Spec, Fault> {
    let Some(failed) = apps::get(view, app)? else {
        return Ok(before);
    };
    // An earlier rejected push may have left a wrong path, which this one has corrected.
    if let Some(replica) = instances::serving(view, app)?.unwrap_or_default().active.first()
        && let Some(release) = releases::get(view, app, replica.release)?
    {
        before.container.volumes.retain(|name, _| {
            release.spec.container.volumes.contains_key(name)
                || !failed.spec.container.volumes.contains_key(name)
        });
    }
    Ok(before.with_later_volumes(&failed.spec, |_| true))
}
