//! Single sign-on from the terminal. The CLI generates a secret, and a person approves its hash in the browser.

use crate::shell::{Failure, Global, Login, Output, Result, printable, urls};
use crate::site::console;
use onward_api_client::client::{Client, Error, Trust, hash_digits, new_secret};
use onward_api_client::wire::sso::{Poll, confirmation_code};
use std::time::{Duration, Instant};

const APPROVAL_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the secret of the new session.
pub(super) async fn sign_in(client: &Client, output: &mut Output, opens_browser: bool) -> Result<String> {
    let console_url = client.sso_status().await?.value.console_url.ok_or_else(|| {
        Failure::Refused(
            "this cluster has no single sign-on; run the command without --sso and enter a token".to_owned(),
        )
    })?;
    let secret = new_secret();
    let poll = Poll {
        hash: hash_digits(&secret),
    };
    let url = format!("{}#login={}", printable(&console_url), poll.hash);
    // Not a message, because --quiet must not hide it.
    let prompt = format!(
        "open {url}\nand enter the code {}\n",
        confirmation_code(&poll.hash)
    );
    output.error_bytes(prompt.as_bytes());
    if opens_browser && (url.starts_with("https://") || url.starts_with("http://")) {
        // Without a browser here, the link works on any other computer.
        let _ = console::open(url.as_ref());
    }
    let deadline = Instant::now() + APPROVAL_TIMEOUT;
    while !client.sso_poll(&poll).await?.value.approved {
        if Instant::now() >= deadline {
            return Err(Failure::Refused(
                "the sign-in was not approved within ten minutes; run the command again".to_owned(),
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let who = client.clone().with_token(secret.clone())?.whoami().await?;
    if let Some(token) = who.value.token {
        output.message(&format!(
            "approved as {} (roles: {})",
            token.name,
            token.roles.join(", ")
        ));
    }
    Ok(secret)
}

pub(super) async fn sign_out(global: &Global, login: Login) -> Result {
    let trust = login.ca.map_or(Trust::System, Trust::Authority);
    let client = Client::trusting(urls(&login.servers)?, trust)?.with_token(login.token)?;
    match global.patient(client).sso_sign_out().await {
        // The session has already ended.
        Err(Error::Refused(problem)) if problem.status == 401 && problem.code != "session_suspended" => {
            Ok(())
        }
        result => Ok(result.map(drop)?),
    }
}
