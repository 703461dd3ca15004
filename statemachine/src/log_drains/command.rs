use super::types::{DRAINS_MAX, FEATURE_LEVEL, Spec};
use super::{Event, query};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, Properties, Revision, Stop, View, check_label, check_length,
};
use crate::{secrets, teams};
use serde::{Deserialize, Serialize};

const FIELD_BYTES_MAX: usize = 500;
const CA_BYTES_MAX: usize = 16 << 10;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// `expect` is the revision at which the drain must have been modified last; 0 if it must not exist.
    Set {
        spec: Spec,
        expect: Option<Revision>,
    },
    Delete {
        name: String,
    },
    /// The drain that was created at `created` has received the events up to `through`.
    Audited {
        name: String,
        created: Revision,
        through: Revision,
    },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        DiskEffect::Keeps
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

impl Needs for Command {
    // A drain reveals the logs of all apps.
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        need(Verb::Write, Kind::Cluster, Objects::ONLY);
        need(Verb::Read, Kind::App, Objects::Prefix(b""));
        need(Verb::Read, Kind::Team, Objects::Prefix(b""));
        if matches!(self, Command::Set { spec, .. } if spec.secret.is_some()) {
            need(Verb::Write, Kind::Secret, Objects::Prefix(b""));
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("invalid log drain: {reason}")]
    Invalid { reason: String },
    #[error("log drain `{name}` not found; see `onward log-drain list`")]
    NotFound { name: String },
    #[error("revision mismatch: log drain `{name}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        name: String,
        expected: Revision,
        actual: Revision,
    },
}

fn invalid(reason: impl std::fmt::Display) -> Stop<Refusal> {
    Stop::Refuse(Refusal::Invalid {
        reason: reason.to_string(),
    })
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let event = match command {
        Command::Set { spec, expect } => set(view, spec, *expect)?,
        Command::Delete { name } => {
            query::get(view, name)?.ok_or_else(|| Stop::Refuse(Refusal::NotFound { name: name.clone() }))?;
            Some(Event::Deleted { name: name.clone() })
        }
        Command::Audited {
            name,
            created,
            through,
        } => {
            let is_new = query::get(view, name)?
                .is_some_and(|it| it.created == *created && it.audited < *through && *through < ctx.revision);
            is_new.then(|| Event::Audited {
                name: name.clone(),
                through: *through,
            })
        }
    };
    Ok(Accepted::events(Vec::from_iter(event)))
}

/// The servers check the URL and the CA before they propose a drain.
fn set(view: &dyn View, spec: &Spec, expect: Option<Revision>) -> Result<Option<Event>, Stop<Refusal>> {
    check_label("name", &spec.name).map_err(invalid)?;
    check_length("url", &spec.url, FIELD_BYTES_MAX).map_err(invalid)?;
    if let Some(ca) = &spec.ca {
        check_length("ca", ca, CA_BYTES_MAX).map_err(invalid)?;
    }
    let present = query::get(view, &spec.name)?;
    let actual = present.as_ref().map_or(Revision(0), |drain| drain.modified);
    if let Some(expected) = expect.filter(|expected| *expected != actual) {
        return Err(Stop::Refuse(Refusal::RevisionMismatch {
            name: spec.name.clone(),
            expected,
            actual,
        }));
    }
    if present.is_none() && query::list(view)?.len() >= DRAINS_MAX {
        return Err(invalid(format!("too many drains (maximum {DRAINS_MAX})")));
    }
    if present.as_ref().is_some_and(|drain| drain.spec.team != spec.team) {
        return Err(invalid(
            "`team` cannot be changed, because the buffers may hold other teams' lines; create another drain",
        ));
    }
    if let Some(team) = &spec.team
        && !teams::exists(view, team)?
    {
        return Err(invalid(format!(
            "team `{team}` not found; see `onward team list`"
        )));
    }
    if let Some(secret) = &spec.secret {
        secrets::check_credential(view, secret, spec.team.as_deref())?.map_err(invalid)?;
    }
    let is_changed = present.is_none_or(|drain| drain.spec != *spec);
    Ok(is_changed.then(|| Event::Set { spec: spec.clone() }))
}
