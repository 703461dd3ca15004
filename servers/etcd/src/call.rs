//! One request's access to the state and the log, on behalf of its client.

use crate::errors::{Error, PERMISSION_DENIED, Result};
use crate::protocol::{Code, ResponseHeader};
use crate::server::Server;
use onward_access::{AuthorizedView, Caller, Session};
use onward_node::{Freshness, Proposal};
use onward_statemachine::access::{Kind, Objects, Verb};
use onward_statemachine::services::kv::{self, versions};
use onward_statemachine::{Actor, Command, Fault, Outcome, Reply, Revision};
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

/// How long a write waits for its outcome, as in etcd.
const DEADLINE_MS: u64 = 7000;

#[derive(Clone)]
pub(crate) struct Call {
    pub(crate) server: Arc<Server>,
    pub(crate) session: Session,
    actor: Actor,
    /// Whether the client prefers an error to waiting on a server without a leader.
    pub(crate) requires_leader: bool,
}

impl Call {
    pub(crate) fn new(server: &Arc<Server>, caller: Caller, actor: Actor, requires_leader: bool) -> Self {
        Call {
            session: server.session.of(caller, None),
            server: Arc::clone(server),
            actor,
            requires_leader,
        }
    }

    pub(crate) fn of_server(server: &Arc<Server>) -> Self {
        Call::new(server, Caller::Trusted, Actor::new("node:etcd"), false)
    }

    pub(crate) fn token(&self) -> Option<&str> {
        match self.session.caller() {
            Caller::Token(token) => Some(token),
            Caller::Trusted | Caller::Anybody => None,
        }
    }

    /// Fails unless the client has this permission now. A stream may be older than the cluster's access control.
    pub(crate) fn require(&self, verb: Verb, kind: Kind, objects: Objects<'_>) -> Result<()> {
        if !self.server.required.get()
            || self
                .session
                .look(|view| Ok(view.grants().allow(verb, kind, objects)))?
        {
            return Ok(());
        }
        Err(PERMISSION_DENIED.into())
    }

    /// A header with the revision that this server has reached.
    pub(crate) fn header(&self) -> Option<ResponseHeader> {
        self.server
            .header(self.server.context.reader.read(versions::timeline).revision())
    }

    /// Makes the store record versions. Sites that never use this API do not pay for them.
    pub(crate) async fn start_recording(&self) -> Result<()> {
        if self.server.is_recording.load(Relaxed) {
            return Ok(());
        }
        if self
            .server
            .context
            .reader
            .read(versions::timeline)
            .started
            .is_none()
        {
            let own = Call::of_server(&self.server);
            let (revision, _) = Box::pin(own.submit(Command::Kv(kv::Command::RecordVersions))).await?;
            self.server
                .context
                .reader
                .barrier(Freshness::AtLeast(revision))
                .await?;
        }
        self.server.is_recording.store(true, Relaxed);
        Ok(())
    }

    async fn submit(&self, command: Command) -> Result<(Revision, Reply)> {
        let proposal = Proposal::new(self.actor.clone(), command);
        match self.session.propose(proposal, DEADLINE_MS).await? {
            Outcome::Accepted { revision, reply } => Ok((revision, reply)),
            Outcome::Refused { refusal, .. } => Err(refusal.into()),
        }
    }

    pub(crate) async fn propose(&self, command: Command) -> Result<Reply> {
        self.start_recording().await?;
        let (revision, reply) = self.submit(command).await?;
        self.server.acknowledged.fetch_max(revision.0, SeqCst);
        Ok(reply)
    }

    /// Proposes a command, and returns a header with a revision that includes its effect.
    pub(crate) async fn execute(&self, command: Command) -> Result<Option<ResponseHeader>> {
        self.propose(command).await?;
        self.catch_up().await;
        Ok(self.header())
    }

    /// Waits until this server has applied the writes that it has responded to, as an etcd member always has. A server that
    /// is cut off continues with what it has.
    pub(crate) async fn catch_up(&self) {
        let acknowledged = Revision(self.server.acknowledged.load(SeqCst));
        let reader = &self.server.context.reader;
        if reader.stamp().applied < acknowledged
            && reader.barrier(Freshness::AtLeast(acknowledged)).await.is_err()
        {
            let _ = self
                .server
                .acknowledged
                .compare_exchange(acknowledged.0, 0, SeqCst, SeqCst);
        }
    }

    /// Reads linearizably, or from this server's state alone if `is_local`.
    pub(crate) async fn read<T>(
        &self,
        is_local: bool,
        read: impl FnOnce(&AuthorizedView<'_>) -> std::result::Result<T, Fault> + Send,
    ) -> Result<T> {
        self.start_recording().await?;
        if is_local {
            self.catch_up().await;
            return Ok(self.session.look(read)?);
        }
        Ok(self
            .session
            .read(Freshness::Linearizable, None, read)
            .await?
            .value)
    }

    /// As [`Call::read`], on a thread that no connection depends on.
    pub(crate) async fn read_blocking<T: Send + 'static>(
        &self,
        is_local: bool,
        read: impl FnOnce(&AuthorizedView<'_>) -> std::result::Result<T, Fault> + Send + 'static,
    ) -> Result<T> {
        let call = self.clone();
        let runtime = tokio::runtime::Handle::current();
        let task = tokio::task::spawn_blocking(move || runtime.block_on(call.read(is_local, read)));
        task.await.map_err(|error| Error::new(Code::Internal, error))?
    }
}

pub(crate) fn unexpected_reply() -> Error {
    Error::new(
        Code::Internal,
        "internal error: the reply does not match the command",
    )
}
