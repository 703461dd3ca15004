//! `/v1/trash`: deleted apps, previews and add-ons that can be restored.

use crate::convert::{ConvertFrom, time};
use crate::server::access::Kind;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::{Page, query};
use crate::server::problem::{NOT_FOUND, Problem, codes};
use crate::server::request::{Call, Fresh, Params, Path};
use crate::wire::latest::apps::Event;
use crate::wire::trash::{Entry, Restored};
use onward_access::AuthorizedView;
use onward_statemachine::access::{Objects, Verb};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances;
use onward_statemachine::deployments::trash::{self, Change, Id, Part, Reason, Subject};
use onward_statemachine::{Command, Fault, Reply, View, every, system, teams};

const CURSORS: Cursors = Cursors("trash");
/// How many rows are read at a time.
const PAGE_ROWS: usize = 200;

codes!(trash::Refusal {
    /// The trash has no such entry.
    NotFound => 404 "trash_not_found",
    /// The name of the entry's app now belongs to another team.
    OtherTeam => 409 "trash_other_team",
    /// The app or add-on is still being deleted.
    Incomplete => 409 "trash_incomplete",
    /// The entry is being destroyed.
    Discarded => 409 "trash_discarded",
    /// The entry is not due for destruction.
    NotDue => 409 "trash_not_due",
    /// An app or add-on of that name exists.
    Exists => 409 "trash_name_taken",
    /// The entry's data directory was deleted, and it has no backup.
    DataGone => 409 "trash_data_gone",
    /// The app cannot have this add-on.
    Addon => 409 "trash_addon",
});

endpoints! {
    tag "deployments";

    /// List deleted apps, previews and add-ons, newest first
    TRASH_LIST => list, Some(Read, App), query<WhichTrash>, list<Entry>;
    /// Restore a deleted app, preview or add-on
    TRASH_RESTORE => restore, Some(Write, App), writes, query<RestoreTrash>, answer<Restored>;
    /// Permanently delete an entry of the trash
    TRASH_DISCARD => discard, Some(Write, App), writes, query<DiscardTrash>, done;
}

query! {
    WhichTrash {
        /// Only the entries of this app and of its add-ons.
        app: Option<String>,
        fresh: Fresh,
        page: Page,
    }
}

query! {
    RestoreTrash {
        /// `false`: do not deploy the app.
        deploy: Option<bool>,
    }
}

query! {
    DiscardTrash {
        /// Do not contact the external server of an add-on, which keeps the database.
        abandon: Option<bool>,
    }
}

fn addon_of(subject: &Subject) -> Option<String> {
    match subject {
        Subject::Addon(id) => Some(id.kind.clone()),
        Subject::App(_) | Subject::Preview(_) => None,
    }
}

impl ConvertFrom<trash::Event> for Event {
    fn convert_from(event: trash::Event) -> Self {
        let trash::Event::Entry { id, subject, change } = event;
        let (step, reason) = match change {
            Change::Added { .. } => ("added", None),
            Change::Extended(_) => ("extended", None),
            Change::Completed => ("completed", None),
            Change::Bypassed => ("bypassed", None),
            Change::Restored => ("restored", None),
            Change::Discarded(Reason::Requested) => ("discarded", Some("requested")),
            Change::Discarded(Reason::Expired) => ("discarded", Some("expired")),
            Change::Discarded(Reason::DiskFull) => ("discarded", Some("disk_full")),
            Change::Discarded(Reason::TeamDeleted) => ("discarded", Some("team_deleted")),
            Change::Destroyed => ("destroyed", None),
        };
        Event::Trash {
            app: subject.app().0.clone(),
            addon: addon_of(&subject),
            entry: id.0,
            step: step.to_owned(),
            reason: reason.map(str::to_owned),
        }
    }
}

/// Whether the name of the entry's app still belongs to its team. A team that was deleted is not the present one of its name.
fn is_with_its_team(view: &dyn View, entry: &trash::Entry) -> Result<bool, Fault> {
    Ok(teams::team_of(view, entry.subject.app())? == entry.team
        && entry.discarded != Some(Reason::TeamDeleted))
}

fn may_read(view: &AuthorizedView<'_>, entry: &trash::Entry) -> Result<bool, Fault> {
    Ok(view.grants().allow(Verb::Read, Kind::App, Objects::Prefix(b""))
        || (view.may_read(Kind::App, entry.subject.app().0.as_bytes()) && is_with_its_team(view, entry)?))
}

fn described(view: &dyn View, id: Id, entry: trash::Entry) -> Result<Entry, Fault> {
    let parts = trash::parts(view, id)?;
    let backups = parts.iter().map(|part| match part {
        Part::Backups(_, shelf) => shelf.backups.len() as u64,
        _ => 0,
    });
    let kind = match entry.subject {
        Subject::App(_) => "app",
        Subject::Preview(_) => "preview",
        Subject::Addon(_) => "addon",
    };
    let state = match entry.discarded {
        Some(_) => "destroying",
        None if entry.is_complete => "restorable",
        None => "deleting",
    };
    Ok(Entry {
        id: id.0,
        kind: kind.to_owned(),
        app: entry.subject.app().0.clone(),
        addon: addon_of(&entry.subject),
        actor: entry.actor.to_string(),
        state: state.to_owned(),
        deleted: entry.deleted.0,
        deleted_at: time(entry.deleted_at),
        expires_at: time(trash::expires_at(view, &entry)?),
        backups: backups.sum(),
        stored_bytes: trash::stored_bytes(view, &parts)?,
        team: entry.team,
    })
}

async fn list(app: App, Params(which): Params<WhichTrash>) -> Answer {
    let wanted = which.app.map(|name| Name(app.stored_app(&name)));
    let first = CURSORS.number(which.page.cursor.as_deref())?.map(Id);
    let limit = which.page.limit;
    let found = app.scan(which.fresh, move |view| {
        let mut found: Vec<Entry> = Vec::new();
        for item in
            every(|before: Option<&Id>| trash::newest_first(view, before.copied().or(first), PAGE_ROWS))
        {
            let (id, entry) = item?;
            if wanted.as_ref().is_some_and(|it| it != entry.subject.app()) || !may_read(view, &entry)? {
                continue;
            }
            if found.len() == limit {
                let next = found.last().map(|it| CURSORS.cursor(&it.id.to_be_bytes()));
                return Ok((found, next));
            }
            found.push(described(view, id, entry)?);
        }
        Ok((found, None))
    });
    found
        .await?
        .map(|(rows, next)| page(rows, next, |row| row))
        .answer()
}

/// Another team's entry is reported as missing, because the ID names no app.
async fn find<T: Send>(
    app: &App,
    id: &str,
    read: impl FnOnce(&dyn View, Id, trash::Entry) -> Result<T, Fault> + Send,
) -> Result<T, Problem> {
    let found = app.read(Fresh::default(), |view| {
        let Ok(id) = id.parse().map(Id) else {
            return Ok(None);
        };
        match trash::get(view, id)? {
            Some(entry) if may_read(view, &entry)? => read(view, id, entry).map(Some),
            _ => Ok(None),
        }
    });
    let missing = || NOT_FOUND.because(format!("the trash has no entry `{id}`; see `onward trash list`"));
    Ok(found.await?.or_else(missing)?.value)
}

async fn restore(
    app: App,
    Path(id): Path<String>,
    call: Call,
    Params(RestoreTrash { deploy }): Params<RestoreTrash>,
) -> Answer {
    let (commands, mut restored) = find(&app, &id, |view, id, entry| {
        let commands = trash::restoration(view, id, &entry, deploy != Some(false))?;
        let mut addons = Vec::new();
        for command in &commands {
            if let Command::Trash(trash::Command::Restore { id, .. }) = command {
                addons.extend(trash::get(view, *id)?.and_then(|it| addon_of(&it.subject)));
            }
        }
        let restored = Restored {
            app: entry.subject.app().0.clone(),
            addons,
            rollout: None,
        };
        Ok((commands, restored))
    })
    .await?;
    let done = app.propose_together(call, commands).await?;
    if let Reply::Batch(replies) = &done.reply
        && let Some(Reply::Instances(instances::Reply::Rollout(number))) = replies.last()
    {
        restored.rollout = Some(number.0);
    }
    done.answer_with(&restored)
}

fn discarding(id: Id, app: Option<Name>, abandon: bool) -> Command {
    Command::Trash(trash::Command::Discard {
        id,
        app,
        reason: Reason::Requested,
        abandon,
    })
}

async fn discard(
    app: App,
    Path(id): Path<String>,
    call: Call,
    Params(DiscardTrash { abandon }): Params<DiscardTrash>,
) -> Answer {
    let command = find(&app, &id, |view, id, entry| {
        let owner = is_with_its_team(view, &entry)?.then(|| entry.subject.app().clone());
        Ok(discarding(id, owner, abandon == Some(true)))
    });
    app.propose(call, command.await?).await?.answer()
}

/// Proposes the deletion of an app, or the removal of its `addon`, so that nothing of it stays in the trash.
pub(super) async fn bypass(
    app: &App,
    call: Call,
    deletion: Command,
    name: &Name,
    addon: Option<&str>,
) -> Answer {
    let bypasses = app.read(Fresh::default(), |view| {
        let mut commands = Vec::new();
        if system::gate(view)?.feature_level < trash::FEATURE_LEVEL {
            return Ok(commands);
        }
        let mut names = vec![name.clone()];
        if addon.is_none() {
            let children = apps::children(view, name)?.into_iter();
            let previews = children.filter(|(_, row)| {
                row.spec
                    .delivery
                    .parent
                    .as_ref()
                    .is_some_and(|it| it.branch.is_some())
            });
            names.extend(previews.map(|(name, _)| name));
        }
        for name in names {
            // An earlier request may have begun the deletion.
            for (id, entry) in trash::of_app(view, &name)? {
                if !entry.is_complete && addon_of(&entry.subject).as_deref() == addon {
                    commands.push(discarding(id, Some(name.clone()), false));
                }
            }
            commands.push(Command::Trash(trash::Command::Bypass { app: name }));
        }
        Ok(commands)
    });
    let commands = [vec![deletion], bypasses.await?.value].concat();
    app.propose_together(call, commands).await?.answer()
}
