//! Creates an app before its first deploy.

use crate::shell::{Failure, Result, Session, dns_label, git, is_dns_label, printable};
use onward_api_client::client::Trust;
use onward_api_client::wire::latest::apps::{App, Previews, Spec};

/// The name, if a new app can have it.
pub(super) fn valid_name(name: String) -> Result<String> {
    if is_dns_label(&name) {
        return Ok(name);
    }
    let similar = Some(dns_label(&name)).filter(|similar| !similar.is_empty());
    Err(Failure::usage(format!(
        "invalid app name `{}`: use 1 to 63 lowercase letters, digits and hyphens, with no hyphen at either end{}",
        printable(&name),
        similar
            .map(|similar| format!(", such as `{similar}`"))
            .unwrap_or_default()
    )))
}

/// The app, if it exists.
pub(super) async fn find(session: &Session<'_>, app: &str) -> Result<Option<App>> {
    match session.client.app_get(app).await {
        Err(error) if error.is_not_found() => Ok(None),
        found => Ok(Some(found?.value)),
    }
}

/// The app that a first push would create. It deploys the Git branch of the current directory, or `main`.
pub(super) fn pushed_app(app: &str) -> Spec {
    let mut previews = Previews::default();
    previews.inherit.replace(false);
    let mut spec = Spec::default();
    spec.source.repository = format!("onward:{app}");
    spec.source.reference =
        git(&["symbolic-ref", "--quiet", "--short", "HEAD"]).unwrap_or_else(|| "main".to_owned());
    spec.detect = true;
    spec.push.refuse_failed = true;
    spec.previews = Some(previews);
    spec
}

/// Stores an app that must not exist yet, and returns the revision.
pub(super) async fn store(session: &Session<'_>, app: &str, spec: &mut Spec) -> Result<u64> {
    let has_default_previews = spec.previews == pushed_app(app).previews;
    let done = match session.client.app_set(app, spec, Some(0)).await {
        // Previews are apps with other names, which the user may not be allowed to write.
        Err(error)
            if has_default_previews && error.problem().is_some_and(|problem| problem.status == 403) =>
        {
            spec.previews = None;
            session.client.app_set(app, spec, Some(0)).await?
        }
        done => done?,
    };
    Ok(done.revision)
}

/// Creates an app as its first push would.
pub(super) async fn create(session: &mut Session<'_>, app: &str, directory: Option<String>) -> Result<Spec> {
    let mut spec = pushed_app(app);
    spec.directory = directory;
    store(session, app, &mut spec).await?;
    session.output.message(&format!(
        "created app {app}, which deploys branch {}",
        spec.source.reference
    ));
    Ok(spec)
}

/// Adds the remote `onward` to the Git repository of the current directory, if there is one and it lacks that remote. Git
/// then trusts the same CA as this command, for that URL only.
pub(super) async fn add_remote(session: &mut Session<'_>, app: &str) -> Result {
    let remote = || git(&["remote", "get-url", "onward"]);
    let Some(directory) = git(&["rev-parse", "--absolute-git-dir"]).filter(|_| remote().is_none()) else {
        return Ok(());
    };
    let url = format!("{}/git/{app}", public_url(session).await?);
    git(&["remote", "add", "onward", &url]);
    let file = format!("{directory}/onward-ca.pem");
    if let Trust::Authority(certificate) = &session.trust
        && std::fs::write(&file, certificate).is_ok()
    {
        git(&["config", "--local", &format!("http.{url}.sslCAInfo"), &file]);
    }
    if remote().is_some() {
        session.output.message("added the Git remote `onward`");
    }
    Ok(())
}

/// The URL of an app's Git repository in the cluster, and the commands that push to it.
pub(super) async fn git_url(session: &Session<'_>, app: &str, spec: &Spec) -> Result<(String, String)> {
    let url = format!("{}/git/{app}", public_url(session).await?);
    let push = format!("  git push onward {}", printable(&spec.source.reference));
    let mut commands = match git(&["remote", "get-url", "onward"]) {
        Some(existing) if existing == url => push,
        Some(_) => format!("  git remote set-url onward {}\n{push}", printable(&url)),
        None => format!("  git remote add onward {}\n{push}", printable(&url)),
    };
    if url.starts_with("https://") {
        commands += "\nGit asks for a password: enter any username and an Onward token. If Git does not trust the server, run:\n  \
                     onward https ca > .git/onward-ca.pem && git config http.sslCAInfo \"$PWD/.git/onward-ca.pem\"";
    }
    Ok((url, commands))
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
