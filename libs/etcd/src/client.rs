//! A gRPC client on one connection. It does not retry or reconnect.

use crate::methods::Method;
use crate::{Message, Status};
use futures::Stream;
use http::Uri;
use http::uri::PathAndQuery;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::body::Body;
use tonic::client::{Grpc, GrpcService};
use tonic::metadata::AsciiMetadataValue;
use tonic_prost::ProstCodec;

pub use tonic::Streaming;

#[derive(Debug, Clone)]
pub struct Client {
    connection: SendRequest<Body>,
    origin: Uri,
    token: Option<AsciiMetadataValue>,
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> io::Result<SendRequest<Body>> {
    let handshake = http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
    let (sender, connection) = handshake.await.map_err(io::Error::other)?;
    tokio::spawn(connection);
    Ok(sender)
}

impl Client {
    /// Connects to `HOST:PORT`, with TLS if there is a configuration for it.
    pub async fn connect(address: &str, tls: Option<ClientConfig>) -> io::Result<Self> {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let origin: Uri = format!("{scheme}://{address}")
            .parse()
            .map_err(io::Error::other)?;
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let connection = match tls {
            Some(mut tls) => {
                tls.alpn_protocols = vec![b"h2".to_vec()];
                let host = origin.host().unwrap_or_default().trim_matches(['[', ']']);
                let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
                handshake(TlsConnector::from(Arc::new(tls)).connect(name, stream).await?).await?
            }
            None => handshake(stream).await?,
        };
        Ok(Client {
            connection,
            origin,
            token: None,
        })
    }

    /// Sends this authentication token with every request.
    pub fn with_token(mut self, token: &str) -> io::Result<Self> {
        let mut token: AsciiMetadataValue = token.parse().map_err(io::Error::other)?;
        token.set_sensitive(true);
        self.token = Some(token);
        Ok(self)
    }

    pub fn is_closed(&self) -> bool {
        self.connection.is_closed()
    }

    fn grpc(
        &self,
    ) -> Grpc<impl GrpcService<Body, ResponseBody = hyper::body::Incoming, Future: Send> + Send + use<>> {
        let mut connection = self.connection.clone();
        let service = tower::service_fn(move |request| connection.send_request(request));
        Grpc::with_origin(service, self.origin.clone()).max_decoding_message_size(usize::MAX)
    }

    fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    pub async fn call<Q: Message, R: Message>(&self, method: &Method<Q, R>, request: Q) -> Result<R, Status> {
        let path = PathAndQuery::from_static(method.path);
        let response = self
            .grpc()
            .unary(self.request(request), path, ProstCodec::new())
            .await?;
        Ok(response.into_inner())
    }

    pub async fn stream<Q: Message, R: Message>(
        &self,
        method: &Method<Q, R>,
        requests: impl Stream<Item = Q> + Send + 'static,
    ) -> Result<Streaming<R>, Status> {
        let path = PathAndQuery::from_static(method.path);
        let response = self
            .grpc()
            .streaming(self.request(requests), path, ProstCodec::new())
            .await?;
        Ok(response.into_inner())
    }
}
