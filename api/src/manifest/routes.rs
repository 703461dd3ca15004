//! `/v1/plan`, `/v1/apply`, `/v1/export`: whole sites at once.

use super::{Draft, Manifest, draft, groups, prepare};
use crate::kinds::{EXPORT_BYTES_MAX, TooMuch, export};
use crate::server::access::{Kind, forbidden};
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{Many, Read, query};
use crate::server::problem::{self, EXPORT_TOO_LARGE, PLAN_STALE, Problem, QUERY_INVALID};
use crate::server::request::{Call, Fresh, LargeJson, Params};
use crate::wire::manifest as wire;
use crate::wire::manifest::KINDS;
use onward_statemachine::deployments::instances;
use onward_statemachine::{Outcome, Reply};
use std::collections::BTreeSet;

endpoints! {
    tag "manifests";

    /// Preview the changes that a manifest would make
    PLAN => plan,
        Any(Read), query<Read>, body<wire::Manifest>, answer<wire::Plan>;

    /// Apply a manifest atomically
    APPLY => apply,
        Any(Write), writes, body<wire::Manifest>, answer<wire::Plan>;

    /// Preview the deploy of a group, which is the first object, with its services and secrets
    GROUP_PLAN => plan_group, Any(Read), body<wire::Manifest>, answer<wire::GroupPlan>;
    /// Merge a group and its services into their configuration, and deploy what has changed
    GROUP_DEPLOY => deploy_group, Any(Write), writes, body<wire::Manifest>, answer<wire::GroupPlan>;
    /// Export the site's configuration as a manifest
    EXPORT => write,
        Any(Read), query<What>, answer<wire::Exported>;
}

query! {
    What {
        /// Only export objects of this kind. Can be repeated.
        kind: Many<String>,
        /// Limit key-value entries to keys that start with this prefix.
        prefix: Option<Vec<u8>>,
        fresh: Fresh,
    }
}

async fn plan(
    app: App,
    Params(read): Params<Read>,
    LargeJson(mut manifest): LargeJson<wire::Manifest>,
) -> Answer {
    let secrets = prepare(&app, &mut manifest.objects).await?;
    let objects = Manifest::read_keeping_auth(manifest.objects)?;
    let try_template = app.dependencies.try_boot_template;
    let seen = app
        .read(read.fresh, |view| {
            let mut draft = match draft(view, &objects)? {
                Ok(draft) => draft,
                Err(hidden) => return Ok(Err(hidden)),
            };
            draft.add_secrets(secrets);
            draft.add_warnings(view)?;
            let outcome = draft.rehearse(view, try_template)?;
            Ok(Ok((draft, outcome)))
        })
        .await?;
    let seen = shown(&app, seen)?;
    let revision = seen.revision;
    check_stale(&seen.value.0, manifest.expect_revision)?;
    if let Some(command) = seen.value.0.command() {
        app.check(&command)?;
    }
    seen.map(|(draft, outcome)| {
        let refused = match outcome {
            Some(Outcome::Refused { refusal, .. }) => Some(*problem::refused(revision, &refusal).0),
            Some(Outcome::Accepted { .. }) | None => None,
        };
        wire::Plan {
            refused: draft.plan.refused.clone().or(refused),
            ..draft.plan
        }
    })
    .answer()
}

async fn apply(app: App, call: Call, LargeJson(mut manifest): LargeJson<wire::Manifest>) -> Answer {
    let secrets = prepare(&app, &mut manifest.objects).await?;
    let objects = Manifest::read_keeping_auth(manifest.objects)?;
    let seen = app.read(Fresh::default(), |view| draft(view, &objects)).await?;
    let mut seen = shown(&app, seen)?;
    if let Some(refused) = seen.value.plan.refused.take() {
        return Err(Problem(Box::new(refused)));
    }
    seen.value.add_secrets(secrets);
    let Some(command) = seen.value.command() else {
        return seen.map(|draft| draft.plan).answer();
    };
    check_stale(&seen.value, manifest.expect_revision)?;
    let done = app
        .propose_made(call, command, |reply| matches!(reply, Reply::Batch(_)))
        .await?;
    done.answer_with(&seen.value.plan)
}

async fn plan_group(app: App, LargeJson(manifest): LargeJson<wire::Manifest>) -> Answer {
    groups::plan(&app, manifest).await?.map(|(plan, _)| plan).answer()
}

async fn deploy_group(app: App, call: Call, LargeJson(manifest): LargeJson<wire::Manifest>) -> Answer {
    let seen = groups::plan(&app, manifest).await?;
    if seen.value.1.is_empty() {
        return seen.map(|(plan, _)| plan).answer();
    }
    let (mut plan, commands) = seen.value;
    let done = app.propose_together(call, commands).await?;
    if let Reply::Batch(replies) = &done.reply
        && let Some(Reply::Instances(instances::Reply::Rollout(number))) = replies.last()
    {
        plan.rollout = Some(number.0);
    }
    done.answer_with(&plan)
}

/// The result of a read, unless it has an object that the caller may not see.
pub(crate) fn shown<T>(
    app: &App,
    seen: ReadResult<Result<T, (Kind, Vec<u8>)>>,
) -> Result<ReadResult<T>, Problem> {
    let revision = seen.revision;
    match seen.value {
        Ok(value) => Ok(ReadResult {
            value,
            revision,
            age_ms: seen.age_ms,
        }),
        Err((kind, name)) => Err(forbidden(&app.session, (kind, name.into())).at(revision)),
    }
}

/// Whether any of the objects changed since the plan that the caller looked at.
pub(super) fn check_stale(draft: &Draft, expect_revision: Option<u64>) -> Result<(), Problem> {
    match expect_revision {
        Some(expected) if draft.modified.0 > expected => Err(PLAN_STALE
            .because(format!(
                "the plan is out of date: it was created at revision {expected}, but objects in the \
                 manifest changed at revision {}; create a new plan",
                draft.modified
            ))
            .at(draft.modified)),
        _ => Ok(()),
    }
}

async fn write(app: App, Params(what): Params<What>) -> Answer {
    let mut kinds = BTreeSet::new();
    for kind in &what.kind.0 {
        let known = KINDS.iter().find(|known| *known == kind);
        kinds.insert(*known.ok_or_else(|| {
            QUERY_INVALID.because(format!(
                "invalid value `{kind}` for query parameter `kind`: expected one of {}",
                KINDS.join(", ")
            ))
        })?);
    }
    if kinds.is_empty() {
        kinds.extend(KINDS);
    }
    let prefix = what.prefix.unwrap_or_default();
    let seen = app.read(what.fresh, |view| export(view, &kinds, &prefix)).await?;
    let ReadResult {
        value,
        revision,
        age_ms,
    } = seen;
    let objects = value.map_err(|TooMuch| {
        EXPORT_TOO_LARGE
            .because(format!(
                "export too large: the key-value entries or zones exceed the response limit of {} MiB. For \
                 entries, use `onward export` or `GET /v1/kv`, which paginate. For large zones, select the \
                 other kinds with `--kind`, and run `onward dns zone export ZONE` for each zone",
                EXPORT_BYTES_MAX >> 20
            ))
            .at(revision)
    })?;
    ReadResult {
        value: wire::Exported { objects },
        revision,
        age_ms,
    }
    .answer()
}
