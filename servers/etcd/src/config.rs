use serde::{Deserialize, Serialize};
use std::net::{Ipv4Addr, SocketAddr};

const RETENTION_S_MIN: u64 = 5;

/// The settings of the etcd API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The address and port to listen on.
    pub listen: Option<SocketAddr>,
    /// How long earlier versions of keys are retained, in seconds; 0 leaves compaction to clients.
    pub retention_s: u64,
}

impl Config {
    pub fn is_default(&self) -> bool {
        *self == Config::default()
    }

    /// # Errors
    /// If clients could not finish a paginated read within the retention.
    pub fn check(&self) -> Result<(), String> {
        if (1..RETENTION_S_MIN).contains(&self.retention_s) {
            return Err(format!(
                "etcd.retention_s: must be at least {RETENTION_S_MIN}, or 0 to leave compaction to clients"
            ));
        }
        Ok(())
    }

    /// The address to listen on, which this sets to a default if there is none.
    pub fn listen_mut(&mut self) -> &mut SocketAddr {
        self.listen.get_or_insert((Ipv4Addr::LOCALHOST, 7479).into())
    }
}

impl Default for Config {
    fn default() -> Self {
        Config {
            listen: None,
            retention_s: 3600,
        }
    }
}
