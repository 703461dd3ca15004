//! `/v1/cluster/upgrade`: upgrades of Onward itself.

mod convert;

use super::members::done;
use super::view::answer_of;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::{Coded, FIELD_INVALID, NOT_FOUND, Problem, RELEASE_REJECTED, codes};
use crate::server::request::{Call, Fresh, Json, Params};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::upgrades::{Checked, Keys, Start, Upgrade};
use futures::future::try_join_all;
use onward_api_client::endpoints::UPGRADE_KEYS;
use onward_node::Member;
use onward_statemachine::upgrades::{self, Command, Options, Release};
use onward_statemachine::{Command as AnyCommand, Span, Stop};
use onward_upgrade::{Candidate, NODE_TIMEOUT_MS, digest_of};
use onward_upgrade_release::{Signed, verify};
use std::collections::BTreeSet;
use std::time::Duration;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const NODE_TIMEOUT_MS_MIN: u64 = 10_000;

codes!(upgrades::Refusal {
    /// The release's manifest, signature or version is too long.
    Invalid => 400 "upgrade_invalid",
    /// The release does not support the cluster's feature level.
    Incompatible => 409 "upgrade_incompatible",
    /// Another upgrade has not been confirmed or rolled back.
    Unfinished => 409 "upgrade_unfinished",
    /// No upgrade has been started.
    NotFound => 404 "upgrade_not_found",
    /// The upgrade's phase does not allow this operation.
    WrongPhase => 409 "upgrade_wrong_phase",
    /// The upgrade changed while the leader planned its next step.
    Outdated => 409 "upgrade_outdated",
});

impl AffectedObjects for upgrades::Event {
    fn affected_objects(&self, _found: &mut BTreeSet<Subject>) {}
}

endpoints! {
    tag "cluster";

    /// Get the progress of the current or most recent upgrade
    UPGRADE_GET => get,
        Only(Read, Cluster), query<UpgradeQuery>, answer<Upgrade>;

    /// Start an upgrade to a signed release, or resume the upgrade to the same release
    UPGRADE_START => start,
        Only(Write, Cluster), writes, body<Start>, done;

    /// Check a release, and list the files to upload before the upgrade
    UPGRADE_CHECK => check,
        Only(Write, Cluster), body<Start>, answer<Checked>;

    /// Get the keys that this server trusts to sign releases
    UPGRADE_KEYS => keys,
        Only(Read, Cluster), answer<Keys>;

    /// Retry the failed steps of the upgrade
    UPGRADE_RESUME => resume,
        Only(Write, Cluster), writes, done;

    /// Confirm the upgrade, which releases the feature level and rules out a rollback
    UPGRADE_CONFIRM => confirm,
        Only(Write, Cluster), writes, done;

    /// Return all nodes to the version that they ran before the upgrade
    UPGRADE_ROLLBACK => rollback,
        Only(Write, Cluster), writes, done;
}

query! {
    UpgradeQuery {
        /// If no upgrade has been run, return only the revision instead of a 404 error.
        optional: Option<bool>,
        fresh: Fresh,
    }
}

async fn get(app: App, Params(read): Params<UpgradeQuery>) -> Answer {
    let members = Vec::from_iter(app.dependencies.cluster.status().servers().cloned());
    let found = app
        .read(read.fresh, |view| convert::upgrade(view, &members))
        .await?;
    if read.optional == Some(true) {
        return found.answer();
    }
    found
        .or_else(|| NOT_FOUND.because(upgrades::Refusal::NotFound.to_string()))?
        .answer()
}

/// Refuses before the upload what the log would refuse after it.
async fn admit(app: &App, request: Start) -> Result<(Candidate, ReadResult<Checked>), Problem> {
    if request.node_timeout_ms.is_some_and(|ms| ms < NODE_TIMEOUT_MS_MIN) {
        return Err(FIELD_INVALID.because(format!(
            "node timeout too short (minimum {})",
            Span(NODE_TIMEOUT_MS_MIN)
        )));
    }
    let signed = Signed {
        manifest: request.manifest,
        signature: request.signature,
    };
    let candidate =
        app.dependencies
            .releases
            .admit(signed, app.dependencies.proposer.now(), request.allow_downgrade);
    let candidate = candidate.map_err(|error| RELEASE_REJECTED.because(error.0))?;
    let read = app.read(Fresh::default(), |view| {
        match upgrades::check_start(view, &candidate.release) {
            Ok(_) => candidate.missing(view).map(Ok),
            Err(Stop::Refuse(refusal)) => Ok(Err(refusal.code().because(refusal.to_string()))),
            Err(Stop::Fault(fault)) => Err(fault),
        }
    });
    let checked = read.await?.transpose()?.map(|missing| Checked {
        version: candidate.release.version.clone(),
        missing: missing.into_iter().map(|file| file.path).collect(),
    });
    Ok((candidate, checked))
}

async fn check(app: App, Json(request): Json<Start>) -> Answer {
    let (candidate, checked) = admit(&app, request).await?;
    let status = app.dependencies.cluster.status();
    let others = status.servers().filter(|server| server.id != status.node);
    try_join_all(others.map(|server| check_trust(&app, server, &candidate.release))).await?;
    checked.answer()
}

/// Finds a missing key before any server restarts. A server that does not respond verifies the release in its turn.
async fn check_trust(app: &App, server: &Member, release: &Release) -> Result<(), Problem> {
    let asked = answer_of::<Keys>(app, server.id, UPGRADE_KEYS.path, &[]);
    let Ok(Some(trusted)) = tokio::time::timeout(RESPONSE_TIMEOUT, asked).await else {
        return Ok(());
    };
    verify(&trusted.value.keys, &release.manifest, &release.signature).map_err(|error| {
        RELEASE_REJECTED.because(format!("server {} ({}): {error}", server.id, server.http_url))
    })
}

async fn keys(app: App) -> Answer {
    let keys = app.dependencies.releases.config.get().keys.clone();
    done(&app, &Keys { keys })
}

async fn start(app: App, call: Call, Json(request): Json<Start>) -> Answer {
    let options = Options {
        canary_ms: request
            .canary_ms
            .unwrap_or_else(|| app.dependencies.releases.canary_ms()),
        node_timeout_ms: request.node_timeout_ms.unwrap_or(NODE_TIMEOUT_MS),
        is_automatic: false,
    };
    let (candidate, checked) = admit(&app, request).await?;
    let (Some(files), []) = (&app.dependencies.files, checked.value.missing.as_slice()) else {
        let missing = checked.value.missing.join(", ");
        return Err(RELEASE_REJECTED.because(format!("upload the files of the release first: {missing}")));
    };
    for file in candidate.manifest.files() {
        files.keep(digest_of(file), file.size).await?;
    }
    let command = app.read(Fresh::default(), |view| {
        candidate.start(view, options, files.quota())
    });
    let command = command.await?.value;
    app.propose_made(call, command, |_| true).await?.answer()
}

async fn resume(app: App, call: Call) -> Answer {
    app.propose(call, AnyCommand::Upgrades(Command::Resume))
        .await?
        .answer()
}

async fn confirm(app: App, call: Call) -> Answer {
    app.propose(call, AnyCommand::Upgrades(Command::Confirm))
        .await?
        .answer()
}

async fn rollback(app: App, call: Call) -> Answer {
    app.propose(call, AnyCommand::Upgrades(Command::RollBack))
        .await?
        .answer()
}
