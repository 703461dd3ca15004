//! `/v1/apps/{app}/logs`: the output of instances and builds, from whichever node they are on.
//!
//! Output stays on the node that made it. The node that is asked reads its own, and asks the other members for theirs
//! ([`crate::server::members`]), piece by piece.

mod follow;
mod select;

use crate::deployments::missing;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::{self, NOT_FOUND, Problem, QUERY_INVALID};
use crate::server::request::{Fresh, Params, Path};
use crate::wire::rollouts::LogPart;
use axum::body::Body;
use axum::response::Response;
use follow::Following;
use futures::Stream;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use onward_access::AuthorizedView;
use onward_node::{LogPosition, Start};
use onward_statemachine::Millis;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::{builds, jobs};
use select::LogSelector;
use std::convert::Infallible;

/// The lines that are answered unless the request says otherwise.
const LINES_DEFAULT: u64 = 100;
/// The header with the position of the next piece.
const NEXT: HeaderName = HeaderName::from_static("onward-next");
/// The header that marks the current end of the output.
const END: HeaderName = HeaderName::from_static("onward-end");
/// The header with the times of a piece: `BYTES@MS`, with commas between.
const TIMES: HeaderName = HeaderName::from_static("onward-times");

query! {
    /// Which output, and how much of it.
    Which {
        /// follow new output, also of later instances
        follow: Option<bool>,
        /// begin so many lines before the end of each output, 100 if not said; `all` is everything that is kept
        lines: Option<String>,
        /// only this instance
        instance: Option<u64>,
        /// only this build
        build: Option<u64>,
        /// only this run of a job
        run: Option<u64>,
        /// only the instance that ended last
        previous: Option<bool>,
        /// the requests that the ingress served, where the app has `log_requests`
        requests: Option<bool>,
        /// begin at this time (RFC 3339) instead, and with the instances that have ended since
        since: Option<String>,
        /// go on after the part with this `cursor`
        cursor: Option<String>,
    }
}

query! {
    /// Which piece of an output of this node.
    WhichPiece {
        /// of this instance
        instance: Option<u64>,
        /// of this build
        build: Option<u64>,
        /// of this run of a job
        run: Option<u64>,
        /// of the requests that its ingress served
        requests: Option<bool>,
        /// `last100` for the last hundred lines, or what `Onward-Next` of the piece before said
        from: Option<String>,
    }
}

endpoints! {
    tag "deployments";

    /// Streams the output of instances or a build from any node: JSON lines, or text with `Accept: text/plain`
    APP_LOGS => logs,
        Named(Read, App), query<Which>, lines<LogPart>;

    /// Reads a part of an output that is stored on this node; for other members
    APP_OUTPUT => output,
        Named(Read, App), query<WhichPiece>, answer_bytes;
}

async fn logs(
    app: App,
    Path(name): Path<String>,
    Params(which): Params<Which>,
    headers: HeaderMap,
) -> Answer {
    let name = Name(name);
    let (wanted, start) = wanted(&which)?;
    // Logs are needed most when something is wrong, so an unconfirmed replica will do.
    let found = |view: &AuthorizedView<'_>| {
        let declared = apps::get(view, &name)?;
        let sources = match &declared {
            Some(row) if wanted.requests => {
                let members = app.dependencies.cluster.status().members.into_iter();
                let logging = members.filter(|_| row.spec.log_requests);
                logging
                    .map(|member| select::of_ingress(&name, member.id))
                    .collect()
            }
            _ => select::select(view, &name, wanted)?,
        };
        Ok((declared.is_some(), sources))
    };
    let latest = app.read(Fresh::default(), found).await;
    let seen = match latest {
        Ok(seen) => seen,
        Err(_) => {
            let local = Fresh {
                local: true,
                ..Fresh::default()
            };
            app.read(local, found).await?
        }
    };
    let (known, sources) = seen.value;
    if !known {
        return Err(missing(&name).at(seen.revision));
    }
    let follow = which.follow.unwrap_or(false);
    if sources.is_empty() && !(follow && wanted.later()) {
        return Err(NOT_FOUND.because(nothing(&name, wanted)).at(seen.revision));
    }
    let text = headers
        .get(header::ACCEPT)
        .and_then(|value| value.to_str().ok())
        .is_some_and(|value| value.contains("text/plain"));
    let mut following = Following::new(&app, name, wanted, follow)?;
    match which.cursor.as_deref() {
        Some(cursor) => following.resume(cursor)?,
        None => following.begin(sources, start),
    }
    let body = futures::stream::unfold(following, move |mut following| async move {
        let part = following.next().await?;
        let bytes = if text { as_text(&part) } else { as_line(&part) };
        Some((Ok::<_, Infallible>(bytes), following))
    });
    let mut response = Response::new(Body::from_stream(body));
    let kind = if text {
        "text/plain; charset=utf-8"
    } else {
        "application/x-ndjson"
    };
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(problem::REVISION, HeaderValue::from(seen.revision.0));
    Ok(response)
}

/// The output of a build from its beginning to its end; `None` until a node works on it.
pub(super) fn of_build(
    app: &App,
    name: &Name,
    build: builds::Number,
) -> Option<impl Stream<Item = Vec<u8>> + use<>> {
    let source = app
        .dependencies
        .reader
        .read(|view| select::of_build(view, name, build))?;
    let wanted = LogSelector {
        build: Some(build.0),
        ..LogSelector::default()
    };
    let mut following = Following::new(app, name.clone(), wanted, true).ok()?;
    following.begin(vec![source], Start::At(LogPosition::default()));
    Some(futures::stream::unfold(following, async |mut following| {
        Some((as_text(&following.next().await?), following))
    }))
}

/// The outputs that a request asks for, and where to begin in each.
fn wanted(which: &Which) -> Result<(LogSelector, Start), Problem> {
    let lines = match which.lines.as_deref() {
        None => LINES_DEFAULT,
        Some("all") => u64::MAX,
        Some(text) => text.parse().map_err(|_| {
            QUERY_INVALID.because(format!(
                "query parameter `lines` is `{text}`; it takes a whole number or `all`"
            ))
        })?,
    };
    let since = which
        .since
        .as_deref()
        .map(chrono::DateTime::parse_from_rfc3339)
        .transpose();
    let since = since.map_err(|_| {
        QUERY_INVALID.because("query parameter `since` takes a time, as 2030-01-31T14:30:00Z")
    })?;
    let since = since.map(|since| Millis(since.timestamp_millis().max(0).cast_unsigned()));
    let wanted = LogSelector {
        instance: which.instance,
        build: which.build,
        run: which.run,
        previous: which.previous.unwrap_or(false),
        requests: which.requests.unwrap_or(false),
        since,
    };
    let kinds = [
        wanted.instance.is_some(),
        wanted.build.is_some(),
        wanted.run.is_some(),
        wanted.previous,
        wanted.requests,
    ];
    if kinds.into_iter().filter(|is| *is).count() > 1 {
        return Err(QUERY_INVALID.because(
            "query parameters `instance`, `build`, `run`, `previous` and `requests` exclude each other",
        ));
    }
    Ok((wanted, since.map_or(Start::Last(lines), Start::Since)))
}

/// Explains why there is no output to read, with the remedy.
fn nothing(app: &Name, wanted: LogSelector) -> String {
    match wanted {
        LogSelector {
            build: Some(build), ..
        } => format!(
            "app `{app}` has no build {build} that was begun; `onward build list {app}` shows its builds"
        ),
        LogSelector { run: Some(run), .. } => {
            format!("app `{app}` has no run {run} that is kept; `onward job runs {app}` shows its runs")
        }
        LogSelector {
            instance: Some(instance),
            ..
        } => format!(
            "app `{app}` has no instance {instance} that was started, or it is no longer kept; `onward app instances {app}` \
             shows its instances"
        ),
        LogSelector { requests: true, .. } => {
            format!("no requests of app `{app}` are kept: `onward app set {app} --log-requests` keeps them")
        }
        LogSelector { previous: true, .. } => format!("no instance of app `{app}` has ended"),
        _ => format!("nothing of app `{app}` was built or run; `onward deploy {app}` does that"),
    }
}

fn as_line(part: &LogPart) -> Vec<u8> {
    let mut line = serde_json::to_vec(part).expect("wire types are maps with text keys");
    line.push(b'\n');
    line
}

fn as_text(part: &LogPart) -> Vec<u8> {
    match &part.problem {
        Some(problem) => format!("onward: {problem}\n").into_bytes(),
        None => part.bytes().unwrap_or_default(),
    }
}

/// A position in an output, as written in headers, parameters and cursors: `12.345`, `last100`, or `since` and a time in ms.
fn written(start: Start) -> String {
    match start {
        Start::Last(lines) => format!("last{lines}"),
        Start::Since(at) => format!("since{}", at.0),
        Start::At(place) => format!("{}.{}", place.aside, place.offset),
    }
}

fn start(text: &str) -> Option<Start> {
    if let Some(lines) = text.strip_prefix("last") {
        return lines.parse().ok().map(Start::Last);
    }
    if let Some(at) = text.strip_prefix("since") {
        return at.parse().ok().map(Millis).map(Start::Since);
    }
    let (aside, offset) = text.split_once('.')?;
    Some(Start::At(LogPosition {
        aside: aside.parse().ok()?,
        offset: offset.parse().ok()?,
    }))
}

async fn output(app: App, Path(name): Path<String>, Params(which): Params<WhichPiece>) -> Answer {
    let name = Name(name);
    let start = match which.from.as_deref() {
        None => Start::Last(LINES_DEFAULT),
        Some(text) => start(text).ok_or_else(|| {
            QUERY_INVALID.because(format!(
                "query parameter `from` is `{text}`; it takes `last100`, or what `Onward-Next` said"
            ))
        })?,
    };
    let here = app.dependencies.cluster.status().node;
    // A node that has an output has applied the entries that led to it.
    let source = app
        .dependencies
        .reader
        .read(|view| match (which.instance, which.build, which.run) {
            (Some(instance), None, None) => select::instance(view, &name, instance),
            (None, Some(build), None) => select::of_build(view, &name, builds::Number(build)),
            (None, None, Some(run)) => select::of_run(view, &name, jobs::Number(run)),
            _ => Ok(apps::get(view, &name)?
                .filter(|_| which.requests == Some(true))
                .map(|_| select::of_ingress(&name, here))),
        });
    if let Some(source) = source.as_ref().filter(|source| source.node != here) {
        return Err(QUERY_INVALID.because(format!(
            "node {0} has this output, and node {here} was asked: set `http.advertise` of node {0} to an address at which \
             other nodes reach it",
            source.node
        )));
    }
    let piece = match (source, &app.dependencies.logs) {
        (Some(source), Some(logs)) => logs.read(source.output, start).await,
        _ => None,
    };
    let piece =
        piece.ok_or_else(|| NOT_FOUND.because(format!("this node has no such output of app `{name}`")))?;
    let revision = app.dependencies.reader.stamp().applied;
    let mut response = crate::server::answer::raw(piece.bytes, revision, None);
    let next = HeaderValue::from_str(&written(Start::At(piece.next)));
    let headers = response.headers_mut();
    headers.insert(NEXT, next.expect("digits are fit for a header"));
    let times: Vec<String> = piece
        .times
        .iter()
        .map(|(bytes, at)| format!("{bytes}@{}", at.0))
        .collect();
    headers.insert(
        TIMES,
        HeaderValue::from_str(&times.join(",")).expect("digits are fit for a header"),
    );
    if piece.end {
        headers.insert(END, HeaderValue::from_static("true"));
    }
    Ok(response)
}
