//! HTTP for `instant-acme`: with time limits, the node's proxies, and the time for which an authority asks to be left alone.

use bytes::Bytes;
use http::{Request, StatusCode, header};
use http_body_util::BodyExt;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use onward_node::{BoxFuture, Live};
use onward_statemachine::Millis;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(crate) struct Transport {
    client: reqwest::Client,
    /// The `Retry-After` of the last answer that limited the site.
    pub(crate) retry_after: Live<Option<String>>,
}

impl Transport {
    pub(crate) fn new(ca: Option<&str>) -> reqwest::Result<Self> {
        onward_access::use_ring();
        let mut client = reqwest::Client::builder().timeout(TIMEOUT);
        if let Some(ca) = ca {
            client = client.tls_certs_only(reqwest::Certificate::from_pem_bundle(ca.as_bytes())?);
        }
        Ok(Transport {
            client: client.build()?,
            retry_after: Live::default(),
        })
    }

    /// Until when the authority limits the site, if it said so.
    pub(crate) fn limited_until(&self, now: Millis) -> Option<Millis> {
        let text = Option::clone(&self.retry_after.get())?;
        let date = || {
            u64::try_from(
                chrono::DateTime::parse_from_rfc2822(&text)
                    .ok()?
                    .timestamp_millis(),
            )
            .ok()
        };
        text.parse::<u32>()
            .ok()
            .map(|seconds| now.0 + u64::from(seconds) * 1000)
            .or_else(date)
            .map(Millis)
    }
}

impl HttpClient for Transport {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let Transport { client, retry_after } = self.clone();
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let Ok(body) = body.collect().await;
            let request = client
                .request(head.method, head.uri.to_string())
                .headers(head.headers);
            let response = request
                .body(body.to_bytes())
                .send()
                .await
                .map_err(|error| Error::Other(error.into()))?;
            let status = response.status();
            if status == StatusCode::TOO_MANY_REQUESTS {
                let text = response
                    .headers()
                    .get(header::RETRY_AFTER)
                    .and_then(|value| value.to_str().ok());
                retry_after.set(text.map(str::to_owned));
            }
            if status.is_server_error() {
                return Err(Error::Other(format!("it answers {status}").into()));
            }
            Ok(http::Response::from(response).into())
        })
    }
}
