//! Messages on a byte stream, each after its length in four bytes.

use onward_statemachine::codec;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, ErrorKind};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The limit for a peer that is not authenticated yet.
pub const HELLO_BYTES_MAX: usize = 4 << 10;
/// The limit for the messages of an agent.
pub const AGENT_BYTES_MAX: usize = 4 << 20;
/// The limit for the messages of a server.
pub const SERVER_BYTES_MAX: usize = codec::DECODE_BYTES_MAX;

pub async fn send<T: Serialize + Sync>(
    stream: &mut (impl AsyncWrite + Unpin),
    message: &T,
) -> io::Result<()> {
    let body = codec::encode(message);
    let length = u32::try_from(body.len()).map_err(io::Error::other)?;
    stream
        .write_all(&[&length.to_be_bytes(), body.as_slice()].concat())
        .await?;
    stream.flush().await
}

pub async fn receive<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
    bytes_max: usize,
) -> io::Result<T> {
    let closed = |error: io::Error| match error.kind() {
        ErrorKind::UnexpectedEof => io::Error::new(ErrorKind::UnexpectedEof, "the connection was closed"),
        _ => error,
    };
    let length = stream.read_u32().await.map_err(closed)? as usize;
    if length > bytes_max {
        let why = format!("message too large: {length} bytes (maximum {bytes_max})");
        return Err(io::Error::new(ErrorKind::InvalidData, why));
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.map_err(closed)?;
    codec::decode(&body).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}
