//! Every error of the API, as an RFC 9457 problem document with a stable code.
//!
//! Each area declares the codes of its refusals with `codes!`; errors that arise outside the log have their codes here.
//! [`table`] lists all of them, for the documentation and `GET /v1/errors`.

use crate::convert::time;
use crate::wire;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::{HeaderName, HeaderValue, StatusCode, header};
use onward_access::Denied;
use onward_node::membership::{ChangeError, ChangeRefusal};
use onward_node::{BackupError, PastError, ProposeError, ReadError};
use onward_statemachine::{CommandId, Refusal, Revision, system};

/// A kind of problem that a client can distinguish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Code {
    /// The HTTP status.
    pub status: u16,
    /// The stable name, in snake case, the area first.
    pub code: &'static str,
    /// One sentence for the documentation.
    pub description: &'static str,
}

impl Code {
    pub(crate) const fn new(status: u16, code: &'static str, description: &'static str) -> Self {
        Code {
            status,
            code,
            description: description.trim_ascii(),
        }
    }

    /// A problem of this kind.
    pub(crate) fn because(self, detail: impl Into<String>) -> Problem {
        Problem(Box::new(wire::Problem {
            kind: format!("/v1/errors#{}", self.code),
            title: self.code.replace('_', " "),
            status: self.status,
            code: self.code.to_owned(),
            detail: detail.into(),
            revision: None,
            command_id: None,
            command_index: None,
            retry_after_ms: None,
            floor: None,
            cluster_time: None,
        }))
    }
}

/// Refusals, with the codes by which clients tell them apart.
pub(crate) trait Coded {
    const CODES: &'static [Code];
    fn code(&self) -> Code;
}

/// The codes of an area's refusals. A refusal without a code and a one-line doc comment does not compile.
macro_rules! codes {
    ($refusal:ty { $(#[doc = $doc:literal] $variant:ident => $status:literal $code:literal,)* }) => {
        impl $crate::server::problem::Coded for $refusal {
            const CODES: &'static [$crate::server::problem::Code] =
                &[$($crate::server::problem::Code::new($status, $code, $doc)),*];
            fn code(&self) -> $crate::server::problem::Code {
                type Refused = $refusal;
                match self {
                    $(Refused::$variant { .. } => $crate::server::problem::Code::new($status, $code, $doc),)*
                }
            }
        }
    };
}
pub(crate) use codes;

macro_rules! refusals {
    ($($Area:ident),*) => {
        /// The code of a refusal. A batch has the code of the command that was refused.
        pub(crate) fn code_of(refusal: &Refusal) -> Code {
            match refusal {
                Refusal::Batch { refusal, .. } => code_of(refusal),
                $(Refusal::$Area(refusal) => refusal.code(),)*
            }
        }

        fn refusal_codes() -> Vec<Code> {
            fn of<R: Coded>(_: fn(R) -> Refusal) -> &'static [Code] {
                R::CODES
            }
            [$(of(Refusal::$Area)),*].concat()
        }
    };
}

refusals! {
    System, Kv, Catalog, Registry, Ipam, Netboot, Objects, Apps, AppData, Nodes, Jobs, Addons, Builds, Releases,
    Instances, Access, Secrets, Boots, Files, Leases, Progress, Power, Reboots, Assets, Zones, Settings,
    Certificates, Pushes, Agents, Teams, Networks, ServiceAddresses, Pools, Upgrades, Alarms, Recovery,
    Provisioning, LogDrains, Trash, Operations, Buckets
}

/// Every code that the API answers with, those of the edge first.
pub fn table() -> Vec<Code> {
    [EDGE, ChangeRefusal::CODES, refusal_codes().as_slice()].concat()
}

macro_rules! edge_codes {
    ($(#[doc = $doc:literal] $name:ident = $status:literal $code:literal;)*) => {
        $(#[doc = $doc] pub(crate) const $name: Code = Code::new($status, $code, $doc);)*
        /// The problems that never reached a decision of the log.
        const EDGE: &[Code] = &[$($name),*];
    };
}
edge_codes! {
    /// The request body is not valid JSON for this endpoint.
    BODY_INVALID = 400 "body_invalid";
    /// A field has an invalid value.
    FIELD_INVALID = 400 "field_invalid";
    /// The change would leave the site settings invalid.
    SETTINGS_INVALID = 400 "settings_invalid";
    /// The change may stop DNS from resolving the host name that the client is connected to.
    SETTINGS_CUT_OFF = 409 "settings_cut_off";
    /// The release has no trusted signature, has expired, or is older than the running version.
    RELEASE_REJECTED = 400 "upgrade_release_rejected";
    /// The receiver of a test notification did not accept it.
    NOTIFICATION_FAILED = 424 "notification_failed";
    /// The receiver of a log drain did not accept the test line.
    LOG_DRAIN_FAILED = 424 "log_drain_failed";
    /// A query parameter is unknown or invalid.
    QUERY_INVALID = 400 "query_invalid";
    /// A path segment is invalid.
    PATH_INVALID = 400 "path_invalid";
    /// The cluster requires TLS.
    HTTPS_REQUIRED = 400 "https_required";
    /// A request header is invalid.
    HEADER_INVALID = 400 "header_invalid";
    /// The cursor is not from this list.
    CURSOR_INVALID = 400 "cursor_invalid";
    /// The request has no credentials.
    NOT_SIGNED_IN = 401 "not_signed_in";
    /// No token has this secret.
    TOKEN_UNKNOWN = 401 "token_secret_unknown";
    /// The session or ticket has expired or is invalid.
    SESSION_ENDED = 401 "session_ended";
    /// Only a token can start a session.
    SESSION_NEEDS_TOKEN = 409 "session_needs_token";
    /// Single sign-on is not configured.
    SSO_DISABLED = 409 "sso_disabled";
    /// The sign-in has expired, or the identity provider's response is invalid.
    SSO_REJECTED = 403 "sso_rejected";
    /// The setting `sso.roles` gives the person no role.
    SSO_NO_ROLE = 403 "sso_no_role";
    /// The identity provider is unreachable or misconfigured.
    SSO_PROVIDER_FAILED = 502 "sso_provider_failed";
    /// No NetBox URL is configured.
    NETBOX_DISABLED = 409 "netbox_disabled";
    /// NetBox cannot be read, or its data cannot be imported.
    NETBOX_FAILED = 424 "netbox_failed";
    /// The inventory cannot be parsed.
    INVENTORY_INVALID = 400 "inventory_invalid";
    /// The client certificate was not issued by the cluster CA.
    CERTIFICATE_FOREIGN = 401 "certificate_foreign";
    /// The request comes from a web page with a different origin.
    ORIGIN_FOREIGN = 403 "origin_foreign";
    /// No endpoint has this path.
    ROUTE_NOT_FOUND = 404 "route_not_found";
    /// The object does not exist.
    NOT_FOUND = 404 "not_found";
    /// The endpoint does not support this method.
    METHOD_NOT_ALLOWED = 405 "method_not_allowed";
    /// The storage's transactions do not match the file to import.
    OBJECTS_OTHER = 409 "objects_other";
    /// The requested history is no longer retained.
    COMPACTED = 410 "compacted";
    /// The revision was lost in a restore or a forced activation of the standby site.
    REVISION_LOST = 410 "revision_lost";
    /// The server is an observer and accepts no writes.
    OBSERVER_READ_ONLY = 503 "observer_read_only";
    /// The state at this revision is no longer retained.
    REVISION_COMPACTED = 410 "revision_compacted";
    /// The revision does not exist yet.
    REVISION_FUTURE = 404 "revision_future";
    /// The cluster keys that the operation requires are missing or being rotated.
    NO_KEYS = 409 "no_keys";
    /// The key rotation did not complete on every server.
    KEYS_NOT_RENEWED = 409 "keys_not_renewed";
    /// The server cannot decrypt or use a secret.
    SECRET_UNREADABLE = 409 "secret_unreadable";
    /// The zone conflicts with the zone for services and machines (`dns.zone`).
    ZONE_RESERVED = 409 "zone_reserved";
    /// The zone's old DNSSEC keys cannot be removed until one day after they were retired.
    ZONE_TOO_EARLY = 409 "zone_too_early";
    /// The webhook's signature is missing or invalid.
    HOOK_SIGNATURE = 401 "hook_signature";
    /// Deploy on push is not enabled for the app.
    NOT_FOLLOWING = 409 "app_not_following";
    /// The upload is not a valid certificate with a matching private key.
    CERTIFICATE_INVALID = 400 "certificate_invalid";
    /// A Git operation on a hosted repository failed.
    REPOSITORY_FAILED = 500 "repository_failed";
    /// An object changed after the plan was computed.
    PLAN_STALE = 412 "plan_stale";
    /// The request body did not arrive in time.
    BODY_TIMEOUT = 408 "body_timeout";
    /// The request body exceeds the endpoint's limit.
    BODY_TOO_LARGE = 413 "body_too_large";
    /// The command exceeds the maximum size of a Raft log entry.
    COMMAND_TOO_LARGE = 413 "command_too_large";
    /// The diff exceeds the size limit.
    DIFF_TOO_LARGE = 413 "diff_too_large";
    /// The export exceeds the size limit.
    EXPORT_TOO_LARGE = 413 "export_too_large";
    /// The upload does not resume at the offset where it stopped.
    UPLOAD_OFFSET = 409 "upload_offset";
    /// The upload's size differs from the declared size.
    UPLOAD_SIZE = 400 "upload_size";
    /// The upload's digest differs from the declared digest.
    UPLOAD_DIGEST = 422 "upload_digest";
    /// The request's host name is not a name of this server.
    HOST_UNKNOWN = 421 "host_unknown";
    /// The endpoint does not accept this content type.
    MEDIA_TYPE_UNSUPPORTED = 415 "media_type_unsupported";
    /// An object's content is invalid, such as a template with a syntax error.
    CONTENT_INVALID = 422 "content_invalid";
    /// The server has too many requests in progress.
    OVERLOADED = 429 "overloaded";
    /// The server has too many open streams.
    STREAMS_EXHAUSTED = 429 "streams_exhausted";
    /// The server has too many backups in progress.
    BACKUPS_EXHAUSTED = 429 "backups_exhausted";
    /// The command was rejected because applying it would stop every server.
    COMMAND_POISONOUS = 500 "command_poisonous";
    /// The server could not create the backup.
    BACKUP_FAILED = 500 "backup_failed";
    /// The server that has the requested data is not responding.
    NODE_SILENT = 502 "node_silent";
    /// The Kubernetes cluster cannot be reached, or rejects the credentials.
    KUBERNETES_LOGIN = 409 "kubernetes_login";
    /// The app or the request needs something that Kubernetes clusters do not provide.
    KUBERNETES_UNSUPPORTED = 400 "kubernetes_unsupported";
    /// The release has no image, or the image cannot be copied into the registry.
    IMAGE_UNAVAILABLE = 409 "image_unavailable";
    /// The node stores app data that the operation would leave behind.
    NODE_HAS_DATA = 409 "node_has_data";
    /// The node to which an app's data would go is not in service. Retry once it has returned.
    DESTINATION_UNAVAILABLE = 409 "app_data_destination_unavailable";
    /// That node cannot run the app. A retry will fail too.
    DESTINATION_UNSUITABLE = 409 "app_data_destination_unsuitable";
    /// That node lacks the disk space for the data.
    DESTINATION_FULL = 409 "app_data_destination_full";
    /// The app is scaled to zero, and could not be woken in time.
    APP_ASLEEP = 409 "app_asleep";
    /// No leader is available, because of an election or because the cluster has no quorum.
    NO_LEADER = 503 "no_leader";
    /// The server has not applied the requested revision yet.
    REVISION_NOT_APPLIED = 503 "revision_not_applied";
    /// The server cannot confirm that its data matches a majority of the members.
    NOT_VOUCHED = 503 "not_vouched";
    /// The past state is still being rebuilt, or the server lacks the disk space for it.
    HISTORY_NOT_READY = 503 "history_not_ready";
    /// The server has been cut off from the cluster for too long to accept a token for this request.
    SERVER_CUT_OFF = 503 "server_cut_off";
    /// The secret belongs to a team, and the request did not name that team.
    SECRET_OF_TEAM = 409 "secret_of_team";
    /// The server is not ready to handle the request.
    NOT_READY = 503 "not_ready";
    /// The server is shutting down.
    SHUTTING_DOWN = 503 "shutting_down";
    /// The machine's BMC is not responding or rejected the request.
    CONTROLLER_SILENT = 502 "controller_silent";
    /// The offload bucket is unreachable, or an object in it is missing or corrupt.
    BUCKET_UNAVAILABLE = 502 "bucket_unavailable";
    /// No reachable server has the file's content.
    FILE_UNAVAILABLE = 503 "file_unavailable";
    /// The upload could not be stored on a majority of the servers.
    UPLOAD_NOT_KEPT = 503 "upload_not_kept";
    /// A disk operation on the server failed.
    FILE_FAILED = 500 "file_failed";
    /// The servers have too little disk space for writes that add data.
    DISK_NEARLY_FULL = 507 "disk_nearly_full";
    /// The command may have been applied; retry with the same `Idempotency-Key`.
    OUTCOME_UNKNOWN = 504 "outcome_unknown";
}

/// The code of a command id that belongs to another command.
pub(crate) const IDEMPOTENCY_KEY_REUSED: &str = "idempotency_key_reused";

/// How long a client should wait before it asks another node, where nothing better is known, in ms.
const RETRY_AFTER_MS: u64 = 500;

/// A problem on its way to the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem(pub(crate) Box<wire::Problem>);

impl Problem {
    /// With the revision of the state that it was decided on.
    pub(crate) fn at(mut self, revision: Revision) -> Self {
        self.0.revision = Some(revision.0);
        self
    }

    fn retry_after(mut self, ms: u64) -> Self {
        self.0.retry_after_ms = Some(ms);
        self
    }

    fn command(mut self, id: CommandId) -> Self {
        self.0.command_id = Some(id.0);
        self
    }

    pub(crate) fn floor(mut self, floor: Revision) -> Self {
        self.0.floor = Some(floor.0);
        self
    }
}

impl IntoResponse for Problem {
    fn into_response(mut self) -> Response {
        let status = StatusCode::from_u16(self.0.status).expect("codes hold HTTP statuses");
        if matches!(
            status,
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE
        ) {
            self.0.retry_after_ms.get_or_insert(RETRY_AFTER_MS);
        }
        let body = serde_json::to_vec(&self.0).expect("a problem is a map with text keys");
        let mut response = Response::new(Body::from(body));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        let content_type = HeaderValue::from_static("application/problem+json");
        headers.insert(header::CONTENT_TYPE, content_type);
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(ms) = self.0.retry_after_ms {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(ms.div_ceil(1000)));
        }
        if let Some(revision) = self.0.revision {
            headers.insert(REVISION, HeaderValue::from(revision));
        }
        response
    }
}

/// Answers any request that came without TLS to a cluster that requires it.
pub async fn https_required() -> Problem {
    HTTPS_REQUIRED.because("this cluster requires TLS; use `https://` instead of `http://`")
}

/// The problem for a refusal of the log.
pub(crate) fn refused(revision: Revision, refusal: &Refusal) -> Problem {
    let code = code_of(refusal);
    let mut problem = code.because(refusal.to_string()).at(revision);
    match refusal {
        Refusal::Batch { index, .. } => problem.0.command_index = Some(*index),
        Refusal::System(system::Refusal::CommandIdStale { id, age_ms, .. }) => {
            problem.0.cluster_time = id.time().map(|made| time(made.plus(*age_ms)));
        }
        _ => {}
    }
    problem
}

/// The proposal has no outcome.
pub(crate) fn not_proposed(error: &ProposeError) -> Problem {
    let detail = error.to_string();
    match error {
        ProposeError::NoLeader => NO_LEADER.because(detail),
        ProposeError::Overloaded { retry_after_ms, .. } => {
            OVERLOADED.because(detail).retry_after(*retry_after_ms)
        }
        ProposeError::DiskNearlyFull { retry_after_ms, .. } => {
            DISK_NEARLY_FULL.because(detail).retry_after(*retry_after_ms)
        }
        ProposeError::TooLarge { .. } => COMMAND_TOO_LARGE.because(detail),
        &ProposeError::TooNew { needed, current } => {
            let refusal = system::Refusal::FeatureLevelTooLow { needed, current };
            refusal.code().because(detail)
        }
        ProposeError::Rejected(_) => COMMAND_POISONOUS.because(detail),
        ProposeError::ShuttingDown => SHUTTING_DOWN.because(detail),
        ProposeError::Observer => OBSERVER_READ_ONLY.because(detail + " (see `onward standby status`)"),
        ProposeError::Unknown(id) => OUTCOME_UNKNOWN
            .because(format!(
                "the outcome of command {id} is unknown: it may have been applied, or may be applied \
                 later. Retry the same request with `Idempotency-Key: {id}` to get the result; it will be \
                 applied at most once"
            ))
            .command(*id),
    }
}

/// The problem for a change of the cluster that failed or was not confirmed.
pub(crate) fn not_changed(error: &ChangeError) -> Problem {
    let detail = error.to_string();
    match error {
        ChangeError::Refused(refusal) => refusal.code().because(detail),
        ChangeError::NoLeader => NO_LEADER.because(detail),
        ChangeError::Unknown(_) => OUTCOME_UNKNOWN.because(detail),
    }
}

impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Self {
        let detail = error.to_string();
        match error {
            ReadError::NoLeader => NO_LEADER.because(
                "no leader is available to confirm the read; use `?consistency=local` to read possibly \
                     stale data",
            ),
            ReadError::NotApplied { applied, .. } => REVISION_NOT_APPLIED.because(detail).at(applied),
            ReadError::StateUnconfirmed { at } => NOT_VOUCHED.because(detail).at(at),
            ReadError::Overloaded { retry_after_ms, .. } => {
                OVERLOADED.because(detail).retry_after(retry_after_ms)
            }
            ReadError::ShuttingDown => SHUTTING_DOWN.because(detail),
        }
    }
}

impl From<PastError> for Problem {
    fn from(error: PastError) -> Self {
        let detail = error.to_string();
        match error {
            PastError::Compacted { oldest, .. } => REVISION_COMPACTED.because(detail).floor(oldest),
            PastError::Future { head, .. } => REVISION_FUTURE.because(detail).at(head),
            PastError::NotReady { retry_after_ms, .. } | PastError::NoRoom { retry_after_ms, .. } => {
                HISTORY_NOT_READY.because(detail).retry_after(retry_after_ms)
            }
            PastError::ShuttingDown => SHUTTING_DOWN.because(detail),
            PastError::Lost(lost) => REVISION_LOST.because(detail).at(lost.shared),
        }
    }
}

impl From<Denied> for Problem {
    fn from(denied: Denied) -> Self {
        match denied {
            Denied::Refused(refusal) => refusal.into(),
            Denied::Read(error) => error.into(),
            Denied::Past(error) => error.into(),
        }
    }
}

impl From<BackupError> for Problem {
    fn from(error: BackupError) -> Self {
        let detail = error.to_string();
        match error {
            BackupError::Busy { .. } => BACKUPS_EXHAUSTED.because(detail),
            BackupError::Failed(_) => BACKUP_FAILED.because(detail),
            BackupError::Read(error) => error.into(),
        }
    }
}

impl From<wire::Invalid> for Problem {
    fn from(invalid: wire::Invalid) -> Self {
        FIELD_INVALID.because(invalid.to_string())
    }
}

/// The header that carries the revision of an answer.
pub(crate) const REVISION: HeaderName = HeaderName::from_static("onward-revision");

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn codes_are_unique_snake_case_and_hold_error_statuses() {
        let mut seen = BTreeSet::new();
        for Code { status, code, .. } in table() {
            assert!(seen.insert(code), "{code} is there twice");
            assert!((400..600).contains(&status), "{code} has status {status}");
            assert!(
                code.bytes().all(|b| b.is_ascii_lowercase() || b == b'_'),
                "{code} is not snake case"
            );
        }
    }
}
