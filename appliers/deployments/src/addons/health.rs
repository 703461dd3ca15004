//! Checks each managed server as its app sees it, and replaces one that hangs.
//!
//! The hook's `health` connects and reports what it has found. Only a symptom that lasts, and its end, go into the log. A server
//! checks its own add-ons, and the leader those on agents.

use super::hook::AddonHook;
use super::operations::{HookExit, Operations, propose};
use super::variables::Credentials;
use onward_formats::reason::last_line;
use onward_node::CallError;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_runner::InFlight;
use onward_statemachine::deployments::addons::{self, Id, Outage, Service, State, Symptom, replication};
use onward_statemachine::deployments::agents;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::changes::PerApp;
use onward_statemachine::deployments::data::{self, Activity, SAFEGUARDS_FEATURE_LEVEL};
use onward_statemachine::deployments::instances::{self, Ordinal};
use onward_statemachine::{Command, Fault, NodeId, View};
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// The pause after a check that has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(3);
/// The hook waits for ten seconds, at most twice.
const HOOK_TIMEOUT: Duration = Duration::from_secs(30);
/// A symptom counts once this many checks in a row have found it, over at least [`CONFIRMED_AFTER`].
const CONFIRMATIONS: u32 = 3;
const CONFIRMED_AFTER: Duration = Duration::from_secs(20);

/// The exit statuses of `health`. A server that was deployed with an earlier hook has no such action.
const USAGE: i32 = 64;
const UNRESPONSIVE: i32 = 74;
const RECOVERING: i32 = 75;
const REJECTING: i32 = 76;

/// The replica that accepts the writes of an add-on.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Server {
    id: Id,
    service_app: Name,
    app: Name,
    ordinal: Ordinal,
    node: NodeId,
    is_on_agent: bool,
}

pub(crate) struct HealthChecks {
    operations: Arc<Operations>,
    /// By service app.
    servers: PerApp<Server>,
    checks: InFlight<Server>,
}

impl HealthChecks {
    pub(crate) fn new(operations: Arc<Operations>) -> Self {
        HealthChecks {
            operations,
            servers: PerApp::default(),
            checks: InFlight::default(),
        }
    }
}

impl Applier for HealthChecks {
    const NAME: &'static str = "database health";
    const ACTOR: &'static str = "applier:addons@{node}";
    const SCOPE: Scope = Scope::ActiveSite;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        if pass.status.feature_level < SAFEGUARDS_FEATURE_LEVEL {
            return Ok(Next::new("waiting for the upgrade of the cluster"));
        }
        for error in self.checks.take_errors() {
            pass.failed(error);
        }
        pass.read(|view| self.servers.refresh(view, |app, _| Server::of(view, app)));
        let servers = self.servers.values();
        let is_own =
            |server: &Server| server.node == pass.status.node || (server.is_on_agent && pass.leads());
        self.checks
            .retain(|server| is_own(server) && servers.get(&server.service_app) == Some(server));
        let own = Vec::from_iter(servers.values().filter(|it| is_own(it)));
        for &server in &own {
            let work = Arc::clone(&self.operations).monitor(pass.clone(), server.clone());
            let description = format_args!("checking {}", server.id);
            self.checks.start(server.clone(), description, work);
        }
        Ok(Next::new(match own.len() {
            0 => "no managed add-ons".to_owned(),
            count => format!("monitoring {count} managed add-ons"),
        }))
    }

    async fn woken(&mut self) {
        self.checks.finished().await;
    }
}

fn service_of(view: &dyn View, id: &Id) -> Result<Option<Service>, Fault> {
    let row = addons::get(view, id)?.filter(|it| !it.is_removing());
    Ok(row.and_then(|it| it.service))
}

impl Server {
    /// `None` unless this is a service app whose add-on should accept writes now. A rollout, a restore and a lost node have their
    /// own checks and alarms.
    fn of(view: &dyn View, service_app: &Name) -> Result<Option<Server>, Fault> {
        let Some(id) = addons::served_by(view, service_app)? else {
            return Ok(None);
        };
        let is_service = service_of(view, &id)?.is_some_and(|it| it.app == *service_app);
        let Some(app) = addons::server(view, &id)?.filter(|_| is_service) else {
            return Ok(None);
        };
        let serving = instances::serving(view, &app)?.unwrap_or_default();
        let activity = Activity::of(&data::directories(view, &app)?, &data::backups(view, &app)?);
        let is_loading = data::directories(view, service_app)?.load().is_some();
        let is_lost = data::get(view, &app)?.is_some_and(|it| it.waiting_since.is_some());
        if serving.rollout.is_some() || activity == Activity::Replacement || is_loading || is_lost {
            return Ok(None);
        }
        let Some(active) = serving.active.last() else {
            return Ok(None);
        };
        Ok(Some(Server {
            id,
            service_app: service_app.clone(),
            app,
            ordinal: active.ordinal,
            node: active.node,
            is_on_agent: agents::get(view, active.node)?.is_some(),
        }))
    }
}

/// The consecutive checks that have found the same kind of symptom.
#[derive(Default)]
struct Streak(Option<(Symptom, Instant, u32)>);

impl Streak {
    /// Adds the result of a check, and returns whether its symptom counts.
    fn confirms(&mut self, symptom: &Symptom, checked_at: Instant) -> bool {
        let same = self.0.take().filter(|(first, ..)| is_alike(first, symptom));
        let (first, since, count) = same.unwrap_or((symptom.clone(), checked_at, 0));
        self.0 = Some((first, since, count + 1));
        count + 1 >= CONFIRMATIONS && since.elapsed() >= CONFIRMED_AFTER
    }
}

/// An error may differ each time, for example in a process ID.
fn is_alike(one: &Symptom, other: &Symptom) -> bool {
    discriminant(one) == discriminant(other)
}

impl Operations {
    /// Checks a replica for as long as it is the add-on's server.
    async fn monitor(self: Arc<Self>, pass: Pass, server: Server) -> Result<(), CallError> {
        // The checks of many add-ons must not coincide.
        let offset = crc32fast::hash(server.app.0.as_bytes()) % CHECK_INTERVAL.as_millis() as u32;
        sleep(Duration::from_millis(offset.into())).await;
        let hook = AddonHook::find(&self.config.get(), &server.id.kind);
        if !hook.is_ok_and(|hook| hook.supports("health")) {
            return std::future::pending().await;
        }
        let mut streak = Streak::default();
        loop {
            let checked_at = Instant::now();
            let Some(symptom) = self.check_health(&pass, &server).await else {
                streak = Streak::default();
                record(&pass, &server, None).await?;
                sleep(CHECK_INTERVAL).await;
                continue;
            };
            if streak.confirms(&symptom, checked_at) {
                record(&pass, &server, Some(&symptom)).await?;
                if symptom == Symptom::Unresponsive {
                    return replace(&pass, &server).await;
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn check_health(&self, pass: &Pass, server: &Server) -> Option<Symptom> {
        let check = Box::pin(self.run_hook(pass, &server.app, &["./hook", "health"], None));
        let exit = match timeout(HOOK_TIMEOUT, check).await {
            Ok(Ok(exit)) => exit,
            Ok(Err(error)) => return Some(Symptom::Unknown(error)),
            Err(_) => return Some(Symptom::Unknown("it timed out".to_owned())),
        };
        match exit.status {
            0 | USAGE => None,
            UNRESPONSIVE => Some(Symptom::Unresponsive),
            RECOVERING => Some(Symptom::Recovering),
            REJECTING => {
                // While an add-on is created, upgraded or gets a new password, it rejects the app on purpose.
                let state = pass.read(|view| addons::get(view, &server.id))?.state;
                (state != State::Creating).then(|| Symptom::Rejecting(error_of(pass, &server.id, &exit)))
            }
            _ => Some(Symptom::Unknown(error_of(pass, &server.id, &exit))),
        }
    }
}

/// The last line of a hook's output, without the add-on's passwords.
fn error_of(pass: &Pass, id: &Id, exit: &HookExit) -> String {
    let service = pass.read(|view| service_of(view, id));
    let secret = service
        .zip(pass.context.secrets.as_ref())
        .and_then(|(service, secrets)| secrets.own(&service.secret()).ok());
    match secret.and_then(|secret| Credentials::parse(&secret).ok()) {
        Some(credentials) => last_line(&credentials.redact(&exit.describe())).to_owned(),
        None => format!("the hook exited with status {}", exit.status),
    }
}

/// Logs a change of the add-on's health.
async fn record(pass: &Pass, server: &Server, symptom: Option<&Symptom>) -> Result<(), CallError> {
    let outage = symptom.map(|symptom| Outage {
        server: server.app.clone(),
        ordinal: server.ordinal,
        symptom: symptom.clone(),
    });
    let is_known = match (pass.read(|view| addons::outage(view, &server.id)), &outage) {
        (Some(old), Some(new)) => {
            (&old.server, old.ordinal) == (&new.server, new.ordinal) && is_alike(&old.symptom, &new.symptom)
        }
        (old, new) => old.is_none() && new.is_none(),
    };
    if is_known {
        return Ok(());
    }
    let id = server.id.clone();
    propose(
        pass,
        Command::Addons(addons::Command::ReportHealth { id, outage }),
    )
    .await
}

/// Restarts a server that hangs. A primary is first told to hand over, which it does when it stops, or once it is back.
async fn replace(pass: &Pass, server: &Server) -> Result<(), CallError> {
    let group = pass.read(|view| replication::working_group(view, &server.app));
    if group.is_some_and(|(_, group)| group.leader() == Some(&server.app)) {
        // This is refused if no standby can take over.
        pass.propose(replication::Command::SwitchOver { to: None }.on(&server.id))
            .await?;
    }
    let restart = instances::Command::ReportUnwell {
        app: server.app.clone(),
        ordinal: server.ordinal,
        reason: format!(
            "instance {} is unresponsive: the server accepts no new connections",
            server.ordinal
        ),
    };
    propose(pass, Command::Instances(restart)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_symptom_counts_after_several_checks_and_some_time() {
        let error = |text: &str| Symptom::Rejecting(text.to_owned());
        let mut streak = Streak::default();
        for (symptom, took_s, expected) in [
            (Symptom::Unresponsive, 30, false),
            (Symptom::Unresponsive, 30, false),
            // Time in crash recovery does not count toward a restart.
            (Symptom::Recovering, 1, false),
            (Symptom::Unresponsive, 10, false),
            (Symptom::Unresponsive, 10, false),
            (Symptom::Unresponsive, 10, true),
            (error("process 1"), 1, false),
            (error("process 2"), 1, false),
            (error("process 3"), 1, false),
            (error("process 4"), 17, true),
        ] {
            let checked_at = Instant::now();
            sleep(Duration::from_secs(took_s)).await;
            assert_eq!(streak.confirms(&symptom, checked_at), expected, "{symptom}");
        }
    }
}
