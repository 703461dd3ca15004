//! Requests to a node's etcd port. They have no idempotency key, so each is sent only once.

pub(super) use onward_servers_etcd_protocol::client::Client as Connection;

use super::{Answer, CONNECT_DEADLINE, Client};
use onward_servers_etcd_protocol::client::Streaming;
use onward_servers_etcd_protocol::methods::Method;
use onward_servers_etcd_protocol::{Code, Message, Status};
use std::net::SocketAddr;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

impl Client {
    /// Sends one request, and waits for one response.
    ///
    /// # Errors
    /// The answer for the history, if the request failed or its outcome is unknown.
    pub async fn etcd<Q: Message, R: Message>(
        &mut self,
        method: &Method<Q, R>,
        request: Q,
        writes: bool,
    ) -> Result<R, Answer> {
        let connection = self.etcd_connection().await?;
        let result = timeout(self.deadline, Box::pin(connection.call(method, request))).await;
        self.etcd_result(result, writes)
    }

    /// Sends one request that changes nothing, and returns the stream of responses.
    ///
    /// # Errors
    /// The answer for the history, if the stream did not open.
    pub async fn etcd_stream<Q: Message, R: Message>(
        &mut self,
        method: &Method<Q, R>,
        request: Q,
    ) -> Result<Streaming<R>, Answer> {
        let connection = self.etcd_connection().await?;
        let requests = futures::stream::iter([request]);
        let result = timeout(self.deadline, Box::pin(connection.stream(method, requests))).await;
        self.etcd_result(result, false)
    }

    /// A failure to connect is definite, because nothing was sent.
    async fn etcd_connection(&mut self) -> Result<Connection, Answer> {
        if let Some((place, connection)) = &self.etcd
            && *place == self.at
            && !connection.is_closed()
        {
            return Ok(connection.clone());
        }
        let address = self.node().etcd;
        let connection = match timeout(CONNECT_DEADLINE, Box::pin(connect(address))).await {
            Ok(Ok(connection)) => connection,
            Ok(Err(error)) => return Err(Answer::none(error.to_string(), false)),
            Err(_) => return Err(Answer::none("connection timed out", false)),
        };
        self.etcd = Some((self.at, connection.clone()));
        Ok(connection)
    }

    /// Discards a connection that may be broken, so that it causes at most one unknown outcome.
    fn etcd_result<T>(
        &mut self,
        result: Result<Result<T, Status>, Elapsed>,
        writes: bool,
    ) -> Result<T, Answer> {
        let answer = match result {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(status)) => failure(&status, writes),
            Err(_) => Answer::none("request timed out", writes),
        };
        if answer.blames_node() {
            self.etcd = None;
        }
        Err(answer)
    }
}

impl Answer {
    /// A definite refusal by a working etcd server. Its gRPC response has the HTTP status 200.
    pub fn etcd_refusal(why: &str) -> Self {
        Answer {
            status: Some(200),
            ..Answer::none(why, false)
        }
    }
}

async fn connect(address: SocketAddr) -> std::io::Result<Connection> {
    let address = address.to_string();
    match crate::access::etcd_credentials() {
        Some((tls, token)) => Connection::connect(&address, Some(tls)).await?.with_token(token),
        None => Connection::connect(&address, None).await,
    }
}

/// Only etcd's own errors prove that a write had no effect, because transport errors use the same codes.
fn failure(status: &Status, writes: bool) -> Answer {
    let message = status.message();
    let is_from_server = message.starts_with("etcdserver: ") || message.starts_with("mutex: ");
    if is_from_server && status.code() != Code::Unavailable {
        return Answer::etcd_refusal(message);
    }
    Answer::none(format!("{:?}: {message}", status.code()), writes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Outcome;

    #[test]
    fn only_a_refusal_by_the_server_is_a_definite_failure() {
        for (code, message, expected) in [
            (
                Code::NotFound,
                "etcdserver: requested lease not found",
                Outcome::Fail,
            ),
            (Code::Unavailable, "etcdserver: request timed out", Outcome::Info),
            (Code::ResourceExhausted, "h2 protocol error", Outcome::Info),
            (Code::Unknown, "connection error", Outcome::Info),
        ] {
            let status = Status::new(code, message);
            assert_eq!(failure(&status, true).outcome, expected, "{message}");
            assert_eq!(failure(&status, false).outcome, Outcome::Fail, "{message}");
        }
    }
}
