//! Records access to data before it is granted. A record that the log cannot take now waits on this server's disk.

use crate::server::problem::{NOT_READY, Problem, refused};
use onward_node::{Proposal, Proposer};
use onward_statemachine::access::{self, DataAccess};
use onward_statemachine::{Actor, Command, Outcome};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// The directory of the waiting records, in the server's data directory. Each is a file.
const DIRECTORY: &str = "audit";
const DEADLINE_MS: u64 = 3000;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Writes the event `data_accessed` for one server.
pub struct Auditor {
    /// Unlike that of clients, it also works on a standby server.
    proposer: Arc<dyn Proposer>,
    directory: PathBuf,
    deferred: Notify,
}

fn proposal(actor: Actor, access: DataAccess) -> Proposal {
    Proposal::new(actor, Command::Access(access::Command::NoteAccess(access)))
}

impl Auditor {
    pub fn new(proposer: Arc<dyn Proposer>, data_dir: &Path) -> Self {
        Auditor {
            proposer,
            directory: data_dir.join(DIRECTORY),
            deferred: Notify::new(),
        }
    }

    pub(crate) async fn record(&self, actor: Actor, mut access: DataAccess) -> Result<(), Problem> {
        match self
            .proposer
            .propose(proposal(actor.clone(), access.clone()), DEADLINE_MS)
            .await
        {
            Ok(Outcome::Accepted { .. }) => return Ok(()),
            Ok(Outcome::Refused { revision, refusal }) => return Err(refused(revision, &refusal)),
            Err(error) => tracing::info!(%error, %actor, ?access, "deferring the record of access to data"),
        }
        access.granted_at = Some(self.proposer.now());
        let (directory, record) = (self.directory.clone(), (actor.clone(), access));
        let written = super::app::blocking(move || write(&directory, &record)).await;
        self.deferred.notify_one();
        match written {
            Err(error) if actor.token().is_some() => Err(NOT_READY.because(format!(
                "cannot record this access in the audit log: {error}; use another server, or this server's Unix socket"
            ))),
            // The socket is the last way to rescue the data of a failing server.
            _ => Ok(()),
        }
    }

    /// Proposes the waiting records, including those from before a restart.
    pub async fn run(self: Arc<Self>) {
        loop {
            if self.flush().await {
                self.deferred.notified().await;
            } else {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// Returns whether none is left.
    async fn flush(&self) -> bool {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let mut files = Vec::from_iter(entries.map(|entry| entry.path()));
        files.sort();
        for file in files {
            // A record that is incomplete has granted nothing yet.
            let json = fs::read(&file).unwrap_or_default();
            let Ok((actor, access)) = serde_json::from_slice::<(Actor, DataAccess)>(&json) else {
                continue;
            };
            // The log would refuse the token itself, if it has been revoked since.
            let actor = Actor::new(&format!("node:audit ({actor})"));
            let outcome = self.proposer.propose(proposal(actor, access), DEADLINE_MS).await;
            if !matches!(outcome, Ok(Outcome::Accepted { .. })) {
                return false;
            }
            if let Err(error) = fs::remove_file(&file) {
                tracing::warn!(%error, file = %file.display(), "cannot delete an audit record that is in the log");
            }
        }
        true
    }
}

fn write(directory: &Path, record: &(Actor, DataAccess)) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    let name = format!(
        "{:016}-{}",
        record.1.granted_at.unwrap_or_default().0,
        &onward_access::hash_digits(&onward_access::new_secret())[..8]
    );
    let mut file = fs::File::create_new(directory.join(name))?;
    file.write_all(&serde_json::to_vec(record)?)?;
    file.sync_all()?;
    fs::File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::testing::SingleNode;
    use onward_node::{BoxFuture, ProposeError, Reader};
    use onward_statemachine::{Event, Millis, journal, system};

    struct WithoutQuorum;

    impl Proposer for WithoutQuorum {
        fn propose(&self, _: Proposal, _: u64) -> BoxFuture<'_, Result<Outcome, ProposeError>> {
            Box::pin(async { Err(ProposeError::NoLeader) })
        }
        fn now(&self) -> Millis {
            Millis(7)
        }
    }

    fn backup(granted_at: Option<Millis>) -> DataAccess {
        DataAccess {
            action: access::Action::ClusterBackup,
            object: String::new(),
            granted_at,
        }
    }

    #[tokio::test]
    async fn a_record_from_without_a_quorum_survives_a_restart_and_its_token() {
        let data_dir = tempfile::tempdir().unwrap();
        let cut_off = Auditor::new(Arc::new(WithoutQuorum), data_dir.path());
        assert!(
            cut_off
                .record(Actor::new("token:revoked"), backup(None))
                .await
                .is_ok()
        );
        assert!(!cut_off.flush().await);

        let node = SingleNode::newest();
        assert!(Auditor::new(node.clone(), data_dir.path()).flush().await);
        let reader: &dyn Reader = node.as_ref();
        let record = reader
            .read(|view| journal::at(view, system::clock(view)?.revision))
            .unwrap();
        assert_eq!(record.actor.as_str(), "node:audit (token:revoked)");
        assert_eq!(
            record.events,
            [Event::Access(access::Event::DataAccessed(backup(Some(Millis(
                7
            )))))]
        );
        assert!(cut_off.flush().await, "no record is left");
    }

    #[tokio::test]
    async fn only_the_socket_gets_access_that_cannot_be_recorded() {
        let not_a_directory = tempfile::NamedTempFile::new().unwrap();
        let auditor = Auditor::new(Arc::new(WithoutQuorum), not_a_directory.path());
        assert!(
            auditor
                .record(Actor::new("token:ann"), backup(None))
                .await
                .is_err()
        );
        assert!(auditor.record(Actor::new("local:0"), backup(None)).await.is_ok());
    }
}
