//! Whether a server may found a cluster: only on request.
//!
//! An empty data directory proves nothing: its disk may be new, or not mounted. A server that founded a cluster there
//! would serve a second one of the same name beside the real one, open to everybody.

use crate::config::{self, Config, Flags, template};
use crate::ports::PORTS;
use anyhow::bail;
use onward_access::{FirstKey, Keys};
use onward_node::NodeContext;
use onward_statemachine::system;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// Refuses a start that would found a cluster which nobody asked for.
///
/// Founding is requested by `--bootstrap`, by a list of several `members` (who find out together whether they are new), by
/// the keys that `onward init` made for it, and on a server that only its own machine reaches.
pub fn permit(flags: &Flags, config: &Config) -> anyhow::Result<()> {
    let dir = &config.data_dir;
    if config.members.len() > 1 || onward_raft::node_of(dir)?.is_some() {
        return Ok(());
    }
    if Keys::exist(dir) {
        // `onward dev` generates keys that only encrypt secrets.
        let is_development = is_alone(config) && !Keys::are_required(dir)?;
        if config.join.is_some() || is_development || FirstKey::load(dir)?.is_some() {
            return Ok(());
        }
        bail!(
            "{} contains the keys of an existing cluster, but this server has not joined that cluster yet. \
             Start it with `--join HOST:PORT` (the peer address of any member), and add `--replaces ID` if \
             it was a member before",
            dir.display()
        );
    }
    let is_asked_for = flags.found || flags.join.is_some();
    let written_by_init = match &flags.config {
        Some(path) if !is_asked_for => template::is_of_init(&config::text_of(path)?),
        _ => false,
    };
    let dir = dir.display();
    let why = match written_by_init {
        true => format!("the configuration is for a secured cluster, but {dir} contains no cluster keys"),
        false if is_asked_for || config.join.is_some() || !config.members.is_empty() || is_alone(config) => {
            return Ok(());
        }
        false => format!("{dir} is empty, and this server is not configured to create or join a cluster"),
    };
    bail!(
        "{why}. Refusing to start, to avoid creating a second cluster by accident. If the data disk is not \
         mounted, mount it. If the data is lost, run `onward cluster invite --replaces ID` against the \
         existing cluster, then run the printed command on this server. To create a new cluster, run \
         `onward init`, or `onward serve --bootstrap` for a cluster without access control"
    )
}

/// Whether only this machine can reach the server.
fn is_alone(config: &Config) -> bool {
    let mut listens = config.clone();
    let advertised = [&config.peer.advertise, &config.http.advertise];
    PORTS
        .iter()
        .all(|port| (port.setting)(&mut listens).ip().is_loopback())
        && config.address.is_none_or(|address| address.is_loopback())
        && advertised
            .into_iter()
            .flatten()
            .all(|address| is_loopback(address))
}

/// Whether `host:port`, or a URL of it, is on this machine alone.
pub fn is_loopback(address: &str) -> bool {
    let authority = address.split_once("://").map_or(address, |(_, rest)| rest);
    let authority = authority.split('/').next().unwrap_or_default();
    let host = match authority.parse::<SocketAddr>() {
        Ok(address) => return address.ip().is_loopback(),
        Err(_) => authority.rsplit_once(':').map_or(authority, |(host, _)| host),
    };
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Holds the servers of a node that is a cluster by itself back until it has raised its feature level, so that no request is
/// decided by the rules of an earlier one. Several members raise it once each has said which release it runs.
///
/// `founds_alone` covers the first start, when the node may not have applied its own membership yet.
pub async fn reach_newest_level(context: &NodeContext, founds_alone: bool) {
    /// A node that cannot write has to serve all the same, to say why.
    const DEADLINE: Duration = Duration::from_secs(5);
    let status = context.cluster.status();
    let is_alone = match &status.members[..] {
        [] => founds_alone,
        [only] => only.id == status.node,
        _ => false,
    };
    if !is_alone {
        return;
    }
    let raised = async {
        let mut applied = status.applied;
        while context.reader.read(system::gate).feature_level < status.feature_level_max {
            applied = context.reader.changed(applied).await;
        }
    };
    let _ = tokio::time::timeout(DEADLINE, raised).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::{Path, PathBuf};

    /// The refusal of a start with this configuration, with `DIR` for its data directory; `None` if the start is
    /// permitted.
    fn told(dir: &Path, text: &str, found: bool) -> Option<String> {
        let file = dir.join("onward.toml");
        let data_dir = dir.join("data");
        std::fs::write(&file, format!("data_dir = {data_dir:?}\n{text}")).expect("writable");
        ask(file, found)
    }

    fn ask(file: PathBuf, found: bool) -> Option<String> {
        let mut flags = Flags::file(file);
        flags.found = found;
        let config = Config::load(&flags).expect("it is right");
        permit(&flags, &config).err().map(|error| error.to_string())
    }

    #[test]
    fn an_empty_directory_begins_no_cluster_that_others_reach() {
        let dir = tempfile::tempdir().expect("temp dir");
        let dir = dir.path();
        assert_eq!(told(dir, "", false), None, "only this machine reaches it");
        for reached in [
            "[http]\nlisten = '10.0.0.1:7400'",
            "[dhcp]\nlisten = '0.0.0.0:67'",
            "[http]\nadvertise = 'https://onward.example'",
            "[peer]\nadvertise = '10.0.0.1:7401'",
        ] {
            let told = |found| told(dir, reached, found);
            let refusal = told(false).expect(reached);
            assert!(
                refusal.contains("is empty") && refusal.contains("--bootstrap"),
                "{refusal}"
            );
            assert_eq!(told(true), None, "{reached}");
        }
        let advertised = "[http]\nadvertise = 'http://localhost:7400'\n[peer]\nadvertise = '[::1]:7401'";
        assert_eq!(told(dir, advertised, false), None);
        let member = |id| {
            format!("[[members]]\nid = {id}\npeer = '10.0.0.{id}:7401'\nhttp = 'http://10.0.0.{id}:7400'\n")
        };
        let members = format!("[peer]\nlisten = '10.0.0.1:7401'\n{}{}", member(1), member(2));
        assert_eq!(told(dir, &members, false), None);
    }

    #[test]
    fn keys_found_one_cluster() {
        let dir = tempfile::tempdir().expect("temp dir");
        let (dir, data_dir) = (dir.path(), dir.path().join("data"));
        let keys = Keys::create(&data_dir).expect("is new");
        let reached = "[http]\nlisten = '10.0.0.1:7400'";
        for found in [false, true] {
            let refusal = told(dir, reached, found).expect("they are of another cluster");
            assert!(refusal.contains("--join HOST:PORT"), "{refusal}");
        }
        keys.vault().first_key().0.save(&data_dir).expect("writable");
        assert_eq!(told(dir, reached, false), None);
        FirstKey::delete(&data_dir).expect("it is there");
        assert!(told(dir, reached, false).is_some());
    }

    #[test]
    fn the_file_of_a_cluster_with_keys_founds_none_without_them() {
        let dir = tempfile::tempdir().expect("temp dir");
        let file = dir.path().join("onward.toml");
        let mut settings = crate::init::listen_on(IpAddr::from([127, 0, 0, 1])).expect("an address");
        settings.push(("cluster", "north".to_owned()));
        settings.push(("data_dir", dir.path().join("data").display().to_string()));
        template::write(&file, &settings).expect("it is new");
        let refusal = ask(file.clone(), false).expect("it has no keys");
        assert!(refusal.contains("is for a secured cluster"), "{refusal}");
        assert_eq!(ask(file.clone(), true), None);
        template::write(&file, &settings).expect("it is unchanged");
        std::fs::write(&file, template::PACKAGED.replace("/var/lib/onward", "elsewhere")).expect("writable");
        assert_eq!(ask(file, false), None, "as a package installed it, on loopback");
    }
}
