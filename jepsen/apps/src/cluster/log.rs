//! Applies commands to the real state machine, and shows each to the checks.

use crate::site::State;
use onward_statemachine::apply::apply_envelope;
use onward_statemachine::{
    Actor, Command, CommandId, Envelope, MemoryStore, Outcome, Reply, Revision, Txn, journal,
};
use std::sync::Arc;

/// How much of a command a trace shows.
const TRACED_CHARS_MAX: usize = 330;

/// A clone is a replica that stays behind, or a backup.
#[derive(Clone, Default)]
pub struct Log {
    pub store: Arc<MemoryStore>,
    pub revision: Revision,
}

/// Who has proposed a command. What the operator does counts as confirmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Author {
    Operator,
    Onward,
}

impl State {
    pub fn apply(&mut self, author: Author, actor: Actor, command: Command) -> Outcome {
        let (now, revision) = (self.now(), Revision(self.cluster.log.revision.0 + 1));
        let random = self.new_id().into_bytes();
        let id = uuid::Builder::from_unix_timestamp_millis(
            now.0,
            random.first_chunk().expect("a UUID has 16 bytes"),
        );
        let request = (author == Author::Operator).then(|| command.clone());
        let traced = self.trace.is_some().then(|| format!("{actor} {command:?}"));
        let envelope = Envelope {
            command_id: CommandId(id.into_uuid()),
            actor,
            proposed_at: now,
            command,
        };
        let mut txn = Txn::new(&*self.cluster.log.store);
        let outcome = apply_envelope(&mut txn, revision, envelope).expect("no command causes a fault");
        let record = journal::at(&txn, revision).expect("the state is sound");
        let events = record.map(|record| record.events).unwrap_or_default();
        let changes = txn.into_changes();
        if let Some(text) = traced {
            let result = match &outcome {
                Outcome::Accepted { .. } if events.is_empty() => " => no change".to_owned(),
                Outcome::Accepted { .. } => String::new(),
                Outcome::Refused { refusal, .. } => format!(" => {refusal}"),
            };
            self.note(|| format!("@{revision} {text:.TRACED_CHARS_MAX$}{result}"));
        }
        let before = self.before_events(&events);
        Arc::make_mut(&mut self.cluster.log.store).write(changes);
        self.cluster.log.revision = revision;
        self.after_events(request.as_ref(), &events, before);
        self.changed.notify_waiters();
        outcome
    }

    /// Applies a command that a part of Onward would propose which is not simulated, such as a restore or a join.
    pub fn land(&mut self, command: Command) -> Reply {
        match self.apply(Author::Onward, Actor::new("node:simulation"), command) {
            Outcome::Accepted { reply, .. } => reply,
            Outcome::Refused { refusal, .. } => panic!("a command was refused: {refusal}"),
        }
    }

    pub fn land_all(&mut self, commands: Vec<Command>) {
        if !commands.is_empty() {
            self.land(Command::Batch(commands));
        }
    }
}
