//! The bucket of a connection, and its reads and writes of the state.

use crate::{Server, errors};
use onward_node::Proposal;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::buckets::{self, Object, Refusal};
use onward_statemachine::{Actor, Command, Outcome, Revision, Stop, View};
use s3s::{S3Result, s3_error};
use std::sync::Arc;

const PROPOSE_DEADLINE_MS: u64 = 10_000;

#[derive(Clone)]
pub(crate) struct Bucket {
    pub(crate) server: Arc<Server>,
    pub(crate) name: Name,
}

impl Bucket {
    /// Reads the local state, which is current as of the beginning of the request.
    pub(crate) fn look<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Stop<Refusal>>) -> S3Result<T> {
        self.server.context.reader.read(|view| match read(view) {
            Ok(value) => Ok(Ok(value)),
            Err(Stop::Refuse(refusal)) => Ok(Err(errors::refused(&refusal))),
            Err(Stop::Fault(fault)) => Err(fault),
        })
    }

    /// As [`Bucket::look`], for a result that the client gets. A bucket that is partly restored has a state that never existed.
    pub(crate) async fn read<T>(
        &self,
        read: impl FnOnce(&dyn View) -> Result<T, Stop<Refusal>>,
    ) -> S3Result<T> {
        let result = self.look(|view| {
            if buckets::usage(view, &self.name)?.restored_through.is_some() {
                let bucket = self.name.clone();
                return Err(Stop::Refuse(Refusal::Restoring { bucket }));
            }
            read(view)
        });
        let reader = &self.server.context.reader;
        let confirmed = reader.confirm_state(reader.stamp().applied).await;
        confirmed.map_err(errors::unavailable)?;
        result
    }

    pub(crate) async fn object(&self, key: &str) -> S3Result<Object> {
        let found = self
            .read(|view| Ok(buckets::object(view, &self.name, key)?))
            .await?;
        found.ok_or_else(|| s3_error!(NoSuchKey))
    }

    pub(crate) async fn propose(&self, command: buckets::Command) -> S3Result<Revision> {
        let proposal = Proposal::new(
            Actor::new(&format!("bucket:{}", self.name)),
            Command::Buckets(command),
        );
        let outcome = self
            .server
            .context
            .proposer
            .propose(proposal, PROPOSE_DEADLINE_MS)
            .await;
        match outcome.map_err(|error| errors::not_proposed(&error))? {
            Outcome::Accepted { revision, .. } => Ok(revision),
            Outcome::Refused {
                refusal: onward_statemachine::Refusal::Buckets(refusal),
                ..
            } => Err(errors::refused(&refusal)),
            Outcome::Refused { refusal, .. } => Err(errors::unavailable(refusal)),
        }
    }
}
