//! Packs that clients ask for. The leader carries them out.

use crate::log::{CommitError, propose};
use onward_node::NodeContext;
use onward_statemachine::objects::{self, Command, Storage, Tid};
use onward_statemachine::{Actor, Millis};

/// The last tid covered by a pack to a time, given in seconds since 1970.
pub fn until(seconds: f64) -> Tid {
    // Tids are finer than a millisecond.
    let next_ms = (seconds.max(0.0) * 1000.0) as u64 + 1;
    Tid(Tid::at(Millis(next_ms)).0 - 1)
}

/// Asks for a pack, and waits until it is done.
pub async fn pack(
    context: NodeContext,
    actor: Actor,
    storage: Storage,
    until: Tid,
) -> Result<(), CommitError> {
    let (asked, _) = propose(&context, &actor, Command::Pack { storage, until }).await?;
    let mut seen = asked;
    while let Some(about) = context.reader.read(|view| objects::about(view, storage))
        && about.pack.is_some_and(|pack| pack.asked <= asked)
    {
        seen = context.reader.changed(seen).await;
    }
    Ok(())
}
