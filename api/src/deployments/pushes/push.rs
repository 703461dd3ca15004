//! One push to the cluster: its objects are kept, its refs move, and whoever pushed sees the deploys that follow.
//!
//! It goes on when the client leaves. The leader starts the deploys, as for any repository; only those that may refuse the push
//! are started here, before the ref moves.

use super::detect::{self, AppKind};
use super::packets::{self, Band, FLUSH, Update};
use super::summary::{Summary, preview_branch};
use super::tell::{self, Outcome, Voice};
use crate::server::answer::Done;
use crate::server::app::App;
use crate::server::request::Call;
use futures::Stream;
use onward_node::{Contents, Freshness, Pack, Received};
use onward_statemachine::deployments::apps::{self, Name, SourceId, Spec};
use onward_statemachine::deployments::instances;
use onward_statemachine::deployments::pushes::{self, BRANCHES};
use onward_statemachine::{Actor, Command, Fault, Revision, View, files};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, mpsc};

/// How long the leader may take to act on a push.
const NOTICE: Duration = Duration::from_secs(20);
/// How often a client hears that the push goes on.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The most commits of one push that are inspected. The size of any other is checked when it is deployed.
const INSPECTED_MAX: usize = 32;
/// The reason that git shows beside a ref after a longer message.
const SEE_ABOVE: &str = "see above";

pub(super) struct Push {
    app: App,
    name: Name,
    actor: Actor,
    takes_bands: bool,
}

impl Push {
    pub(super) fn begin(app: App, name: Name, actor: Actor, takes_bands: bool) -> Self {
        Push {
            app,
            name,
            actor,
            takes_bands,
        }
    }

    /// The commits that these updates will deploy, those of declared branches first.
    pub(super) fn deployed(&self, updates: &[Update]) -> BTreeSet<SourceId> {
        let users = self.users();
        let followed = updates.iter().filter(|update| {
            let mut specs = users.iter().map(|(_, row)| &row.spec);
            specs.any(|spec| pushes::follows_ref(spec, &update.reference))
        });
        let others = updates.iter().filter(|update| {
            let mut specs = users.iter().map(|(_, row)| &row.spec);
            users.is_empty() || specs.any(|spec| pushes::previewed_branch(spec, &update.reference).is_some())
        });
        let commits = followed.chain(others).filter_map(|update| update.to.clone());
        commits.take(INSPECTED_MAX).collect()
    }

    /// Returns all that the client is to hear. The permit is held until the push has ended.
    pub(super) fn carry_out(
        self,
        updates: Vec<Update>,
        received: Result<Received, String>,
        permit: OwnedSemaphorePermit,
    ) -> impl Stream<Item = Vec<u8>> {
        let ((sender, said), takes_bands) = (mpsc::channel(64), self.takes_bands);
        tokio::spawn(async move {
            let voice = Voice::to(takes_bands.then(|| sender.clone()));
            let outcomes = match self.run(&updates, received, &voice).await {
                Ok(outcomes) => outcomes,
                Err(why) => {
                    voice.say(&why).await;
                    let reason = if takes_bands { SEE_ABOVE } else { why.as_str() };
                    vec![Err(reason.to_owned()); updates.len()]
                }
            };
            let mut report = packets::report(&Vec::from_iter(updates.iter().zip(outcomes)));
            if takes_bands {
                report = [&packets::on(Band::Report, &report), FLUSH].concat();
            }
            let _ = sender.send_timeout(report, tell::READ_TIMEOUT).await;
            drop(permit);
        });
        futures::stream::unfold(said, move |mut said| async move {
            match tokio::time::timeout(KEEP_ALIVE, said.recv()).await {
                Ok(bytes) => Some((bytes?, said)),
                Err(_) => Some((
                    if takes_bands {
                        packets::packet([Band::Report as u8])
                    } else {
                        Vec::new()
                    },
                    said,
                )),
            }
        })
    }

    /// Returns the outcome of each update, or why the whole push is refused.
    async fn run(
        &self,
        updates: &[Update],
        received: Result<Received, String>,
        voice: &Voice,
    ) -> Result<Vec<Result<(), String>>, String> {
        let received = received?;
        let contents = |update: &Update| received.contents.get(update.to.as_ref()?).cloned();
        let mut outcomes = Vec::from_iter(updates.iter().map(|update| self.check(update, &received)));
        let Some(first) = outcomes.iter().position(Result::is_ok) else {
            return Ok(outcomes);
        };
        let first = &updates[first];
        self.declare(first, &contents(first).unwrap_or_default(), voice)
            .await?;
        if let Some(pack) = received.pack.clone() {
            self.store(pack).await?;
        }
        let before = self.users();
        let mut progress = Progress::default();
        let mut moved = Vec::new();
        let mut since = None;
        for (update, outcome) in updates.iter().zip(&mut outcomes) {
            if outcome.is_err() {
                continue;
            }
            match self.update(update, contents(update), &mut progress, voice).await {
                Ok(revision) => {
                    since = since.or(Some(revision));
                    moved.push(update);
                }
                Err(why) => *outcome = Err(why),
            }
        }
        if let Some(since) = since {
            self.show_deploys(&moved, since, &mut progress, voice).await;
            self.summarize(&moved, &before, &progress.shown, voice).await;
        }
        // Last, so that they follow the failure that they may explain.
        for warning in &progress.warnings {
            voice.say(warning).await;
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
        let permitted = self.app.session.permit(&self.move_of(update));
        permitted.map_err(|refusal| {
            format!("{refusal}; a push requires the right to deploy every app that follows the ref")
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

    async fn propose(&self, command: Command) -> Result<Done, String> {
        let call = Call {
            command_id: None,
            actor: self.actor.clone(),
        };
        let done = self
            .app
            .propose(call, command)
            .await
            .map_err(|problem| problem.0.detail)?;
        // The outcome stands, also where this node lags.
        let _ = self
            .app
            .dependencies
            .reader
            .barrier(Freshness::AtLeast(done.revision))
            .await;
        Ok(done)
    }

    fn read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> T {
        self.app.dependencies.reader.read(read)
    }

    /// Creates the app if it is new. Until it has served, its kind follows the pushed files, so that a first push that
    /// failed can be corrected by another.
    async fn declare(&self, first: &Update, contents: &Contents, voice: &Voice) -> Result<(), String> {
        let app = &self.name;
        let set = |spec: &Spec, expect: Revision| {
            Command::Apps(apps::Command::Set {
                name: app.clone(),
                spec: Box::new(spec.clone()),
                expect: Some(expect),
            })
        };
        if let Some(row) = self.read(|view| apps::get(view, app)) {
            let serving = self
                .read(|view| instances::serving(view, app))
                .unwrap_or_default();
            if serving.release.is_none()
                && pushes::follows_ref(&row.spec, &first.reference)
                && let Some((kind, spec)) = detect::redetect(app, &row.spec, contents)
            {
                self.propose(set(&spec, row.modified)).await?;
                voice.say(&format!("{app}: detected {kind}")).await;
            }
            return Ok(());
        }
        let (Some(branch), Some(_)) = (first.reference.strip_prefix(BRANCHES), &first.to) else {
            return Err(format!("there is no app `{app}` yet; push a branch first"));
        };
        let kind = AppKind::of(contents).ok_or_else(|| detect::undetected(app, branch, contents))?;
        let mut spec = kind.declaration(app, branch);
        spec.delivery.previews = self.read(apps::automatic_previews);
        if self.app.session.permit(&set(&spec, Revision(0))).is_err() {
            spec.delivery.previews = None;
        }
        self.propose(set(&spec, Revision(0))).await?;
        let lines =
            format!("{app}: created the app, with {branch} as its production branch\n{app}: detected {kind}");
        voice.say(&lines).await;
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
        let quota = self
            .app
            .dependencies
            .files
            .as_ref()
            .and_then(|files| files.quota());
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
        let node = Push::begin(
            self.app.clone().trusted(),
            app.clone(),
            Actor::new("node:pushes"),
            false,
        );
        node.propose(Command::Batch(commands)).await.map(drop)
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
        progress: &mut Progress,
        voice: &Voice,
    ) -> Result<Revision, String> {
        let refs = self.read(|view| pushes::repository(view, &self.name)).refs;
        if let Some(commit) = &update.to
            && refs.get(&update.reference) == update.from.as_ref()
        {
            let users = self.users();
            if let Some(contents) = contents {
                progress.review(&users, &update.reference, &contents)?;
            }
            for (app, row) in users {
                let spec = &row.spec;
                if row.running
                    && spec.delivery.push.refuse_failed
                    && pushes::follows_ref(spec, &update.reference)
                {
                    self.deploy(&app, commit, voice).await?;
                    progress.shown.insert(app);
                }
            }
        }
        Ok(self.propose(self.move_of(update)).await?.revision)
    }

    async fn deploy(&self, app: &Name, commit: &SourceId, voice: &Voice) -> Result<(), String> {
        let deploy = instances::Command::Deploy {
            app: app.clone(),
            reference: Some(commit.to_string()),
        };
        let queued = self.propose(Command::Instances(deploy)).await?.revision;
        match tell::rollout(&self.app, app, queued, voice).await {
            Some(Outcome::Serves | Outcome::Paused) => Ok(()),
            Some(Outcome::Failed) => Err(format!(
                "the deploy of app `{app}` failed; fix the cause and push again"
            )),
            Some(Outcome::Unknown) | None => {
                Err(format!("the deploy of app `{app}` has not finished; push again"))
            }
        }
    }

    /// Waits until the leader has acted on the updates, and shows the rollouts that began from `since` on.
    async fn show_deploys(
        &self,
        updates: &[&Update],
        since: Revision,
        progress: &mut Progress,
        voice: &Voice,
    ) {
        let is_noted = |(app, row): &(Name, apps::App)| {
            let heads = self.read(|view| pushes::watch(view, app)).heads;
            updates.iter().all(|Update { reference, to, .. }| {
                let is_concerned = (row.running && pushes::follows_ref(&row.spec, reference))
                    || pushes::previewed_branch(&row.spec, reference).is_some();
                !is_concerned || heads.get(reference).map(|head| &head.commit) == to.as_ref()
            })
        };
        let noted = async {
            while !self.users().iter().all(is_noted) {
                tokio::time::sleep(tell::LOOK).await;
            }
        };
        if tokio::time::timeout(NOTICE, noted).await.is_err() {
            voice
                .say("the push is stored, but the leader has not acted on it yet; check `onward status` for alarms")
                .await;
        }
        for (app, row) in self.users() {
            let is_pushed = updates
                .iter()
                .any(|update| pushes::follows_ref(&row.spec, &update.reference));
            if !is_pushed || progress.shown.contains(&app) {
                continue;
            }
            let Some(outcome) = tell::rollout(&self.app, &app, since, voice).await else {
                continue;
            };
            if outcome == Outcome::Failed && preview_branch(&row).is_none() {
                let line = format!(
                    "{app}: git reports success although the deploy failed. To make such pushes fail: `onward app set {} \
                     --refuse-failed`",
                    declared_by(&app, &row)
                );
                voice.say(&line).await;
            }
            progress.shown.insert(app);
        }
    }

    async fn summarize(
        &self,
        updates: &[&Update],
        before: &[(Name, apps::App)],
        shown: &BTreeSet<Name>,
        voice: &Voice,
    ) {
        let visible = |mut users: Vec<(Name, apps::App)>| {
            users.retain(|(app, _)| tell::may_read(&self.app, app));
            users
        };
        let before = visible(before.to_vec());
        let users = visible(self.users());
        let summary = Summary {
            repository: &self.name,
            updates,
            before: &before,
            users: &users,
            shown,
            now: self.app.dependencies.proposer.now(),
        };
        let lines = self.read(|view| summary.lines(view));
        for line in lines {
            voice.say(&line).await;
        }
    }
}

/// What a push has shown so far, and what it shows at its end.
#[derive(Default)]
struct Progress {
    /// The apps whose rollouts were shown.
    shown: BTreeSet<Name>,
    warnings: BTreeSet<String>,
}

impl Progress {
    /// Compares a commit with the declarations that it would be deployed with. A serious mismatch counts as a failed deploy.
    fn review(
        &mut self,
        users: &[(Name, apps::App)],
        reference: &str,
        contents: &Contents,
    ) -> Result<(), String> {
        for (app, row) in users {
            // A preview is reviewed through its parent, since it may not exist yet.
            let is_deployed = (pushes::follows_ref(&row.spec, reference) && preview_branch(row).is_none())
                || pushes::previewed_branch(&row.spec, reference).is_some();
            if !is_deployed {
                continue;
            }
            let Some(mismatch) = detect::review(declared_by(app, row), &row.spec, contents) else {
                continue;
            };
            if mismatch.is_serious && row.spec.delivery.push.refuse_failed {
                self.warnings
                    .insert(format!("error: {}\nThen push again.", mismatch.message));
                return Err(SEE_ABOVE.to_owned());
            }
            self.warnings.insert(format!("warning: {}", mismatch.message));
        }
        Ok(())
    }
}

/// The app whose declaration defines this one.
fn declared_by<'a>(app: &'a Name, row: &'a apps::App) -> &'a Name {
    row.spec
        .delivery
        .parent
        .as_ref()
        .map_or(app, |parent| &parent.app)
}
