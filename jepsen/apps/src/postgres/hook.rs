//! The outcomes of the PostgreSQL hook (appliers/deployments/hooks/postgres).

use super::patroni::{self, Member};
use super::{Cluster, Server, TRUNCATION};
use crate::checks::known::KnownFault;
use crate::host::processes::Process;
use crate::host::volume::{Dump, Files};
use crate::host::{Daemon, Trouble};
use crate::site::State;
use crate::writes::Writes;
use onward_node::{AppCommand, CallError, CommandEvent, Input, RunningCommand, Within};
use onward_runner_drivers::InstanceId;
use onward_runner_host::pipe::pipe;
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::{EnvValue, Spec};
use onward_statemachine::deployments::data::TaskFiles;
use onward_statemachine::files::Digest;
use onward_statemachine::{Millis, Revision, recovery};
use std::collections::BTreeMap;

const VERSION: &str = "17";
const UNVERIFIED: &str = "this directory may lack commits that a former member has";

/// What a server gets in its environment.
struct Settings<'a> {
    version: &'a str,
    start: &'a str,
    upgrade_to: Option<&'a str>,
    /// The system identifier of a new database.
    system: u64,
    group: Option<Revision>,
    seeds: bool,
    unverified_groups: &'a str,
}

impl Files {
    /// `serve` of a member, until Patroni starts.
    fn join_group(&mut self, settings: &Settings<'_>) -> Result<(), String> {
        if self.group != settings.group {
            if let Some(cluster) = &mut self.postgres {
                if !settings.seeds {
                    return Err(UNVERIFIED.to_owned());
                }
                cluster.is_standby = false;
            }
            self.group = settings.group;
        }
        self.archive(usize::MAX);
        Ok(())
    }

    /// `serve` of a single server.
    fn open(&mut self, settings: &Settings<'_>) -> Result<(), String> {
        let is_unverified = |range: &str| {
            let bounds = range
                .split_once('-')
                .and_then(|(after, before)| after.parse().ok().zip(before.parse().ok()));
            bounds
                .zip(self.group)
                .is_some_and(|((after, before), formed): ((u64, u64), _)| {
                    after < formed.0 && formed.0 < before
                })
        };
        if settings.unverified_groups.split(' ').any(is_unverified) {
            return Err(UNVERIFIED.to_owned());
        }
        if self.postgres.is_none() {
            self.postgres = Some(self.create_data(settings)?);
        }
        self.group = None;
        self.postgres.iter_mut().for_each(|it| it.is_standby = false);
        Ok(())
    }

    fn create_data(&self, settings: &Settings<'_>) -> Result<Cluster, String> {
        let new = |version, writes| Ok(Cluster::new(version, settings.system, writes));
        match (settings.start, &self.dump, &self.recovery) {
            _ if self.is_initialized => Err("the directory has no data".to_owned()),
            ("initialize" | "replay", Some(Dump::Physical(base)), Some(recovery)) => {
                let mut cluster = base.clone();
                cluster.replay(recovery)?;
                cluster.open.timeline += 1;
                Ok(cluster)
            }
            ("initialize", Some(Dump::Physical(base)), None) => Ok(base.clone()),
            ("initialize" | "upgrade", Some(Dump::Server(writes)), _) => {
                new(settings.upgrade_to.unwrap_or(settings.version), writes.clone())
            }
            ("initialize", ..) => new(settings.version, Writes::default()),
            (start, ..) => Err(format!("the directory does not fit the start mode `{start}`")),
        }
    }
}

impl State {
    pub fn start_database(
        &mut self,
        daemon: &Daemon,
        (id, spec): (&InstanceId, &Spec),
        variables: &BTreeMap<String, String>,
        process: &mut Process,
    ) {
        let addon =
            self.read(|view| addons::served_by(view, &id.app)?.map_or(Ok(None), |id| addons::get(view, &id)));
        let Some(service) = addon.and_then(|addon| addon.service) else {
            return process.exit("the add-on is gone");
        };
        let settings = Settings {
            system: self.new_id().as_u64_pair().1,
            version: match spec.env.get("ADDON_VERSION") {
                Some(EnvValue::Plain(version)) => version,
                _ => VERSION,
            },
            start: &variables["ADDON_START"],
            upgrade_to: variables.get("ADDON_UPGRADE_TO").map(String::as_str),
            group: variables
                .get("ADDON_GROUP")
                .map(|it| Revision(it.parse().expect("a revision"))),
            seeds: variables.contains_key("ADDON_SEEDS"),
            unverified_groups: variables
                .get("ADDON_UNVERIFIED_GROUPS")
                .map_or("", String::as_str),
        };
        let is_outdated = self.hosts[daemon.host].is_outdated;
        let was_restored = !self.read(|view| recovery::skips(view)).is_empty();
        let directory = self.make_directory(daemon.host, &id.app.0);
        let started = match settings.group {
            Some(_) if is_outdated => Err("this node cannot run a member".to_owned()),
            Some(_) => directory.files.join_group(&settings),
            None => directory.files.open(&settings),
        };
        if let Err(reason) = started {
            if reason == UNVERIFIED {
                self.excuse(&service.app, KnownFault::MemberRecovery);
            }
            return process.exit(&reason);
        }
        // An image has only one version. A restored cluster may not know that of the data, and needs installed programs then.
        let data = directory.files.postgres.as_ref();
        if data.is_some_and(|it| it.version != settings.version) && !was_restored {
            return process.exit("the data requires another version");
        }
        directory.files.is_initialized = true;
        process.data = Some((service.app, directory.inode));
        process.postgres = Some(Server {
            archives: spec.env.contains_key("ADDON_ARCHIVE") && !is_outdated,
            outgoing: None,
            is_hung: false,
            member: settings.group.map(|formed| Member::new(formed, settings.seeds)),
        });
        if settings.group.is_some() {
            tokio::spawn(patroni::run(daemon.site.clone(), daemon.host, id.clone()));
        }
    }

    /// The server that a hook in this replica connects to.
    fn primary_for(&mut self, host: usize, id: &InstanceId) -> Result<(usize, InstanceId), String> {
        let server = self.server(host, id).ok_or("the server is not running")?;
        let is_primary = server.is_primary();
        // The hook connects through the app's address, which leaves a deposed primary before that one knows of its successor.
        let routed = self.read(|view| addons::replication::working_group(view, &id.app));
        let is_deposed = routed
            .and_then(|(_, group)| group.primary)
            .is_some_and(|it| it != id.app)
            && self.reachable_primary(host, id).is_some();
        let (host, id) = if is_primary && !is_deposed {
            (host, id.clone())
        } else {
            self.reachable_primary(host, id)
                .ok_or("the database has no primary")?
        };
        if self.server(host, &id).is_some_and(|it| it.is_hung) {
            return Err("the server does not respond".to_owned());
        }
        Ok((host, id))
    }

    /// The exit status of `health`.
    fn health(&mut self, host: usize, id: &InstanceId) -> i32 {
        let is_full = self.hosts[host].has(Trouble::DiskFull);
        match self.server(host, id) {
            Some(server) if server.is_hung => 74,
            Some(server) if !server.is_listening() => 75,
            Some(server) if server.is_primary() && server.outgoing.is_none() && !is_full => 0,
            _ => 76,
        }
    }

    pub fn dump_database(&mut self, host: usize, id: &InstanceId) -> Result<(), String> {
        let (source, primary) = self.primary_for(host, id)?;
        if let Some(outgoing) = self.server(host, id).and_then(|it| it.outgoing.clone()) {
            self.files_of(host, id)?.dump = Some(outgoing);
            return Ok(());
        }
        self.switch_segment(source, &primary);
        let base = self
            .cluster_of(source, &primary)
            .ok_or("the server has no data")?
            .base();
        self.switch_segment(source, &primary);
        let consistent_at = self
            .server(host, id)
            .is_some_and(|it| it.archives)
            .then(|| self.now());
        let files = self.files_of(host, id)?;
        files.dump = Some(Dump::Physical(base));
        files.consistent_at = consistent_at.or(files.consistent_at);
        Ok(())
    }

    /// The input is the digests of any WAL, and then that of the backup.
    fn verify(&self, host: usize, input: &[u8]) -> Result<String, String> {
        if self.hosts[host].has(Trouble::DiskFull) {
            return Err("no space left on device".to_owned());
        }
        let mut batches = Vec::from_iter(input.as_chunks().0.iter().copied().map(Digest));
        let backup = batches.pop().expect("the input has a backup");
        // The real hook has its own copy of what has expired since.
        let Ok(files) = self.unpacked(
            backup,
            &TaskFiles::Wal {
                batches,
                target: None,
            },
        ) else {
            return Ok(String::new());
        };
        if let (Some(Dump::Physical(mut cluster)), Some(recovery)) = (files.dump, files.recovery) {
            cluster.replay(&recovery)?;
        }
        Ok(String::new())
    }

    /// Returns the hook's output.
    fn run_hook(
        &mut self,
        host: usize,
        id: &InstanceId,
        words: &[&str],
        input: &[u8],
    ) -> Result<String, String> {
        match words {
            ["./hook", "version"] => {
                return Ok(self
                    .cluster_of(host, id)
                    .ok_or("the server has no data")?
                    .version
                    .clone());
            }
            ["./hook", "ensure"] => {
                let (source, primary) = self.primary_for(host, id)?;
                self.server(host, id).ok_or("the server is not running")?.outgoing = None;
                self.switch_segment(source, &primary);
                return Ok("DATABASE_URL=postgresql:".to_owned());
            }
            ["./hook", "probe", _] => drop(self.primary_for(host, id)?),
            ["./hook", "verify" | "verify-wal", ..] => return self.verify(host, input),
            ["./hook", "flush"] => {
                let (source, primary) = self.primary_for(host, id)?;
                self.switch_segment(source, &primary);
                return Ok(self.now().0.to_string());
            }
            ["./hook", "upgrade", _, "old-data"] => return Err("no data of that version is kept".to_owned()),
            ["./hook", "upgrade", ..] => {
                let writes = self.files_of(host, id)?.content().clone();
                let server = self.server(host, id).ok_or("the server is not running")?;
                server.outgoing = Some(Dump::Server(writes));
                self.switch_segment(host, id);
                self.files_of(host, id)?.archive(usize::MAX);
            }
            ["/bin/sh", "-c", script] if script.ends_with("./hook rotate") => {
                self.primary_for(host, id)?;
            }
            // The import of an empty dump.
            ["/bin/sh", ..] => {
                let (source, primary) = self.primary_for(host, id)?;
                let now = self.now();
                let cluster = self
                    .cluster_of(source, &primary)
                    .ok_or("the server has no data")?;
                cluster.writes = Writes::default();
                cluster.commits.push((TRUNCATION, now));
                let (owner, _) = self
                    .process(source, &primary)
                    .data
                    .clone()
                    .expect("a server has data");
                // A recovery to this very millisecond includes it.
                self.ledger(&owner)
                    .history
                    .push((Millis(now.0 - 1), Writes::default()));
                self.stream(source, &primary);
            }
            ["./hook", "check" | "check-replicas", ..] | ["env", ..] => {}
            _ => unreachable!("the hook has no model of {words:?}"),
        }
        Ok(String::new())
    }
}

/// Runs the hook beside a server.
pub fn start(daemon: Daemon, command: AppCommand) -> Result<RunningCommand, CallError> {
    let Within::Instance {
        release,
        ordinal,
        created,
    } = command.within
    else {
        unreachable!("hooks run in replicas")
    };
    let id = InstanceId {
        app: command.app,
        release,
        ordinal,
        created,
    };
    daemon
        .site
        .lock()
        .files_of(daemon.host, &id)
        .map_err(CallError::Permanent)?;
    let (running, mut ends) = pipe();
    tokio::spawn(async move {
        let mut input = Vec::new();
        while let Some(Input::Bytes(bytes)) = ends.input.recv().await {
            input.extend(bytes);
        }
        daemon.work(10..=500).await.ok()?;
        let (output, status) = {
            let mut state = daemon.site.lock();
            // A command ends with its client, and with the replica that it runs beside.
            if ends.events.is_closed()
                || !state.is_connected(daemon.host)
                || state.files_of(daemon.host, &id).is_err()
            {
                return None;
            }
            let words = Vec::from_iter(command.words.iter().map(String::as_str));
            if words == ["./hook", "health"] {
                (CommandEvent::Errors(Vec::new()), state.health(daemon.host, &id))
            } else {
                let result = state.run_hook(daemon.host, &id, &words, &input);
                state.note(|| format!("hook in {id}: {:.40} => {result:?}", words.join(" ")));
                match result {
                    Ok(text) => (CommandEvent::Output(text.into_bytes()), 0),
                    Err(text) => (CommandEvent::Errors(text.into_bytes()), 1),
                }
            }
        };
        ends.events.send(output).await.ok()?;
        ends.events.send(CommandEvent::Ended(status)).await.ok()
    });
    Ok(running)
}
