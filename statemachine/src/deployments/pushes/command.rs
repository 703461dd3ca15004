//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::Event;
use super::types::*;
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, Properties, Stop, View};
use crate::deployments::apps::{self, Name, SourceId};
use crate::deployments::instances::bounded;
use crate::files::Digest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// [`Move`](Command::Move) and [`RotateWebhook`](Command::RotateWebhook) are for users; the others are for members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A hook has come. One whose `delivery` is remembered changes nothing.
    Hint {
        app: Name,
        delivery: String,
        request: Option<PullRequest>,
    },
    /// Note the commits of refs; `None` forgets a ref.
    Note {
        app: Name,
        heads: BTreeMap<String, Option<SourceId>>,
    },
    /// Forget all that was noted.
    Forget { app: Name },
    /// Add a pack to a repository, which may have the objects of earlier ones.
    Store {
        app: Name,
        digest: Digest,
        instead_of: Vec<Digest>,
    },
    /// Create, move or delete a ref of a repository, if it still is at `from`.
    Move {
        app: Name,
        reference: String,
        from: Option<SourceId>,
        to: Option<SourceId>,
    },
    /// Remove a repository, unless an app has it as its source.
    Drop { app: Name },
    /// Like [`Hint`](Command::Hint), for a pull request whose number is known. A branch may have several.
    HintPullRequest {
        app: Name,
        delivery: String,
        update: PullRequestUpdate,
    },
    /// Replace an app's webhook secret. From feature level 13 on.
    RotateWebhook { app: Name },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Store { .. } => DiskEffect::Grows,
            Command::Hint { .. }
            | Command::HintPullRequest { .. }
            | Command::Note { .. }
            | Command::RotateWebhook { .. }
            | Command::Move { .. } => DiskEffect::Keeps,
            Command::Forget { .. } | Command::Drop { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::HintPullRequest { .. } => PULL_REQUESTS_FEATURE_LEVEL,
            Command::RotateWebhook { .. } => crate::access::INVENTORY_FEATURE_LEVEL,
            _ => FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Move { app, .. } | Command::RotateWebhook { app } => {
                need(Verb::Write, Kind::App, Objects::named(&app.0));
            }
            _ => need(Verb::Write, Kind::Cluster, Objects::ONLY),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("app `{app}` not found")]
    NotFound { app: Name },
    #[error("ref `{reference}` was rejected: {}", crate::wording::reword(.rule))]
    Reference { reference: String, rule: String },
    #[error("`{reference}` was updated by another push; fetch and push again")]
    Moved { reference: String },
    #[error("the repository of app `{app}` is in use as the source of app `{by}`")]
    InUse { app: Name, by: Name },
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, _ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    if let Command::Hint { app, .. }
    | Command::HintPullRequest { app, .. }
    | Command::Note { app, .. }
    | Command::Store { app, .. }
    | Command::RotateWebhook { app }
    | Command::Move { app, .. } = command
        && apps::get(view, app)?.is_none_or(|row| row.deleting)
    {
        return refuse(Refusal::NotFound { app: app.clone() });
    }
    let event = match command.clone() {
        Command::Hint {
            app,
            delivery,
            request,
        } => {
            let (delivery, watch) = (bounded(&delivery, 100), watch(view, &app)?);
            let has_room = |it: &PullRequest| !it.is_open || watch.requested.len() < REFS_MAX;
            let request = request.filter(|it| apps::check_reference(&it.branch).is_ok() && has_room(it));
            (!watch.deliveries.contains(&delivery)).then_some(Event::Hinted {
                app,
                delivery,
                request,
            })
        }
        Command::HintPullRequest {
            app,
            delivery,
            update,
        } => {
            let delivery = bounded(&delivery, 100);
            if watch(view, &app)?.deliveries.contains(&delivery) {
                None
            } else if apps::check_reference(&update.branch).is_ok() {
                Some(Event::PullRequestHinted {
                    app,
                    delivery,
                    update,
                })
            } else {
                Some(Event::Hinted {
                    app,
                    delivery,
                    request: None,
                })
            }
        }
        Command::Note { app, mut heads } => {
            let known = watch(view, &app)?.heads;
            heads.retain(|name, commit| known.get(name).map(|head| &head.commit) != commit.as_ref());
            (!heads.is_empty()).then_some(Event::Noted { app, heads })
        }
        Command::RotateWebhook { app } => Some(Event::WebhookRotated { app }),
        Command::Forget { app } => WATCHES.contains(view, &app)?.then_some(Event::Forgotten { app }),
        Command::Store {
            app,
            digest,
            instead_of,
        } => {
            let is_new = !repository(view, &app)?.packs.contains(&digest);
            (is_new || !instead_of.is_empty()).then_some(Event::Stored {
                app,
                digest,
                instead_of,
            })
        }
        Command::Move {
            app,
            reference,
            from,
            to,
        } => {
            let refs = repository(view, &app)?.refs;
            if refs.get(&reference) == to.as_ref() {
                return Ok(Accepted::unchanged());
            }
            if refs.get(&reference) != from.as_ref() {
                return refuse(Refusal::Moved { reference });
            }
            if let Some(rule) = broken_by(&refs, &reference).filter(|_| from.is_none()) {
                return refuse(Refusal::Reference {
                    reference: bounded(&reference, 255),
                    rule,
                });
            }
            Some(Event::Moved { app, reference, to })
        }
        Command::Drop { app } => {
            if let Some((by, _)) = super::users(view, &app)?.into_iter().next() {
                return refuse(Refusal::InUse { app, by });
            }
            REPOSITORIES
                .contains(view, &app)?
                .then_some(Event::Dropped { app })
        }
    };
    Ok(Accepted::events(Vec::from_iter(event)))
}

/// The rule that a new ref breaks.
fn broken_by(refs: &Refs, new: &str) -> Option<String> {
    let is_below = |inner: &str, outer: &str| {
        inner
            .strip_prefix(outer)
            .is_some_and(|rest| rest.starts_with('/'))
    };
    if !(new.starts_with(BRANCHES) || new.starts_with("refs/tags/")) || apps::check_reference(new).is_err() {
        return Some("a repository has branches and tags, with names of at most 255 bytes".to_owned());
    }
    if refs.len() >= REFS_MAX {
        return Some(format!("a repository has at most {REFS_MAX} branches and tags"));
    }
    let other = refs
        .keys()
        .find(|other| is_below(other, new) || is_below(new, other))?;
    Some(format!("git cannot have it beside `{other}`"))
}
