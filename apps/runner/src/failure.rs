//! Failures of the work on an app, and of the runner itself.

use onward_node::{CallError, Task};
use onward_runner_builds::BuildError;
use onward_runner_git::GitError;
use onward_runner_host::user::UserError;
use onward_statemachine::deployments::releases;

/// Reported to the app's owner. A `CallError`, in contrast, means that nothing could be reported, and the work is retried.
#[derive(Clone)]
pub struct Failure {
    pub reason: String,
    pub permanent: bool,
}

impl Failure {
    pub fn transient(reason: impl std::fmt::Display) -> Self {
        Failure {
            reason: reason.to_string(),
            permanent: false,
        }
    }

    pub(crate) fn release_gone(number: releases::Number) -> Self {
        Failure::permanent(format!("release {number} is no longer retained"))
    }

    pub fn permanent(reason: impl std::fmt::Display) -> Self {
        Failure {
            reason: reason.to_string(),
            permanent: true,
        }
    }
}

impl From<BuildError> for Failure {
    fn from(error: BuildError) -> Self {
        Failure {
            permanent: error.is_permanent(),
            reason: error.to_string(),
        }
    }
}

impl From<UserError> for Failure {
    fn from(error: UserError) -> Self {
        Failure {
            permanent: false,
            reason: error.to_string(),
        }
    }
}

impl From<GitError> for Failure {
    fn from(error: GitError) -> Self {
        BuildError::Git(error).into()
    }
}

impl From<Failure> for CallError {
    fn from(failure: Failure) -> Self {
        if failure.permanent {
            CallError::Permanent(failure.reason)
        } else {
            CallError::Transient(failure.reason)
        }
    }
}

/// Shows the error of a loop to operators, and logs it unless it is a repetition.
pub(crate) fn show_error(task: &Task, name: &str, error: impl std::fmt::Display) {
    if task.failed_anew(&error) {
        tracing::warn!(applier = name, %error, "background task failed; will retry");
    }
}
