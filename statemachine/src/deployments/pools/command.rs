use super::types::*;
use super::{Event, Step, machines, query, validate};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, Properties, Revision, Stop, View};
use crate::secrets;
use serde::{Deserialize, Serialize};

/// The options that select where a provider looks for machines.
const LOCATION: [&str; 2] = ["region", "endpoint"];

/// `expect` is the revision at which the declaration must have been modified last; 0 if it must not exist. A user's command
/// clears the pool's errors even if it changes nothing else, which makes the leader retry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Set {
        spec: Box<Spec>,
        expect: Option<Revision>,
    },
    /// Set the size, and resume a paused pool.
    Scale {
        name: String,
        size: u32,
    },
    /// Change the size, unless it is no longer `from`.
    Autoscale {
        name: String,
        from: u32,
        size: u32,
        reason: String,
    },
    /// Terminate the machines and then remove the pool, or remove it immediately and leave them running.
    Delete {
        name: String,
        keeps_machines: bool,
    },
    /// Remove a pool that is being deleted, after the provider has listed no machines.
    Finish {
        name: String,
    },
    Pause {
        name: String,
    },
    /// Record the outcome of the last calls to the provider, which used the declaration of revision `modified`.
    Report {
        name: String,
        modified: Revision,
        error: Option<String>,
    },
    Machine {
        name: String,
        machine: String,
        step: Step,
    },
}

impl Command {
    fn name(&self) -> &str {
        match self {
            Command::Set { spec, .. } => &spec.name,
            Command::Scale { name, .. }
            | Command::Autoscale { name, .. }
            | Command::Delete { name, .. }
            | Command::Finish { name }
            | Command::Pause { name }
            | Command::Report { name, .. }
            | Command::Machine { name, .. } => name,
        }
    }
}

impl Properties for Command {
    // Machines cost money, so a pool must be able to shrink on a full disk.
    fn disk_effect(&self) -> DiskEffect {
        DiskEffect::Keeps
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        need(Verb::Write, Kind::Cluster, Objects::ONLY);
        // The servers send the secret to the provider, like those named in settings.
        if matches!(self, Command::Set { spec, .. } if spec.credentials_secret.is_some()) {
            need(Verb::Write, Kind::Secret, Objects::Prefix(b""));
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("invalid node pool: {reason}")]
    Invalid { reason: String },
    #[error("node pool `{name}` not found; see `onward node pool list`")]
    NotFound { name: String },
    #[error("too many node pools (maximum {POOLS_MAX})")]
    TooMany,
    #[error(
        "secret `{secret}` not found; store the provider's credentials with `onward secret put {secret}`"
    )]
    NoSecret { secret: String },
    #[error(
        "the size of node pool `{name}` must be between {min} and {max} (got {size}); change the limits with `onward node pool set`"
    )]
    Size {
        name: String,
        size: u32,
        min: u32,
        max: u32,
    },
    #[error(
        "cannot change `{field}` of node pool `{name}` while it has machines, because Onward could no longer find them; create another pool"
    )]
    Location { name: String, field: String },
    #[error("node pool `{name}` is being deleted")]
    Deleting { name: String },
    #[error(
        "node pool `{name}` has been paused since the restore; resume it with `onward node pool scale`, or delete it with `--keep-machines` if the original site still runs"
    )]
    Paused { name: String },
    #[error("node pool `{name}` has changed since this step was planned")]
    Outdated { name: String },
    #[error("revision mismatch: node pool `{name}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        name: String,
        expected: Revision,
        actual: Revision,
    },
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

pub fn decide(view: &dyn View, _ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let name = command.name().to_owned();
    let event = match (command, query::get(view, &name)?) {
        (Command::Set { spec, expect }, pool) => set(view, spec, *expect, pool.as_ref())?,
        (_, None) => return refuse(Refusal::NotFound { name }),
        (Command::Scale { size, .. }, Some(pool)) => resize(&pool, *size, None)?,
        (
            Command::Autoscale {
                from, size, reason, ..
            },
            Some(pool),
        ) => {
            if pool.size != *from || pool.is_paused || !pool.spec.autoscale {
                return refuse(Refusal::Outdated { name });
            }
            resize(&pool, *size, Some(cut(reason)))?
        }
        (
            Command::Delete {
                keeps_machines: true, ..
            },
            Some(_),
        ) => Some(Event::Deleted { name }),
        (Command::Delete { .. }, Some(pool)) if pool.is_paused => return refuse(Refusal::Paused { name }),
        // A pool whose credentials never worked could not confirm that it is empty.
        (Command::Delete { .. }, Some(pool)) if !pool.was_used => Some(Event::Deleted { name }),
        (Command::Delete { .. }, Some(pool)) => {
            (!pool.is_deleting || pool.is_failing()).then_some(Event::DeletionStarted { name })
        }
        (Command::Finish { .. }, Some(pool)) => {
            if !pool.is_deleting || !query::machines(view, &name)?.is_empty() {
                return refuse(Refusal::Outdated { name });
            }
            Some(Event::Deleted { name })
        }
        (Command::Pause { .. }, Some(pool)) => (!pool.is_paused).then_some(Event::Paused { name }),
        (Command::Report { modified, error, .. }, Some(pool)) => {
            if pool.modified != *modified {
                return refuse(Refusal::Outdated { name });
            }
            let error = error.as_deref().map(cut);
            (pool.error != error || !pool.is_checked).then_some(Event::Reported { name, error })
        }
        (Command::Machine { machine, step, .. }, Some(pool)) => machines::decide(view, &pool, machine, step)?,
    };
    Ok(event.map_or_else(Accepted::unchanged, Accepted::event))
}

fn set(
    view: &dyn View,
    spec: &Spec,
    expect: Option<Revision>,
    pool: Option<&Pool>,
) -> Result<Option<Event>, Stop<Refusal>> {
    validate::check(spec).map_err(|reason| Stop::Refuse(Refusal::Invalid { reason }))?;
    let name = spec.name.clone();
    let actual = pool.map_or(Revision(0), |pool| pool.modified);
    if let Some(expected) = expect.filter(|expected| *expected != actual) {
        return refuse(Refusal::RevisionMismatch {
            name,
            expected,
            actual,
        });
    }
    let before = pool.map(|pool| &pool.spec);
    if before == Some(spec) && !pool.is_some_and(Pool::is_failing) {
        return Ok(None);
    }
    if let Some(secret) = spec.credentials_secret.clone()
        && secrets::get(view, &secret)?.is_none()
    {
        return refuse(Refusal::NoSecret { secret });
    }
    match before {
        None if query::list(view)?.len() >= POOLS_MAX => return refuse(Refusal::TooMany),
        None => {}
        Some(before) => {
            if let Some(field) = moved(before, spec)
                && !query::machines(view, &name)?.is_empty()
            {
                return refuse(Refusal::Location {
                    name,
                    field: field.to_owned(),
                });
            }
        }
    }
    Ok(Some(Event::Set {
        spec: Box::new(spec.clone()),
    }))
}

/// The field whose change makes the provider look for machines elsewhere.
fn moved(before: &Spec, after: &Spec) -> Option<&'static str> {
    if before.provider != after.provider {
        return Some("provider");
    }
    LOCATION
        .into_iter()
        .find(|option| before.template.get(*option) != after.template.get(*option))
}

fn resize(pool: &Pool, size: u32, reason: Option<String>) -> Result<Option<Event>, Stop<Refusal>> {
    let name = pool.spec.name.clone();
    let Spec { min, max, .. } = pool.spec;
    if pool.is_deleting {
        return refuse(Refusal::Deleting { name });
    }
    if !(min..=max).contains(&size) {
        return refuse(Refusal::Size { name, size, min, max });
    }
    Ok(
        (pool.size != size || pool.is_paused || pool.is_failing()).then_some(Event::Resized {
            name,
            size,
            reason,
        }),
    )
}
