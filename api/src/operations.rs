//! `/v1/operations`: work that continues after its request.

use crate::convert::{ConvertFrom, time};
use crate::deployments::addon_names;
use crate::server::access::Kind as ObjectKind;
use crate::server::answer::{Answer, Done, ReadResult, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::{Page, Read, query};
use crate::server::problem::{Coded, NOT_FOUND, Problem, QUERY_INVALID, codes};
use crate::server::request::{Call, Fresh, Params, Path};
use crate::subjects::{self, AffectedObjects};
use crate::wire::latest::apps::Event;
use crate::wire::operations::{Operation, Receipt};
use onward_access::AuthorizedView;
use onward_statemachine::access::{Objects, Verb};
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, DirectoryCommand};
use onward_statemachine::operations::{self, Fact, Id, Kind, Outcome, Step, Subject, site};
use onward_statemachine::{Command, Fault, Reply, View, every, teams};
use std::collections::BTreeSet;

const STATES: [&str; 5] = ["running", "succeeded", "failed", "canceled", "superseded"];
const CURSORS: Cursors = Cursors("operations");
/// How many rows are read at a time.
const PAGE_ROWS: usize = 200;

codes!(site::Refusal {
    /// The operation is not an evacuation in progress.
    NotEvacuating => 409 "operation_not_evacuating",
});

endpoints! {
    tag "deployments";

    /// List operations, newest first
    OPERATION_LIST => list, Any(Read), query<WhichOperations>, list<Operation>;
    /// Get the step or the outcome of an operation
    OPERATION_GET => get, Any(Read), query<Read>, answer<Operation>;
    /// Cancel an operation, which then reverts its unfinished steps
    OPERATION_CANCEL => cancel, Any(Write), writes, done;
}

query! {
    WhichOperations {
        /// Only the operations of this app and of its add-ons.
        app: Option<String>,
        /// Only the operations in this state: `running`, `succeeded`, `failed`, `canceled` or `superseded`.
        state: Option<String>,
        fresh: Fresh,
        page: Page,
    }
}

impl Done {
    /// Answers with the operation that carries out the request.
    pub(crate) fn answer_receipt(&self) -> Answer {
        let reply = match &self.reply {
            Reply::Batch(replies) => replies.first().unwrap_or(&Reply::None),
            reply => reply,
        };
        let operation = match reply {
            Reply::AppData(data::Reply::Operation(id)) | Reply::Operations(site::Reply::Operation(id)) => {
                Some(id.0)
            }
            _ => None,
        };
        self.answer_with(&Receipt { operation })
    }
}

pub(crate) fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Backup => "backup",
        Kind::Verification => "verification",
        Kind::Restore => "restore",
        Kind::Recovery => "recovery",
        Kind::Undo => "undo",
        Kind::Move => "move",
        Kind::Failover => "failover",
        Kind::Switch => "switch",
        Kind::Import => "import",
        Kind::Rebuild => "rebuild",
        Kind::Evacuation => "evacuation",
        Kind::Removal => "removal",
        Kind::SiteSwitch => "site_switch",
        Kind::Purge => "purge",
        Kind::Upgrade => "upgrade",
    }
}

pub(crate) fn step_name(step: Step) -> &'static str {
    match step {
        Step::Queued => "queued",
        Step::Saving => "saving",
        Step::Verifying => "verifying",
        Step::Unpacking => "unpacking",
        Step::Switching => "switching",
        Step::Starting => "starting",
        Step::AwaitingStart => "awaiting_start",
        Step::Reverting => "reverting",
        Step::Loading => "loading",
        Step::Moving => "moving",
        Step::Deleting => "deleting",
    }
}

/// The state, and the reason of a failure.
fn state(outcome: Option<&Outcome>) -> (&'static str, Option<String>) {
    match outcome {
        None => ("running", None),
        Some(Outcome::Succeeded) => ("succeeded", None),
        Some(Outcome::Canceled) => ("canceled", None),
        Some(Outcome::Superseded) => ("superseded", None),
        Some(Outcome::Failed(failure)) => ("failed", Some(failure.to_string())),
    }
}

/// The operation's ID, kind and state, and the reason of its failure.
fn summary(event: operations::Event) -> (u64, String, String, Option<String>) {
    let (id, kind, (state, reason)) = match event {
        operations::Event::Began { id, kind, .. } => (id, kind, state(None)),
        operations::Event::Ended {
            id, kind, outcome, ..
        } => (id, kind, state(Some(&outcome))),
    };
    (id.0, kind_name(kind).to_owned(), state.to_owned(), reason)
}

pub(crate) fn event(app: Name, event: operations::Event) -> Event {
    let (operation, kind, state, reason) = summary(event);
    Event::Operation {
        app: app.0,
        operation,
        kind,
        state,
        reason,
    }
}

impl ConvertFrom<site::Event> for Event {
    fn convert_from(site::Event::Recorded { subject, event }: site::Event) -> Self {
        // The reason names an app, which the reader of these events may not be allowed to see.
        let (operation, kind, state, _) = summary(event);
        Event::SiteOperation {
            subject: subject.to_string(),
            operation,
            kind,
            state,
        }
    }
}

impl AffectedObjects for site::Event {
    fn affected_objects(&self, found: &mut BTreeSet<subjects::Subject>) {
        if let site::Event::Recorded {
            subject: Subject::Team(team),
            ..
        } = self
        {
            found.insert(subjects::Subject::Team(subjects::Team(team.clone())));
        }
    }
}

/// The members of a later team of the same name must not see a purge.
fn may_read(view: &AuthorizedView<'_>, row: &operations::Operation) -> bool {
    let allows = |verb, kind, objects| view.grants().allow(verb, kind, objects);
    match &row.subject {
        Subject::App(app) => view.may_read(ObjectKind::App, app.0.as_bytes()),
        Subject::Team(team) => {
            allows(Verb::Read, ObjectKind::Team, Objects::Prefix(b""))
                || allows(Verb::Write, ObjectKind::Team, Objects::named(team))
        }
        Subject::Node(_) | Subject::Site => {
            allows(Verb::Read, ObjectKind::App, Objects::Prefix(b""))
                || allows(Verb::Write, ObjectKind::Cluster, Objects::ONLY)
        }
    }
}

fn described(view: &dyn View, id: Id, row: &operations::Operation) -> Result<Operation, Fault> {
    let (state, details) = state(row.end.as_ref().map(|(_, outcome)| outcome));
    let mut operation = Operation {
        id: id.0,
        kind: kind_name(row.kind).to_owned(),
        subject: row.subject.to_string(),
        addon: match &row.subject {
            Subject::App(app) => addon_names::of(view, app)?,
            _ => None,
        },
        actor: row.actor.to_string(),
        state: state.to_owned(),
        step: None,
        began_at: time(row.began_at),
        ended_at: row.end.as_ref().map(|(at, _)| time(*at)),
        backup: None,
        node: None,
        remaining: None,
        details,
    };
    for fact in &row.facts {
        match fact {
            Fact::Backup(backup) => operation.backup = Some(*backup),
            Fact::Node(node) => operation.node = Some(node.0),
            Fact::Notes(notes) => operation.details = Some(notes.clone()),
            Fact::Sources(_) => {}
        }
    }
    if row.end.is_some() {
        return Ok(operation);
    }
    let step = match &row.subject {
        Subject::App(app) => data::progress(view, app, id)?.map(|progress| {
            operation.node = progress.node.map(|node| node.0).or(operation.node);
            progress.step
        }),
        Subject::Node(_) | Subject::Site => {
            operation.remaining = Some(site::remaining(view, row)?.len() as u64);
            Some(Step::Moving)
        }
        Subject::Team(_) => Some(Step::Deleting),
    };
    operation.step = step.map(|step| step_name(step).to_owned());
    Ok(operation)
}

/// Whether `subject` is this app, or serves one of its add-ons.
fn belongs_to(view: &dyn View, subject: &Subject, app: &Name) -> Result<bool, Fault> {
    let Subject::App(subject) = subject else {
        return Ok(false);
    };
    Ok(subject == app || addons::served_by(view, subject)?.is_some_and(|id| id.app == *app))
}

async fn list(app: App, Params(which): Params<WhichOperations>) -> Answer {
    let wanted_state = which.state;
    if wanted_state.as_deref().is_some_and(|it| !STATES.contains(&it)) {
        let states = STATES.join(", ");
        return Err(QUERY_INVALID.because(format!("query parameter `state` must be one of {states}")));
    }
    let wanted_app = which.app.map(|name| app.stored_app_or_addon(&name));
    let (first, limit) = (
        CURSORS.number(which.page.cursor.as_deref())?.map(Id),
        which.page.limit,
    );
    let found = app.scan(which.fresh, move |view| {
        let mut found = Vec::new();
        for item in
            every(|before: Option<&Id>| operations::newest_first(view, before.copied().or(first), PAGE_ROWS))
        {
            let (id, row) = item?;
            let (state, _) = state(row.end.as_ref().map(|(_, outcome)| outcome));
            if !may_read(view, &row) || wanted_state.as_deref().is_some_and(|it| it != state) {
                continue;
            }
            if let Some(wanted) = &wanted_app
                && !belongs_to(view, &row.subject, wanted)?
            {
                continue;
            }
            if found.len() == limit {
                let last = found
                    .last()
                    .map(|it: &Operation| CURSORS.cursor(&it.id.to_be_bytes()));
                return Ok((found, last));
            }
            found.push(described(view, id, &row)?);
        }
        Ok((found, None))
    });
    found
        .await?
        .map(|(rows, next)| page(rows, next, |row| row))
        .answer()
}

/// Another team's operation is reported as missing, because the ID names no app.
async fn find(app: &App, id: &str, fresh: Fresh) -> Result<ReadResult<(Subject, Operation)>, Problem> {
    let found = app.read(fresh, |view| {
        let Ok(id) = id.parse().map(Id) else {
            return Ok(None);
        };
        let row = operations::get(view, id)?.filter(|row| may_read(view, row));
        row.map(|row| Ok((row.subject.clone(), described(view, id, &row)?)))
            .transpose()
    });
    found.await?.or_else(|| {
        NOT_FOUND.because(format!(
            "operation `{id}` not found; Onward keeps the last {} of each kind for an app, until the app is deleted",
            operations::RETAINED
        ))
    })
}

async fn get(app: App, Path(id): Path<String>, Params(Read { fresh }): Params<Read>) -> Answer {
    find(&app, &id, fresh)
        .await?
        .map(|(_, operation)| operation)
        .answer()
}

async fn cancel(app: App, Path(id): Path<String>, call: Call) -> Answer {
    let (subject, operation) = find(&app, &id, Fresh::default()).await?.value;
    let id = Id(operation.id);
    let command = match subject {
        Subject::App(app) => DirectoryCommand::Cancel { operation: id }.on(&app),
        _ if operation.ended_at.is_some() => {
            let refusal = data::Refusal::Ended { operation: id };
            return Err(refusal.code().because(refusal.to_string()));
        }
        Subject::Node(_) | Subject::Site => Command::Operations(site::Command::Cancel { id }),
        Subject::Team(name) => Command::Teams(teams::Command::Resume { name }),
    };
    app.propose(call, command).await?.answer()
}
