//! `/v1/operations`: work that continues after its request.

use crate::convert::time;
use crate::server::access::Kind as ObjectKind;
use crate::server::answer::{Answer, Done, ReadResult, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::{Page, Read, query};
use crate::server::problem::{NOT_FOUND, Problem, QUERY_INVALID};
use crate::server::request::{Call, Fresh, Params, Path};
use crate::wire::latest::apps::Event;
use crate::wire::operations::{Operation, Receipt};
use onward_access::AuthorizedView;
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, DirectoryCommand};
use onward_statemachine::operations::{self, Fact, Id, Kind, Outcome, Step, Subject};
use onward_statemachine::{Fault, Reply, View, every};

const STATES: [&str; 5] = ["running", "succeeded", "failed", "canceled", "superseded"];
const CURSORS: Cursors = Cursors("operations");
/// How many rows are read at a time.
const PAGE_ROWS: usize = 200;

endpoints! {
    tag "deployments";

    /// List operations, newest first
    OPERATION_LIST => list, Some(Read, App), query<WhichOperations>, list<Operation>;
    /// Get the step or the outcome of an operation
    OPERATION_GET => get, Some(Read, App), query<Read>, answer<Operation>;
    /// Cancel an operation, which then reverts what it has changed
    OPERATION_CANCEL => cancel, Some(Write, App), writes, done;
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
        let operation = match self.reply {
            Reply::AppData(data::Reply::Operation(id)) => Some(id.0),
            _ => None,
        };
        self.answer_with(&Receipt { operation })
    }
}

fn kind_name(kind: Kind) -> &'static str {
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
    }
}

fn step_name(step: Step) -> &'static str {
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

pub(crate) fn event(app: Name, event: operations::Event) -> Event {
    let (id, kind, (state, reason)) = match event {
        operations::Event::Began { id, kind, .. } => (id, kind, state(None)),
        operations::Event::Ended {
            id, kind, outcome, ..
        } => (id, kind, state(Some(&outcome))),
    };
    Event::Operation {
        app: app.0,
        operation: id.0,
        kind: kind_name(kind).to_owned(),
        state: state.to_owned(),
        reason,
    }
}

fn app_of(row: &operations::Operation) -> &Name {
    let Subject::App(app) = &row.subject;
    app
}

fn may_read(view: &AuthorizedView<'_>, row: &operations::Operation) -> bool {
    view.may_read(ObjectKind::App, app_of(row).0.as_bytes())
}

fn described(view: &dyn View, id: Id, row: &operations::Operation) -> Result<Operation, Fault> {
    let (state, details) = state(row.end.as_ref().map(|(_, outcome)| outcome));
    let mut operation = Operation {
        id: id.0,
        kind: kind_name(row.kind).to_owned(),
        subject: row.subject.to_string(),
        actor: row.actor.to_string(),
        state: state.to_owned(),
        step: None,
        began_at: time(row.began_at),
        ended_at: row.end.as_ref().map(|(at, _)| time(*at)),
        backup: None,
        node: None,
        details,
    };
    for fact in &row.facts {
        match fact {
            Fact::Backup(backup) => operation.backup = Some(*backup),
            Fact::Node(node) => operation.node = Some(node.0),
            Fact::Notes(notes) => operation.details = Some(notes.clone()),
        }
    }
    if row.end.is_none()
        && let Some(progress) = data::progress(view, app_of(row), id)?
    {
        operation.step = Some(step_name(progress.step).to_owned());
        operation.node = progress.node.map(|node| node.0).or(operation.node);
    }
    Ok(operation)
}

/// Whether `subject` is this app, or serves one of its add-ons.
fn belongs_to(view: &dyn View, subject: &Name, app: &Name) -> Result<bool, Fault> {
    Ok(subject == app || addons::served_by(view, subject)?.is_some_and(|id| id.app == *app))
}

async fn list(app: App, Params(which): Params<WhichOperations>) -> Answer {
    let wanted_state = which.state;
    if wanted_state.as_deref().is_some_and(|it| !STATES.contains(&it)) {
        let states = STATES.join(", ");
        return Err(QUERY_INVALID.because(format!("query parameter `state` must be one of {states}")));
    }
    let wanted_app = which.app.map(|name| Name(app.stored_app(&name)));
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
                && !belongs_to(view, app_of(&row), wanted)?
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
async fn find(app: &App, id: &str, fresh: Fresh) -> Result<ReadResult<(Name, Operation)>, Problem> {
    let found = app.read(fresh, |view| {
        let Ok(id) = id.parse().map(Id) else {
            return Ok(None);
        };
        let row = operations::get(view, id)?.filter(|row| may_read(view, row));
        row.map(|row| Ok((app_of(&row).clone(), described(view, id, &row)?)))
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
    let command = DirectoryCommand::Cancel {
        operation: Id(operation.id),
    };
    app.propose(call, command.on(&subject)).await?.answer()
}
