//! What a booting machine needs to join as an agent: the executable and a join token.

use crate::http::{GIVE_DEADLINE_MS, Node};
use crate::refusal::{Refusal, text};
use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use onward_node::Proposal;
use onward_statemachine::deployments::agents::{self, Invitation, Roles};
use onward_statemachine::machines::netboot::Kind;
use onward_statemachine::machines::registry::Serial;
use onward_statemachine::{Actor, Command, Outcome};
use tokio_util::io::ReaderStream;

/// Long enough for an installer that fetches its configuration first and starts the agent after a reboot.
const TOKEN_MS: u64 = 4 * 3_600_000;
const CHUNK_BYTES: usize = 64 << 10;

/// Serves the running executable, even if a package upgrade has replaced its file, so that the agent matches this server.
pub(crate) async fn binary() -> Response {
    let open = async {
        let file = tokio::fs::File::open("/proc/self/exe").await?;
        std::io::Result::Ok((file.metadata().await?.len(), file))
    };
    match open.await {
        Ok((length, file)) => {
            let headers = [
                (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
                (header::CONTENT_LENGTH, length.to_string()),
            ];
            (
                headers,
                Body::from_stream(ReaderStream::with_capacity(file, CHUNK_BYTES)),
            )
                .into_response()
        }
        Err(error) => text(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("cannot read the server's executable: {error}\n"),
        ),
    }
}

/// Creates a join token for a machine, which replaces any unused one.
pub(crate) async fn invite(
    node: &Node,
    serial: &Serial,
    kind: Kind,
    roles: Roles,
) -> Result<String, Refusal> {
    let failed = |reason: String| Refusal::Secrets {
        serial: serial.clone(),
        kind,
        reason: format!("cannot create a join token: {reason}"),
    };
    let keys = node
        .keys
        .as_ref()
        .ok_or_else(|| failed("the cluster has no keys".to_owned()))?;
    let secret = onward_access::new_secret();
    let invite = agents::Command::Invite {
        token: onward_access::hash(&secret),
        valid_ms: TOKEN_MS,
        invitation: Invitation {
            roles,
            machine: Some(serial.clone()),
            ..Invitation::default()
        },
    };
    let proposal = Proposal::new(Actor::new("applier:machines"), Command::Agents(invite));
    match node.proposer.propose(proposal, GIVE_DEADLINE_MS).await {
        Ok(Outcome::Accepted { .. }) => Ok(format!("{secret}.{}", keys.member_ca_fingerprint())),
        Ok(Outcome::Refused { refusal, .. }) => Err(failed(refusal.to_string())),
        Err(error) => Err(failed(error.to_string())),
    }
}
