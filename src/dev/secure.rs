//! The keys of the nodes of `onward dev`, and with `--secure` a token for whoever tries the cluster.

use super::Node;
use anyhow::{Context, ensure};
use nix::unistd::{Uid, User};
use onward_access::{FirstKey, Keys};
use onward_api::client::{Client, hash_digits, new_secret};
use onward_api::wire::access::CreateToken;
use onward_listener::local;
use serde::Serialize;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The file in the cluster's directory with the key that decrypts the secrets in a backup.
const RECOVERY_KEY: &str = "recovery-key";

/// The files that a client needs, in the directory of the cluster.
#[derive(Debug, Serialize)]
pub struct Access {
    /// The certificate of the authority.
    pub ca_file: PathBuf,
    /// The token of an administrator.
    pub token_file: PathBuf,
}

/// Gives all nodes the keys of one new cluster. Without access control, the keys only encrypt secrets.
pub fn give_keys<'a>(
    dir: &Path,
    data_dirs: impl IntoIterator<Item = &'a Path>,
    requires_access: bool,
) -> anyhow::Result<()> {
    let mut made = None;
    for data_dir in data_dirs {
        let (keys, sealing_key) = match made.take() {
            None => {
                let keys = Keys::create(data_dir)?;
                let (sealing_key, recovery_key) = keys.vault().first_key();
                if requires_access {
                    save_recovery_key(dir, &recovery_key)?;
                }
                (keys, sealing_key)
            }
            Some((keys, sealing_key)) => {
                Keys::save(&keys, data_dir)?;
                (keys, sealing_key)
            }
        };
        if requires_access {
            FirstKey::save(&sealing_key, data_dir)?;
            Keys::require(data_dir)?;
        }
        made = Some((keys, sealing_key));
    }
    Ok(())
}

/// The user of apps if the current user may not switch to another: the current user, on their own machine.
pub fn apps_user() -> Option<String> {
    let own = Uid::effective();
    let entry = (!own.is_root()).then(|| User::from_uid(own).ok().flatten());
    entry.flatten().map(|user| user.name)
}

/// Whether the nodes that were laid out before require access.
pub fn is_secure(nodes: &[Node]) -> anyhow::Result<bool> {
    let first = nodes.first().context("the cluster has no nodes")?;
    Ok(Keys::are_required(&first.config.data_dir)?)
}

/// Creates the sealing key of a new cluster that has keys but no access control, and saves its recovery key.
pub async fn enable_secrets(dir: &Path, nodes: &[Node]) -> anyhow::Result<()> {
    let data_dir = &nodes[0].config.data_dir;
    let path = dir.join(RECOVERY_KEY);
    // `onward secure` has left a sealing key of its own, if it is at work on a cluster that began without keys.
    if path.exists() || !Keys::exist(data_dir) || FirstKey::load(data_dir)?.is_some() {
        return Ok(());
    }
    let client = Client::new(vec![local::url(data_dir)?])?;
    let deadline = Instant::now() + super::READY_TIMEOUT;
    // A new cluster raises its feature level once all members have reported their versions.
    let rotated = loop {
        match client.sealing_key_rotate().await {
            Ok(rotated) => break rotated.value,
            Err(error) if Instant::now() > deadline => {
                return Err(error).context("cannot create the sealing key");
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    };
    save_recovery_key(dir, &rotated.recovery_key)
}

fn save_recovery_key(dir: &Path, key: &str) -> anyhow::Result<()> {
    let path = dir.join(RECOVERY_KEY);
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&path);
    file.and_then(|mut file| writeln!(file, "{key}"))
        .with_context(|| format!("cannot write {}", path.display()))
}

/// Creates the files, and the token through the socket of the first node. Those of an earlier run stay.
pub async fn access(dir: &Path, nodes: &[Node]) -> anyhow::Result<Access> {
    let data_dir = &nodes[0].config.data_dir;
    let keys =
        Keys::load(data_dir)?.context("the cluster keys are missing from the first node's data directory")?;
    let access = Access {
        ca_file: dir.join("ca.pem"),
        token_file: dir.join("token"),
    };
    let written = |path: &Path| format!("cannot write {}", path.display());
    std::fs::write(&access.ca_file, keys.api_authority_pem()).with_context(|| written(&access.ca_file))?;
    if !access.token_file.exists() {
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&access.token_file)
            .with_context(|| written(&access.token_file))?;
        writeln!(file, "{}", new_secret()).with_context(|| written(&access.token_file))?;
    }
    let secret = std::fs::read_to_string(&access.token_file)?;
    let token = CreateToken {
        name: "dev".to_owned(),
        hash: hash_digits(secret.trim()),
        roles: vec!["admin".to_owned()],
        expires: None,
    };
    let client = Client::new(vec![local::url(data_dir)?])?;
    client.access_require().await?;
    if let Err(error) = client.token_create(&token).await {
        let exists = error
            .problem()
            .is_some_and(|problem| problem.code == "token_exists");
        ensure!(exists, "cannot create the admin token: {error}");
    }
    Ok(access)
}
