//! Records the [operations](crate::operations) on an app's data, from the events of each command, and cancels them.

use super::command::refuse;
use super::draft::{Draft, Verdict};
use super::{
    BackupCommand, BackupEvent, Backups, Command, Directories, DirectoryCommand, DirectoryEvent, Event,
    Failure, LoadOutcome, LoadStep, Operation, Refusal, StartFailure, VerifyOutcome, backups, directories,
};
use crate::core::{Fault, NodeId, View};
use crate::deployments::apps::Name;
use crate::operations::{self, Fact, Id, Kind, Outcome, Step};

/// The kind of operation that a command may begin.
pub(super) fn requested(command: &Command) -> Option<Kind> {
    Some(match command {
        Command::GiveUp { .. } => Kind::Rebuild,
        Command::Backups { command, .. } => match command {
            BackupCommand::Ask => Kind::Backup,
            BackupCommand::Restore { .. } => Kind::Restore,
            BackupCommand::Move { .. } => Kind::Move,
            _ => return None,
        },
        Command::Directories { command, .. } => match command {
            DirectoryCommand::AskForFullBackup => Kind::Backup,
            DirectoryCommand::Verify { .. } => Kind::Verification,
            DirectoryCommand::Recover { .. } => Kind::Recovery,
            DirectoryCommand::RestoreCopy { .. } => Kind::Restore,
            DirectoryCommand::Undo => Kind::Undo,
            DirectoryCommand::FailOver { .. } => Kind::Failover,
            DirectoryCommand::Use { .. } => Kind::Switch,
            DirectoryCommand::Import { .. } => Kind::Import,
            DirectoryCommand::Rebuild => Kind::Rebuild,
            DirectoryCommand::Upgrade { .. } => Kind::Upgrade,
            _ => return None,
        },
        _ => return None,
    })
}

/// The operations in progress on one app's data.
#[derive(Default)]
pub(super) struct Running {
    pub(super) backup: Option<Id>,
    pub(super) queued: Option<Id>,
    pub(super) verification: Option<Id>,
    pub(super) replacement: Option<(Id, Kind)>,
}

impl Running {
    pub(super) fn read(view: &dyn View, app: &Name, row: &Directories) -> Result<Running, Fault> {
        let mut running = Running::default();
        let mut backups = Vec::new();
        for (id, kind) in operations::in_progress(view, app)? {
            match kind {
                Kind::Backup => backups.push(id),
                Kind::Verification => running.verification = Some(id),
                _ => running.replacement = Some((id, kind)),
            }
        }
        running.queued = backups.pop_if(|_| row.is_backup_queued);
        running.backup = backups.pop();
        Ok(running)
    }
}

/// The operation that is replacing an app's data.
pub fn replacement(view: &dyn View, app: &Name) -> Result<Option<Id>, Fault> {
    let running = Running::read(view, app, &directories(view, app)?)?;
    Ok(running.replacement.map(|(id, _)| id))
}

/// How far an operation has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    pub step: Step,
    /// The destination of the data, once it has been chosen.
    pub node: Option<NodeId>,
}

/// `None` if the operation is not in progress.
pub fn progress(view: &dyn View, app: &Name, id: Id) -> Result<Option<Progress>, Fault> {
    let (row, backups) = (directories(view, app)?, backups(view, app)?);
    let running = Running::read(view, app, &row)?;
    let step = match &row.operation {
        _ if running.queued == Some(id) => Step::Queued,
        _ if running.backup == Some(id) => Step::Saving,
        _ if running.verification == Some(id) => Step::Verifying,
        Some(operation) if running.replacement.is_some_and(|(it, _)| it == id) => step(operation, &backups),
        _ => return Ok(None),
    };
    let node = backups.restoring.and_then(|it| it.node);
    Ok(Some(Progress { step, node }))
}

fn step(operation: &Operation, backups: &Backups) -> Step {
    match operation {
        Operation::SaveCopy(_) => Step::Saving,
        Operation::Unpack { .. } if backups.asked.is_some() => Step::Saving,
        Operation::Unpack { .. } => Step::Unpacking,
        Operation::Switch { .. } => Step::Switching,
        Operation::Trial { .. } if backups.restoring.is_none() => Step::AwaitingStart,
        Operation::Trial { .. } => Step::Starting,
        Operation::Revert { .. } => Step::Reverting,
        Operation::Load(load) if load.step == LoadStep::Saving => Step::Saving,
        Operation::Load(_) => Step::Loading,
    }
}

fn outcome_of(failure: &Failure) -> Outcome {
    match failure {
        Failure::Canceled
        | Failure::Reverted(StartFailure::Canceled)
        | Failure::StillUnusable(StartFailure::Canceled) => Outcome::Canceled,
        failure => Outcome::Failed(operations::Failure::Data(failure.clone())),
    }
}

/// Follows the events of one command.
struct Recorder {
    running: Running,
    request: Option<Kind>,
    next_id: Id,
    /// Whether a node has been asked for a backup.
    is_asked: bool,
    verified_backup: Option<u64>,
    /// The source and the destination of the replacement.
    facts: Vec<Fact>,
    /// The last failure among the events, which precedes the end of what it has failed.
    failure: Option<Outcome>,
    events: Vec<operations::Event>,
}

impl Recorder {
    fn begin(&mut self, kind: Kind, facts: Vec<Fact>) -> Id {
        let id = self.next_id;
        self.next_id.0 += 1;
        self.events.push(operations::Event::Began { id, kind, facts });
        id
    }

    fn end(&mut self, operation: Option<(Id, Kind)>, outcome: Outcome, facts: Vec<Fact>) {
        self.events
            .extend(operation.map(|(id, kind)| operations::Event::Ended {
                id,
                kind,
                outcome,
                facts,
            }));
    }

    fn end_backup(&mut self, outcome: Outcome, facts: Vec<Fact>) {
        self.is_asked = false;
        let backup = self.running.backup.take();
        self.end(backup.zip(Some(Kind::Backup)), outcome, facts);
    }

    fn end_queued(&mut self, outcome: Outcome) {
        let queued = self.running.queued.take();
        self.end(queued.zip(Some(Kind::Backup)), outcome, Vec::new());
    }

    fn end_verification(&mut self, outcome: Outcome, facts: Vec<Fact>) {
        let verification = self.running.verification.take();
        self.end(verification.zip(Some(Kind::Verification)), outcome, facts);
    }

    fn end_replacement(&mut self, outcome: Outcome, facts: Vec<Fact>) {
        let replacement = self.running.replacement.take();
        self.end(replacement, outcome, facts);
    }

    fn fail(&mut self, outcome: Outcome) {
        self.end_backup(outcome.clone(), Vec::new());
        self.failure = Some(outcome);
    }

    fn follow_backups(&mut self, event: &BackupEvent) {
        match event {
            BackupEvent::Asked => {
                self.is_asked = true;
                // Any other request takes the backup as one of its steps.
                if self.request == Some(Kind::Backup) {
                    self.running.backup = Some(self.begin(Kind::Backup, Vec::new()));
                } else if self.request.is_none() {
                    self.running.backup = self.running.queued.take();
                }
            }
            BackupEvent::Made { backup, .. } => {
                let facts = vec![Fact::Backup(backup.number), Fact::Node(backup.node)];
                self.end_backup(Outcome::Succeeded, facts);
            }
            BackupEvent::Restoring { backup, node } => {
                self.facts = Vec::from_iter(backup.map(Fact::Backup).into_iter().chain(node.map(Fact::Node)));
            }
            BackupEvent::Failed { reason } => {
                self.fail(Outcome::Failed(operations::Failure::Reported(reason.clone())));
            }
            BackupEvent::Forgotten => {
                self.fail(Outcome::Canceled);
                self.end_verification(Outcome::Canceled, Vec::new());
            }
            BackupEvent::Loaded | BackupEvent::Resumed => {}
        }
    }

    fn follow_directories(&mut self, event: &DirectoryEvent, home: Option<NodeId>) {
        match event {
            DirectoryEvent::BackupQueued(true) => {
                self.running.queued = Some(self.begin(Kind::Backup, Vec::new()));
            }
            DirectoryEvent::Failed(failure) => self.fail(outcome_of(failure)),
            DirectoryEvent::Advanced { operation } => self.advance(operation),
            // Only a dump that still awaits its app's start can be replaced by another request.
            DirectoryEvent::Committed { .. } if self.request.is_some() => {
                self.end_replacement(Outcome::Superseded, Vec::new());
            }
            DirectoryEvent::Committed { .. } => {
                self.end_replacement(Outcome::Succeeded, Vec::from_iter(home.map(Fact::Node)));
            }
            DirectoryEvent::Abandoned => {
                self.end_replacement(self.failure.clone().unwrap_or(Outcome::Canceled), Vec::new());
            }
            DirectoryEvent::Interrupted => {
                self.end_replacement(outcome_of(&Failure::ClusterRestored), Vec::new());
            }
            DirectoryEvent::ImportEnded(imported) if imported.end.outcome == LoadOutcome::Loaded => {
                self.end_replacement(Outcome::Succeeded, notes(&imported.end.output));
            }
            DirectoryEvent::ImportEnded(imported) => {
                self.end_replacement(outcome_of(&Failure::Load(imported.end.clone())), Vec::new());
            }
            DirectoryEvent::VerificationBegan(verifying) => {
                self.end_verification(Outcome::Superseded, Vec::new());
                let facts = vec![Fact::Backup(verifying.backup)];
                self.running.verification = Some(self.begin(Kind::Verification, facts));
            }
            DirectoryEvent::VerificationEnded { result, .. } if result.outcome == VerifyOutcome::Verified => {
                self.end_verification(Outcome::Succeeded, notes(&result.details));
            }
            DirectoryEvent::VerificationEnded { result, .. } => {
                let failure = operations::Failure::NotVerified(result.outcome, result.details.clone());
                self.end_verification(Outcome::Failed(failure), Vec::new());
            }
            DirectoryEvent::BackupDeleted { backup } if self.verified_backup == Some(*backup) => {
                self.end_verification(Outcome::Superseded, Vec::new());
            }
            _ => {}
        }
    }

    /// Each step of a replacement ends all other work.
    fn advance(&mut self, operation: &Operation) {
        self.end_backup(Outcome::Superseded, Vec::new());
        self.end_queued(Outcome::Superseded);
        self.end_verification(Outcome::Superseded, Vec::new());
        if let Some(kind) = self.request {
            let mut facts = std::mem::take(&mut self.facts);
            if let Operation::Load(load) = operation {
                facts.extend(load.backup().map(Fact::Backup));
            }
            self.running.replacement = Some((self.begin(kind, facts), kind));
        }
    }
}

fn notes(text: &str) -> Vec<Fact> {
    Vec::from_iter((!text.is_empty()).then(|| Fact::Notes(text.to_owned())))
}

impl Draft<'_> {
    /// Adds the events of the operations that the command begins and ends. Returns the operation that carries out its request.
    pub(super) fn record_operations(&mut self, request: Option<Kind>) -> Result<Option<Id>, Fault> {
        if request.is_none() && self.events.is_empty() {
            return Ok(None);
        }
        // During a replacement, an undo cancels it.
        let is_cancellation = request == Some(Kind::Undo) && self.row.operation.is_some();
        let mut recorder = Recorder {
            running: Running::read(self.view, &self.app, &self.row)?,
            request: request.filter(|_| !is_cancellation),
            next_id: operations::next_id(self.view)?,
            is_asked: self.backups.asked.is_some(),
            verified_backup: self.row.verifying.map(|it| it.backup),
            facts: Vec::new(),
            failure: None,
            events: Vec::new(),
        };
        let canceled = recorder.running.replacement.filter(|_| is_cancellation);
        let mut home = self.data.as_ref().map(|data| data.node);
        for event in &self.events {
            match event {
                Event::Backups { event, .. } => recorder.follow_backups(event),
                Event::Directories { event, .. } => recorder.follow_directories(event, home),
                Event::Found { node, .. } => home = Some(*node),
                Event::GivenUp { .. } | Event::Gone { .. } => home = None,
                // Only a cancellation has ended an operation itself.
                Event::Operation { .. } => return Ok(None),
                Event::Awaited { .. } => {}
            }
        }
        if !recorder.is_asked {
            recorder.end_queued(recorder.failure.clone().unwrap_or(Outcome::Canceled));
        }
        let Recorder { running, events, .. } = recorder;
        let has_begun = events
            .iter()
            .any(|it| matches!(it, operations::Event::Began { .. }));
        for event in events {
            self.record_operation(event);
        }
        Ok(match request {
            None => None,
            Some(Kind::Backup) => running.queued.or(running.backup),
            Some(Kind::Verification) => running.verification,
            Some(_) => canceled
                .or(running.replacement.filter(|_| has_begun))
                .map(|(id, _)| id),
        })
    }

    fn record_operation(&mut self, event: operations::Event) {
        let app = self.app.clone();
        self.events.push(Event::Operation { app, event });
    }

    pub(super) fn cancel(&mut self, operation: Id) -> Verdict {
        let running = Running::read(self.view, &self.app, &self.row)?;
        let canceled = |kind| operations::Event::Ended {
            id: operation,
            kind,
            outcome: Outcome::Canceled,
            facts: Vec::new(),
        };
        if running.backup == Some(operation) {
            // As a failure, it delays the next scheduled backup.
            self.record_failure(Failure::Canceled);
            self.ask_for_queued();
        } else if running.queued == Some(operation) {
            self.record(DirectoryEvent::BackupQueued(false));
            self.record_operation(canceled(Kind::Backup));
        } else if let Some(verifying) = self
            .row
            .verifying
            .filter(|_| running.verification == Some(operation))
        {
            self.finish_verification(verifying.since, VerifyOutcome::Interrupted, "");
            self.record_operation(canceled(Kind::Verification));
        } else if running.replacement.is_some_and(|(id, _)| id == operation) {
            let has_begun_to_load = self.row.load().is_some_and(|it| it.step == LoadStep::Started);
            if has_begun_to_load || matches!(self.row.operation, Some(Operation::Revert { .. })) {
                return refuse(Refusal::NotCancelable { operation });
            }
            return self.undo();
        } else {
            return refuse(Refusal::Ended { operation });
        }
        Ok(())
    }
}
