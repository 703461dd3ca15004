//! Pushes: the hooks of git servers, and git's own protocol for the repositories that the cluster keeps.

mod convert;
mod git;
mod hook;

use crate::server::endpoints::endpoints;
use crate::server::problem::codes;
use crate::wire::pushes::{Hook, Receipt};
use onward_statemachine::deployments::pushes;

codes!(pushes::Refusal {
    NotFound => 404 "push_app_not_found",
    Reference => 400 "push_reference",
    Moved => 409 "push_moved",
    InUse => 409 "push_repository_in_use",
});

endpoints! {
    tag "deployments";

    /// Reads the secret with which a git server is to sign the hooks for an app
    HOOK_GET => hook::get,
        Named(Write, App), answer<Hook>;

    /// Takes a hook of GitHub, Gitea, Forgejo or GitLab, which is signed with the app's secret
    HOOK_POST => hook::post,
        Anybody, body_bytes, answer<Receipt>;

    /// Lists the refs of the repository that the cluster keeps for an app; for git
    GIT_REFS => git::refs,
        Named(Read, App), query<git::Service>, answer_bytes;

    /// Takes a push, and streams its deploys; for git
    GIT_RECEIVE => git::receive,
        Named(Write, App), body_bytes, answer_bytes;

    /// Answers a fetch; for git
    GIT_UPLOAD => git::upload,
        Named(Read, App), body_bytes, answer_bytes;

    /// Refuses every transfer with 422 and the message that Git LFS is not supported; for git-lfs
    GIT_LFS => git::lfs,
        Named(Read, App), document("application/vnd.git-lfs+json");
}
