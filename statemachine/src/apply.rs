//! Consuming a committed entry: duplicate check, `decide`, `evolve`, journal, reply. The only road by which state
//! changes, the same on every node.

use crate::access::authorize;
use crate::areas::{Command, Event, Refusal, Reply, decide, evolve};
use crate::core::mutant::{self, Mutant};
use crate::core::{Accepted, Actor, Context, Decision, Fault, Millis, Revision, Stop, Txn, View, codec};
use crate::deployments::{buckets, instances, trash};
use crate::log::idempotency::{self, Checksum};
use crate::log::{Envelope, Outcome, journal, system};
use crate::services::kv;
use crate::{follow_up, objects, operations, recovery, secrets, teams};

/// The largest encoded envelope, in bytes.
pub const ENVELOPE_BYTES_MAX: usize = 4 << 20;

/// The most commands in a batch.
pub const BATCH_COMMANDS_MAX: usize = 4096;

/// A command as stored in a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The command with its stamps.
    pub envelope: Envelope,
    checksum: Checksum,
}

impl From<Envelope> for Entry {
    fn from(envelope: Envelope) -> Self {
        let checksum = Checksum::of(&envelope.command);
        Entry { envelope, checksum }
    }
}

/// Applies the committed entry at `revision`, whose payload is an encoded [`Envelope`].
pub fn apply(txn: &mut Txn<'_>, revision: Revision, payload: &[u8]) -> Result<Outcome, Fault> {
    apply_entry(txn, revision, decode(revision, payload)?)
}

/// The envelope in the payload of the entry at `revision`.
pub fn decode(revision: Revision, payload: &[u8]) -> Result<Entry, Fault> {
    let ((command_id, actor, proposed_at), command, encoded) = codec::decode_two(payload)
        .map_err(|error| Fault::corrupt(format!("log entry {revision}: {error}")))?;
    Ok(Entry {
        checksum: Checksum::of_encoded(encoded),
        envelope: Envelope {
            command_id,
            actor,
            proposed_at,
            command,
        },
    })
}

/// As [`apply`], for an envelope that is in no log.
pub fn apply_envelope(txn: &mut Txn<'_>, revision: Revision, envelope: Envelope) -> Result<Outcome, Fault> {
    apply_entry(txn, revision, envelope.into())
}

/// As [`apply`], for an entry that is decoded already.
pub fn apply_entry(txn: &mut Txn<'_>, revision: Revision, entry: Entry) -> Result<Outcome, Fault> {
    let Entry { envelope, checksum } = entry;
    let mut clock = system::clock(txn)?;
    if revision <= clock.revision {
        return Err(Fault::invariant(format!(
            "log entry {revision} is out of order: entry {} has already been applied",
            clock.revision
        )));
    }
    clock.revision = revision;
    clock.now = clock.now.max(envelope.proposed_at);
    idempotency::sweep(txn, &mut clock)?;
    system::set_clock(txn, &clock);

    let token = envelope.actor.token().unwrap_or_default().to_owned();
    if let Some(kept) = idempotency::find(txn, envelope.command_id)?
        && !mutant::on(Mutant::DuplicateTableOff)
    {
        if kept.is_of(checksum, &token) {
            return Ok(kept.into_outcome());
        }
        let refusal = system::Refusal::CommandIdReused {
            id: envelope.command_id,
            first: kept.into_outcome().revision(),
        };
        return Ok(Outcome::Refused {
            revision,
            refusal: Refusal::System(refusal),
        });
    }
    if let Err(refusal) = idempotency::check(envelope.command_id, clock.now) {
        return Ok(Outcome::Refused {
            revision,
            refusal: Refusal::System(refusal),
        });
    }
    let ctx = Context {
        revision,
        now: clock.now,
        actor: envelope.actor,
    };
    let outcome = match execute(txn, &ctx, &envelope.command) {
        Ok(Accepted { mut events, reply }) => {
            if mutant::on(Mutant::ApplyTwice)
                && let Ok(again) = execute(txn, &ctx, &envelope.command)
            {
                events.extend(again.events);
            }
            kv::retention::drop_unlogged(txn, &mut events)?;
            objects::drop_unlogged(txn, &mut events)?;
            events.retain(|event| !matches!(event, Event::Buckets(buckets::Event::Changed { .. })));
            if !events.is_empty() {
                let Context { actor, now: at, .. } = ctx;
                let record = journal::Record {
                    at,
                    actor,
                    command_id: envelope.command_id,
                    events,
                };
                journal::append(txn, revision, &record)?;
            }
            let reply = reply.unwrap_or(Reply::None);
            Outcome::Accepted { revision, reply }
        }
        Err(Stop::Refuse(refusal)) => Outcome::Refused { revision, refusal },
        Err(Stop::Fault(fault)) => return Err(fault),
    };
    idempotency::keep(txn, envelope.command_id, checksum, token, outcome)
}

/// Runs the whole path of `envelope` on throw-away state: a command that faults would stop every node once it is in the
/// log, so the leader tries it first. The outcome is only this view's; the log may decide otherwise.
pub fn dry_run(view: &dyn View, envelope: &Envelope) -> Result<(), Fault> {
    match rehearse(view, envelope.proposed_at, &envelope.actor, &envelope.command) {
        Ok(_) | Err(Stop::Refuse(_)) => Ok(()),
        Err(Stop::Fault(fault)) => Err(fault),
    }
}

/// The events or the refusal of a command at `now`, tried on throw-away state. Requests of strangers are decided this
/// way on the receiving node, and reach the log only if they have an effect.
pub fn rehearse(
    view: &dyn View,
    now: Millis,
    actor: &Actor,
    command: &Command,
) -> Result<Vec<Event>, Stop<Refusal>> {
    let clock = system::clock(view)?;
    let ctx = Context {
        revision: Revision(clock.revision.0 + 1),
        now: clock.now.max(now),
        actor: actor.clone(),
    };
    execute(&mut Txn::new(view), &ctx, command).map(|accepted| accepted.events)
}

/// Folds the events of one revision into `txn`: how a projection, a restored cluster or a test gets from the journal to
/// the rows of the domains. It does not write the machinery's own rows (clock, journal, replies).
pub fn replay(txn: &mut Txn<'_>, revision: Revision, record: &journal::Record) -> Result<(), Fault> {
    let ctx = Context {
        revision,
        now: record.at,
        actor: record.actor.clone(),
    };
    evolve_all(txn, &ctx, &record.events)
}

/// Decides and evolves `command`; a refusal leaves `txn` as it was.
fn execute(txn: &mut Txn<'_>, ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    let claims = authorize(txn, ctx, command).map_err(|stop| stop.map(Refusal::Access))?;
    if !claims.is_empty() || (may_affect_teams(txn, command)? && teams::any(txn)?) {
        return run_for_teams(txn, ctx, command, claims);
    }
    run(txn, ctx, command)
}

fn may_affect_teams(view: &dyn View, command: &Command) -> Result<bool, Fault> {
    match command {
        Command::Batch(parts) => parts
            .iter()
            .try_fold(false, |found, part| Ok(found || may_affect_teams(view, part)?)),
        Command::Instances(instances::Command::Rollback { .. }) => follow_up::is_enabled(view),
        _ => Ok(matches!(
            command,
            Command::Apps(_)
                | Command::Addons(_)
                | Command::Files(_)
                | Command::Releases(_)
                | Command::Secrets(secrets::Command::Put { .. })
        )),
    }
}

/// Runs a command together with the changes of ownership that it causes, if the result fits the teams' quotas.
fn run_for_teams(
    txn: &mut Txn<'_>,
    ctx: &Context,
    command: &Command,
    claims: Vec<teams::Event>,
) -> Decision<Event, Refusal, Reply> {
    let mut overlay = Txn::new(txn);
    for event in &claims {
        teams::evolve(&mut overlay, ctx, event)?;
    }
    let mut accepted = run(&mut overlay, ctx, command)?;
    if accepted.events.is_empty() {
        return Ok(accepted);
    }
    let inherited =
        teams::inherited(txn, &overlay, &accepted.events).map_err(|stop| stop.map(Refusal::Teams))?;
    for event in &inherited {
        teams::evolve(&mut overlay, ctx, event)?;
    }
    teams::check_new_apps(txn, &overlay, &accepted.events).map_err(|stop| stop.map(Refusal::Teams))?;
    teams::check_quotas(txn, &overlay, &accepted.events).map_err(|stop| stop.map(Refusal::Teams))?;
    let changes = overlay.into_changes();
    txn.merge(changes);
    accepted.events.splice(..0, claims.into_iter().map(Event::Teams));
    accepted.events.extend(inherited.into_iter().map(Event::Teams));
    Ok(accepted)
}

/// Runs a command, or all commands of a batch.
fn run(txn: &mut Txn<'_>, ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    let Command::Batch(commands) = command else {
        return step(txn, ctx, command);
    };
    let nested = commands
        .iter()
        .any(|command| matches!(command, Command::Batch(_)));
    if commands.is_empty() || commands.len() > BATCH_COMMANDS_MAX || nested {
        let refusal = system::Refusal::BatchShape {
            length: commands.len(),
            max: BATCH_COMMANDS_MAX,
        };
        return Err(Stop::Refuse(Refusal::System(refusal)));
    }
    let mut overlay = Txn::new(txn);
    let mut events = Vec::new();
    let mut replies = Vec::with_capacity(commands.len());
    for (index, command) in commands.iter().enumerate() {
        let accepted = step(&mut overlay, ctx, command).map_err(|stop| {
            stop.map(|refusal| Refusal::Batch {
                index,
                refusal: Box::new(refusal),
            })
        })?;
        events.extend(accepted.events);
        replies.push(accepted.reply.unwrap_or(Reply::None));
    }
    let changes = overlay.into_changes();
    txn.merge(changes);
    Ok(Accepted {
        events,
        reply: Some(Reply::Batch(replies)),
    })
}

/// Runs one command and its follow-up: decide on the current state, then evolve event by event.
fn step(txn: &mut Txn<'_>, ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    if let Some(refusal) = recovery::check_command(txn, command)? {
        return Err(Stop::Refuse(Refusal::Recovery(refusal)));
    }
    teams::check_command(txn, command).map_err(|stop| stop.map(Refusal::Teams))?;
    crate::machines::provisioning::check_command(txn, command)
        .map_err(|stop| stop.map(Refusal::Provisioning))?;
    let mut accepted = decide(txn, ctx, command)?;
    let trashed = trash::consequences(txn, command, &accepted.events)?;
    let recorded = operations::site::consequences(txn, command, &accepted.events)?;
    accepted.events.extend(trashed.into_iter().chain(recorded));
    let follow_ups = follow_up::of(txn, command)?;
    evolve_all(txn, ctx, &accepted.events)?;
    for command in follow_ups {
        match step(txn, ctx, &command) {
            Ok(more) => accepted.events.extend(more.events),
            Err(Stop::Fault(fault)) => return Err(Stop::Fault(fault)),
            Err(Stop::Refuse(_)) => {}
        }
    }
    Ok(accepted)
}

/// Has the same effect as `evolve` on each event. All replicas of an app share one row, and all keys share the timeline. Such a
/// row is written only once for a run of events.
fn evolve_all(txn: &mut Txn<'_>, ctx: &Context, events: &[Event]) -> Result<(), Fault> {
    fn of_instances(event: &Event) -> Option<&instances::Event> {
        match event {
            Event::Instances(event) => Some(event),
            _ => None,
        }
    }
    fn of_key(event: &Event) -> Option<&kv::Event> {
        match event {
            Event::Kv(event) if event.key().is_some() => Some(event),
            _ => None,
        }
    }
    let is_run = |a: &Event, b: &Event| match (a, b) {
        (Event::Instances(a), Event::Instances(b)) => a.app() == b.app(),
        _ => of_key(a).is_some() && of_key(b).is_some(),
    };
    for run in events.chunk_by(is_run) {
        match run {
            [event] => evolve(txn, ctx, event)?,
            [Event::Kv(_), ..] => kv::write_all(txn, ctx, run.iter().filter_map(of_key))?,
            _ => instances::evolve_all(txn, ctx, run.iter().filter_map(of_instances))?,
        }
    }
    Ok(())
}
