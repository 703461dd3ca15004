//! `onward init`: the first server of a cluster that authenticates its clients and its members.

use crate::config::{self, Config, template};
use crate::manager::InheritedSockets;
use crate::serve;
use anyhow::{Context, ensure};
use clap::Args;
use onward_access::{FirstKey, Keys};
use onward_cli::Global;
use serde::Serialize;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

/// Arguments of `onward init`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The IP address to listen on; clients and other servers must be able to reach it
    #[arg(long, value_name = "IP")]
    address: IpAddr,
    /// The name of the cluster
    #[arg(long, value_name = "NAME", default_value = "onward")]
    cluster: String,
    /// Another DNS name or IP address at which clients reach the API, for example through NAT; may be repeated
    #[arg(long, value_name = "NAME")]
    api_name: Vec<String>,
    #[command(flatten)]
    pub place: ServerPaths,
}

/// The default data directory of a server.
pub const DATA_DIR: &str = "/var/lib/onward";
/// The default configuration file of a server.
pub const CONFIG_FILE: &str = "/etc/onward.toml";

/// Where a new server has its files.
#[derive(Debug, Args)]
pub struct ServerPaths {
    /// The server's data directory
    #[arg(
        long,
        env = "ONWARD_DATA_DIR",
        value_name = "DIR",
        default_value = DATA_DIR
    )]
    pub data_dir: PathBuf,
    /// The configuration file to write
    #[arg(
        long,
        short,
        env = "ONWARD_CONFIG",
        value_name = "FILE",
        default_value = CONFIG_FILE
    )]
    pub config: PathBuf,
    /// Start the server immediately after setup
    #[arg(long)]
    pub serve: bool,
}

/// The result of `onward init`, as machine-readable output.
#[derive(Debug, Serialize)]
struct InitOutput {
    cluster: String,
    config: PathBuf,
    data_dir: PathBuf,
    /// Where the HTTP API will be.
    server: String,
    /// The fingerprint of the authority.
    authority: String,
    /// The key that decrypts the secrets in a backup.
    recovery_key: String,
    /// Whether an earlier run created a recovery key, which is now invalid.
    replaces_recovery_key: bool,
}

/// Makes the server, and runs it if that is asked for.
pub async fn run(global: &Global, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments {
        address,
        cluster,
        api_name,
        place,
    } = arguments;
    let data_dir = std::path::absolute(&place.data_dir)?;
    ensure!(
        onward_raft::node_of(&data_dir)?.is_none(),
        "{} already contains a server's data",
        data_dir.display()
    );
    let mut settings = listen_on(address)?;
    // Keys exist already if this command was interrupted.
    let keys = match Keys::load(&data_dir)? {
        Some(keys) => keys,
        None => Keys::create(&data_dir)?,
    };
    let replaces_recovery_key = FirstKey::load(&data_dir)?.is_some();
    let (sealing_key, recovery_key) = keys.vault().first_key();
    sealing_key.save(&data_dir)?;
    settings.push(("cluster", cluster));
    if !api_name.is_empty() {
        settings.push((template::NAMES, api_name.join(",")));
    }
    let config = write(&place, &data_dir, settings)?;
    require_access(&data_dir)?;
    let made = InitOutput {
        cluster: config.cluster.clone(),
        server: config.http_advertise(),
        authority: keys.fingerprint(),
        recovery_key,
        replaces_recovery_key,
        config: place.config.clone(),
        data_dir,
    };
    onward_cli::warn_of_readers(global);
    onward_cli::show(global, &made, |made| text(made, place.serve))?;
    place.run().await
}

/// The settings that put all ports of a server on one address.
pub fn listen_on(address: IpAddr) -> anyhow::Result<Vec<(&'static str, String)>> {
    ensure!(
        !address.is_unspecified(),
        "--address {address} is a wildcard address; specify the IP address that clients and other servers \
         use to reach this host"
    );
    let at = |name, listen: SocketAddr| (name, SocketAddr::new(address, listen.port()).to_string());
    let default = Config::default();
    Ok(vec![
        at("http.listen", default.http.listen),
        at("peer.listen", default.peer.listen),
        ("address", address.to_string()),
    ])
}

/// Writes the configuration of a new server.
pub fn write(
    place: &ServerPaths,
    data_dir: &Path,
    mut settings: Vec<(&'static str, String)>,
) -> anyhow::Result<Config> {
    let text = data_dir
        .to_str()
        .context("--data-dir: the path is not valid UTF-8")?;
    settings.push(("data_dir", text.to_owned()));
    template::write(&place.config, &settings)
}

/// Turns on required access for a server that has its keys and its configuration.
pub fn require_access(data_dir: &Path) -> anyhow::Result<()> {
    Keys::require(data_dir)?;
    hand_over(data_dir)
        .with_context(|| format!("cannot change the owner of the keys in {}", data_dir.display()))
}

/// Gives the keys to the owner of the data directory: a package has a user of its own for the server.
pub fn hand_over(data_dir: &Path) -> std::io::Result<()> {
    let owner = std::fs::metadata(data_dir)?;
    let give = |path: &Path| match std::fs::metadata(path)?.uid() == owner.uid() {
        true => Ok(()),
        false => chown(path, Some(owner.uid()), Some(owner.gid())),
    };
    let keys = data_dir.join("keys");
    for file in std::fs::read_dir(&keys)? {
        give(&file?.path())?;
    }
    give(&keys)
}

impl ServerPaths {
    /// Runs the server, if that is asked for.
    pub async fn run(self) -> anyhow::Result<()> {
        if !self.serve {
            return Ok(());
        }
        let flags = config::Flags::file(self.config);
        Box::pin(serve::run(flags, InheritedSockets::default())).await
    }
}

/// The packaged unit reads only the default configuration file.
pub fn how_to_start(config: &str) -> String {
    let mut text = format!("Start the server:\n  onward serve --config {config}");
    if config == CONFIG_FILE {
        text += "\nor, if you installed the package:\n  systemctl enable --now onward";
    }
    text
}

fn text(made: &InitOutput, serves: bool) -> String {
    let InitOutput {
        cluster,
        config,
        data_dir,
        server,
        authority,
        recovery_key,
        replaces_recovery_key,
    } = made;
    let warning = if *replaces_recovery_key {
        "Warning: the recovery key from the earlier `onward init` is no longer valid. Replace it with this one.\n"
    } else {
        ""
    };
    let (config, data_dir) = (config.display(), data_dir.display());
    let start = match serves {
        true => "Starting the server.".to_owned(),
        false => how_to_start(&config.to_string()),
    };
    format!(
        "Initialized cluster `{cluster}`. Its configuration is in {config} and its keys are in {data_dir}/keys.\n\n\
         Store this recovery key in a safe place outside the cluster; it will not be shown again.\n\
         You need it to restore the secrets and the CA from a backup:\n  {recovery_key}\n{warning}\n\
         {start}\n\n\
         Create an admin token on this server, then use it to sign in from any computer:\n  \
         onward --server unix:{data_dir}/onward.sock token create admin --role admin\n  \
         onward login {server} --ca-fingerprint {authority}\n\n\
         Open the web console ({server}/ui/):\n  onward console\n\n\
         To add a server, create an invitation and run the printed command on the new server:\n  \
         onward --server unix:{data_dir}/onward.sock cluster invite\n\n\
         Check the site's health and next steps, and review the site settings:\n  \
         onward status\n  onward settings\n"
    )
}
