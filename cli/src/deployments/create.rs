//! Creates an app before its first push, for `onward app init` and `onward addon add`.

use crate::shell::{Result, Session};
use onward_api_client::wire::latest::apps::{App, Previews, Spec};
use std::process::{Command, Stdio};

/// The app, if it exists.
pub(super) async fn find(session: &Session<'_>, app: &str) -> Result<Option<App>> {
    match session.client.app_get(app).await {
        Err(error) if error.is_not_found() => Ok(None),
        found => Ok(Some(found?.value)),
    }
}

/// Creates an app as its first push would. The app deploys the Git branch of the current directory, or `main`.
pub(super) async fn create(session: &mut Session<'_>, app: &str, directory: Option<String>) -> Result<Spec> {
    let mut previews = Previews::default();
    previews.inherit.replace(false);
    let mut spec = Spec::default();
    spec.source.repository = format!("onward:{app}");
    spec.source.reference =
        git(&["symbolic-ref", "--quiet", "--short", "HEAD"]).unwrap_or_else(|| "main".to_owned());
    spec.detect = true;
    spec.directory = directory;
    spec.push.refuse_failed = true;
    spec.previews = Some(previews);
    match session.client.app_set(app, &spec, Some(0)).await {
        // Previews are apps with other names, which the user may not be allowed to write.
        Err(error) if error.problem().is_some_and(|problem| problem.status == 403) => {
            spec.previews = None;
            session.client.app_set(app, &spec, Some(0)).await?
        }
        done => done?,
    };
    session.output.message(&format!(
        "created app {app}, which deploys branch {}",
        spec.source.reference
    ));
    Ok(spec)
}

/// The output of a Git command in the current directory; `None` if the command fails or prints nothing.
pub(super) fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let text = text.trim();
    (output.status.success() && !text.is_empty()).then(|| text.to_owned())
}

/// The URL of the server that responded last, for Git clients and Git servers. It has no trailing slash.
pub(super) async fn public_url(session: &Session<'_>) -> Result<String> {
    let mut server = session.client.last_server().to_string();
    // Git cannot use the local socket, so the node's own URL stands in for it.
    if session.client.last_server().scheme() == "unix" {
        let status = session.client.cluster().await?.value;
        let own = status.members.into_iter().find(|member| member.id == status.node);
        server = own.map_or(server, |member| member.http_url);
        if session.client.access_policy().await?.value.required {
            server = server.replacen("http://", "https://", 1);
        }
    }
    Ok(server.trim_end_matches('/').to_owned())
}
