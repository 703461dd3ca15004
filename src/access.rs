//! Keeps this node's access mode in step with the log: whether every request needs a token.
//!
//! A cluster that `onward init` made requires it from its first moment, before it has a log; its leader then writes that
//! down. Any other cluster requires it once an operator said so.

use onward_access::{FirstKey, Keys, Required};
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::access::{Command, is_required};
use onward_statemachine::{Command as AnyCommand, secrets};
use std::path::PathBuf;
use std::time::Duration;

/// The time between two passes once nothing is left to do: access is never turned off.
const SETTLED: Duration = Duration::from_secs(24 * 3600);

/// Follows the log until both the log and this node require access.
pub struct Enforcement {
    pub required: Required,
    pub data_dir: PathBuf,
}

impl Applier for Enforcement {
    const NAME: &'static str = "access";
    const ACTOR: &'static str = "node:access";
    const SCOPE: Scope = Scope::EveryNode;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        if !pass.read(|view| is_required(view)) {
            if !self.required.get() {
                return Ok(Next::new("access control is disabled"));
            }
            if pass.leads() {
                pass.propose(AnyCommand::Access(Command::Require)).await?;
            }
            return Ok(Next::new(
                "access control is enabled on this server; waiting for it to be enabled for the whole \
                 cluster",
            ));
        }
        if !self.required.get() {
            // From its next start on, this node requires access before it has read the log.
            if Keys::exist(&self.data_dir)
                && let Err(error) = Keys::require(&self.data_dir)
            {
                pass.failed(format_args!(
                    "cannot record on disk that access control is enabled: {error}"
                ));
            }
            self.required.set(true);
        }
        if pass.read(|view| secrets::sealing_key(view)).is_some() {
            FirstKey::delete(&self.data_dir)?;
            return Ok(Next::new("access control is enabled").after(SETTLED));
        }
        // The key that `onward init` made, if this server has it.
        if let Some(key) = FirstKey::load(&self.data_dir)? {
            pass.propose(AnyCommand::Secrets(key.command())).await?;
        }
        Ok(Next::new(
            "access control is enabled; the cluster has no sealing key to encrypt secrets yet",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::testing::SingleNode;

    #[tokio::test]
    async fn the_founder_tells_the_log_and_the_others_learn_from_it() {
        let (node, dir) = (SingleNode::newest(), tempfile::tempdir().expect("a directory"));
        let [mut founder, mut other] = ["founder", "other"].map(|name| Enforcement {
            required: Required::default(),
            data_dir: dir.path().join(name),
        });
        node.run_once(&mut other).await.expect("a pass");
        assert!(!other.required.get());

        let keys = Keys::create(&founder.data_dir).expect("the directory is new");
        keys.vault()
            .first_key()
            .0
            .save(&founder.data_dir)
            .expect("writable");
        founder.required.set(true);
        for _ in 0..3 {
            node.run_once(&mut founder).await.expect("a pass");
        }
        assert!(node.read(|view| secrets::sealing_key(view)).is_some());
        assert!(FirstKey::load(&founder.data_dir).expect("readable").is_none());
        node.run_once(&mut other).await.expect("a pass");
        assert!(other.required.get());
    }
}
