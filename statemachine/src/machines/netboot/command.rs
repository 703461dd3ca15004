use super::types::*;
use super::{Event, query};
use crate::access::{Kind as Of, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, NameError, Properties, Revision, Stop, View, check_label,
};
use crate::log::system::FEATURE_LEVEL_OLDEST;
use crate::machines::provisioning;
use crate::machines::registry::{Selector, SelectorError, State};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Create or replace a template.
    SetTemplate {
        /// A DNS label.
        name: String,
        kind: Kind,
        selector: Selector,
        /// The highest wins where several choose a machine.
        priority: i32,
        /// The text of the template, 1 to [`BODY_BYTES_MAX`] bytes.
        body: String,
        /// Only if the template's modified revision is this; 0 for "does not exist".
        expect: Option<Revision>,
    },
    /// Delete a template.
    DeleteTemplate {
        name: String,
        /// Only if its modified revision is this.
        expect: Option<Revision>,
    },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::SetTemplate { .. } => DiskEffect::Grows,
            Command::DeleteTemplate { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::SetTemplate { .. } | Command::DeleteTemplate { .. } => FEATURE_LEVEL_OLDEST,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Of, Objects<'_>)) {
        match self {
            Command::SetTemplate { name, .. } | Command::DeleteTemplate { name, .. } => {
                need(Verb::Write, Of::BootTemplate, Objects::named(name));
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// An invalid name.
    #[error(transparent)]
    Name(NameError),
    /// A selector with a name or value that no machine can have.
    #[error("invalid selector for boot template `{name}`: {error}")]
    Selector { name: String, error: SelectorError },
    /// A body that is empty or too large.
    #[error("the body of boot template `{name}` must be 1 to {BODY_BYTES_MAX} bytes long (got {length})")]
    BodyLength {
        name: String,
        /// Its size in bytes.
        length: usize,
    },
    /// The most templates exist already.
    #[error("too many boot templates (maximum {TEMPLATES_MAX}); delete one first")]
    TooMany,
    /// No template has that name.
    #[error("boot template `{name}` not found")]
    NotFound {
        /// The name.
        name: String,
    },
    /// A compare-and-set lost.
    #[error("revision mismatch: boot template `{name}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        name: String,
        /// The revision that the caller read.
        expected: Revision,
        /// The current revision; 0 if the template does not exist.
        actual: Revision,
    },
    #[error(
        "boot template `{name}` wipes retiring machines, and the new selector would serve it to machines in service; \
         include `state=retiring`, or delete the template first"
    )]
    Unguarded { name: String },
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, _ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let (Command::SetTemplate { name, expect, .. } | Command::DeleteTemplate { name, expect }) = command;
    check_label("the name of a boot template", name).map_err(|error| Stop::Refuse(Refusal::Name(error)))?;
    let current = query::get(view, name)?;
    let actual = current.as_ref().map_or(Revision(0), |template| template.modified);
    if let Some(expected) = expect.filter(|expected| *expected != actual) {
        let name = name.clone();
        return refuse(Refusal::RevisionMismatch {
            name,
            expected,
            actual,
        });
    }
    match command {
        Command::SetTemplate {
            kind,
            selector,
            priority,
            body,
            ..
        } => {
            check_content(name, selector, body)?;
            let is_guarded = |selector: &Selector| selector.requires("state", State::Retiring.name());
            if current.as_ref().is_some_and(|it| is_guarded(&it.selector))
                && !is_guarded(selector)
                && provisioning::is_enabled(view)?
            {
                return refuse(Refusal::Unguarded { name: name.clone() });
            }
            let same = match &current {
                None if query::full(view)? => return refuse(Refusal::TooMany),
                None => false,
                Some(template) => {
                    (template.kind, &template.selector, template.priority) == (*kind, selector, *priority)
                        && query::body(view, name)?.as_ref() == Some(body)
                }
            };
            if same {
                return Ok(Accepted::unchanged());
            }
            Ok(Accepted::event(Event::TemplateSet {
                name: name.clone(),
                kind: *kind,
                selector: selector.clone(),
                priority: *priority,
                body: body.clone(),
            }))
        }
        Command::DeleteTemplate { .. } => match current {
            None => refuse(Refusal::NotFound { name: name.clone() }),
            Some(Template { name, .. }) => Ok(Accepted::event(Event::TemplateDeleted { name })),
        },
    }
}

fn check_content(name: &str, selector: &Selector, body: &str) -> Result<(), Stop<Refusal>> {
    selector.check().map_err(|error| {
        Stop::Refuse(Refusal::Selector {
            name: name.to_owned(),
            error,
        })
    })?;
    if (1..=BODY_BYTES_MAX).contains(&body.len()) {
        return Ok(());
    }
    refuse(Refusal::BodyLength {
        name: name.to_owned(),
        length: body.len(),
    })
}
