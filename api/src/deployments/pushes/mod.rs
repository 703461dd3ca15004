//! Pushes: the hooks of git servers, and git's own protocol for the repositories that the cluster keeps.

mod convert;
mod git;
pub(crate) mod hook;

use crate::server::endpoints::endpoints;
use crate::server::problem::codes;
use crate::wire::pushes::{Hook, Receipt};
use onward_statemachine::deployments::pushes;

codes!(pushes::Refusal {
    /// The app does not exist.
    NotFound => 404 "push_app_not_found",
    /// The pushed ref is not allowed.
    Reference => 400 "push_reference",
    /// Another push updated the ref.
    Moved => 409 "push_moved",
    /// Another app uses the repository as its source.
    InUse => 409 "push_repository_in_use",
});

endpoints! {
    tag "deployments";

    /// Get an app's webhook secret
    HOOK_GET => hook::get,
        Named(Write, App), answer<Hook>;

    /// Replace an app's webhook secret
    HOOK_ROTATE => hook::rotate,
        Named(Write, App), writes, done;

    /// Receive a signed webhook from GitHub, Gitea, Forgejo or GitLab
    HOOK_POST => hook::post,
        Anybody, body_bytes, answer<Receipt>;

    /// List the refs in an app's hosted repository (used by git)
    GIT_REFS => git::refs,
        Named(Read, App), query<git::Service>, answer_bytes;

    /// Receive a push and stream deploy progress (used by git)
    GIT_RECEIVE => git::receive,
        Named(Write, App), body_bytes, answer_bytes;

    /// Serve a fetch (used by git)
    GIT_UPLOAD => git::upload,
        Named(Read, App), body_bytes, answer_bytes;

    /// Reject Git LFS transfers with status 422 (Git LFS is not supported)
    GIT_LFS => git::lfs,
        Named(Read, App), document("application/vnd.git-lfs+json");
}
