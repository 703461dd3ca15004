//! Moves a managed server to another major version.
//!
//! The hook's `upgrade` locks the app out, and prepares the next backup. The state machine then restores that backup into a new
//! directory (see [`data::Versions`]), for which [`deploy_version`] starts the new server.

use super::hook::{AddonHook, default_image};
use super::operations::{Operation, propose};
use super::provision::{failed_deploy, running_spec};
use super::service::VERSION;
use onward_formats::reason::last_line;
use onward_node::CallError;
use onward_node::applier::Pass;
use onward_statemachine::deployments::addons::{Service, Upgrade};
use onward_statemachine::deployments::apps::{self, EnvValue, Name, Spec};
use onward_statemachine::deployments::data::{
    self, DirectoryCommand, SAFEGUARDS_FEATURE_LEVEL, Server, StartFailure, UpgradeSource, VersionChange,
};
use onward_statemachine::deployments::instances;
use onward_statemachine::operations::{self, Kind};
use onward_statemachine::{Command, Fault, Outcome, Revision, View};

impl Operation<'_> {
    /// The commands of the next step toward the requested version, unless the server already runs it.
    pub(super) async fn upgrade(
        &self,
        service: &Service,
        hook: &AddonHook,
        instance: Revision,
    ) -> Result<Option<Vec<Command>>, String> {
        let Some((upgrade, version)) = self.configuration.upgrade.zip(self.options().version.as_deref())
        else {
            return Ok(None);
        };
        if !hook.supports("upgrade") {
            return Err(format!(
                "add-on `{}` has no upgrades in place; fill a new add-on with `onward addon copy`",
                self.task.id.kind
            ));
        }
        self.check_has_not_failed(&service.app, version)?;
        let present = self
            .run_in_instance(service, &["./hook", "version"], None)
            .await?;
        let present = present.trim();
        if present == version {
            return Ok(None);
        }
        if upgrade == Upgrade::Convert && version.parse::<u32>().ok() < present.parse().ok() {
            return Err(format!(
                "expected a major version above {present}; to return to the data from before an upgrade, pass `--use-old-data`"
            ));
        }
        let row = self.pass.read(|view| apps::get(view, &service.app));
        let running = self.pass.read(|view| running_spec(view, &service.app));
        let (row, running) = row.zip(running).ok_or("the service app does not exist")?;
        // A site's copy of the hook of 0.3.0 converts the data inside its directory.
        if !hook.supports("convert") {
            let spec = self.upgraded(hook, &row.spec, version)?;
            self.prepare(service, upgrade, version, (&running, &spec)).await?;
            let mut commands = self.deploy_with_hook(service, spec, row.modified).await?;
            commands.push(DirectoryCommand::CloseChain.on(&service.app));
            return Ok(Some(commands));
        }
        if self.pass.status.feature_level < SAFEGUARDS_FEATURE_LEVEL {
            return Err(format!(
                "it requires feature level {SAFEGUARDS_FEATURE_LEVEL}; first finish the upgrade of the cluster"
            ));
        }
        // The state machine would refuse, with the app already locked out.
        if self.pass.read(|view| data::get(view, &service.app)).is_none() {
            return Err(format!(
                "its data was given up; first run `onward app restart {}`",
                service.app
            ));
        }
        let (source, to) = if let Some(kept) = self.kept(&service.app, upgrade, version) {
            kept
        } else {
            let spec = self.upgraded(hook, &running, version)?;
            // Only the current hook can prepare the backup.
            if spec.source != running.source {
                let with_hook = Spec {
                    env: running.env,
                    container: running.container,
                    ..self.updated(hook, row.spec)?
                };
                return self
                    .deploy_with_hook(service, with_hook, row.modified)
                    .await
                    .map(Some);
            }
            self.prepare(service, upgrade, version, (&running, &spec)).await?;
            let source = match upgrade {
                Upgrade::Convert => UpgradeSource::Dump,
                Upgrade::UseOldData => UpgradeSource::NestedData,
            };
            let server = Server {
                version: version.to_owned(),
                image: self.options().image.clone(),
                base_image: spec.container.base_image,
            };
            (source, server)
        };
        let from = Server {
            version: present.to_owned(),
            image: self.configuration.applied.image.clone(),
            base_image: running.container.base_image,
        };
        let source = Some(source);
        let change = Box::new(VersionChange { from, to, source });
        Ok(Some(vec![
            DirectoryCommand::Upgrade { change, instance }.on(&service.app),
        ]))
    }

    fn check_has_not_failed(&self, app: &Name, version: &str) -> Result<(), String> {
        let last = self
            .pass
            .read(|view| operations::latest_of_kind(view, app, Kind::Upgrade));
        let own = last.filter(|it| it.began_at >= self.row.requested_at);
        match own.and_then(|it| it.end) {
            Some((_, operations::Outcome::Succeeded)) => Ok(()),
            Some((
                _,
                operations::Outcome::Failed(operations::Failure::Data(data::Failure::Reverted(why))),
            )) => {
                let why = why.to_string();
                Err(format!(
                    "version {version} does not start, so nothing was changed: {}",
                    last_line(&why)
                ))
            }
            Some((_, operations::Outcome::Failed(failure))) => Err(failure.to_string()),
            Some(_) => Err(data::Failure::Canceled.to_string()),
            None => match self
                .pass
                .read(|view| failed_deploy(view, app, self.task.requested))
            {
                Some(reason) => Err(format!("version {version} does not start: {reason}")),
                None => Ok(()),
            },
        }
    }

    /// The directory to which a request for old data returns, and the server that it had.
    fn kept(&self, app: &Name, upgrade: Upgrade, version: &str) -> Option<(UpgradeSource, Server)> {
        if upgrade != Upgrade::UseOldData {
            return None;
        }
        let versions = self.pass.read(|view| data::versions(view, app));
        let directories = self.pass.read(|view| data::directories(view, app));
        let id = versions.kept(&directories, version)?.id();
        let mut server = versions.of_copy(id)?.clone();
        let image = &self.options().image;
        if *image != self.configuration.applied.image && server.base_image.is_some() {
            server.image.clone_from(image);
            server.base_image.clone_from(image);
        }
        Some((UpgradeSource::Copy(id), server))
    }

    /// A declaration with the requested version and its image.
    fn upgraded(&self, hook: &AddonHook, present: &Spec, version: &str) -> Result<Spec, String> {
        let kind = &self.task.id.kind;
        let mut spec = self.updated(hook, present.clone())?;
        if spec.is_contained() != present.is_contained() {
            return Err("an add-on that runs without a container cannot change to an image".to_owned());
        }
        if spec.is_contained() && self.options().image.is_none() {
            if self.node.config.get().addon_images.contains_key(kind) {
                return Err(
                    "the add-on runs the site's image; specify the new one with `--image`".to_owned(),
                );
            }
            spec.container.base_image = default_image(kind, Some(version));
        }
        Ok(spec)
    }

    /// Has the hook lock the app out, and save the data.
    async fn prepare(
        &self,
        service: &Service,
        upgrade: Upgrade,
        version: &str,
        (running, next): (&Spec, &Spec),
    ) -> Result<(), String> {
        if next.container.base_image == running.container.base_image {
            let checked = self
                .run_in_instance(service, &["./hook", "check", version], None)
                .await;
            checked.map_err(|why| last_line(&why).to_owned())?;
        }
        let method = match upgrade {
            Upgrade::Convert => "convert",
            Upgrade::UseOldData => "old-data",
        };
        let words = ["./hook", "upgrade", version, method];
        match self.node.run_to_end(self.pass, &service.app, &words, None).await {
            None => Err("the upgrade was interrupted".to_owned()),
            Some(exit) if exit.status != 0 => Err(last_line(&exit.describe()).to_owned()),
            Some(_) => Ok(()),
        }
    }
}

/// The trial of an app on which nothing runs or is starting.
pub(super) fn idle_trial(view: &dyn View, app: &Name) -> Result<Option<Revision>, Fault> {
    let serving = instances::serving(view, app)?.unwrap_or_default();
    let is_idle = serving.rollout.is_none() && serving.active.is_empty();
    Ok(match data::directories(view, app)?.operation {
        Some(data::Operation::Trial { since, .. }) if is_idle => Some(since),
        _ => None,
    })
}

/// Deploys the server that the new data of a trial needs, once. If that does not start, the trial is reverted.
pub(super) async fn deploy_version(pass: &Pass, app: &Name, since: Revision) -> Result<(), CallError> {
    let found = pass.read(|view| {
        if idle_trial(view, app)? != Some(since) {
            return Ok(None);
        }
        let last = instances::serving(view, app)?.unwrap_or_default().last_rollout;
        let attempt = instances::rollout(view, app, last)?.filter(|it| it.created > since);
        let server = data::versions(view, app)?.change().map(|it| it.to.clone());
        Ok(server.zip(apps::get(view, app)?).map(|it| (it, attempt)))
    });
    let Some(((server, row), attempt)) = found else {
        return Ok(());
    };
    let reason = if let Some(rollout) = attempt {
        rollout.reason.unwrap_or_default()
    } else {
        let mut spec = row.spec;
        spec.env
            .insert(VERSION.to_owned(), EnvValue::Plain(server.version));
        spec.container.base_image = server.base_image;
        let deploy = Command::Batch(vec![
            Command::Apps(apps::Command::Set {
                name: app.clone(),
                spec: Box::new(spec),
                expect: Some(row.modified),
            }),
            Command::Instances(instances::Command::Deploy {
                app: app.clone(),
                reference: None,
            }),
        ]);
        match pass.propose(deploy).await? {
            Outcome::Accepted { .. } => return Ok(()),
            Outcome::Refused { refusal, .. } if refusal.is_temporary() => {
                return Err(CallError::transient(refusal));
            }
            Outcome::Refused { refusal, .. } => refusal.to_string(),
        }
    };
    let reason = StartFailure::Rollout(reason);
    propose(pass, DirectoryCommand::Revert { since, reason }.on(app)).await
}
