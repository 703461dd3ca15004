//! What a push needs from the node and from the API that received it.

use futures::stream::BoxStream;
use onward_access::{Denied, Session};
use onward_node::{BoxFuture, Reader, SourceFiles};
use onward_statemachine::access::Kind;
use onward_statemachine::deployments::apps::{Name, Spec};
use onward_statemachine::deployments::builds;
use onward_statemachine::teams::{Object, Owned};
use onward_statemachine::{Actor, Command, Millis, Revision, files};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// The operations that a push shares with the API's other routes, so that the same rules and messages apply.
/// A push never retries: errors are messages for git to show.
pub trait Api: Send + Sync {
    /// Validates a command and proposes it with the client's rights.
    fn propose(&self, actor: Actor, command: Command) -> BoxFuture<'_, Result<Revision, String>>;

    /// Validates a command and proposes it with the node's own rights.
    fn propose_as_node(&self, actor: Actor, command: Command) -> BoxFuture<'_, Result<Revision, String>>;

    /// Applies the files of a commit to an app, with the client's rights.
    fn apply_manifest<'a>(
        &'a self,
        actor: Actor,
        app: &'a Name,
        files: SourceFiles,
        applied: &'a mut Applied,
    ) -> BoxFuture<'a, Result<(), String>>;

    /// Makes an app the group of the Compose project in a checkout. Returns warnings.
    fn declare_services<'a>(
        &'a self,
        actor: Actor,
        group: (&'a Name, &'a Spec),
        checkout: std::path::PathBuf,
    ) -> BoxFuture<'a, Result<Vec<String>, String>>;

    /// The message for a read that failed.
    fn explain(&self, denied: Denied) -> String;

    /// Follows a build's output on the node that runs it. Returns `None` until the build has started.
    fn build_output(&self, app: &Name, build: builds::Number) -> Option<BoxStream<'static, Vec<u8>>>;

    /// The URLs to show for a deployed app.
    fn urls(&self, app: &Name) -> Vec<String>;

    /// The cluster's file quota in bytes, if it has one.
    fn file_quota(&self) -> Option<u64>;

    /// The time that a command proposed now would carry.
    fn now(&self) -> Millis;
}

/// What [`Api::apply_manifest`] has done, even if it then failed.
#[derive(Default)]
pub struct Applied {
    /// The changes and warnings, as lines to show.
    pub messages: Vec<String>,
    /// If `onward.yaml` has changed the app: the earlier declaration, and the revision of the change.
    pub undo: Option<(Spec, Revision)>,
}

/// The handles of one authenticated request.
pub struct Context {
    pub session: Session,
    /// Reads state regardless of the client's rights.
    pub reader: Arc<dyn Reader>,
    /// Stops following rollouts, which would delay a graceful shutdown.
    pub shutdown: CancellationToken,
    pub api: Box<dyn Api>,
}

impl Context {
    /// Whether the client may see an app. Any app may have the pushed repository as its source.
    pub(crate) fn may_read(&self, app: &Name) -> bool {
        self.session
            .look(|view| Ok(view.may_read(Kind::App, app.0.as_bytes())))
            == Ok(true)
    }

    /// The bytes that the cluster's file quota and the storage quota of an app's team still allow.
    pub(crate) fn quota_left(&self, app: &Name) -> Option<u64> {
        let of_cluster = self
            .api
            .file_quota()
            .map(|quota| quota.saturating_sub(self.reader.read(files::total).bytes));
        let app = Object::new(Owned::App, &app.0);
        let of_team = self.reader.read(|view| self.session.storage_left(view, &app));
        of_cluster.into_iter().chain(of_team.map(|left| left.bytes)).min()
    }
}
