//! The answer of an instance on its way to the client. It counts as a request under way until its last byte.

use crate::compress::Gzip;
use crate::headers;
use crate::link::Link;
use crate::respond::Refusal;
use crate::upstream::InFlight;
use bytes::Bytes;
use http::{Response, StatusCode, Version};
use http_body_util::{Either, Full};
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::OwnedSemaphorePermit;

/// What a WebSocket has for each way.
const TUNNEL_BYTES: usize = 16 << 10;

/// The body of an answer: the ingress's own, or an instance's.
pub(crate) type Body = Either<Full<Bytes>, Relayed>;

/// What a request holds until the last byte of its answer.
pub(crate) struct Exchange {
    /// Its connection by HTTP/1.1, until that is free. One that never gets free is closed with the exchange, as where the
    /// instance has answered without reading the whole request.
    pub(crate) link: Option<Link>,
    pub(crate) counted: InFlight,
    pub(crate) _slot: OwnedSemaphorePermit,
    pub(crate) _busy: Option<crate::load::Busy>,
}

impl Exchange {
    fn release_link(&mut self) {
        if let Some(link) = self.link.take_if(|link| link.is_free()) {
            self.counted.0.keep(link);
        }
    }
}

/// Returns the instance's answer to the client.
pub(crate) fn relay(
    mut response: Response<Incoming>,
    client_upgrade: Option<OnUpgrade>,
    mut exchange: Exchange,
    gzip: Option<Box<Gzip>>,
) -> Result<Response<Body>, Refusal> {
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        let Some(client) = client_upgrade else {
            let detail = "the app switched protocols, but the client did not request an upgrade";
            return Err((StatusCode::BAD_GATEWAY, detail.to_owned()));
        };
        let instance = hyper::upgrade::on(&mut response);
        headers::strip_hop_by_hop(response.headers_mut(), true);
        tokio::spawn(tunnel(client, instance, exchange));
        return Ok(response.map(|_| Body::Left(Full::default())));
    }
    headers::strip_hop_by_hop(response.headers_mut(), false);
    *response.version_mut() = Version::HTTP_11;
    exchange.release_link();
    Ok(response.map(|body| {
        Body::Right(Relayed {
            body,
            exchange: Some(exchange),
            gzip,
        })
    }))
}

/// Copies both ways until one side ends.
async fn tunnel(client: OnUpgrade, instance: OnUpgrade, mut exchange: Exchange) {
    if let Some(link) = exchange.link.take() {
        link.finish().await;
    }
    match tokio::try_join!(client, instance) {
        Ok((client, instance)) => {
            let (mut client, mut instance) = (TokioIo::new(client), TokioIo::new(instance));
            let both = tokio::io::copy_bidirectional_with_sizes(
                &mut client,
                &mut instance,
                TUNNEL_BYTES,
                TUNNEL_BYTES,
            );
            if let Some(Err(error)) = exchange.counted.0.tunnels.run_until_cancelled(both).await {
                tracing::debug!(%error, "an upgraded connection (such as a WebSocket) closed with an error");
            }
        }
        Err(error) => tracing::debug!(%error, "connection upgrade failed"),
    }
    drop(exchange);
}

pub(crate) struct Relayed {
    body: Incoming,
    exchange: Option<Exchange>,
    gzip: Option<Box<Gzip>>,
}

impl hyper::body::Body for Relayed {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        if let Some(exchange) = &mut self.exchange
            && let Some(link) = &mut exchange.link
        {
            link.poll(cx);
            exchange.release_link();
        }
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        if let Poll::Ready(None | Some(Err(_))) = polled {
            self.exchange = None;
        }
        let Some(gzip) = &mut self.gzip else { return polled };
        let compressed = match std::task::ready!(polled).transpose()?.map(Frame::into_data) {
            Some(Ok(chunk)) => Some(gzip.push(&chunk)),
            // Trailers that the response has not announced are dropped.
            Some(Err(_)) | None => self.gzip.take().map(|gzip| gzip.finish()),
        };
        Poll::Ready(compressed.map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        self.gzip.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        match self.gzip {
            Some(_) => SizeHint::default(),
            None => self.body.size_hint(),
        }
    }
}
