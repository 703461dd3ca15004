//! One HTTP or TCP check of a service instance.

use http::{Request, header};
use http_body_util::Empty;
use hyper_util::rt::TokioIo;
use onward_statemachine::services::catalog::Check;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;

/// Returns why the check failed, if it did. The response is never quoted, and redirects are not followed, so that a check reveals
/// no content of servers that its author cannot reach.
pub(crate) async fn run(address: SocketAddr, check: &Check) -> Option<String> {
    let probe = async {
        let stream = TcpStream::connect(address)
            .await
            .map_err(|error| format!("cannot connect to {address}: {error}"))?;
        match &check.http_path {
            Some(path) => get(stream, address, path)
                .await
                .map_err(|why| format!("GET http://{address}{path}: {why}")),
            None => Ok(()),
        }
    };
    match tokio::time::timeout(Duration::from_millis(check.timeout_ms), probe).await {
        Ok(result) => result.err(),
        Err(_) => Some(format!(
            "no response from {address} within {} ms",
            check.timeout_ms
        )),
    }
}

async fn get(
    stream: TcpStream,
    address: SocketAddr,
    path: &str,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let request = Request::get(path)
        .header(header::HOST, address.to_string())
        .header(header::USER_AGENT, "onward-health")
        .header(header::CONNECTION, "close")
        .body(Empty::<&[u8]>::new())?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let _connection = tokio_util::task::AbortOnDropHandle::new(tokio::spawn(connection));
    let status = sender.send_request(request).await?.status();
    if status.is_success() || status.is_redirection() {
        return Ok(());
    }
    Err(format!("returned {status} (expected 200 to 399)").into())
}
