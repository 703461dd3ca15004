//! Pushes: the hooks of git servers, and git's own protocol for the repositories that the cluster keeps.

mod detect;
mod git;
mod hook;
mod packets;
mod push;
mod summary;
mod tell;
pub mod wire;

use crate::endpoint::endpoints;
use crate::server::problem::codes;
pub use git::GitAnswer;
use onward_statemachine::deployments::pushes;
pub(crate) use wire::Event;
use wire::{Hook, Receipt};

codes!(pushes::Refusal {
    NotFound => 404 "push_app_not_found",
    Reference => 400 "push_reference",
    Moved => 409 "push_moved",
    InUse => 409 "push_repository_in_use",
});

endpoints! {
    tag "deployments";

    /// Reads the secret with which a git server is to sign the hooks for an app
    HOOK_GET = GET "/v1/apps/{app}/hook" => hook::get,
        Named(Write, App), answer<Hook>;

    /// Takes a hook of GitHub, Gitea, Forgejo or GitLab, which is signed with the app's secret
    HOOK_POST = POST "/v1/apps/{app}/hook" => hook::post,
        Anybody, body_bytes, answer<Receipt>;

    /// Lists the refs of the repository that the cluster keeps for an app; for git
    GIT_REFS = GET "/git/{app}/info/refs" => git::refs,
        Named(Read, App), query<git::Service>, answer_bytes;

    /// Takes a push, and streams its deploys; for git
    GIT_RECEIVE = POST "/git/{app}/git-receive-pack" => git::receive,
        Named(Write, App), body_bytes, answer_bytes;

    /// Answers a fetch; for git
    GIT_UPLOAD = POST "/git/{app}/git-upload-pack" => git::upload,
        Named(Read, App), body_bytes, answer_bytes;

    /// Refuses every transfer with 422 and the message that Git LFS is not supported; for git-lfs
    GIT_LFS = POST "/git/{app}/info/lfs/objects/batch" => git::lfs,
        Named(Read, App), document("application/vnd.git-lfs+json");
}
