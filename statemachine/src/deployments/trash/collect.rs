//! Fills entries from the events of deletions.

use super::types::*;
use super::{Change, Command, Event, query, restore};
use crate::core::{Fault, View};
use crate::deployments::addons::{self, replication};
use crate::deployments::apps::{self, App, Name};
use crate::deployments::data::{self, BackupEvent, DirectoryCommand};
use crate::deployments::{buckets, instances, pushes, releases};
use crate::log::system;
use crate::{Command as AnyCommand, Event as Logged, files, recovery, teams};

fn is_enabled(view: &dyn View) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= FEATURE_LEVEL)
}

/// The events that follow the `events` of a command. `view` has the state before it.
pub(crate) fn consequences(
    view: &dyn View,
    command: &AnyCommand,
    events: &[Logged],
) -> Result<Vec<Logged>, Fault> {
    let is_relevant = matches!(
        command,
        AnyCommand::Apps(_) | AnyCommand::Addons(_) | AnyCommand::AppData(_) | AnyCommand::Trash(_)
    );
    if !is_relevant || !is_enabled(view)? {
        return Ok(Vec::new());
    }
    let mut collector = Collector {
        view,
        added: 0,
        events: Vec::new(),
    };
    for event in events {
        match event {
            Logged::Apps(apps::Event::Deleted { name }) => collector.add_app(name)?,
            Logged::Apps(apps::Event::Removed { name }) => collector.complete_app(name)?,
            Logged::AppData(data::Event::Backups {
                app,
                event: BackupEvent::Forgotten,
            }) => collector.keep_backups(app)?,
            Logged::Addons(addons::Event::Removing { id, .. }) => {
                let abandons = matches!(
                    command,
                    AnyCommand::Addons(addons::Command::Remove { abandon: true, .. })
                );
                collector.add_addon(id, abandons)?;
            }
            Logged::Addons(addons::Event::Requested { id, .. }) => collector.withdraw_removal(id)?,
            Logged::Addons(addons::Event::Removed { id }) => collector.complete_addon(id)?,
            Logged::Trash(Event::Entry {
                id,
                subject,
                change: Change::Restored,
            }) => collector.events.extend(restore::events(view, *id, subject)?),
            Logged::Trash(Event::Entry {
                id,
                change: Change::Destroyed,
                ..
            }) => {
                for part in query::parts(view, *id)? {
                    if let Part::Addon(
                        addons::Addon {
                            service: Some(service),
                            ..
                        },
                        _,
                    ) = part
                    {
                        collector.discard_bucket(service.app)?;
                    }
                }
            }
            _ => {}
        }
    }
    Ok(collector.events)
}

struct Collector<'a> {
    view: &'a dyn View,
    /// The number of entries that the command has added so far.
    added: u64,
    events: Vec<Logged>,
}

impl Collector<'_> {
    fn record(&mut self, id: Id, subject: &Subject, change: Change) {
        let subject = subject.clone();
        self.events
            .push(Logged::Trash(Event::Entry { id, subject, change }));
    }

    /// Adds nothing if the site has no trash, or the team is being purged.
    fn add(&mut self, subject: &Subject, parts: Vec<Part>) -> Result<(), Fault> {
        let team = teams::team_of(self.view, subject.app())?;
        if query::period_ms(self.view)? == 0 || teams::is_deleting(self.view, &team)? {
            return Ok(());
        }
        self.added += 1;
        let last = LAST.get(self.view, &())?.map_or(0, |id| id.0);
        let id = Id(last.max(recovery::last_skip(self.view)?.0) + self.added);
        self.record(id, subject, Change::Added { team });
        self.record(id, subject, Change::Extended(parts));
        Ok(())
    }

    /// The entry to which the remains of an app go.
    fn filling(&self, app: &Name) -> Result<Option<(Id, Subject)>, Fault> {
        let subject = match (addons::served_by(self.view, app)?, apps::get(self.view, app)?) {
            (Some(id), _) => Subject::Addon(id),
            (None, Some(row)) => subject_of(app, &row),
            (None, None) => return Ok(None),
        };
        Ok(query::filling(self.view, &subject)?.map(|id| (id, subject)))
    }

    /// The service of a group is kept only with its group, and the server of an add-on with its add-on.
    fn add_app(&mut self, name: &Name) -> Result<(), Fault> {
        let Some(row) = apps::get(self.view, name)? else {
            return Ok(());
        };
        if row.deleting || row.spec.service.is_some() || addons::served_by(self.view, name)?.is_some() {
            return Ok(());
        }
        let subject = subject_of(name, &row);
        let mut parts = Vec::new();
        for (app, row) in [(name.clone(), row)]
            .into_iter()
            .chain(apps::members(self.view, name)?)
        {
            if !row.deleting {
                let archives = files::holders(self.view, &format!("{}{app}/", apps::ARCHIVE_HOLDERS))?;
                parts.push(declaration(self.view, app, row)?);
                parts.push(Part::Archives(archives));
            }
        }
        let heads = pushes::watch(self.view, name)?.heads;
        if !heads.is_empty() && matches!(subject, Subject::App(_)) {
            let commits = heads.into_iter().map(|(name, head)| (name, head.commit));
            parts.push(Part::Heads(name.clone(), commits.collect()));
        }
        let repository = pushes::repository(self.view, name)?;
        if repository != pushes::Repository::default() {
            parts.push(Part::Repository(name.clone(), repository));
        }
        self.add(&subject, parts)
    }

    fn keep_backups(&mut self, app: &Name) -> Result<(), Fault> {
        // Other members of a database have only the backups by which they were moved.
        if let Some(addon) = addons::served_by(self.view, app)?
            && addons::get(self.view, &addon)?
                .and_then(|it| it.service)
                .is_none_or(|it| it.app != *app)
        {
            return Ok(());
        }
        if let Some((id, subject)) = self.filling(app)?
            && let Some(shelf) = data::Shelf::read(self.view, app)?
        {
            let part = Part::Backups(app.clone(), Box::new(shelf));
            self.record(id, &subject, Change::Extended(vec![part]));
        }
        Ok(())
    }

    fn complete_app(&mut self, app: &Name) -> Result<(), Fault> {
        match self.filling(app)? {
            Some((id, subject @ Subject::App(_))) => self.record(id, &subject, Change::Completed),
            Some((id, subject @ Subject::Preview(_))) => {
                self.record(id, &subject, Change::Extended(vec![directories(self.view, app)?]));
                self.record(id, &subject, Change::Completed);
            }
            Some((_, Subject::Addon(_))) | None => {}
        }
        Ok(())
    }

    fn add_addon(&mut self, addon: &addons::Id, abandons: bool) -> Result<(), Fault> {
        let Some(row) = addons::get(self.view, addon)? else {
            return Ok(());
        };
        let subject = Subject::Addon(addon.clone());
        let mut parts = Vec::from_iter(abandons.then_some(Part::Abandoned));
        if row.is_removing() {
            if abandons && let Some(id) = query::filling(self.view, &subject)? {
                self.record(id, &subject, Change::Extended(parts));
            }
            return Ok(());
        }
        // An add-on that goes with its preview is kept only if the preview is.
        let follows_preview =
            row.is_preview && apps::get(self.view, &addon.app)?.is_none_or(|it| it.deleting);
        let is_kept = |(_, entry): &(Id, Entry)| {
            matches!(entry.subject, Subject::Preview(_))
                && entry.discarded.is_none()
                && entry.deleted > row.created
        };
        if !row.has_been_ready()
            || (follows_preview && !query::of_app(self.view, &addon.app)?.iter().any(is_kept))
        {
            return Ok(());
        }
        let options = addons::configuration(self.view, addon)?.applied;
        parts.push(Part::Addon(row, Box::new(options)));
        self.add(&subject, parts)
    }

    fn discard_bucket(&mut self, bucket: Name) -> Result<(), Fault> {
        if buckets::exists(self.view, &bucket)? {
            self.events
                .push(Logged::Buckets(buckets::Event::Discarded { bucket }));
        }
        Ok(())
    }

    /// A request has withdrawn a removal that a recovery had paused.
    fn withdraw_removal(&mut self, addon: &addons::Id) -> Result<(), Fault> {
        let subject = Subject::Addon(addon.clone());
        if let Some(id) = query::filling(self.view, &subject)? {
            self.record(id, &subject, Change::Restored);
            self.events
                .extend(restore::data_events(self.view, &query::parts(self.view, id)?)?);
        }
        Ok(())
    }

    fn complete_addon(&mut self, addon: &addons::Id) -> Result<(), Fault> {
        let Some(service) = addons::get(self.view, addon)?.and_then(|row| row.service) else {
            return Ok(());
        };
        // A restored add-on has its backups before it has a service app, whose deletion would forget them.
        self.keep_backups(&service.app)?;
        if let Some(shelf) = data::Shelf::read(self.view, &service.app)? {
            self.events
                .extend(shelf.removal(&service.app).into_iter().map(Logged::AppData));
        }
        let subject = Subject::Addon(addon.clone());
        let Some(id) = query::filling(self.view, &subject)? else {
            return self.discard_bucket(service.app);
        };
        let retired = replication::get(self.view, addon)?.unwrap_or_default().retired;
        let mut parts = vec![directories(self.view, &service.app)?];
        for member in &retired {
            parts.push(directories(self.view, &member.app)?);
        }
        parts.push(Part::Retired(retired));
        self.record(id, &subject, Change::Extended(parts));
        self.record(id, &subject, Change::Completed);
        Ok(())
    }
}

fn subject_of(name: &Name, row: &App) -> Subject {
    match &row.spec.delivery.parent {
        Some(apps::Parent { branch: Some(_), .. }) => Subject::Preview(name.clone()),
        _ => Subject::App(name.clone()),
    }
}

fn declaration(view: &dyn View, app: Name, row: App) -> Result<Part, Fault> {
    let release = match instances::serving(view, &app)?.and_then(|it| it.release) {
        Some(number) => releases::get(view, &app, number)?,
        None => None,
    };
    // The restore is a deploy, which must not bring back the configuration that a rollback has left behind.
    let is_rolled_back = instances::last_change(view, &app)?
        .is_some_and(|it| it.kind == instances::Kind::Rollback && it.created > row.modified);
    let former = apps::FormerHosts::read(view, &app)?;
    let serving_spec = release
        .as_ref()
        .filter(|_| is_rolled_back && !row.spec.is_group())
        .map(|release| {
            let spec = release.spec.clone().with_later_volumes(&row.spec, |_| true);
            spec.to_declaration(&row.spec, &former)
        });
    let activity = match release {
        _ if !row.running => Activity::Stopped,
        None => Activity::NeverDeployed,
        Some(release) => {
            let source = &row.spec.source;
            let is_own = source.repository().is_some() && source.has_commits_of(release.spec.origin());
            Activity::Serving(is_own.then_some(release.commit))
        }
    };
    let spec = Box::new(serving_spec.unwrap_or(row.spec));
    Ok(Part::Declaration { app, spec, activity })
}

/// The directories of an app that no earlier entry keeps.
fn directories(view: &dyn View, app: &Name) -> Result<Part, Fault> {
    let row = data::directories(view, app)?;
    Ok(Part::Directories {
        app: app.clone(),
        current: row.current,
        copies: unkept_copies(view, app, &row)?,
    })
}

fn unkept_copies(view: &dyn View, app: &Name, row: &data::Directories) -> Result<Vec<data::Identity>, Fault> {
    let mut copies = Vec::from_iter(row.copies.iter().map(|copy| copy.observed.identity));
    for (id, entry) in query::of_app(view, app)? {
        for (owner, kept) in query::directories(view, &entry, &query::parts(view, id)?)? {
            copies.retain(|it| owner != *app || *it != kept.observed.identity);
        }
    }
    Ok(copies)
}

/// The commands that run once `command` is accepted. `view` has the state before it.
pub(crate) fn follow_ups(view: &dyn View, command: &AnyCommand) -> Result<Vec<AnyCommand>, Fault> {
    match command {
        AnyCommand::Apps(apps::Command::Remove { name }) if is_enabled(view)? => clear_preview(view, name),
        AnyCommand::Trash(Command::Destroy { id }) => release_packs(view, *id),
        _ => Ok(Vec::new()),
    }
}

/// The next preview of the branch starts without data, so the directories are set aside or deleted.
fn clear_preview(view: &dyn View, app: &Name) -> Result<Vec<AnyCommand>, Fault> {
    let Some(subject @ Subject::Preview(_)) = apps::get(view, app)?.map(|row| subject_of(app, &row)) else {
        return Ok(Vec::new());
    };
    let row = data::directories(view, app)?;
    if query::filling(view, &subject)?.is_some() {
        let give_up = AnyCommand::AppData(data::Command::GiveUp { app: app.clone() });
        return Ok(Vec::from_iter(row.current.map(|_| give_up)));
    }
    let delete = |data::Identity { id, .. }| DirectoryCommand::Delete { id, has_left: false }.on(app);
    Ok(unkept_copies(view, app, &row)?.into_iter().map(delete).collect())
}

/// Nothing else looks for the packs of a repository that no longer exists.
fn release_packs(view: &dyn View, id: Id) -> Result<Vec<AnyCommand>, Fault> {
    let mut commands = Vec::new();
    for part in query::parts(view, id)? {
        if let Part::Repository(app, repository) = part {
            let in_use = pushes::repository(view, &app)?.packs;
            for pack in repository.packs.into_iter().filter(|it| !in_use.contains(it)) {
                let holder = pushes::holder(&app, pack);
                commands.push(AnyCommand::Files(files::Command::Release { holder }));
            }
        }
    }
    Ok(commands)
}

/// A team's trash goes with the team, so that a later team of that name finds nothing.
pub(crate) fn team_follow_ups(view: &dyn View, command: &teams::Command) -> Result<Vec<AnyCommand>, Fault> {
    let (teams::Command::Purge { name } | teams::Command::Delete { name }) = command else {
        return Ok(Vec::new());
    };
    let mut own = Vec::new();
    for (id, entry) in query::all(view)? {
        // A purge also deletes the data of an entry whose name an operator has since given to the team.
        let is_purged = matches!(command, teams::Command::Purge { .. })
            && teams::team_of(view, entry.subject.app())? == *name;
        if entry.team == *name || is_purged {
            own.push(id);
        }
    }
    let discard = |id| Command::Discard {
        id,
        app: None,
        reason: Reason::TeamDeleted,
        abandon: false,
    };
    Ok(own.into_iter().map(discard).map(AnyCommand::Trash).collect())
}
