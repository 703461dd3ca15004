//! `/v1/apps/{app}/manifest`.

use super::{Author, apply, apply_upstream, stored};
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::request::{Call, Fresh, Json, Path};
use crate::wire::app_history::{AppliedManifest, SourceManifest};
use onward_node::SourceFiles;
use onward_servers_git::Applied;
use onward_statemachine::deployments::apps::Name;

endpoints! {
    tag "deployments";

    /// Apply the `onward.yaml` of an app's source, if the app has `apply_manifest`. Repeating the request changes nothing
    APP_MANIFEST => apply_source,
        Named(Write, App), body<SourceManifest>, answer<AppliedManifest>;
}

async fn apply_source(
    app: App,
    Path(name): Path<String>,
    call: Call,
    Json(source): Json<SourceManifest>,
) -> Answer {
    let name = Name(name);
    let spec = stored(&app, &name).await?.spec;
    let mut applied = Applied::default();
    if spec.source.archive().is_some() && spec.applies_manifest(&name) {
        let files = SourceFiles {
            manifest: source.text,
            app_json: source.app_json,
            ..SourceFiles::default()
        };
        apply(&app, &call.actor, &name, (files, Author::Caller), &mut applied).await?;
    }
    let commit = apply_upstream(
        &app,
        &call.actor,
        &name,
        source.reference.as_deref(),
        &mut applied,
    )
    .await?;
    let result = AppliedManifest {
        commit: commit.map(|it| it.to_string()),
        messages: applied.messages,
    };
    app.read(Fresh::default(), |_| Ok(result)).await?.answer()
}
