//! The error of calls whose callers only have to decide whether to retry.

use crate::{ProposeError, ReadError};
use serde::{Deserialize, Serialize};

/// Why a call failed. The text is a complete message for the user.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum CallError {
    /// The same call may succeed later: there is no leader, a peer is unreachable, a disk is full.
    #[error("{0}")]
    Transient(String),
    /// The same call fails until someone changes the request or the configuration.
    #[error("{0}")]
    Permanent(String),
}

impl CallError {
    pub fn transient(cause: impl std::fmt::Display) -> Self {
        CallError::Transient(cause.to_string())
    }

    pub fn permanent(cause: impl std::fmt::Display) -> Self {
        CallError::Permanent(cause.to_string())
    }

    pub fn is_permanent(&self) -> bool {
        matches!(self, CallError::Permanent(_))
    }
}

impl From<ReadError> for CallError {
    fn from(error: ReadError) -> Self {
        CallError::transient(error)
    }
}

impl From<ProposeError> for CallError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::TooLarge { .. } | ProposeError::TooNew { .. } | ProposeError::Rejected(_) => {
                CallError::permanent(error)
            }
            _ => CallError::transient(error),
        }
    }
}
