//! Carries out the planned tasks. Each ends with one atomic command, and is safe to repeat.

use super::hook::AddonHook;
use super::host::{AddonHost, HookInput};
use super::plan::{Action, Task};
use super::service::{option_variables, random_hex};
use super::variables::Credentials;
use crate::config::Apps;
use onward_node::applier::Pass;
use onward_node::{Agents, AppCommand, CallError, CommandEvent, Commands, Files, Live, Secrets, Within};

use onward_runner_host::hooks::OUTPUT_BYTES_MAX;
use onward_runner_host::logs::with_tail;
use onward_runner_host::processes::exit;
use onward_statemachine::deployments::addons::{self, Addon, Report, Service, replication};
use onward_statemachine::deployments::{agents, apps, data, instances};
use onward_statemachine::{Command, NodeId, Outcome, Refusal, secrets};
use std::sync::Arc;
use std::time::Duration;

const PASSWORD_DIGITS: usize = 48;
/// The range of the delay after a failure, which grows with the age of the request.
const BACKOFF_MS_MIN: u64 = 2_000;
const BACKOFF_MS_MAX: u64 = 60_000;

pub(crate) struct Operations {
    pub(crate) config: Live<Apps>,
    pub(crate) commands: Arc<dyn Commands>,
    pub(crate) agents: Option<Arc<dyn Agents>>,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) host: Arc<dyn AddonHost>,
}

/// How a hook has ended.
pub(super) struct HookExit {
    pub(super) status: i32,
    pub(super) output: Vec<u8>,
    pub(super) errors: Vec<u8>,
}

impl HookExit {
    pub(super) fn describe(&self) -> String {
        with_tail(&exit(self.status), &self.errors)
    }
}

/// A task with the add-on's row at the time that it began.
pub(super) struct Operation<'a> {
    pub(super) node: &'a Operations,
    pub(super) pass: &'a Pass,
    pub(super) task: &'a Task,
    pub(super) row: Addon,
    pub(super) configuration: addons::Configuration,
}

impl Operations {
    pub(super) async fn perform(self: Arc<Self>, pass: Pass, task: Task) -> Result<(), CallError> {
        if task.action == Action::Request {
            return propose(&pass, Command::Addons(addons::Command::Add { id: task.id })).await;
        }
        let Some(row) = pass.read(|view| addons::get(view, &task.id)) else {
            return Ok(());
        };
        if let (&Action::Load(since), Some(service)) = (&task.action, &row.service) {
            return self.load(&pass, &service.app, since).await;
        }
        if let (&Action::Verify(request), Some(service)) = (&task.action, &row.service) {
            return self.verify(&pass, &task.id.kind, &service.app, request).await;
        }
        if let (&Action::MaintainArchive(task), Some(service)) = (&task.action, &row.service) {
            return self.maintain_archive(&pass, &service.app, task).await;
        }
        if let Some(service) = &row.service {
            if let Action::DeployVersion(since) = task.action {
                return super::upgrade::deploy_version(&pass, &service.app, since).await;
            }
            // `ensure` would admit the app to a database that an upgrade has dumped.
            let is_changing = pass
                .read(|view| data::versions(view, &service.app))
                .change()
                .is_some();
            if is_changing && matches!(task.action, Action::Ensure(_)) {
                return Ok(());
            }
        }
        let operation = Operation {
            configuration: pass.read(|view| addons::configuration(view, &task.id)),
            node: &self,
            pass: &pass,
            task: &task,
            row,
        };
        let reason = match operation.commands().await {
            Ok(commands) => match pass.propose(Command::Batch(commands)).await? {
                Outcome::Accepted { .. } => return Ok(()),
                Outcome::Refused { refusal, .. } if refusal.is_temporary() => {
                    return Err(CallError::transient(refusal));
                }
                Outcome::Refused {
                    refusal: Refusal::Batch { refusal, .. },
                    ..
                } => refusal.to_string(),
                Outcome::Refused { refusal, .. } => refusal.to_string(),
            },
            Err(reason) => reason,
        };
        if operation.row.has_been_ready()
            && !operation.row.is_removing()
            && operation.configuration.requested.is_some()
        {
            return propose(&pass, operation.report(Report::OptionsRefused { reason })).await;
        }
        if operation.row.failure.as_ref() != Some(&reason) {
            propose(&pass, operation.report(Report::Failed { reason })).await?;
        }
        let age_ms = pass.now().since(operation.row.requested_at);
        let delay_ms = (age_ms / 4).clamp(BACKOFF_MS_MIN, BACKOFF_MS_MAX);
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        Ok(())
    }

    /// Deletes the database of an add-on in the trash from its external server.
    pub(crate) async fn drop_database(
        &self,
        pass: &Pass,
        id: &addons::Id,
        row: &Addon,
        options: &addons::Options,
    ) -> Result<(), String> {
        let Some(service) = row.service.as_ref().filter(|it| it.is_external()) else {
            return Ok(());
        };
        let operation = Operation {
            node: self,
            pass,
            task: &Task {
                id: id.clone(),
                requested: row.requested,
                action: Action::Drop,
            },
            row: row.clone(),
            configuration: addons::Configuration {
                applied: options.clone(),
                ..addons::Configuration::default()
            },
        };
        operation
            .run_external("remove", service, &new_credentials())
            .await
            .map(drop)
    }

    pub(crate) async fn delete_data(&self, pass: &Pass, app: apps::Name) -> Result<(), CallError> {
        if let Some(data) = pass.read(|view| data::get(view, &app))
            && let Some(agents) = self.remote(pass, data.node)
        {
            return agents.delete_data(data.node, app).await;
        }
        self.host.delete_data(app).await
    }

    /// The connection to `node`, unless that is this server.
    fn remote(&self, pass: &Pass, node: NodeId) -> Option<&dyn Agents> {
        self.agents.as_deref().filter(|_| node != pass.status.node)
    }

    /// Runs the hook in the replica of a service app or of its [acting member](replication::acting_member), which must be on this server or on an agent.
    pub(super) async fn run_hook(
        &self,
        pass: &Pass,
        app: &apps::Name,
        words: &[&str],
        input: Option<HookInput>,
    ) -> Result<HookExit, String> {
        let app = &pass.read(|view| replication::acting_member(view, app));
        let found = pass.read(|view| {
            let Some(active) = instances::serving(view, app)?.and_then(|mut serving| serving.active.pop())
            else {
                return Ok(None);
            };
            let row = instances::instance(view, app, active.release, active.ordinal)?;
            Ok(row.map(|row| (active, row.created)))
        });
        let (active, created) = found.ok_or("the server is not running")?;
        let command = AppCommand {
            within: Within::Instance {
                release: active.release,
                ordinal: active.ordinal,
                created,
            },
            app: app.clone(),
            words: words.iter().map(|word| (*word).to_owned()).collect(),
            terminal: None,
        };
        let started = match self.remote(pass, active.node) {
            Some(agents) => agents.exec(active.node, command).await,
            None => self.commands.start(command).await,
        };
        let mut running = started.map_err(|error| error.to_string())?;
        let receive = async {
            let mut output = Vec::new();
            let mut errors = Vec::new();
            while let Some(event) = running.output.next().await {
                match event {
                    CommandEvent::Output(bytes) => output.extend(bytes),
                    CommandEvent::Errors(bytes) => errors.extend(bytes),
                    CommandEvent::Ended(status) => {
                        return Ok(HookExit {
                            status,
                            output,
                            errors,
                        });
                    }
                }
                if output.len() as u64 > OUTPUT_BYTES_MAX {
                    return Err(format!("it printed more than {OUTPUT_BYTES_MAX} bytes"));
                }
                errors.drain(..errors.len().saturating_sub(OUTPUT_BYTES_MAX as usize));
            }
            Err("the server stopped".to_owned())
        };
        // A hook whose output is not read stops reading its input.
        tokio::select! {
            biased;
            exit = receive => exit,
            Err(error) = super::load::send(input, &mut *running.input) => Err(error.to_string()),
        }
    }
}

pub(crate) fn delete_copy(pass: &Pass, app: &apps::Name, copy: &data::Directory) -> Command {
    let is_member = pass.status.servers().any(|it| it.id == copy.node);
    let has_left = !is_member && pass.read(|view| agents::get(view, copy.node)).is_none();
    let id = copy.id();
    data::DirectoryCommand::Delete { id, has_left }.on(app)
}

fn give_up(app: &apps::Name) -> Command {
    Command::AppData(data::Command::GiveUp { app: app.clone() })
}

/// A refusal is an error, so that the task is not repeated without a delay.
pub(super) async fn propose(pass: &Pass, command: Command) -> Result<(), CallError> {
    match pass.propose(command).await? {
        Outcome::Accepted { .. } => Ok(()),
        Outcome::Refused { refusal, .. } => Err(CallError::transient(refusal)),
    }
}

impl Operation<'_> {
    /// Does the task's work, and returns the commands that record it, or the reason to show to the app's developers.
    async fn commands(&self) -> Result<Vec<Command>, String> {
        let id = self.task.id.clone();
        Ok(match (&self.task.action, &self.row.service) {
            (Action::Remove, _) => vec![Command::Addons(addons::Command::Remove { id, abandon: false })],
            (Action::RevokeShare(app), _) => vec![Command::Addons(addons::Command::Share {
                id,
                app: app.clone(),
                access: None,
            })],
            (Action::Assign, _) if self.is_new_bucket() => self.assign_bucket()?,
            (Action::DeclareBucket, Some(service)) => vec![super::bucket::declare(service)],
            (Action::EnsureBucket, Some(service)) => self.ensure_bucket(service)?,
            (Action::Assign, _) => self.assign().await?,
            (Action::Forget, None) => vec![self.report(Report::Removed)],
            (Action::Forget | Action::MoveToTrash, Some(service)) => {
                let mut commands = vec![
                    self.report(Report::Removed),
                    Command::Secrets(secrets::Command::Discard {
                        name: service.secret(),
                    }),
                ];
                if self.task.action == Action::Forget {
                    commands.extend(self.delete_directories(&service.app));
                }
                commands
            }
            (Action::Dissolve, Some(service)) => {
                let mut commands = vec![replication::Command::Dissolve.on(&id)];
                if !self.row.is_removing()
                    && self
                        .pass
                        .read(|view| apps::get(view, &service.app))
                        .is_some_and(|it| it.running)
                {
                    // A replica that is starting would wait for its group.
                    commands.push(Command::Instances(instances::Command::Deploy {
                        app: service.app.clone(),
                        reference: None,
                    }));
                }
                commands
            }
            (Action::ReportPatroniFailure, Some(service)) => {
                return Err(format!(
                    "the server does not start under Patroni; see `onward app failures {}`",
                    service.app
                ));
            }
            (Action::DeleteMember(name), _) => vec![Command::Apps(apps::Command::Delete {
                name: name.clone(),
                expect: None,
            })],
            (Action::ForgetMember(member), _) => {
                let mut commands = self.delete_directories(member);
                let member = member.clone();
                commands.push(replication::Command::Forget { member }.on(&id));
                commands
            }
            (Action::ResetPassword, Some(service)) => {
                let mut commands = self.store_secret(service, &new_credentials())?;
                commands.push(Command::Addons(addons::Command::Add { id }));
                commands
            }
            (Action::DeployService, Some(service)) => self.deploy(service).await?,
            (Action::ReportFailure(reason), _) => vec![self.report(Report::Failed {
                reason: format!("its service app did not start: {reason}"),
            })],
            (Action::ReportServerDown(reason), _) => {
                return Err(format!(
                    "the server does not start: {}",
                    onward_formats::reason::last_line(reason)
                ));
            }
            (Action::Ensure(instance), Some(service)) => self.ensure(service, *instance).await?,
            (Action::ReleaseService, Some(service)) => vec![give_up(&service.app)],
            (Action::Drop, Some(service)) => {
                // Dropping a database must work even if its password was lost.
                let credentials = self.credentials(service).unwrap_or_else(|_| new_credentials());
                self.run_external("remove", service, &credentials).await?;
                vec![self.report(Report::Dropped)]
            }
            (Action::Lock, Some(service)) => {
                self.run_external("ensure", service, &new_credentials()).await?;
                vec![self.report(Report::Dropped)]
            }
            (Action::DeleteService, Some(service)) => vec![Command::Apps(apps::Command::Delete {
                name: service.app.clone(),
                expect: None,
            })],
            (Action::DeleteData, Some(service)) => {
                let deleted = self.node.delete_data(self.pass, service.app.clone()).await;
                deleted.map_err(|error| format!("cannot delete the data directory: {error}"))?;
                vec![give_up(&service.app)]
            }
            (action, _) => {
                return Err(format!(
                    "internal error: {action:?} does not apply to this add-on"
                ));
            }
        })
    }

    /// The commands that delete all directories of a deleted app. Moves and restores may have left copies on other nodes.
    fn delete_directories(&self, app: &apps::Name) -> Vec<Command> {
        let data = self.pass.read(|view| data::get(view, app));
        let mut commands = Vec::from_iter(data.map(|_| give_up(app)));
        let copies = self.pass.read(|view| data::directories(view, app)).copies;
        commands.extend(copies.iter().map(|copy| delete_copy(self.pass, app, copy)));
        commands
    }

    pub(super) fn report(&self, report: Report) -> Command {
        Command::Addons(addons::Command::Report {
            id: self.task.id.clone(),
            requested: self.task.requested,
            report,
        })
    }

    pub(super) fn hook(&self) -> Result<AddonHook, String> {
        AddonHook::find(&self.node.config.get(), &self.task.id.kind)
    }

    fn secrets(&self) -> Result<&dyn Secrets, String> {
        let secrets = self.pass.context.secrets.as_deref();
        secrets.ok_or_else(|| {
            "this server has no keys to encrypt the add-on's password; run `onward secure`".to_owned()
        })
    }

    pub(super) fn credentials(&self, service: &Service) -> Result<Credentials, String> {
        let secret = self.secrets()?.own(&service.secret());
        secret
            .and_then(|secret| Credentials::parse(&secret))
            .map_err(|error| error.to_string())
    }

    pub(super) fn store_secret(
        &self,
        service: &Service,
        credentials: &Credentials,
    ) -> Result<Vec<Command>, String> {
        let name = service.secret();
        let json = serde_json::to_vec(credentials).expect("credentials contain only text");
        let keep = self
            .secrets()?
            .keep(&name, &json)
            .map_err(|error| error.to_string())?;
        Ok(vec![
            Command::Secrets(secrets::Command::Discard { name }),
            Command::Secrets(keep),
        ])
    }

    pub(super) async fn run_external(
        &self,
        verb: &str,
        service: &Service,
        credentials: &Credentials,
    ) -> Result<String, String> {
        let name = service.server_secret.as_deref().unwrap_or_default();
        let url = self.secrets()?.own(name).map_err(|error| error.to_string())?;
        let url = url
            .into_text()
            .ok_or_else(|| format!("secret `{name}` does not contain a URL"))?;
        let url = url.trim_start_matches('\u{feff}').trim();
        let mut hook = self.hook()?.command(verb).env("ADDON_SERVER", url);
        for (name, value) in credentials
            .of_hook(service)
            .into_iter()
            .chain(option_variables(self.configuration.wanted()))
        {
            hook = hook.env(name, value);
        }
        hook.output().await.map_err(|how| {
            let how = credentials.redact(&redact(&how, url));
            format!("the hook's `{verb}` failed: {how}")
        })
    }
}

pub(super) const REDACTED: &str = "[redacted]";

pub(super) fn new_credentials() -> Credentials {
    Credentials {
        password: random_hex(PASSWORD_DIGITS),
        ..Credentials::default()
    }
}

/// Hides an administrator's URL and its password, which client programs sometimes repeat in errors.
pub(super) fn redact(text: &str, url: &str) -> String {
    let login = url.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@'));
    let password = login
        .and_then(|(login, _)| login.split_once(':'))
        .map(|(_, password)| password);
    let secrets = [url]
        .into_iter()
        .chain(password)
        .filter(|secret| !secret.is_empty());
    secrets.fold(text.to_owned(), |text, secret| text.replace(secret, REDACTED))
}
