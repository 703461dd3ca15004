//! The steps that make an add-on ready: choosing its server, deploying its service app, `ensure` and a probe.

use super::hook::{AddonHook, default_image, parse_variables};
use super::host::HookInput;
use super::members::continues_without;
use super::operations::{Operation, new_credentials};
use super::service::{
    VERSION, add_patroni, allow_physical_backups, apply_options, archives, declaration, new_service,
    option_variables, schedule_backups, set_recovery, source,
};
use super::variables::Credentials;
use onward_runner_host::hooks::TIMEOUT;
use onward_statemachine::deployments::addons::{
    OPTIONS_FEATURE_LEVEL, Options, RECOVERY_DAYS, Report, Service, State, replication,
};
use onward_statemachine::deployments::agents::{self, Agent};
use onward_statemachine::deployments::data::{BackupCommand, DirectoryCommand};
use onward_statemachine::deployments::{apps, instances, nodes, releases};
use onward_statemachine::files::Digest;
use onward_statemachine::{Command, Fault, Revision, View, files, secrets};
use sha2::{Digest as _, Sha256};
use std::io::{Cursor, Write};

/// How many rollouts are searched for the last deploy. Restarts may have followed it.
const RECENT_ROLLOUTS: usize = 10;

impl Operation<'_> {
    pub(super) fn options(&self) -> &Options {
        self.configuration.wanted()
    }

    /// Whether every server has hooks that know options, probes and physical backups.
    fn is_upgraded(&self) -> bool {
        self.pass.status.feature_level >= OPTIONS_FEATURE_LEVEL
    }

    fn check_options(&self, hook: &AddonHook, is_external: bool) -> Result<(), String> {
        self.check_replicas(hook, is_external)?;
        let options = self.options();
        let is_for_server =
            options.version.is_some() || options.memory_mib.is_some() || !options.settings.is_empty();
        if is_external && is_for_server {
            return Err(
                "the version, memory and settings of an external server are up to its administrator"
                    .to_owned(),
            );
        }
        if options.recovery_days.is_some() && (is_external || !hook.supports("wal")) {
            return Err("only a managed PostgreSQL server has point-in-time recovery".to_owned());
        }
        if option_variables(options)
            .iter()
            .any(|(_, value)| !value.is_empty())
            && !hook.supports("options")
        {
            return Err(format!(
                "add-on `{}` has no options except its image",
                self.task.id.kind
            ));
        }
        Ok(())
    }

    pub(super) async fn assign(&self) -> Result<Vec<Command>, String> {
        let kind = &self.task.id.kind;
        let hook = self.hook()?;
        let server_secret = self.node.config.get().addon_servers.get(kind).cloned();
        self.check_options(&hook, server_secret.is_some())?;
        match &server_secret {
            None if self.options().is_replicated() => {
                self.check_nodes()?;
                if self.image(&hook).await?.is_none() {
                    let checked = hook.command("check-replicas").run().await;
                    checked.map_err(|why| last_line(&why).to_owned())?;
                }
            }
            None => drop(self.image(&hook).await?),
            Some(name) if self.pass.read(|view| secrets::get(view, name)).is_none() => {
                return Err(format!(
                    "secret `{name}`, which `apps.addon_servers` names, does not exist; store the server's administrator URL with `onward secret put {name}`"
                ));
            }
            Some(_) => {}
        }
        let service = new_service(&self.task.id, self.node.host.random_id(), server_secret);
        let mut commands = self.store_secret(&service, &new_credentials())?;
        commands.push(self.report(Report::Assigned(service)));
        Ok(commands)
    }

    /// The image of a service app; `None` if the programs are installed.
    async fn image(&self, hook: &AddonHook) -> Result<Option<String>, String> {
        let kind = &self.task.id.kind;
        let options = self.options();
        let profiles = self.pass.read(|view| nodes::places(view));
        let offers = Vec::from_iter(profiles.values().filter_map(|profile| profile.offer));
        let has_containers = offers.iter().any(|offer| offer.containers);
        if options.image.is_some() && !has_containers {
            return Err("an image requires a container runtime, and no node has one".to_owned());
        }
        if let Some(image) = options
            .image
            .as_ref()
            .or(self.node.config.get().addon_images.get(kind))
        {
            return Ok(Some(image.clone()));
        }
        let installed = if offers.is_empty() || offers.iter().any(|offer| offer.processes) {
            let variables = option_variables(options).into_iter();
            variables
                .fold(hook.command("check"), |hook, (name, value)| hook.env(name, value))
                .run()
                .await
        } else {
            Err("all nodes run only containers, and `apps.addon_images` names no image".to_owned())
        };
        match (installed, default_image(kind, options.version.as_deref())) {
            (Ok(()), _) => Ok(None),
            (Err(_), Some(image)) if has_containers => Ok(Some(image)),
            (Err(why), _) => Err(format!(
                "Onward cannot run this `{kind}` server: {}",
                last_line(&why)
            )),
        }
    }

    pub(super) async fn deploy(&self, service: &Service) -> Result<Vec<Command>, String> {
        let hook = self.hook()?;
        let image = match self.image(&hook).await {
            // The client programs may be installed without the server's.
            Err(_) if service.is_external() && self.options().image.is_none() => None,
            image => image?,
        };
        let mut spec = declaration(&self.task.id.kind, service, image);
        if self.is_upgraded() && !self.row.is_preview && hook.supports("verify") {
            schedule_backups(&mut spec.backup);
            let can_archive = self.pass.read(|view| {
                let agents = agents::list(view)?;
                Ok(!agents::spares_servers(view)?
                    || agents.is_empty()
                    || !agents.values().all(Agent::is_outdated))
            });
            if hook.supports("wal") && !service.is_external() && can_archive {
                set_recovery(&mut spec, RECOVERY_DAYS);
            }
        }
        let stored = self.pass.read(|view| apps::get(view, &service.app));
        let expect = stored.as_ref().map_or(Revision(0), |row| row.modified);
        // A user may have moved the app to a node that has the programs.
        spec.placement = stored.map(|row| row.spec.placement).unwrap_or_default();
        self.deploy_with_hook(service, self.updated(&hook, spec)?, expect)
            .await
    }

    /// A declaration with this node's hook and the add-on's options.
    pub(super) fn updated(&self, hook: &AddonHook, mut spec: apps::Spec) -> Result<apps::Spec, String> {
        let archive = hook
            .archive()
            .map_err(|error| format!("cannot package the hook: {error}"))?;
        spec.source = source(Digest(Sha256::digest(archive).into()));
        if self.is_upgraded() && hook.supports("verify") {
            allow_physical_backups(&mut spec);
        }
        apply_options(&mut spec, self.options());
        if matches!(hook, AddonHook::BuiltIn(_)) {
            add_patroni(&mut spec, self.options());
        }
        self.mark_password(&mut spec);
        Ok(spec)
    }

    /// The commands that deploy the service app again, if it has another hook or other options.
    async fn redeploy(&self, service: &Service, hook: &AddonHook) -> Result<Option<Vec<Command>>, String> {
        let stored = self.pass.read(|view| apps::get(view, &service.app));
        let acting = self
            .pass
            .read(|view| replication::acting_member(view, &service.app));
        // An absent service app is only declared, for the other members to follow. It is deployed when it returns.
        let is_absent = self.pass.read(|view| continues_without(view, &service.app));
        let running = self.pass.read(|view| running_spec(view, &acting));
        let Some((row, running)) = stored.filter(|row| row.running).zip(running) else {
            return Ok(None);
        };
        let mut wanted = row.spec.clone();
        // The image may be the one that was refused, or that of a version which did not start.
        if self.configuration.error.is_some() || wanted.env.get(VERSION) != running.env.get(VERSION) {
            wanted
                .container
                .base_image
                .clone_from(&running.container.base_image);
        }
        if self.configuration.error.is_some() {
            // An upgrade by a site's hook may have failed after the default image of the new version has started.
            if let Some(apps::EnvValue::Plain(version)) = running.env.get(VERSION)
                && running.container.base_image == default_image(&self.task.id.kind, Some(version))
                && self.options().version.as_ref() != Some(version)
            {
                wanted.container.base_image =
                    default_image(&self.task.id.kind, self.options().version.as_deref());
            }
            set_recovery(&mut wanted, archives(&running).into());
        }
        let wanted = self.updated(hook, wanted)?;
        let mut configured = running.clone();
        apply_options(&mut configured, self.options());
        self.mark_password(&mut configured);
        if configured == running || (is_absent && wanted == row.spec) {
            if wanted == row.spec {
                return Ok(None);
            }
        } else if let Some(reason) = self
            .pass
            .read(|view| failed_deploy(view, &service.app, self.task.requested))
        {
            return Err(format!("the server does not start with these options: {reason}"));
        } else if let Some(member) = self.failed_member() {
            return Err(format!(
                "member `{member}` does not work, so the others cannot restart; see `onward addon members`"
            ));
        } else if wanted.is_contained() != running.is_contained() {
            return Err("an add-on that runs without a container cannot change to an image".to_owned());
        } else if !service.is_external() && wanted.container.base_image == running.container.base_image {
            // Most mistakes are found without a restart.
            let variables = option_variables(self.options()).map(|(name, value)| format!("{name}={value}"));
            let mut words = vec!["env"];
            words.extend(variables.iter().map(String::as_str).chain(["./hook", "check"]));
            self.run_in_instance(service, &words, None).await?;
        }
        self.hand_over(&service.app).await;
        let has_gap = archives(&wanted) != archives(&running);
        let mut commands = self.deploy_with_hook(service, wanted, row.modified).await?;
        commands.pop_if(|_| is_absent);
        if has_gap {
            commands.push(DirectoryCommand::CloseChain.on(&service.app));
        }
        Ok(Some(commands))
    }

    /// The last command begins the rollout.
    pub(super) async fn deploy_with_hook(
        &self,
        service: &Service,
        mut spec: apps::Spec,
        expect: Revision,
    ) -> Result<Vec<Command>, String> {
        let hook = self.hook()?;
        let packaged = hook.archive().and_then(|bytes| {
            let mut file = tempfile::NamedTempFile::new()?;
            file.write_all(&bytes).map(|()| file)
        });
        let archive = packaged.map_err(|error| format!("cannot package the hook: {error}"))?;
        let added = self.node.files.add(archive.path()).await;
        let (digest, size) = added.map_err(|error| format!("cannot store the hook: {error}"))?;
        let name = service.app.clone();
        spec.source = source(digest);
        Ok(vec![
            Command::Files(files::Command::Hold {
                holder: apps::archive_holder(&name, digest),
                digest,
                size,
                quota: None,
            }),
            Command::Apps(apps::Command::Set {
                name: name.clone(),
                spec: Box::new(spec),
                expect: Some(expect),
            }),
            Command::Instances(instances::Command::Deploy {
                app: name,
                reference: None,
            }),
        ])
    }

    pub(super) async fn ensure(
        &self,
        service: &Service,
        instance: Option<Revision>,
    ) -> Result<Vec<Command>, String> {
        // The service app has its own copy of a hook that this server lacks.
        let hook = self.hook().ok();
        if let Some(commands) = self.begin_rotation(service, hook.as_ref())? {
            return Ok(commands);
        }
        if let Some(hook) = &hook {
            self.check_options(hook, service.is_external())?;
            if let Some(commands) = self.dissolve(service).await? {
                return Ok(commands);
            }
            if let Some(commands) = self.upgrade(service, hook, instance.unwrap_or_default()).await? {
                return Ok(commands);
            }
            if let Some(commands) = self.redeploy(service, hook).await? {
                return Ok(commands);
            }
            if let Some(commands) = self.deploy_members(service).await? {
                return Ok(commands);
            }
        }
        let stored = self.credentials(service)?;
        self.rotate(service, &stored).await?;
        let output = if service.is_external() {
            self.run_external("ensure", service, &stored).await?
        } else {
            let ran = self.run_in_instance(service, &["./hook", "ensure"], None).await;
            ran.map_err(|how| format!("the hook's `ensure` failed: {how}"))?
        };
        let credentials = Credentials {
            variables: parse_variables(&output)?,
            old_password: None,
            ..stored.clone()
        };
        let is_changed = credentials != stored;
        let mut commands = if is_changed {
            self.store_secret(service, &credentials)?
        } else {
            Vec::new()
        };
        if self.due_rotation(&credentials).is_some() {
            return Ok(commands);
        }
        if self.is_upgraded()
            && self.row.state == State::Creating
            && hook.is_some_and(|hook| hook.supports("probe"))
        {
            if instance.is_none() {
                commands.extend(self.deploy(service).await?);
                return Ok(commands);
            }
            self.probe(service, &credentials).await?;
        }
        if service.is_external() && is_changed && instance.is_some() {
            // The client reads its variables when it starts.
            commands.push(Command::Instances(instances::Command::Deploy {
                app: service.app.clone(),
                reference: None,
            }));
            return Ok(commands);
        }
        if let Some(commands) = self.form(service, &credentials).await? {
            return Ok(commands);
        }
        if self.configuration.upgrade.is_some() {
            commands.push(BackupCommand::Ask.on(&service.app));
        }
        commands.push(self.report(Report::Ensured {
            instance: instance.unwrap_or_default(),
            variables: credentials.variables.keys().cloned().collect(),
        }));
        Ok(commands)
    }

    /// Connects with the app's variables. Only a new database is small enough for a trial backup too.
    async fn probe(&self, service: &Service, credentials: &Credentials) -> Result<(), String> {
        let lines = credentials
            .variables
            .iter()
            .map(|(name, value)| format!("{name}={value}\n"));
        let input = Box::new(Cursor::new(String::from_iter(lines)));
        let extent = if self.row.has_been_ready() {
            "connection"
        } else {
            "backup"
        };
        let ran = self
            .run_in_instance(service, &["./hook", "probe", extent], Some(input))
            .await;
        ran.map(drop)
            .map_err(|how| format!("the database is not usable: {how}"))
    }

    pub(super) async fn run_in_instance(
        &self,
        service: &Service,
        words: &[&str],
        input: Option<HookInput>,
    ) -> Result<String, String> {
        let ran =
            tokio::time::timeout(TIMEOUT, self.node.run_hook(self.pass, &service.app, words, input)).await;
        let exit = ran.map_err(|_| format!("it timed out after {} s", TIMEOUT.as_secs()))??;
        if exit.status != 0 {
            return Err(self.credentials(service)?.redact(&exit.describe()));
        }
        Ok(String::from_utf8_lossy(&exit.output).into_owned())
    }
}

fn last_line(text: &str) -> &str {
    text.lines().last().unwrap_or_default().trim()
}

pub(super) fn running_spec(view: &dyn View, app: &apps::Name) -> Result<Option<apps::Spec>, Fault> {
    let Some(number) = instances::serving(view, app)?.and_then(|serving| serving.release) else {
        return Ok(None);
    };
    Ok(releases::get(view, app, number)?.map(|release| release.spec))
}

/// Why the last deploy failed, if it began after a revision.
pub(super) fn failed_deploy(
    view: &dyn View,
    app: &apps::Name,
    after: Revision,
) -> Result<Option<String>, Fault> {
    let rollouts = instances::rollouts(view, app, None, RECENT_ROLLOUTS)?.items;
    let last = rollouts
        .into_iter()
        .map(|(_, it)| it)
        .find(|it| !it.kind.runs_again());
    let failed = last.filter(|it| it.created > after && it.step == instances::Step::Failed);
    Ok(failed.map(|it| it.reason.unwrap_or_default()))
}
