//! The errors of a request.

use crate::wire::Problem;
use uuid::Uuid;

/// Why there is no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The cluster refused the request; nothing was done.
    #[error("{}", .0.detail)]
    Refused(Box<Problem>),
    /// No server accepted the request, so nothing was changed; or a download or a connection to an app was
    /// interrupted. The text is the complete message.
    #[error("{0}")]
    Unreachable(String),
    /// The write may have been done, or may yet be.
    #[error(
        "the outcome of command {command_id} is unknown ({reason}); it may still be applied, so check the \
         current state, or retry with this ID as the idempotency key"
    )]
    OutcomeUnknown {
        /// The `Idempotency-Key` that it was sent under.
        command_id: Uuid,
        reason: String,
    },
    /// The request is invalid; nothing was sent.
    #[error("{0}")]
    Usage(String),
    /// The answer is not what this client understands: it comes from something else, or from another version.
    #[error("invalid response from {server}: {reason}")]
    Unreadable {
        server: String,
        /// The defect of the answer.
        reason: String,
    },
}

impl Error {
    /// The error for a request that no server accepted.
    pub(crate) fn no_server(reason: &str) -> Self {
        Error::Unreachable(format!("no server available: {reason}"))
    }

    /// Whether the requested object does not exist.
    pub fn is_not_found(&self) -> bool {
        self.problem()
            .is_some_and(|problem| problem.status == 404 && problem.code != "route_not_found")
    }

    /// The problem that the cluster answered with.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Error::Refused(problem) => Some(problem),
            _ => None,
        }
    }
}
