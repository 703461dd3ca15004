//! `onward secure`: turns access on for a cluster that was formed without, one server at a time. Run again, it goes on from
//! where the cluster is, and says what is next.

use crate::init::hand_over;
use anyhow::{Context, ensure};
use clap::Args;
use onward_access::Keys;
use onward_api::client::{Client, Trust, Url};
use onward_api::wire::cluster::Member;
use onward_cli::Global;
use onward_listener::local;
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How long another member may take to say whether it speaks HTTPS.
const ASK_DEADLINE: Duration = Duration::from_secs(3);

/// Arguments of `onward secure`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The local server's data directory
    #[arg(
        long,
        env = "ONWARD_DATA_DIR",
        value_name = "DIR",
        default_value = "/var/lib/onward"
    )]
    data_dir: PathBuf,
}

/// The cluster's progress, as machine-readable output.
#[derive(Debug, Serialize)]
#[serde(tag = "step", rename_all = "snake_case")]
enum Step {
    /// This server has the first keys, with which it has to start.
    KeysMade {
        /// The key that decrypts the secrets in a backup.
        recovery_key: String,
    },
    /// This server has keys, and runs without them.
    Restart,
    /// Other servers have no keys yet: a line for each, to be run there.
    Others { lines: Vec<String> },
    /// Every request needs a token from now on.
    Required { server: String, authority: String },
}

/// Takes the next step.
pub async fn run(global: &Global, arguments: Arguments) -> anyhow::Result<()> {
    let data_dir = std::path::absolute(&arguments.data_dir)?;
    ensure!(
        onward_raft::node_of(&data_dir)?.is_some(),
        "{} is not a server's data directory; check --data-dir, or run `onward init` to create a new \
         secured cluster",
        data_dir.display()
    );
    ensure!(
        !Keys::are_required(&data_dir)?,
        "access control is already enabled on this cluster; use `onward token create` to create tokens"
    );
    let step = match Keys::load(&data_dir)? {
        None => make_keys(&data_dir)?,
        Some(keys) => go_on(global, &keys, &data_dir).await?,
    };
    if matches!(step, Step::KeysMade { .. } | Step::Others { .. }) {
        onward_cli::warn_of_readers(global);
    }
    Ok(onward_cli::show(global, &step, |step| text(step, &data_dir))?)
}

fn make_keys(data_dir: &Path) -> anyhow::Result<Step> {
    let keys = Keys::create(data_dir)?;
    let (sealing_key, recovery_key) = keys.vault().first_key();
    sealing_key.save(data_dir)?;
    hand_over(data_dir)?;
    Ok(Step::KeysMade { recovery_key })
}

async fn go_on(global: &Global, keys: &Keys, data_dir: &Path) -> anyhow::Result<Step> {
    let client = global.patient(Client::new(vec![local::url(data_dir)?])?);
    let status = client
        .cluster()
        .await
        .context("cannot query the local server (is it running?)")?
        .value;
    let mut lines = Vec::new();
    for member in &status.members {
        if has_keys(member, keys).await? {
            continue;
        }
        if member.id == status.node {
            return Ok(Step::Restart);
        }
        let line = onward_cli::invitation(&client, Duration::from_secs(24 * 60 * 60)).await?;
        lines.push(format!("on server {}:  {line}", member.id));
    }
    if !lines.is_empty() {
        return Ok(Step::Others { lines });
    }
    client.access_require().await?;
    let own = status.members.iter().find(|member| member.id == status.node);
    let own = own.context("this server is not a member of the cluster")?;
    Ok(Step::Required {
        server: own.http_url.replacen("http://", "https://", 1),
        authority: keys.fingerprint(),
    })
}

/// Whether a member serves with these keys.
async fn has_keys(member: &Member, keys: &Keys) -> anyhow::Result<bool> {
    let answers = async |url: &str, trust: Trust| -> anyhow::Result<bool> {
        let url: Url = url
            .parse()
            .with_context(|| format!("invalid member URL `{url}`"))?;
        let client = Client::trusting(vec![url], trust)?.with_deadline(ASK_DEADLINE);
        Ok(client.cluster().await.is_ok())
    };
    let encrypted = member.http_url.replacen("http://", "https://", 1);
    let authority = Trust::Authority(keys.api_authority_pem().to_owned());
    if answers(&encrypted, authority).await? {
        return Ok(true);
    }
    ensure!(
        answers(&member.http_url, Trust::System).await?,
        "server {} is not responding at {}; start it and try again",
        member.id,
        member.http_url
    );
    Ok(false)
}

fn text(step: &Step, data_dir: &Path) -> String {
    match step {
        Step::KeysMade { recovery_key } => format!(
            "Generated the cluster's keys. Access control is not enabled yet, so clients and servers keep \
             working as before.\n\nStore this recovery key in a safe place outside the cluster; it will \
             not be shown again.\nYou need it to restore the secrets from a backup:\n  \
             {recovery_key}\n\nRestart this server, then run `onward secure` on this server again.\n"
        ),
        Step::Restart => {
            "This server has not loaded its new keys yet. Restart it, then run `onward secure` on this \
             server again.\n"
                .to_owned()
        }
        Step::Others { lines } => format!(
            "These servers do not have the cluster's keys yet. On one server at a time, run the command \
             shown and restart that server; then run `onward secure` on this server again:\n  {}\n",
            lines.join("\n  ")
        ),
        Step::Required { server, authority } => format!(
            "Access control is enabled: every request now requires a token. Create an admin token and sign \
             in:\n  onward --server unix:{}/onward.sock token create admin --role admin\n  onward login \
             {server} --ca-fingerprint {authority}\n",
            data_dir.display()
        ),
    }
}
