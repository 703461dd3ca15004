//! `onward login` and `onward logout`: the cluster and the token that later commands use.

use super::sso;
use crate::shell::{Environment, Failure, Global, Login, Output, Result, authority, urls};
use clap::Args;
use onward_api_client::client::{self, Client, Error, Trust, Url};
use serde_json::json;

/// Arguments of `login`.
#[derive(Debug, Args)]
pub struct SignIn {
    /// The API URLs of one or more servers in the cluster
    #[arg(value_name = "URL", required = true, value_delimiter = ',')]
    servers: Vec<String>,
    /// The SHA-256 fingerprint of the cluster CA, as printed by `onward init`. The CA certificate is downloaded,
    /// checked against this fingerprint and saved
    #[arg(long = "ca-fingerprint", alias = "authority", value_name = "SHA256")]
    authority: Option<String>,
    /// Sign in through the site's identity provider in a browser, instead of entering a token
    #[arg(long)]
    sso: bool,
    /// Print the sign-in link instead of opening it with $BROWSER or the default browser
    #[arg(long, requires = "sso")]
    no_open: bool,
}

/// Gets a token from standard input or by single sign-on, and saves it with the addresses of the cluster.
pub(crate) async fn login(
    global: &Global,
    environment: &Environment,
    output: &mut Output,
    arguments: SignIn,
) -> Result {
    let mut servers = urls(&arguments.servers)?;
    let trust = match (&arguments.authority, &global.ca) {
        (Some(fingerprint), _) => Trust::Authority(fetch(&servers, fingerprint).await?),
        (None, Some(file)) => authority(file)?,
        (None, None) => saved_ca(environment, &servers).map_or(Trust::System, Trust::Authority),
    };
    let client = output.telling(global.patient(Client::trusting(servers.clone(), trust.clone())?));
    let token = if arguments.sso {
        sso::sign_in(&client, output, !arguments.no_open).await?
    } else {
        output.secret("token")?
    };
    match client.with_token(token.clone())?.cluster().await {
        Ok(status) => {
            let members = status.value.members.iter();
            let members = members.filter_map(|member| member.http_url.parse::<Url>().ok());
            let others: Vec<Url> = members
                .filter(|url| url.scheme() == "https" && !servers.contains(url))
                .collect();
            servers.extend(others);
        }
        // The token is valid, but lacks the permission for this request.
        Err(Error::Refused(problem)) if problem.status == 403 => {}
        Err(error) => return Err(error.into()),
    }
    let servers: Vec<String> = servers
        .iter()
        .map(|url| url.as_str().trim_end_matches('/').to_owned())
        .collect();
    let login = Login {
        servers: servers.clone(),
        ca: match trust {
            Trust::Authority(pem) => Some(pem),
            Trust::System => None,
        },
        token,
        sso: arguments.sso,
    };
    let file = environment.keep(&login)?;
    output.done(&json!({ "servers": servers, "file": file }), |_| {
        format!(
            "signed in to {}; credentials saved in {} (remove them with `onward logout`)",
            servers.join(", "),
            file.display()
        )
    })
}

/// The CA of the saved login, if that login covers these servers.
fn saved_ca(environment: &Environment, servers: &[Url]) -> Option<String> {
    let login = environment.login().ok()??;
    let known = urls(&login.servers).ok()?;
    if servers.iter().all(|server| known.contains(server)) {
        login.ca
    } else {
        None
    }
}

/// The certificate of the authority with this fingerprint, from the first server that answers.
async fn fetch(servers: &[Url], fingerprint: &str) -> Result<String> {
    let mut failure = Failure::usage("no server specified");
    for server in servers {
        match client::authority(server, fingerprint).await {
            Ok(pem) => return Ok(pem),
            Err(error) => failure = error.into(),
        }
    }
    Err(failure)
}

/// Removes the saved login, and ends its single sign-on session.
pub(crate) async fn logout(global: &Global, environment: &Environment, output: &mut Output) -> Result {
    // A damaged file must still be removable.
    let session = environment.login().ok().flatten().filter(|login| login.sso);
    let removed = environment.forget()?;
    if let Some(login) = session {
        sso::sign_out(global, login).await.map_err(|failure| {
            failure.and("; the saved login was removed, but its session stays valid until it expires")
        })?;
    }
    output.done(&json!({ "removed": removed }), |_| {
        let done = if removed { "signed out" } else { "not signed in" };
        done.to_owned()
    })
}
