//! Follows the log: checks the rows after each command, and notes what the operator has confirmed.

use super::Check;
use super::ledger::{Ledger, Replacement};
use crate::host::volume::Directory;
use crate::site::State;
use crate::writes::Writes;
use onward_node::alarms::AppAlarm;
use onward_runner_host::data::Content;
use onward_statemachine::deployments::addons::{self, replication};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{
    self, BackupCommand, BackupEvent, DirectoryCommand, DirectoryEvent, Operation, Purpose, TaskFiles,
};
use onward_statemachine::deployments::jobs;
use onward_statemachine::operations::{self, Kind, Outcome, Subject, site};
use onward_statemachine::recovery::Work;
use onward_statemachine::{Command, Event, recovery, teams};
use std::collections::BTreeSet;
use std::time::Duration;

/// A disk that fails this shortly before a command is applied has failed after the command's own check.
const REQUEST_TIME: Duration = Duration::from_millis(50);

fn deletes_backups(event: &Event) -> bool {
    matches!(
        event,
        Event::AppData(
            data::Event::Directories {
                event: DirectoryEvent::BackupDeleted { .. } | DirectoryEvent::WalExpired { .. },
                ..
            } | data::Event::Backups {
                event: BackupEvent::Forgotten,
                ..
            }
        )
    )
}

impl State {
    /// The writes in all backups, if these events delete any.
    pub fn before_events(&self, events: &[Event]) -> Option<Writes> {
        events.iter().any(deletes_backups).then(|| self.in_backups())
    }

    /// `request` is the command, if it is the operator's.
    pub fn after_events(&mut self, request: Option<&Command>, events: &[Event], backed_up: Option<Writes>) {
        if events.is_empty() {
            return;
        }
        let mut changed = BTreeSet::new();
        for event in events {
            match event {
                Event::AppData(event) => {
                    changed.insert(event.app());
                    self.follow_data(event);
                }
                Event::Apps(apps::Event::Removed { name }) => drop(changed.insert(name)),
                Event::Apps(apps::Event::Set { name, .. }) => self.follow_creation(name),
                Event::Apps(apps::Event::Deleted { name }) => self.follow_deletion(name),
                Event::Addons(addons::Event::Replication {
                    id,
                    event: replication::Event::Forgotten { member },
                }) => self.follow_retirement(id, member),
                Event::Operations(event) => self.follow_evacuation(event),
                Event::Teams(teams::Event::Assigned { .. }) => {
                    self.last_write_at
                        .insert(self.cluster.log.revision, self.last_write);
                }
                Event::Recovery(recovery::Event::Resumed {
                    work: Work::TeamDeletion { team, .. },
                }) => self.condemn_team(team),
                Event::Trash(event) => self.follow_trash(event),
                // The lost part of the log may have restored or destroyed any entry.
                Event::Recovery(recovery::Event::Began { .. }) => self.trashed.clear(),
                Event::Jobs(jobs::Event::Ended { app, number, failure }) => {
                    self.follow_job(app, *number, failure.is_none());
                }
                _ => {}
            }
        }
        let gone = backed_up.map(|before| before.without(&self.in_backups()).without(&self.in_directories()));
        if let Some(request) = request {
            self.confirm(request, gone.as_ref());
        }
        for app in changed {
            for rule in self.read(|view| data::broken_rules(view, app)) {
                self.violate(Check::Rows, None, format!("`{app}` breaks the rule that {rule}"));
            }
            let ledger = self.ledger(app);
            let lost = gone
                .as_ref()
                .map(|gone| ledger.current.among(gone).without(&ledger.expendable));
            let is_replaced = ledger.is_condemned || !ledger.replacements.is_empty();
            if let Some(lost) = lost.filter(|it| !it.is_empty() && !is_replaced) {
                self.violate(
                    Check::Durability,
                    Some(app),
                    format!("the backups of `{app}` are deleted with the last copy of writes {lost}"),
                );
            }
        }
    }

    fn follow_evacuation(&mut self, event: &site::Event) {
        if let site::Event::Recorded {
            subject: Subject::Node(node),
            event:
                operations::Event::Ended {
                    kind,
                    outcome: Outcome::Succeeded,
                    ..
                },
        } = *event
        {
            self.check_departure(node);
            if kind == Kind::Removal {
                self.leave(node);
            }
        }
    }

    fn follow_data(&mut self, event: &data::Event) {
        let app = event.app();
        match event {
            data::Event::Directories {
                event: DirectoryEvent::Advanced { operation },
                ..
            } => {
                if let Operation::Unpack { purpose } = **operation {
                    let is_failover = matches!(purpose, Purpose::Failover { .. });
                    self.ledger(app).is_failing_over = is_failover;
                    if is_failover {
                        self.expect_restore(app);
                    }
                }
            }
            data::Event::Directories {
                event: DirectoryEvent::VersionChanging(change),
                ..
            } if matches!(change.source, Some(data::UpgradeSource::Copy(_))) => self.expect_restore(app),
            data::Event::Directories {
                event: DirectoryEvent::Committed { .. },
                ..
            } => {
                self.ledger(app)
                    .replacements
                    .iter_mut()
                    .for_each(|it| it.is_committed = true);
                let alarms = self.read(|view| onward_api::app_alarms(view, app));
                let is_named = alarms.iter().any(|it| matches!(it, AppAlarm::DataLost { .. }));
                let is_given_up = self.is_deleted(app) || self.read(|view| data::get(view, app)).is_none();
                if std::mem::take(&mut self.ledger(app).is_failing_over) && !is_named && !is_given_up {
                    self.violate(
                        Check::Durability,
                        Some(app),
                        format!("`{app}` has failed over without an alarm"),
                    );
                }
            }
            data::Event::Directories {
                event: DirectoryEvent::Abandoned,
                ..
            } => {
                // The services of a group may have served from the data that is given up.
                let is_group = self
                    .read(|view| apps::get(view, app))
                    .is_some_and(|it| it.spec.is_group());
                let may_have_switched = is_group || self.is_deleted(app);
                let ledger = self.ledger(app);
                ledger.failures += 1;
                ledger.is_failing_over = false;
                if !may_have_switched {
                    ledger.replacements.pop_if(|it| !it.is_committed);
                }
                if may_have_switched || !ledger.replacements.is_empty() {
                    self.expect_current_directory(app);
                }
            }
            data::Event::Directories {
                event: DirectoryEvent::Interrupted,
                ..
            } => {
                self.ledger(app).is_failing_over = false;
                if self.ledger(app).replacements.is_empty() {
                    return;
                }
                // The other members still have the data from before the restore, and may continue with it.
                if self.read(|view| replication::group_of(view, app)).is_some() {
                    self.expect_anything(app);
                } else {
                    self.expect_current_directory(app);
                }
            }
            _ => {}
        }
    }

    fn is_deleted(&self, app: &Name) -> bool {
        self.read(|view| apps::get(view, app))
            .is_none_or(|it| it.deleting)
    }

    fn expect_current_directory(&mut self, app: &Name) {
        let last = self.ledger(app).replacements.last();
        if last.is_some_and(|it| it.includes.is_empty() && it.excludes.is_empty()) {
            return;
        }
        let current = self.read(|view| data::directories(view, app)).current;
        let includes = current.map(|it| self.content_of(it.id)).unwrap_or_default();
        self.ledger(app).replacements.push(Replacement {
            includes,
            is_committed: true,
            ..Replacement::default()
        });
    }

    /// An app that is created again continues with whatever data is left of its name.
    fn follow_creation(&mut self, app: &Name) {
        if self
            .read(|view| apps::get(view, app))
            .is_none_or(|it| it.created != self.cluster.log.revision)
        {
            return;
        }
        let has_data = self.read(|view| data::get(view, app)).is_some();
        let is_purged = self.read(|view| teams::is_deleting(view, &teams::team_of(view, app)?));
        let remaining = self.in_directories();
        let ledger = self.ledger(app);
        ledger.current = ledger.current.among(&remaining);
        if ledger.is_condemned {
            *ledger = Ledger {
                excuses: ledger.excuses.clone(),
                ..Ledger::default()
            };
        } else if !has_data {
            ledger.current = Writes::default();
            ledger.replacements.clear();
        }
        ledger.is_condemned = is_purged;
    }

    fn follow_deletion(&mut self, app: &Name) {
        if self
            .read(|view| apps::get(view, app))
            .is_some_and(|it| it.spec.delivery.parent.is_some())
        {
            self.ledger(app).is_condemned = true;
        }
    }

    fn follow_job(&mut self, app: &Name, run: jobs::Number, has_succeeded: bool) {
        let Some((written, host, content)) = self.ledger(app).jobs.remove(&run).filter(|_| has_succeeded)
        else {
            return;
        };
        let written = Writes::from_iter(written);
        let current = self
            .read(|view| data::get(view, app))
            .and_then(|data| self.host_of(data.node));
        let is_shared = content.count() > written.count();
        let ledger = self.ledger(app);
        if !is_shared && !ledger.current.is_empty() && current != Some(host) {
            let text = format!(
                "a job of `{app}` has succeeded on host-{host}, and its writes {written} are not in the app's data"
            );
            self.violate(Check::Effects, Some(app), text);
        } else if ledger.replacements.is_empty() {
            ledger.current.add(&written);
            ledger.acknowledged.add(&written);
        }
    }

    fn directory_with(&self, id: uuid::Uuid) -> Option<&Directory> {
        let mut directories = self
            .hosts
            .iter()
            .flat_map(|host| host.volume.directories.values());
        directories.find(|it| it.marker.is_some_and(|marker| marker.identity.id == id))
    }

    pub(super) fn content_of(&self, id: uuid::Uuid) -> Writes {
        let content = |it: &Directory| match (&it.files.dump, it.marker.map(|marker| marker.content)) {
            (Some(dump), Some(Content::Dump)) => dump.writes().clone(),
            _ => it.files.content().clone(),
        };
        self.directory_with(id).map(content).unwrap_or_default()
    }

    fn database_in(&self, id: uuid::Uuid) -> Writes {
        let cluster = self.directory_with(id).and_then(|it| it.files.postgres.as_ref());
        cluster.map(|it| it.writes.clone()).unwrap_or_default()
    }

    /// Notes the data that the operation in progress is to bring back.
    fn expect_restore(&mut self, app: &Name) {
        let (backups, row) = self.read(|view| Ok((data::backups(view, app)?, data::directories(view, app)?)));
        let backup = backups.restoring.as_ref().and_then(|it| backups.get(it.backup?));
        let unpacked = backup.and_then(|it| self.unpacked(it.digest, &TaskFiles::None).ok());
        let is_unreplayed = unpacked.as_ref().is_some_and(|files| files.recovery.is_some());
        // That WAL may replace everything in its base.
        let complete = unpacked.filter(|_| !is_unreplayed);
        let mut includes = complete.map(|files| files.content().clone()).unwrap_or_default();
        match (&row.operation, &row.replay) {
            (
                Some(Operation::Switch {
                    to: Some(id),
                    purpose: Purpose::Use,
                }),
                _,
            ) => includes = self.content_of(*id),
            // The copy may be that of a member which still runs, and has yet to get the last commits.
            (Some(Operation::SaveCopy(copy)), _) => {
                let includes = self.database_in(copy.id);
                return self.ledger(app).replacements.push(Replacement {
                    includes,
                    ..Replacement::default()
                });
            }
            (Some(Operation::Unpack { .. }), _) => {}
            // An undo has canceled an operation.
            _ => return,
        }
        let mut directories = self
            .hosts
            .iter()
            .flat_map(|host| host.volume.directories.values());
        let has_unreplayed_wal = is_unreplayed || directories.any(|it| it.files.recovery.is_some());
        if has_unreplayed_wal && matches!(row.operation, Some(Operation::Switch { .. })) {
            includes = Writes::default();
        }
        let ledger = self.ledger(app);
        let mut excludes = if has_unreplayed_wal {
            Writes::default()
        } else {
            ledger.current.without(&includes)
        };
        if let Some(replay) = &row.replay {
            let base = row
                .chains
                .iter()
                .flat_map(|it| &it.bases)
                .find(|it| it.backup == replay.backup);
            includes = ledger
                .content_at(base.map_or(replay.until, |it| it.from), replay.until)
                .unwrap_or(includes);
            let before = ledger.history.iter().rfind(|(at, _)| *at <= replay.until);
            let earlier = before.map(|(_, writes)| writes.clone()).unwrap_or_default();
            excludes = replay
                .target
                .map(|_| excludes.without(&includes).without(&earlier))
                .unwrap_or_default();
        }
        ledger.replacements.push(Replacement {
            includes,
            excludes,
            replays_wal: row.replay.is_some(),
            is_committed: false,
        });
    }

    /// Onward knows of a damaged directory at the latest when it has replaced it.
    fn follow_retirement(&mut self, id: &addons::Id, member: &Name) {
        let Some(service) = self.read(|view| addons::get(view, id)).and_then(|it| it.service) else {
            return;
        };
        let replaced = self.read(|view| data::directories(view, &service.app)).replaced;
        let ledger = self.ledger(&service.app);
        if ledger.damaged_after.is_none_or(|it| replaced <= it) {
            ledger.spare_members.insert(member.clone());
        }
    }

    fn expect_anything(&mut self, app: &Name) {
        self.ledger(app).replacements.push(Replacement {
            is_committed: true,
            ..Replacement::default()
        });
    }

    fn confirm(&mut self, request: &Command, gone: Option<&Writes>) {
        match request {
            Command::Batch(commands) => commands.iter().for_each(|command| self.confirm(command, gone)),
            Command::AppData(data::Command::GiveUp { app }) => self.expect_anything(app),
            Command::AppData(data::Command::Backups {
                app,
                command: BackupCommand::Restore { .. },
            }) => self.expect_restore(app),
            Command::AppData(data::Command::Directories { app, command }) => match command {
                DirectoryCommand::Recover { .. }
                | DirectoryCommand::RestoreCopy { .. }
                | DirectoryCommand::Use { .. }
                | DirectoryCommand::Undo => {
                    // A preview can take the directory of its predecessor into use.
                    self.trashed.retain(|_, (owner, _)| owner != app);
                    self.expect_restore(app);
                }
                DirectoryCommand::Import { .. } => self.expect_anything(app),
                DirectoryCommand::Delete { id, .. } => {
                    let content = self.content_of(*id);
                    self.ledger(app).discarded.add(&content);
                    // A new app of the name starts a new ledger, perhaps before the node has deleted the copy.
                    for (_, trashed) in self.trashed.values_mut() {
                        trashed.deleted_copies.insert(*id);
                    }
                    let ledger = self.ledger(app);
                    ledger.acknowledged = ledger.acknowledged.without(&content.without(&ledger.current));
                    ledger.deleted_copies.insert(*id);
                }
                DirectoryCommand::DeleteBackup { .. } => self
                    .ledger(app)
                    .expendable
                    .add(&gone.cloned().unwrap_or_default()),
                _ => {}
            },
            Command::Apps(
                apps::Command::Delete { name, .. } | apps::Command::DeleteLastCopy { name, .. },
            ) => {
                let is_forced = matches!(request, Command::Apps(apps::Command::DeleteLastCopy { .. }));
                let revision = self.cluster.log.revision;
                if self
                    .read(|view| apps::get(view, name))
                    .is_some_and(|it| it.modified != revision)
                {
                    // An earlier request has deleted it.
                    return;
                }
                let kept = self.in_directories();
                let may_be_empty = self.read(|view| data::directories(view, name)).may_be_empty;
                let restored = self.read(|view| data::directories(view, name));
                let ledger = self.ledger(name);
                // With the backups goes the directory that a failed restore has unpacked from one of them.
                if is_forced && matches!(restored.operation, Some(Operation::Revert { .. })) {
                    ledger.deleted_copies.extend(restored.current.map(|it| it.id));
                }
                let is_doomed = |it: &&data::Directory| is_forced && it.order == Some(data::Order::Delete);
                let doomed = restored.copies.iter().filter(is_doomed);
                ledger
                    .deleted_copies
                    .extend(doomed.map(|it| it.observed.identity.id));
                // A deletion promises that the data stays on its node.
                let knows_all = is_forced
                    || may_be_empty
                    || ledger.damaged_at.is_some_and(|at| at.elapsed() < REQUEST_TIME);
                let unknown = if knows_all {
                    Writes::default()
                } else {
                    ledger.current.without(&kept)
                };
                ledger.expendable = Writes::from_iter(0..u32::from(u16::MAX)).without(&unknown);
            }
            Command::Addons(command) => self.confirm_addon(command),
            Command::Teams(teams::Command::Purge { name }) => self.condemn_team(name),
            _ => {}
        }
    }

    fn condemn_team(&mut self, team: &str) {
        for app in Vec::from_iter(self.ledgers.keys().cloned()) {
            if self.read(|view| teams::team_of(view, &app)) == team {
                self.ledger(&app).is_condemned = true;
                self.trashed.retain(|_, (owner, _)| *owner != app);
            }
        }
    }

    fn confirm_addon(&mut self, command: &addons::Command) {
        let (addons::Command::Remove { id, .. }
        | addons::Command::Replication {
            id,
            command: replication::Command::Promote { .. },
        }) = command
        else {
            return;
        };
        let Some(service) = self.read(|view| addons::get(view, id)).and_then(|it| it.service) else {
            return;
        };
        if matches!(command, addons::Command::Remove { .. }) {
            self.ledger(&service.app).is_condemned = true;
        } else {
            self.expect_anything(&service.app);
        }
    }
}
