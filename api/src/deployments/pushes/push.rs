//! One push to the cluster: its objects are kept, its refs move, and whoever pushed sees the deploys that follow.
//!
//! It goes on when the client leaves. The leader starts the deploys, as for any repository; only those that may refuse the push
//! are started here, before the ref moves.

use super::packets::{self, Band, FLUSH, Update};
use super::tell::{self, Voice};
use crate::server::answer::Done;
use crate::server::app::App;
use crate::server::request::Call;
use futures::Stream;
use onward_node::{Freshness, Pack, Received};
use onward_statemachine::deployments::apps::{self, Name, Previews, Site, Source, Spec};
use onward_statemachine::deployments::instances;
use onward_statemachine::deployments::pushes::{self, BRANCHES};
use onward_statemachine::{Actor, Command, Fault, Revision, View, files};
use std::time::Duration;
use tokio::sync::mpsc;

/// How long the leader may take to act on a push.
const NOTICE: Duration = Duration::from_secs(20);
/// How often a client hears that the push goes on.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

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

    /// Returns all that the client is to hear.
    pub(super) fn carry_out(
        self,
        updates: Vec<Update>,
        received: Result<Received, String>,
    ) -> impl Stream<Item = Vec<u8>> {
        let ((sender, said), takes_bands) = (mpsc::channel(64), self.takes_bands);
        tokio::spawn(async move {
            let voice = Voice(takes_bands.then(|| sender.clone()));
            let report = packets::report(&self.run(&updates, received, &voice).await);
            let _ = sender
                .send(if takes_bands {
                    [&packets::on(Band::Report, &report), FLUSH].concat()
                } else {
                    report
                })
                .await;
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

    async fn run<'a>(
        &self,
        updates: &'a [Update],
        received: Result<Received, String>,
        voice: &Voice,
    ) -> Vec<(&'a Update, Result<(), String>)> {
        let kept = match received {
            Ok(received) => self.keep(&updates[0], received, voice).await,
            Err(why) => Err(why),
        };
        if let Err(why) = kept {
            voice.say(&why).await;
            return updates
                .iter()
                .map(|update| (update, Err("see above".to_owned())))
                .collect();
        }
        let (mut outcomes, mut moved) = (Vec::new(), Vec::new());
        for update in updates {
            let outcome = self.update(update, voice).await;
            moved.extend(outcome.as_ref().ok().map(|revision| (update, *revision)));
            outcomes.push((update, outcome.map(drop)));
        }
        if let Some((_, first)) = moved.first() {
            self.show_deploys(
                Vec::from_iter(moved.iter().map(|(update, _)| *update)),
                *first,
                voice,
            )
            .await;
        }
        outcomes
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

    /// Declares the app if it is new, and has the log refer to the pack.
    async fn keep(
        &self,
        first: &Update,
        Received { pack, files }: Received,
        voice: &Voice,
    ) -> Result<(), String> {
        let app = &self.name;
        if self.read(|view| apps::get(view, app)).is_none() {
            let mut spec = first_declaration(app, first, &files)?;
            let set = |spec: &Spec| {
                Command::Apps(apps::Command::Set {
                    name: app.clone(),
                    spec: Box::new(spec.clone()),
                    expect: Some(Revision(0)),
                })
            };
            if self.app.session.permit(&set(&spec)).is_err() {
                spec.delivery.previews = None;
            }
            self.propose(set(&spec)).await?;
            voice
                .say(&format!(
                    "{app}: a new app, which runs branch {}; `onward app set {app}` changes it",
                    spec.source.reference()
                ))
                .await;
        }
        let Some(Pack {
            digest,
            size,
            instead_of,
        }) = pack
        else {
            return Ok(());
        };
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

    /// The apps that have this repository, and are to run.
    fn users(&self) -> Vec<(Name, Spec)> {
        let all = self
            .read(|view| apps::list(view, None, usize::MAX))
            .items
            .into_iter();
        let own =
            all.filter(|(_, row)| row.running && row.spec.source.pushed_to().as_ref() == Some(&self.name));
        own.map(|(name, row)| (name, row.spec)).collect()
    }

    async fn update(&self, update: &Update, voice: &Voice) -> Result<Revision, String> {
        let Update { reference, from, to } = update.clone();
        let is_current = self
            .read(|view| pushes::repository(view, &self.name))
            .refs
            .get(&reference)
            == from.as_ref();
        for (app, spec) in self.users() {
            if let Some(commit) = to
                .as_ref()
                .filter(|_| is_current && spec.delivery.push.refuse_failed && follows(&spec, &reference))
            {
                let deploy = instances::Command::Deploy {
                    app: app.clone(),
                    reference: Some(commit.to_string()),
                };
                let queued = self.propose(Command::Instances(deploy)).await?.revision;
                if !tell::rollout(&self.app, &app, queued, voice).await {
                    return Err(format!("it does not run as app `{app}`"));
                }
            }
        }
        let command = pushes::Command::Move {
            app: self.name.clone(),
            reference,
            from,
            to,
        };
        Ok(self.propose(Command::Pushes(command)).await?.revision)
    }

    /// Waits until the leader has acted on the updates, and shows the rollouts that began from `since` on.
    async fn show_deploys(&self, updates: Vec<&Update>, since: Revision, voice: &Voice) {
        let is_noted = |(app, spec): &(Name, Spec)| {
            let heads = self.read(|view| pushes::watch(view, app)).heads;
            let concerns = |it: &&&Update| {
                follows(spec, &it.reference)
                    || it
                        .reference
                        .strip_prefix(BRANCHES)
                        .is_some_and(|branch| spec.previews(branch))
            };
            updates
                .iter()
                .filter(concerns)
                .all(|it| heads.get(&it.reference).map(|head| &head.commit) == it.to.as_ref())
        };
        let noted = async {
            while !self.users().iter().all(is_noted) {
                tokio::time::sleep(tell::LOOK).await;
            }
        };
        if tokio::time::timeout(NOTICE, noted).await.is_err() {
            voice
                .say("the push is kept, and not deployed yet: `onward status` says why")
                .await;
        }
        let users = self.users();
        for (app, _) in &users {
            tell::rollout(&self.app, app, since, voice).await;
        }
        for Update { reference, to, .. } in updates {
            if let Some(branch) = reference.strip_prefix(BRANCHES)
                && to.is_some()
                && !users.iter().any(|(_, spec)| follows(spec, reference))
            {
                let why = match users.iter().any(|(_, spec)| spec.previews(branch)) {
                    true => "`onward status` says why it has no preview".to_owned(),
                    false => format!(
                        "no running app follows it; `onward deploy {} --ref {branch}` deploys it",
                        self.name
                    ),
                };
                voice.say(&format!("branch {branch} is kept: {why}")).await;
            }
        }
    }
}

/// Whether an app deploys what is pushed to the ref with this full name.
fn follows(spec: &Spec, reference: &str) -> bool {
    let before = reference.strip_suffix(spec.source.reference());
    spec.follows() && before.is_some_and(|before| ["", BRANCHES, "refs/tags/"].contains(&before))
}

/// The declaration of an app that a push makes, by the files of its commit.
fn first_declaration(app: &Name, first: &Update, files: &[String]) -> Result<Spec, String> {
    let branch = first
        .reference
        .strip_prefix(BRANCHES)
        .filter(|_| first.to.is_some());
    let mut spec = Spec::of(Source::of_pushes(
        app,
        branch.ok_or_else(|| format!("there is no app `{app}` yet: push a branch first"))?,
    ));
    spec.delivery.previews = Some(Previews::default());
    match ["Dockerfile", "Procfile", "index.html"]
        .into_iter()
        .find(|name| files.iter().any(|file| file == name))
    {
        Some("Procfile") => {}
        Some("index.html") => {
            spec.site = Some(Site {
                folder: ".".to_owned(),
                spa: false,
            });
        }
        Some(dockerfile) => spec.container.dockerfile = Some(dockerfile.to_owned()),
        None => {
            return Err(format!(
                "there is no app `{app}` yet, and the commit has no Dockerfile, Procfile or index.html that says how it runs: add one, \
                 or `onward app set {app} --repository onward:{app} --run COMMAND`"
            ));
        }
    }
    Ok(spec)
}
