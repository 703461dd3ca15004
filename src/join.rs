//! `onward join`: one more server of a cluster, by the invitation that `onward cluster invite` prints.

use crate::config::{self, Config, template};
use crate::init::{self, ServerPaths};
use crate::ports::PORTS;
use crate::private;
use anyhow::{Context, bail, ensure};
use clap::Args;
use onward_access::Keys;
use onward_api::client::{self, Client, Trust, Url};
use onward_api::wire::access::{Join as Invitation, Joined};
use onward_cli::Global;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;
use uuid::Uuid;

/// Arguments of `onward join`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The API URL of any member of the cluster
    #[arg(value_name = "URL")]
    member: Url,
    /// The SHA-256 fingerprint of the cluster CA; the invitation secret is sent only if it matches
    ///
    /// `onward cluster invite` prints this option under its older name, `--authority`.
    #[arg(long = "ca-fingerprint", alias = "authority", value_name = "SHA256")]
    authority: String,
    /// The ID of the member that this server replaces, for example after a disk failure or a hardware change; that
    /// member is removed
    #[arg(long, value_name = "ID")]
    replaces: Option<u64>,
    /// Join as an observer, which never votes and belongs to the standby site
    #[arg(long, conflicts_with = "replaces")]
    observer: bool,
    /// The IP address to listen on; clients and other servers must be able to reach it. Defaults to the local address
    /// used to connect to URL
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    #[command(flatten)]
    pub place: ServerPaths,
}

/// The result of `onward join`, as machine-readable output.
#[derive(Debug, Serialize)]
struct JoinOutput {
    cluster: String,
    config: PathBuf,
    data_dir: PathBuf,
    /// The member through which the server joins.
    join: String,
    /// The changes made to an existing configuration.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changed: Vec<String>,
}

/// The file with the id under which a server uses its invitation: the same server may ask again until it has started.
const ID_FILE: &str = "invited";
/// How long a server that has joined before waits for the id of the inviting cluster.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);
/// The file of an [`Admission`].
const ADMISSION_FILE: &str = "keys/admission.json";

/// How an admitted server reaches its cluster, from when it has the keys until it has started.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Admission {
    cluster: String,
    /// The peer address of a member.
    pub join: String,
    /// The member that the server replaces.
    pub replaces: Option<u64>,
    #[serde(default)]
    pub observer: bool,
}

impl Admission {
    /// The admission of a server that has not started in `data_dir` yet.
    pub fn of_newcomer(data_dir: &Path) -> anyhow::Result<Option<Admission>> {
        let path = data_dir.join(ADMISSION_FILE);
        if !path.exists() || onward_raft::node_of(data_dir)?.is_some() {
            return Ok(None);
        }
        let text = std::fs::read(&path);
        let admission = text.and_then(|text| Ok(serde_json::from_slice(&text)?));
        admission
            .map(Some)
            .with_context(|| format!("cannot use {}", path.display()))
    }

    fn save(&self, data_dir: &Path) -> anyhow::Result<()> {
        let path = data_dir.join(ADMISSION_FILE);
        let unfinished = path.with_extension("new");
        std::fs::write(&unfinished, serde_json::to_vec(self)?)
            .and_then(|()| std::fs::rename(&unfinished, &path))
            .with_context(|| format!("cannot write {}", path.display()))
    }

    /// Deletes the admission: the server in `data_dir` has started, and its directory records the cluster.
    pub fn is_used(data_dir: &Path) {
        for file in [ADMISSION_FILE, ID_FILE] {
            match std::fs::remove_file(data_dir.join(file)) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    tracing::warn!(%error, file, "cannot remove the used invitation from the data directory");
                }
                _ => {}
            }
        }
    }
}

/// Sets up the server, and runs it if asked to. A server that was set up before is left as it is.
pub async fn run(global: &Global, mut arguments: Arguments) -> anyhow::Result<()> {
    let place = &mut arguments.place;
    let existing = template::existing(&place.config)?;
    if let Some(config) = &existing
        && place.data_dir == Path::new(init::DATA_DIR)
    {
        place.data_dir.clone_from(&config.data_dir);
    }
    let data_dir = std::path::absolute(&place.data_dir)?;
    let Some(cluster) = onward_raft::cluster_of(&data_dir)? else {
        let made = join(global, &arguments, existing, data_dir).await?;
        onward_cli::show(global, &made, |made| text(made, arguments.place.serve))?;
        return arguments.place.run().await;
    };
    // A restored cluster has the name and the CA of the original, so only the id tells them apart.
    let invited = invited_cluster(&arguments).await;
    if let Some(invited) = invited.filter(|invited| *invited != cluster) {
        bail!(
            "cannot join cluster {invited}: {} contains the data of another cluster ({cluster}). Stop the \
             server, move that directory elsewhere, and run this command again",
            data_dir.display()
        );
    }
    if !Keys::are_required(&data_dir)? {
        return take_keys(global, &arguments, &data_dir).await;
    }
    let output = json!({ "data_dir": data_dir, "cluster_id": cluster, "confirmed": invited.is_some() });
    onward_cli::show(global, &output, |_| {
        let mut text = format!("This server has already joined cluster {cluster}. Nothing was changed.\n");
        text += &format!(
            "If you are replacing it, stop it and move {} elsewhere first.\n",
            data_dir.display()
        );
        if invited.is_none() {
            text += &format!(
                "Onward could not confirm that the server at {} belongs to the same cluster.\n",
                arguments.member
            );
        }
        text
    })?;
    arguments.place.run().await
}

/// The id of the cluster that the invitation names. `None` if its member does not report one: a server that runs this command at
/// every start must also start while that member is down.
async fn invited_cluster(arguments: &Arguments) -> Option<Uuid> {
    let request = async {
        let ca = client::authority(&arguments.member, &arguments.authority).await?;
        let client = Client::trusting(vec![arguments.member.clone()], Trust::Authority(ca))?;
        client.cluster_id().await
    };
    tokio::time::timeout(CONFIRM_TIMEOUT, request).await.ok()?.ok()?
}

/// Gives the keys to a server that belongs to the cluster already, while it is moved to access.
async fn take_keys(global: &Global, arguments: &Arguments, data_dir: &Path) -> anyhow::Result<()> {
    if !Keys::exist(data_dir) {
        fetch_keys(global, arguments, data_dir).await?;
        std::fs::remove_file(data_dir.join(ID_FILE))?;
        init::hand_over(data_dir)?;
    }
    let made = json!({ "data_dir": data_dir });
    Ok(onward_cli::show(global, &made, |_| {
        "Installed the cluster's keys. Restart this server to use them.\n".to_owned()
    })?)
}

/// Fetches the cluster's keys into the data directory, with the secret on standard input.
async fn fetch_keys(global: &Global, arguments: &Arguments, data_dir: &Path) -> anyhow::Result<Joined> {
    let Arguments {
        member, authority, ..
    } = arguments;
    let trust = Trust::Authority(client::authority(member, authority).await?);
    let invitation = Invitation {
        secret: onward_cli::secret(global, "invitation secret")?,
        id: id(data_dir)?,
    };
    let client = global.patient(Client::trusting(vec![member.clone()], trust)?);
    let joined = client.cluster_join(&invitation).await?.value;
    let keys = Keys::from_text(&joined.keys)?;
    match Keys::load(data_dir)? {
        None => keys.save(data_dir)?,
        Some(found) if found.fingerprint() == keys.fingerprint() => {}
        Some(_) => bail!("{} contains the keys of another cluster", data_dir.display()),
    }
    Ok(joined)
}

/// Sets up a server that is not a member yet. Steps that an earlier attempt completed are not repeated.
async fn join(
    global: &Global,
    arguments: &Arguments,
    existing: Option<Config>,
    data_dir: PathBuf,
) -> anyhow::Result<JoinOutput> {
    let place = &arguments.place;
    if let Some(config) = &existing {
        ensure!(
            std::path::absolute(&config.data_dir)? == data_dir,
            "{} specifies a different data directory ({}); choose another configuration file with --config",
            place.config.display(),
            config.data_dir.display()
        );
    }
    let address = match arguments.address {
        Some(address) => address,
        None => own_address(&arguments.member)
            .context("cannot detect this host's IP address (specify it with --address)")?,
    };
    let before = match (Admission::of_newcomer(&data_dir)?, &existing) {
        // An earlier release wrote the member into the configuration, and nowhere else.
        (None, Some(config)) if Keys::are_required(&data_dir)? => config.join.clone().map(|join| Admission {
            cluster: config.cluster.clone(),
            join,
            replaces: config.replaces,
            observer: config.observer,
        }),
        (before, _) => before,
    };
    let mut admission = match before {
        Some(admission) => admission,
        None => {
            let joined = fetch_keys(global, arguments, &data_dir).await?;
            Admission {
                cluster: joined.cluster,
                join: joined.peer_address,
                replaces: None,
                observer: false,
            }
        }
    };
    admission.replaces = arguments.replaces.or(admission.replaces);
    admission.observer |= arguments.observer;
    admission.save(&data_dir)?;
    let changed = match existing {
        Some(config) => take_over(&place.config, &config, &admission, address)?,
        None => {
            let mut settings = init::listen_on(address)?;
            settings.push(("cluster", admission.cluster.clone()));
            settings.push(("join", admission.join.clone()));
            init::write(place, &data_dir, settings)?;
            Vec::new()
        }
    };
    init::require_access(&data_dir)?;
    Ok(JoinOutput {
        cluster: admission.cluster,
        config: place.config.clone(),
        data_dir,
        join: admission.join,
        changed,
    })
}

/// Adopts an existing configuration, and returns the changes made. Addresses that this machine lacks are those of the
/// machine that it replaces.
fn take_over(
    path: &Path,
    config: &Config,
    admission: &Admission,
    address: IpAddr,
) -> anyhow::Result<Vec<String>> {
    let file = path.display();
    ensure!(
        config.cluster == admission.cluster,
        "{file} is for cluster `{}`, but the invitation is for cluster `{}`; correct `cluster` in the file \
         or choose another file with --config, then run this command again",
        config.cluster,
        admission.cluster
    );
    let (mut text, mut changed) = (config::text_of(path)?, Vec::new());
    for there in foreign_addresses(config) {
        text = template::with_address(&text, there, address);
        changed.push(format!("replaced {there} with {address}"));
    }
    if !changed.is_empty() {
        let unfinished = path.with_extension("new");
        private::write_configuration(&unfinished, &text)
            .and_then(|()| std::fs::rename(&unfinished, path))
            .with_context(|| format!("cannot write {file}"))?;
    }
    let here = config::Config::load(&config::Flags::file(path.to_owned()))?.peer_advertise();
    ensure!(
        address.is_loopback() || !here.starts_with("127."),
        "{file}: other servers cannot reach this server at {here}; set peer.listen and http.listen to \
         {address}, then run this command again"
    );
    Ok(changed)
}

/// The addresses that a configuration listens on, but that this machine does not have.
pub fn foreign_addresses(config: &Config) -> BTreeSet<IpAddr> {
    let mut listens = config.clone();
    PORTS
        .iter()
        .map(|port| (port.setting)(&mut listens).ip())
        .chain(config.address)
        .filter(|address| !is_own(*address))
        .collect()
}

/// Whether an address belongs to this machine, or is the wildcard address.
pub fn is_own(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}

/// The id of the server in `data_dir`, until it has started.
fn id(data_dir: &Path) -> anyhow::Result<Uuid> {
    let path = data_dir.join(ID_FILE);
    let named = || format!("cannot use {}", path.display());
    match std::fs::read_to_string(&path) {
        Ok(text) if !text.is_empty() => text.trim().parse().with_context(named),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error).with_context(named),
        // A full disk or a crash may have left the file empty, before the ID was used.
        _ => {
            let id = Uuid::new_v4();
            std::fs::create_dir_all(data_dir)
                .and_then(|()| std::fs::write(&path, id.to_string()))
                .with_context(named)?;
            Ok(id)
        }
    }
}

/// The address from which this machine reaches a server. Nothing is sent for it.
fn own_address(server: &Url) -> anyhow::Result<IpAddr> {
    let there = server.socket_addrs(|| None)?;
    let there = there
        .first()
        .context("the server's hostname does not resolve to an IP address")?;
    let any: IpAddr = match there {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(there)?;
    Ok(socket.local_addr()?.ip())
}

fn text(made: &JoinOutput, serves: bool) -> String {
    let config = made.config.display();
    let start = match serves {
        true => "Starting the server.".to_owned(),
        false => crate::init::how_to_start(&config.to_string()),
    };
    let changed: String = made
        .changed
        .iter()
        .map(|changed| format!("Updated the configuration: {changed}.\n"))
        .collect();
    format!(
        "This server is set up to join cluster `{}`. Its configuration is in \
         {config}.\n{changed}\n{start}\n",
        made.cluster
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_that_could_not_be_written_is_replaced_and_then_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join(ID_FILE), "").expect("writable");
        let first = id(dir.path()).expect("a new ID");
        assert_eq!(id(dir.path()).expect("the stored ID"), first);
    }
}
