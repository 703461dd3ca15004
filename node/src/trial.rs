//! Tries commands without proposing them.

use onward_statemachine::apply::apply_envelope;
use onward_statemachine::{Actor, Command, CommandId, Envelope, Fault, Outcome, Revision, Txn, View, system};
use uuid::Uuid;

/// The throw-away state after a command, and the command's outcome.
pub fn tried(view: &dyn View, command: Command) -> Result<(Txn<'_>, Outcome), Fault> {
    let clock = system::clock(view)?;
    let envelope = Envelope {
        command_id: CommandId::at(clock.now, Uuid::now_v7()),
        actor: Actor::new("plan"),
        proposed_at: clock.now,
        command,
    };
    let mut then = Txn::new(view);
    let outcome = apply_envelope(&mut then, Revision(clock.revision.0 + 1), envelope)?;
    Ok((then, outcome))
}
