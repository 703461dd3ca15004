//! `/v1/apps/{app}/bucket`: what users do with a bucket. Its app uses the S3 API.

mod export;
mod import;

use crate::convert::{ConvertFrom, time};
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::problem::{BODY_INVALID, NOT_FOUND, NOT_READY, Problem, codes};
use crate::server::request::{Call, Fresh, Json, Params, Path};
use crate::wire::app_data::RecoverablePeriod;
use crate::wire::buckets::{Bucket, BucketKey, BucketRestore, NewObject, PresentObject, RestoreBucket};
use crate::wire::latest::apps::Event;
use export::export;
use import::{check, put};
use onward_node::{Metric, Reading};
use onward_statemachine::access::Action;
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::buckets::{self, KEY_ID, KIND, REGION, Restore, SECRET_KEY, Target};
use onward_statemachine::{Command, Fault, Millis, View};

codes!(buckets::Refusal {
    /// The bucket does not exist.
    NotFound => 404 "bucket_not_found",
    /// The bucket is being restored.
    Restoring => 409 "bucket_restoring",
    /// A key, a list of keys or a CORS configuration is too large.
    TooLarge => 400 "bucket_too_large",
    /// The key of an object is empty or has a control character.
    InvalidKey => 400 "bucket_invalid_key",
    /// The headers of an object are too large.
    MetadataTooLarge => 400 "bucket_metadata_too_large",
    /// A header of an object is invalid.
    InvalidHeader => 400 "bucket_invalid_header",
    /// The object does not exist.
    NoObject => 404 "bucket_no_object",
    /// The object does not meet the condition of the write.
    ConditionFailed => 412 "bucket_condition_failed",
    /// The multipart upload does not exist.
    NoUpload => 404 "bucket_no_upload",
    /// The bucket has too many multipart uploads in progress.
    TooManyUploads => 409 "bucket_too_many_uploads",
    /// The source of a copy has changed.
    ContentGone => 409 "bucket_content_gone",
    /// The storage quota of the team or of the site would be exceeded.
    QuotaExceeded => 413 "bucket_quota_exceeded",
    /// The bucket's history does not include the time.
    NotRecoverable => 409 "bucket_not_recoverable",
    /// The bucket has not been restored.
    NothingToUndo => 409 "bucket_nothing_to_undo",
    /// The recovery of the database has not begun.
    NoRecovery => 409 "bucket_no_recovery",
});

endpoints! {
    tag "deployments";
    /// Return an app's bucket to an earlier state of itself or of another app's bucket
    BUCKET_RESTORE => restore, Named(Write, App), writes, body<RestoreBucket>, done;
    /// Get the key and the address of an app's bucket
    BUCKET_KEY => key, Named(Write, App), audited(Action::AppDownload), query<Read>, answer<BucketKey>;
    /// Download the objects of an app's bucket, as a tar archive
    BUCKET_EXPORT => export, Named(Write, App), audited(Action::AppDownload), document("application/octet-stream");
    /// Check whether an object can be uploaded, and whether the bucket has it already
    BUCKET_OBJECT_CHECK => check, Named(Write, App), body<NewObject>, answer<PresentObject>;
    /// Upload an object (returns once a majority of members have it on disk)
    BUCKET_OBJECT_PUT => put, Named(Write, App), query<import::Put>, writes, body_bytes, done;
}

fn missing(owner: &str) -> Problem {
    NOT_FOUND.because(format!(
        "app `{owner}` has no bucket; see `onward addon list {owner}`"
    ))
}

async fn bucket_of(app: &App, owner: &str) -> Result<Name, Problem> {
    let found = app.read(Fresh::default(), |view| {
        buckets::of_app(view, &Name(owner.to_owned()))
    });
    Ok(found.await?.or_else(|| missing(owner))?.value)
}

async fn restore(
    app: App,
    Path(name): Path<String>,
    call: Call,
    Json(request): Json<RestoreBucket>,
) -> Answer {
    let target = match (
        super::data::plan::recovery_target(request.to),
        request.undo,
        &request.from,
    ) {
        (None, true, None) => Target::Undo,
        (Some(at), false, _) => Target::Time(at),
        (None, false, Some(_)) => Target::Now,
        _ => return Err(BODY_INVALID.because("specify `to`, `from` or both, or else only `undo`")),
    };
    let from = request.from.map_or(name.clone(), |from| app.stored_app(&from));
    super::backups::may_read_data(&app, &Name(from.clone()))?;
    let command = buckets::Command::Restore {
        bucket: bucket_of(&app, &name).await?,
        source: bucket_of(&app, &from).await?,
        target,
        database: None,
    };
    app.propose(call, Command::Buckets(command)).await?.answer()
}

/// The command that returns an app's bucket to a time once the recovery of its database, from the service app `source`, has
/// succeeded.
pub(super) async fn restore_after(
    app: &App,
    database: &Name,
    source: &Name,
    at: Option<Millis>,
) -> Result<Command, Problem> {
    let at =
        at.ok_or_else(|| BODY_INVALID.because("restoring a database and a bucket together requires a time"))?;
    let beside = async |service: &Name| {
        let addon = app
            .read(Fresh::default(), |view| addons::served_by(view, service))
            .await?;
        bucket_of(app, &addon.value.map_or(service.clone(), |it| it.app).0).await
    };
    let command = Command::Buckets(buckets::Command::Restore {
        bucket: beside(database).await?,
        source: beside(source).await?,
        target: Target::Time(at),
        database: Some(database.clone()),
    });
    Ok(command)
}

async fn key(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let found = app.read(read.fresh, |view| {
        match buckets::of_app(view, &Name(name.clone()))? {
            Some(bucket) => Ok(Some((public_endpoint(&app, view, &bucket)?, bucket))),
            None => Ok(None),
        }
    });
    let found = found.await?.or_else(|| missing(&name))?;
    let key = onward_node::buckets::key(app.dependencies.secrets.as_deref(), &found.value.1);
    let key = key.map_err(|error| NOT_READY.because(error.to_string()))?;
    let describe = |(endpoint, bucket): (Option<String>, Name)| {
        let variables = [
            (KEY_ID, key.id),
            (SECRET_KEY, key.secret),
            ("AWS_REGION", REGION.to_owned()),
            ("S3_BUCKET", bucket.0),
        ];
        let variables = variables
            .into_iter()
            .chain(endpoint.map(|url| ("AWS_ENDPOINT_URL", url)));
        BucketKey {
            variables: variables.map(|(name, value)| (name.to_owned(), value)).collect(),
        }
    };
    found.map(describe).answer()
}

fn public_endpoint(app: &App, view: &dyn View, bucket: &Name) -> Result<Option<String>, Fault> {
    match &app.dependencies.apps {
        Some(node) => {
            onward_node::buckets::public_endpoint(&**node, view, bucket, app.dependencies.proposer.now())
        }
        None => Ok(None),
    }
}

/// The health of a bucket's add-on, and the reason for a problem.
pub(super) fn health(view: &dyn View, bucket: &Name) -> Result<(&'static str, Option<String>), Fault> {
    Ok(if buckets::restore(view, bucket)?.is_some() {
        ("restoring", None)
    } else if apps::get(view, bucket)?.is_some_and(|it| !it.running) {
        (
            "stopped",
            Some(format!("the bucket is stopped; run `onward app start {bucket}`")),
        )
    } else {
        ("healthy", None)
    })
}

pub(super) fn describe(
    app: &App,
    view: &dyn View,
    bucket: &Name,
) -> Result<(Bucket, RecoverablePeriod), Fault> {
    let usage = buckets::usage(view, bucket)?;
    let describe = |restore: Restore, state: &str| BucketRestore {
        requested: restore.began.revision.0,
        to: time(restore.to.at),
        state: state.to_owned(),
    };
    let ended = buckets::get(view, bucket)?.and_then(|it| it.last_restore);
    let ended = ended.map(|it| describe(it.restore, if it.is_done { "done" } else { "abandoned" }));
    let described = Bucket {
        objects: usage.objects,
        bytes: usage.bytes,
        history_bytes: usage.history_bytes,
        uploads: usage.uploads,
        public_endpoint: public_endpoint(app, view, bucket)?,
        restore: buckets::restore(view, bucket)?
            .map(|it| describe(it, "running"))
            .or(ended),
    };
    let period = RecoverablePeriod {
        from: time(usage.horizon.at),
        until: time(app.dependencies.proposer.now()),
    };
    Ok((described, period))
}

pub(crate) fn metrics(view: &dyn View) -> Result<Vec<Metric>, Fault> {
    let mut all = [Vec::new(), Vec::new(), Vec::new()];
    for bucket in buckets::names(view)? {
        let (Some(addon), usage) = (addons::served_by(view, &bucket)?, buckets::usage(view, &bucket)?) else {
            continue;
        };
        let gauge =
            |name, help, value| Metric::new(name, help, Reading::Gauge(value)).labelled("app", &addon.app);
        let metrics = [
            gauge(
                "onward_app_bucket_objects",
                "Number of objects in the app's bucket.",
                usage.objects,
            ),
            gauge(
                "onward_app_bucket_bytes",
                "Size of the objects and unfinished uploads in the app's bucket.",
                usage.stored_bytes(),
            ),
            gauge(
                "onward_app_bucket_history_bytes",
                "Size of the replaced and deleted objects that the app's bucket keeps for restores.",
                usage.history_bytes,
            ),
        ];
        all.iter_mut()
            .zip(metrics)
            .for_each(|(series, metric)| series.push(metric));
    }
    Ok(all.into_iter().flatten().collect())
}

impl ConvertFrom<buckets::Event> for Event {
    fn convert_from(event: buckets::Event) -> Self {
        let (step, reason) = match &event {
            buckets::Event::Created { .. } => ("bucket_created", None),
            buckets::Event::CorsSet { .. } => ("cors_set", None),
            buckets::Event::RestoreBegan { restore, .. } => {
                let to = time(restore.to.at).0.to_rfc3339();
                (
                    "restore_began",
                    Some(format!("to the state of {} at {to}", restore.source)),
                )
            }
            buckets::Event::RestoreEnded { is_done: true, .. } => ("restore_done", None),
            buckets::Event::RestoreEnded { .. } => ("restore_abandoned", None),
            buckets::Event::Discarded { .. } => ("bucket_discarded", None),
            buckets::Event::Deleted { .. } => ("bucket_deleted", None),
            buckets::Event::Changed { .. } => ("objects_changed", None),
        };
        Event::Addon {
            app: event.app().0.clone(),
            addon: KIND.to_owned(),
            step: step.to_owned(),
            reason,
        }
    }
}
