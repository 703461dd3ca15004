//! `onward app create`.

use super::arguments::Set;
use super::edit::changed;
use super::{env_files, fields, first_deploy_hint, read, warn_of_inheritance};
use crate::access::secret::check_password_file;
use crate::deployments::create::{add_remote, find, git_url, pushed_app, store, valid_name};
use crate::deployments::follow::follow;
use crate::deployments::source_manifest;
use crate::shell::{Failure, Result, Session};
use clap::Arg;
use onward_api_client::wire::Stamped;
use serde::Serialize;
use serde_json::json;

#[derive(Serialize)]
struct Created {
    app: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    git_url: Option<String>,
}

/// The help of `app set` already describes the other flags.
pub(in crate::deployments) fn only_usual_flags(arg: Arg) -> Arg {
    let is_unusual = arg.get_help_heading().is_some() || arg.get_id() == "unset";
    arg.hide(is_unusual)
}

pub(in crate::deployments) async fn create(session: &mut Session<'_>, arguments: Box<Set>) -> Result {
    let app = valid_name(arguments.app.clone())?;
    if find(session, &app).await?.is_some() {
        return Err(Failure::Refused(format!(
            "app `{app}` already exists; see `onward app get {app}`, or change it with `onward app set {app}`"
        )));
    }
    let imported = env_files::read(session.output, &arguments)?;
    let is_elsewhere = |repository: &String| *repository != format!("onward:{app}");
    let base = if let Some(file) = &arguments.file {
        fields(&read(session, file)?.spec)
    } else if arguments.image.is_some() {
        json!({})
    } else if arguments.archive.is_some() || arguments.repository.as_ref().is_some_and(is_elsewhere) {
        json!({"detect": true, "apply_manifest": source_manifest::for_new_app(session).await})
    } else {
        fields(&pushed_app(&app))
    };
    check_password_file(session, arguments.ingress.basic_auth.as_deref()).await?;
    let rolling = arguments.rolling.clone();
    let mut spec = changed(base, *arguments)?;
    env_files::apply(session, &app, &mut spec, imported).await;
    let revision = store(session, &app, &mut spec).await?;
    warn_of_inheritance(session, &app).await;

    let is_pushed = !is_elsewhere(&spec.source.repository);
    if !is_pushed && spec.archive.is_none() && !rolling.no_deploy {
        session.output.message(&format!("created app {app}"));
        let commit = source_manifest::apply_upstream(session, &app, None).await?;
        let queued = session.client.app_deploy(&app, commit.as_deref()).await?;
        return follow(session, &app, queued, &rolling.wait).await;
    }
    let (git_url, next_step) = if is_pushed {
        // A script may run in any repository.
        if session.output.is_interactive() {
            add_remote(session, &app).await?;
        }
        let (url, commands) = git_url(session, &app, &spec).await?;
        let upload = format!("or deploy a directory without Git: `onward deploy {app} --from DIR`");
        (
            Some(url),
            format!("to deploy it, run in your Git repository:\n{commands}\n{upload}"),
        )
    } else {
        (None, first_deploy_hint(&app, &spec))
    };
    let created = Stamped {
        value: Created { app, git_url },
        revision,
        age_ms: None,
    };
    session.output.done(&created, |created| {
        format!("created app {}; {next_step}", created.value.app)
    })
}
