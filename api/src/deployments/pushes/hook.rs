//! Hooks as GitHub, Gitea, Forgejo, GitLab and Bitbucket send them. One has the leader look at the app's own repository, whatever it says of
//! commits; only whether a pull request is open is taken from it.

use crate::certificates;
use crate::deployments::missing;
use crate::server::answer::{Answer, Done};
use crate::server::app::App;
use crate::server::problem::{BODY_INVALID, HOOK_SIGNATURE, NOT_FOLLOWING, NOT_READY, Problem};
use crate::server::receiving::{Sender, read_body};
use crate::server::request::{Call, Fresh, Path};
use crate::wire::pushes::{Hook, Receipt};
use axum::body::Body;
use http::HeaderMap;
use onward_access::{hash, hash_digits};
use onward_api_client::endpoints::HOOK_POST;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::pushes::{self, PullRequest, PullRequestAction, PullRequestUpdate};
use onward_statemachine::{Actor, Command, Revision, system};
use ring::hmac;
use serde_json::Value;

/// The headers with the HMAC-SHA256 of the body in hexadecimal digits, and what stands before those.
const SIGNATURES: [(&str, &str); 4] = [
    ("x-hub-signature-256", "sha256="),
    // Bitbucket. Other servers send this header with `sha1=`.
    ("x-hub-signature", "sha256="),
    ("x-forgejo-signature", ""),
    ("x-gitea-signature", ""),
];
/// The headers with an id that a hook keeps when it is sent again.
const DELIVERIES: [&str; 5] = [
    "x-github-delivery",
    "x-forgejo-delivery",
    "x-gitea-delivery",
    "idempotency-key",
    "x-gitlab-event-uuid",
];

async fn secret(app: &App, name: &Name, created: Revision) -> Result<String, Problem> {
    let since = app
        .dependencies
        .reader
        .read(|view| pushes::webhook_since(view, name, created));
    let secret = certificates::of(app)?.keys().hook_secret(name, since).await;
    secret.map_err(|why| NOT_READY.because(why))
}

fn not_following(name: &Name) -> Problem {
    NOT_FOLLOWING.because(format!(
        "deploy on push is not enabled for app `{name}`; enable it with `onward app set {name} \
         --deploy-on-push`"
    ))
}

/// Whether a push concerns an app, or one of its environments.
pub(crate) fn is_concerned(spec: &apps::Spec) -> bool {
    spec.watches()
        || spec
            .delivery
            .environments
            .values()
            .any(|it| it.deploy == Some(true))
}

pub(super) async fn get(app: App, Path(name): Path<String>) -> Answer {
    let name = Name(name);
    let found = app
        .read(Fresh::default(), |view| apps::get(view, &name))
        .await?
        .or_else(|| missing(&name))?;
    if !is_concerned(&found.value.spec) {
        return Err(not_following(&name));
    }
    let secret = secret(&app, &name, found.value.created).await?;
    found
        .map(|_| Hook {
            path: HOOK_POST.path.replace("{app}", &name.0),
            secret,
        })
        .answer()
}

pub(super) async fn rotate(app: App, Path(name): Path<String>, call: Call) -> Answer {
    replace_secret(&app, call, Name(name)).await?.answer()
}

pub(crate) async fn replace_secret(app: &App, call: Call, name: Name) -> Result<Done, Problem> {
    // The new secret derives from the newest seed, which must not be one that earlier keys reveal.
    let prepared = certificates::of(app)?.keys().prepare().await;
    prepared.map_err(|why| NOT_READY.because(why))?;
    app.propose(
        call,
        Command::Pushes(pushes::Command::RotateWebhook { app: name }),
    )
    .await
}

pub(super) async fn post(app: App, Path(name): Path<String>, headers: HeaderMap, body: Body) -> Answer {
    let (app, name) = (app.trusted(), Name(name));
    // Strangers learn nothing of which apps there are.
    let unsigned = || {
        HOOK_SIGNATURE.because(format!(
            "missing or invalid webhook signature; use the secret shown by `onward app webhook {name}`"
        ))
    };
    let read = app
        .read(Fresh::default(), |view| {
            Ok((apps::get(view, &name)?, apps::children(view, &name)?))
        })
        .await?;
    let signer = match &read.value.0 {
        Some(row) => Some((row.clone(), secret(&app, &name, row.created).await?)),
        None => None,
    };
    // The body is read last, so that an unsigned one is never held while the handler waits for something else.
    let max = app.dependencies.limits.large_body_bytes;
    let body = read_body(&headers, body, &app, &Sender::Unauthenticated, max).await?;
    let (row, secret) = signer.ok_or_else(unsigned)?;
    if !is_signed(&headers, &body, &secret) {
        return Err(unsigned());
    }
    // All apps of a repository share one look at it.
    let mut family = [(name.clone(), row)].into_iter().chain(read.value.1.clone());
    let (watcher, _) = family
        .find(|(_, row)| row.spec.watches())
        .ok_or_else(|| not_following(&name))?;
    let id = DELIVERIES.iter().find_map(|name| text(&headers, name));
    let delivery = hash_digits(&id.map_or_else(|| String::from_utf8_lossy(&body), Into::into));
    if app
        .dependencies
        .reader
        .read(|view| pushes::watch(view, &watcher))
        .deliveries
        .contains(&delivery)
    {
        return read.map(|_| Receipt { repeated: true }).answer();
    }
    let payload = payload(&body)?;
    let request = pull_request(&payload);
    let level = app.dependencies.reader.read(system::gate).feature_level;
    let hint = match request.as_ref().and_then(|request| numbered(&payload, request)) {
        Some(update) if level >= pushes::PULL_REQUESTS_FEATURE_LEVEL => pushes::Command::HintPullRequest {
            app: watcher,
            delivery,
            update,
        },
        _ => pushes::Command::Hint {
            app: watcher,
            delivery,
            request,
        },
    };
    let call = Call {
        command_id: None,
        actor: Actor::new("hook"),
    };
    app.propose(call, Command::Pushes(hint))
        .await?
        .answer_with(&Receipt { repeated: false })
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Hashes are compared, so that timing reveals nothing.
fn is_signed(headers: &HeaderMap, body: &[u8], secret: &str) -> bool {
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), body);
    let digits = String::from_iter(signature.as_ref().iter().map(|byte| format!("{byte:02x}")));
    let shown = SIGNATURES
        .iter()
        .find_map(|(name, before)| text(headers, name)?.strip_prefix(before));
    match shown {
        Some(shown) => hash(shown) == hash(&digits),
        None => text(headers, "x-gitlab-token").is_some_and(|token| hash(token) == hash(secret)),
    }
}

/// JSON, which GitHub and Gitea may wrap into the field `payload` of a form.
fn payload(body: &[u8]) -> Result<Value, Problem> {
    let parsed = match body.strip_prefix(b"payload=") {
        Some(field) => {
            let field = Vec::from_iter(field.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }));
            serde_json::from_slice(&Vec::from_iter(percent_encoding::percent_decode(&field)))
        }
        None => serde_json::from_slice(body),
    };
    parsed.map_err(|error| BODY_INVALID.because(format!("the webhook body is not valid JSON: {error}")))
}

/// The pull request that a hook is about, unless it comes from a fork: a stranger's code is not run.
fn pull_request(payload: &Value) -> Option<PullRequest> {
    let (usual, of_gitlab) = (&payload["pull_request"], &payload["object_attributes"]);
    let (branch, state, from, to) = match payload["object_kind"].as_str() {
        Some("merge_request") => (
            &of_gitlab["source_branch"],
            &of_gitlab["state"],
            &of_gitlab["source_project_id"],
            &of_gitlab["target_project_id"],
        ),
        _ => (
            &usual["head"]["ref"],
            &usual["state"],
            &usual["head"]["repo"]["id"],
            &usual["base"]["repo"]["id"],
        ),
    };
    let request = PullRequest {
        branch: branch.as_str()?.to_owned(),
        is_open: matches!(state.as_str()?, "open" | "opened"),
    };
    (from.is_number() && from == to).then_some(request)
}

/// Adds the number of the pull request, which distinguishes it from others of the same branch.
fn numbered(payload: &Value, request: &PullRequest) -> Option<PullRequestUpdate> {
    let of_gitlab = &payload["object_attributes"];
    let numbers = [
        &payload["pull_request"]["number"],
        &payload["number"],
        &of_gitlab["iid"],
    ];
    let action = match payload["action"].as_str().or(of_gitlab["action"].as_str()) {
        _ if !request.is_open => PullRequestAction::Closed,
        Some("opened" | "reopened" | "open" | "reopen") => PullRequestAction::Opened,
        _ => PullRequestAction::Updated,
    };
    Some(PullRequestUpdate {
        number: numbers.into_iter().find_map(Value::as_u64)?,
        branch: request.branch.clone(),
        action,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of GitHub's page "Validating webhook deliveries".
    #[test]
    fn a_signature_is_that_of_the_body() {
        let digits = "757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";
        for (name, before) in SIGNATURES {
            let headers = HeaderMap::from_iter([(
                name.parse().unwrap(),
                format!("{before}{digits}").parse().unwrap(),
            )]);
            assert!(is_signed(
                &headers,
                b"Hello, World!",
                "It's a Secret to Everybody"
            ));
            assert!(!is_signed(
                &headers,
                b"Hello, World?",
                "It's a Secret to Everybody"
            ));
        }
        assert!(!is_signed(&HeaderMap::new(), b"", ""));
    }
}
