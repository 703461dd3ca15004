//! The flags of `onward serve`.

use super::{Config, Member, data_dir_in};
use clap::Args;
use onward_appliers_deployments as deployments;
use onward_cli::MORE;
use onward_servers_dns as dns;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Flags of `onward serve`. Each stands above the same setting of the file.
#[derive(Debug, Default, Args)]
pub struct Flags {
    /// The TOML configuration file; flags override its settings
    #[arg(long, short, env = "ONWARD_CONFIG", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// The directory for this node's Raft log, state and snapshots
    #[arg(long, env = "ONWARD_DATA_DIR", value_name = "DIR")]
    pub(super) data_dir: Option<PathBuf>,
    /// This node's ID in the list of initial members; IDs are never reused
    #[arg(long, value_name = "ID", help_heading = MORE)]
    pub(super) node_id: Option<u64>,
    /// The cluster name; nodes with a different cluster name are rejected
    #[arg(long, value_name = "NAME")]
    pub(super) cluster: Option<String>,
    /// The listen address for the HTTP API
    #[arg(long, value_name = "ADDR")]
    pub(super) http_listen: Option<SocketAddr>,
    /// The URL that clients and other servers use to reach the HTTP API
    #[arg(long, value_name = "URL", help_heading = MORE)]
    pub(super) http_advertise: Option<String>,
    /// The listen address for connections from other servers
    #[arg(long, value_name = "ADDR")]
    pub(super) peer_listen: Option<SocketAddr>,
    /// The address that other servers use to reach this node
    #[arg(long, value_name = "HOST:PORT", help_heading = MORE)]
    pub(super) peer_advertise: Option<String>,
    #[command(flatten)]
    pub(super) dns: dns::Flags,
    #[command(flatten)]
    pub(super) ingress: deployments::config::Flags,
    /// An initial member, as ID=PEER_HOST:PORT,HTTP_URL. Repeat for each member, and use the same list on every server
    #[arg(long = "member", value_name = "ID=PEER,URL", help_heading = MORE)]
    pub(super) members: Vec<Member>,
    /// Join a running cluster through the peer address of any of its members
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["node_id", "members"])]
    pub join: Option<String>,
    /// The ID of the member that this node replaces; that member is removed. Requires --join or the `join` setting
    #[arg(long, value_name = "ID")]
    pub(super) replaces: Option<u64>,
    /// Join as an observer, which never votes and belongs to the standby site. Requires --join or the `join` setting
    #[arg(long, conflicts_with = "replaces", help_heading = MORE)]
    pub(super) observer: bool,
    /// Create a new single-node cluster if the data directory is empty
    #[arg(long = "bootstrap", alias = "found", conflicts_with = "join", help_heading = MORE)]
    pub found: bool,
    /// Exit when the parent process exits
    #[arg(long, hide = true)]
    pub exit_with_parent: bool,
}

impl Flags {
    /// The settings that the flags give, of those that the site has a say in.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.dns.names().chain(self.ingress.names())
    }

    /// The data directory, even if the file has settings that only a newer release knows.
    pub fn data_dir(&self) -> PathBuf {
        let configured = || {
            self.data_dir
                .clone()
                .or_else(|| data_dir_in(self.config.as_deref()?))
        };
        configured().unwrap_or_else(|| Config::default().data_dir)
    }

    /// Nothing but this configuration file.
    pub fn file(path: PathBuf) -> Flags {
        Flags {
            config: Some(path),
            ..Flags::default()
        }
    }
}
