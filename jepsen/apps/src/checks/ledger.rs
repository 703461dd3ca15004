//! Which writes each app must have, and which losses the operator has confirmed.

use super::Check;
use super::known::KnownFault;
use crate::host::copier::Archive;
use crate::host::volume::app_of;
use crate::site::State;
use crate::writes::Writes;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{addons, data, jobs};
use onward_statemachine::files::Digest;
use onward_statemachine::{Millis, Revision};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;
use uuid::Uuid;

#[derive(Clone, Default)]
pub struct Ledger {
    /// The writes that the app must serve.
    pub current: Writes,
    /// The writes whose last copy Onward must not delete. That includes those which a restore has set aside.
    pub acknowledged: Writes,
    /// `current` after each write.
    pub history: Vec<(Millis, Writes)>,
    /// When a client last got an acknowledgment.
    pub written_at: Option<Instant>,
    /// What may take the place of `current`, oldest first.
    pub replacements: Vec<Replacement>,
    pub is_failing_over: bool,
    /// Whether the operator has asked to delete the app with all of its data.
    pub is_condemned: bool,
    /// The writes that the operator knows to be lost with the backups that are being deleted.
    pub expendable: Writes,
    /// The writes in the copies that the operator has deleted.
    pub discarded: Writes,
    pub deleted_copies: BTreeSet<Uuid>,
    /// When a fault last destroyed one of its directories.
    pub damaged_at: Option<Instant>,
    /// The last revision before that.
    pub damaged_after: Option<Revision>,
    /// The former members that were given up while Onward could not know that they would have the last copy of any writes.
    pub spare_members: BTreeSet<Name>,
    /// The operations on its data that have failed since the last fault.
    pub failures: u32,
    /// The writes of each job that has ended well, its host, and the content of its directory.
    pub jobs: BTreeMap<jobs::Number, (BTreeSet<u32>, usize, Writes)>,
    pub excuses: BTreeSet<KnownFault>,
}

/// Other data that the operator has asked for, or that an alarm names.
#[derive(Clone, Default)]
pub struct Replacement {
    pub includes: Writes,
    pub excludes: Writes,
    pub replays_wal: bool,
    /// Whether its operation has succeeded. The failure of a later one does not revoke it.
    pub is_committed: bool,
}

impl Replacement {
    fn describes(&self, content: &Writes) -> bool {
        content.includes(&self.includes) && content.among(&self.excludes).is_empty()
    }
}

impl Ledger {
    /// `current`, unless other data may be about to take its place.
    pub fn clone_if_stable(&self) -> Option<Writes> {
        (self.replacements.is_empty() && !self.is_condemned).then(|| self.current.clone())
    }

    /// What the app had just before a time, if it acknowledged a write since `from`.
    pub fn content_at(&self, from: Millis, at: Millis) -> Option<Writes> {
        let last = self.history.iter().rfind(|(time, _)| *time < at);
        last.filter(|(time, _)| *time > from)
            .map(|(_, writes)| writes.clone())
    }
}

impl State {
    pub fn ledger(&mut self, app: &Name) -> &mut Ledger {
        self.ledgers.entry(app.clone()).or_default()
    }

    /// A client has learned that a write succeeded, in data that has this content.
    pub fn acknowledge(&mut self, app: &Name, host: usize, write: u32, content: &Writes) {
        self.note(|| format!("`{app}` on host-{host} acknowledges write {write}"));
        self.check_owner(app, content, "the data");
        let mut unmet = self.switch_ledger(app, host, content);
        let now = self.now();
        let row = self.read(|view| data::directories(view, app));
        let ledger = self.ledger(app);
        let missing = ledger.current.without(content);
        ledger.current = ledger.current.among(content);
        ledger.current.insert(write);
        ledger.acknowledged.insert(write);
        ledger.history.push((now, ledger.current.clone()));
        ledger.written_at = Some(Instant::now());
        // The operator has declared that an empty directory is in order.
        if ledger.is_condemned || (row.may_be_empty && ledger.damaged_at.is_some()) {
            return;
        }
        if let Some(Replacement {
            includes,
            excludes,
            replays_wal,
            ..
        }) = unmet.take()
        {
            let (lacking, extra) = (includes.without(content), excludes.among(content));
            let text = format!(
                "`{app}` has other data than was requested: it lacks writes [{lacking}], and has [{extra}]"
            );
            self.violate(
                if replays_wal {
                    Check::Recovery
                } else {
                    Check::Effects
                },
                Some(app),
                text,
            );
        } else if !missing.is_empty() {
            let text = format!(
                "`{app}` acknowledges write {write} on host-{host}, in data that lacks writes {missing}"
            );
            self.violate(Check::Durability, Some(app), text);
        }
    }

    /// Takes over the content if it is a replacement. Returns a finished replacement that it does not match.
    fn switch_ledger(&mut self, app: &Name, host: usize, content: &Writes) -> Option<Replacement> {
        if self.ledger(app).replacements.is_empty() {
            return None;
        }
        let is_pending = self.read(|view| {
            // A replica may serve for a moment after its data was given up.
            let is_given_up = data::get(view, app)?.is_none_or(|it| Some(it.node) != self.hosts[host].node)
                && addons::replication::working_group(view, app)?.is_none();
            Ok(is_given_up
                || data::backups(view, app)?.holds_app()
                || data::directories(view, app)?.load().is_some())
        });
        let ledger = self.ledger(app);
        let is_replaced = ledger.replacements.iter().any(|it| it.describes(content));
        if is_replaced {
            ledger.current = content.among(&ledger.acknowledged);
        }
        let last = ledger.replacements.drain(..).next_back();
        if is_pending {
            ledger.replacements.extend(last);
            return None;
        }
        last.filter(|it| !it.describes(content))
    }

    pub fn expect_job(
        &mut self,
        app: &Name,
        run: jobs::Number,
        host: usize,
        (written, content): (BTreeSet<u32>, Writes),
    ) {
        self.ledger(app).jobs.insert(run, (written, host, content));
    }

    /// The writes that are in any directory.
    pub fn in_directories(&self) -> Writes {
        let mut writes = Writes::default();
        let directories = self
            .hosts
            .iter()
            .flat_map(|host| host.volume.directories.values());
        directories.for_each(|it| it.files.add_to(&mut writes));
        writes
    }

    /// The writes that are in any backup or archive that the log lists.
    pub fn in_backups(&self) -> Writes {
        let digests = self.read(|view| {
            let mut digests = Vec::new();
            for (app, backups) in data::all_backups(view)? {
                digests.extend(backups.kept.iter().map(|it| it.digest));
                for chain in data::directories(view, &app)?.chains {
                    digests.extend(
                        data::batches(view, &app, chain.first, chain.last)?
                            .iter()
                            .map(|(_, it)| it.digest),
                    );
                }
            }
            Ok(digests)
        });
        self.in_archives(digests)
    }

    pub(super) fn in_archives(&self, digests: Vec<Digest>) -> Writes {
        let mut writes = Writes::default();
        for digest in digests {
            match &self.files[&digest] {
                Archive::Backup { files, .. } => files.add_to(&mut writes),
                Archive::Wal(segments) => segments
                    .iter()
                    .flat_map(|it| &it.commits)
                    .for_each(|(write, _)| writes.insert(*write)),
            }
        }
        writes
    }

    /// Onward deletes a directory.
    pub fn delete_directory(&mut self, host: usize, name: &str) {
        self.note(|| format!("host-{host} deletes {name}"));
        let Some(directory) = self.hosts[host].volume.directories.remove(name) else {
            return;
        };
        let gone = directory
            .files
            .content()
            .without(&self.in_directories())
            .without(&self.in_backups());
        let id = directory.marker.map(|it| it.identity.id);
        let is_confirmed = self
            .ledgers
            .values()
            .chain(self.trashed.values().map(|(_, ledger)| ledger))
            .any(|it| id.is_some_and(|id| it.deleted_copies.contains(&id)));
        // An agent of an earlier release deletes the data of a preview although the trash lists it.
        if !is_confirmed && !self.hosts[host].is_outdated {
            self.check_trash(&gone);
        }
        let lost = |(app, ledger): (&Name, &Ledger)| {
            let mut lost = ledger.acknowledged.among(&gone);
            // A retired member has the same writes as the copy that the operator has deleted.
            if directory.files.group.is_some() && app.0 != app_of(name) {
                lost = lost.without(&ledger.discarded);
            }
            let is_spare =
                ledger.damaged_at.is_some() && ledger.spare_members.iter().any(|it| it.0 == app_of(name));
            (!lost.is_empty() && !ledger.is_condemned && !is_confirmed && !is_spare)
                .then(|| (app.clone(), lost))
        };
        if let Some((app, lost)) = self.ledgers.iter().find_map(lost) {
            let text = format!(
                "host-{host} deletes directory `{name}` unasked, with the last copy of writes {lost}"
            );
            self.violate(Check::Durability, Some(&app), text);
        }
    }

    /// The apps that need a node for their data. A deleted app does not.
    pub fn apps_at_home_on(&self, node: onward_statemachine::NodeId) -> Vec<Name> {
        let exists = |app: &Name| {
            self.read(|view| onward_statemachine::deployments::apps::get(view, app))
                .is_some_and(|it| !it.deleting)
        };
        let homes = self.read(data::list).into_iter();
        homes
            .filter(|(app, data)| data.node == node && exists(app))
            .map(|(app, _)| app)
            .collect()
    }

    /// A node has left the cluster, although the operator has not agreed to leave data on it.
    pub fn check_departure(&mut self, node: onward_statemachine::NodeId) {
        for app in self.apps_at_home_on(node) {
            if !self.ledger(&app).current.is_empty() {
                self.violate(
                    Check::Effects,
                    Some(&app),
                    format!("node {node} has left the cluster with the data of `{app}`"),
                );
            }
        }
    }
}
