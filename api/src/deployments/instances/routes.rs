//! Rollouts, and what they run: `/v1/apps/{app}/deploy`, `/v1/apps/{app}/rollouts`, `/v1/instances`.

use super::convert::{wire_failure, wire_rollout};
use crate::convert::{Convert, ConvertFrom};
use crate::deployments::apps::repository_manifest;
use crate::deployments::{list_of, missing, one_of};
use crate::kinds::PAGE_ROWS;
use crate::manifest::groups;
use crate::server::access::Kind;
use crate::server::answer::{Answer, Done, page};
use crate::server::app::App;
use crate::server::cursor::{CursorKey, List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Read};
use crate::server::problem::Problem;
use crate::server::request::{Call, Fresh, MaybeJson, Params, Path};
use crate::wire::Invalid;
use crate::wire::rollouts::{Deploy, Failure, Instance, NewRelease, Queued, Restart, Rollback, Rollout};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances::{self, RolloutNumber};
use onward_statemachine::deployments::releases;
use onward_statemachine::{Command as AnyCommand, Reply, Revision, every};
use std::borrow::Cow;

const ROLLOUTS: Cursors = Cursors("rollouts");
const UNDER_WAY: Cursors = Cursors("rollouts under way");
const FAILURES: Cursors = Cursors("failures");
const INSTANCES: Cursors = Cursors("instances");

endpoints! {
    tag "deployments", and super::plan::routes;

    /// Deploy an app from a branch, tag, commit or digest
    APP_DEPLOY => deploy,
        Named(Write, App), writes, answer<Queued>, body<Deploy>;

    /// Roll out an app's configuration with its current build, another app's build, or a new build
    APP_RELEASE => release,
        Named(Write, App), writes, answer<Queued>, body<NewRelease>;

    /// Roll an app back to an earlier release
    APP_ROLLBACK => rollback,
        Named(Write, App), writes, answer<Queued>, body<Rollback>;

    /// Restart the current release of an app
    APP_RESTART => restart,
        Named(Write, App), writes, answer<Queued>, body<Restart>;

    /// Cancel an app's rollout, leaving its active instances running
    APP_CANCEL => cancel,
        Named(Write, App), writes, answer<Queued>;

    /// List rollouts, newest first
    ROLLOUT_LIST => rollouts_of,
        Named(Read, App), query<List>, list<Rollout>;

    /// List in-progress rollouts for all apps
    ROLLOUTS_UNDER_WAY => under_way,
        Some(Read, App), query<List>, list<Rollout>;

    /// Get a rollout
    ROLLOUT_GET => rollout,
        Named(Read, App), query<Read>, answer<Rollout>;

    /// List the failures of an app, newest first
    APP_FAILURES => failures_of,
        Named(Read, App), query<List>, list<Failure>;

    /// List the instances of an app
    APP_INSTANCES => instances_of,
        Named(Read, App), query<List>, list<Instance>;

    /// List the instances of all apps
    INSTANCE_LIST => all_instances,
        Some(Read, App), query<List>, list<Instance>;
}

fn queued(done: &Done) -> Answer {
    let last = match &done.reply {
        Reply::Batch(replies) => replies.last(),
        reply => Some(reply),
    };
    match last {
        Some(Reply::Instances(reply)) => done.answer_with(&super::reply(reply)),
        _ => done.answer(),
    }
}

async fn deploy(
    app: App,
    Path(name): Path<String>,
    call: Call,
    MaybeJson(Deploy { reference }): MaybeJson<Deploy>,
) -> Answer {
    let command = AnyCommand::Instances(instances::Command::Deploy {
        app: Name(name),
        reference,
    });
    queued(&propose_deploy(&app, call, command).await?)
}

/// First brings the app up to date with the files of its source.
async fn propose_deploy(app: &App, call: Call, requested: AnyCommand) -> Result<Done, Problem> {
    let mut command = requested.clone();
    repository_manifest::before_deploy(app, &call, &mut command).await?;
    groups::before_deploy(app, &call, &command).await?;
    if command == requested {
        return app.propose(call, command).await;
    }
    app.propose_made(call, command, |reply| matches!(reply, Reply::Instances(_)))
        .await
}

async fn release(
    app: App,
    Path(name): Path<String>,
    call: Call,
    MaybeJson(mut new): MaybeJson<NewRelease>,
) -> Answer {
    let name = Name(name);
    let spec = new.spec.take();
    new.from = new.from.map(|from| app.stored_app(&from));
    let expect = new.expect_revision.map(Revision);
    let release = AnyCommand::Instances(instances::Command::Release {
        app: name.clone(),
        code: new.try_convert()?,
    });
    let done = match (spec, expect) {
        (Some(spec), _) => {
            let spec = Box::new(app.stored_spec(&name, *spec)?.try_convert()?);
            let set = AnyCommand::Apps(apps::Command::Set { name, spec, expect });
            groups::set_and_deploy(&app, call, set, release).await?
        }
        (None, None) => propose_deploy(&app, call, release).await?,
        (None, Some(_)) => return Err(Invalid::new("expect_revision", "requires `spec`").into()),
    };
    queued(&done)
}

async fn rollback(
    app: App,
    Path(name): Path<String>,
    call: Call,
    MaybeJson(Rollback { release }): MaybeJson<Rollback>,
) -> Answer {
    let command = instances::Command::Rollback {
        app: Name(name),
        release: release.map(releases::Number),
    };
    queued(&groups::propose_with_secrets(&app, call, AnyCommand::Instances(command)).await?)
}

async fn restart(
    app: App,
    Path(name): Path<String>,
    call: Call,
    MaybeJson(Restart { reason }): MaybeJson<Restart>,
) -> Answer {
    let name = Name(name);
    // The instance that is replaced is named, so that a restart asked for twice is done once.
    let active = app
        .read(Fresh::default(), |view| super::active(view, &name))
        .await?;
    let command = instances::Command::Restart {
        app: name,
        replaces: active.value,
        reason,
    };
    let is_such = |reply: &Reply| matches!(reply, Reply::Instances(_));
    queued(
        &app.propose_made(call, AnyCommand::Instances(command), is_such)
            .await?,
    )
}

async fn cancel(app: App, Path(name): Path<String>, call: Call) -> Answer {
    let command = instances::Command::Cancel { app: Name(name) };
    queued(&app.propose(call, AnyCommand::Instances(command)).await?)
}

async fn rollouts_of(app: App, Path(name): Path<String>, Params(which): Params<List>) -> Answer {
    let name = Name(name);
    list_of(&app, ROLLOUTS, &name, which, |view, before, limit| {
        let listing = instances::rollouts(view, &name, before.map(RolloutNumber), limit)?;
        let rows = listing
            .items
            .into_iter()
            .map(|(number, row)| wire_rollout(&name, number, row));
        Ok((rows.collect(), listing.next.map(|number| number.0)))
    })
    .await
}

async fn under_way(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = UNDER_WAY.text(which.cursor.as_deref())?;
    let listing = app.read(fresh, |view| {
        let (mut rollouts, mut next) = (Vec::<Rollout>::new(), None);
        let after = after.map(Name);
        for app in every(|later| instances::serving_page(view, later.or(after.as_ref()), PAGE_ROWS)) {
            let (name, serving) = app?;
            let Some(number) = serving
                .rollout
                .filter(|_| view.may_read(Kind::App, name.0.as_bytes()))
            else {
                continue;
            };
            if rollouts.len() == which.limit {
                next = rollouts.last().map(|last| UNDER_WAY.cursor(last.app.as_bytes()));
                break;
            }
            rollouts
                .extend(instances::rollout(view, &name, number)?.map(|row| wire_rollout(&name, number, row)));
        }
        Ok(page(rollouts, next, |rollout| rollout))
    });
    listing.await?.answer()
}

async fn failures_of(app: App, Path(name): Path<String>, Params(which): Params<List>) -> Answer {
    let name = Name(name);
    list_of(&app, FAILURES, &name, which, |view, before, limit| {
        let listing = instances::failures(view, &name, before, limit)?;
        let rows = listing
            .items
            .into_iter()
            .map(|(number, row)| wire_failure(&name, number, &row));
        Ok((rows.collect(), listing.next))
    })
    .await
}

async fn rollout(app: App, Path(of): Path<(String, String)>, Params(read): Params<Read>) -> Answer {
    one_of(&app, "rollout", of, read.fresh, |view, name, number| {
        let number = RolloutNumber(number);
        Ok(instances::rollout(view, name, number)?.map(|row| wire_rollout(name, number, row)))
    })
    .await
}

async fn instances_of(app: App, Path(name): Path<String>, Params(which): Params<List>) -> Answer {
    list_instances(&app, Some(Name(name)), which).await
}

async fn all_instances(app: App, Params(which): Params<List>) -> Answer {
    list_instances(&app, None, which).await
}

async fn list_instances(app: &App, name: Option<Name>, List { fresh, page: which }: List) -> Answer {
    let after = which
        .cursor
        .as_deref()
        .map(|cursor| INSTANCES.position(cursor))
        .transpose()?;
    let after = after.and_then(|position| instance_position(&position));
    let listing = app
        .read(fresh, |view| {
            let known = match &name {
                Some(name) => apps::get(view, name)?.is_some(),
                None => true,
            };
            let read = |after: Option<&_>| instances::instances(view, name.as_ref(), after, which.limit);
            let listing = visible(view, Kind::App, after, read, |(place, _)| place.clone())?;
            Ok(known.then_some(listing))
        })
        .await?;
    let unknown = || missing(&name.clone().unwrap_or(Name(String::new())));
    listing
        .or_else(unknown)?
        .map(|listing| {
            let next = listing.next.map(|(name, release, ordinal)| {
                let numbers = [release.0.to_be_bytes(), ordinal.0.to_be_bytes()].concat();
                INSTANCES.cursor(&[&numbers[..], name.0.as_bytes()].concat())
            });
            page(listing.items, next, Instance::convert_from)
        })
        .answer()
}

impl CursorKey for instances::InstanceCursor {
    fn name(&self) -> Cow<'_, [u8]> {
        self.0.0.as_bytes().into()
    }
}

/// The position in a cursor: release and ordinal, eight bytes each, then the app.
fn instance_position(position: &[u8]) -> Option<instances::InstanceCursor> {
    let (release, rest) = position.split_first_chunk::<8>()?;
    let (ordinal, name) = rest.split_first_chunk::<8>()?;
    let name = Name(String::from_utf8(name.to_vec()).ok()?);
    Some((
        name,
        releases::Number(u64::from_be_bytes(*release)),
        instances::Ordinal(u64::from_be_bytes(*ordinal)),
    ))
}
