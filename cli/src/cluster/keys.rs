//! `onward cluster rotate-keys`, which is also the first step of `onward cluster replace --stolen`.

use crate::shell::{Result, Session};
use clap::Args;
use onward_api_client::wire::access::RenewedKeys;

/// Arguments of `cluster rotate-keys`.
#[derive(Debug, Args)]
pub struct Rotate {
    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,
}

pub(crate) async fn rotate(session: &mut Session<'_>, Rotate { yes }: Rotate) -> Result {
    let question =
        "replace the cluster's CA and keys, which invalidates all client certificates and invitations";
    session.output.confirm(question, yes)?;
    let exposed = secret_names(session).await?;
    let renewed = session.client.cluster_renew_keys(None).await?;
    let advice = advice(&renewed.value, &exposed);
    session.output.message(&format!(
        "Rotated the cluster's keys. The keys in earlier backups no longer grant access.\n{advice}{STORE}"
    ));
    session
        .output
        .show_secret(&renewed, |renewed| format!("{}\n", renewed.value.recovery_key))
}

/// Keeps the new keys from a member whose disk was stolen.
pub(super) async fn rotate_without(session: &mut Session<'_>, stolen: u64) -> Result {
    // The recovery key is shown only once, so no request may fail after the rotation.
    let exposed = secret_names(session).await?;
    let renewed = session.client.cluster_renew_keys(Some(stolen)).await?.value;
    session.output.message(&format!(
        "Rotated the cluster's keys. The keys on node {stolen}'s disk no longer grant access.\n{STORE}\n  {}\n{}",
        renewed.recovery_key,
        advice(&renewed, &exposed)
    ));
    Ok(())
}

pub(crate) const STORE: &str =
    "Store this recovery key in a safe place outside the cluster. It decrypts the secrets in future backups:";

async fn secret_names(session: &mut Session<'_>) -> Result<Vec<String>> {
    let secrets = session
        .list(None, async |client, page| client.secret_list(page).await)
        .await?;
    // Users cannot change the secrets that the servers generate for themselves.
    let names = secrets.items.into_iter().map(|secret| secret.name);
    Ok(names.filter(|name| !name.starts_with("onward.")).collect())
}

/// What is left to do after a rotation.
pub(crate) fn advice(renewed: &RenewedKeys, exposed: &[String]) -> String {
    let mut text = String::new();
    if !exposed.is_empty() {
        text += &format!(
            "Anyone who has the old keys can read the following secrets. Change them in the systems that use them, then \
             update them in Onward: {}\n",
            exposed.join(", ")
        );
    }
    text += &format!(
        "Clients that trust the previous CA keep working for 30 days and must sign in again before then:\n  onward login SERVER \
         --ca-fingerprint {}\nClient certificates from `onward certificate` are no longer valid; issue new ones.\n",
        renewed.authority
    );
    for warning in &renewed.warnings {
        text += &format!("warning: {warning}\n");
    }
    text
}
