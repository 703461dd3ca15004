//! The files in an app's source that configure the app.

use crate::BoxFuture;
use onward_statemachine::deployments::apps::{Name, SourceId, Spec};

/// The text of each file that the source has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceFiles {
    /// `onward.yaml`.
    pub manifest: Option<String>,
    /// Whether the source has `onward.yml` instead.
    pub has_misnamed_manifest: bool,
    /// Heroku's `app.json`.
    pub app_json: Option<String>,
}

/// Reads repositories on other Git servers, with the logins that their apps may use.
pub trait Upstreams: Send + Sync {
    /// The commit that a ref means now, and its files. The error is a message for users.
    fn read<'a>(
        &'a self,
        app: &'a Name,
        spec: &'a Spec,
        reference: &'a str,
    ) -> BoxFuture<'a, Result<(SourceId, SourceFiles), String>>;
}

/// Applies the files of a commit on another Git server to an app. The error is a message for users.
pub type ApplyManifest = dyn Fn(Name, SourceId) -> BoxFuture<'static, Result<(), String>> + Send + Sync;
